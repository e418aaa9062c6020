/**
 * Rows that were collected a moment ago, so that a sync does not bring them back.
 *
 * Replicas delete a dead row one after the other, some milliseconds apart. A sync in between would restore it, and all
 * would have to vote again; between datacenters that went on for minutes. So exactly the collected state is ignored for
 * a while, and any other state is accepted.
 */

import { bytesToMapKey, equalBytes } from "../../util/bytes.js";
import type { Limits } from "../config/limits.js";
import type { Clock } from "../ports.js";
import { digestOfRecord, encodeRecord } from "./rows.js";

interface CollectedRow {
  readonly digest: Uint8Array;
  readonly untilMs: number;
}

export class CollectedRows {
  /** The collected rows by their map key, the oldest first. */
  private readonly states = new Map<string, CollectedRow>();
  private nextPruneMs = 0;

  constructor(
    private readonly clock: Pick<Clock, "nowMs">,
    private readonly limits: Pick<Limits, "peerSilenceMsMax" | "reapRowsMax">,
  ) {}

  get count(): number {
    return this.states.size;
  }

  /** A row was deleted durably; its state had this digest. */
  note(row: Uint8Array, digest: Uint8Array): void {
    const nowMs = this.clock.nowMs();
    if (nowMs >= this.nextPruneMs || this.states.size >= this.limits.reapRowsMax) this.prune(nowMs);
    const mapKey = bytesToMapKey(row);
    this.states.delete(mapKey);
    // A replica that does not answer for longer counts as down, and nothing is collected without it.
    this.states.set(mapKey, { digest, untilMs: nowMs + this.limits.peerSilenceMsMax });
  }

  /** Whether exactly this state of a row was collected a moment ago. */
  has(row: Uint8Array, state: Uint8Array): boolean {
    const collected = this.states.get(bytesToMapKey(row));
    if (collected === undefined || collected.untilMs <= this.clock.nowMs()) return false;
    return equalBytes(digestOfRecord(encodeRecord(row, state)), collected.digest);
  }

  /** This is not done for each row, because a walk through a Map passes its deleted entries too. */
  private prune(nowMs: number): void {
    this.nextPruneMs = nowMs + this.limits.peerSilenceMsMax / 2;
    for (const [mapKey, { untilMs }] of this.states) {
      if (untilMs > nowMs && this.states.size < this.limits.reapRowsMax) break;
      this.states.delete(mapKey);
    }
  }
}
