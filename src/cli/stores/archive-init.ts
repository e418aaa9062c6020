/**
 * `murmur archive init`: creates the root of the archive and its marker, without which the nodes write nothing there.
 */
import { join } from "node:path";
import { exists } from "../../backup/archive/files.js";
import { createRoot } from "../../backup/archive/root.js";
import { archiveRootsOf } from "../../core/config/archive.js";
import type { ClusterConfig } from "../../core/config/cluster.js";
import { messageOf } from "../../util/text.js";
import { configPath, loadConfig, sourceOf } from "../connection/cluster.js";
import { EXIT, type ExitCode, failure, usage } from "../exit.js";
import { print, printJson, say, shown } from "../output/terminal.js";

interface InitOptions {
  readonly config?: string;
  readonly data?: string;
  readonly datacenter?: string;
  readonly ifNew?: boolean;
  readonly json?: boolean;
}

export function initArchive(options: InitOptions): ExitCode {
  const path = configPath(options.config);
  const config = loadConfig(path);
  const folder = folderOf(config, options.datacenter);
  const report = (created: boolean, sentence: string) => {
    if (options.json) printJson({ ok: true, folder, created });
    else print(sentence);
    return EXIT.ok;
  };

  if (folder === undefined) {
    if (options.ifNew) return report(false, "nothing was changed, because the cluster has no archive");
    throw usage(`${sourceOf(path)} has no archive: add a line such as \`archive: { folder: /backup/archive }\``);
  }
  if (options.ifNew && hasData(config, options.data))
    return report(false, "nothing was changed, because the cluster has data already");

  try {
    if (createRoot(folder))
      return report(true, `${shown(folder)} is ready for the archive, and running nodes begin by themselves`);
    return report(false, `${shown(folder)} is an archive already`);
  } catch (error) {
    throw failure(failureText(folder, error));
  }
}

/** The command cannot tell which volumes are mounted on this machine, so it never creates those of all datacenters. */
function folderOf({ archive }: ClusterConfig, datacenter: string | undefined): string | undefined {
  if (typeof archive?.folder !== "object") return archive?.folder;
  if (datacenter !== undefined && Object.hasOwn(archive.folder, datacenter)) return archive.folder[datacenter];
  const names = Object.keys(archive.folder).join(", ");
  throw usage(`each datacenter has its own archive: name that of this machine with --datacenter, one of ${names}`);
}

/** Does the same as `--if-new`, but only warns of a failure, because the nodes can serve without their archive. */
export function initArchiveOfNewCluster(config: ClusterConfig, data: string | undefined): void {
  for (const folder of archiveRootsOf(config.archive)) {
    try {
      if (!hasData(config, data)) createRoot(folder);
    } catch (error) {
      say(`warning: ${failureText(folder, error)}`);
    }
  }
}

/** A cluster that has run may have an archive whose volume is away. */
function hasData(config: ClusterConfig, data = config.data): boolean {
  return config.nodes.some(({ id }) => exists(join(data, id, "store.db")));
}

function failureText(folder: string, error: unknown): string {
  const remedy = "mount its volume, let the user of the nodes write there, and run `murmur archive init` as that user";
  return `the archive cannot be created in ${shown(folder)} (${messageOf(error)}): ${remedy}`;
}
