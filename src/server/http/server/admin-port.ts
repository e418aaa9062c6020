/**
 * A port of its own for administration (`nodes[].admin`), so that a firewall can keep it from programs.
 *
 * It serves all routes, with the same TLS and tokens. The port for clients then refuses those for administration.
 */

import type { Server } from "node:http";
import { type Server as AcceptingServer, createServer } from "node:net";
import { NO_SUCH_PATH, Problem } from "../../../api/problem.js";
import type { NodeConfig } from "../../../core/config/cluster.js";
import { Listener } from "../../../machine/system/listener.js";
import { listenError } from "../../../util/network.js";
import { isDynamoRequest, targetOf } from "../../dynamodb/wire.js";
import { isAdministration } from "../../edge/tokens.js";
import { permissionFor } from "../access-rules.js";
import type { HttpRequest } from "./http-call.js";

export class AdminPort {
  private readonly acceptor: AcceptingServer;
  private readonly listener: Listener;

  /** Connections are handed to `server`, as if they had come on its own port. */
  constructor(
    private readonly server: Server,
    private readonly node: NodeConfig,
    private readonly configuredPort: number,
    private readonly isStandIn?: boolean,
  ) {
    this.acceptor = createServer({ allowHalfOpen: true, noDelay: true }, (socket) => server.emit("connection", socket));
    this.acceptor.on("drop", () => server.emit("drop"));
    this.listener = new Listener(this.acceptor, true);
  }

  get port(): number | undefined {
    return this.listener.port;
  }

  /**
   * Returns the callback for the client port's `listen`. If that succeeds, this port listens too, and then
   * `onListening` is called.
   */
  after(backlog: number, onListening: (error?: Error) => void): (error?: Error) => void {
    return (error) => (error === undefined ? this.listen(backlog, onListening) : onListening(error));
  }

  private listen(backlog: number, onListening: (error?: Error) => void): void {
    const { id, bind } = this.node;
    const port = this.configuredPort;
    this.acceptor.maxConnections = this.server.maxConnections;
    this.listener.listen(bind, port, backlog, (error) => {
      if (error === undefined) onListening();
      else onListening(listenError({ node: id, purpose: "administration", field: "admin", bind, port }, error));
    });
  }

  /**
   * Refuses a request for administration that came on the port for clients. Returns undefined if the request is served.
   */
  refusal(request: HttpRequest): Problem | undefined {
    const { method, url = "", socket } = request;
    if (socket.localPort === this.port) return undefined;
    if (isDynamoRequest(request)) return targetOf(request, this.isStandIn).changes === "tables" ? ELSEWHERE : undefined;
    const needed = permissionFor(method, url);
    if (needed === undefined) return NO_SUCH_PATH;
    return isAdministration(needed.role) ? ELSEWHERE : undefined;
  }

  /** Stops listening. `onClosed` is called when all connections of this port have ended. */
  close(onClosed: () => void): void {
    this.listener.close(onClosed);
  }
}

const ELSEWHERE = new Problem(
  "forbidden",
  "this node takes administration only on the port of its own that the cluster file gives it (nodes[].admin)",
);
