/**
 * Where the commands find the archive of a cluster.
 */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { namesIn } from "../../server/archive/files.js";
import { backupsFolderOf, type Series } from "../../server/archive/series.js";
import { configPath, loadConfig } from "../connection/cluster.js";
import { usage } from "../exit.js";
import { shown } from "../output/terminal.js";

export interface ArchiveOptions {
  readonly archive?: string | undefined;
  readonly config?: string;
}

/**
 * The folder that has an archive for each node, or undefined if nothing names one. It is that of the `named` backups, or
 * without them that of the cluster file. `--archive` takes the place of the path that these have.
 */
export function clusterFolderOf(named: Series | undefined, { archive, config }: ArchiveOptions): string | undefined {
  if (named !== undefined) {
    const backup = named.backups.findLast((each) => each.archive !== undefined) ?? named.backups.at(-1);
    const root = archive ?? backup?.archive;
    return backup && root && join(root, backup.cluster);
  }

  const file = loadConfig(configPath(config));
  if (archive === undefined) return file.archive && join(file.archive.folder, file.cluster);
  if (existsSync(join(archive, file.cluster))) return join(archive, file.cluster);

  // An export needs no cluster file, and a copy of a cluster has another name.
  const clusters = namesIn(archive).filter((name) => hasOwnBackups(join(archive, name)));
  if (clusters.length > 1) {
    const names = clusters.map(shown).join(", ");
    throw usage(`--archive: ${archive} has the clusters ${names}; name the file of one of them with --config`);
  }
  return join(archive, clusters[0] ?? file.cluster);
}

function hasOwnBackups(clusterFolder: string): boolean {
  // The root of a volume has this folder, which only root may read.
  if (clusterFolder.endsWith("lost+found")) return false;
  return namesIn(clusterFolder).some((node) => existsSync(backupsFolderOf(join(clusterFolder, node))));
}
