/**
 * Turns what people type into the parameters of a query of an index, for the command and the dashboard.
 *
 * The pages load a copy of this file (build.mjs), so it must import nothing and use nothing of Node.js.
 */

export interface TypedQuery {
  readonly equal: readonly string[];
  readonly from?: string | undefined;
  readonly to?: string | undefined;
  readonly prefix?: string | undefined;
}

/** A word is a number, true, false, null or a quoted text if it is that in JSON. Any other word is a text as it stands. */
function valueOfWord(word: string): unknown {
  try {
    const value: unknown = JSON.parse(word);
    return value !== null && typeof value === "object" ? word : value;
  } catch {
    return word;
  }
}

function isText(word: string | undefined): boolean {
  return word !== undefined && typeof valueOfWord(word) === "string";
}

/** The JSON of a word that is to be a text, even if it looks like a number. */
function textJson(word: string): string {
  return JSON.stringify(isText(word) ? valueOfWord(word) : word);
}

/** A number keeps its digits, so that the node can refuse one that would be rounded. */
function jsonOf(word: string): string {
  return isText(word) ? textJson(word) : word;
}

/** Whether the bounds are texts. One that is makes the other one too, as in "from 2026-12 to 2027". */
function hasTextBounds({ from, to, prefix }: TypedQuery): boolean {
  return prefix !== undefined || isText(from) || isText(to);
}

/** The parameters of the query over HTTP, as names and values. */
export function parametersOfTyped(query: TypedQuery): [name: string, json: string][] {
  const boundJson = hasTextBounds(query) ? textJson : jsonOf;
  const parameters = query.equal.map((word): [string, string] => ["equal", jsonOf(word)]);
  for (const name of ["from", "to", "prefix"] as const) {
    const word = query[name];
    if (word !== undefined) parameters.push([name, boundJson(word)]);
  }
  return parameters;
}

/** A word of the query that was not taken as a text, which may be why nothing was found. */
export function wordThatIsNoText(query: TypedQuery): string | undefined {
  const words = [...query.equal, ...(hasTextBounds(query) ? [] : [query.from, query.to])];
  return words.find((word) => word !== undefined && !isText(word));
}
