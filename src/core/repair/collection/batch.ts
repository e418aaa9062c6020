/**
 * A batch: rows of one lane that wait together on disk, for their second vote or for another try. Pure.
 */

import { Reader, Writer } from "../../../util/bytes.js";
import type { Row, Write } from "../../ports.js";
import { ownRecord, stateOfRecord } from "../../replica/rows.js";
import type { LayoutMoment } from "../../ring/topology.js";
import type { Collectable } from "../../rpc/messages.js";
import type { Voters } from "../tombstone-poll.js";

export interface FirstVote {
  /** The running time at which all replicas had answered. */
  readonly atMs: number;
  /** The replicas and their incarnations: see `namesOf`. */
  readonly voters: string;
  /** The moment before they were asked. */
  readonly moment: LayoutMoment;
}

export interface Batch {
  readonly rows: readonly Collectable[];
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

export function deadRowsIn(batches: readonly Batch[]): number {
  return batches.reduce((sum, { rows }) => sum + rows.filter(({ upToUs }) => upToUs === 0).length, 0);
}

export function putBatch(key: Uint8Array, { rows, firstVote, failures }: Batch): Write {
  const writer = new Writer().varint(failures).u8(firstVote === undefined ? 0 : 1);
  if (firstVote !== undefined) {
    const { step: topologyVersion, logId, logIndex } = firstVote.moment;
    writer.u53(firstVote.atMs).text(firstVote.voters).u53(topologyVersion).text(logId).u53(logIndex);
  }
  for (const { row, upToUs, digest } of rows) writer.long(row).varint(upToUs).short(digest);
  return ownRecord(key, writer.finish());
}

/** Throws StorageDamage. */
export function batchIn({ key, value }: Row): Batch {
  const reader = new Reader(stateOfRecord(key, value));
  const failures = reader.varint();
  const firstVote = reader.u8() === 0 ? undefined : readFirstVote(reader);
  const rows: Collectable[] = [];
  while (reader.remaining > 0) rows.push({ row: reader.long(), upToUs: reader.varint(), digest: reader.short() });
  return { rows, firstVote, failures };
}

function readFirstVote(reader: Reader): FirstVote {
  const atMs = reader.u53();
  const voters = reader.text();
  return { atMs, voters, moment: { step: reader.u53(), logId: reader.text(), logIndex: reader.u53() } };
}
