/**
 * A batch: records of one lane that wait together on disk, for their second vote or for another try. Pure.
 */

import { Reader, Writer } from "../../../util/bytes.js";
import type { StoreEntry, Write } from "../../ports.js";
import { ownRecord, stateOfRecord } from "../../replica/storage-keys.js";
import type { LayoutMoment } from "../../ring/topology.js";
import type { Collectable } from "../../rpc/messages.js";
import type { Voters } from "../tombstone-poll.js";

export interface FirstVote {
  /** The running time at which all replicas had responded. */
  readonly atMs: number;
  /** The replicas and their incarnations: see `namesOf`. */
  readonly voters: string;
  /** The moment before they were asked. */
  readonly moment: LayoutMoment;
}

export interface Batch {
  readonly records: readonly Collectable[];
  readonly firstVote: FirstVote | undefined;
  /** How often in a row the next vote has failed or was not allowed. */
  readonly failures: number;
}

export function namesOf(voters: Voters): string {
  return [...voters]
    .map(([node, actor]) => `${node} ${actor}`)
    .sort()
    .join();
}

export function deadRecordsIn(batches: readonly Batch[]): number {
  return batches.reduce((sum, { records }) => sum + records.filter(({ upToUs }) => upToUs === 0).length, 0);
}

export function putBatch(key: Uint8Array, { records, firstVote, failures }: Batch): Write {
  const writer = new Writer().varint(failures).u8(firstVote === undefined ? 0 : 1);
  if (firstVote !== undefined) {
    const { step: topologyVersion, logId, logIndex } = firstVote.moment;
    writer.u53(firstVote.atMs).text(firstVote.voters).u53(topologyVersion).text(logId).u53(logIndex);
  }
  for (const { storageKey, upToUs, digest } of records) writer.long(storageKey).varint(upToUs).short(digest);
  return ownRecord(key, writer.finish());
}

/** Throws StorageDamage. */
export function batchIn({ key, value }: StoreEntry): Batch {
  const reader = new Reader(stateOfRecord(key, value));
  const failures = reader.varint();
  const firstVote = reader.u8() === 0 ? undefined : readFirstVote(reader);
  const records: Collectable[] = [];
  while (reader.remaining > 0)
    records.push({ storageKey: reader.long(), upToUs: reader.varint(), digest: reader.short() });
  return { records, firstVote, failures };
}

function readFirstVote(reader: Reader): FirstVote {
  const atMs = reader.u53();
  const voters = reader.text();
  return { atMs, voters, moment: { step: reader.u53(), logId: reader.text(), logIndex: reader.u53() } };
}
