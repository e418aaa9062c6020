/**
 * The package's cluster.yaml has exact Redis keys, but a cluster that has run with that of an earlier release may hold
 * merged ones, which the line would hide. Such a cluster goes on without the line.
 *
 * That is decided from all its stores together, since a node may have no replica of any key. A file beside the stores
 * keeps the decision, so that a node which starts after the last key has expired still agrees with the others.
 */
import { existsSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { withBackup } from "../../backup/backup-entries.js";
import { type ClusterConfig, EXACT_LINE, REDIS_BUCKET } from "../../core/config/cluster.js";
import { holdsValues, wasExact } from "../../server/hidden-redis-keys.js";
import { mergedIf } from "../connection/project.js";
import { failure } from "../exit.js";
import { say, shown } from "../output/terminal.js";

const NOTE = "merged-redis-keys.txt";
const STEPS = 'docs/redis.md, "From merged to exact keys"';
export const STAYS_MERGED = `Redis' keys stay merged, because this cluster has had such keys; see ${STEPS}`;

/** The files of one node's store, or of its backup. */
type Store = readonly string[];

/** Makes the line for exact keys a comment. */
export function withoutExactLine(text: string): string {
  return text.replace(`\n${EXACT_LINE}`, `\n# ${EXACT_LINE}`);
}

/** Whether the cluster in the folder `data` has merged keys, or was found to have them at an earlier start. */
export function hasMergedKeys({ nodes }: ClusterConfig, data: string): boolean {
  const stores = nodes.map(({ id }) => [join(data, id, "store.db")]);
  return areMerged(stores, existsSync(join(data, NOTE)));
}

function areMerged(stores: readonly Store[], isNoted: boolean): boolean {
  if (isSoInAny(stores, wasExact)) return false;
  return isNoted || isSoInAny(stores, (storage) => holdsValues(storage, REDIS_BUCKET));
}

function isSoInAny(stores: readonly Store[], isSo: typeof wasExact): boolean {
  return stores.some((files) => {
    try {
      return files.every((file) => existsSync(file)) && withBackup(files, isSo);
    } catch {
      // The node says what is wrong with its store, and refuses to start if it would hide keys.
      return false;
    }
  });
}

/** Called before nodes start. `config` is that of the package's file. */
export function decideRedisKeys(config: ClusterConfig, data = config.data): void {
  if (!config.redis?.isExact) return;
  const note = join(data, NOTE);
  const isMerged = hasMergedKeys(config, data);
  try {
    if (isMerged && !existsSync(note))
      writeFileSync(note, `While this file exists, Redis' keys are merged: ${STEPS}\n`);
    // The stores have been restored from a time with exact keys.
    if (!isMerged && existsSync(note)) rmSync(note, { force: true });
  } catch (error) {
    throw failure(`cannot record whether Redis' keys are merged: ${(error as Error).message}`);
  }
  if (isMerged) say(`${shown(note)}: ${STAYS_MERGED}`);
}

/** The settings with which a node starts, after `decideRedisKeys`. */
export function asDecided(config: ClusterConfig, path: string | undefined, data = config.data): ClusterConfig {
  return mergedIf(config, path, () => existsSync(join(data, NOTE)));
}

/** The settings with which the nodes would start. It changes nothing. */
export function forData(config: ClusterConfig, path: string | undefined, data = config.data): ClusterConfig {
  return mergedIf(config, path, () => hasMergedKeys(config, data));
}

/** The settings with which the nodes would start after a restore of these backups. */
export function forBackups(config: ClusterConfig, path: string | undefined, backups: readonly Store[]): ClusterConfig {
  return mergedIf(config, path, () => areMerged(backups, false));
}
