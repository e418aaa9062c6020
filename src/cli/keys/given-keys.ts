/**
 * The keys that a command is given: as arguments, or on stdin.
 */

import { isUtf8 } from "node:buffer";
import { keyTrouble } from "../arguments.js";
import { usage } from "../exit.js";
import { invocation } from "../invocation.js";
import { textOfLine, textOfWord } from "../output/one-line.js";
import { say } from "../output/terminal.js";

/** The most bytes of all keys of one batch. A node takes 4 MiB, and JSON may need six bytes for one byte of a key. */
const KEY_BYTES_MAX = 512 * 1024;
const LINE_FEED = 10;

/** Yields the keys in `words`. A `-` stands for keys on stdin, one a line, as `murmur keys` prints them. */
export async function* keysOf(words: readonly string[]): AsyncGenerator<string> {
  for (const word of words) {
    if (word !== "-") yield checked(textOfWord(word), "");
    else yield* keysOfStdin();
  }
}

async function* keysOfStdin(): AsyncGenerator<string> {
  if (invocation().stdin.isTTY) say("reading keys from the terminal, one a line; end them with Ctrl-D");
  let number = 0;
  for await (const line of linesOf(invocation().stdin)) {
    number++;
    const place = `line ${number} of stdin`;
    // Otherwise all bytes that are not UTF-8 would become the same character, and so another key.
    if (!isUtf8(line)) throw usage(`${place} is not UTF-8, and keys are; iconv changes the encoding of a file`);
    const text = line.toString("utf8").replace(/\r$/, "");
    if (text !== "") yield checked(textOfLine(text), `${place}: `);
  }
}

async function* linesOf(chunks: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  let rest: Buffer = Buffer.alloc(0);
  for await (const chunk of chunks) {
    const bytes = Buffer.concat([rest, chunk]);
    let start = 0;
    for (let end = bytes.indexOf(LINE_FEED); end >= 0; end = bytes.indexOf(LINE_FEED, start)) {
      yield bytes.subarray(start, end);
      start = end + 1;
    }
    rest = bytes.subarray(start);
  }
  if (rest.length > 0) yield rest;
}

function checked(key: string, where: string): string {
  const trouble = keyTrouble(key);
  if (trouble === undefined) return key;
  throw usage(`${where}${trouble}`);
}

/** Groups keys into batches. `limits` may change between two batches. */
export async function* keyBatchesOf(
  keys: AsyncIterable<string>,
  limits: { readonly itemsMax: number },
): AsyncGenerator<readonly string[]> {
  let batch: string[] = [];
  let bytes = 0;
  for await (const key of keys) {
    const keyBytes = Buffer.byteLength(key);
    if (batch.length >= limits.itemsMax || bytes + keyBytes > KEY_BYTES_MAX) {
      yield batch;
      batch = [];
      bytes = 0;
    }
    batch.push(key);
    bytes += keyBytes;
  }
  if (batch.length > 0) yield batch;
}
