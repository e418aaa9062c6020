/**
 * Reads a socket with the option `onread` of Node.js, and so without a stream, which allocates 64 KiB for each read and
 * passes the chunk through several callbacks. The option can be given only when a socket is opened.
 */
import type { OnReadOpts, Socket } from "node:net";
import type { Duplex } from "node:stream";
import { copyOf } from "../../util/bytes.js";

/** All sockets read into this one buffer, from which each chunk is copied at once. */
const SCRATCH = Buffer.allocUnsafeSlow(64 * 1024);

type OnChunk = (chunk: Buffer) => void;

const receivers = new WeakMap<Duplex, { onChunk: OnChunk }>();

/** Opens a socket with `onread`. Until `receiveFrom` is called, its chunks go to its stream, where node:http reads them. */
export function openForDirectReads(open: (onread: OnReadOpts) => Socket): Socket {
  const receiver = { onChunk: (chunk: Buffer) => void socket.push(chunk) };
  const callback = (length: number) => {
    receiver.onChunk(copyOf(SCRATCH, length));
    return true;
  };
  const socket = open({ buffer: SCRATCH, callback });
  receivers.set(socket, receiver);
  return socket;
}

/** Gives all further chunks of a socket to `onChunk`. */
export function receiveFrom(socket: Socket, onChunk: OnChunk): void {
  // The socket may lack the option, or have earlier chunks in its stream.
  socket.on("data", onChunk);
  const receiver = receivers.get(socket);
  if (receiver === undefined) return;
  receiver.onChunk = (chunk) => {
    // No chunk may overtake those that the stream still has.
    if (socket.readableLength > 0) socket.push(chunk);
    else onChunk(chunk);
  };
}
