/**
 * One stream of published messages from one node: `GET /v1/subscribe`, and the requests that change its channels.
 */

import type { ClientRequest, IncomingMessage } from "node:http";
import { NO_BYTES } from "../../util/bytes.js";
import { EventParser } from "../../util/event-parser.js";
import type { Endpoint } from "../connection/endpoint.js";
import type { HttpOutcome, ReceivedResponse } from "../connection/messages.js";
import { OTHER_CLUSTER, ordinaryResponse } from "../connection/messages.js";
import { errorOf, type MurmurError } from "../errors.js";
import { failureOf } from "../requests/attempt-failure.js";
import { parsedResponse } from "../requests/cluster-call.js";
import type { ClientDeps } from "../shared.js";

export interface Received {
  readonly channel: string;
  /** The pattern that has matched; undefined: the channel was subscribed to by its name. */
  readonly pattern?: string;
  readonly text?: string;
  readonly base64?: string;
}

interface StreamListener {
  onOpen(): void;
  onMessage(message: Received): void;
  onGap(): void;
  /** The node reaches few others, so it misses messages. */
  onCutOff(): void;
  /** Called once, unless the stream is closed before. */
  onEnd(error: MurmurError): void;
}

/** A node that is silent for so many heartbeats is given up. */
const HEARTBEATS_MISSED_MAX = 3;
/** The share of a call's time that a node has to open a stream, so that there is time for another node. */
const OPENING_SHARE = 0.5;

export class Stream {
  /** Undefined until the node has said hello. */
  id: string | undefined;
  /** The `#` hides the token in its headers from `inspect`. */
  readonly #request: ClientRequest;
  private isOver = false;
  private readonly parser = new EventParser((event, json) => this.onEvent(event, json));
  private hasHeard = false;
  private cancelWatch = () => {};

  /** Throws what the caller's function for the token throws. */
  constructor(
    private readonly deps: ClientDeps,
    readonly endpoint: Endpoint,
    private readonly listener: StreamListener,
  ) {
    this.#request = endpoint.openStream("/v1/subscribe");
    this.#request.on("response", (response) => this.onResponse(response));
    this.#request.on("error", (error: NodeJS.ErrnoException) => this.onBroken(error.code ?? error.message));
    this.watch(deps.timeoutMs * OPENING_SHARE);
  }

  /** Adds or removes the channel or pattern of this query. `done` comes once, unless the stream ends first. */
  change(method: "PUT" | "DELETE", query: string, done: (error?: MurmurError) => void): void {
    const { endpoint, deps } = this;
    const onOutcome = (outcome: HttpOutcome) => {
      cancel();
      if (this.isOver) return;
      if (outcome.kind === "response" && outcome.status < 300) {
        if ("stream" in (parsedResponse(outcome.body) ?? {})) return done();
        endpoint.markDown();
      }
      const failure = failureOf(outcome, false, endpoint.url);
      const error = errorOf(failure);
      // A proxy may refuse a channel too. If it speaks for a dead node, the stream ends by itself.
      const isRefused = failure.status === 400 || failure.status === 403;
      // After any other failure nobody knows which channels the stream has.
      if (isRefused || error.code === "overloaded") done(error);
      else this.end(error);
    };
    const cancel = deps.world.afterIdle(deps.limits.probeTimeoutMs, () => this.onBroken("a change is not answered"));
    const path = `/v1/subscribe/${this.id}?${query}`;
    try {
      endpoint.sendBulk({ method, path, headers: ["Content-Length", "0"], body: undefined }, onOutcome);
    } catch (error) {
      cancel();
      this.onBroken(String(error));
    }
  }

  close(): void {
    this.isOver = true;
    this.cancelWatch();
    this.#request.destroy();
  }

  private onResponse(response: IncomingMessage): void {
    const { statusCode: status = 0 } = response;
    response.on("error", (error: NodeJS.ErrnoException) => this.onBroken(error.code ?? error.message));
    if (status === 200) response.setEncoding("utf8").on("data", (text: string) => this.onText(text));
    else response.once("data", (body) => this.onNoStream(ordinaryResponse(status, response.headers, body)));
    response.on("end", () => {
      if (this.id === undefined) this.onNoStream(ordinaryResponse(status, response.headers, NO_BYTES));
      else this.onBroken("the stream has ended");
    });
  }

  private onNoStream(response: ReceivedResponse): void {
    if (this.isOver) return;
    const { endpoint } = this;
    if (response.status === OTHER_CLUSTER) this.deps.knownNodes.ownCluster.onRefused(endpoint);
    else if (response.status < 300) endpoint.markDown();
    else endpoint.recordEnding(response);
    this.end(errorOf(failureOf(response, false, endpoint.url)));
  }

  private onText(text: string): void {
    this.hasHeard = true;
    this.parser.push(text);
    if (this.parser.pending > this.deps.limits.answerBytesMax) this.onBroken("a message is too long (answerBytesMax)");
  }

  private onEvent(event: string, json: string): void {
    if (this.isOver) return;
    let data: Received & { stream: string; heartbeatMs: number; cutOff: boolean; code: string; detail: string };
    try {
      data = { ...JSON.parse(json) };
    } catch {
      return this.onBroken("an event is not JSON");
    }
    const { listener } = this;
    if (event === "message") listener.onMessage(data);
    else if (event === "gap") listener.onGap();
    else if (event === "heartbeat" && data.cutOff) listener.onCutOff();
    else if (event === "bye") this.end(errorOf({ code: data.code, detail: data.detail, node: this.endpoint.url }));
    else if (event === "hello") {
      this.id = data.stream;
      this.watch(HEARTBEATS_MISSED_MAX * data.heartbeatMs);
      listener.onOpen();
    }
  }

  /** Ends the stream when nothing comes for a whole interval. What has arrived is read first: this process may be late. */
  private watch(intervalMs: number): void {
    const { world } = this.deps;
    const check = () => {
      if (this.isOver) return;
      if (this.hasHeard) this.watch(intervalMs);
      else this.onBroken(`silence for ${intervalMs} ms`);
    };
    this.cancelWatch();
    this.hasHeard = false;
    this.cancelWatch = world.afterIdle(intervalMs, () => world.soon(check));
  }

  private onBroken(reason: string): void {
    this.end(errorOf(failureOf({ kind: "broken", wasSent: false, reason }, false, this.endpoint.url)));
  }

  private end(error: MurmurError): void {
    if (this.isOver) return;
    this.close();
    this.listener.onEnd(error);
  }
}
