/**
 * The ids that a key remembers (idempotency.ts), in ascending order of names, none twice. They merge by union.
 *
 * A busy key has 10,000 ids, while a change adds one and two replicas differ in a few. So the list stays in its bytes,
 * and only the ids that an operation concerns are decoded:
 *
 *     list  | number of ids | table of stamps (stamp-encoding.ts), unless there are no ids | the ids
 *     id    | name 24 | number of stamps | the stamps
 */
import { asBuffer, bytesToMapKey, MalformedBytes, NO_BYTES, Reader, Writer } from "../../../util/bytes.js";
import { compareNames, countBefore, joinSorted } from "../../../util/sorted.js";
import { BODY_BYTES, type ChangeId, ID_BYTES } from "../operation.js";
import { type Actor, compareStamps, isAmong, type Renaming, type Stamp } from "../stamp.js";
import { isSameTable, StampPacker, type StampTable, StampUnpacker, writeStampTable } from "../stamp-encoding.js";

/** A change that has an id. Another operation with the same id is another change. */
interface IdempotentChange {
  /** The change's id and the hash of its operation, with one character for each byte. */
  readonly name: string;
  /** The stamps under which replicas applied the change, ascending. The first one counts. */
  readonly dots: readonly [Stamp, ...Stamp[]];
}

interface JoinedIds {
  /** The union of both lists of ids. It is our list ITSELF when theirs adds nothing. */
  readonly ids: IdList;
  readonly inOurs: readonly Renaming[];
  readonly inTheirs: readonly Renaming[];
}

const NAME_BYTES = ID_BYTES + BODY_BYTES;
/** The usual size of an id with one stamp. */
const CHANGE_BYTES = 32;
/** A join compares this many ids at once, in native code, before it looks at single ones. */
const RUN_IDS = 32;

export class IdList {
  static readonly EMPTY: IdList = new IdList({ actors: [], earliestUs: Number.POSITIVE_INFINITY }, NO_BYTES, [0]);

  private constructor(
    private readonly table: StampTable,
    /** The ids, without their number and their table. */
    private readonly bytes: Uint8Array,
    /** Where each id begins, and last where the list ends. */
    private readonly offsets: readonly number[],
  ) {}

  /** Throws MalformedBytes for bytes that `write` cannot have written. */
  static read(reader: Reader): IdList {
    const count = reader.varint();
    if (count === 0) return IdList.EMPTY;
    if (count > reader.remaining / NAME_BYTES) throw new MalformedBytes("more ids than bytes");
    const stamps = new StampUnpacker(reader);
    const bytes = reader.peekRest();
    const offsets = new Array<number>(count + 1);
    offsets[0] = 0;
    for (let index = 0; index < count; index++) {
      reader.skip(NAME_BYTES);
      if (index > 0 && compareNamesAt(bytes, offsets[index - 1] as number, bytes, offsets[index] as number) >= 0)
        throw new MalformedBytes("ids out of order");
      checkDots(reader, stamps);
      offsets[index + 1] = bytes.length - reader.remaining;
    }
    stamps.endOfStamps();
    return new IdList(stamps, bytes.subarray(0, offsets[count]), offsets);
  }

  private static of(changes: readonly IdempotentChange[]): IdList {
    if (changes.length === 0) return IdList.EMPTY;
    const stamps = new StampPacker();
    for (const { dots } of changes) for (const dot of dots) stamps.note(dot);
    return new IdList(stamps.table(), NO_BYTES, [0]).spliced(changes);
  }

  get count(): number {
    return this.offsets.length - 1;
  }

  get byteLength(): number {
    return this.bytes.length;
  }

  /** The time of the earliest change; infinity if there is none. */
  get earliestUs(): number {
    return this.table.earliestUs;
  }

  /** Writes the list canonically. `read` finds its end by itself, so a state can follow without a length. */
  write(writer: Writer): void {
    writer.varint(this.count);
    if (this.count === 0) return;
    writeStampTable(writer, this.table);
    writer.raw(this.bytes);
  }

  /**
   * The first stamp of the change with this id. Returns undefined if the id is not known, and `other-body` if another
   * operation has used it.
   */
  find(changeId: ChangeId): Stamp | "other-body" | undefined {
    const name = nameOf(changeId);
    const index = this.placeOf(name);
    if (this.nameAt(index) === name) return this.dotsAt(index)[0];
    const id = name.slice(0, ID_BYTES);
    return this.nameAt(this.placeOf(id))?.startsWith(id) ? "other-body" : undefined;
  }

  /** Adds an id that is not known yet. */
  with(id: ChangeId, dot: Stamp): IdList {
    return this.withChanges([{ name: nameOf(id), dots: [dot] }]);
  }

  /** Adds ids of which none is known yet. */
  withAll(added: IdList): IdList {
    return added.count === 0 ? this : this.withChanges(added.changes());
  }

  /** The first stamp of each change. */
  firstStamps(): Stamp[] {
    return this.changes().map(({ dots }) => dots[0]);
  }

  /** Each id, with the first stamp of its change. */
  all(): (ChangeId & { readonly stamp: Stamp })[] {
    return this.changes().map(({ name, dots }) => {
      const bytes = Buffer.from(name, "latin1");
      return { id: bytes.subarray(0, ID_BYTES), body: bytes.subarray(ID_BYTES), stamp: dots[0] };
    });
  }

  /** The stamps of each change that several replicas have applied. */
  repeatedStamps(): IdempotentChange["dots"][] {
    const { bytes, offsets, count } = this;
    const repeated: IdempotentChange["dots"][] = [];
    for (let index = 0; index < count; index++) {
      if (bytes[(offsets[index] as number) + NAME_BYTES] !== 1) repeated.push(this.dotsAt(index));
    }
    return repeated;
  }

  /** The ids of changes whose first stamp is later than `timeUs`. */
  after(timeUs: number): IdList {
    return this.earliestUs > timeUs ? this : IdList.of(this.changes().filter(({ dots }) => dots[0].timeUs > timeUs));
  }

  upTo(timeUs: number): IdList {
    return IdList.of(this.changes().filter(({ dots }) => dots[0].timeUs <= timeUs));
  }

  join(theirs: IdList): JoinedIds {
    const inOurs: Renaming[] = [];
    const inTheirs: Renaming[] = [];
    const [a, b] = isSameTable(this.table, theirs.table)
      ? this.differences(theirs)
      : [this.changes(), theirs.changes()];
    const learnt = joinSorted(a, b, compareNames, (our, their) => {
      const both = our && their ? joinStampsOfChange(our, their) : ((our ?? their) as IdempotentChange);
      noteRenaming(inOurs, our, both);
      noteRenaming(inTheirs, their, both);
      return both === our ? undefined : both;
    });
    const ids = inOurs.length === 0 ? this : inTheirs.length === 0 ? theirs : this.withChanges(learnt);
    return { ids, inOurs, inTheirs };
  }

  /** The changes of each list that the other one lacks, or has with other stamps. Both have the same table. */
  private differences(theirs: IdList): [IdempotentChange[], IdempotentChange[]] {
    const a: IdempotentChange[] = [];
    const b: IdempotentChange[] = [];
    let left = 0;
    let right = 0;
    while (left < this.count && right < theirs.count) {
      const equal = this.countEqual(left, theirs, right);
      left += equal;
      right += equal;
      if (equal > 0) continue;
      const order = compareNamesAt(this.bytes, this.startOf(left), theirs.bytes, theirs.startOf(right));
      if (order <= 0) a.push(this.changeAt(left++));
      if (order >= 0) b.push(theirs.changeAt(right++));
    }
    return [a.concat(this.changes(left)), b.concat(theirs.changes(right))];
  }

  /** A number of ids from these indexes on that are equal in both lists. It is 0 only if the first ones differ. */
  private countEqual(left: number, theirs: IdList, right: number): number {
    const bytes = asBuffer(this.bytes);
    let run = Math.min(RUN_IDS, this.count - left, theirs.count - right);
    for (; run > 0; run >>= 1) {
      const end = this.startOf(left + run);
      if (
        bytes.compare(theirs.bytes, theirs.startOf(right), theirs.startOf(right + run), this.startOf(left), end) === 0
      )
        break;
    }
    return run;
  }

  /** Adds changes, which ascend by name. A change whose name is known must have all the known stamps. */
  private withChanges(added: readonly IdempotentChange[]): IdList {
    const { actors, earliestUs } = this.table;
    const fitsTable = ({ actor, timeUs }: Stamp) => timeUs >= earliestUs && actors.includes(actor);
    if (added.every(({ dots }) => dots.every(fitsTable))) return this.spliced(added);
    return IdList.of(joinSorted(this.changes(), added, compareNames, (known, change) => change ?? known));
  }

  /** Implements `withChanges` for stamps that fit the table, so that the bytes of all other ids stay as they are. */
  private spliced(added: readonly IdempotentChange[]): IdList {
    const { actors, earliestUs } = this.table;
    const writer = new Writer(this.bytes.length + CHANGE_BYTES * added.length);
    const offsets = [0];
    let next = 0;
    const copyUpTo = (end: number) => {
      const shift = writer.written - this.startOf(next);
      writer.part(this.bytes, this.startOf(next), this.startOf(end));
      while (next < end) offsets.push(this.startOf(++next) + shift);
    };
    for (const { name, dots } of added) {
      if (next < this.count) copyUpTo(this.placeOf(name));
      if (this.nameAt(next) === name) next++;
      writer.latin1(name).varint(dots.length);
      for (const { actor, timeUs } of dots) writer.varint(actors.indexOf(actor)).varint(timeUs - earliestUs);
      offsets.push(writer.written);
    }
    copyUpTo(this.count);
    return new IdList({ actors, earliestUs }, writer.finish(), offsets);
  }

  /** The index of the first name that is not before `name`. */
  private placeOf(name: string): number {
    const bytes = asBuffer(this.bytes);
    return countBefore(this.offsets, (at) => at < bytes.length && bytes.latin1Slice(at, at + NAME_BYTES) < name);
  }

  private startOf(index: number): number {
    return this.offsets[index] as number;
  }

  private nameAt(index: number): string | undefined {
    const at = this.startOf(index);
    return index < this.count ? asBuffer(this.bytes).latin1Slice(at, at + NAME_BYTES) : undefined;
  }

  private dotsAt(index: number): IdempotentChange["dots"] {
    const { actors, earliestUs } = this.table;
    const reader = new Reader(this.bytes);
    reader.skip(this.startOf(index) + NAME_BYTES);
    const readDot = () => {
      const actor = actors[reader.varint()] as Actor;
      return { timeUs: earliestUs + reader.varint(), actor };
    };
    const count = reader.varint();
    const dots: [Stamp, ...Stamp[]] = [readDot()];
    while (dots.length < count) dots.push(readDot());
    return dots;
  }

  private changeAt(index: number): IdempotentChange {
    return { name: this.nameAt(index) as string, dots: this.dotsAt(index) };
  }

  private changes(from = 0): IdempotentChange[] {
    const changes: IdempotentChange[] = [];
    for (let index = from; index < this.count; index++) changes.push(this.changeAt(index));
    return changes;
  }
}

function nameOf({ id, body }: ChangeId): string {
  return bytesToMapKey(id) + bytesToMapKey(body);
}

function compareNamesAt(a: Uint8Array, aAt: number, b: Uint8Array, bAt: number): number {
  for (let index = 0; index < NAME_BYTES; index++) {
    const order = (a[aAt + index] as number) - (b[bAt + index] as number);
    if (order !== 0) return order;
  }
  return 0;
}

function checkDots(reader: Reader, stamps: StampUnpacker): void {
  let left = reader.varint();
  if (left === 0) throw new MalformedBytes("an id of no change");
  if (left === 1) return void stamps.readTime();
  for (let last = stamps.read(); left > 1; left--) {
    const dot = stamps.read();
    if (compareStamps(last, dot) >= 0) throw new MalformedBytes("stamps out of order");
    last = dot;
  }
}

function noteRenaming(renamings: Renaming[], known: IdempotentChange | undefined, { dots }: IdempotentChange): void {
  if (known?.dots.length === dots.length) return;
  renamings.push({ from: known?.dots[0], to: dots[0], learnt: without(dots, known?.dots ?? []) });
}

function without(dots: readonly Stamp[], known: readonly Stamp[]): Stamp[] {
  return dots.filter((dot) => !isAmong(dot, known));
}

/** Returns `a` ITSELF when `b` adds no stamp. */
function joinStampsOfChange(a: IdempotentChange, b: IdempotentChange): IdempotentChange {
  const added = without(b.dots, a.dots);
  if (added.length === 0) return a;
  const [first, ...others] = [...a.dots, ...added].sort(compareStamps) as [Stamp, ...Stamp[]];
  return { name: a.name, dots: [first, ...others] };
}
