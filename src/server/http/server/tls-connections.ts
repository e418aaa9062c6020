/**
 * HTTPS: the connections of the port for clients, when the node has a certificate.
 *
 * The HTTP server goes on to listen, but gets a connection only after its TLS handshake. So limits, idle times and
 * draining work as without TLS. Client certificates are not asked for: clients have tokens.
 */

import type { Server } from "node:http";
import type { Socket } from "node:net";
import { badRequest } from "../../../api/problem.js";
import type { Log } from "../../../core/ports.js";
import type { Certificate } from "../../../machine/system/certificate.js";
import { handshakeReason, TlsPort } from "../../../machine/system/tls.js";
import { OnceAMinute } from "../../../util/once-a-minute.js";
import { endRaw } from "./client-connection.js";
import type { ExtraConnections } from "./extra-protocol.js";
import type { HttpEdge } from "./http-edge.js";

interface TlsConnectionsOptions {
  readonly certificate: Certificate;
  readonly edge: HttpEdge;
  readonly log: Log;
  readonly extraConnections: Pick<ExtraConnections, "refusesPlain">;
}

const PLAIN_REFUSED = badRequest("this node speaks https: use an address that begins with https://");

/** Lets the connections of `server` through TLS. `onOpen` gets each one before its first request. */
export function useTls(
  server: Server,
  { certificate, edge, log, extraConnections }: TlsConnectionsOptions,
  onOpen: (socket: Socket) => void,
): TlsPort {
  const serve = server.listeners("connection");
  const open = (socket: Socket) => {
    onOpen(socket);
    for (const listener of serve) listener.call(server, socket);
  };
  const failures = new OnceAMinute();
  const port = new TlsPort({
    tls: {
      ...certificate.material,
      ALPNProtocols: ["http/1.1"],
      handshakeTimeout: edge.limits.headersDeadlineMs,
    },
    allowsPlain: edge.config.security.plainHttp === true,
    onPlain: open,
    onSecure: (socket) => {
      // A client may end its side and still read the response, as without TLS (`listenToClients` in server.ts).
      socket.allowHalfOpen = true;
      open(socket);
    },
    onPlainRefused: (socket) => {
      edge.meter.count("murmur_requests_refused_total", { code: PLAIN_REFUSED.code });
      if (!extraConnections.refusesPlain(socket)) endRaw(edge, socket, PLAIN_REFUSED);
      socket.resume();
    },
    onFailed: (error: NodeJS.ErrnoException, { remoteAddress: address }) => {
      // Clients may leave at any time.
      if (error.code === "ECONNRESET" || failures.count(performance.now()) === 0) return;
      log.warn("a client's TLS handshake failed", { address, reason: handshakeReason(error) });
    },
  });
  certificate.onRenewed((material) => port.renew(material));
  server.removeAllListeners("connection");
  server.on("connection", (socket) => port.admit(socket));
  return port;
}
