/**
 * Keeps the digits of numbers that pass through a user's function: of `update`, of a transaction, or of a merge.
 *
 * The function gets what `JSON.parse` returns. Where its result still has a double that was rounded, the digits that
 * were read are written in its place. Values without rounded numbers cost one search, and others time in proportion to
 * their size.
 */
import { isObject } from "../json-value.js";
import { groupBy, type LabelsOf, originsOf, type ReadSlot, type Slot } from "./origins.js";
import { type RoundedNumber, roundedNumbersIn, significantOf } from "./rounded-numbers.js";

/** A number that is written as its double, although it may have had other digits. */
export interface LostDigits {
  /** The nearest field around the number, if there is one. */
  readonly field: string | undefined;
}

/** No function arrives at a double with so many digits by chance, as it does at 1 or 1e18. It has copied it. */
const DISTINCT_DIGITS = 13;
/** So many fields of a record are looked at for its labels. */
const LABELS_MAX = 32;

/** A path without the indexes of lists. */
class Path {
  private inner: Map<string | undefined, Path> | undefined;

  constructor(readonly field: string | undefined) {}

  /** The path of a field, or of the elements if there is no name. */
  to(name: string | undefined): Path {
    this.inner ??= new Map();
    const path = this.inner.get(name) ?? new Path(name ?? this.field);
    this.inner.set(name, path);
    return path;
  }
}

/** Where a value lies. */
interface Place extends Omit<Slot, "count"> {
  readonly path: Path;
}

interface WrittenNumber extends Place {
  readonly double: number;
  digits: string | undefined;
}

interface ReadNumber extends Place {
  readonly source: Source;
  /** Undefined if the double is written with the digits that were read. */
  readonly digits: string | undefined;
}

interface Source {
  readonly json: string;
}

type Members = Record<string | number, unknown>;

/** The JSON values that one run of a function has got. */
export class KeptDigits {
  private readonly root = new Path(undefined);
  /** The last value that was read of each key. */
  private readonly sources = new Map<string, Source>();
  /** Values without rounded numbers. They matter only beside one that has some. */
  private readonly unindexed: Source[] = [];
  private readonly numbers = new Map<number, ReadNumber[]>();
  private readonly roundedDoubles = new Set<number>();

  /** Notes a value before the function can change it. `parsed` is what the function gets for `json`. */
  onRead(json: string, parsed: unknown, key = ""): void {
    const source = { json };
    this.sources.set(key, source);
    const rounded = roundedNumbersIn(json);
    if (rounded.length === 0) this.unindexed.push(source);
    else this.index(source, parsed, JSON.parse(withQuotes(json, rounded)));
  }

  /** `json` is `JSON.stringify(value)`. Returns it with the digits that were read. The value is written to `key`. */
  restore(value: unknown, json: string, key?: string): { json: string; lost: LostDigits | undefined } {
    if (this.roundedDoubles.size === 0) return { json, lost: undefined };
    for (const source of this.unindexed.splice(0)) {
      const parsed: unknown = JSON.parse(source.json);
      this.index(source, parsed, parsed);
    }

    const { parts, numbers } = this.cutAtRoundedDoubles(value, json);
    const own = key === undefined ? undefined : this.sources.get(key);
    let lost: LostDigits | undefined;
    const labelsOf = cachedLabels();
    for (const [double, written] of groupBy(numbers, "double")) {
      const unsure = giveDigits(double, written, this.numbers.get(double) ?? [], own, labelsOf);
      lost ??= unsure && { field: unsure.path.field };
    }
    const texts = numbers.map(({ double, digits }) => digits ?? JSON.stringify(double));
    return { json: parts.map((part, index) => part + (texts[index] ?? "")).join(""), lost };
  }

  /**
   * Notes the place of each number. `twin` is the same value with its rounded numbers as strings. It gets their doubles
   * here, and then keeps the labels as they were read.
   */
  private index(source: Source, parsed: unknown, twin: unknown): void {
    // A queue cannot overflow the stack, and it keeps the order of the numbers that have one path.
    const top = { "": parsed };
    const queue: [holder: object, twin: Members, place: Place | undefined][] = [[top, { "": twin }, undefined]];
    for (const [holder, twins, around] of queue) {
      for (const name of Array.isArray(holder) ? holder.keys() : Object.keys(holder)) {
        const value = (holder as Members)[name];
        if (typeof value !== "number" && (typeof value !== "object" || value === null)) continue;
        const inTwin = twins[name];
        const place = this.placeOf(holder, name, around, inTwin);
        if (typeof value === "object") {
          queue.push([value, inTwin as Members, place]);
          continue;
        }
        const digits = typeof inTwin === "string" ? inTwin : undefined;
        twins[name] = value;
        if (digits !== undefined) this.roundedDoubles.add(value);
        const number = { holder, name: place.name, path: place.path, record: place.record, source, digits };
        const same = this.numbers.get(value);
        if (same === undefined) this.numbers.set(value, [number]);
        else same.push(number);
      }
    }
  }

  /** The place of a member. `around` is that of its holder, or undefined if the member is the whole value. */
  private placeOf(holder: object, member: string | number, around: Place | undefined, value: unknown): Place {
    if (around === undefined) return { holder, name: "", path: this.root, record: value };
    const name = Array.isArray(holder) ? undefined : String(member);
    const record = name === undefined && isObject(value) ? value : around.record;
    return { holder, name, path: around.path.to(name), record };
  }

  /** The numbers of a value that may have been rounded, and the parts of its JSON between them. */
  private cutAtRoundedDoubles(value: unknown, json: string): { parts: string[]; numbers: WrittenNumber[] } {
    const mark = markFor(json);
    const numbers: WrittenNumber[] = [];
    const places = new Map<object, Place>();
    const replace = (holder: object, member: string, inner: unknown): unknown => {
      const isRounded = typeof inner === "number" && this.roundedDoubles.has(inner);
      if (!isRounded && (typeof inner !== "object" || inner === null)) return inner;
      const place = this.placeOf(holder, member, places.get(holder), inner);
      if (!isRounded) {
        places.set(inner as object, place);
        return inner;
      }
      numbers.push({
        holder,
        name: place.name,
        path: place.path,
        record: place.record,
        double: inner,
        digits: undefined,
      });
      return mark;
    };
    const marked = JSON.stringify(value, function (this: object, member, inner) {
      return replace(this, member, inner);
    });
    return { parts: marked.split(`"${mark}"`), numbers };
  }
}

/** Sets the digits of written numbers that have one double. Returns a number whose digits may be lost, if there is one. */
function giveDigits(
  double: number,
  written: readonly WrittenNumber[],
  read: readonly ReadNumber[],
  own: Source | undefined,
  labelsOf: LabelsOf,
): WrittenNumber | undefined {
  const isDistinct = significantOf(String(double)).length >= DISTINCT_DIGITS;
  const only = read[0]?.digits;
  if (isDistinct && read.every(({ digits }) => digits === only)) {
    for (const number of written) number.digits = only;
    return undefined;
  }

  const readSlots = [...slotsOf(read)].map(([slot, numbers]): ReadSlot => {
    const digits = numbers.map((number) => number.digits ?? String(double));
    const { source } = numbers[0] as ReadNumber;
    return { ...slot, source, digits: digits.join(), isUniform: digits.every((each) => each === digits[0]) };
  });
  const writtenSlots = slotsOf(written);
  for (const [slot, digits] of originsOf([...writtenSlots.keys()], readSlots, { own, isDistinct, labelsOf })) {
    const numbers = writtenSlots.get(slot) as WrittenNumber[];
    const each = digits.split(",", numbers.length);
    for (const [index, number] of numbers.entries()) number.digits = each[index];
  }

  // A plain double such as 1 is the function's own, unless digits that were read with it are missing.
  const kept = new Set(written.map(({ digits }) => digits));
  const mayBeCopy = isDistinct || read.some(({ digits }) => digits !== undefined && !kept.has(digits));
  return mayBeCopy ? written.find(({ digits }) => digits === undefined) : undefined;
}

/** Numbers with one double, by their slots. */
function slotsOf<Item extends Place>(numbers: readonly Item[]): Map<Slot, Item[]> {
  const slots = new Map<Slot, Item[]>();
  for (const inHolder of groupBy(numbers, "holder").values()) {
    for (const inSlot of groupBy(inHolder, "name").values()) {
      const { holder, name, path, record } = inSlot[0] as Item;
      slots.set({ holder, name, path, record, count: inSlot.length }, inSlot);
    }
  }
  return slots;
}

function cachedLabels(): LabelsOf {
  const known = new Map<unknown, ReadonlyMap<string, unknown>>();
  return (record) => {
    const labels = known.get(record) ?? labelsOf(record);
    known.set(record, labels);
    return labels;
  };
}

/** The first fields of a record that have no parts, also those in its inner objects. */
function labelsOf(record: unknown): Map<string, unknown> {
  const labels = new Map<string, unknown>();
  const queue: [path: string, value: unknown][] = [["", record]];
  for (const [path, value] of queue) {
    if (typeof value !== "object" || value === null) labels.set(path, value);
    const names = isObject(value) && queue.length <= LABELS_MAX ? Object.keys(value).slice(0, LABELS_MAX) : [];
    for (const name of names) queue.push([`${path}.${name}`, (value as Members)[name]]);
  }
  return labels;
}

function withQuotes(json: string, numbers: readonly RoundedNumber[]): string {
  let quoted = "";
  let start = 0;
  for (const { at, digits } of numbers) {
    quoted += `${json.slice(start, at)}"${digits}"`;
    start = at + digits.length;
  }
  return quoted + json.slice(start);
}

/** A short text that is nowhere in the JSON. */
function markFor(json: string): string {
  const used = new Set(json.match(/~\d+/g));
  let count = 0;
  while (used.has(`~${count}`)) count++;
  return `~${count}`;
}

/** The warning of digits that are lost, for the client and for a node's log. */
export function lostDigitsText({ field }: LostDigits): string {
  const where = field === undefined ? "a number" : `a number in the field ${JSON.stringify(field)}`;
  return `${where} was read with more digits than JavaScript keeps, and it cannot be told which ones it had; store such numbers as strings`;
}
