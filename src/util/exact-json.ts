/**
 * Parts of a JSON text, as text. `JSON.parse` reads each number as a double, so what is written from its result has other
 * digits: 1726275868403174266 becomes 1726275868403174100, and 1.10 becomes 1.1. The functions that return parts need valid JSON.
 *
 * A part keeps its bytes, with white space and escapes, which an import needs to store what was exported. Nodes use
 * sent-json.ts instead, which keeps only the digits and the order of names, and costs nearly nothing for most texts.
 */

/** A string, or a run of other characters that are no brackets, commas or colons, or one of those. */
const TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"|[^"{}[\],:]+|./g;
const STRING_OR_SPACE = /("[^"\\]*(?:\\.[^"\\]*)*")|[ \t\r\n]+/g;

/** The same JSON in one line, without white space between its tokens. */
export function compact(json: string): string {
  return json.replace(STRING_OR_SPACE, "$1");
}

/** The JSON of each member of an object or list, by its name or index. Of two with the same name the last counts. */
export function membersOf(json: string): Map<string, string> {
  const members = new Map<string, string>();
  let depth = 0;
  let start = 0;
  let name: string | undefined;
  for (const { 0: token, index } of json.matchAll(TOKEN)) {
    const isEnd = token === "}" || token === "]";
    if (depth === 1 && token === ":") {
      name = JSON.parse(json.slice(start, index)) as string;
      start = index + 1;
    } else if (depth === 1 && (isEnd || token === ",")) {
      const member = json.slice(start, index).trim();
      if (member !== "") members.set(name ?? String(members.size), member);
      start = index + 1;
    }
    if (isEnd) depth--;
    else if ((token === "{" || token === "[") && ++depth === 1) start = index + 1;
  }
  return members;
}

/** The JSON of a member that is known to be there, such as the one at `["a", "b"]` in `{"a":{"b":1}}`. */
export function jsonAt(json: string, path: readonly string[]): string {
  return path.reduce((inner, name) => membersOf(inner).get(name) as string, json);
}

/** The value of a text, or undefined if the text is not JSON. */
export function tryParseJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}
