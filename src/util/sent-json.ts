/**
 * JSON with its numbers as they were sent.
 *
 * `JSON.parse` reads 1.10 as 1.1 and 0.12345678901234567890 as 0.12345678901234568, and it puts names such as "7"
 * before all others. The store must keep what was sent. So `parseSentJson` notes the numbers and orders that
 * `JSON.stringify` would write differently, and `sentText` writes them as they were sent. Most texts have none, and
 * cost one search. A request may have a million values, so no value is built twice, and no text before it is needed.
 */
import { endOfString } from "./exact-json.js";

/** What `JSON.parse` may change: a fraction, an exponent, many digits, -0, and a name that consists of digits. */
const MAY_CHANGE = /[[:,\s](?:-0|-?\d+[.eE]|-?\d{16})|"\d+"\s*:/;

/** More levels than any request may have. Deeper JSON is parsed, but the texts of its members are not remembered. */
const LEVELS_MAX = 100;

/** The sent texts of the numbers that `JSON.stringify` would write differently, by their names or indexes. */
type Numbers = Map<string | number, string>;

interface Notes {
  readonly numbers: Numbers | undefined;
  /** The names of an object in their sent order, if `JSON.parse` may have changed it. */
  readonly names: readonly string[] | undefined;
}

/**
 * An object has notes if anything in it has changed, at any depth. A list has them only for its own numbers, because
 * nested lists take two bytes each, and their notes would take seconds.
 */
const notes = new WeakMap<object, Notes>();
const CHANGED_WITHIN: Notes = { numbers: undefined, names: undefined };

type Members = Readonly<Record<string | number, unknown>>;

/**
 * Parses JSON and remembers how its members were written. The value and the errors are those of `JSON.parse`. If
 * `needsNotes` is false for the value, the caller will ask for no member's text, which saves the search.
 */
export function parseSentJson(text: string, needsNotes?: (value: object) => boolean): unknown {
  const value: unknown = JSON.parse(text);
  if (typeof value !== "object" || value === null) return value;
  if (needsNotes?.(value) === false || !MAY_CHANGE.test(text)) return value;
  const reader = new Reader(text);
  reader.container(value, 1);
  return reader.isTooDeep ? JSON.parse(text) : value;
}

/** The JSON text of a member of a parsed object or list: digits as they were sent, without white space. */
export function sentText(parent: object, name: string | number): string {
  const value = (parent as Members)[name];
  if (!notes.has(parent) && !Array.isArray(parent)) return JSON.stringify(value);
  return changedNumber(parent, name) ?? textOf(value);
}

function changedNumber(parent: object, name: string | number): string | undefined {
  return notes.get(parent)?.numbers?.get(Array.isArray(parent) ? Number(name) : String(name));
}

function textOf(value: unknown): string {
  if (typeof value !== "object" || value === null) return JSON.stringify(value);
  const noted = notes.get(value);
  const memberText = (name: string | number) => noted?.numbers?.get(name) ?? textOf((value as Members)[name]);
  if (Array.isArray(value)) return `[${value.map((_item, index) => memberText(index)).join(",")}]`;
  if (noted === undefined) return JSON.stringify(value);
  const names = noted.names === undefined ? Object.keys(value) : [...new Set(noted.names)];
  return `{${names.map((name) => `${JSON.stringify(name)}:${memberText(name)}`).join(",")}}`;
}

/** The integer that was sent as this member, such as 5, 5.0 or 50e-1; undefined if it is no integer, or not exact. */
export function sentInteger(parent: object, name: string): number | undefined {
  const value = (parent as Members)[name];
  if (!Number.isSafeInteger(value)) return undefined;
  const text = changedNumber(parent, name);
  // Adding 0 turns -0 into 0.
  return text === undefined || isWhole(text) ? (value as number) + 0 : undefined;
}

/** Whether a number is whole after its exponent is applied: 1.5e1 is, and 1.5 is not. */
function isWhole(text: string): boolean {
  const [, whole = "", fraction = "", exponent = "0"] = /^-?(\d+)(?:\.(\d+))?(?:[eE]([+-]?\d+))?$/.exec(text) ?? [];
  const point = Math.max(0, whole.length + Number(exponent));
  return !/[1-9]/.test(`${whole}${fraction}`.slice(point));
}

/** The characters between tokens. Their places are right in valid JSON, so the reader skips them all alike. */
const SEPARATORS = " \t\r\n,:";
const WORD = /[\w.+-]+/y;

/**
 * Reads a text that is known to be JSON beside the value that `JSON.parse` has made of it, and takes the notes.
 *
 * A name that is there twice has its last value. The earlier text is then read beside a value that is not its own, and
 * the last text corrects the notes.
 */
class Reader {
  isTooDeep = false;
  private at = 0;

  constructor(private readonly text: string) {}

  /** Reads an object or a list. Returns whether anything in it has changed. */
  container(value: unknown, level: number): boolean {
    const own = typeof value === "object" && value !== null ? (value as Members) : undefined;
    const names: string[] | undefined = this.skipTo() === "{" ? [] : undefined;
    let numbers: Numbers | undefined;
    let isChangedWithin = false;
    this.isTooDeep ||= level > LEVELS_MAX;
    this.at++;
    for (let index = 0; !this.isTooDeep && !this.takeEnd(); index++) {
      const name = names === undefined ? index : this.name(names);
      const member = this.member(own, name, level);
      if (typeof member === "string") numbers = (numbers ?? new Map()).set(name, member);
      else numbers?.delete(name);
      isChangedWithin ||= member === true;
    }

    const order = names?.some(beginsWithDigit) ? names : undefined;
    const hasOwnChange = numbers !== undefined || order !== undefined;
    if (own === undefined) return false;
    if (hasOwnChange) notes.set(own, { numbers, names: order });
    else if (isChangedWithin && names !== undefined) notes.set(own, CHANGED_WITHIN);
    else notes.delete(own);
    return hasOwnChange || isChangedWithin;
  }

  /** Reads a member's value. Returns the text of a number that has changed, or else whether anything has. */
  private member(parent: Members | undefined, name: string | number, level: number): string | boolean {
    const first = this.skipTo();
    if (first === "{" || first === "[") {
      return this.container(parent !== undefined && Object.hasOwn(parent, name) ? parent[name] : undefined, level + 1);
    }
    const start = this.at;
    if (first === '"') {
      this.at = endOfString(this.text, start);
      return false;
    }
    WORD.lastIndex = start;
    WORD.test(this.text);
    this.at = WORD.lastIndex;
    if (first === "t" || first === "f" || first === "n") return false;
    const sent = this.text.slice(start, this.at);
    return String(Number(sent)) !== sent && sent;
  }

  /** Reads a member's name, and adds it to `names`. */
  private name(names: string[]): string {
    const start = this.at;
    this.at = endOfString(this.text, start);
    const inner = this.text.slice(start + 1, this.at - 1);
    const name = inner.includes("\\") ? (JSON.parse(`"${inner}"`) as string) : inner;
    names.push(name);
    return name;
  }

  private takeEnd(): boolean {
    const next = this.skipTo();
    if (next !== "}" && next !== "]") return false;
    this.at++;
    return true;
  }

  /** Skips separators, and returns the next character. */
  private skipTo(): string {
    while (SEPARATORS.includes(this.text.charAt(this.at)) && this.at < this.text.length) this.at++;
    return this.text.charAt(this.at);
  }
}

function beginsWithDigit(name: string): boolean {
  return name.charAt(0) >= "0" && name.charAt(0) <= "9";
}
