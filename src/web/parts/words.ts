/**
 * Numbers and names as the pages write them.
 */

export const number = (value: number): string => Math.round(value).toLocaleString("en-US");

/** "1 node", "1,024 partitions". */
export function count(value: number, one: string, many = `${one}s`): string {
  return `${number(value)} ${Math.round(value) === 1 ? one : many}`;
}

/** "n1, n2 and n3". Of a longer list than `most`, the rest is counted. */
export function list(names: readonly string[], most = Number.POSITIVE_INFINITY): string {
  const shown = names.length > most ? [...names.slice(0, most - 1), `${names.length - most + 1} others`] : names;
  return shown.length < 2 ? shown.join("") : `${shown.slice(0, -1).join(", ")} and ${shown.at(-1)}`;
}

/** A short time, such as "0.4 ms". */
export function ms(value: number | null | undefined): string {
  if (value === undefined || value === null) return "–";
  if (value < 0.1) return "< 0.1 ms";
  return value < 9.95 ? `${value.toFixed(1)} ms` : `${number(value)} ms`;
}

/** A longer time, such as "40 s" or "3 min". */
export function duration(seconds: number): string {
  if (seconds < 90) return `${Math.max(0, Math.round(seconds))} s`;
  if (seconds < 90 * 60) return `${Math.round(seconds / 60)} min`;
  return seconds < 48 * 3600 ? `${Math.round(seconds / 3600)} h` : count(seconds / 86_400, "day");
}

/**
 * A word of a command line, quoted where a shell would read it in another way. Invisible characters are escaped, because
 * a terminal obeys them even between quotes.
 */
export function shellWord(word: string): string {
  if (/^[\w@%+:,./-]+$/.test(word)) return word;
  if (!/\p{C}/u.test(word)) return `'${word.replaceAll("'", "'\\''")}'`;
  const octal = (byte: number) => `\\${byte.toString(8).padStart(3, "0")}`;
  return `$'${word.replace(/[\p{C}'!\\]/gu, (each) => Array.from(new TextEncoder().encode(each), octal).join(""))}'`;
}
