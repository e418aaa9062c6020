/**
 * Skimming: going over the bytes of an entry without making any object of them, which is many times quicker than
 * decoding it.
 *
 * A skimmer only recognizes *plain* entries: those that are valid, and whose stamps are all covered by the state's
 * version vector. It refuses nothing. An entry that is not plain goes to the type's ordinary decoder, which alone
 * decides whether bytes are malformed.
 */
import type { Writer } from "../../../util/bytes.js";
import type { Context } from "../causal-context.js";
import type { Stamp } from "../stamp.js";
import type { StampTable } from "../stamp-encoding.js";

/** An integer with more bytes than this may be beyond the safe integers. */
const VARINT_BYTES_MAX = 7;

/** Copies the bytes that are skimmed, with their stamps written for another table. */
export interface Restamping {
  readonly writer: Writer;
  /** The number of each actor in the other table. */
  readonly numbers: readonly number[];
  /** What to add to the distance of a stamp from the earliest time. */
  readonly shiftUs: number;
  /** The position up to which the bytes are copied. */
  copiedTo: number;
}

export class Skimmer {
  /** The position of the next byte. */
  at = 0;
  /** Whether the entry is plain so far. If it is not, the other fields mean nothing. */
  isPlain = true;
  /** The size of the entry, as limits count it. */
  size = 0;
  /** What the entry is like, as a small number whose meaning depends on the type. */
  traits = 0;
  /** The least distance of the entry's stamps from the earliest time of the table. */
  leastUs = 0;
  dots = 0;
  /** The last stamp, as the number of its actor and its distance from the earliest time. */
  actor = 0;
  distanceUs = 0;
  /** The life of a Redis entry, in the same form. */
  lifeActor = 0;
  lifeUs = 0;
  restamping: Restamping | undefined;
  private dotActor = 0;
  private dotUs = 0;
  /** For each actor, the greatest distance that the version vector covers. */
  private readonly coveredUs: readonly number[];

  constructor(
    readonly bytes: Uint8Array,
    readonly table: StampTable,
    { vector }: Context,
  ) {
    const times = new Map(vector.map(({ actor, timeUs }) => [actor, timeUs - table.earliestUs]));
    this.coveredUs = table.actors.map((actor) => times.get(actor) ?? -1);
  }

  get lastDot(): Stamp {
    return this.stampOf(this.dotActor, this.dotUs);
  }

  get lastDotUs(): number {
    return this.table.earliestUs + this.dotUs;
  }

  get life(): Stamp {
    return this.stampOf(this.lifeActor, this.lifeUs);
  }

  /** Goes to the entry that begins at `at`. */
  begin(at: number): void {
    this.at = at;
    this.isPlain = true;
    this.size = 0;
    this.traits = 0;
    this.leastUs = Number.POSITIVE_INFINITY;
    this.dots = 0;
  }

  /** Notes that the entry is plain only if a condition holds. */
  expect(condition: boolean): void {
    if (!condition) this.isPlain = false;
  }

  varint(): number {
    const byte = this.bytes[this.at] as number;
    if (!(byte <= 0x7f)) return this.longVarint();
    this.at++;
    return byte;
  }

  /** An integer of several bytes, or the end of the bytes. It is kept apart, so that V8 inlines `varint`. */
  private longVarint(): number {
    const { bytes, at: from } = this;
    const end = Math.min(bytes.length, from + VARINT_BYTES_MAX);
    let value = 0;
    for (let at = from, unit = 1; at < end; unit *= 128) {
      const byte = bytes[at++] as number;
      value += (byte & 0x7f) * unit;
      if (byte > 0x7f) continue;
      this.at = at;
      this.expect(byte !== 0);
      return value;
    }
    // The entry may still be valid, but only the decoder can tell.
    this.isPlain = false;
    return 0;
  }

  /** Reads the length of a list, which a plain entry never has empty. */
  count(): number {
    const count = this.varint();
    this.expect(count > 0);
    return count;
  }

  /** Skips bytes, and returns the position of the first. It never goes beyond the end. */
  skip(length: number): number {
    const { at } = this;
    if (length >= 0 && at + length <= this.bytes.length) this.at = (at + length) | 0;
    else this.isPlain = false;
    return at;
  }

  stamp(): void {
    const from = this.at;
    const actor = this.varint();
    const distanceUs = this.varint();
    this.actor = actor;
    this.distanceUs = distanceUs;
    if (actor >= this.coveredUs.length || distanceUs > (this.coveredUs[actor] as number)) this.isPlain = false;
    if (distanceUs < this.leastUs) this.leastUs = distanceUs;
    if (this.restamping !== undefined) this.restamp(this.restamping, from);
  }

  /** Skips the dot of an item. It must be above that of the item before, unless it is the first of its list. */
  dot(isFirst: boolean): void {
    this.stamp();
    const { actor, distanceUs } = this;
    this.expect(isFirst || distanceUs > this.dotUs || (distanceUs === this.dotUs && actor > this.dotActor));
    this.dotActor = actor;
    this.dotUs = distanceUs;
    this.dots++;
  }

  /** Expects UTF-8 from `from` up to the present position. */
  expectText(from: number): void {
    const { bytes, at: to } = this;
    for (let at = from; at < to; at++) {
      const first = bytes[at] as number;
      if (first <= 0x7f) continue;
      const more = first >= 0xf0 ? 3 : first >= 0xe0 ? 2 : 1;
      if (first < 0xc2 || first > 0xf4 || at + more >= to) return this.expect(false);
      // The bounds of the second byte rule out surrogates, code points that are too high, and needlessly long forms.
      const second = bytes[at + 1] as number;
      this.expect(second >= (first === 0xe0 ? 0xa0 : first === 0xf0 ? 0x90 : 0x80));
      this.expect(second <= (first === 0xed ? 0x9f : first === 0xf4 ? 0x8f : 0xbf));
      for (const last = at + more; at < last;) this.expect(((bytes[++at] as number) & 0xc0) === 0x80);
    }
  }

  private restamp(restamping: Restamping, from: number): void {
    const { writer, numbers, shiftUs, copiedTo } = restamping;
    writer.part(this.bytes, copiedTo, from);
    writer.varint(numbers[this.actor] as number).varint(this.distanceUs + shiftUs);
    restamping.copiedTo = this.at;
  }

  private stampOf(number: number, distanceUs: number): Stamp {
    return { timeUs: this.table.earliestUs + distanceUs, actor: this.table.actors[number] as bigint };
  }
}

/** Compares two short runs of bytes in place. The result is negative, zero or positive. */
export function compareRuns(
  a: Uint8Array,
  from: number,
  to: number,
  b: Uint8Array,
  otherFrom: number,
  otherTo: number,
): number {
  const length = Math.min(to - from, otherTo - otherFrom);
  for (let index = 0; index < length; index++) {
    const order = (a[from + index] as number) - (b[otherFrom + index] as number);
    if (order !== 0) return order;
  }
  return to - from - (otherTo - otherFrom);
}
