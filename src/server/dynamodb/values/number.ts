/**
 * DynamoDB's numbers: decimals of up to 38 significant digits, from 1E-130 to below 1E+126. They stay text or become
 * big integers, because a double would round them.
 */
import { excerpt, invalid } from "../errors.js";

/** The number `sign` × d.ddd × 10^`exponent`. `digits` has no zero at either end, and is empty for zero. */
export interface Decimal {
  readonly sign: -1 | 0 | 1;
  readonly digits: string;
  readonly exponent: number;
}

const DIGITS_MAX = 38;
const EXPONENT_MAX = 125;
const EXPONENT_MIN = -130;
const NUMBER = /^([+-]?)(?=\.?\d)(\d*)(?:\.(\d*))?(?:[eE]([+-]?\d+))?$/;
const NORMAL_INTEGER = /^(?:0|-?[1-9]\d{0,37})$/;

export function decimalOf(text: string): Decimal {
  const match = NUMBER.exec(text);
  if (match === null) {
    throw invalid(`The parameter cannot be converted to a numeric value${text === "" ? "" : `: ${excerpt(text)}`}`);
  }
  const [, sign, whole = "", fraction = "", power = "0"] = match;
  const all = whole + fraction;
  const start = all.search(/[1-9]/);
  if (start < 0) return { sign: 0, digits: "", exponent: 0 };
  let end = all.length;
  while (all[end - 1] === "0") end--;
  return {
    sign: sign === "-" ? -1 : 1,
    digits: all.slice(start, end),
    exponent: whole.length - start - 1 + Number(power),
  };
}

/** Spells a number without an exponent and without needless zeros. Throws if DynamoDB cannot store it. */
export function normalNumber(text: string): string {
  if (NORMAL_INTEGER.test(text)) return text;
  const { sign, digits, exponent } = decimalOf(text);
  if (exponent > EXPONENT_MAX) {
    throw invalid("Number overflow. Attempting to store a number with magnitude larger than supported range");
  }
  if (exponent < EXPONENT_MIN) {
    throw invalid("Number underflow. Attempting to store a number with magnitude smaller than supported range");
  }
  if (digits.length > DIGITS_MAX) throw invalid("Attempting to store more than 38 significant digits in a Number");
  const minus = sign < 0 ? "-" : "";
  if (exponent < 0) return `${minus}0.${"0".repeat(-exponent - 1)}${digits}`;
  if (digits.length <= exponent + 1) return minus + digits.padEnd(exponent + 1, "0");
  return `${minus}${digits.slice(0, exponent + 1)}.${digits.slice(exponent + 1)}`;
}

export function compareNumbers(left: string, right: string): number {
  const a = decimalOf(left);
  const b = decimalOf(right);
  if (a.sign !== b.sign) return a.sign - b.sign;
  if (a.exponent !== b.exponent) return a.sign * (a.exponent - b.exponent);
  if (a.digits === b.digits) return 0;
  return a.digits < b.digits ? -a.sign : a.sign;
}

/** Adds or subtracts exactly. A result that would have to be rounded is refused. */
export function calculate(left: string, operator: "+" | "-", right: string): string {
  const a = decimalOf(left);
  const b = decimalOf(right);
  const unit = Math.min(a.exponent - a.digits.length, b.exponent - b.digits.length) + 1;
  const inUnits = ({ sign, digits, exponent }: Decimal): bigint =>
    BigInt(sign) * BigInt(digits.padEnd(exponent - unit + 1, "0"));
  return normalNumber(`${operator === "+" ? inUnits(a) + inUnits(b) : inUnits(a) - inUnits(b)}e${unit}`);
}
