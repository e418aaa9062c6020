/**
 * The connections of a node's clients: how many there may be, and how they end when the node stops.
 */

import type { IncomingMessage, Server } from "node:http";
import type { Socket } from "node:net";
import { CONNECTIONS_ARE_OPEN, overloaded, Problem } from "../../../api/problem.js";
import type { Epoch } from "../../../core/node/late-writes.js";
import type { Log } from "../../../core/ports.js";
import { OPEN_FILES_LIMIT } from "../../../machine/system/file-descriptors.js";
import type { Listener } from "../../../machine/system/listener.js";
import { underlying } from "../../../machine/system/tls.js";
import { OnceAMinute } from "../../../util/once-a-minute.js";
import { dueResponse, endRaw } from "./client-connection.js";
import type { FrameConnections } from "./frame-connection.js";
import type { HttpEdge } from "./http-edge.js";

/** Connections that are accepted above `connectionsMax`: for health checks, and to tell other clients the reason. */
const SPARE_CONNECTIONS = 32;
/** A spare connection without a request is closed after this. */
const SPARE_IDLE_MS = 1_000;
/** The paths that monitors and `murmur status` request. They are served even when all connections are in use. */
const MONITORED = /^\/(health\/|(metrics|v1\/cluster)(\?|$))/;

export const DRAINING = new Problem("draining", "this node is stopping and did nothing; use another node");

export interface ConnectionOptions {
  readonly log: Log;
  /** Whether the limit on open files has lowered `connectionsMax`. */
  readonly isShortOfFiles?: boolean;
}

/**
 * When `connectionsMax` connections are open, requests on further ones are refused by a response. So a client learns
 * the reason, and a load balancer still gets the node's health. When the spare connections are in use too, new ones are
 * closed without a response. All refusals are counted, and logged at most once a minute.
 *
 * A stopping node must close its idle connections without losing a request. One may be on its way, and its client could
 * not know whether it was served. So the node first sends a 503 (draining) on each idle connection, as RFC 9110 15.5.9
 * allows for 408. Then it ends the connection, and reads on for a while. A request that arrives now has that 503 as its
 * response, and it was indeed not served.
 *
 * Requests under way are served, and then their connections end. The port stays open for a moment, because some
 * clients do not know yet that the node stops. Each new connection gets one response.
 */
export class Connections {
  private readonly sockets = new Set<Socket>();
  private readonly spare = new WeakSet<Socket>();
  private readonly acceptedIn = new WeakMap<Socket, Epoch>();
  private isClosing = false;
  private readonly refusals = new OnceAMinute();

  constructor(
    private readonly server: Server,
    private readonly ports: readonly Pick<Listener, "close">[],
    private readonly edge: HttpEdge,
    private readonly options: ConnectionOptions,
    /** The connections that no longer speak HTTP. */
    private readonly others: readonly Pick<FrameConnections, "has" | "leave" | "destroy">[],
  ) {
    server.maxConnections = edge.limits.connectionsMax + SPARE_CONNECTIONS;
    server.on("drop", () => {
      edge.backlogs.onAccepted();
      this.onRefused();
    });
  }

  /** How many connections are open. */
  get open(): number {
    return this.sockets.size;
  }

  /** Refuses a request that came on a spare connection. Returns undefined if the request is served. */
  refusal({ socket, url = "" }: Pick<IncomingMessage, "socket" | "url">): Problem | undefined {
    if (!this.spare.has(socket) || MONITORED.test(url)) return undefined;
    this.onRefused();
    const { limits, node } = this.edge;
    const limit = this.options.isShortOfFiles ? "ulimit -n" : "connectionsMax";
    return overloaded(`${limits.connectionsMax} ${CONNECTIONS_ARE_OPEN} (${limit}), so ${node.self} takes no more`);
  }

  /** Whether this connection ends with its first response. */
  isSpare(socket: Socket): boolean {
    return this.spare.has(socket);
  }

  /** Called first with each TCP connection. */
  onAccepted(socket: Socket): void {
    this.acceptedIn.set(socket, this.edge.backlogs.onAccepted());
  }

  /** Counts a connection. Called before its first request, and with TLS after its handshake. */
  add(socket: Socket): void {
    const { backlogs } = this.edge;
    this.sockets.add(socket);
    backlogs.add(socket, this.acceptedIn.get(underlying(socket)) as Epoch);
    socket.once("close", () => {
      this.sockets.delete(socket);
      backlogs.delete(socket);
    });
    if (this.isClosing) return endRaw(this.edge, socket, DRAINING);
    if (this.sockets.size <= this.edge.limits.connectionsMax) return;
    this.spare.add(socket);
    const timer = setTimeout(() => {
      if (dueResponse(socket) === undefined) socket.destroy();
    }, SPARE_IDLE_MS);
    socket.once("close", () => clearTimeout(timer));
  }

  /**
   * `closeOpening` closes connections that were not added yet. Those in their TLS handshake may finish it: their
   * clients may have sent a request already, and learn then that it was not served.
   */
  drain(closeOpening: (which: "silent" | "all") => void, onDrained: () => void): void {
    const { drainMsMax, drainNoticeMs } = this.edge.limits;
    const cut = setTimeout(() => {
      this.server.closeAllConnections();
      for (const other of this.others) other.destroy();
      closeOpening("all");
    }, drainMsMax);
    for (const other of this.others) other.leave();
    this.refuseIdle();
    const noticeMs = this.sockets.size === 0 ? 0 : Math.min(drainNoticeMs, drainMsMax);
    setTimeout(() => {
      this.isClosing = true;
      let open = this.ports.length;
      const onClosed = () => {
        if (--open > 0) return;
        clearTimeout(cut);
        // Ends the timer of node:http too.
        this.server.close();
        onDrained();
      };
      for (const port of this.ports) port.close(onClosed);
      closeOpening("silent");
      this.refuseIdle();
    }, noticeMs);
  }

  private onRefused(): void {
    this.edge.meter.count("murmur_connections_refused_total");
    const refused = this.refusals.count(performance.now());
    if (refused === 0) return;
    const { connectionsMax } = this.edge.limits;
    const limit = this.options.isShortOfFiles ? OPEN_FILES_LIMIT : "connectionsMax";
    const detail = `clients should keep and share connections, or raise ${limit}`;
    this.options.log.warn(`connections are refused: ${connectionsMax} are open; ${detail}`, { refused });
  }

  private refuseIdle(): void {
    for (const socket of this.sockets) {
      if (this.others.some((other) => other.has(socket))) continue;
      if (dueResponse(socket) === undefined && !socket.writableEnded) endRaw(this.edge, socket, DRAINING);
    }
  }
}
