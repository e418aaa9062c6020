/**
 * Turns texts that stand for decimal numbers or for bytes into texts whose UTF-8 has the order of those values.
 *
 *     base64               the bytes in hexadecimal, which also keeps their prefixes
 *     a negative decimal   0, the nines' complement of its exponent and its digits, and ~
 *     zero                 1
 *     a positive decimal   2, its exponent plus 500, and its digits
 *
 * These texts are stored, so they never change.
 */
import type { FieldType } from "../config/index-definition.js";

/** The most bytes of a value, which bounds the size of an index's entries. */
const VALUE_BYTES_MAX = 2048;
const DECIMAL = /^([+-]?)(\d*)(?:\.(\d*))?(?:e([+-]?\d+))?$/i;
const EXPONENT_BIAS = 500;

/** Returns undefined if the value is empty, too long, or no decimal although it should be one. */
export function orderedText(type: FieldType, text: string): string | undefined {
  const bytes = Buffer.byteLength(text, type === "base64" ? "base64" : "utf8");
  if (bytes === 0 || bytes > VALUE_BYTES_MAX) return undefined;
  if (type === "decimal") return orderedDecimal(text);
  return type === "text" ? text : Buffer.from(text, "base64").toString("hex");
}

function orderedDecimal(text: string): string | undefined {
  const [, sign, whole = "", fraction = "", power = "0"] = DECIMAL.exec(text) ?? [];
  const digits = whole + fraction;
  if (digits === "") return undefined;
  const start = digits.search(/[1-9]/);
  if (start < 0) return "1";
  let end = digits.length;
  while (digits[end - 1] === "0") end--;
  const exponent = whole.length - start - 1 + Number(power);
  if (Math.abs(exponent) >= EXPONENT_BIAS) return undefined;
  const magnitude = String(exponent + EXPONENT_BIAS).padStart(3, "0") + digits.slice(start, end);
  // The tilde sorts behind all digits, so -1 comes after -1.5.
  return sign === "-" ? `0${magnitude.replace(/\d/g, (digit) => String(9 - Number(digit)))}~` : `2${magnitude}`;
}
