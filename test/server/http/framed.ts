/** A connection with frames, as a client of its own would make it. */

import assert from "node:assert/strict";
import { once } from "node:events";
import { request } from "node:http";
import type { Socket } from "node:net";
import { DirectResponseDecoder, isDirectResponse, type ReplicaTiming } from "../../../src/api/wire/direct-responses.js";
import {
  CANCEL,
  DIRECT_FRAMES,
  decodeResponse,
  encodeKeyedRequest,
  encodeRequest,
  type KeyedTarget,
} from "../../../src/api/wire/request-frames.js";
import { FrameParser, packFrames } from "../../../src/util/frames.js";
import { Deadline } from "../../eventually.js";

export const NO_BODY: Uint8Array = new Uint8Array(0);

export interface FramedAnswer {
  readonly id: number;
  readonly status: number;
  readonly headers: Readonly<Record<string, string | undefined>>;
  readonly body: Uint8Array;
  /** Only a direct answer has them. */
  readonly replicas?: ReplicaTiming[] | undefined;
}

/** Gives a direct response the headers that its fields stand for, so that tests can compare both forms. */
export function decodeEither(payload: Uint8Array, decoder: DirectResponseDecoder): FramedAnswer {
  if (!isDirectResponse(payload)) return decodeResponse(payload) as FramedAnswer;
  const direct = decoder.decode(payload) ?? assert.fail("a malformed direct response");
  const headers = {
    "murmur-step": direct.step?.toString(),
    "murmur-context": direct.context,
    "murmur-expires": direct.expiresAt,
    "content-type": direct.contentType,
  };
  return { ...direct, headers };
}

export class Framed {
  readonly answers: FramedAnswer[] = [];
  private readonly parser = new FrameParser(1e6);
  private readonly direct = new DirectResponseDecoder();
  private lastId = 0;
  private waiting: (() => void)[] = [];

  constructor(
    readonly socket: Socket,
    private readonly takesKeyed: boolean,
  ) {
    const wake = () => {
      for (const resolve of this.waiting.splice(0)) resolve();
    };
    socket.setNoDelay(true).on("close", wake);
    socket.on("data", (chunk: Buffer) => {
      for (const payload of this.parser.push(chunk).payloads) this.answers.push(decodeEither(payload, this.direct));
      wake();
    });
  }

  send(method: string, path: string, headers: readonly string[] = [], body: Uint8Array = NO_BODY, id = ++this.lastId) {
    const keyed = this.takesKeyed && method !== CANCEL ? keyedTargetOf(path) : undefined;
    this.sendPayload(
      keyed ? encodeKeyedRequest(id, method, keyed, headers, body) : encodeRequest(id, method, path, headers, body),
    );
    return id;
  }

  sendPayload(payload: Uint8Array): void {
    for (const frame of packFrames([payload])) this.socket.write(frame);
  }

  async answerTo(id: number): Promise<FramedAnswer> {
    for (const deadline = new Deadline(); ; deadline.check()) {
      const answer = this.answers.findLast((each) => each.id === id);
      if (answer !== undefined) return answer;
      assert.ok(!this.socket.destroyed, "the connection has ended without this answer");
      await new Promise<void>((resolve) => this.waiting.push(resolve));
    }
  }
}

/** Undefined unless the path is that of a key, which need not be valid. */
export function keyedTargetOf(path: string): KeyedTarget | undefined {
  const [, bucket, form, name = "", queryText = ""] =
    /^\/v1\/buckets\/([^/]*)\/keys(64)?\/([\w-]*)(?:\?(.*))?$/.exec(path) ?? [];
  return bucket === undefined ? undefined : { bucket, key: Buffer.from(name, form ? "base64url" : "utf8"), queryText };
}

/** Whether requests for a key are sent in the keyed form, or with their path as all others are. */
export type Form = "keyed" | "with a path";

export async function connectWith(form: Form, port: number, headers: Record<string, string> = {}) {
  const upgrade = { Connection: "Upgrade", Upgrade: `murmur/9, ${DIRECT_FRAMES}` };
  const asked = request({ host: "127.0.0.1", port, path: "/v1/frames", headers: { ...upgrade, ...headers } }).end();
  const [response, socket] = await once(asked, "upgrade");
  assert.deepEqual([response.statusCode, response.headers.upgrade], [101, DIRECT_FRAMES]);
  return new Framed(socket, form === "keyed");
}
