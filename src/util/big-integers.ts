/**
 * JSON in which integers keep their digits. `JSON.parse` turns 1726275868403174267 into a double that is written as
 * 1726275868403174100, so such an integer is read as a BigInt, and a BigInt is written as a number.
 *
 * Reading edits the text, because a reviver recurses, and would overflow the stack on JSON that the parser takes.
 */
import { endOfString, tryParseJson } from "./exact-json.js";

type Members = Record<string | number, unknown>;

/** A double keeps every integer of 15 digits. V8 searches much faster without a count in braces. */
const MANY_DIGITS = new RegExp("\\d".repeat(16));

/**
 * The value of a text, or undefined if the text is not JSON. With `useBigInt`, every unsafe integer without an exponent is
 * a BigInt. Otherwise it is one only if its double would be written with other digits.
 */
export function parseWithBigInts(json: string, useBigInt: boolean): unknown {
  const value = tryParseJson(json);
  if (!MANY_DIGITS.test(json) || !hasUnsafeNumber(value)) return value;

  const parts: string[] = [];
  let start = 0;
  eachNumberIn(json, (digits, at) => {
    if (!isBigInt(digits, useBigInt)) return;
    parts.push(json.slice(start, at), digits);
    start = at + digits.length;
  });
  return parts.length === 0 ? value : withBigInts(value, JSON.parse([...parts, json.slice(start)].join('"')));
}

/** Whether a number of a JSON text is read as a BigInt. */
export function isBigInt(digits: string, useBigInt: boolean): boolean {
  if (digits.length < 16 || /[.eE]/.test(digits)) return false;
  const double = Number(digits);
  return useBigInt ? !Number.isSafeInteger(double) : String(double) !== digits;
}

/** Calls `visit` for each number of a valid JSON text, in their order. `at` is its index in the text. */
export function eachNumberIn(json: string, visit: (digits: string, at: number) => void): void {
  const token = /"|-?\d[\d.eE+-]*/g;
  for (let found = token.exec(json); found !== null; found = token.exec(json)) {
    const [digits] = found;
    if (digits === '"') token.lastIndex = endOfString(json, found.index);
    else visit(digits, found.index);
  }
}

function hasUnsafeNumber(value: unknown): boolean {
  const holders: object[] = [[value]];
  for (const holder of holders) {
    for (const member of Array.isArray(holder) ? holder : Object.values(holder)) {
      if (typeof member === "number" && Math.abs(member) > Number.MAX_SAFE_INTEGER) return true;
      if (typeof member === "object" && member !== null) holders.push(member);
    }
  }
  return false;
}

/** `twin` is the same value, with a string in place of each number that becomes a BigInt. */
function withBigInts(value: unknown, twin: unknown): unknown {
  const top = { value };
  const pairs: [Members, Members][] = [[top, { value: twin }]];
  for (const [holder, twinHolder] of pairs) {
    for (const name of Array.isArray(holder) ? holder.keys() : Object.keys(holder)) {
      const member = holder[name];
      const other = twinHolder[name];
      if (typeof member === "number" && typeof other === "string") holder[name] = BigInt(other);
      if (typeof member === "object" && member !== null) pairs.push([member as Members, other as Members]);
    }
  }
  return top.value;
}

/** Sees each member that is written, after its `toJSON`. It returns digits to write in its place, or else undefined. */
export type DigitsOf = (holder: object, name: string, member: unknown) => string | undefined;

/**
 * As `JSON.stringify`, but a BigInt is written as a number. That also holds if the application has given BigInts a
 * `toJSON`, which would turn the ids of every value that it reads and writes into strings.
 */
export function stringifyWithBigInts(value: unknown, digitsOf?: DigitsOf): string | undefined {
  if (digitsOf === undefined && !("toJSON" in BigInt.prototype)) {
    try {
      return JSON.stringify(value);
    } catch {
      // If a BigInt was not the cause, the error comes again below.
    }
  }

  const hidesBigInts = "toJSON" in BigInt.prototype;
  return JSON.stringify(value, function (this: Members, name: string, member: unknown) {
    const original = hidesBigInts ? this[name] : member;
    const digits = typeof original === "bigint" ? String(original) : digitsOf?.(this, name, member);
    return digits === undefined ? member : JSON.rawJSON(digits);
  });
}
