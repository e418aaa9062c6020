/**
 * Collects the requests of Redis commands until the event loop has read all sockets. The node's own `RequestBatcher` is
 * not enough for a pipeline: it sends each update and each request for an agreed key in messages of its own.
 *
 * A batch ends with its slowest item, and a large one waits in the request queue. So the keys of pipelines share no batch
 * with lone commands, and a large value goes alone. A connection's order is kept before this point (key-queue.ts).
 */

import type { ReadRequest, WriteRequest } from "../../core/coordinator/requests.js";
import { isLarge } from "../../core/queue/queue-rule.js";
import type { Requester } from "../../core/queue/request-queue.js";
import type { Edge } from "../edge/edge.js";
import type { Target } from "./keyspace.js";

interface Item<Request, Outcome> {
  readonly target: Target;
  readonly request: Request;
  readonly done: (outcome: Outcome) => void;
}

/** The lone commands of many connections stay small, however many share a batch. */
const GATHERED: Requester = { size: "small", onWaited() {} };

export class Batcher<Request extends ReadRequest | WriteRequest, Outcome> {
  private waiting: Item<Request, Outcome>[] = [];

  constructor(
    private readonly edge: Pick<Edge, "node" | "batchItemsMax">,
    private readonly one: (request: Request, done: (outcome: Outcome) => void, requester: Requester) => void,
    private readonly many: (
      requests: Request[],
      done: (outcomes: readonly Outcome[]) => void,
      requester: Requester,
    ) => void,
  ) {}

  add(target: Target, request: Request, done: (outcome: Outcome) => void): void {
    if (this.waiting.length === 0) setImmediate(() => this.release());
    this.waiting.push({ target, request, done });
  }

  private release(): void {
    const { waiting } = this;
    this.waiting = [];
    const lone: Item<Request, Outcome>[] = [];
    const bulk: Item<Request, Outcome>[] = [];
    const large: Item<Request, Outcome>[] = [];
    for (const item of waiting) {
      if (this.edge.node.isLarge(item.request)) large.push(item);
      else if (isLarge(item.target.keysUnderWay?.() ?? 1) && !isConditional(item.request)) bulk.push(item);
      else lone.push(item);
    }

    while (lone.length > 0) this.send(lone.splice(0, this.edge.batchItemsMax), GATHERED);
    while (bulk.length > 0) this.send(bulk.splice(0, this.edge.batchItemsMax));
    for (const item of large) this.send([item]);
  }

  private send(items: readonly Item<Request, Outcome>[], requester: Requester = requesterOf(items)): void {
    const [first] = items;
    if (first !== undefined && items.length === 1) return this.one(first.request, first.done, requester);
    const onOutcomes = (outcomes: readonly Outcome[]) => {
      for (const [index, { done }] of items.entries()) done(outcomes[index] as Outcome);
    };
    this.many(
      items.map(({ request }) => request),
      onOutcomes,
      requester,
    );
  }
}

/** Such a write follows a read, or takes a lock, and must not wait behind bulk work. */
function isConditional(request: ReadRequest | WriteRequest): boolean {
  return "condition" in request && request.condition !== undefined;
}

/** The wait is noted for the log of slow requests. */
function requesterOf(items: readonly { readonly target: Target }[]): Requester {
  return {
    isPipeline: items.length > 1,
    onWaited(waitedMs) {
      for (const { target } of items) target.queuedMs += waitedMs;
    },
  };
}
