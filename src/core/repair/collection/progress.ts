/**
 * How far tombstone collection has come on this store. It is one of the node's own records, so a restart loses nothing.
 */

import { lastingCopy, Reader, Writer } from "../../../util/bytes.js";
import type { Clock, Storage, Write } from "../../ports.js";
import { ALL_RECORDS, ownKey, ownRecord, readOwnRecord } from "../../replica/storage-keys.js";

const RECORD_KEY = ownKey("collection");

/** The last sample of the number of dead records. Times are running times. */
export interface Growth {
  readonly sampledAtMs: number;
  readonly deadRecords: number;
  /** Since when each sample has been above the one before. */
  readonly sinceMs: number;
}

export class CollectionProgress {
  /** What the present generation of the schedule was made for: see `Schedule.follow`. */
  basis = "";
  generation = 0;
  /** The records before this position are in the schedule. */
  walkedTo: Uint8Array = ALL_RECORDS.from;
  /** How many batches were ever made, which keeps their keys apart. */
  batchesMade = 0;
  /** The dead records in stored batches. */
  batchedRecords = 0;
  growth: Growth = { sampledAtMs: 0, deadRecords: 0, sinceMs: 0 };
  /** The running time that the last record has. */
  savedAtMs = 0;
  /** The difference between the running time and the clock of this process. */
  private readonly offsetMs: number;

  constructor(
    storage: Pick<Storage, "durable">,
    private readonly clock: Pick<Clock, "nowMs">,
  ) {
    const bytes = readOwnRecord(storage, RECORD_KEY);
    if (bytes !== undefined) {
      const reader = new Reader(bytes);
      this.basis = reader.text();
      this.generation = reader.u32();
      this.walkedTo = lastingCopy(reader.long());
      this.batchesMade = reader.u53();
      this.batchedRecords = reader.u53();
      this.growth = { sampledAtMs: reader.u53(), deadRecords: reader.u53(), sinceMs: reader.u53() };
      this.savedAtMs = reader.u53();
    }
    this.offsetMs = this.savedAtMs - clock.nowMs();
  }

  /** For how long processes have run on this store, at least. No wall clock can shorten a wait that is measured in it. */
  runningMs(): number {
    return Math.round(this.clock.nowMs() + this.offsetMs);
  }

  record(): Write {
    const { sampledAtMs, deadRecords, sinceMs } = this.growth;
    this.savedAtMs = this.runningMs();
    const writer = new Writer().text(this.basis).u32(this.generation).long(this.walkedTo);
    writer.u53(this.batchesMade).u53(this.batchedRecords).u53(sampledAtMs).u53(deadRecords).u53(sinceMs);
    return ownRecord(RECORD_KEY, writer.u53(this.savedAtMs).finish());
  }
}
