/**
 * The sums of INCRBYFLOAT and HINCRBYFLOAT. Redis adds in C's `long double` and keeps 17 decimal places, so 0.1 and 0.2
 * make 0.3, where doubles make 0.30000000000000004. This file computes as that type does on x86-64.
 */
import { Refusal } from "./reply.js";

export const NOT_A_FLOAT: Refusal = new Refusal("ERR value is not a valid float");

/** An exact fraction. Its denominator is positive. */
type Fraction = readonly [numerator: bigint, denominator: bigint];
export type LongDouble = Fraction | "infinite";

const SIGNIFICANT_BITS = 64;
/** The binary exponents of the largest number, and of the smallest above zero. */
const EXPONENT_MAX = 16_383;
const EXPONENT_MIN = -16_445;
/** The longest text that Redis parses as a number. */
const TEXT_LENGTH_MAX = 5119;
const PLACES = 17;
const DECIMAL = /^([+-]?)(?=\.?[0-9])([0-9]*)(?:\.([0-9]*))?(?:e([+-]?[0-9]+))?$/i;

/** Returns undefined if the text is no decimal number, or one outside the range of the type. */
export function parseLongDouble(text: string): LongDouble | undefined {
  if (/^[+-]?inf(inity)?$/i.test(text)) return "infinite";
  const match = text.length > TEXT_LENGTH_MAX ? null : DECIMAL.exec(text);
  if (match === null) return undefined;
  const [, sign, whole, places = "", exponent = "0"] = match;
  const digits = BigInt(`${sign}${whole}${places}`);
  if (digits === 0n) return [0n, 1n];
  const power = Number(exponent) - places.length;
  // No digits bring such a power back into the range, and computing it could take long.
  if (Math.abs(power) > 2 * TEXT_LENGTH_MAX) return undefined;
  return rounded(scaled([digits, 1n], 10n, power));
}

/** The text of a sum, which has no exponent. Throws a refusal if the sum is not finite. */
export function sumText(a: LongDouble, b: LongDouble): string {
  const sum = a === "infinite" || b === "infinite" ? undefined : rounded([a[0] * b[1] + b[0] * a[1], a[1] * b[1]]);
  if (sum === undefined) throw new Refusal("ERR increment would produce NaN or Infinity");
  const units = nearestInteger(scaled(sum, 10n, PLACES));
  const digits = String(magnitude(units)).padStart(PLACES + 1, "0");
  const places = `.${digits.slice(-PLACES)}`.replace(/\.?0*$/, "");
  return `${units < 0n ? "-" : ""}${digits.slice(0, -PLACES)}${places}`;
}

/** Rounds to the type's significant bits. Returns undefined outside its range. */
function rounded(exact: Fraction): Fraction | undefined {
  if (exact[0] === 0n) return exact;
  const estimate = magnitude(exact[0]).toString(2).length - exact[1].toString(2).length;
  const [numerator, denominator] = scaled(exact, 2n, -estimate);
  const exponent = magnitude(numerator) < denominator ? estimate - 1 : estimate;
  if (exponent > EXPONENT_MAX || exponent < EXPONENT_MIN) return undefined;
  const shift = Math.min(SIGNIFICANT_BITS - 1 - exponent, -EXPONENT_MIN);
  return scaled([nearestInteger(scaled(exact, 2n, shift)), 1n], 2n, -shift);
}

function scaled([numerator, denominator]: Fraction, base: bigint, power: number): Fraction {
  const factor = base ** BigInt(Math.abs(power));
  return power < 0 ? [numerator, denominator * factor] : [numerator * factor, denominator];
}

/** A tie goes to the even integer. */
function nearestInteger([numerator, denominator]: Fraction): bigint {
  if (numerator < 0n) return -nearestInteger([-numerator, denominator]);
  const below = numerator / denominator;
  const excess = 2n * (numerator % denominator) - denominator;
  return excess > 0n || (excess === 0n && below % 2n === 1n) ? below + 1n : below;
}

function magnitude(integer: bigint): bigint {
  return integer < 0n ? -integer : integer;
}
