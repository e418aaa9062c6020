/**
 * The default cluster of a project has the buckets `locks` and `redis`. Before release 0.2.0 those were names of ordinary
 * buckets, and a node refuses data that were stored as another type. So a project that has used one keeps it as it is.
 */
import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { withBackup } from "../../backup/backup-entries.js";
import { presentBuckets } from "../../server/present-buckets.js";
import { configPath, loadConfig } from "../connection/cluster.js";
import { defaultFile, isPackageFile, projectAt } from "../connection/project.js";
import { say, shown } from "../output/terminal.js";
import { decideRedisKeys, hasMergedKeys, withoutExactLine } from "./merged-keys.js";

/** For each of these buckets, what its users need in its place. */
const REMEDIES: Readonly<Record<string, string>> = {
  locks: "for murmur lock, add one with writes: agreed",
  redis: "for Redis' clients, add one with type: redis, and a rule",
};

/**
 * The cluster.yaml for a project that has none, adapted to the data that are stored. `data` is the folder of `--data`.
 */
export function defaultFileForData(data?: string): {
  readonly path: string;
  readonly text: string;
  readonly isDefault: boolean;
  /** The buckets that stay ordinary ones. */
  readonly kept: readonly string[];
} {
  const { path, text } = defaultFile(projectAt(process.cwd()));
  const config = loadConfig(undefined);
  const stored = config.nodes.flatMap(({ id }) => ordinaryBuckets(join(data ?? config.data, id, "store.db")));
  const kept = Object.keys(REMEDIES).filter((name) => stored.includes(name));
  const keep = (all: string, name: string) =>
    all.replace(new RegExp(`^  ${name}: .*$`, "m"), `  ${name}: { type: register }`);
  return { path, text: kept.reduce(keep, text), isDefault: kept.length === 0, kept };
}

/** Called before nodes start. If the default cluster does not fit the data, the project gets a file that does. */
export function keepDataReadable({ config, data }: { readonly config?: string; readonly data?: string }): void {
  if (configPath(config) === undefined) keepOrdinaryBuckets(data);
  const path = configPath(config);
  if (isPackageFile(path)) decideRedisKeys(loadConfig(path), data);
}

function keepOrdinaryBuckets(data: string | undefined): void {
  const { path, text, isDefault, kept } = defaultFileForData(data);
  if (isDefault) return;
  const config = loadConfig(undefined);
  writeFileSync(path, hasMergedKeys(config, data ?? config.data) ? withoutExactLine(text) : text, { flag: "wx" });
  for (const name of kept) say(`${shown(path)}: written, so that ${name} stays an ordinary bucket; ${REMEDIES[name]}`);
}

function ordinaryBuckets(store: string): readonly string[] {
  if (!existsSync(store)) return [];
  try {
    return withBackup([store], presentBuckets).flatMap(({ bucket, type }) => (type === "register" ? bucket : []));
  } catch {
    // The node says what is wrong with its store.
    return [];
  }
}
