/**
 * The records of the redo log, `store.db-redo`.
 *
 *     record | name of the log | number | length of the body | body | CRC-32 of all that |
 *     bytes    8                 8        4                    n      4
 *
 * The record with the number 0 is the header. Each other one has the writes of a group: for each the key and the value,
 * both behind their lengths as varints. The length of a value is one more than its bytes, and 0 stands for a delete.
 *
 * The file is written over again and again, so its records are not in order. A reader searches for the name, which is
 * random and secret. That also finds the records behind a damaged one, and so tells damage from a torn end.
 */
import { crc32 } from "node:zlib";
import type { Write } from "../../../core/ports.js";
import { Reader, type Writer, wordAt } from "../../../util/bytes.js";

export const NAME_BYTES = 8;
export const HEADER_NUMBER = 0;
const BODY_OFFSET = NAME_BYTES + 8 + 4;
const CHECKSUM_BYTES = 4;

/** The length of the record that `encodeGroup` makes. */
export function recordBytesOf(writes: readonly Write[]): number {
  let bytes = BODY_OFFSET + CHECKSUM_BYTES;
  for (const { key, value } of writes) {
    bytes += varintBytes(key.length) + key.length;
    bytes += value === undefined ? 1 : varintBytes(value.length + 1) + value.length;
  }
  return bytes;
}

/** The result is valid until the next use of `writer`. */
export function encodeGroup(writer: Writer, name: Uint8Array, number: number, writes: readonly Write[]): Uint8Array {
  begin(writer, name, number, recordBytesOf(writes) - BODY_OFFSET - CHECKSUM_BYTES);
  for (const { key, value } of writes) {
    writer.varint(key.length).raw(key);
    if (value === undefined) writer.varint(0);
    else writer.varint(value.length + 1).raw(value);
  }
  return finish(writer);
}

export function encodeHeader(writer: Writer, name: Uint8Array, body: Uint8Array): Uint8Array {
  begin(writer, name, HEADER_NUMBER, body.length);
  return finish(writer.raw(body));
}

/** The bodies of the sound records of the log `name`, by their numbers. Groups up to `afterNumber` are left out. */
export function bodiesIn(file: Buffer, name: Uint8Array, afterNumber: number): Map<number, Uint8Array> {
  const bodies = new Map<number, Uint8Array>();
  for (let at = file.indexOf(name); at >= 0 && at + BODY_OFFSET <= file.length; at = file.indexOf(name, at + 1)) {
    const number = wordAt(file, at + NAME_BYTES) * 2 ** 32 + wordAt(file, at + NAME_BYTES + 4);
    if (number !== HEADER_NUMBER && number <= afterNumber) continue;
    const end = at + BODY_OFFSET + wordAt(file, at + NAME_BYTES + 8);
    const isSound = end + CHECKSUM_BYTES <= file.length && crc32(file.subarray(at, end)) === wordAt(file, end);
    if (isSound) bodies.set(number, file.subarray(at + BODY_OFFSET, end));
  }
  return bodies;
}

/** The writes of the groups that follow `afterNumber` without a gap, in their order, and the number of the last one. */
export function groupsAfter(
  bodies: ReadonlyMap<number, Uint8Array>,
  afterNumber: number,
): { readonly writes: Write[]; readonly lastNumber: number } {
  const writes: Write[] = [];
  let lastNumber = afterNumber;
  for (let body = bodies.get(lastNumber + 1); body !== undefined; body = bodies.get(++lastNumber + 1)) {
    for (const reader = new Reader(body); reader.remaining > 0;) {
      const key = reader.raw(reader.varint());
      const length = reader.varint();
      writes.push({ key, value: length === 0 ? undefined : reader.raw(length - 1) });
    }
  }
  return { writes, lastNumber };
}

function begin(writer: Writer, name: Uint8Array, number: number, bodyBytes: number): void {
  writer.clear();
  writer.raw(name).u53(number).u32(bodyBytes);
}

/** The checksum comes last, so that no incomplete append can give a sound record. */
function finish(writer: Writer): Uint8Array {
  return writer.u32(crc32(writer.finish())).finish();
}

function varintBytes(value: number): number {
  return value < 0x80 ? 1 : 1 + varintBytes(value >>> 7);
}
