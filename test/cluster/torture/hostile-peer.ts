/**
 * A fake member: it knows the secret and the layout, shakes hands with a real node as a peer does, and then sends
 * what the fuzzer gives it.
 */
import { once } from "node:events";
import { connect, type Socket } from "node:net";
import type { NodeId } from "../../../src/core/ports.js";
import type { Facts } from "../../../src/machine/transport/facts.js";
import { Handshake, type HandshakeEnd, type Party } from "../../../src/machine/transport/handshake.js";
import { FrameParser, packFrames } from "../../../src/util/frames.js";
import type { Random } from "../../../src/util/seeded-random.js";

const HOST = "127.0.0.1";

/** The data that a newly started node brings to a handshake. */
export function partyOf(self: NodeId, instance: Uint8Array, facts: Facts, secret: Uint8Array | undefined): Party {
  return { self, instance, facts, secret, ageMs: () => 0, isSettled: () => false, admit: () => undefined };
}

/** Opens a connection and sends nothing. An error is followed by "close". */
export async function knock(port: number): Promise<Socket> {
  const socket = connect({ port, host: HOST, noDelay: true });
  socket.on("error", () => {});
  await once(socket, "connect");
  return socket;
}

/** Waits until the connection has closed, also after a reset: `once` would reject with the error that comes first. */
export function closed(socket: Socket): Promise<void> {
  return new Promise((resolve) => (socket.closed ? resolve() : socket.once("close", () => resolve())));
}

/**
 * Connects to `to` and shakes hands. Rejects if the node does not accept. `said` gets a copy of the frames that were
 * sent.
 */
export async function introduce(
  party: Party,
  to: NodeId,
  port: number,
  random: Random,
  said: Buffer[] = [],
): Promise<Socket> {
  const socket = await knock(port);
  const end = await shakeHands(socket, new Handshake(party, to, random), said);
  if (end.kind !== "accepted") throw new Error(JSON.stringify(end));
  socket.resume();
  return socket;
}

/** Runs a handshake at either end of a connection. Frames that follow it are ignored. */
export function shakeHands(socket: Socket, handshake: Handshake, said: Buffer[] = []): Promise<HandshakeEnd> {
  const parser = new FrameParser(Number.MAX_SAFE_INTEGER);
  const say = (messages: readonly Uint8Array[]): void => {
    if (messages.length === 0) return;
    const frames = packFrames(messages);
    said.push(...frames);
    for (const bytes of frames) socket.write(bytes);
  };
  return new Promise((resolve, reject) => {
    const onClose = () => reject(new Error("closed before the handshake ended"));
    const onData = (chunk: Buffer): void => {
      for (const message of parser.push(chunk).payloads) {
        const step = handshake.onMessage(message);
        say(step.toSend);
        if (step.end === undefined) continue;
        socket.off("data", onData).off("close", onClose);
        return resolve(step.end);
      }
    };
    socket.on("data", onData).on("close", onClose);
    say(handshake.open());
  });
}
