/**
 * Opens the file of an import, or stdin, as UTF-8 text. The file may be compressed with gzip. If it is
 * neither UTF-8 nor UTF-16 with a byte order mark, the user must name its encoding, because guesses go wrong.
 */

import { isUtf8 } from "node:buffer";
import { createReadStream, statSync } from "node:fs";
import { pipeline, Readable } from "node:stream";
import { createGunzip } from "node:zlib";
import iconv from "iconv-lite";
import { nearestName } from "../../util/text.js";
import { markedUtf16 } from "../../util/text-files.js";
import { usage } from "../exit.js";
import { invocation } from "../invocation.js";
import { inOneLine } from "../output/one-line.js";
import { say } from "../output/terminal.js";
import { decoderOf } from "./encodings.js";
import { folderRefusal, refuseUnreadable } from "./unreadable/formats.js";

export type Chunks = AsyncIterable<Buffer>;

export interface Source {
  /** The name of the file, or `stdin`, for messages. */
  readonly name: string;
  /** How the bytes were decoded, such as `UTF-16LE, gzip`. */
  readonly encoding: string;
  /** The beginning of the text. */
  readonly head: Buffer;
  /** All of the text as UTF-8, without a byte order mark. */
  readonly chunks: Chunks;
}

export const STDIN = "-";
/** The length of the beginning, from which encoding, format and columns are detected. */
const HEAD_BYTES = 65_536;
const CHUNK_BYTES = 262_144;

const UTF8_MARK = Buffer.from("\ufeff");
const GZIP = Buffer.from([0x1f, 0x8b]);

export function checkFile(file: string): { readonly size: number; readonly mtimeMs: number } {
  if (file === STDIN) return { size: 0, mtimeMs: 0 };
  const found = statSync(file, { throwIfNoEntry: false });
  if (found === undefined) throw usage(`${file}: there is no such file`);
  if (found.isDirectory()) throw folderRefusal(file);
  return found;
}

/** On some systems, all who open /dev/stdin share one position even if it is a file. */
export function canBeReadTwice(file: string): boolean {
  return file !== STDIN && !/^\/dev\/(stdin|fd\/)/.test(file) && statSync(file).isFile();
}

/** The whole lines at the beginning of the text. They are the same in whatever pieces a pipe has delivered them. */
export async function* headLines({ head }: Source): AsyncGenerator<Buffer> {
  const start = head.subarray(0, HEAD_BYTES);
  yield head.length < HEAD_BYTES
    ? head
    : start.subarray(0, Math.max(start.lastIndexOf("\n"), start.lastIndexOf("\r")) + 1);
}

/**
 * Opens a file or stdin for a command of the CLI. `encoding` is that of `--encoding`; a byte order mark in the file
 * takes precedence.
 */
export async function openSource(file: string, encoding: string | undefined, command = "import"): Promise<Source> {
  if (encoding !== undefined) checkEncoding(encoding);
  const name = file === STDIN ? "stdin" : file;
  if (file === STDIN && invocation().stdin.isTTY) say("reading records from the terminal; end them with Ctrl-D");
  const stream = file === STDIN ? invocation().stdin : createReadStream(file, { highWaterMark: CHUNK_BYTES });
  const raw = await peeked(chunksOf(stream));
  const isGzipped = startsWith(raw.head, GZIP);
  const plain = isGzipped ? await peeked(gunzipped(name, raw.chunks)) : raw;
  const input = { name, path: file === STDIN ? undefined : file, isGzipped, command };
  refuseUnreadable(plain.head, input);

  const found = encodingOf(name, plain.head, encoding);
  const text = await peeked(decoded(plain, found));
  // SQL in UTF-16, or behind a byte order mark, shows only now.
  refuseUnreadable(text.head, { ...input, isRecoded: found !== "UTF-8" });
  return { name, encoding: isGzipped ? `${found}, gzip` : found, ...text };
}

function checkEncoding(encoding: string): void {
  const isKnown: boolean = iconv.encodingExists(encoding);
  if (isKnown) return;
  const nearest = nearestName(encoding.toLowerCase(), COMMON_ENCODINGS);
  const hint = nearest === undefined ? `such as ${COMMON_ENCODINGS.join(", ")}` : `did you mean ${nearest}?`;
  throw usage(`--encoding: ${JSON.stringify(encoding)} is not known; ${hint}`);
}

const COMMON_ENCODINGS = [
  "windows-1252",
  "windows-1250",
  "windows-1251",
  "iso-8859-1",
  "iso-8859-15",
  "macintosh",
  "shift_jis",
  "gb18030",
  "big5",
  "euc-kr",
  "utf-8",
  "utf-16le",
];

/** The encoding of a text. Throws if that is not known. */
function encodingOf(name: string, head: Buffer, given: string | undefined): string {
  const named = startsWith(head, UTF8_MARK) ? "UTF-8" : (markedUtf16(head) ?? given);
  if (named !== undefined) return /^utf-?8$/i.test(named) ? "UTF-8" : named;

  // Unmarked UTF-16 can be valid UTF-8, but has zero bytes up to its first line's end. An export may have some later.
  const line = firstLineNotUtf8(head);
  const firstLine = head.subarray(0, head.includes(10) ? head.indexOf(10) + 2 : head.length);
  if ((line === undefined ? firstLine : head).includes(0))
    throw usage(`${name} has zero bytes: if it is text, name its encoding, such as --encoding utf-16, utf-32 or utf-8`);
  if (line === undefined) return "UTF-8";
  const sample = inOneLine(decoderOf(WESTERN, head).write(line.bytes.subarray(0, SAMPLE_BYTES)).trim());
  throw usage(
    `${name}:${line.number}: not UTF-8; name the encoding, such as --encoding ${WESTERN}, in which this line reads ` +
      `${sample} (--encoding utf-8 rejects such lines and imports the others). ` +
      "If these bytes are a binary column of a database, dump that column as hexadecimal text",
  );
}

const WESTERN = "windows-1252";
const SAMPLE_BYTES = 60;

function firstLineNotUtf8(head: Buffer): { readonly number: number; readonly bytes: Buffer } | undefined {
  let start = 0;
  for (let number = 1; start < head.length; number++) {
    const end = head.indexOf(10, start);
    const bytes = head.subarray(start, end < 0 ? head.length : end);
    // The last character of the head may be cut.
    const isCut = end < 0 && head.length >= HEAD_BYTES;
    if (!isUtf8(bytes) && !(isCut && [1, 2, 3].some((cut) => isUtf8(bytes.subarray(0, -cut)))))
      return { number, bytes };
    if (end < 0) break;
    start = end + 1;
  }
  return undefined;
}

async function* chunksOf(stream: NodeJS.ReadableStream): AsyncGenerator<Buffer> {
  yield* stream as AsyncIterable<Buffer>;
}

async function* gunzipped(name: string, chunks: Chunks): AsyncGenerator<Buffer> {
  const gunzip = createGunzip({ chunkSize: CHUNK_BYTES });
  pipeline(Readable.from(chunks), gunzip, () => {});
  try {
    yield* gunzip as AsyncIterable<Buffer>;
  } catch (error) {
    throw usage(`${name}: gzip: ${(error as Error).message}; the file may be cut off or damaged`);
  }
}

/** UTF-8 is not decoded, so that a line with invalid bytes is rejected and not garbled. */
async function* decoded({ head, chunks }: Pick<Source, "head" | "chunks">, encoding: string): AsyncGenerator<Buffer> {
  const decoder = encoding === "UTF-8" ? undefined : decoderOf(encoding, head);
  let isFirst = true;
  for await (const chunk of chunks) {
    if (decoder !== undefined) yield Buffer.from(decoder.write(chunk));
    else yield isFirst && startsWith(chunk, UTF8_MARK) ? chunk.subarray(UTF8_MARK.length) : chunk;
    isFirst = false;
  }
  const end = decoder?.end();
  if (end) yield Buffer.from(end);
}

/** The first bytes, and all of the chunks. */
async function peeked(chunks: AsyncGenerator<Buffer>): Promise<{ readonly head: Buffer; readonly chunks: Chunks }> {
  let head = Buffer.alloc(0);
  while (head.length < HEAD_BYTES) {
    const { value, done } = await chunks.next();
    if (done) break;
    head = Buffer.concat([head, value]);
  }
  async function* all(): AsyncGenerator<Buffer> {
    if (head.length > 0) yield head;
    yield* chunks;
  }
  return { head, chunks: all() };
}

function startsWith(bytes: Buffer, mark: Buffer): boolean {
  return bytes.subarray(0, mark.length).equals(mark);
}
