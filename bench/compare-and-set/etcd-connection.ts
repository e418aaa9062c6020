/**
 * A client of etcd that needs little CPU, like http-load.ts: gRPC on a plain socket that stays open, one call at a time. The JSON
 * gateway of etcd would be simpler, but it makes a second call inside the server.
 *
 * It knows only `Txn`, and writes the bytes of HTTP/2 and protobuf by hand. Of an answer it reads the few fields that it
 * needs. The names of fields are those in etcd's rpc.proto.
 */
import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { Reader, utf8 } from "../../src/util/bytes.js";

/** A key that was never written has an empty value, and no version. A version is a `mod_revision`. */
interface Entry {
  readonly key: string;
  readonly value: string;
  readonly version?: string | undefined;
}

/** Whether a write was made, and the version that its key has now. */
export interface Outcome {
  readonly ok: boolean;
  readonly version: string | undefined;
}

const FRAME = { data: 0, headers: 1, settings: 4, ping: 6, goaway: 7, windowUpdate: 8 } as const;
const ACK = 1;
const END_STREAM = 1;
const END_HEADERS = 4;
const FRAME_HEAD_BYTES = 9;
/** Before the message: whether it is compressed, and its length. */
const MESSAGE_HEAD_BYTES = 5;
/** As much as a connection may ever receive without asking for more. */
const WINDOW_BYTES = 2 ** 31 - 2 ** 16;

const HEADERS = Buffer.concat([
  // ":method: POST" and ":scheme: http" have numbers, and so has the name ":path".
  Buffer.of(0x83, 0x86, 0x04),
  text("/etcdserverpb.KV/Txn"),
  ...["content-type", "application/grpc", "te", "trailers"].map((word, index) =>
    index % 2 === 0 ? Buffer.concat([Buffer.of(0), text(word)]) : text(word),
  ),
]);

export class EtcdConnection {
  private readonly socket: Socket;
  private received: Buffer = Buffer.alloc(0);
  private stream = -1;
  private answer: Buffer | undefined;
  private onEnd: ((answer: Buffer | undefined) => void) | undefined;

  private constructor(port: number) {
    this.socket = connect({ host: "127.0.0.1", port });
    this.socket.setNoDelay(true);
    this.socket.on("data", (chunk: Buffer) => this.onData(chunk));
    this.socket.on("error", () => {});
    this.socket.on("close", () => this.finish());
  }

  static async open(port: number): Promise<EtcdConnection> {
    const connection = new EtcdConnection(port);
    await once(connection.socket, "connect");
    const window = Buffer.alloc(4);
    window.writeUInt32BE(WINDOW_BYTES);
    const preface = Buffer.from("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
    const opening = [preface, frame(FRAME.settings, 0, 0), frame(FRAME.windowUpdate, 0, 0, window)];
    connection.socket.write(Buffer.concat(opening));
    return connection;
  }

  async compareAndSet(entry: Entry): Promise<Outcome> {
    return outcomeIn(await this.call([compareOf(entry), putOf(entry), bytesField(3, rangeOf(entry.key))]));
  }

  async read(keys: readonly string[]): Promise<Entry[]> {
    return entriesIn(await this.call(keys.map((key) => bytesField(2, rangeOf(key)))), keys);
  }

  /** With `ifUnchanged`, nothing is written unless all keys have the versions of their entries. */
  async write(entries: readonly Entry[], ifUnchanged: boolean): Promise<Pick<Outcome, "ok">> {
    return outcomeIn(await this.call([...(ifUnchanged ? entries.map(compareOf) : []), ...entries.map(putOf)]));
  }

  /** Sends a TxnRequest with these fields, and resolves with the TxnResponse. */
  private call(fields: readonly Buffer[]): Promise<Buffer> {
    return new Promise((resolve, reject) =>
      this.send(Buffer.concat(fields), (answer) =>
        answer ? resolve(answer) : reject(new Error("etcd has sent no result")),
      ),
    );
  }

  private send(message: Buffer, onEnd: (answer: Buffer | undefined) => void): void {
    if (this.socket.destroyed) return onEnd(undefined);
    this.onEnd = onEnd;
    this.answer = undefined;
    this.stream += 2;
    const head = Buffer.alloc(MESSAGE_HEAD_BYTES);
    head.writeUInt32BE(message.length, 1);
    const headers = frame(FRAME.headers, END_HEADERS, this.stream, HEADERS);
    const data = frame(FRAME.data, END_STREAM, this.stream, Buffer.concat([head, message]));
    this.socket.write(Buffer.concat([headers, data]));
  }

  async close(): Promise<void> {
    this.socket.destroy();
  }

  private onData(chunk: Buffer): void {
    let bytes = this.received.length === 0 ? chunk : Buffer.concat([this.received, chunk]);
    while (bytes.length >= FRAME_HEAD_BYTES) {
      const end = FRAME_HEAD_BYTES + bytes.readUIntBE(0, 3);
      if (bytes.length < end) break;
      this.onFrame(bytes[3] as number, bytes[4] as number, bytes.subarray(FRAME_HEAD_BYTES, end));
      bytes = bytes.subarray(end);
    }
    this.received = bytes;
  }

  private onFrame(type: number, flags: number, body: Buffer): void {
    if (type === FRAME.settings && (flags & ACK) === 0) this.socket.write(frame(FRAME.settings, ACK, 0));
    if (type === FRAME.ping && (flags & ACK) === 0) this.socket.write(frame(FRAME.ping, ACK, 0, body));
    if (type === FRAME.goaway) this.socket.destroy();
    if (type === FRAME.data && body.length > MESSAGE_HEAD_BYTES) this.answer = body.subarray(MESSAGE_HEAD_BYTES);
    if (type === FRAME.headers && (flags & END_STREAM) !== 0) this.finish();
  }

  /** Without a message, the call has failed. */
  private finish(): void {
    const { onEnd } = this;
    this.onEnd = undefined;
    onEnd?.(this.answer);
  }
}

function frame(type: number, flags: number, stream: number, body: Uint8Array = Buffer.alloc(0)): Buffer {
  const head = Buffer.alloc(FRAME_HEAD_BYTES);
  head.writeUIntBE(body.length, 0, 3);
  head[3] = type;
  head[4] = flags;
  head.writeUInt32BE(stream, 5);
  return Buffer.concat([head, body]);
}

/** A short text with its length, as in HTTP/2 headers. */
function text(word: string): Buffer {
  return Buffer.concat([Buffer.of(word.length), Buffer.from(word)]);
}

/** The field of a TxnRequest that compares the revision of a key. */
function compareOf({ key, version }: Entry): Buffer {
  const MOD = 2;
  const revision = Number(version ?? 0);
  return bytesField(1, Buffer.concat([numberField(2, MOD), bytesField(3, utf8(key)), numberField(6, revision)]));
}

/** The field of a TxnRequest that puts a value if all comparisons hold. */
function putOf({ key, value }: Entry): Buffer {
  return bytesField(2, bytesField(2, Buffer.concat([bytesField(1, utf8(key)), bytesField(2, utf8(value))])));
}

/** The RequestOp that reads a key. */
function rangeOf(key: string): Buffer {
  return bytesField(1, bytesField(1, utf8(key)));
}

function numberField(field: number, value: number): Buffer {
  return Buffer.concat([varint(field * 8), varint(value)]);
}

function bytesField(field: number, bytes: Uint8Array): Buffer {
  return Buffer.concat([varint(field * 8 + 2), varint(bytes.length), bytes]);
}

function varint(value: number): Buffer {
  const bytes: number[] = [];
  let rest = value;
  for (; rest > 127; rest = Math.floor(rest / 128)) bytes.push((rest % 128) + 128);
  return Buffer.of(...bytes, rest);
}

type Field = number | Uint8Array;

/** The fields of a message that have this number. */
function fieldsOf(bytes: Uint8Array, number: number): Field[] {
  const fields: Field[] = [];
  const reader = new Reader(bytes);
  while (reader.remaining > 0) {
    const tag = varintIn(reader);
    const field = tag % 8 === 2 ? reader.raw(varintIn(reader)) : varintIn(reader);
    if (Math.floor(tag / 8) === number) fields.push(field);
  }
  return fields;
}

/** Ids have 64 bits and lose the last ones, which nobody reads. */
function varintIn(reader: Reader): number {
  let value = 0;
  let factor = 1;
  for (;;) {
    const byte = reader.u8();
    value += (byte % 128) * factor;
    if (byte < 128) return value;
    factor *= 128;
  }
}

function inside(message: Field, path: readonly number[]): Field | undefined {
  return path.reduce<Field | undefined>(
    (found, number) => (found instanceof Uint8Array ? fieldsOf(found, number)[0] : undefined),
    message,
  );
}

/** The `mod_revision` and the `value` of each key that a TxnResponse has read. */
function entriesIn(message: Uint8Array, keys: readonly string[]): Entry[] {
  return fieldsOf(message, 3).map((response, index) => {
    const bytes = inside(response, [1, 2, 5]);
    const value = bytes instanceof Uint8Array ? Buffer.from(bytes).toString() : "";
    return { key: keys[index] as string, version: inside(response, [1, 2, 3])?.toString(), value };
  });
}

/** What a TxnResponse says: the revision of a made change is in its header, another one in the key that was read. */
function outcomeIn(message: Uint8Array): Outcome {
  if (inside(message, [2]) === 1) return { ok: true, version: String(inside(message, [1, 3])) };
  return { ok: false, version: String(inside(message, [3, 1, 2, 3]) ?? 0) };
}
