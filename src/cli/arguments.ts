/**
 * Checks of arguments before a request is sent: names of buckets and keys, by the
 * rules of the client, and counts.
 */
import { checkBucket as checkBucketName, checkKey as checkKeyName } from "../client/checks/arguments.js";
import { BadRequestError } from "../client/errors.js";
import { nearestName, parseDurationMs } from "../util/text.js";
import { usage } from "./exit.js";

export function checkBucket(bucket: string): void {
  refuse(troubleWith(() => checkBucketName(bucket)));
}

/** Why a key is not valid, or undefined. */
export function keyTrouble(key: string): string | undefined {
  return troubleWith(() => checkKeyName(key));
}

export function checkKey(key: string): void {
  refuse(keyTrouble(key));
}

function troubleWith(check: () => void): string | undefined {
  try {
    check();
    return undefined;
  } catch (error) {
    if (error instanceof BadRequestError) return error.detail;
    throw error;
  }
}

function refuse(trouble: string | undefined): void {
  if (trouble !== undefined) throw usage(trouble);
}

/** The value of an option that takes a whole number from 1 to `most`. */
export function countOf(option: string, value: string, most: number = Number.MAX_SAFE_INTEGER): number {
  const count = /^\d{1,16}$/.test(value) ? Number(value) : 0;
  if (count >= 1 && count <= most) return count;
  const range = most === Number.MAX_SAFE_INTEGER ? "of at least 1" : `from 1 to ${most}`;
  throw usage(`${option}: expected a number ${range}, found ${JSON.stringify(value)}`);
}

/** The value of `--timeout` in milliseconds. `examples` are durations that suit the command. */
export function timeoutMsIn(value: string, examples: string, leastMs = 0): number {
  const timeoutMs = parseDurationMs(value);
  if (timeoutMs !== undefined && timeoutMs >= leastMs) return timeoutMs;
  throw usage(`--timeout: expected a duration such as ${examples}, found ${JSON.stringify(value)}`);
}

/** Refuses the id of a node that is not among `known`. `source` says whose nodes those are, such as a cluster file. */
export function checkNodeIds(ids: readonly string[], known: readonly string[], source = "the cluster"): void {
  const unknown = ids.find((id) => !known.includes(id));
  if (unknown === undefined) return;
  const nearest = nearestName(unknown, known);
  const hint = nearest === undefined ? `it has ${known.join(", ")}` : `did you mean ${nearest}?`;
  throw usage(`${source} has no node ${JSON.stringify(unknown)}; ${hint}`);
}
