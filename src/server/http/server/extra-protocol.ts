/**
 * An extra protocol on the port for HTTP, such as Redis'. It shares the TLS and the edge.
 *
 * node:http reports bytes that are no HTTP as an error. If these are a connection's first and the extra protocol
 * recognizes them, it gets the connection. So HTTP pays nothing for it.
 */

import type { Socket } from "node:net";
import type { Edge } from "../../edge/edge.js";
import type { ExtraConnection, ExtraProtocol } from "../../edge/extra-protocol.js";
import type { Connections } from "./connections.js";

export class ExtraConnections {
  private readonly open = new Map<Socket, ExtraConnection | undefined>();
  private readonly extraProtocol: ExtraProtocol | undefined;

  constructor(
    createProtocol: ((edge: Edge) => ExtraProtocol) | undefined,
    private readonly edge: Edge,
    private readonly connections: () => Pick<Connections, "refusal">,
  ) {
    this.extraProtocol = createProtocol?.(edge);
  }

  has(socket: Socket): boolean {
    return this.open.has(socket);
  }

  /**
   * Handles an error of node:http, and returns whether it is about a connection of the extra protocol. Such errors also
   * come after the takeover, because node:http's time limit for a request still runs out.
   */
  takes(socket: Socket, packet: Buffer | undefined): boolean {
    if (this.has(socket)) return true;
    if (packet === undefined || socket.bytesRead !== packet.length || !socket.writable) return false;
    if (this.extraProtocol?.recognizes(packet) !== true) return false;
    for (const event of ["data", "end", "timeout"]) socket.removeAllListeners(event);
    socket.once("close", () => this.open.delete(socket));
    const reason = this.connections().refusal({ socket })?.detail;
    const connection = reason === undefined ? this.extraProtocol.serve(socket) : this.refuse(socket, reason);
    this.open.set(socket, connection);
    if (this.edge.draining) connection?.leave();
    connection?.onData(packet);
    return true;
  }

  /**
   * Refuses a connection that lacks the required TLS. Returns false, and does not refuse, if it does not speak the
   * extra protocol.
   */
  refusesPlain(socket: Socket): boolean {
    const first: Buffer = socket.read();
    if (this.extraProtocol?.recognizes(first) !== true) return false;
    this.refuse(socket, "this node needs TLS: use an address that begins with rediss://");
    return true;
  }

  private refuse(socket: Socket, sentence: string): undefined {
    socket.on("error", () => {}).on("data", () => {});
    socket.end(this.extraProtocol?.refusal(sentence) ?? "");
    const timer = setTimeout(() => socket.destroy(), this.edge.limits.lingerMsMax);
    socket.once("close", () => clearTimeout(timer));
  }

  leave(): void {
    for (const connection of this.open.values()) connection?.leave();
  }

  /** Returns a callback that closes the protocol, and then calls `next`. */
  closeBefore(next: () => void): () => void {
    return () => {
      this.extraProtocol?.close();
      next();
    };
  }

  destroy(): void {
    for (const socket of this.open.keys()) socket.destroy();
  }
}
