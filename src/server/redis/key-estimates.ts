/**
 * Estimates the keys of each database for INFO. A monitor asks every few seconds, so a full count would cost too much.
 *
 * Keys are listed in the order of their hashes. So the first page of a bucket is a random sample, and the place where it
 * ends tells its share of all keys. If the bucket fits into that page, the number of keys is exact.
 */
import { TOKEN_MAX } from "../../core/replica/storage-keys.js";
import { inspect } from "./commands/scan.js";
import type { Draft } from "./draft.js";
import { asRefusal } from "./reply.js";
import type { Session } from "./session.js";

export interface KeyEstimate {
  readonly db: number;
  readonly keys: number;
  /** The number of keys that have an expiry, and the mean time that they have left. */
  readonly expiring: number;
  readonly ttlMs: number;
}

interface Sample {
  readonly keys: readonly Uint8Array[];
  /** For how many keys each of these stands. */
  readonly weight: number;
}

/** So many keys of a sample are read for their expiry. */
const READ_KEYS_MAX = 16;

/** Leaves out the databases that are empty, or that this session cannot read now. */
export async function estimateKeys(session: Session): Promise<KeyEstimate[]> {
  const samples = new Map<string, Promise<Sample>>();
  const estimates: KeyEstimate[] = [];
  for (const db of session.node.keyspace.databases) {
    await estimateOf(session, db, samples).then((estimate) => estimates.push(estimate), asRefusal);
  }
  return estimates.filter(({ keys }) => keys > 0);
}

/** `samples` keeps the sample of each bucket, which several databases may share. */
async function estimateOf(session: Session, db: number, samples: Map<string, Promise<Sample>>): Promise<KeyEstimate> {
  const { keyspace } = session.node;
  let keys = 0;
  let expiring = 0;
  let totalMs = 0;
  for (const bucket of keyspace.bucketsWith(db, "")) {
    const sample = await samples.getOrInsertComputed(bucket, () => sampleOf(session, bucket));
    const names = keyspace.namesIn(db, bucket, sample.keys);
    const count = names.length * sample.weight;
    const timesMs = await inspect(session, db, names.slice(0, READ_KEYS_MAX), timeLeftMs);
    keys += count;
    for (const timeMs of timesMs.filter((each) => each > 0)) {
      expiring += count / timesMs.length;
      totalMs += (timeMs * count) / timesMs.length;
    }
  }
  return { db, keys: Math.round(keys), expiring: Math.round(expiring), ttlMs: Math.round(totalMs / (expiring || 1)) };
}

function timeLeftMs({ value, nowMs }: Draft): number {
  return (value?.expiresAtMs ?? nowMs) - nowMs;
}

async function sampleOf(session: Session, bucket: string): Promise<Sample> {
  const { keyspace, requests, edge } = session.node;
  session.allow("read", bucket);
  keyspace.kindOf(bucket);
  const { keys, next } = await requests.list(bucket, undefined, edge.limits.listKeysMax, session.levels.read);
  return { keys, weight: next === undefined ? 1 : Number(TOKEN_MAX) / Number(next.token + 1n) };
}
