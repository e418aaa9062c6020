/**
 * Consistency levels that a connection or one command chooses, as in `MURMUR.WITH w=ALL SET k v`.
 */

import { type BucketConfig, replicationFactor } from "../../core/config/cluster.js";
import { LEVEL_NAMES, type Level } from "../../core/config/limits.js";
import { quorumOf } from "../../core/coordinator/quorum.js";
import { isMajoritiesLevel } from "../../core/ring/majorities.js";
import type { Edge } from "../edge/edge.js";
import { quoted, Refusal } from "./reply.js";

/** The consistency levels that a client has chosen. Where one is undefined, the bucket's default applies. */
export interface Levels {
  readonly read: Level | undefined;
  readonly write: Level | undefined;
}

export const DEFAULT_LEVELS: Levels = { read: undefined, write: undefined };

/** Applies leading words such as `r=ONE` and `w=ALL` to `levels`. Returns the new levels and the remaining words. */
export function levelsIn(words: readonly string[], levels: Levels): { levels: Levels; rest: readonly string[] } {
  const chosen = { ...levels };
  let index = 0;
  for (; /^[rw]=/i.test(words[index] ?? ""); index++) {
    const word = (words[index] as string).toUpperCase();
    const use = word.startsWith("R") ? "read" : "write";
    chosen[use] = levelOf(word.slice(2), use);
  }
  return { levels: chosen, rest: words.slice(index) };
}

function levelOf(text: string, use: keyof Levels): Level | undefined {
  if (text === "DEFAULT") return undefined;
  if (/^[1-9][0-9]{0,2}$/.test(text)) return Number(text);
  const names = LEVEL_NAMES.filter((name) => use === "write" || name !== "ANY");
  const level = names.find((name) => name === text);
  if (level !== undefined) return level;
  throw new Refusal(`ERR ${quoted(text)} is no level to ${use} at: use ${names.join(", ")}, a number, or default`);
}

const WEAK: readonly Level[] = ["ONE", "LOCAL_ONE", 1];

/** The level of a read on which a write rests. A read of one replica is raised to the level of the write. */
export function levelBeforeWrite(read: Level, write: Level): Level {
  return WEAK.includes(read) && write !== "ANY" ? write : read;
}

/** The fewest replicas that have a write at this level once it is acknowledged. */
export function replicasAt(level: Level, { replication, isAgreed }: BucketConfig): number {
  const replicas = replicationFactor(replication);
  if (isAgreed || level === "QUORUM") return quorumOf(replicas);
  if (typeof level === "number") return level;
  if (level === "LOCAL_QUORUM" || level === "EACH_QUORUM" || isMajoritiesLevel(level)) {
    return quorumOf(typeof replication === "number" ? replicas : Math.min(...Object.values(replication)));
  }
  return { ALL: replicas, THREE: 3, TWO: 2, ONE: 1, LOCAL_ONE: 1, ANY: 1 }[level];
}

/** Whether a level is QUORUM in this bucket, or means the same because all its replicas are in one datacenter. */
export function isQuorum(level: Level, { replication }: BucketConfig, { config, node }: Edge): boolean {
  if (level !== "LOCAL_QUORUM" && level !== "EACH_QUORUM") return level === "QUORUM";
  if (typeof replication !== "number") return Object.values(replication).filter(Boolean).length === 1;
  const here = config.nodes.find(({ id }) => id === node.self)?.datacenter;
  return config.nodes.every(({ datacenter }) => datacenter === here);
}
