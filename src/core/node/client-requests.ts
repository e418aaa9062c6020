/**
 * Takes the requests of clients into the core. Each request gets the stored names of its buckets (which change after a
 * drop: stored-names.ts), begins in a turn (core/turn.ts), and counts as running until it has an outcome. `done` is
 * called after the turn that produces the outcome.
 */

import { writeWithTicket } from "../agreement/tickets/write-with-ticket.js";
import type { ReadOutcome, ReadRequest, WriteOutcome, WriteRequest } from "../coordinator/coordinator.js";
import { keyNameOf } from "../coordinator/hot-keys.js";
import { isLevelOne, readOwnReplica } from "../coordinator/read.js";
import { isFinal, readInSession, writeInSession } from "../coordinator/sessions.js";
import { write } from "../coordinator/write.js";
import type { Ring } from "../ring/ring.js";
import type { Turn } from "../turn.js";
import type { RunningRequests } from "./drain.js";
import type { EarlyRequests } from "./early-requests.js";
import { type Begin, READ, type RequestKind, WRITE } from "./request-kinds.js";
import { withStoredName } from "./stored-names.js";
import type { NodeDeps } from "./wiring.js";

type BeginWrite = Begin<WriteRequest, WriteOutcome>;

export class ClientRequests {
  constructor(
    private readonly turn: Turn,
    private readonly ring: Ring,
    private readonly deps: Pick<NodeDeps, "buckets" | "coordinators" | "agreement">,
    private readonly early: EarlyRequests,
    private readonly running: RunningRequests,
  ) {}

  read(request: ReadRequest, done: (outcome: ReadOutcome) => void): void {
    const outcome = this.readLocally(request);
    if (outcome !== undefined) return done(outcome);

    const { single, coalescedReads, batched } = this.deps.coordinators;
    const read: Begin<ReadRequest, ReadOutcome> = (begun, answer) => coalescedReads.read(begun, answer);
    const begin = this.prepare(READ, request, (begun, answer) => readInSession(single, begun, answer, read), done);
    if (batched.takesRead(withStoredName(this.ring.topology.drops, request))) batched.add(begin);
    else this.turn.run(begin);
  }

  /**
   * Most reads at ONE come to a replica of their key, and end here. So does QUORUM with a single replica. Returns
   * undefined if the read needs the full path.
   */
  private readLocally(request: ReadRequest): ReadOutcome | undefined {
    const { ring } = this;
    const { single, ownResponse, hotKeys } = this.deps.coordinators;
    const { bucket, key, level, checkedAtVersion = ring.topologyVersion } = request;
    const isRebalancing = ring.topology.new !== undefined;
    const hasTopologyChanged = checkedAtVersion !== ring.topologyVersion;
    const mayBeCached = single.limits.hotKeyCacheMs > 0;
    if (!this.early.isOver || isRebalancing || hasTopologyChanged || mayBeCached) return undefined;

    const stored = withStoredName(ring.topology.drops, request);
    const isQuorumOfOne = level === "QUORUM" && ring.replicasOf(ring.placementOf(stored.bucket), 0).length === 1;
    if (!isLevelOne(level) && !isQuorumOfOne) return undefined;

    const outcome = this.turn.run(() => readOwnReplica(single, stored, ownResponse));
    if (outcome === undefined || !isFinal(single, stored, outcome)) return undefined;
    hotKeys.record(keyNameOf(bucket, key), "read");
    return outcome;
  }

  write(request: WriteRequest, done: (outcome: WriteOutcome) => void): void {
    const { single, increments, hotKeys, batched } = this.deps.coordinators;
    hotKeys.record(keyNameOf(request.bucket, request.key), "write");

    if (request.caller !== undefined) {
      const { tickets } = this.deps.agreement;
      this.serve(WRITE, request, (begun, answer) => writeWithTicket(single, tickets, begun, answer), done);
    } else if (batched.takesWrite(withStoredName(this.ring.topology.drops, request))) {
      const begin = this.inSession(request, (begun, answer) => write(batched.deps, begun, answer));
      batched.add(this.prepare(WRITE, request, begin, done));
    } else {
      // An increment that must follow a state cannot share the write of others.
      const begin = this.inSession(request, (begun, answer) => {
        if (begun.follows !== undefined || !increments.take(begun, answer, single)) write(single, begun, answer);
      });
      this.serve(WRITE, request, begin, done);
    }
  }

  private inSession({ seen }: WriteRequest, begin: BeginWrite): BeginWrite {
    if (seen === undefined) return begin;
    return (begun, answer) => writeInSession(this.deps.coordinators.single, begun, seen, begin, answer);
  }

  /** Begins a request now, but after the batched requests, so that writes reach their replicas in order. */
  serve<Asked, Outcome>(
    kind: RequestKind<Asked, Outcome>,
    asked: Asked,
    begin: Begin<Asked, Outcome>,
    done: (outcome: Outcome) => void,
  ): void {
    const beginOwn = this.prepare(kind, asked, begin, done);
    this.beginBatched();
    this.turn.run(beginOwn);
  }

  /** Begins the batched requests in a turn of their own, at whose end their messages leave. */
  beginBatched(): void {
    const { batched } = this.deps.coordinators;
    if (!batched.isEmpty) this.turn.run(() => batched.beginAll());
  }

  /** Counts a request as running, and returns the function that begins the request within a turn. */
  private prepare<Asked, Outcome>(
    kind: RequestKind<Asked, Outcome>,
    asked: Asked,
    begin: Begin<Asked, Outcome>,
    done: (outcome: Outcome) => void,
  ): () => void {
    const { turn, ring, early, running } = this;
    const { buckets } = this.deps;
    const { drops } = ring.topology;
    const request = drops === undefined ? asked : kind.withStoredNames(drops, asked);

    const number = running.begin();
    const answer = (result: Outcome) => {
      const { topology } = ring;
      const outcome = topology.drops === drops ? result : kind.unlessDropped(topology, request, result);
      running.end(number);
      turn.answer(() => done(outcome));
    };

    return () => {
      if (early.isOver) kind.beginIfCurrent(buckets, request, begin, answer);
      else early.add(kind, request, (begun) => kind.beginIfCurrent(buckets, begun, begin, answer));
    };
  }
}
