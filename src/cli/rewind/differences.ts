/**
 * The parts in which two contents differ, for the dry run. The beginnings of two long values mostly look alike.
 */
import { textOf } from "../../util/bytes.js";
import { membersOf, tryParseJson } from "../../util/exact-json.js";
import { inOneLine } from "../output/one-line.js";
import { counted, shown } from "../output/terminal.js";
import { cut } from "../output/width.js";
import { type Content, hasSameExpiry, isSame } from "./corrections.js";

interface Difference {
  /** The names that lead to a member of JSON. It is empty for the value as a whole. */
  readonly path: readonly string[];
  /** A side is null if it has nothing there. */
  readonly present: string | null;
  readonly past: string | null;
}

const VALUE_COLUMNS = 60;
/** So many equal characters stand before the first one that differs. */
const LEAD_LENGTH = 16;
const PARTS_SHOWN_MAX = 8;
/** Each level parses its part of the text again, and JSON may be nested very deeply. */
const DEPTH_MAX = 8;

export function differencesOf(present: readonly Content[], past: readonly Content[]): Difference[] {
  const [ours, theirs] = [without(present, past), without(past, present)];
  const [a] = ours;
  const [b] = theirs;
  if (a === undefined || b === undefined || ours.length + theirs.length > 2) {
    const whole = (contents: readonly Content[]) =>
      contents.map((each) => cut(textIn(each), VALUE_COLUMNS) + expiryText(each)).join(" | ");
    return [{ path: [], present: a ? whole(ours) : null, past: b ? whole(theirs) : null }];
  }

  const [from, to] = [textIn(a), textIn(b)];
  const parts = partsOf(from, to, []);
  if ("value" in a && "value" in b && a.contentType !== b.contentType)
    parts.push({ path: ["(type)"], present: a.contentType, past: b.contentType });
  if (!hasSameExpiry(a, b)) parts.push({ path: ["(expiry)"], present: a.expiresAt ?? null, past: b.expiresAt ?? null });
  return parts;
}

export function differencesText(differences: readonly Difference[]): string {
  const sideText = (side: string | null) => (side === null ? "(none)" : inOneLine(side));
  const texts = differences.slice(0, PARTS_SHOWN_MAX).map(({ path, present, past }) => {
    const place = path.length === 0 ? "" : `${cut(path.map(nameText).join("."), VALUE_COLUMNS)}: `;
    return `${place}${sideText(present)} -> ${sideText(past)}`;
  });
  const more = differences.length - texts.length;
  return texts.concat(more > 0 ? `and ${counted(more, "other part")}` : []).join("; ");
}

function nameText(name: string): string {
  return name === "(type)" || name === "(expiry)" ? name : shown(name);
}

function without(some: readonly Content[], others: readonly Content[]): Content[] {
  return some.filter((each) => !others.some((other) => isSame(each, other)));
}

function textIn(content: Content): string {
  return "op" in content ? content.op : (textOf(content.value) ?? `0x${content.value.toString("hex")}`);
}

function expiryText(content: Content): string {
  return content.expiresAt === undefined ? "" : ` until ${content.expiresAt}`;
}

/** Of two objects, the members that differ. Of two lists, the elements that only one has. Otherwise a part of the text. */
function partsOf(from: string | undefined, to: string | undefined, path: readonly string[]): Difference[] {
  if (from === to) return [];
  if (from === undefined || to === undefined) {
    const shortened = (text: string | undefined) => (text === undefined ? null : cut(text, VALUE_COLUMNS));
    return [{ path, present: shortened(from), past: shortened(to) }];
  }

  const isShort = from.length <= VALUE_COLUMNS && to.length <= VALUE_COLUMNS;
  const bracket = isShort || path.length === DEPTH_MAX ? undefined : commonBracket(from, to);
  const parts = bracket === "{" ? memberParts(from, to, path) : bracket === "[" ? elementParts(from, to, path) : [];
  return parts.length > 0 ? parts : [excerpts(from, to, path)];
}

function commonBracket(...texts: [string, string]): string | undefined {
  const [a, b] = texts.map((text) => (tryParseJson(text) === undefined ? undefined : text.trimStart()[0]));
  return a === b ? a : undefined;
}

function memberParts(from: string, to: string, path: readonly string[]): Difference[] {
  const [ours, theirs] = [membersOf(from), membersOf(to)];
  const names = new Set([...ours.keys(), ...theirs.keys()]);
  return [...names].flatMap((name) => partsOf(ours.get(name), theirs.get(name), [...path, name]));
}

function elementParts(from: string, to: string, path: readonly string[]): Difference[] {
  const [ours, theirs] = [new Set(membersOf(from).values()), new Set(membersOf(to).values())];
  const surplus = [...ours.difference(theirs)];
  const missing = [...theirs.difference(ours)];
  const length = Math.max(surplus.length, missing.length);
  return Array.from({ length }, (_, index) => partsOf(surplus[index], missing[index], [...path, "*"])).flat();
}

function excerpts(from: string, to: string, path: readonly string[]): Difference {
  let same = 0;
  while (from[same] === to[same]) same++;
  const isShort = Math.max(from.length, to.length) <= VALUE_COLUMNS;
  let start = isShort ? 0 : Math.max(0, same - LEAD_LENGTH);
  // The excerpt must not begin within a character of two code units.
  if (/^\p{Surrogate}/u.test(from.slice(start, start + 2)) && start > 0) start--;
  const excerpt = (text: string) => (start > 0 ? "…" : "") + cut(text.slice(start), VALUE_COLUMNS);
  return { path, present: excerpt(from), past: excerpt(to) };
}
