/**
 * The upper levels of stored JSON. A stored value may have any depth and any number of values, and nobody can refuse it
 * any more. So its deeper levels are only checked, which takes far less time and memory than building them.
 */
import { textOf } from "./bytes.js";
import { tryParseJson } from "./exact-json.js";
import { exceededBound, type JsonBounds, SMALL_JSON_BYTES } from "./json-bounds.js";

/** JSON within these bounds is parsed whole, because the check would cost more than it saves. */
const CHEAP: JsonBounds = { levels: 1000, entries: Number.POSITIVE_INFINITY, values: SMALL_JSON_BYTES / 2 };

/**
 * Parses at least the objects and lists down to `levels`. A deeper one may become an empty list. Returns undefined
 * unless all of the bytes are JSON in UTF-8.
 */
export function parseUpperLevels(json: Uint8Array, levels: number): unknown {
  const text = textOf(json);
  if (text === undefined) return undefined;
  if (json.length <= SMALL_JSON_BYTES || exceededBound(json, CHEAP) === undefined) return tryParseJson(text);
  const upper = new Checker(text, levels).upperLevels();
  return upper === undefined ? undefined : JSON.parse(upper);
}

/** Whether a text is JSON with at most so many levels of objects and lists. */
export function isJsonWithin(text: string, levels: number): boolean {
  const checker = new Checker(text, levels);
  return checker.check() && !checker.hasDeeper;
}

const TAB = 0x09;
const LINE_FEED = 0x0a;
const RETURN = 0x0d;
const SPACE = 0x20;
const QUOTE = 0x22;
const COMMA = 0x2c;
const COLON = 0x3a;
const OPEN_LIST = 0x5b;
const OPEN_OBJECT = 0x7b;
const CLOSE_OBJECT = 0x7d;
/** The code of a closing bracket or brace lies so far behind that of its opening one. */
const TO_CLOSER = 2;

const SCALAR = /-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?|true|false|null/y;
/** A piece of a string. One pattern for a whole string would overflow the stack on millions of escapes. */
const CHARACTERS = /[ !#-[\]-\uffff]*(?:\\(?:["\\/bfnrt]|u[\da-fA-F]{4})[ !#-[\]-\uffff]*){0,256}/y;

/** Accepts exactly the texts that `JSON.parse` accepts, without recursion and without building their values. */
class Checker {
  hasDeeper = false;
  private at = 0;
  /** The character that closes each open object or list. */
  private readonly closers: number[] = [];
  /** The beginning and the end of each object or list that lies just below `levels` and is not as short as `[]`. */
  private readonly cuts: number[] = [];

  constructor(
    private readonly text: string,
    private readonly levels: number,
  ) {}

  /** The text without the contents of its deeper objects and lists, or undefined if it is not JSON. */
  upperLevels(): string | undefined {
    if (!this.check()) return undefined;
    const { text, cuts } = this;
    const kept: string[] = [];
    for (let at = 0; at <= cuts.length; at += 2) kept.push(text.slice(at === 0 ? 0 : cuts[at - 1], cuts[at]));
    return kept.join("[]");
  }

  check(): boolean {
    const { closers } = this;
    for (;;) {
      const first = this.peek();
      const isOpening = first === OPEN_LIST || first === OPEN_OBJECT;
      if (isOpening) this.open(first);
      else if (!this.takeScalar(first)) return false;

      if (!isOpening || this.peek() === first + TO_CLOSER) {
        while (closers.length > 0 && this.take(closers[closers.length - 1] as number)) this.close();
        if (closers.length === 0) return Number.isNaN(this.peek());
        if (!this.take(COMMA)) return false;
      }
      if (closers[closers.length - 1] === CLOSE_OBJECT && !(this.takeString() && this.take(COLON))) return false;
    }
  }

  private open(opener: number): void {
    if (this.closers.push(opener + TO_CLOSER) === this.levels + 1) {
      this.hasDeeper = true;
      this.cuts.push(this.at);
    }
    this.at++;
  }

  private close(): void {
    const { closers, cuts, at } = this;
    closers.pop();
    if (closers.length !== this.levels) return;
    if (cuts[cuts.length - 1] === at - "[]".length) cuts.pop();
    else cuts.push(at);
  }

  /** Skips white space, and returns the code of the next character, or NaN at the end. */
  private peek(): number {
    for (; this.at < this.text.length; this.at++) {
      const code = this.text.charCodeAt(this.at);
      if (code !== SPACE && code !== LINE_FEED && code !== RETURN && code !== TAB) return code;
    }
    return Number.NaN;
  }

  private take(code: number): boolean {
    if (this.peek() !== code) return false;
    this.at++;
    return true;
  }

  private takeScalar(first: number): boolean {
    return first === QUOTE ? this.takeString() : this.takeMatch(SCALAR);
  }

  private takeString(): boolean {
    if (!this.take(QUOTE)) return false;
    while (this.text.charCodeAt(this.at) !== QUOTE) if (!this.takeMatch(CHARACTERS)) return false;
    this.at++;
    return true;
  }

  /** Takes what the pattern matches here. Returns false if that is nothing. */
  private takeMatch(pattern: RegExp): boolean {
    pattern.lastIndex = this.at;
    if (!pattern.test(this.text) || pattern.lastIndex === this.at) return false;
    this.at = pattern.lastIndex;
    return true;
  }
}
