/**
 * The guard against formulas: a `'` before a text that a spreadsheet would compute.
 */

/** Spreadsheets compute a cell that begins with one of these signs, also in full width. */
const SIGN = "[-+=@＝＋－＠]";
/** A signed number is harmless. */
const NO_NUMBER = String.raw`(?![-+]\d[\d.,]*$)`;
const FORMULA = new RegExp(String.raw`^${NO_NUMBER}\s*${SIGN}`);

/**
 * A spreadsheet that splits at semicolons or tabs does not see our quotes, so cells also begin within a text. A text's
 * own `'` before a formula gets a guard too, because an import could not tell it from one.
 */
function placesOf(guard: string): RegExp {
  const first = String.raw`^${guard}${NO_NUMBER}(?=['"\s]*${SIGN})`;
  const inner = String.raw`(?<=[;\t\r\n])${guard}(?=['"\p{Zs}]*${SIGN})`;
  return new RegExp(`${first}|${inner}`, "gu");
}

const UNGUARDED = placesOf("");
const GUARDS = placesOf("'");

export function withGuards(text: string): string {
  return text.replace(UNGUARDED, "'");
}

export function withoutGuards(text: string): string {
  return text.includes("'") ? text.replace(GUARDS, "") : text;
}

/** The guard of an export that does not name its reader. */
export function withLeadingGuard(text: string): string {
  return FORMULA.test(text) ? `'${text}` : text;
}
