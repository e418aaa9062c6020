/**
 * Reader/writer latches on named keys. A claimant gets all its keys at once, and overtakes no rival that waits with a
 * lower rank. So there is no deadlock, and readers do not starve a writer.
 */

import { TransientMap } from "./transient-map.js";

export interface LatchedKey {
  readonly name: string;
  /** Whether the claimant only reads the key, so that other readers may have it at the same time. */
  readonly isShared: boolean;
}

export interface Claimant {
  /** A name may occur only once. */
  readonly keys: readonly LatchedKey[];
}

interface Latch<Entry> {
  readonly holders: Set<Entry>;
  isShared: boolean;
  readonly waiting: { readonly entry: Entry; readonly isShared: boolean; readonly rank: number }[];
}

export class Latches<Entry extends Claimant> {
  private readonly latches = new TransientMap<string, Latch<Entry>>();

  /** Returns whether the entry has its keys at once. Entries of equal rank keep the order of their arrival. */
  add(entry: Entry, rank = 0): boolean {
    for (const { name, isShared } of entry.keys) {
      const latch: Latch<Entry> = this.latches.get(name) ?? { holders: new Set(), isShared, waiting: [] };
      this.latches.set(name, latch);
      const before = latch.waiting.findLastIndex((other) => other.rank <= rank);
      latch.waiting.splice(before + 1, 0, { entry, isShared, rank });
    }
    return this.tryGrant(entry);
  }

  /** Removes entries, whether they hold their keys, wait, or have left before. Returns those that get their keys now. */
  remove(entries: readonly Entry[]): Entry[] {
    const touched = new Set<Latch<Entry>>();
    for (const entry of entries) {
      for (const { name } of entry.keys) {
        const latch = this.latches.get(name);
        if (latch === undefined) continue;
        if (!latch.holders.delete(entry)) stopWaiting(latch, entry);
        if (latch.waiting.length > 0) touched.add(latch);
        else if (latch.holders.size === 0) this.latches.delete(name);
      }
    }
    return [...new Set([...touched].flatMap(frontOf))].filter((entry) => this.tryGrant(entry));
  }

  isClaimed(name: string): boolean {
    return this.latches.has(name);
  }

  holdersOf(keys: readonly LatchedKey[]): Entry[] {
    return [...new Set(keys.flatMap(({ name }) => [...(this.latches.get(name)?.holders ?? [])]))];
  }

  waitingFor(keys: readonly LatchedKey[]): Entry[] {
    return [...new Set(keys.flatMap(({ name }) => this.latches.get(name)?.waiting.map(({ entry }) => entry) ?? []))];
  }

  private tryGrant(entry: Entry): boolean {
    const latchOf = (name: string) => this.latches.get(name) as Latch<Entry>;
    if (!entry.keys.every(({ name, isShared }) => isFreeFor(latchOf(name), entry, isShared))) return false;
    for (const { name, isShared } of entry.keys) {
      const latch = latchOf(name);
      stopWaiting(latch, entry);
      latch.holders.add(entry);
      latch.isShared = isShared;
    }
    return true;
  }
}

function isFreeFor<Entry>(latch: Latch<Entry>, entry: Entry, isShared: boolean): boolean {
  if (latch.holders.size > 0 && !(isShared && latch.isShared)) return false;
  return latch.waiting.find((other) => other.entry === entry || !(isShared && other.isShared))?.entry === entry;
}

/** The first entry that waits, or all readers before the first writer. */
function frontOf<Entry>({ waiting }: Latch<Entry>): Entry[] {
  const writer = waiting.findIndex(({ isShared }) => !isShared);
  return waiting.slice(0, writer < 0 ? undefined : Math.max(1, writer)).map(({ entry }) => entry);
}

function stopWaiting<Entry>({ waiting }: Latch<Entry>, entry: Entry): void {
  const index = waiting.findIndex((other) => other.entry === entry);
  if (index >= 0) waiting.splice(index, 1);
}
