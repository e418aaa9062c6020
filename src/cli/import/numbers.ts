/**
 * Numbers as people and spreadsheets write them: 1234.5, 1,234.50, 1.234,50, 1 234,5 or 1.2E+03. They become the text of
 * a JSON number, so that they keep their digits.
 */

export type DecimalMark = "." | ",";

/** One way to read a text as a number. */
export interface Reading {
  readonly json: string;
  /** The marks of the text with what each means in this reading, such as `decimal .` or `thousands ,`. */
  readonly marks: readonly string[];
}

/** Digits are grouped by three, or as in India by two before the last three. */
function patternFor(decimal: DecimalMark, thousands: DecimalMark): RegExp {
  const grouped = String.raw`[1-9]\d{0,2}(?<thousands>[${thousands}'’ \u00a0\u202f])(?:(?:\d{3}\k<thousands>)*|(?:\d\d\k<thousands>)+)\d{3}`;
  return new RegExp(
    String.raw`^(?<sign>[-+−])?(?=[${decimal}]?\d)(?<whole>\d*|${grouped})(?:[${decimal}](?<fraction>\d+))?(?<exponent>[eE][-+]?\d+)?$`,
  );
}

const PATTERNS: Readonly<Record<DecimalMark, RegExp>> = { ".": patternFor(".", ","), ",": patternFor(",", ".") };

/** The numbers that a text may mean: none, one, or two for a text such as 1,234 if the decimal mark is not known. */
export function readingsOf(text: string, decimal: DecimalMark | undefined): Reading[] {
  const readings: Reading[] = [];
  for (const mark of decimal === undefined ? ([".", ","] as const) : [decimal]) {
    const { sign = "+", whole, thousands, fraction, exponent = "" } = PATTERNS[mark].exec(text)?.groups ?? {};
    if (whole === undefined || (thousands !== undefined && exponent !== "")) continue;
    const digits = whole.replace(/^0+|\D/g, "") || "0";
    const json = `${sign === "+" ? "" : "-"}${digits}${fraction === undefined ? "" : `.${fraction}`}${exponent}`;
    const marks = [...(thousands ? [`thousands ${thousands}`] : []), ...(fraction ? [`decimal ${mark}`] : [])];
    if (json !== readings[0]?.json) readings.push({ json, marks });
  }
  return readings;
}

/** Whether programs that read this JSON number as a double would get another integer, infinity, or zero. */
export function isBeyondDouble(json: string): boolean {
  const value = Number(json);
  if (/^-?\d+$/.test(json)) return !Number.isSafeInteger(value);
  return !Number.isFinite(value) || (value === 0 && /^[^eE]*[1-9]/.test(json));
}

/** The digits of a JSON number that is a safe integer, such as 4.0 or 1.2E+03. */
export function integerIn(json: string): string | undefined {
  const [mantissa = "", exponent = "0"] = json.split(/e/i);
  const [whole = "", fraction = ""] = mantissa.split(".");
  // The digits decide, because a double would round a long fraction away.
  const behindPoint = `${whole}${fraction}`.slice(Math.max(0, whole.length + Number(exponent)));
  return Number.isSafeInteger(Number(json)) && !/[1-9]/.test(behindPoint) ? String(Number(json)) : undefined;
}

/** Whether digits rather name something: a postal code (01234), a long id, a phone number, or a hash (12e345). */
export function looksLikeId(text: string): boolean {
  return /^(0\d+|-?\d{16,}|\+[\d ]{7,}|\d+[eE]\d+)$/.test(text);
}
