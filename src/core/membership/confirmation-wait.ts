/**
 * The peers' requests for records that arrive before any peer has confirmed this store (`Incarnation.mayBeOldCopy`).
 *
 * A store that was rolled back looks like one that has merely restarted, so it must not count toward a level that needs
 * a peer. A replica does not know the level of a request. But a peer that asks can be asked in return, so its request
 * waits for that one round trip, and no restart makes it fail. If the store then turns out to be an old copy, it responds
 * as one that is rebuilding.
 *
 * The node's own coordinators keep the same rule by asking no peer until then (core/node/replica-view.ts).
 */

import type { Cancel, Clock, NodeId } from "../ports.js";

type OnDone = (refusal?: "not-ready") => void;

interface Waiting {
  readonly from: NodeId;
  readonly onDone: OnDone;
  readonly cancel: Cancel;
}

export class ConfirmationWait {
  private readonly waiting = new Set<Waiting>();

  constructor(
    private readonly clock: Clock,
    private readonly waitMsMax: number,
    private readonly ping: (node: NodeId) => void,
  ) {}

  /** Calls `onDone` once: when the store is confirmed, or with a refusal if that takes too long. */
  add(from: NodeId, onDone: OnDone): void {
    // The pings since the start may all have been sent before there was a connection.
    if (!this.waiting.values().some((request) => request.from === from)) this.ping(from);

    const request: Waiting = {
      from,
      onDone,
      cancel: this.clock.after(this.waitMsMax, () => this.end(request, "not-ready")),
    };
    this.waiting.add(request);
  }

  onConfirmed(): void {
    for (const request of this.waiting) this.end(request);
  }

  stop(): void {
    for (const request of this.waiting) this.end(request, "not-ready");
  }

  private end(request: Waiting, refusal?: "not-ready"): void {
    this.waiting.delete(request);
    request.cancel();
    request.onDone(refusal);
  }
}
