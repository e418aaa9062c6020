/**
 * Keeps the digits of numbers that pass through a user's function: of `update`, of a transaction, or of a merge.
 *
 * The function gets what `JSON.parse` returns. Where its result still has a double that was rounded, the digits that
 * were read are written in its place. Values without long numbers cost one search, and others time in proportion to
 * their size. Nearly all of that is spent after the function has returned.
 */
import { isObject } from "../json-value.js";
import { LabelReader } from "./labels.js";
import { groupBy, originsOf, type ReadSlot, type Slot } from "./origins.js";
import { eachNumberIn, isRounded, mayBeRounded, significantOf, withNumbers } from "./rounded-numbers.js";

/** A number that is written as its double, although it may have had other digits. */
export interface LostDigits {
  /** The nearest field around the number, if there is one. */
  readonly field: string | undefined;
}

export interface Restored {
  readonly json: string;
  readonly lost: LostDigits | undefined;
}

/** No function arrives at a double with so many digits by chance, as it does at 1 or 1e18. It has copied it. */
const DISTINCT_DIGITS = 13;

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

type Members = Record<string | number, unknown>;

/** A value that was read. */
class Source {
  /** The objects and lists that the function has got, in the order of `holdersIn`. Only those with long numbers count. */
  private readonly holders: readonly object[] | undefined;
  /** These lie outside the heap, which is small in the thread of a merge function. */
  private numbers: { readonly doubles: Float64Array; readonly bounds: Uint32Array } | undefined;
  private places: Map<number, ReadNumber[]> | undefined;

  constructor(
    private readonly json: string,
    parsed: unknown,
  ) {
    this.holders = mayBeRounded(json) ? holdersIn(parsed) : undefined;
  }

  get mayBeRounded(): boolean {
    return this.holders !== undefined;
  }

  /** Calls `visit` with the digits of each number whose double is wanted. */
  eachSpelling(wanted: ReadonlyMap<number, unknown>, visit: (double: number, digits: string) => void): void {
    this.numbers ??= numbersIn(this.json);
    const { doubles, bounds } = this.numbers;
    doubles.forEach((double, index) => {
      if (wanted.has(double)) visit(double, this.json.slice(bounds[2 * index], bounds[2 * index + 1]));
    });
  }

  numbersWith(double: number, root: Path): readonly ReadNumber[] {
    this.places ??= this.findPlaces(root);
    return this.places.get(double) ?? [];
  }

  /**
   * The function may have changed what it got, so this looks at the value parsed anew. Its twin has the rounded numbers
   * as strings.
   */
  private findPlaces(root: Path): Map<number, ReadNumber[]> {
    const places = new Map<number, ReadNumber[]>();
    const twinJson = withNumbers(this.json, (digits) => (isRounded(digits) ? `"${digits}"` : undefined));
    const queue: [fresh: object, twin: Members, place: Place | undefined][] = [
      [[JSON.parse(this.json)], [JSON.parse(twinJson)] as object as Members, undefined],
    ];
    for (const [index, [fresh, twin, around]] of queue.entries()) {
      const holder = this.holders?.[index] ?? fresh;
      for (const name of Array.isArray(fresh) ? fresh.keys() : Object.keys(fresh)) {
        const value = (fresh as Members)[name];
        if (isHolder(value)) queue.push([value, twin[name] as Members, placeOf(root, holder, name, around, value)]);
        if (typeof value !== "number") continue;
        const { name: field, path, enclosure } = placeOf(root, holder, name, around, value);
        const digits = typeof twin[name] === "string" ? twin[name] : undefined;
        const number = { holder, name: field, path, enclosure, source: this, digits };
        const same = places.get(value);
        if (same === undefined) places.set(value, [number]);
        else same.push(number);
      }
    }
    return places;
  }
}

/** The JSON values that one run of a function has got. */
export class KeptDigits {
  private readonly root = new Path(undefined);
  private readonly sources: Source[] = [];
  /** The last value that was read of each key. */
  private readonly byKey = new Map<string, Source>();

  /** Notes a value before the function can change it. `parsed` is what the function gets for `json`. */
  onRead(json: string, parsed: unknown, key = ""): void {
    const source = new Source(json, parsed);
    this.sources.push(source);
    this.byKey.set(key, source);
  }

  /** Whether `restore` has more to do than to return its argument. */
  get hasLongNumbers(): boolean {
    return this.sources.some((source) => source.mayBeRounded);
  }

  /**
   * `json` is `JSON.stringify(value)`. Returns it with the digits that were read. The value is written to `key`. If it is
   * the output of a schema, `draft` is what the function has given to that.
   */
  restore(value: unknown, json: string, key?: string, draft?: unknown): Restored {
    if (!this.hasLongNumbers) return { json, lost: undefined };
    const { sure, unsure } = this.spellingsOf(json);
    if (unsure.size === 0) return { json: withDigits(json, sure), lost: undefined };

    // A schema copies all objects, so only the draft still has those that were read.
    const draftJson = draft === undefined ? undefined : tryStringify(draft);
    if (draftJson !== undefined) {
      const before = this.restore(draft, draftJson, key);
      const ofSchema = new KeptDigits();
      ofSchema.onRead(before.json, JSON.parse(before.json));
      const after = ofSchema.restore(value, json, "");
      return { json: after.json, lost: before.lost ?? after.lost };
    }

    const { marked, mark, numbers } = this.cutAt(unsure, value, json);
    const own = key === undefined ? undefined : this.byKey.get(key);
    const reader = new LabelReader();
    let lost: LostDigits | undefined;
    for (const [double, written] of groupBy(numbers, "double")) {
      const read = [...(unsure.get(double) ?? [])].flatMap((source) => source.numbersWith(double, this.root));
      const rounded = giveDigits(double, written, read, own, reader);
      lost ??= rounded && { field: rounded.path.field };
    }
    // Until now the unsure numbers are marks, which are strings. So only the sure ones are replaced here.
    const cut = withDigits(marked, sure).split(mark);
    const texts = numbers.map(({ double, digits }) => digits ?? JSON.stringify(double));
    return { json: cut.map((part, index) => part + (texts[index] ?? "")).join(""), lost };
  }

  /**
   * Looks up the doubles of a result that were read with other digits. For a sure one, that tells its digits wherever it
   * lies. An unsure one was read with several spellings, or the function may have computed it.
   */
  private spellingsOf(json: string): { sure: Map<number, string>; unsure: Map<number, Set<Source>> } {
    // The empty string stands for a number that was read as it is written.
    const spellings = new Map<number, string | undefined>();
    eachNumberIn(json, (digits) => spellings.set(Number(digits), undefined));
    // A merge function may return a number beyond the range of doubles, which `json` has as null.
    for (const double of [Number.POSITIVE_INFINITY, Number.NEGATIVE_INFINITY]) spellings.set(double, undefined);
    const unsure = new Map<number, Set<Source>>();
    for (const source of this.sources) {
      source.eachSpelling(spellings, (double, digits) => {
        const known = spellings.get(double);
        if (known === digits) return;
        const spelling = isRounded(digits) ? digits : "";
        const isSure = known === undefined ? spelling === "" || isDistinctDouble(double) : known === spelling;
        if (!isSure && !unsure.has(double)) unsure.set(double, new Set());
        spellings.set(double, spelling);
      });
    }
    if (unsure.size > 0) {
      for (const source of this.sources) source.eachSpelling(unsure, (double) => unsure.get(double)?.add(source));
    }
    for (const [double, spelling] of spellings) if (!spelling || unsure.has(double)) spellings.delete(double);
    return { sure: spellings as Map<number, string>, unsure };
  }

  /** The JSON of a value with a mark in place of each of some doubles, and these numbers. */
  private cutAt(
    doubles: ReadonlyMap<number, unknown>,
    value: unknown,
    json: string,
  ): { marked: string; mark: string; numbers: WrittenNumber[] } {
    const mark = markFor(json);
    const numbers: WrittenNumber[] = [];
    const places = new Map<object, Place>();
    const replace = (holder: object, member: string, inner: unknown): unknown => {
      if (isHolder(inner)) places.set(inner, placeOf(this.root, holder, member, places.get(holder), inner));
      if (typeof inner !== "number" || !doubles.has(inner)) return inner;
      const { name, path, enclosure } = placeOf(this.root, holder, member, places.get(holder), inner);
      numbers.push({ holder, name, path, enclosure, double: inner, digits: undefined });
      return mark;
    };
    const marked = JSON.stringify(value, function (this: object, member, inner) {
      return replace(this, member, inner);
    });
    return { marked, mark: `"${mark}"`, numbers };
  }
}

/** The place of a member. `around` is that of its holder, or undefined if the member is the whole value. */
function placeOf(
  root: Path,
  holder: object,
  member: string | number,
  around: Place | undefined,
  value: unknown,
): Place {
  const isElement = around !== undefined && Array.isArray(holder);
  const name = isElement ? undefined : around === undefined ? "" : String(member);
  const path = around === undefined ? root : around.path.to(name);
  if (!isObject(value)) return { holder, name, path, enclosure: around?.enclosure };
  const outer = isElement ? undefined : around?.enclosure;
  const index = isElement ? Number(member) : outer?.index;
  return { holder, name, path, enclosure: { fields: value, outer, name, index } };
}

function isHolder(value: unknown): value is object {
  return typeof value === "object" && value !== null;
}

/** A list with the value, and then its objects and lists, level by level. A queue cannot overflow the stack. */
function holdersIn(value: unknown): object[] {
  const holders: object[] = [[value]];
  for (const holder of holders) {
    for (const member of Array.isArray(holder) ? holder : Object.values(holder))
      if (isHolder(member)) holders.push(member);
  }
  return holders;
}

/** The doubles of a JSON text, and for each the indexes at which its digits begin and end. */
function numbersIn(json: string): { doubles: Float64Array; bounds: Uint32Array } {
  const doubles: number[] = [];
  const bounds: number[] = [];
  eachNumberIn(json, (digits, at) => {
    doubles.push(Number(digits));
    bounds.push(at, at + digits.length);
  });
  return { doubles: Float64Array.from(doubles), bounds: Uint32Array.from(bounds) };
}

function withDigits(json: string, spellings: ReadonlyMap<number, string>): string {
  return spellings.size === 0 ? json : withNumbers(json, (digits) => spellings.get(Number(digits)));
}

function isDistinctDouble(double: number): boolean {
  return significantOf(String(double)).length >= DISTINCT_DIGITS;
}

/** A schema may take what JSON cannot express. */
function tryStringify(value: unknown): string | undefined {
  try {
    return JSON.stringify(value);
  } catch {
    return undefined;
  }
}

/** Sets the digits of written numbers that have one double. Returns a number whose digits may be lost, if there is one. */
function giveDigits(
  double: number,
  written: readonly WrittenNumber[],
  read: readonly ReadNumber[],
  own: Source | undefined,
  reader: LabelReader,
): WrittenNumber | undefined {
  const isDistinct = isDistinctDouble(double);
  const readSlots = [...slotsOf(read)].map(([slot, numbers]): ReadSlot => {
    const digits = numbers.map((number) => number.digits ?? String(double));
    const { source } = numbers[0] as ReadNumber;
    return { ...slot, source, digits: digits.join(), isUniform: digits.every((each) => each === digits[0]) };
  });
  const writtenSlots = slotsOf(written);
  for (const [slot, digits] of originsOf([...writtenSlots.keys()], readSlots, { own, isDistinct, reader })) {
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
      const { holder, name, path, enclosure } = inSlot[0] as Item;
      slots.set({ holder, name, path, enclosure, count: inSlot.length }, inSlot);
    }
  }
  return slots;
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
