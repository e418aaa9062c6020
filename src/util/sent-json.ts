/**
 * JSON with its numbers as they were sent.
 *
 * `JSON.parse` reads 1.10 as 1.1 and 0.12345678901234567890 as 0.12345678901234568, and it puts names such as "7"
 * before all others. The store must keep what was sent. So `parseSentJson` remembers the text of each member that
 * `JSON.stringify` would write differently, and `sentText` returns it. Most texts have no such member, and cost one
 * search.
 */

/** What `JSON.parse` may change: a fraction, an exponent, many digits, -0, and a name that consists of digits. */
const MAY_CHANGE = /[[:,\s](?:-0|-?\d+[.eE]|-?\d{16})|"\d+"\s*:/;

/** More levels than any request may have. Deeper JSON is parsed, but the texts of its members are not remembered. */
const LEVELS_MAX = 100;

/** The texts of members that `JSON.stringify` would write differently, by their object or list. */
const texts = new WeakMap<object, Texts>();

/**
 * The texts of the members of one object or list, by name or index. This object has no prototype, so that `__proto__`
 * is a name like any other.
 */
type Texts = Record<string, string | undefined>;

/** Parses JSON and remembers how its members were written. The value and the errors are those of `JSON.parse`. */
export function parseSentJson(text: string): unknown {
  const value: unknown = JSON.parse(text);
  if (!MAY_CHANGE.test(text)) return value;
  const reader = new Reader(text);
  const sent = reader.next(1);
  return reader.isTooDeep ? value : sent.value;
}

/** The JSON text of a member of a parsed object or list: digits as they were sent, without white space. */
export function sentText(parent: object, name: string | number): string {
  return changedText(parent, name) ?? JSON.stringify((parent as Readonly<Record<string, unknown>>)[name]);
}

/** The integer that was sent as this member, such as 5, 5.0 or 50e-1; undefined if it is no integer, or not exact. */
export function sentInteger(parent: object, name: string): number | undefined {
  const value = (parent as Readonly<Record<string, unknown>>)[name];
  if (!Number.isSafeInteger(value)) return undefined;
  const text = changedText(parent, name);
  // Adding 0 turns -0 into 0.
  return text === undefined || isWhole(text) ? (value as number) + 0 : undefined;
}

function changedText(parent: object, name: string | number): string | undefined {
  return texts.get(parent)?.[name];
}

/** Whether a number is whole after its exponent is applied: 1.5e1 is, and 1.5 is not. */
function isWhole(text: string): boolean {
  const [, whole = "", fraction = "", exponent = "0"] = /^-?(\d+)(?:\.(\d+))?(?:[eE]([+-]?\d+))?$/.exec(text) ?? [];
  const point = Math.max(0, whole.length + Number(exponent));
  return !/[1-9]/.test(`${whole}${fraction}`.slice(point));
}

interface Sent {
  readonly value: unknown;
  /** The value's text as it was sent, or undefined if `JSON.stringify` writes the same text. */
  readonly text: string | undefined;
}

const LITERALS: Readonly<Record<string, Sent>> = {
  t: { value: true, text: undefined },
  f: { value: false, text: undefined },
  n: { value: null, text: undefined },
};

/** Reads a text that is known to be JSON. */
class Reader {
  isTooDeep = false;
  private at = 0;
  private readonly word = /[\w.+-]+/y;

  constructor(private readonly text: string) {}

  next(level: number): Sent {
    const first = this.skipTo();
    if (first === '"') return { value: this.string(), text: undefined };
    if (first !== "{" && first !== "[") return this.scalar(first);
    if (level > LEVELS_MAX) {
      this.isTooDeep = true;
      this.at = this.text.length;
      return { value: undefined, text: undefined };
    }
    this.at++;
    return first === "{" ? this.object(level) : this.list(level);
  }

  private object(level: number): Sent {
    // A name that is there twice has its last value, as in JSON.parse.
    const members = new Map<string, Sent>();
    while (this.skipTo() === '"') members.set(this.string(), this.next(level + 1));
    this.at++;
    const value = Object.fromEntries([...members].map(([name, sent]) => [name, sent.value]));
    const names = [...members.keys()];
    const isChanged = [...members.values()].some((sent) => sent.text !== undefined);
    if (isChanged) {
      const changed: Texts = Object.create(null);
      for (const [name, sent] of members) changed[name] = sent.text;
      texts.set(value, changed);
    } else if (Object.keys(value).every((name, index) => name === names[index])) return { value, text: undefined };
    const text = names.map((name) => `${JSON.stringify(name)}:${sentText(value, name)}`).join(",");
    return { value, text: `{${text}}` };
  }

  private list(level: number): Sent {
    const value: unknown[] = [];
    const changed: Texts = Object.create(null);
    let isChanged = false;
    while (this.skipTo() !== "]" && !this.isTooDeep) {
      const sent = this.next(level + 1);
      if (sent.text !== undefined) {
        changed[value.length] = sent.text;
        isChanged = true;
      }
      value.push(sent.value);
    }
    this.at++;
    if (!isChanged) return { value, text: undefined };
    texts.set(value, changed);
    return { value, text: `[${value.map((_item, index) => sentText(value, index)).join(",")}]` };
  }

  /** Skips white space, commas and colons, and returns the next character. Their places are right in valid JSON. */
  private skipTo(): string {
    while (" \t\r\n,:".includes(this.text.charAt(this.at)) && this.at < this.text.length) this.at++;
    return this.text.charAt(this.at);
  }

  private string(): string {
    const start = this.at;
    do this.at = this.text.indexOf('"', this.at + 1);
    while (this.isEscaped());
    this.at++;
    return JSON.parse(this.text.slice(start, this.at)) as string;
  }

  /** Whether the character here has an odd number of backslashes before it. */
  private isEscaped(): boolean {
    let first = this.at;
    while (this.text.charAt(first - 1) === "\\") first--;
    return (this.at - first) % 2 === 1;
  }

  /** A number, true, false or null. */
  private scalar(first: string): Sent {
    this.word.lastIndex = this.at;
    const [text] = this.word.exec(this.text) as unknown as [string];
    this.at += text.length;
    const literal = LITERALS[first];
    if (literal !== undefined) return literal;
    const value = Number(text);
    return { value, text: String(value) === text ? undefined : text };
  }
}
