/**
 * Parts of a JSON text, as text. `JSON.parse` reads each number as a double, so what is written from its result has other
 * digits: 1726275868403174266 becomes 1726275868403174100, and 1.10 becomes 1.1. The functions that return parts need valid JSON.
 *
 * A part keeps its bytes, with white space and escapes, which an import needs to store what was exported. Nodes use
 * sent-json.ts instead, which keeps only the digits and the order of names, and costs nearly nothing for most texts.
 */

/** The index behind the string that begins at `start`. A pattern would overflow the stack on millions of escapes. */
export function endOfString(json: string, start: number): number {
  for (let quote = json.indexOf('"', start + 1); quote >= 0; quote = json.indexOf('"', quote + 1)) {
    let backslashes = 0;
    while (json[quote - backslashes - 1] === "\\") backslashes++;
    if (backslashes % 2 === 0) return quote + 1;
  }
  return json.length;
}

/** The same JSON in one line, without white space between its tokens. */
export function compact(json: string): string {
  const parts: string[] = [];
  let start = 0;
  for (let index = 0; index < json.length; index++) {
    if (json[index] === '"') index = endOfString(json, index) - 1;
    else if (" \t\r\n".includes(json.charAt(index))) {
      if (index > start) parts.push(json.slice(start, index));
      start = index + 1;
    }
  }
  return parts.join("") + json.slice(start);
}

/** The JSON of each member of an object or list, by its name or index. Of two with the same name the last counts. */
export function membersOf(json: string): Map<string, string> {
  const members = new Map<string, string>();
  let depth = 0;
  let start = 0;
  let name: string | undefined;
  for (let index = 0; index < json.length; index++) {
    const token = json[index];
    if (token === '"') index = endOfString(json, index) - 1;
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
