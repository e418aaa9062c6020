/**
 * Nodes give their remedies as commands of the CLI, and name the headers and parameters of HTTP. This table says the same
 * in calls and options. A command stays if the client has no call for it, as for tokens and layouts. Nothing but a
 * message depends on these sentences.
 */

import { type Rewording, reworded } from "../../util/quoted-text.js";

/** A header that a problem is about has been renamed before, in attempt-failure.ts. */
export const WORDINGS: readonly Rewording[] = [
  [/(`db\.[^`]+`) or `murmur [^`]+`/, "$1"],
  [/`murmur bucket set (\S+) ([^`]+)`/, (_, name, flags) => callText("alterBucket", [name], flags)],
  [/`murmur bucket create ([^\s`]+)([^`]*)`/, (_, name, flags) => callText("createBucket", [name], flags)],
  [/`murmur bucket drop ([^\s`]+)`/, (_, name) => callText("dropBucket", [name])],
  [/`murmur index create`/, "`db.createIndex(BUCKET, NAME, FIELDS)`"],
  [/`murmur export` and `murmur import` copy/, "a loop over entries() can copy"],
  [/; murmur range reads/, "; eachCell() reads"],
  [/; murmur delete --cells deletes/, "; deleteAllCells() deletes"],
  [/ takes PUT \(murmur put\) and DELETE[^;]*; POST changes /, " holds whole values, and this call is for "],
  [/GET and PUT with Murmur-Context; or [^)]*/, "get() the key, and put() one value with the context of that result"],
  [/send the header `Authorization: Bearer TOKEN`/, "give the client the option `token`"],
  [/\b(this|an|no) Idempotency-Key\b/, "$1 idempotencyKey"],
  [/by adding its negative, with an \w+/, "as with add(key, -value, { idempotencyKey }), or editMap's counters"],
  [/the number of a Murmur-Fence header/, "the token of a lock"],
  [/^a write takes If-Match or If-None-Match/, "a write takes version or ifAbsent"],
  [/ takes JSON: a text in double quotes, not "(.*)"$/, " takes a string, not $1"],
  [/delete the cells of this bucket page by page$/, "$&, with deleteAllCells()"],
  [/with (return=minimal|the field return: minimal)$/, "with { return: 'minimal' }"],
  [/; after=start\b/, "; after: 'start'"],
  [/^the body: (?=unknown field|takes)/, "the argument: "],
];

/** In an overload or an outage, thousands of errors in a row have the same detail. */
let last = { detail: "", text: "" };

export function inClientWords(detail: string): string {
  if (detail !== last.detail) last = { detail, text: reworded(detail, WORDINGS) };
  return last.text;
}

function callText(call: string, names: readonly string[], flags = ""): string {
  const quoted = names.map((name) => (name === "NAME" ? name : `'${name}'`));
  return `\`db.${call}(${[...quoted, optionsText(flags) ?? []].flat().join(", ")})\``;
}

/** Turns `--read ONE --feed on` into `{ consistency: { read: 'ONE' }, feed: true }`. */
function optionsText(flags: string): string | undefined {
  const given = [...flags.matchAll(/--([\w-]+) '?([^\s']+)/g)].map(([, name, value = ""]) => [name, literalOf(value)]);
  const { read, write, hedge, "hedge-budget": budgetPercent, ...others } = Object.fromEntries(given);
  const hedging = budgetPercent === undefined ? hedge : objectText({ after: hedge, budgetPercent });
  return objectText({ consistency: objectText({ read, write }), hedge: hedging, ...others });
}

function literalOf(value: string): string {
  if (value === "on" || value === "off") return String(value === "on");
  return /^[\d.]+$/.test(value) ? value : `'${value}'`;
}

function objectText(fields: Readonly<Record<string, string | undefined>>): string | undefined {
  const texts = Object.entries(fields).flatMap(([name, text]) => (text === undefined ? [] : `${name}: ${text}`));
  return texts.length === 0 ? undefined : `{ ${texts.join(", ")} }`;
}
