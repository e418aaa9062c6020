/**
 * A node loads this module before it starts. From the signal SIGURG on, all that it sends over TCP leaves late, to peers
 * and to clients alike. The fault `slow` of a test cluster delays only the messages to peers.
 */
import { Socket } from "node:net";

type Callback = (error?: Error | null) => void;
interface Chunk {
  readonly chunk: string | Uint8Array;
  readonly encoding: BufferEncoding;
}

const delayMs = Number(process.env.MURMUR_LATE_MS);

/** Timers of one duration fire in the order in which they were set, so the bytes keep their order. */
function delaySockets(): void {
  const { _write: write, _final: final } = Socket.prototype;
  Socket.prototype._writev = function (this: Socket, chunks: Chunk[], onWritten: Callback): void {
    // The bytes are copied, because the sender may use its buffers again.
    const bytes = Buffer.concat(chunks.map(bytesOf));
    setTimeout(() => write.call(this, bytes, "buffer" as BufferEncoding, () => {}), delayMs);
    onWritten();
  };
  Socket.prototype._write = function (this: Socket, chunk: Chunk["chunk"], encoding, onWritten): void {
    this._writev?.([{ chunk, encoding }], onWritten);
  };
  Socket.prototype._final = function (this: Socket, onEnded: Callback): void {
    setTimeout(() => final.call(this, onEnded), delayMs);
  };
}

function bytesOf({ chunk, encoding }: Chunk): Uint8Array {
  return typeof chunk === "string" ? Buffer.from(chunk, encoding) : chunk;
}

process.once("SIGURG", delaySockets);
