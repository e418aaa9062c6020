/**
 * The last write of each key. A `Map` would need each key as a string, which costs several times as much as to hash
 * its bytes.
 */
import { randomInt } from "node:crypto";
import type { Write } from "../../core/ports.js";
import { equalBytes } from "../../util/bytes.js";

/** The seed is secret, so that no client can choose keys with the same hash. */
const SEED = randomInt(2 ** 30);
const GROWTH_FACTOR = 8;

export class WriteTable {
  /** The writes, in the order in which their keys came first. */
  readonly writes: Write[] = [];
  private readonly hashes: number[] = [];
  /** Open addressing: a slot has the index of a write, or -1. At most half of the slots are used. */
  private slots: number[] = [-1, -1, -1, -1, -1, -1, -1, -1];

  get size(): number {
    return this.writes.length;
  }

  get(key: Uint8Array): Write | undefined {
    const index = this.slots[this.slotOf(key, hashOf(key))] as number;
    return index < 0 ? undefined : this.writes[index];
  }

  /** Returns the earlier write of the key, whose place this one takes. */
  put(write: Write): Write | undefined {
    const hash = hashOf(write.key);
    const slot = this.slotOf(write.key, hash);
    const index = this.slots[slot] as number;
    if (index >= 0) {
      const earlier = this.writes[index];
      this.writes[index] = write;
      return earlier;
    }
    this.slots[slot] = this.writes.length;
    this.writes.push(write);
    this.hashes.push(hash);
    if (2 * this.writes.length > this.slots.length) this.grow();
    return undefined;
  }

  /** Replaces each write whose key `later` has too. */
  update(later: WriteTable, replacement: (own: Write, later: Write) => Write): void {
    for (let at = 0; at < later.size; at++) {
      const write = later.writes[at] as Write;
      const index = this.slots[this.slotOf(write.key, later.hashes[at] as number)] as number;
      if (index >= 0) this.writes[index] = replacement(this.writes[index] as Write, write);
    }
  }

  /** The slot that has this key, or the free one in which it belongs. */
  private slotOf(key: Uint8Array, hash: number): number {
    const { slots, hashes, writes } = this;
    const mask = slots.length - 1;
    for (let slot = hash & mask; ; slot = (slot + 1) & mask) {
      const index = slots[slot] as number;
      if (index < 0 || (hashes[index] === hash && equalBytes((writes[index] as Write).key, key))) return slot;
    }
  }

  private grow(): void {
    const slots = new Array<number>(GROWTH_FACTOR * this.slots.length).fill(-1);
    const mask = slots.length - 1;
    for (let index = 0; index < this.hashes.length; index++) {
      let slot = (this.hashes[index] as number) & mask;
      while (slots[slot] !== -1) slot = (slot + 1) & mask;
      slots[slot] = index;
    }
    this.slots = slots;
  }
}

/** FNV-1a, with its high bits folded into the low ones. The result is a small integer, which V8 need not allocate. */
function hashOf(key: Uint8Array): number {
  let hash = SEED;
  for (let index = 0; index < key.length; index++) hash = Math.imul(hash ^ (key[index] as number), 0x01000193);
  return (hash ^ (hash >>> 15)) & 0x3fffffff;
}
