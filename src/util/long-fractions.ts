/**
 * Keeps the digits of long fractions that pass through a user's function: of `update`, of a transaction, or of a merge.
 *
 * The function gets the nearest double. Where its result has that double, the digits that were read are written if the
 * number can have no other origin. Otherwise the result is refused. The origin is certain if all numbers that were read
 * as this double had the same digits, and
 *
 * - the double is too long to be hit by chance, or
 * - it is still in its field of the object that was read, or at its place in the value that the result replaces.
 */

import { type DigitsOf, eachNumberIn, isBigInt, stringifyWithBigInts } from "./big-integers.js";
import { spellingOf } from "./json-spelling.js";

/** A double keeps any 15 digits, unless the exponent is extreme. V8 searches much faster without a count in braces. */
const LONG_NUMBER = new RegExp("[\\d.]".repeat(16));
const EXTREME_EXPONENT = /\d[eE][+-]?\d\d\d/;

/** No function arrives at a double with so many digits by chance, as it does at 1 or 0.5. It has copied it. */
const DISTINCT_DIGITS = 13;

type Members = Readonly<Record<string, unknown>>;

/** The refusal of a result. Its message is a sentence for the user. */
export class UncertainFraction extends Error {}

/** The JSON values that one run of a function has got. */
export class LongFractions {
  /** The texts that were read, by their keys. */
  private readonly sources = new Map<string, string[]>();
  /** The digits of each double that was rounded, or undefined if it was read with different digits. */
  private readonly digits = new Map<number, string | undefined>();
  /** The fields that had such a double, by the objects that the function has got. */
  private readonly fields = new Map<object, Map<string, number>>();
  private isCompared = true;

  constructor(private readonly useBigInt: boolean) {}

  /** Notes a value before the function can change it. `value` is what the function gets for `json`. */
  onRead(json: string, value: unknown, key = ""): void {
    this.sources.getOrInsert(key, []).push(json);
    this.isCompared = false;
    if (!mayBeRounded(json)) return;
    const short = new Set<number>();
    eachNumberIn(json, (digits) => {
      if (!isRoundedFraction(digits)) return;
      const double = Number(digits);
      if (!this.digits.has(double)) this.digits.set(double, digits);
      if (!isDistinct(double)) short.add(double);
    });
    if (short.size > 0) this.noteFields(value, short);
  }

  /**
   * Returns `json`, which is that of `value`, with the digits that were read. The value is written to `key`. Throws an
   * UncertainFraction.
   */
  restore(value: unknown, json: string, key = ""): string {
    if (this.digits.size === 0) return json;
    this.compareDigits();
    const [kept, spelt] = [this.digitsFor(key), spellingOf(this.useBigInt)];
    return stringifyWithBigInts(value, (...member) => kept(...member) ?? spelt(...member)) as string;
  }

  private noteFields(value: unknown, doubles: ReadonlySet<number>): void {
    // Recursion would overflow the stack on JSON that the parser takes.
    const holders: object[] = [[value]];
    for (const holder of holders) {
      for (const [name, member] of Object.entries(holder)) {
        if (isHolder(member)) holders.push(member);
        else if (doubles.has(member)) this.fields.getOrInsertComputed(holder, () => new Map()).set(name, member);
      }
    }
  }

  /** Forgets the digits of each double that any number with other digits was read as. */
  private compareDigits(): void {
    if (this.isCompared) return;
    this.isCompared = true;
    for (const json of [...this.sources.values()].flat()) {
      eachNumberIn(json, (digits) => {
        const double = Number(digits);
        const known = this.digits.get(double);
        if (known === undefined || known === digits || isBigInt(digits, this.useBigInt)) return;
        if (significantOf(known) !== significantOf(digits)) this.digits.set(double, undefined);
      });
    }
  }

  private digitsFor(key: string): DigitsOf {
    // The function may have changed what it got, so the former values are parsed anew.
    const own = this.fields.size === 0 ? [] : (this.sources.get(key) ?? []);
    const tops = own.map((json) => ({ "": JSON.parse(json) }));
    /** For each object and list of the result, those at its place in the former values. */
    const formers = new Map<object, unknown[]>();
    return (holder, name, member) => {
      const before = () => (formers.get(holder) ?? tops).filter(isHolder).map((former) => former[name]);
      if (isHolder(member) && tops.length > 0) formers.set(member, before());
      if (typeof member !== "number" || !this.digits.has(member)) return undefined;
      const digits = this.digits.get(member);
      if (digits === undefined) throw uncertain(holder, name, member, "numbers with different digits were read as");
      if (isDistinct(member) || this.fields.get(holder)?.get(name) === member || before().includes(member))
        return digits;
      throw uncertain(holder, name, member, `it may be new, or a copy of ${shortened(digits)}, which was read as`);
    };
  }
}

function uncertain(holder: object, name: string, double: number, cause: string): UncertainFraction {
  const where = Array.isArray(holder) ? ` at index ${name} of a list` : name && ` in the field ${JSON.stringify(name)}`;
  return new UncertainFraction(
    `the digits of the number${where} are not certain: ${cause} ${double}; store long fractions as strings, or write the JSON as bytes`,
  );
}

function shortened(digits: string): string {
  return digits.length > 50 ? `${digits.slice(0, 50)}…` : digits;
}

function isHolder(value: unknown): value is Members {
  return typeof value === "object" && value !== null;
}

function mayBeRounded(json: string): boolean {
  return LONG_NUMBER.test(json) || EXTREME_EXPONENT.test(json);
}

/** Another spelling of the same value is no loss: 19.99 for 19.990, or for 19.989999999999998, as C's `%.17g` prints it. */
function isRoundedFraction(digits: string): boolean {
  if (!mayBeRounded(digits) || !/[.eE]/.test(digits)) return false;
  const double = Number(digits);
  if (String(double) === digits) return false;
  const significant = significantOf(digits);
  return significant !== significantOf(String(double)) && significant !== significantOf(double.toPrecision(17));
}

function isDistinct(double: number): boolean {
  return significantOf(String(double)).length >= DISTINCT_DIGITS;
}

/** The digits of a number without its point, its exponent, and the zeros around them. */
function significantOf(number: string): string {
  const digits = number.replace(/[eE].*|[-.]/g, "");
  let end = digits.length;
  while (digits[end - 1] === "0") end--;
  return digits.slice(0, end).replace(/^0+/, "");
}
