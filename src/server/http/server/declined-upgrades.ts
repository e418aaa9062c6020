/**
 * Requests with a body that ask for another protocol, such as h2c.
 *
 * node:http keeps the body of an upgrade for itself, so `ignoreUpgrade` works only for requests without one. The
 * others are declined in `shouldUpgradeCallback`, and then node:http drops what follows them in the same packet. A client
 * that may have lost a request so must not wait for its response, and gets its connection closed. But Java's client
 * asks for h2c in every request, and should keep its connection. So the bytes of these requests are counted: nothing
 * was dropped if the connection has received no others.
 */

import type { IncomingMessage, Server, ServerResponse } from "node:http";
import type { Socket } from "node:net";

/** `accepts` says whether the server speaks the protocol for which a request asks. */
export function declineUpgradesWithBodies(server: Server, accepts: (request: IncomingMessage) => boolean): void {
  const countedBytes = new WeakMap<Socket, number>();
  const declined = new WeakSet<IncomingMessage>();
  const shouldUpgradeCallback = (request: IncomingMessage): boolean => {
    const { socket, headers } = request;
    const bodyBytes = Number(headers["content-length"] ?? 0);
    countedBytes.set(socket, (countedBytes.get(socket) ?? 0) + headBytesOf(request) + bodyBytes);
    if (accepts(request) || (bodyBytes === 0 && headers["transfer-encoding"] === undefined)) return true;
    declined.add(request);
    return false;
  };
  Object.assign(server, { shouldUpgradeCallback });

  const watch = (request: IncomingMessage, response: ServerResponse): void => {
    if (!declined.has(request)) return;
    const { socket } = request;
    request.once("end", () => {
      if (socket.bytesRead === countedBytes.get(socket)) return;
      if (!response.headersSent) response.shouldKeepAlive = false;
      else if (response.writableFinished) socket.end();
      else response.once("finish", () => socket.end());
    });
  };
  for (const event of ["request", "checkContinue", "checkExpectation"]) server.prependListener(event, watch);
}

/** The size of a request's head, if it has one space behind each colon. */
function headBytesOf({ method, url, httpVersion, rawHeaders }: IncomingMessage): number {
  const line = `${method} ${url} HTTP/${httpVersion}\r\n`;
  // A name is followed by ": ", and a value by a line break.
  return rawHeaders.reduce((bytes, each) => bytes + each.length + 2, line.length + "\r\n".length);
}
