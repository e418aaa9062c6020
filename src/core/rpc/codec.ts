/**
 * The binary encoding of messages: one byte for the kind, then the fields that messages.ts declares.
 */

import { assert } from "../../util/assert.js";
import { MalformedBytes, type Reader, type Writer } from "../../util/bytes.js";
import { readFrequent, writeFrequent } from "./frequent-messages.js";
import { MESSAGES, type Message } from "./messages.js";

const KINDS_BY_CODE: (Message["kind"] | undefined)[] = [];
for (const [kind, { code }] of Object.entries(MESSAGES)) {
  assert(code <= 0xff && KINDS_BY_CODE[code] === undefined, `${kind} needs a code of its own, of one byte`);
  KINDS_BY_CODE[code] = kind as Message["kind"];
}

/** The first byte of a message of this kind. */
export function kindByte(kind: Message["kind"]): number {
  return MESSAGES[kind].code;
}

export function writeMessage(writer: Writer, message: Message): void {
  if (writeFrequent(writer, message)) return;
  const { code, fields } = MESSAGES[message.kind];
  fields.write(writer.u8(code), message as never);
}

export function readMessage(reader: Reader): Message {
  const code = reader.u8();
  const frequent = readFrequent(code, reader);
  if (frequent !== undefined) return frequent;
  const kind = KINDS_BY_CODE[code];
  if (kind === undefined) throw new MalformedBytes(`no such kind of message: ${code}`);
  return MESSAGES[kind].fields.read(reader, { kind }) as Message;
}
