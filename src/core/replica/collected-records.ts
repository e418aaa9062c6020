/**
 * Records that were collected a moment ago, so that a sync does not bring them back.
 *
 * Replicas delete a dead record one after the other, some milliseconds apart. A sync in between would restore it, and
 * all would have to vote again; between datacenters that went on for minutes. So exactly the collected state is ignored
 * for a while, and any other state is accepted.
 */

import { bytesToMapKey, equalBytes, lastingCopy } from "../../util/bytes.js";
import type { Limits } from "../config/limits.js";
import type { Clock } from "../ports.js";
import { digestOfRecord, encodeRecord } from "./storage-keys.js";

interface CollectedRecord {
  readonly digest: Uint8Array;
  readonly untilMs: number;
}

export class CollectedRecords {
  /** The collected records by their map key, the oldest first. */
  private readonly states = new Map<string, CollectedRecord>();
  private nextPruneMs = 0;

  constructor(
    private readonly clock: Pick<Clock, "nowMs">,
    private readonly limits: Pick<Limits, "peerSilenceMsMax" | "collectedTombstonesMax">,
  ) {}

  get count(): number {
    return this.states.size;
  }

  /** A record was deleted durably; its state had this digest. */
  note(storageKey: Uint8Array, digest: Uint8Array): void {
    const nowMs = this.clock.nowMs();
    if (nowMs >= this.nextPruneMs || this.states.size >= this.limits.collectedTombstonesMax) this.prune(nowMs);
    const mapKey = bytesToMapKey(storageKey);
    this.states.delete(mapKey);
    // A replica that does not respond for longer counts as down, and nothing is collected without it.
    this.states.set(mapKey, { digest: lastingCopy(digest), untilMs: nowMs + this.limits.peerSilenceMsMax });
  }

  /** Whether exactly this state of a record was collected a moment ago. */
  has(storageKey: Uint8Array, state: Uint8Array): boolean {
    if (this.states.size === 0) return false;
    const collected = this.states.get(bytesToMapKey(storageKey));
    if (collected === undefined || collected.untilMs <= this.clock.nowMs()) return false;
    return equalBytes(digestOfRecord(encodeRecord(storageKey, state)), collected.digest);
  }

  /** This is not done for each record, because a walk through a Map passes its deleted entries too. */
  private prune(nowMs: number): void {
    this.nextPruneMs = nowMs + this.limits.peerSilenceMsMax / 2;
    for (const [mapKey, { untilMs }] of this.states) {
      if (untilMs > nowMs && this.states.size < this.limits.collectedTombstonesMax) break;
      this.states.delete(mapKey);
    }
  }
}
