/**
 * The check at a node's start that `redis: { keys: exact }` hides no keys. With that line, Redis' clients use the bucket
 * `redis-exact`, and would no longer find what they have written to the bucket `redis`. The reverse holds too.
 */
import { type ClusterConfig, EXACT_BUCKET, EXACT_LINE, REDIS_BUCKET } from "../core/config/cluster.js";
import type { AnyLattice } from "../core/crdt/registry.js";
import type { Storage } from "../core/ports.js";
import { kindOfStoredType, latticeOfStoredType } from "../core/replica/buckets/stored-buckets.js";
import { readSlice, type Slice, type SliceSize } from "../core/replica/slice.js";
import {
  ALL_RECORDS,
  bucketIn,
  isSoundRecord,
  keyIn,
  ownKey,
  ownRecord,
  readOwnRecord,
  stateOfRecord,
} from "../core/replica/storage-keys.js";
import { presentBuckets } from "./present-buckets.js";

type Readable = Pick<Storage, "durable" | "scan">;

/**
 * A store has this record if its node last ran with exact keys. The check reads all records, so it runs only at a
 * change.
 */
const EXACT_KEY: Uint8Array = ownKey("redis-exact");
/** In a bucket of another type, Redis' clients have never found a key. */
const REDIS_TYPES = ["redis", "register"];
const SLICE: SliceSize = { rowsMax: 4096, bytesMax: 16 * 1024 * 1024 };

/** Says which keys of this store the cluster file would hide from Redis' clients, or returns undefined if none. */
export function hiddenRedisKeys(storage: Readable, { redis }: ClusterConfig): string | undefined {
  const isExact = redis?.isExact === true;
  if (isExact === wasExact(storage) || !holdsValues(storage, isExact ? REDIS_BUCKET : EXACT_BUCKET)) return undefined;
  if (!isExact) {
    return `the bucket ${EXACT_BUCKET} has keys, which Redis' clients find only with ${EXACT_LINE}: put that line back into the cluster file`;
  }
  return (
    `the bucket ${REDIS_BUCKET} has keys, which ${EXACT_LINE} would hide. Start without that line, and run ` +
    `\`murmur export ${REDIS_BUCKET} --consistency ALL > keys.ndjson\` and, only if that succeeds, \`murmur bucket clear ${REDIS_BUCKET} --consistency ALL\`; then start with it, ` +
    `and run \`murmur import keys.ndjson --bucket ${EXACT_BUCKET}\` (docs/redis.md)`
  );
}

/** Records whether keys are exact, once `hiddenRedisKeys` has found nothing. */
export function noteRedisKeys(storage: Storage, { redis }: ClusterConfig): void {
  const isExact = redis?.isExact === true;
  if (isExact === wasExact(storage)) return;
  storage.commit([isExact ? ownRecord(EXACT_KEY, Uint8Array.of(1)) : { key: EXACT_KEY, value: undefined }], () => {});
  storage.release();
}

/** Whether the node of this store last ran with exact keys. */
export function wasExact(storage: Readable): boolean {
  return readOwnRecord(storage, EXACT_KEY) !== undefined;
}

export function holdsValues(storage: Readable, bucket: string): boolean {
  return findValue(storage, [bucket], () => true) !== undefined;
}

/** The first key of these buckets that is wanted and has a value. */
export function findValue(
  storage: Readable,
  buckets: readonly string[],
  isWanted: (bucket: string, key: Uint8Array) => boolean,
): { readonly bucket: string; readonly key: Uint8Array } | undefined {
  const present = presentBuckets(storage).filter(
    ({ bucket, type }) => buckets.includes(bucket) && REDIS_TYPES.includes(kindOfStoredType(type).type),
  );
  const byStoredName = new Map(present.map((each) => [each.storedName, each]));
  const nowMs = Date.now();
  for (let from: Uint8Array | undefined = present.length > 0 ? ALL_RECORDS.from : undefined; from !== undefined;) {
    const { entries, next }: Slice = readSlice(storage, from, ALL_RECORDS.to, SLICE);
    for (const { key, value } of entries) {
      const stored = byStoredName.get(bucketIn(key));
      const lattice: AnyLattice | undefined = stored && latticeOfStoredType(stored.type);
      // A damaged record is left to the checks of its other replicas.
      if (stored === undefined || lattice === undefined || !isSoundRecord(key, value)) continue;
      if (isWanted(stored.bucket, keyIn(key)) && !lattice.isAbsent(lattice.decode(stateOfRecord(key, value)), nowMs))
        return { bucket: stored.bucket, key: keyIn(key) };
    }
    from = next;
  }
  return undefined;
}
