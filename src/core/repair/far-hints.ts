/**
 * Delivers large hints to another datacenter without sending each to every replica there.
 *
 * Such a hint is first *offered* by its digest. If the target or one of its neighbours has that very state, the target
 * merges it as if the hint had come. Otherwise the hint is sent. But during a catch-up (catch-up.ts) only a gateway gets it
 * at once. For the other replicas it is put off for as long as their hints make progress, and is then offered again.
 */

import { lastingCopy } from "../../util/bytes.js";
import type { Limits } from "../config/limits.js";
import type { ClusterVersion } from "../membership/cluster-version.js";
import type { Clock, NodeId } from "../ports.js";
import type { Replica } from "../replica/replica.js";
import { partitionIn, placementIn, recordDigest } from "../replica/storage-keys.js";
import type { Ring } from "../ring/ring.js";
import type { Entry, MergeResult, MessageOf } from "../rpc/messages.js";
import type { Rpc } from "../rpc/rpc.js";
import type { CatchUp } from "./catch-up.js";

interface FarHintsDeps {
  readonly clock: Pick<Clock, "nowMs">;
  readonly limits: Pick<Limits, "hintRetryMs" | "syncDeadlineMs">;
  readonly rpc: Pick<Rpc, "call">;
  readonly ring: Pick<Ring, "self" | "datacenterOf" | "partitions">;
  readonly clusterVersion: Pick<ClusterVersion, "has">;
  readonly catchUp: Pick<CatchUp, "isBehindGateway" | "msSinceReturnOf">;
  readonly largeBytesMin: number;
}

/** The result of each hint, or undefined for one that is put off. The list is empty if the target has not responded. */
export type HintResults = readonly (MergeResult | undefined)[];

/** Hints are put off until none has arrived for so many times `hintRetryMs`. */
const PATIENCE_RETRIES = 3;

export class FarHints {
  /** When a large hint has last reached each target without a needless crossing. */
  private readonly progressAtMs = new Map<NodeId, number>();

  constructor(private readonly deps: FarHintsDeps) {}

  /** Delivers hints to any target. Those for this datacenter, and small ones, are simply sent. */
  deliver(target: NodeId, entries: readonly Entry[], done: (results: HintResults) => void): void {
    const { ring, rpc, limits, clock, clusterVersion, largeBytesMin } = this.deps;
    const mayOffer = ring.datacenterOf(target) !== ring.datacenterOf(ring.self) && clusterVersion.has(13);
    const large = mayOffer ? entries.filter(({ state }) => state.length >= largeBytesMin) : [];
    if (large.length === 0) return this.send(target, entries, done);

    const offers = large.map(({ storageKey, state, createdAtUs }) => {
      return { storageKey, digest: lastingCopy(recordDigest(storageKey, state)), createdAtUs };
    });
    rpc.call(target, { kind: "offer-hints", offers }, limits.syncDeadlineMs, (reply) => {
      if (reply?.kind !== "offer-hints-reply" || reply.results.length !== large.length) return done([]);
      const results = new Map(large.map((entry, index) => [entry, reply.results[index]]));
      const lacking = large.filter((entry) => results.get(entry) === undefined);
      const forGateway = lacking.filter((entry) => this.isForGateway(target, entry));
      if (forGateway.length < large.length) this.progressAtMs.set(target, clock.nowMs());

      const putOff = new Set(this.isPatientWith(target) ? forGateway : []);
      const rest = entries.filter((entry) => results.get(entry) === undefined && !putOff.has(entry));
      this.send(target, rest, (sent) => {
        for (const [index, entry] of rest.entries()) results.set(entry, sent[index]);
        done(sent.length === rest.length ? entries.map((entry) => results.get(entry)) : []);
      });
    });
  }

  private isForGateway(target: NodeId, { storageKey }: Entry): boolean {
    const { catchUp, ring } = this.deps;
    return catchUp.isBehindGateway(target, placementIn(storageKey), partitionIn(storageKey, ring.partitions));
  }

  private isPatientWith(target: NodeId): boolean {
    const { clock, limits, catchUp } = this.deps;
    const sinceProgressMs = clock.nowMs() - (this.progressAtMs.get(target) ?? Number.NEGATIVE_INFINITY);
    return Math.min(sinceProgressMs, catchUp.msSinceReturnOf(target)) < PATIENCE_RETRIES * limits.hintRetryMs;
  }

  private send(target: NodeId, entries: readonly Entry[], done: (results: HintResults) => void): void {
    if (entries.length === 0) return done([]);
    this.deps.rpc.call(target, { kind: "merge", cause: "hint", entries }, this.deps.limits.syncDeadlineMs, (reply) =>
      done(reply?.kind === "merge-reply" && reply.results.length === entries.length ? reply.results : []),
    );
  }
}

/** The target's side. `states` has the offered states that were found in its datacenter. */
export function takeOfferedHints(
  replica: Pick<Replica, "merge">,
  { offers }: MessageOf<"offer-hints">,
  states: readonly (Uint8Array | undefined)[],
  reply: (reply: MessageOf<"offer-hints-reply">) => void,
): void {
  const entries = offers.flatMap(({ storageKey, createdAtUs }, index) => {
    const state = states[index];
    return state === undefined ? [] : { storageKey, state, createdAtUs };
  });
  replica.merge("hint", entries, (merged) =>
    reply({ kind: "offer-hints-reply", results: states.map((state) => state && merged.shift()) }),
  );
}
