/**
 * The changes of an agreed cell that had an `Idempotency-Key`, the oldest first. A later change with the same key gets the
 * same response.
 *
 * They travel with each state, and a busy cell has hundreds. So they stay as they are stored, and are only searched:
 *
 *     id 16 | hash of the operation 8 | forgotten at, in milliseconds since 1970 8 | version: time 8, actor 8
 */

import { equalBytes, NO_BYTES, Reader, Writer } from "../../../util/bytes.js";
import { BODY_BYTES, type ChangeId, ID_BYTES } from "../operation.js";
import { compareStamps, readStamp, type Stamp, writeStamp } from "../stamp.js";

export interface KnownChange extends ChangeId {
  /** The version that the change gave the cell. */
  readonly version: Stamp;
  /** When the change is forgotten, in milliseconds since 1970. */
  readonly untilMs: number;
}

export const KNOWN_CHANGE_BYTES = 48;

export class KnownChanges implements Iterable<KnownChange> {
  constructor(readonly bytes: Uint8Array = NO_BYTES) {}

  static of(...changes: readonly KnownChange[]): KnownChanges {
    return KnownChanges.from(changes);
  }

  static from(changes: readonly KnownChange[]): KnownChanges {
    if (changes.length === 0) return NO_CHANGES;
    const writer = new Writer(changes.length * KNOWN_CHANGE_BYTES);
    for (const { id, body, untilMs, version } of changes) {
      writer.raw(id).raw(body).u53(untilMs);
      writeStamp(writer, version);
    }
    return new KnownChanges(writer.finish());
  }

  get count(): number {
    return this.bytes.length / KNOWN_CHANGE_BYTES;
  }

  /** The change with this id, if it is known. Returns `other-body` if the id was used for another operation. */
  find({ id, body }: ChangeId): KnownChange | "other-body" | undefined {
    for (let index = this.count - 1; index >= 0; index--) {
      const start = index * KNOWN_CHANGE_BYTES;
      // The first byte decides nearly always, and costs no view.
      if (this.bytes[start] !== id[0] || !equalBytes(this.bytes.subarray(start, start + ID_BYTES), id)) continue;
      const change = this.at(index);
      return equalBytes(change.body, body) ? change : "other-body";
    }
    return undefined;
  }

  /** These changes without the oldest ones, which are dropped for as long as `isOver` is true. */
  without(isOver: (untilMs: number, index: number) => boolean): KnownChanges {
    let index = 0;
    while (index < this.count && isOver(this.at(index).untilMs, index)) index++;
    return index === 0 ? this : new KnownChanges(this.bytes.subarray(index * KNOWN_CHANGE_BYTES));
  }

  /** The changes behind the last of `earlier`, with which this list once began. If that one has gone, they are all. */
  after(earlier: KnownChanges): KnownChanges {
    if (earlier.count === 0) return this;
    const last = earlier.at(earlier.count - 1);
    // Changes only leave at the front, so the last one cannot have moved further back.
    for (let index = Math.min(this.count, earlier.count) - 1; index >= 0; index--) {
      const { id, version } = this.at(index);
      if (equalBytes(id, last.id) && compareStamps(version, last.version) === 0)
        return new KnownChanges(this.bytes.subarray((index + 1) * KNOWN_CHANGE_BYTES));
    }
    return this;
  }

  /** These changes and one more. The oldest are dropped, so that there are at most `countMax` in all. */
  with(change: KnownChange, countMax: number): KnownChanges {
    const kept = this.without((_untilMs, index) => this.count - index >= countMax).bytes;
    const added = KnownChanges.of(change).bytes;
    return new KnownChanges(new Writer(kept.length + added.length).raw(kept).raw(added).finish());
  }

  *[Symbol.iterator](): Iterator<KnownChange> {
    for (let index = 0; index < this.count; index++) yield this.at(index);
  }

  private at(index: number): KnownChange {
    const start = index * KNOWN_CHANGE_BYTES;
    const reader = new Reader(this.bytes.subarray(start, start + KNOWN_CHANGE_BYTES));
    const id = reader.raw(ID_BYTES);
    const body = reader.raw(BODY_BYTES);
    const untilMs = reader.u53();
    return { id, body, untilMs, version: readStamp(reader) };
  }
}

export const NO_CHANGES: KnownChanges = new KnownChanges();
