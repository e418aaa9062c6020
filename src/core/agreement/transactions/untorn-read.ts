/**
 * Decides the rounds of a read of many agreed keys that shows each transaction in all of its keys or in none. Unlike
 * read-together.ts it gives no snapshot, so single writes never make it read again or lock. The caller makes the reads,
 * and need not keep their values.
 *
 * Each read is linearizable, and tells a time that no transaction in the key's past exceeds (`transactedUsOf`). If that
 * is above the version that was known of the key before the round, the round has found a *new* transaction, which may
 * have committed after other keys were read. A key whose version is at least as high has that transaction, or is not
 * written by it, because versions only rise. All other keys are read again. Since the transaction has committed by then,
 * they show it, be it only as a lock that the read waits for.
 *
 * No state names the other keys of its transactions, so one that writes only one of the keys counts as new too. And a
 * transaction is overlooked if it deletes a key whose tombstone is collected, hours later, before the read comes to it.
 */

import { highestTimeUs } from "../../crdt/causal-context.js";
import type { View } from "../../crdt/lattice.js";

export type Round =
  /** These keys are to be read at QUORUM, each by itself, or together at one moment. They are given by their indexes. */
  | { readonly kind: "each" | "together"; readonly indexes: readonly number[] }
  /** The last views of all keys are the result. */
  | { readonly kind: "whole" }
  /** Transactions keep changing the keys, and the read may not lock them. */
  | { readonly kind: "torn" };

interface KeyProgress {
  readonly index: number;
  /** The time of the last version that the key is known to have had. */
  versionUs: number;
  wasRead: boolean;
  /** Whether the key's last view may lack a transaction that another view has. */
  isDue: boolean;
  /** Whether transactions have been seen to write the key during this read. */
  isHot: boolean;
}

/** The rounds of a read together cost at most so many passes over all its keys. */
const PASSES_MAX = 5;
/** A round of few keys costs this share of a pass. */
const ROUND_COST_MIN = 1 / 8;
/** After so many rounds of hot keys in a row, a read that may lock takes a snapshot of these. */
const HOT_ROUNDS_MAX = 3;

export class UntornRead {
  private readonly keys: readonly KeyProgress[];
  private passes = 0;
  private hotRounds = 0;
  /** The time of the latest new transaction that the present round has found, or 0. */
  private newUs = 0;
  /** The keys of the present round, if it is a snapshot. They lack nothing that one of them has. */
  private snapshot: ReadonlySet<KeyProgress> | undefined;

  constructor(
    /** For each key, the time of a version that it had before the read began, or 0. */
    knownUs: readonly number[],
    private readonly mayLock: boolean,
    /** Whether all members leave the marks of transactions. Those of the previous release do not. */
    private readonly areAllMarked: () => boolean,
  ) {
    this.keys = knownUs.map((versionUs, index) => ({ index, versionUs, wasRead: false, isDue: true, isHot: false }));
  }

  /** Says what to do next. The caller has given the views of all keys of the round before to `onView`. */
  nextRound(): Round {
    const { keys, snapshot, newUs, mayLock } = this;
    if (snapshot?.size === keys.length) return { kind: "whole" };
    if (mayLock && !this.areAllMarked()) return this.together(keys);

    for (const key of keys) key.isDue ||= key.versionUs < newUs && !snapshot?.has(key);
    this.newUs = 0;
    this.snapshot = undefined;
    const due = keys.filter(({ isDue }) => isDue);
    if (due.length === 0) return { kind: "whole" };
    if (this.passes >= PASSES_MAX) return mayLock ? this.together(keys) : { kind: "torn" };

    // A round of all keys is too long to fit between two transactions, so the few hot keys come to rest first.
    const hot = due.filter(({ isHot }) => isHot);
    this.hotRounds = hot.length === 0 ? 0 : this.hotRounds + 1;
    const round = hot.length === 0 ? due : hot;
    this.passes += Math.max(ROUND_COST_MIN, round.length / keys.length);
    if (mayLock && this.hotRounds > HOT_ROUNDS_MAX) return this.together(keys.filter(({ isHot }) => isHot));
    return { kind: "each", indexes: round.map(({ index }) => index) };
  }

  onView(index: number, { context, transactedUs = 0 }: View): void {
    const key = this.keys[index] as KeyProgress;
    if (transactedUs > key.versionUs) {
      this.newUs = Math.max(this.newUs, transactedUs);
      // Of a key of which nothing was known, any old transaction counts as new.
      key.isHot ||= key.wasRead || key.versionUs > 0;
    }
    key.versionUs = highestTimeUs(context);
    key.wasRead = true;
    key.isDue = false;
  }

  /** The time of the last version that a key is known to have had. */
  versionUsOf(index: number): number {
    return (this.keys[index] as KeyProgress).versionUs;
  }

  /** Lets a read that is whole go on with a round of these keys. */
  readAgain(indexes: readonly number[]): void {
    for (const index of indexes) (this.keys[index] as KeyProgress).isDue = true;
    this.newUs = 0;
    this.snapshot = undefined;
  }

  private together(keys: readonly KeyProgress[]): Round {
    this.snapshot = new Set(keys);
    return { kind: "together", indexes: keys.map(({ index }) => index) };
  }
}
