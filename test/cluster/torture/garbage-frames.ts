/**
 * Garbage for the port between nodes, drawn from a seed: from strangers that have not finished the handshake, and
 * from a member that is broken.
 *
 * A broken member sends valid messages with nonsense in their fields, messages with flipped bits, wrong lengths and
 * wrong counts, and random bytes. Two lies are left out, because no store without signatures survives them: an answer
 * to a read with a valid state that was never written, and a pong that claims to remember more of a node than the
 * node itself.
 */
import * as fc from "fast-check";
import { encodeStorageKey, orderedToken } from "../../../src/core/replica/storage-keys.js";
import { readMessage, writeMessage } from "../../../src/core/rpc/codec.js";
import type { Message } from "../../../src/core/rpc/messages.js";
import { MalformedBytes, NO_BYTES, Reader, utf8, Writer } from "../../../src/util/bytes.js";
import { packFrames } from "../../../src/util/frames.js";
import { tokenOf } from "../../../src/util/hash.js";
import { below, happens, pick, type Random } from "../../../src/util/seeded-random.js";
import { anyMessage } from "../../core/rpc/any-message.js";

const MESSAGES = 4000;
const REMAINING_MS = 1000;
const RANDOM_BYTES_MAX = 300;
const LENGTH_OFFSET = 4;
const HEADER_BYTES = 12;
const ID_BYTES = 4;
/** Lengths and counts, up to nearly 2^32. */
const LIES = [0xffffffff, 0x7fffffff, 0x80000000, 0x01000000, 0xffff, 0];

/** The valid messages that garbage is made of. */
export async function drawMessages(seed: number): Promise<Message[]> {
  const messages = await fc.sample(anyMessage, { numRuns: MESSAGES, seed });
  return messages.map(harmless);
}

export class FrameGarbage {
  constructor(
    private readonly random: Random,
    private readonly messages: readonly Message[],
    private readonly layoutVersion: number,
  ) {}

  /** A frame with a correct checksum, as a member sends it. */
  payload(): Uint8Array {
    if (happens(this.random, 0.1)) return this.randomBytes();
    return this.framed(this.random.u32(), pick(this.random, this.messages));
  }

  /** An answer to a request of the node, in most cases of the expected kind; undefined if the frame is no request. */
  answer(frame: Uint8Array): Uint8Array | undefined {
    const reader = new Reader(frame);
    const id = reader.u32();
    reader.raw(HEADER_BYTES - ID_BYTES);
    const kind = kindIn(reader);
    if (kind === undefined || kind.endsWith("reply") || kind === "pong" || kind === "refused") return undefined;
    const expected = kind === "ping" ? "pong" : `${kind}-reply`;
    const fitting = this.messages.filter((message) => message.kind === expected);
    const isFitting = fitting.length > 0 && happens(this.random, 0.8);
    return this.framed(id, pick(this.random, isFitting ? fitting : this.messages));
  }

  private framed(id: number, message: Message): Uint8Array {
    const { random } = this;
    const layoutVersion = happens(random, 0.05) ? random.u32() : this.layoutVersion;
    const writer = new Writer()
      .u32(id)
      .u32(layoutVersion)
      .u32(happens(random, 0.1) ? random.u32() : REMAINING_MS);
    writeMessage(writer, message);
    // Flipped bits could turn these into one of the two lies that are left out.
    const isKept = message.kind === "pong" || message.kind === "read-reply";
    return isKept ? writer.finish() : this.mangled(writer.finish());
  }

  /** A frame that ends the connection. */
  spoiled(): Buffer {
    const { random } = this;
    const frame = Buffer.concat(packFrames([this.payload()]));
    const manner = below(random, 5);
    if (manner === 0) frame[below(random, 4)] = below(random, 256);
    else if (manner === 1) frame.writeUInt32BE(pick(random, LIES), LENGTH_OFFSET);
    else if (manner === 2) frame.writeUInt32BE(random.u32(), 8);
    else if (manner === 3) flip(random, frame);
    else return frame.subarray(0, below(random, frame.length));
    return frame;
  }

  /** What a stranger sends. `handshake`: the frames of an earlier handshake, to be repeated. */
  stranger(handshake: readonly Buffer[]): Buffer {
    const { random } = this;
    switch (below(random, 6)) {
      case 0:
        return this.randomBytes();
      case 1:
        return Buffer.concat(packFrames([this.payload()]));
      case 2:
        return this.spoiled();
      case 3:
        return Buffer.concat(handshake);
      case 4:
        return Buffer.from("GET / HTTP/1.1\r\nHost: localhost\r\n\r\n");
      default: {
        const hello = Buffer.concat(handshake.slice(0, 1 + below(random, handshake.length)));
        const payload = hello.subarray(HEADER_BYTES);
        if (payload.length === 0) return hello;
        flip(random, payload);
        return Buffer.concat(packFrames([payload]));
      }
    }
  }

  private mangled(bytes: Uint8Array): Uint8Array {
    const { random } = this;
    const copy = Buffer.from(bytes);
    switch (below(random, 5)) {
      case 0:
        for (let count = 1 + below(random, 8); count > 0; count--) flip(random, copy);
        return copy;
      case 1:
        return copy.subarray(0, Math.max(1, below(random, copy.length)));
      case 2:
        return Buffer.concat([copy, this.randomBytes()]);
      case 3:
        if (copy.length > HEADER_BYTES + 5) {
          copy.writeUInt32BE(pick(random, LIES), HEADER_BYTES + 1 + below(random, copy.length - HEADER_BYTES - 4));
        }
        return copy;
      default:
        return copy;
    }
  }

  private randomBytes(): Buffer {
    const { random } = this;
    return Buffer.from(Array.from({ length: 1 + below(random, RANDOM_BYTES_MAX) }, () => below(random, 256)));
  }
}

/** Undefined for a frame that nodes drop too: a stamp above the highest that garbage can have is beyond 2^53. */
function kindIn(reader: Reader): Message["kind"] | undefined {
  try {
    return readMessage(reader).kind;
  } catch (error) {
    if (error instanceof MalformedBytes) return undefined;
    throw error;
  }
}

/** The message without the two lies that are left out. Half of the messages are about rows that exist. */
function harmless(message: Message, index: number): Message {
  switch (message.kind) {
    case "pong":
      return { ...message, rememberedBoundUs: 0 };
    case "read-reply":
      return {
        ...message,
        responses: message.responses.map((answer) =>
          answer.state === undefined ? answer : { ...answer, state: Buffer.concat([NO_STATE, answer.state]) },
        ),
      };
    case "read":
      return index % 2 === 0
        ? message
        : { ...message, storageKeys: message.storageKeys.map((_, at) => realRow(index + at)) };
    case "merge":
      if (index % 2 === 0) return message;
      return {
        ...message,
        entries: message.entries.map((entry, at) => ({ ...entry, storageKey: realRow(index + at) })),
      };
    default:
      return message;
  }
}

/** A tag that no type uses. */
const NO_STATE = Uint8Array.of(0xff);

function realRow(number: number): Uint8Array {
  const key = utf8(`garbage ${number % 100}`);
  const token = orderedToken(tokenOf(key));
  return encodeStorageKey({ placement: 0, token, bucket: "garbage", key, sort: NO_BYTES });
}

function flip(random: Random, bytes: Buffer): void {
  const at = below(random, bytes.length);
  bytes[at] = (bytes[at] as number) ^ (1 << below(random, 8));
}
