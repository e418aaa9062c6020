/**
 * Lets the transactions of one coordinator take turns if they have a key in common, in the order of their arrival. So at
 * most one for each node competes for the lock of a hot key. Safety does not depend on it.
 */

import { bytesToMapKey } from "../../../util/bytes.js";
import type { RequestTime } from "../../../util/request-time.js";
import type { Clock } from "../../ports.js";

/** A turn ends after this time at the latest, so that a key without a majority does not hold up the others. */
const TURN_MS_MAX = 250;

type TryTurn = () => void;

export class Latches {
  /** For each row, the transaction that has its turn, and those that wait. */
  private readonly queues = new Map<string, Set<TryTurn>>();

  constructor(private readonly parts: { readonly clock: Clock; readonly later: (step: () => void) => void }) {}

  /** Calls either `onTurn`, or `onLate` if too little time is left for an attempt. `release` may be called repeatedly. */
  take(
    rows: readonly Uint8Array[],
    time: RequestTime,
    onTurn: (release: () => void) => void,
    onLate: () => void,
  ): void {
    const { clock } = this.parts;
    const names = rows.map((row) => bytesToMapKey(row));
    let isWaiting = true;
    const release = () => {
      isWaiting = false;
      cancelTimer();
      for (const name of names) this.leave(name, tryTurn);
    };
    let cancelTimer = clock.after(Math.max(time.remainingMs / 2, time.remainingMs - TURN_MS_MAX), () => {
      release();
      onLate();
    });
    const tryTurn = () => {
      if (!isWaiting || names.some((name) => this.headOf(name) !== tryTurn)) return;
      isWaiting = false;
      cancelTimer();
      cancelTimer = clock.after(TURN_MS_MAX, release);
      onTurn(release);
    };
    for (const name of names) this.queues.set(name, (this.queues.get(name) ?? new Set()).add(tryTurn));
    tryTurn();
  }

  private headOf(name: string): TryTurn | undefined {
    return this.queues.get(name)?.values().next().value;
  }

  private leave(name: string, leaving: TryTurn): void {
    if (this.queues.get(name)?.delete(leaving) !== true) return;
    const next = this.headOf(name);
    if (next === undefined) this.queues.delete(name);
    else this.parts.later(next);
  }
}
