/**
 * The default cluster of a project has the agreed bucket `locks`. Before release 0.2.0 that was the name of an ordinary
 * bucket, and a node refuses data that were stored as another type. So a project that has used it keeps it as it is.
 */
import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { withBackup } from "../../real/storage/backup-rows.js";
import { storedBuckets } from "../../replica/stored-buckets.js";
import { configPath, loadConfig } from "../shared/cluster.js";
import { defaultFile, projectAt } from "../shared/project.js";
import { say, shown } from "../shared/terminal.js";

/** The cluster.yaml for a project without one. `data`: the folder of `--data`. */
export function fittingFile(data?: string): {
  readonly path: string;
  readonly text: string;
  readonly isDefault: boolean;
} {
  const { path, text } = defaultFile(projectAt(process.cwd()));
  const config = loadConfig(undefined);
  const isDefault = !config.nodes.some(({ id }) => hasOrdinaryLocks(join(data ?? config.data, id, "store.db")));
  return { path, text: isDefault ? text : text.replace(/^ {2}locks: .*$/m, "  locks: { type: register }"), isDefault };
}

/** Called before nodes start. If the default cluster does not fit the data, the project gets a file that does. */
export function keepDataReadable({ config, data }: { readonly config?: string; readonly data?: string }): void {
  if (configPath(config) !== undefined) return;
  const { path, text, isDefault } = fittingFile(data);
  if (isDefault) return;
  writeFileSync(path, text, { flag: "wx" });
  say(`${shown(path)}: written, so that locks stays an ordinary bucket; for murmur lock, add one with writes: agreed`);
}

function hasOrdinaryLocks(store: string): boolean {
  if (!existsSync(store)) return false;
  try {
    return withBackup([store], storedBuckets).some(({ bucket, type }) => bucket === "locks" && type === "register");
  } catch {
    // The node says what is wrong with its store.
    return false;
  }
}
