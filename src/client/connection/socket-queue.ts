/**
 * The requests that wait for one of the connections of an agent.
 *
 * The agent has a queue too, but a request in it has its headers already. One that waits here can tell its node how much
 * of its timeout is gone, so that the node does not begin work whose response would come too late.
 */

import { callersContext } from "../time/callers-context.js";
import { HeldRequest } from "./held-request.js";
import { type HttpOutcome, type HttpRequest, type Sent, waitedSince } from "./messages.js";

/** Sends a request with these further headers. It calls `onOver` once, when it has ended or was given up. */
type Send = (headers: readonly string[], onOver: () => void) => Sent;

const NO_HEADERS: readonly string[] = [];

export class SocketQueue {
  private underWay = 0;
  readonly #held: HeldRequest[] = [];

  constructor(private readonly socketsMax: number) {}

  add(question: HttpRequest, send: Send, done: (outcome: HttpOutcome) => void): Sent {
    if (this.underWay < this.socketsMax) return this.begin(send, NO_HEADERS);
    const sinceMs = performance.now();
    const inContext = callersContext();
    const held = new HeldRequest(() => inContext(() => this.begin(send, waitedSince(sinceMs, question))), done);
    this.#held.push(held);
    return held;
  }

  private begin(send: Send, headers: readonly string[]): Sent {
    const sent = send(headers, this.onOver);
    this.underWay++;
    return sent;
  }

  private readonly onOver = (): void => {
    this.underWay--;
    while (this.underWay < this.socketsMax && this.#held.length > 0) this.#held.shift()?.release();
  };
}
