/**
 * Finds the numbers of a JSON text that lose digits when they are parsed and written again: 1726275868403174267 comes
 * back as 1726275868403174100. Another spelling of the same value is no loss, such as 19.99 for 19.990.
 */
import { endOfString } from "../exact-json.js";

/** A double keeps any 15 digits, unless the exponent is extreme. V8 searches much faster without a count in braces. */
const LONG_NUMBER = new RegExp("[\\d.]".repeat(16));
const EXTREME_EXPONENT = /\d[eE][+-]?\d\d\d/;

export function mayBeRounded(json: string): boolean {
  return LONG_NUMBER.test(json) || EXTREME_EXPONENT.test(json);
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

/** A valid JSON text in which `replace` has decided each number. */
export function withNumbers(json: string, replace: (digits: string) => string | undefined): string {
  const parts: string[] = [];
  let start = 0;
  eachNumberIn(json, (digits, at) => {
    const replacement = replace(digits);
    if (replacement === undefined) return;
    parts.push(json.slice(start, at), replacement);
    start = at + digits.length;
  });
  return parts.join("") + json.slice(start);
}

export function hasRoundedNumber(json: string): boolean {
  let isFound = false;
  eachNumberIn(json, (digits) => {
    isFound ||= isRounded(digits);
  });
  return isFound;
}

export function isRounded(digits: string): boolean {
  if (!mayBeRounded(digits)) return false;
  const written = String(Number(digits));
  if (written === digits) return false;
  // Other languages do not read 1e+21 as an integer.
  return /^-?\d+$/.test(digits) || significantOf(written) !== significantOf(digits);
}

/** The digits of a number without its point, its exponent, and the zeros around them. */
export function significantOf(number: string): string {
  const digits = number.replace(/[eE].*|[-.]/g, "");
  let end = digits.length;
  while (digits[end - 1] === "0") end--;
  return digits.slice(0, end).replace(/^0+/, "");
}

/** More digits than any language prints for a double. */
const OVERLONG = /(?<![\d."])(?:0\.0*[1-9]\d{17}|[1-9][\d.]{18})/;
/** A search of a whole list of ordinary doubles would take as long as its parsing. */
const SEARCHED_CHARACTERS = 128;

/**
 * Whether a value has lost digits of its JSON, as far as every read can afford to find out. It finds each integer, and
 * an overlong fraction among the first long numbers.
 */
export function isKnownAsRounded(json: string, value: unknown): boolean {
  const at = json.search(LONG_NUMBER);
  if (at < 0) return false;
  const isSuspect = OVERLONG.test(json.slice(Math.max(0, at - 1), at + SEARCHED_CHARACTERS)) || hasUnsafeInteger(value);
  return isSuspect && hasRoundedNumber(json);
}

function hasUnsafeInteger(value: unknown): boolean {
  // Recursion would overflow the stack on JSON that the parser takes.
  const holders: object[] = [[value]];
  for (const holder of holders) {
    for (const member of Array.isArray(holder) ? holder : Object.values(holder)) {
      if (typeof member === "number" && Math.abs(member) > Number.MAX_SAFE_INTEGER) return true;
      if (typeof member === "object" && member !== null) holders.push(member);
    }
  }
  return false;
}
