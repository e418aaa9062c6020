/**
 * A compact map for millions of entries. Keys are the first eight bytes of hashes, and all values have one length.
 *
 * A Map takes hundreds of bytes for each small object. Here each entry takes one slot of plain memory, which has one
 * byte more than the key and the value. Its place follows from the key, or is the next free one (linear probing: Knuth,
 * volume 3, section 6.4, algorithms L and R). The slots are in 256 parts, which grow one by one, so no turn copies more
 * than a few thousand.
 */
import { equalBytesOfSameLength, wordAt } from "./bytes.js";

const KEY_BYTES = 8;
/** The first byte of a slot says whether it is in use. */
const MARK_BYTES = 1;
const PARTS = 256;
const SLOTS_MIN = 4;
/** A part grows when more than this share of its slots would be in use. */
const SHARE_MAX = 7 / 8;
/** A part may shrink to half when less than this share is in use. */
const SHARE_MIN = 1 / 4;

interface Part {
  readonly slots: Buffer;
  count: number;
}

export class PackedMap {
  private readonly slotBytes: number;
  /** The parts, indexed by the first byte of their keys. A part is undefined while no key begins with its byte. */
  private readonly parts: (Part | undefined)[] = new Array(PARTS).fill(undefined);
  private count = 0;

  constructor(valueBytes: number) {
    this.slotBytes = MARK_BYTES + KEY_BYTES + valueBytes;
  }

  get size(): number {
    return this.count;
  }

  /** The value, as a view that is valid until the next change. */
  get(key: Uint8Array): Buffer | undefined {
    const slots = this.partOf(key)?.slots;
    if (slots === undefined) return undefined;
    const at = this.slotFor(slots, key);
    return slots[at] === 0 ? undefined : slots.subarray(at + MARK_BYTES + KEY_BYTES, at + this.slotBytes);
  }

  set(key: Uint8Array, value: Uint8Array): void {
    const part = this.partWithRoomFor(key);
    const at = this.slotFor(part.slots, key);
    if (part.slots[at] === 0) {
      part.count++;
      this.count++;
    }
    part.slots[at] = 1;
    part.slots.set(key.subarray(0, KEY_BYTES), at + MARK_BYTES);
    part.slots.set(value, at + MARK_BYTES + KEY_BYTES);
  }

  delete(key: Uint8Array): void {
    const { slotBytes } = this;
    const part = this.partOf(key);
    if (part === undefined) return;
    const { slots } = part;
    let free = this.slotFor(slots, key);
    if (slots[free] === 0) return;
    part.count--;
    this.count--;
    // A search ends at a free slot. So a later entry moves into it, unless that entry's own place is behind it.
    for (let at = this.nextSlot(slots, free); slots[at] === 1; at = this.nextSlot(slots, at)) {
      const home = this.homeOf(slots, slots.subarray(at + MARK_BYTES));
      const distance = (from: number) => (at - from + slots.length) % slots.length;
      if (distance(home) < distance(free)) continue;
      slots.copyWithin(free, at, at + slotBytes);
      free = at;
    }
    slots[free] = 0;
  }

  /**
   * Removes values that are no longer wanted, and releases memory. The work begins with the part `from` and stops after
   * about `slotsMax` slots. Returns the part with which to continue, or undefined when all parts are done.
   */
  keep(isWanted: (value: Buffer) => boolean, from = 0, slotsMax = Number.POSITIVE_INFINITY): number | undefined {
    let seen = 0;
    for (let index = from; this.count > 0 && index < PARTS; index++) {
      const part = this.parts[index];
      if (part === undefined) continue;
      if (seen >= slotsMax) return index;
      const slots = this.slotsOf(part);
      const shrinks = slots > SLOTS_MIN && part.count < slots * SHARE_MIN;
      const left = this.rehashed(part, shrinks ? slots / 2 : slots, isWanted);
      this.count += left.count - part.count;
      this.parts[index] = left.count > 0 ? left : undefined;
      seen += slots;
    }
    return undefined;
  }

  private partWithRoomFor(key: Uint8Array): Part {
    const part = this.partOf(key) ?? this.newPart(SLOTS_MIN);
    const slots = this.slotsOf(part);
    const hasRoom = part.count + 1 <= slots * SHARE_MAX;
    const after = hasRoom ? part : this.rehashed(part, 2 * slots, () => true);
    this.parts[key[0] as number] = after;
    return after;
  }

  /** A new part with the wanted values of `part`. */
  private rehashed(part: Part, slotsWanted: number, isWanted: (value: Buffer) => boolean): Part {
    const { slotBytes } = this;
    const after = this.newPart(slotsWanted);
    for (let at = 0; at < part.slots.length; at += slotBytes) {
      if (part.slots[at] === 0) continue;
      const slot = part.slots.subarray(at, at + slotBytes);
      if (!isWanted(slot.subarray(MARK_BYTES + KEY_BYTES))) continue;
      after.slots.set(slot, this.slotFor(after.slots, slot.subarray(MARK_BYTES)));
      after.count++;
    }
    return after;
  }

  private slotsOf({ slots }: Part): number {
    return slots.length / this.slotBytes;
  }

  private newPart(slots: number): Part {
    return { slots: Buffer.alloc(slots * this.slotBytes), count: 0 };
  }

  private partOf(key: Uint8Array): Part | undefined {
    return this.parts[key[0] as number];
  }

  /** The position of the slot where a key is, or would be. */
  private slotFor(slots: Buffer, key: Uint8Array): number {
    let at = this.homeOf(slots, key);
    while (slots[at] === 1 && !this.isAt(slots, at, key)) at = this.nextSlot(slots, at);
    return at;
  }

  private isAt(slots: Buffer, at: number, key: Uint8Array): boolean {
    return equalBytesOfSameLength(
      slots.subarray(at + MARK_BYTES, at + MARK_BYTES + KEY_BYTES),
      key.subarray(0, KEY_BYTES),
    );
  }

  private homeOf(slots: Buffer, key: Uint8Array): number {
    return (wordAt(key, KEY_BYTES / 2) % (slots.length / this.slotBytes)) * this.slotBytes;
  }

  private nextSlot(slots: Buffer, at: number): number {
    return (at + this.slotBytes) % slots.length;
  }
}
