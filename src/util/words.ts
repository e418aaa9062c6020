/**
 * Numbers, lists, sizes and shell words as people read them, for the command, the nodes' reports and the pages.
 *
 * The pages load a copy of this file (build.mjs), so it must import nothing and use nothing of Node.js.
 */

/** A number rounded to a whole one, with commas between its thousands: `1,234`. */
export function grouped(value: number): string {
  return String(Math.round(value)).replace(/\B(?=(\d{3})+$)/g, ",");
}

/** A number with its noun: "1 node", "1,024 partitions". */
export function counted(value: number, one: string, many = `${one}s`): string {
  return `${grouped(value)} ${Math.round(value) === 1 ? one : many}`;
}

/** Joins names as in "n1, n2 and n3". If there are more than `most`, the rest is only counted. */
export function list(names: readonly string[], most = Number.POSITIVE_INFINITY): string {
  const shown = names.length > most ? [...names.slice(0, most - 1), `${names.length - most + 1} others`] : names;
  return shown.length < 2 ? shown.join("") : `${shown.slice(0, -1).join(", ")} and ${shown.at(-1)}`;
}

/** What it meant for a slow request with this result that a replica has not responded. */
export function silenceText(result: string): string {
  return /^([23]\d\d|404|412|OK)$/.test(result) ? "went on without it" : "no answer";
}

/** A short time, such as "0.4 ms". */
export function ms(value: number | null | undefined): string {
  if (value === undefined || value === null) return "–";
  if (value < 0.1) return "< 0.1 ms";
  return value < 9.95 ? `${value.toFixed(1)} ms` : `${grouped(value)} ms`;
}

/** A longer time, such as "40 s" or "3 min". */
export function duration(seconds: number): string {
  if (seconds < 90) return `${Math.max(0, Math.round(seconds))} s`;
  if (seconds < 90 * 60) return `${Math.round(seconds / 60)} min`;
  return seconds < 48 * 3600 ? `${Math.round(seconds / 3600)} h` : counted(seconds / 86_400, "day");
}

/** Writes a size such as `512 B` or `1.5 MiB`, in the largest unit of which there is a whole one. */
export function bytesText(bytes: number): string {
  const units = ["B", "KiB", "MiB", "GiB", "TiB"];
  const power = Math.min(units.length - 1, Math.floor(Math.log2(Math.max(1, bytes)) / 10));
  return `${(bytes / 1024 ** power).toFixed(power === 0 ? 0 : 1)} ${units[power]}`;
}

/** Words that need no quotes. An equals sign at the beginning has a meaning in zsh, so it needs them. */
const PLAIN = /^[\p{L}\p{N}_@%+:,./-][\p{L}\p{N}_@%+:,./=-]*$/u;
const VISIBLE = /^[\p{L}\p{N}\p{P}\p{S}\p{M} ]*$/u;
const ESCAPES: Readonly<Record<string, string>> = { "\t": "\\t", "\n": "\\n", "\r": "\\r", "\\": "\\\\" };

/**
 * Quotes a word so that a shell reads exactly that word, when a user copies a printed command. Keys may come from
 * strangers and contain shell code. The word must not contain a zero byte: no argument of a command can.
 */
export function shellWord(word: string): string {
  if (PLAIN.test(word)) return word;
  if (VISIBLE.test(word)) return `'${word.replaceAll("'", "'\\''")}'`;
  return `$'${Array.from(word, escaped).join("")}'`;
}

/**
 * Escapes quotes and `!` by number, because not all shells accept a backslash there. Shells expand `!` from their
 * history.
 */
function escaped(character: string): string {
  const known = ESCAPES[character];
  if (known !== undefined) return known;
  if (VISIBLE.test(character) && character !== "'" && character !== "!") return character;
  return Array.from(new TextEncoder().encode(character), (byte) => `\\${byte.toString(8).padStart(3, "0")}`).join("");
}

/** A replication setting for people, such as `3` or `dc1: 3, dc2: 2`. */
export function replicaCountsText(replication: unknown): string {
  if (typeof replication !== "object" || replication === null) return String(replication);
  return Object.entries(replication)
    .map(([datacenter, count]) => `${datacenter}: ${count}`)
    .join(", ");
}

/**
 * The dot of a write, or an entry of a version vector, such as `n2@2026-12-25T10:00:07.000312Z`. A dot names only a
 * store, whose id stands in for a node that is not known.
 */
export function dotText(dot: {
  readonly node?: string | undefined;
  readonly actor: string;
  readonly time: string;
}): string {
  return `${dot.node ?? dot.actor}@${dot.time}`;
}
