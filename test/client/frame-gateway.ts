/**
 * Lets a fake node take requests in frames: it sends each of them to itself over HTTP. So all tests of the client can run
 * over frames too (frames.long.ts).
 */
import { Agent, type IncomingMessage, request, type Server } from "node:http";
import type { AddressInfo, Socket } from "node:net";
import {
  CANCEL,
  decodeKeyedRequest,
  decodeRequest,
  encodeResponse,
  isKeyedRequest,
  type KeyedRequest,
  type RequestMessage,
} from "../../src/api/wire/request-frames.js";
import { CLIENT_LIMITS } from "../../src/client/limits.js";
import { withPath } from "../../src/server/http/server/direct-requests.js";
import { FrameParser, packFrames } from "../../src/util/frames.js";

const BYTES_MAX = 1e6;
/** Without it, each response would say that the node closes the connection. */
const agent = new Agent({ keepAlive: true });

/** For tests of connections that only one request uses. */
export const OVER_HTTP = { skip: process.env.MURMUR_TEST_FRAMES !== undefined };

/** Serves frames on this server if the tests ask for it. */
export function takeFrames(server: Server): void {
  if (process.env.MURMUR_TEST_FRAMES === undefined) return;
  (CLIENT_LIMITS as { framesAfter: number }).framesAfter = 0;
  server.on("upgrade", ({ headers: { authorization } }: IncomingMessage, socket: Socket) => {
    const shared = authorization === undefined ? {} : { authorization };
    const parser = new FrameParser(BYTES_MAX);
    const underWay = new Map<number, () => void>();
    socket.write("HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: murmur/2\r\n\r\n");
    socket.on("error", () => {}).on("end", () => socket.end());
    socket.on("close", () => {
      for (const cancel of underWay.values()) cancel();
    });
    socket.on("data", (chunk: Buffer) => {
      for (const payload of parser.push(chunk).payloads) {
        const decoded = messageIn(payload);
        const message = { ...decoded, headers: { ...shared, ...decoded.headers } };
        if (message.method === CANCEL) underWay.get(message.id)?.();
        else
          underWay.set(
            message.id,
            pass(server, message, socket, () => underWay.delete(message.id)),
          );
      }
    });
  });
}

function messageIn(payload: Uint8Array): RequestMessage {
  if (!isKeyedRequest(payload)) return decodeRequest(payload) as RequestMessage;
  return withPath(decodeKeyedRequest(payload, { bucket: "", queryText: "" }) as KeyedRequest);
}

function pass(server: Server, message: RequestMessage, socket: Socket, onOver: () => void): () => void {
  const { id, method, path, headers, body } = message;
  const { port } = server.address() as AddressInfo;
  let isCancelled = false;
  const asked = request({ host: "127.0.0.1", port, method, path, headers, agent }, (response) => {
    const chunks: Buffer[] = [];
    response.on("data", (chunk: Buffer) => chunks.push(chunk));
    response.on("end", () => {
      onOver();
      const answer = encodeResponse(id, response.statusCode as number, pairsOf(response), Buffer.concat(chunks));
      for (const frame of packFrames([answer])) socket.write(frame);
    });
    response.on("error", () => !isCancelled && socket.destroy());
  });
  asked.on("error", () => !isCancelled && socket.destroy());
  asked.end(body);
  return () => {
    isCancelled = true;
    onOver();
    asked.destroy();
  };
}

function pairsOf({ headers }: IncomingMessage): string[] {
  return Object.entries(headers).flatMap(([name, value]) => [name, String(value)]);
}
