/** Sends requests to one node, over HTTP or in frames, and says with which status each was answered. */

import { once } from "node:events";
import { Agent, request as httpRequest } from "node:http";
import type { Socket } from "node:net";
import { DirectResponseDecoder, isDirectResponse } from "../../../src/api/wire/direct-responses.js";
import {
  DIRECT_FRAMES,
  decodeResponse,
  encodeKeyedRequest,
  encodeRequest,
  FRAMES_PATH,
  REQUEST_BYTES_MAX,
  type ResponseMessage,
  requestBytes,
} from "../../../src/api/wire/request-frames.js";
import { FrameParser, packFrames } from "../../../src/util/frames.js";
import { keyedTargetOf } from "../../server/http/framed.js";
import type { Request } from "./requests.js";

/** The status of a request whose connection has ended without an answer. */
export const NO_ANSWER = 0;

/** No request has this id. A response with it says that the node takes no more requests on its connection. */
const LEAVING_ID = 0;

interface FrameConnection {
  readonly socket: Socket;
  readonly waiting: Map<number, (status: number) => void>;
}

export class Sender {
  private readonly agent: Agent;
  private readonly sockets: Socket[] = [];
  /** A node ends this connection when it is idle, and after a standstill, which a busy machine can cause at any time. */
  private frames: Promise<FrameConnection> | undefined;
  /** Ids begin at their upper end. */
  private lastId = 2 ** 32;

  /** With more connections at once than a node lets wait, the kernel drops some, and they take seconds. */
  constructor(
    private readonly port: number,
    maxSockets = 32,
  ) {
    this.agent = new Agent({ keepAlive: true, maxSockets });
  }

  private async openFrames(): Promise<FrameConnection> {
    const headers = { Connection: "Upgrade", Upgrade: DIRECT_FRAMES };
    const asked = httpRequest({ host: "127.0.0.1", port: this.port, path: FRAMES_PATH, headers }).end();
    const [, socket] = (await once(asked, "upgrade")) as [unknown, Socket];
    const waiting: FrameConnection["waiting"] = new Map();
    const direct = new DirectResponseDecoder();
    const parser = new FrameParser(2 ** 28);
    const giveUp = () => {
      if (this.sockets.at(-1) === socket) this.frames = undefined;
    };
    socket.on("data", (chunk: Buffer) => {
      for (const payload of parser.push(chunk).payloads) {
        const { id, status } = (
          isDirectResponse(payload) ? direct.decode(payload) : decodeResponse(payload)
        ) as ResponseMessage;
        if (id === LEAVING_ID) giveUp();
        waiting.get(id)?.(status);
        waiting.delete(id);
      }
    });
    socket.on("close", () => {
      giveUp();
      for (const resolve of waiting.values()) resolve(NO_ANSWER);
    });
    this.sockets.push(socket.setNoDelay(true));
    return { socket, waiting };
  }

  /** Undefined: neither way can carry this request. */
  send(request: Request, prefersFrames: boolean): Promise<number> | undefined {
    const { target, headers, body } = request;
    const isData = /^\/v1\/(buckets|batch)/.test(target);
    const fitsFrame = isData && requestBytes(target, Object.entries(headers).flat(), body) <= REQUEST_BYTES_MAX;
    const fitsHttp = Object.values(headers).every((value) => /^[\x20-\xff]*$/.test(value));
    if (fitsFrame && (prefersFrames || !fitsHttp)) return this.inFrame(request);
    return fitsHttp ? this.overHttp(request) : undefined;
  }

  async inFrame({ method, target, headers, body }: Request): Promise<number> {
    const id = --this.lastId;
    const named = Object.entries(headers).flat();
    const keyed = id % 2 === 0 ? keyedTargetOf(target) : undefined;
    const isKeyed = keyed !== undefined && keyed.bucket.length < 256 && ["GET", "PUT", "DELETE"].includes(method);
    const payload = isKeyed
      ? encodeKeyedRequest(id, method, keyed, named, body)
      : encodeRequest(id, method, target, named, body);
    this.frames ??= this.openFrames();
    const { socket, waiting } = await this.frames;
    for (const frame of packFrames([payload])) socket.write(frame);
    return new Promise((resolve) => waiting.set(id, resolve));
  }

  overHttp({ method, target, headers, body }: Request): Promise<number> {
    const { port, agent } = this;
    return new Promise((resolve) => {
      const options = { host: "127.0.0.1", port, agent, method, path: target, headers, maxHeaderSize: 2 ** 24 };
      const request = httpRequest(options, (response) => {
        response.on("error", () => {}).on("close", () => resolve(response.statusCode as number));
        if (response.headers["content-type"] === "text/event-stream") response.destroy();
        else response.resume();
      });
      request.on("error", () => resolve(NO_ANSWER)).end(body);
    });
  }

  close(): void {
    this.agent.destroy();
    for (const socket of this.sockets) socket.destroy();
  }
}
