/**
 * Finds out which input of the clients lay in their sockets when this node woke from a standstill
 * (core/node/late-writes.ts). No fixed time would do: a connection may wait to be accepted, a pipeline may be long, and
 * the node does not read from a client that leaves its responses unread.
 *
 * So each socket has a *backlog* from the end of a standstill until it has been read empty. That takes an idle
 * connection two turns of the event loop, and it stays open.
 */

import type { Socket } from "node:net";
import type { Limits } from "../../core/config/limits.js";
import type { Epoch, LateWrites } from "../../core/node/late-writes.js";

/** With less input than this, the socket's buffer was not full, so its sender has held nothing back. */
const LONG_BYTES = 16 * 1024;
/** A sender that was held back goes on within this time after its receiver has made room. */
const REFILL_MS = 1000;
const LOOK_INTERVAL_MS = 50;
const BEFORE_STANDSTILL: Epoch = -1;

interface Backlog {
  /** The socket's `bytesRead` at some time before the standstill. */
  readonly fromBytes: number;
  /** Its `bytesRead` at the last look, and since when that has stayed the same while the node was reading. */
  seenBytes: number;
  quietSinceMs: number | undefined;
}

export class SocketBacklogs {
  /** The open sockets, each with its `bytesRead` when it last had input that was fresh. */
  private readonly open = new Map<Socket, number>();
  private readonly backlogs = new Map<Socket, Backlog>();
  /** For how many further turns the connections that are accepted may have waited in the kernel. */
  private acceptTurns = 0;
  private hasAccepted = false;
  private isLooking = false;
  private timer: NodeJS.Timeout | undefined;

  constructor(
    private readonly lateWrites: Pick<LateWrites, "epoch" | "hasStoodStillSince">,
    private readonly limits: Pick<Limits, "connectionsPendingMax">,
  ) {}

  /** Notes that the kernel has handed over a connection, be it served or not, and returns its epoch. */
  onAccepted(): Epoch {
    this.hasAccepted = true;
    return this.acceptTurns > 0 ? BEFORE_STANDSTILL : this.lateWrites.epoch;
  }

  /** Watches a connection from its first request on. With TLS, that comes some time after `onAccepted`. */
  add(socket: Socket, accepted: Epoch): void {
    this.open.set(socket, 0);
    if (accepted === this.lateWrites.epoch) return;
    this.addBacklog(socket, 0);
    this.lookSoon();
  }

  delete(socket: Socket): void {
    this.open.delete(socket);
    this.backlogs.delete(socket);
  }

  /**
   * Notes the input that is being read from this socket, and returns its epoch. The end of a request needs this call as
   * well as its start, or a large request would count toward the next backlog.
   */
  noteRead(socket: Socket): Epoch {
    const { lateWrites } = this;
    if (lateWrites.hasStoodStillSince(lateWrites.epoch) || this.backlogs.has(socket)) return BEFORE_STANDSTILL;
    if (this.open.has(socket)) this.open.set(socket, socket.bytesRead);
    return lateWrites.epoch;
  }

  /** Whether a backlog may last for as long as its client goes on sending. Only a new connection helps that client. */
  isLong(socket: Socket): boolean {
    const backlog = this.backlogs.get(socket);
    return backlog !== undefined && socket.bytesRead - backlog.fromBytes >= LONG_BYTES;
  }

  onWake(): void {
    for (const [socket, freshBytes] of this.open) this.addBacklog(socket, freshBytes);
    // A turn accepts at least one connection of each port, and Linux queues one more than it was told to.
    this.acceptTurns = this.limits.connectionsPendingMax + 2;
    // The present turn may have polled before the standstill.
    this.hasAccepted = true;
    this.lookSoon();
  }

  private addBacklog(socket: Socket, fromBytes: number): void {
    this.backlogs.set(socket, { fromBytes, seenBytes: fromBytes, quietSinceMs: undefined });
  }

  /** Each look runs as an immediate, so the event loop polls all sockets between two of them. */
  private lookSoon(): void {
    if (this.isLooking) return;
    this.isLooking = true;
    clearTimeout(this.timer);
    setImmediate(() => this.look());
  }

  private look(): void {
    this.isLooking = false;
    this.acceptTurns = this.hasAccepted ? Math.max(0, this.acceptTurns - 1) : 0;
    this.hasAccepted = false;

    const nowMs = performance.now();
    let mayEndNextTurn = this.acceptTurns > 0;
    for (const [socket, backlog] of this.backlogs) {
      if (this.isReadEmpty(socket, backlog, nowMs)) this.backlogs.delete(socket);
      else mayEndNextTurn ||= backlog.quietSinceMs !== undefined && !this.isLong(socket);
    }
    if (mayEndNextTurn) this.lookSoon();
    else if (this.backlogs.size > 0) this.timer = setTimeout(() => this.lookSoon(), LOOK_INTERVAL_MS).unref();
  }

  private isReadEmpty(socket: Socket, backlog: Backlog, nowMs: number): boolean {
    const { seenBytes, quietSinceMs } = backlog;
    const isReading = !socket.isPaused() && socket.readableLength === 0;
    const wasPolled = isReading && quietSinceMs !== undefined;
    // One poll takes all of a short backlog.
    if (wasPolled && !this.isLong(socket)) return true;
    if (wasPolled && socket.bytesRead === seenBytes) return nowMs - quietSinceMs >= REFILL_MS;

    backlog.seenBytes = socket.bytesRead;
    backlog.quietSinceMs = isReading ? nowMs : undefined;
    return false;
  }
}
