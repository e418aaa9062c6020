/**
 * Reads JSON records: one per line (NDJSON), the elements of one array, or objects that follow each other over many
 * lines. Each record keeps its bytes.
 */
import { LIMITS } from "../../core/config/limits.js";
import { tryParseJson } from "../../util/exact-json.js";
import type { Chunks } from "./source.js";

export interface JsonText {
  /** The line in which the record begins, or its number among the elements of an array. */
  readonly place: number;
  readonly raw: Buffer;
  readonly trouble?: string | undefined;
}

export type JsonForm = "lines" | "array" | "objects";

/** No value may be longer, so longer records are not kept in memory. */
const RECORD_BYTES_MAX = 2 * LIMITS.valueBytesMax.most;
const TOO_LONG = `longer than ${RECORD_BYTES_MAX} bytes`;
const NEWLINE = 10;
const RETURN = 13;
const QUOTE = 34;
const BACKSLASH = 92;
const COMMA = 44;
const OPENING = new Set([0x7b, 0x5b]);
const CLOSING = new Set([0x7d, 0x5d]);

/** Detects from the beginning of the file how the records are written. */
export function jsonFormOf(head: Buffer): JsonForm {
  const text = head.toString("utf8").trimStart();
  const hasLines = text.includes("\n") || !text.includes("\r");
  const firstLine = /^.*/.exec(text)?.[0] as string;
  const first = tryParseJson(firstLine);
  if (text.startsWith("[")) {
    const isRow = Array.isArray(first) && !first.some((item) => typeof item === "object" && item !== null);
    return isRow && first.length > 0 && text.length > firstLine.length ? "lines" : "array";
  }
  // A return alone ends a line in files of old Macs. For JSON it is a space.
  if (first !== undefined) return hasLines ? "lines" : "objects";
  const splitter = new JsonSplitter(0);
  const [object] = [...splitter.take(Buffer.from(text))];
  return object?.raw.includes(NEWLINE) && tryParseJson(String(object.raw)) !== undefined ? "objects" : "lines";
}

export async function* jsonTexts(chunks: Chunks, form: JsonForm): AsyncGenerator<JsonText> {
  const splitter = form === "lines" ? new LineSplitter() : new JsonSplitter(form === "array" ? 1 : 0);
  for await (const chunk of chunks) yield* splitter.take(chunk);
  yield* splitter.end();
}

class LineSplitter {
  private parts: Buffer[] = [];
  private bytes = 0;
  private line = 1;

  *take(chunk: Buffer): Generator<JsonText> {
    let start = 0;
    for (let end = chunk.indexOf(NEWLINE); end >= 0; end = chunk.indexOf(NEWLINE, start)) {
      this.keep(chunk.subarray(start, end));
      yield* this.end();
      start = end + 1;
    }
    this.keep(chunk.subarray(start));
  }

  *end(): Generator<JsonText> {
    const place = this.line++;
    const isTooLong = this.bytes > RECORD_BYTES_MAX;
    const raw = withoutReturn(Buffer.concat(this.parts));
    [this.parts, this.bytes] = [[], 0];
    if (isTooLong) yield { place, raw, trouble: TOO_LONG };
    else if (raw.some((byte) => byte > 32)) yield { place, raw };
  }

  private keep(part: Buffer): void {
    this.bytes += part.length;
    if (this.bytes <= RECORD_BYTES_MAX) this.parts.push(part);
    else this.parts = [];
  }
}

function withoutReturn(bytes: Buffer): Buffer {
  return bytes.at(-1) === RETURN ? bytes.subarray(0, -1) : bytes;
}

/**
 * Splits JSON into records by counting the open brackets outside of strings. `base`: how many are open around a record,
 * which is 1 in an array, else 0.
 */
class JsonSplitter {
  private rest: Buffer = Buffer.alloc(0);
  private scanned = 0;
  private depth = 0;
  private inText = false;
  private number = 0;

  constructor(private readonly base: 0 | 1) {}

  // biome-ignore lint/complexity/noExcessiveCognitiveComplexity: This function is older than the limit.
  *take(chunk: Buffer): Generator<JsonText> {
    const bytes = Buffer.concat([this.rest, chunk]);
    let start = 0;
    let at = this.scanned;
    for (; at < bytes.length; at++) {
      const byte = bytes[at] as number;
      if (this.inText) {
        if (byte === BACKSLASH) at++;
        else if (byte === QUOTE) this.inText = false;
      } else if (byte === QUOTE) this.inText = true;
      else if (OPENING.has(byte) && ++this.depth === this.base && this.base > 0) start = at + 1;
      else if (CLOSING.has(byte)) {
        this.depth--;
        if (this.depth === this.base) {
          yield* this.record(bytes.subarray(start, at + 1));
          start = at + 1;
        } else if (this.depth < this.base) {
          yield* this.record(bytes.subarray(start, at));
          start = at + 1;
        }
      } else if (byte === COMMA && this.depth === this.base) {
        yield* this.record(bytes.subarray(start, at));
        start = at + 1;
      }
    }
    this.rest = bytes.subarray(start);
    this.scanned = at - start;
    if (this.rest.length <= RECORD_BYTES_MAX) return;
    yield { place: ++this.number, raw: Buffer.alloc(0), trouble: TOO_LONG };
    this.rest = Buffer.alloc(0);
    this.scanned = 0;
  }

  *end(): Generator<JsonText> {
    const isCut = this.depth === 1 && this.base === 1;
    if (isCut) yield { place: ++this.number, raw: this.rest, trouble: "the array has no end: the file is cut off" };
    else yield* this.record(this.rest);
  }

  private *record(bytes: Buffer): Generator<JsonText> {
    const start = bytes.findIndex((byte) => byte > 32);
    if (start >= 0) yield { place: ++this.number, raw: bytes.subarray(start) };
  }
}
