/**
 * Reads JSON records: one per line (NDJSON), the elements of one array, or objects that follow each other over many
 * lines. Each record keeps its bytes.
 */
import { tryParseJson } from "../../util/exact-json.js";
import { RECORD_BYTES_MAX, RecordBytes, tooLong } from "./record-size.js";
import type { Chunks } from "./source.js";

export interface JsonText {
  /** The line in which the record begins, or its number among the elements of an array. */
  readonly place: number;
  readonly raw: Buffer;
  readonly trouble?: string | undefined;
}

export type JsonForm = "lines" | "array" | "objects";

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
  const splitter = new JsonSplitter(0, new RecordBytes(RECORD_BYTES_MAX));
  const [object] = [...splitter.take(Buffer.from(text))];
  if (object === undefined) return beginsLongObject(text) ? "objects" : "lines";
  return object.raw.includes(NEWLINE) && tryParseJson(String(object.raw)) !== undefined ? "objects" : "lines";
}

/** An object that does not end within the text may also be a broken line of NDJSON. Then whole records follow it. */
function beginsLongObject(text: string): boolean {
  const hasRecordInLine = /^\{.*\}[ \t]*$/m.test(text);
  const hasObjectsWithoutComma = /\}[ \t\r]*\n\s*\{/.test(text);
  return text.startsWith("{") && text.trimEnd().includes("\n") && !hasRecordInLine && !hasObjectsWithoutComma;
}

export async function* jsonTexts(
  chunks: Chunks,
  form: JsonForm,
  bytesMax: number = RECORD_BYTES_MAX,
): AsyncGenerator<JsonText> {
  const bytes = new RecordBytes(bytesMax);
  const splitter = form === "lines" ? new LineSplitter(bytes) : new JsonSplitter(form === "array" ? 1 : 0, bytes);
  for await (const chunk of chunks) yield* splitter.take(chunk);
  yield* splitter.end();
}

class LineSplitter {
  private line = 1;

  constructor(private readonly bytes: RecordBytes) {}

  *take(chunk: Buffer): Generator<JsonText> {
    let start = 0;
    for (let end = chunk.indexOf(NEWLINE); end >= 0; end = chunk.indexOf(NEWLINE, start)) {
      this.bytes.add(chunk.subarray(start, end));
      yield* this.end();
      start = end + 1;
    }
    this.bytes.add(chunk.subarray(start));
  }

  *end(): Generator<JsonText> {
    const place = this.line++;
    const raw = this.bytes.take();
    if (raw === undefined) yield oversized(place, this.bytes);
    else if (raw.some((byte) => byte > 32)) yield { place, raw: withoutReturn(raw) };
  }
}

function oversized(place: number, { bytesMax }: RecordBytes): JsonText {
  return { place, raw: Buffer.alloc(0), trouble: tooLong(bytesMax) };
}

function withoutReturn(bytes: Buffer): Buffer {
  return bytes.at(-1) === RETURN ? bytes.subarray(0, -1) : bytes;
}

/**
 * Splits JSON into records by counting the open brackets outside of strings. `base`: how many are open around a record,
 * which is 1 in an array, else 0.
 */
class JsonSplitter {
  private depth = 0;
  private inText = false;
  private isEscaped = false;
  private number = 0;

  constructor(
    private readonly base: 0 | 1,
    private readonly bytes: RecordBytes,
  ) {}

  *take(chunk: Buffer): Generator<JsonText> {
    let start = 0;
    for (let at = 0; at < chunk.length; at++) {
      const role = this.see(chunk[at] as number);
      if (role === "inside") continue;
      this.bytes.add(chunk.subarray(start, role === "last" ? at + 1 : at));
      start = at + 1;
      const bytes = this.bytes.take();
      if (role !== "opens-array") yield* this.record(bytes);
    }
    this.bytes.add(chunk.subarray(start));
  }

  *end(): Generator<JsonText> {
    const raw = this.bytes.take();
    const isCut = this.depth === 1 && this.base === 1 && raw !== undefined;
    if (isCut) yield { place: ++this.number, raw, trouble: "the array has no end: the file is cut off" };
    else yield* this.record(raw);
  }

  /** Returns where the byte stands relative to a record. */
  private see(byte: number): "inside" | "last" | "behind" | "opens-array" {
    if (this.inText) {
      this.inText = this.isEscaped || byte !== QUOTE;
      this.isEscaped = !this.isEscaped && byte === BACKSLASH;
      return "inside";
    }
    this.inText = byte === QUOTE;
    if (OPENING.has(byte)) return ++this.depth === 1 && this.base === 1 ? "opens-array" : "inside";
    if (CLOSING.has(byte) && --this.depth <= this.base) return this.depth === this.base ? "last" : "behind";
    return byte === COMMA && this.depth === this.base ? "behind" : "inside";
  }

  private *record(bytes: Buffer | undefined): Generator<JsonText> {
    if (bytes === undefined) yield oversized(++this.number, this.bytes);
    else {
      const start = bytes.findIndex((byte) => byte > 32);
      if (start >= 0) yield { place: ++this.number, raw: bytes.subarray(start) };
    }
  }
}
