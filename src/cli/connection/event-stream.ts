/**
 * Follows the events of a node, on a connection that is opened again when it breaks.
 */

import type { ClientRequest, IncomingMessage } from "node:http";
import { requestFor } from "../../client/connection/runtime.js";
import { mayBeForCaller, parsedProblem } from "../../client/requests/foreign-responses.js";
import { equalJitterMs } from "../../util/backoff.js";
import { EventParser } from "../../util/event-parser.js";
import { tryParseJson } from "../../util/exact-json.js";
import type { Target } from "./cluster.js";
import { EXPECTATION_FAILED, OtherCluster } from "./expected-cluster.js";
import { nodeAgent, reasonOf } from "./tls.js";
import { tokenHeaders } from "./token.js";

/** Why a stream broke, or could not be opened. */
export interface Loss {
  readonly reason: string;
  /** A server responded, but not with a stream of events. */
  readonly isResponse: boolean;
}

interface EventFollowerHost {
  onOpen(): void;
  onEvent(name: string, data: unknown): void;
  /** The stream broke or could not be opened. The follower tries again by itself. */
  onLost(loss: Loss): void;
}

/** Longer than two heartbeats of a node: its machine, or the network, is gone. */
const SILENCE_MS_MAX = 35_000;
const BACKOFF = { backoffMs: 250, backoffMsMax: 4000 };
const EVENT_CHARACTERS_MAX = 4 * 1024 * 1024;
const REFUSAL_CHARACTERS_MAX = 16_384;

/** Keeps a stream of one node's events open. After a break it connects again, less and less often while that fails. */
export class EventFollower {
  private sent: ClientRequest | undefined;
  private retry: NodeJS.Timeout | undefined;
  private retries = 0;
  private isStopped = false;

  constructor(
    private readonly target: Target,
    private readonly host: EventFollowerHost,
  ) {}

  /** Opens the stream, and opens it again after each break until `stop`. */
  start(): void {
    let isLost = false;
    const lose = (loss: Loss) => {
      if (isLost || this.isStopped) return;
      isLost = true;
      sent.destroy();
      this.host.onLost(loss);
      this.retryLater();
    };
    const { url, expected } = this.target;
    const headers = { ...tokenHeaders(url), ...expected?.headers };
    const sent = requestFor(url)(`${url}/v1/events`, { agent: nodeAgent(url), timeout: SILENCE_MS_MAX, headers });
    sent.on("timeout", () => lose({ reason: "silent", isResponse: false }));
    sent.on("error", (error: NodeJS.ErrnoException) => lose({ reason: reasonOf(error), isResponse: false }));
    sent.on("response", (response) => {
      if (isStream(response)) this.read(response, lose);
      else if (response.statusCode === EXPECTATION_FAILED && expected !== undefined) {
        const onOther = (error: Error) => lose({ reason: otherClusterReason(error), isResponse: true });
        expected.confirm(url).then(() => readRefusal(response, lose), onOther);
      } else readRefusal(response, lose);
    });
    sent.end();
    this.sent = sent;
  }

  stop(): void {
    this.isStopped = true;
    clearTimeout(this.retry);
    this.sent?.destroy();
  }

  private read(response: IncomingMessage, lose: (loss: Loss) => void): void {
    this.retries = 0;
    this.host.onOpen();
    const parser = new EventParser((name, data) => {
      const event = parsed(data);
      if (event === undefined) lose({ reason: "its events are not JSON", isResponse: true });
      else if (!this.isStopped) this.host.onEvent(name, event);
    });
    response.setEncoding("utf8").on("data", (text: string) => {
      parser.push(text);
      if (parser.pending > EVENT_CHARACTERS_MAX) lose({ reason: "its event has no end", isResponse: true });
    });
    const onEnd = () => lose({ reason: "hung up", isResponse: false });
    response.on("error", onEnd).on("close", onEnd);
  }

  /** Half of the wait is random, so that many followers do not come back at the same moment. */
  private retryLater(): void {
    const waitMs = equalJitterMs(this.retries++, BACKOFF, Math.random());
    this.retry = setTimeout(() => this.start(), waitMs);
  }
}

function isStream({ statusCode, headers }: IncomingMessage): boolean {
  return statusCode === 200 && String(headers["content-type"]).startsWith("text/event-stream");
}

function otherClusterReason(error: Error): string {
  return error instanceof OtherCluster ? `it belongs to the cluster ${error.found}` : error.message;
}

/** Why there is no stream: the node's own reason if it gives one. */
function readRefusal(response: IncomingMessage, lose: (loss: Loss) => void): void {
  let body = "";
  response.setEncoding("utf8").on("data", (text: string) => {
    if (body.length < REFUSAL_CHARACTERS_MAX) body += text;
  });
  response.on("close", () => {
    const { code, detail } = parsedProblem(Buffer.from(body));
    const { statusCode: status = 0 } = response;
    const reason = code === undefined ? `status ${status} and no events` : `${code}: ${detail}`;
    lose({ reason, isResponse: code !== undefined || mayBeForCaller(status) });
  });
}

function parsed(text: string): object | undefined {
  const value = tryParseJson(text);
  return typeof value === "object" && value !== null ? value : undefined;
}
