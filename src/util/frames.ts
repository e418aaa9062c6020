/**
 * Frames on a byte stream: a header of twelve bytes, then the payload.
 *
 *     magic u16 · version u8 · reserved u8 (zero) · length u32 · crc32 of the payload u32
 *
 * TCP's own checksum misses about one damaged segment in 2^16, and a proxy may have none at all. With the crc a damaged
 * value becomes a lost connection. After one bad byte the rest of the stream cannot be trusted, so the connection is
 * closed.
 */
import { crc32 } from "node:zlib";
import { assert } from "./assert.js";
import { newBytes, putWord, wordAt } from "./bytes.js";

export const FRAME_HEADER_BYTES = 12;
const MAGIC = 0x6d75;
const VERSION = 1;
const FIRST_WORD = (MAGIC << 16) | (VERSION << 8);
const NOTHING = Buffer.alloc(0);

/** Payloads up to this size are copied together into one buffer, which is cheaper than a buffer for each. */
const PACKED_BYTES_MAX = 16 * 1024;

/** Encodes payloads as frames. Small ones share a buffer. */
export function packFrames(payloads: readonly Uint8Array[]): Buffer[] {
  let packedBytes = 0;
  for (const payload of payloads) packedBytes += FRAME_HEADER_BYTES + (isPacked(payload) ? payload.length : 0);
  const pack = newBytes(packedBytes);
  const buffers: Buffer[] = [];
  let start = 0;
  let end = 0;
  for (const payload of payloads) {
    end = writeHeader(pack, end, payload);
    if (isPacked(payload)) {
      pack.set(payload, end);
      end += payload.length;
    } else {
      buffers.push(pack.subarray(start, end), Buffer.from(payload.buffer, payload.byteOffset, payload.length));
      start = end;
    }
  }
  if (end > start) buffers.push(start === 0 ? pack : pack.subarray(start, end));
  return buffers;
}

/** What frames need of a socket. */
interface FrameSocket {
  cork(): void;
  write(bytes: Uint8Array): unknown;
  uncork(): void;
}

/** Writes payloads as frames with one system call. */
export function writeFrames(socket: FrameSocket, payloads: readonly Uint8Array[]): void {
  const buffers = packFrames(payloads);
  const [first] = buffers;
  // Corking takes a slower path through Node's streams. Large writes need it, or no "drain" would follow a quick one.
  if (first !== undefined && buffers.length === 1 && first.length < PACKED_BYTES_MAX) return void socket.write(first);
  socket.cork();
  for (const buffer of buffers) socket.write(buffer);
  socket.uncork();
}

function isPacked(payload: Uint8Array): boolean {
  return payload.length <= PACKED_BYTES_MAX;
}

function writeHeader(target: Buffer, offset: number, payload: Uint8Array): number {
  putWord(target, offset, FIRST_WORD);
  putWord(target, offset + 4, payload.length);
  putWord(target, offset + 8, crc32(payload));
  return offset + FRAME_HEADER_BYTES;
}

export interface ParsedFrames {
  /** The payloads of the frames that this chunk completed. */
  readonly payloads: readonly Uint8Array[];
  /** The error in the stream, if there is one. No further frames come after an error. */
  readonly malformed: string | undefined;
}

/**
 * Splits a stream into frames, however it is cut into chunks.
 *
 * It uses at most twice the memory of the bytes that have arrived, whatever length a header claims. A byte is copied
 * only when its frame spans two reads.
 */
export class FrameParser {
  /** The beginning of an incomplete frame, in the first `partialBytes` bytes. */
  private partial: Buffer = NOTHING;
  private partialBytes = 0;
  private malformed: string | undefined;

  /** `payloadBytesMax` is small during the handshake, and raised after it. */
  constructor(public payloadBytesMax: number) {}

  /** Whether all that has come was returned as whole frames. */
  get isEmpty(): boolean {
    return this.partialBytes === 0;
  }

  /** The frame of which only a part has come: the first word of its payload, and how many bytes it lacks. */
  get incomplete(): { readonly firstWord: number; readonly missingBytes: number } | undefined {
    const { partial, partialBytes } = this;
    if (partialBytes < FRAME_HEADER_BYTES + 4) return undefined;
    const missingBytes = FRAME_HEADER_BYTES + wordAt(partial, 4) - partialBytes;
    return { firstWord: wordAt(partial, FRAME_HEADER_BYTES), missingBytes };
  }

  /** Takes the next bytes of the stream. The payloads are views of `chunk` where they can be. */
  push(chunk: Buffer): ParsedFrames {
    const payloads: Uint8Array[] = [];
    if (this.malformed !== undefined) return { payloads, malformed: this.malformed };
    let offset = this.partialBytes > 0 ? this.completePartial(chunk, payloads) : 0;
    while (this.malformed === undefined && offset < chunk.length) {
      const frameBytes = this.frameBytes(chunk, offset, chunk.length);
      if (this.malformed !== undefined) break;
      if (frameBytes === undefined || frameBytes > chunk.length - offset) {
        this.keepPartial(chunk, offset, chunk.length, frameBytes);
        break;
      }
      this.take(chunk, offset, frameBytes, payloads);
      offset += frameBytes;
    }
    return { payloads, malformed: this.malformed };
  }

  /** Adds bytes to the incomplete frame; returns the offset of the first byte behind it. */
  private completePartial(chunk: Buffer, payloads: Uint8Array[]): number {
    const headerEnd = Math.min(Math.max(0, FRAME_HEADER_BYTES - this.partialBytes), chunk.length);
    this.keepPartial(chunk, 0, headerEnd);
    const frameBytes = this.frameBytes(this.partial, 0, this.partialBytes);
    if (frameBytes === undefined) return headerEnd;
    const end = Math.min(headerEnd + frameBytes - this.partialBytes, chunk.length);
    this.keepPartial(chunk, headerEnd, end, frameBytes);
    if (this.partialBytes === frameBytes) {
      this.take(this.partial, 0, frameBytes, payloads);
      this.partial = NOTHING;
      this.partialBytes = 0;
    }
    return end;
  }

  /** Appends bytes to the incomplete frame. Its buffer doubles as bytes arrive, up to `frameBytes`. */
  private keepPartial(chunk: Buffer, start: number, end: number, frameBytes = Number.POSITIVE_INFINITY): void {
    const needed = this.partialBytes + end - start;
    if (needed > this.partial.length) {
      const larger = Buffer.allocUnsafeSlow(Math.max(needed, Math.min(2 * needed, frameBytes)));
      this.partial.copy(larger, 0, 0, this.partialBytes);
      this.partial = larger;
    }
    chunk.copy(this.partial, this.partialBytes, start, end);
    this.partialBytes = needed;
  }

  /** The total length of the frame at `offset`, or undefined if its header is incomplete or malformed. */
  private frameBytes(source: Buffer, offset: number, end: number): number | undefined {
    if (end - offset < FRAME_HEADER_BYTES) return undefined;
    const first = wordAt(source, offset);
    const length = wordAt(source, offset + 4);
    if (first !== FIRST_WORD) this.malformed = first >>> 16 === MAGIC ? "a frame of another version" : "not a frame";
    else if (length > this.payloadBytesMax) this.malformed = `a frame of ${length} bytes`;
    return this.malformed === undefined ? FRAME_HEADER_BYTES + length : undefined;
  }

  private take(source: Buffer, offset: number, frameBytes: number, payloads: Uint8Array[]): void {
    assert(offset + frameBytes <= source.length, "the frame is complete");
    const payload = source.subarray(offset + FRAME_HEADER_BYTES, offset + frameBytes);
    if (crc32(payload) === wordAt(source, offset + 8)) payloads.push(payload);
    else this.malformed = "a frame whose checksum does not match";
  }
}
