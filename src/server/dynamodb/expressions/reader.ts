/**
 * Reads the tokens, paths and values of one expression for the parsers, and enforces the limits that they share.
 *
 * A syntax error is thrown at once. Other faults wait in `complain` until the end, because DynamoDB reports them only
 * for an expression whose syntax is right.
 */
import { type DynamoError, invalid } from "../errors.js";
import { LEVELS_MAX } from "../values/check.js";
import type { AttributeValue } from "../values/value.js";
import type { Placeholders } from "./placeholders.js";
import { RESERVED_WORDS } from "./reserved-words.js";
import type { Path, PathStep } from "./tree.js";

export const EXPRESSION_BYTES_MAX = 4096;
const OPERATORS_MAX = 300;
/** This bound lets each operator have a group of its own. */
const PARENTHESES_DEPTH_MAX = OPERATORS_MAX + 2;
const LIST_INDEX_MAX = 2 ** 32 - 1;

const TOKEN = /[#:]\w+|[A-Za-z]\w*|0|[1-9]\d*|<>|<=|>=|[^ \t\r\n]/gu;
const KEYWORDS = new Set(["AND", "OR", "NOT", "BETWEEN", "IN", "SET", "ADD", "DELETE"]);
const END = "<EOF>";

interface Token {
  readonly text: string;
  readonly start: number;
  /** How many tokens after an opening parenthesis its partner stands. */
  span: number;
}

export class Reader {
  private readonly tokens: Token[] = [];
  private position = 0;
  private operators = 0;
  private complaint: string | undefined;

  constructor(
    private readonly parameter: string,
    private readonly source: string,
    private readonly placeholders: Placeholders,
  ) {
    const bytes = Buffer.byteLength(source);
    if (bytes === 0) throw this.refusal("The expression can not be empty;");
    if (bytes > EXPRESSION_BYTES_MAX) {
      throw this.refusal(`Expression size has exceeded the maximum allowed size; expression size: ${bytes}`);
    }
    const open: number[] = [];
    for (const { 0: text, index: start } of source.matchAll(TOKEN)) {
      if (text === "(" && open.push(this.tokens.length) > PARENTHESES_DEPTH_MAX) {
        throw this.refusal("The expression has too many nested parentheses;");
      }
      const partner = text === ")" ? open.pop() : undefined;
      if (partner !== undefined) (this.tokens[partner] as Token).span = this.tokens.length - partner;
      this.tokens.push({ text, start, span: Number.POSITIVE_INFINITY });
    }
  }

  get isAtEnd(): boolean {
    return this.position === this.tokens.length;
  }

  peek(ahead: number = 0): string {
    return this.tokens[this.position + ahead]?.text ?? END;
  }

  /** The token behind the parentheses that open `ahead` tokens from here. */
  peekBehind(ahead: number): string {
    return this.peek(ahead + this.spanAt(ahead) + 1);
  }

  /** Consumes the next token if it is this sign or keyword. */
  accept(wanted: string): boolean {
    if (this.peek().toUpperCase() !== wanted) return false;
    this.position++;
    return true;
  }

  expect<T extends string>(...choices: readonly T[]): T {
    const found = choices.find((each) => this.accept(each));
    if (found === undefined) throw this.syntaxError();
    return found;
  }

  /** Reads the opening parenthesis of `(a)`. */
  beginGroup(): void {
    if (this.peek(1) === "(" && this.spanAt(1) === this.spanAt(0) - 2) {
      this.complain("The expression has redundant parentheses;");
    }
    this.expect("(");
  }

  /** Reads `(a, b, c)`. */
  list<T>(read: () => T): T[] {
    this.expect("(");
    const parts = [read()];
    while (this.accept(",")) parts.push(read());
    this.expect(")");
    return parts;
  }

  word(): string {
    if (KEYWORDS.has(this.peek().toUpperCase())) throw this.syntaxError();
    return this.take(/^[A-Za-z]/);
  }

  path(): Path {
    const path: [string, ...PathStep[]] = [this.name()];
    while (this.peek() === "." || this.peek() === "[") path.push(this.accept(".") ? this.name() : this.index());
    if (path.length > LEVELS_MAX) {
      this.complain(`The document path has too many nesting levels; nesting levels: ${path.length}`);
    }
    return path;
  }

  value(): AttributeValue {
    const key = this.take(/^:\w/);
    const value = this.placeholders.value(key);
    if (value !== undefined) return value;
    this.complain(`An expression attribute value used in expression is not defined; attribute value: ${key}`);
    return { NULL: true };
  }

  countOperator(): void {
    this.operators++;
    if (this.operators > OPERATORS_MAX) {
      this.complain(`The expression contains too many operators; operator count: ${this.operators}`);
    }
  }

  complain(message: string | undefined): void {
    this.complaint ??= message;
  }

  /** Throws unless the whole expression has been read without a complaint. */
  finish(): void {
    if (!this.isAtEnd) throw this.syntaxError();
    if (this.complaint !== undefined) throw this.refusal(this.complaint);
  }

  private name(): string {
    if (!this.peek().startsWith("#")) {
      const word = this.word();
      if (RESERVED_WORDS.has(word.toUpperCase())) {
        this.complain(`Attribute name is a reserved keyword; reserved keyword: ${word}`);
      }
      return word;
    }
    const key = this.take(/^#\w/);
    const name = this.placeholders.name(key);
    if (name !== undefined) return name;
    this.complain(`An expression attribute name used in the document path is not defined; attribute name: ${key}`);
    return key;
  }

  private index(): number {
    this.expect("[");
    const digits = this.take(/^\d/);
    this.expect("]");
    if (Number(digits) > LIST_INDEX_MAX)
      this.complain(`List index is not within the allowable range; index: [${digits}]`);
    return Number(digits);
  }

  private take(pattern: RegExp): string {
    const text = this.peek();
    if (!pattern.test(text)) throw this.syntaxError();
    this.position++;
    return text;
  }

  private spanAt(ahead: number): number {
    return this.tokens[this.position + ahead]?.span ?? Number.POSITIVE_INFINITY;
  }

  private syntaxError(): DynamoError {
    const around = this.tokens.slice(Math.max(0, this.position - 1), this.position + 2);
    const last = around.at(-1);
    const near = last === undefined ? "" : this.source.slice(around[0]?.start, last.start + last.text.length);
    return this.refusal(`Syntax error; token: "${this.peek()}", near: "${near}"`);
  }

  private refusal(message: string): DynamoError {
    return invalid(`Invalid ${this.parameter}: ${message}`);
  }
}
