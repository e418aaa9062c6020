/**
 * Nodes give their remedies as commands of the CLI, and name the headers and parameters of HTTP. This table says the same
 * in calls and options. It lies in the client, so that it also serves for nodes of earlier releases. A command stays if
 * the client has no call for it, as for tokens and layouts. Nothing but a message depends on these sentences.
 */

type Wording = readonly [ofNode: RegExp, ofClient: string | ((match: string, ...groups: string[]) => string)];

const WORDINGS: readonly Wording[] = [
  [/(`db\.[^`]+`) or `murmur [^`]+`/g, "$1"],
  [/`murmur bucket set (\S+) ([^`]+)`/g, (_, name, flags) => callText("alterBucket", [name], flags)],
  [/`murmur bucket create ([^\s`]+)([^`]*)`/g, (_, name, flags) => callText("createBucket", [name], flags)],
  [/`murmur bucket drop ([^\s`]+)`/g, (_, name) => callText("dropBucket", [name])],
  [/`murmur index drop (\S+) ([^\s`]+)`/g, (_, bucket, name) => callText("dropIndex", [bucket, name])],
  [/`murmur bucket list`/, "`db.listBuckets()`"],
  [/`murmur index list`/, "`db.listIndexes()`"],
  [/`murmur index create`/, "`db.createIndex(BUCKET, NAME, FIELDS)`"],
  [/`murmur export` and `murmur import` copy/, "a loop over entries() can copy"],
  [/; murmur range reads/, "; eachCell() reads"],
  [/; murmur delete --cells deletes/, "; deleteAllCells() deletes"],
  [/GET and PUT with Murmur-Context; or [^)]*/, "get() the key, and put() one value with the context of that result"],
  [/send the header `Authorization: Bearer TOKEN`/, "give the client the option `token`"],
  // A name in quotes is what the caller has given, and stays.
  [/(?<!")\bIdempotency-Key\b/g, "idempotencyKey"],
  [/^Murmur-Context\b/, "context"],
  [/the number of a Murmur-Fence header/, "the token of a lock"],
  [/(?<!")\bIf-Match\b/g, "version"],
  [/(?<!")\bIf-None-Match\b/g, "ifAbsent"],
  [/ answered (?:[23]\d\d|40[045])$/, "$&, but is not a MurmurDB node: check the address, or the route of its proxy"],
  [/ with JSON that is not a node's$/, "$&, so it is not a MurmurDB node"],
  [/^mend takes/, "readRepair takes"],
  [/ takes JSON: a text in double quotes, not "(.*)"$/, " takes a string, not $1"],
  [/delete the cells of this bucket page by page$/, "$&, with deleteAllCells()"],
  [/; after=start\b/, "; after: 'start'"],
  [/^the body: (?=unknown field|takes)/, "the argument: "],
];

/** In an overload or an outage, thousands of errors in a row have the same detail. */
let last = { detail: "", text: "" };

export function inClientWords(detail: string): string {
  if (detail === last.detail) return last.text;
  let text = detail;
  for (const [ofNode, ofClient] of WORDINGS) {
    // The compiler chooses another overload of `replace` for each kind.
    text = typeof ofClient === "string" ? text.replace(ofNode, ofClient) : text.replace(ofNode, ofClient);
  }
  last = { detail, text };
  return text;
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
