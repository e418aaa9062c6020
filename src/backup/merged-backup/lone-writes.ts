/**
 * The plain records in the backup of a member that has missed a conversion, which the other replicas never got.
 *
 * In a running cluster such a member asks the ready replicas, and shelves these records
 * (core/repair/buckets/missed-conversions.ts). After a restore of all nodes no replica is ready, and none becomes so without
 * that member. So the restore asks their backups instead.
 */
import { decodeRecord, isPlainRecord } from "../../core/crdt/agreement/converted.js";
import { compareStamps } from "../../core/crdt/stamp.js";
import { partitionBounds } from "../../core/replica/storage-keys.js";
import type { Coverage } from "./coverage.js";
import { byStorageKey } from "./merged-records.js";
import type { Copy, OpenPart, Span } from "./part.js";

export function* loneWritesOf(
  absent: OpenPart,
  bucket: string,
  placement: number,
  coverage: Coverage,
): Generator<Copy> {
  const { partitions } = coverage;
  for (let partition = 0; partition < partitions; partition++) {
    const { replicas, ready } = coverage.of(placement, partition);
    // Without a judge, the member's records may be the last copies.
    const judges = ready.filter((part) => part.knowsPlainRecordsOf(bucket));
    if (judges.length === 0 || !replicas.includes(absent.part.node)) continue;
    yield* recordsAhead(absent, judges, { bucket, ...partitionBounds(placement, partitions, partition) });
  }
}

function* recordsAhead(absent: OpenPart, judges: readonly OpenPart[], span: Span): Generator<Copy> {
  const sound = new Set(judges);
  const sequences = [absent, ...judges].flatMap((replica) =>
    replica.ownCopies(span, () => sound.delete(replica)).map((rest) => ({ rest, replica })),
  );
  for (const { storageKey, state: copies } of byStorageKey(sequences)) {
    if (sound.size === 0) return;
    const theirs = copies.filter(({ replicas }) => replicas.some((replica) => replica !== absent));
    const own = copies.find((copy) => isPlainRecord(copy.state) && !theirs.includes(copy))?.state;
    if (own !== undefined && theirs.every(({ state }) => isLater(own, state))) yield { storageKey, state: own };
  }
}

function isLater(one: Uint8Array, other: Uint8Array): boolean {
  return compareStamps(decodeRecord(one).version, decodeRecord(other).version) > 0;
}
