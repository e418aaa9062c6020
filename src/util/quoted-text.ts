/**
 * A node's message has its caller's text in double quotes, as JSON. Code that rewords a message leaves those parts alone.
 */

const QUOTED = /"(?:[^"\\]|\\.)*"/g;

/** The message with blanks between its quotes. All else keeps its position. */
export function withBlankQuotes(message: string): string {
  return message.replace(QUOTED, (quoted) => `"${" ".repeat(quoted.length - 2)}"`);
}

/** A pattern without the flag `g`, and what `String.replace` puts in its place. */
export type Rewording = readonly [pattern: RegExp, words: string | ((match: string, ...groups: string[]) => string)];

/** Replaces the first match of each pattern that lies outside of quotes. */
export function reworded(message: string, rewordings: readonly Rewording[]): string {
  let text = message;
  let blanked = withBlankQuotes(text);
  for (const [pattern, words] of rewordings) {
    const at = blanked.search(pattern);
    if (at < 0) continue;
    const rest = text.slice(at);
    // The compiler chooses another overload of `replace` for each kind.
    const replaced = typeof words === "string" ? rest.replace(pattern, words) : rest.replace(pattern, words);
    text = text.slice(0, at) + replaced;
    blanked = withBlankQuotes(text);
  }
  return text;
}
