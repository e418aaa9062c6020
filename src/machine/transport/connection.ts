/**
 * One TCP connection: first the handshake, with a deadline, then frames. Both ends use this class; link.ts (the end
 * that dialled) and acceptor.ts do the rest.
 *
 * Frames go from the dialler to the acceptor only. Both ends send a heartbeat, an empty frame, at every tick. An end
 * that has received nothing for `peerSilenceMsMax` closes the connection: TCP alone keeps a connection to a vanished
 * machine for a quarter of an hour, and may wait two minutes after a partition before it tries again. Silence is
 * counted in ticks, not in milliseconds, so that a pause of this process does not count as silence of the peer.
 *
 * So many heartbeats would be most of what an idle node of a large cluster sends. Therefore
 * an end sends one only as the response to whatever is not a single heartbeat, or after `QUIET_FACTOR` ticks without
 * any. An end that waits for no response is that many times more patient.
 *
 * Invariants:
 * - Before the peer has proved that it knows the secret, at most one small message is kept in memory.
 * - Malformed bytes close this connection, and affect no other.
 * - `onClosed` comes last, exactly once.
 */

import type { Socket } from "node:net";
import type { Limits } from "../../core/config/limits.js";
import type { Cancel, Clock } from "../../core/ports.js";
import { equalBytes } from "../../util/bytes.js";
import { FrameParser, packFrames, writeFrames } from "../../util/frames.js";
import type { AcceptedEnd, Handshake, HandshakeEnd, RefusedEnd } from "./handshake.js";

const HEARTBEAT = Buffer.concat(packFrames([new Uint8Array(0)]));
/** Two heartbeats, which ask for a response. Unlike other frames, they may be sent by either end. */
const QUESTION = Buffer.concat([HEARTBEAT, HEARTBEAT]);
const QUIET_FACTOR = 20;

export interface ConnectionEvents {
  onAccepted(end: AcceptedEnd): void;
  onRefused(end: RefusedEnd): void;
  /** Called with all frames of one read of the socket, which had `chunkBytes` bytes. */
  onFrames(frames: readonly Uint8Array[], chunkBytes: number): void;
  /** Called when the socket's buffer was full, and is empty again. */
  onWritten(): void;
  /** Called last. `malformed` is the error in the received bytes, if that was the reason for closing. */
  onClosed(malformed: string | undefined): void;
}

export class Connection {
  private readonly parser: FrameParser;
  private readonly cancelDeadline: Cancel;
  private phase: "handshake" | "accepted" | "ending" = "handshake";
  private malformed: string | undefined;
  /** The ticks since this end has received anything, or has begun to wait for a response. */
  private silentTicks = 0;
  private ticksSinceWrite = 0;
  private awaitsResponse = false;
  private owesResponse = false;

  constructor(
    private readonly socket: Socket,
    private readonly handshake: Handshake,
    clock: Clock,
    private readonly limits: Limits,
    private readonly events: ConnectionEvents,
  ) {
    this.parser = new FrameParser(limits.handshakeBytesMax);
    this.cancelDeadline = clock.after(limits.handshakeDeadlineMs, () => this.onLate());
    socket.on("drain", () => events.onWritten());
    socket.on("data", (chunk: Buffer) => this.onData(chunk));
    // Every error is followed by "close", which handles it.
    socket.on("error", () => {});
    socket.on("close", () => {
      this.cancelDeadline();
      events.onClosed(this.malformed);
    });
    const opening = handshake.open();
    if (opening.length > 0) this.write(opening);
  }

  /** Bytes that the kernel has not taken yet. */
  get waitingBytes(): number {
    return this.socket.writableLength;
  }

  /** Writes these payloads as frames with one system call. */
  write(payloads: readonly Uint8Array[]): void {
    writeFrames(this.socket, payloads);
    this.onAsked();
  }

  /** Closes the connection within `peerSilenceMsMax`, unless the other end is still there. */
  probe(): void {
    if (this.awaitsResponse || this.phase !== "accepted") return;
    this.socket.write(QUESTION);
    this.onAsked();
  }

  private onAsked(): void {
    if (!this.awaitsResponse) this.silentTicks = 0;
    this.awaitsResponse = true;
    this.ticksSinceWrite = 0;
  }

  /** Called every `pingIntervalMs`. */
  tick(): void {
    if (this.phase !== "accepted") return;
    const { pingIntervalMs, peerSilenceMsMax } = this.limits;
    const isIdle = !this.awaitsResponse && this.waitingBytes === 0;
    if (++this.silentTicks * pingIntervalMs > peerSilenceMsMax * (isIdle ? QUIET_FACTOR : 1)) return this.destroy();
    if (!this.owesResponse && ++this.ticksSinceWrite < QUIET_FACTOR) return;
    this.owesResponse = false;
    this.ticksSinceWrite = 0;
    this.socket.write(HEARTBEAT);
  }

  destroy(): void {
    this.phase = "ending";
    this.socket.destroy();
  }

  /**
   * Ends a handshake that took too long with an error, so that the end that dialled can name the port. A refused peer
   * may also be late to close.
   */
  private onLate(): void {
    if (this.phase === "handshake") this.socket.destroy(new Error("no answer; is this port open between the hosts?"));
    else this.destroy();
  }

  private onData(chunk: Buffer): void {
    if (this.phase === "ending") return;
    this.silentTicks = 0;
    this.awaitsResponse = false;
    this.owesResponse ||= !equalBytes(chunk, HEARTBEAT);
    const { payloads, malformed } = this.parser.push(chunk);
    let next = 0;
    while (this.phase === "handshake" && next < payloads.length) this.onHandshake(payloads[next++] as Uint8Array);
    if (this.isAccepted()) {
      const frames = next === 0 && payloads.every(isMessage) ? payloads : payloads.slice(next).filter(isMessage);
      if (frames.length > 0) this.events.onFrames(frames, chunk.length);
    }
    if (malformed !== undefined) this.onMalformed(malformed);
  }

  private onHandshake(message: Uint8Array): void {
    const { toSend, end } = this.handshake.onMessage(message);
    if (this.handshake.awaitsLongMessage) this.parser.payloadBytesMax = this.limits.frameBytesMax;
    if (toSend.length > 0) this.write(toSend);
    if (end !== undefined) this.onHandshakeEnd(end);
  }

  private onHandshakeEnd(end: HandshakeEnd): void {
    if (end.kind === "accepted") {
      this.phase = "accepted";
      this.cancelDeadline();
      this.parser.payloadBytesMax = this.limits.frameBytesMax;
      this.events.onAccepted(end);
    } else if (end.kind === "refused") {
      // The last message must still arrive. The deadline stays, in case the peer does not read it.
      this.phase = "ending";
      this.socket.end();
      this.events.onRefused(end);
    } else {
      this.onMalformed(end.detail);
    }
  }

  private onMalformed(detail: string): void {
    this.malformed ??= detail;
    this.destroy();
  }

  private isAccepted(): boolean {
    return this.phase === "accepted";
  }
}

/** An empty frame is only a heartbeat. */
const isMessage = (payload: Uint8Array): boolean => payload.length > 0;
