/** A simulated cluster whose bucket `users` is converted, and whose messages a test can hold back. */
import assert from "node:assert/strict";
import type { ConvertCommand } from "../../../src/core/cluster-log/conversion.js";
import type { ReadRequest, WriteOutcome, WriteRequest } from "../../../src/core/coordinator/requests.js";
import { EMPTY_CONTEXT } from "../../../src/core/crdt/causal-context.js";
import type { View } from "../../../src/core/crdt/lattice.js";
import type { NodeDeps } from "../../../src/core/node/wiring.js";
import type { NodeId } from "../../../src/core/ports.js";
import type { Message } from "../../../src/core/rpc/messages.js";
import type { Turn } from "../../../src/core/turn.js";
import { putOf, requestFor, textIn } from "../../../src/sim/agreed/load.js";
import { SimCluster, type SimClusterOptions } from "../../../src/sim/sim-cluster.js";
import { messageIn } from "../coordinator/datacenter-cluster.js";
import { clusterLogOf, propose, stateOf } from "./logged-cluster.js";

export const USERS = "users";
export const DELETE = { op: { kind: "delete" } } as const;

export function keyOf(key: string): ReadRequest {
  return { ...requestFor(key), bucket: USERS };
}

export function writeOf(key: string, value: string, more: Partial<WriteRequest> = {}): WriteRequest {
  return { ...keyOf(key), op: putOf(value), context: EMPTY_CONTEXT, ...more };
}

export class ConvertingCluster extends SimCluster {
  /** The frames for which this is true are lost. */
  loses: (from: NodeId, to: NodeId, message: Message) => boolean = () => false;

  constructor(options: Partial<SimClusterOptions> = {}) {
    super({ seed: 1, hasLog: true, buckets: { [USERS]: {} }, ...options });
    const { network } = this;
    const depart = network.depart.bind(network);
    network.depart = (from, to, frames) => {
      const kept = frames.filter((frame) => !this.loses(from.node, to, messageIn({ frame }).message));
      if (kept.length > 0) depart(from, to, kept);
    };
    this.startAll();
    this.runUntil(() => this.members.every((id) => clusterLogOf(this, id).voters.length >= 3));
  }

  get running(): NodeId[] {
    return this.ids.filter((id) => this.runs(id));
  }

  depsOf(id: NodeId): NodeDeps {
    return (this.member(id) as unknown as { deps: NodeDeps }).deps;
  }

  inTurn(id: NodeId, work: () => void): void {
    (this.member(id) as unknown as { turn: Turn }).turn.run(work);
  }

  phaseAt(id: NodeId): string {
    const { ring, config } = this.member(id);
    return ring.topology.conversion?.phase ?? (config.buckets.get(USERS)?.isAgreed ? "agreed" : "plain");
  }

  get command(): ConvertCommand {
    const bucket = stateOf(this, "n1").buckets.get(USERS) ?? assert.fail();
    return { kind: "convert", to: "prepare", name: USERS, bucket };
  }

  begin(absent?: readonly NodeId[]): void {
    assert.deepEqual(propose(this, "n1", { ...this.command, ...(absent && { absent }) }), { kind: "done" });
  }

  /** Runs until all nodes are in this phase, and fails if that does not happen. */
  reach(phase: string, withinMs = 10_000): void {
    const phases = () => [...new Set(this.running.map((id) => this.phaseAt(id)))].join();
    for (let ms = 0; ms < withinMs && phases() !== phase; ms++) this.run(1);
    assert.equal(phases(), phase);
  }

  convert(withinMs?: number): void {
    this.begin();
    this.reach("agreed", withinMs);
  }

  /** Why the last conversion was given up. */
  get reason(): string {
    const { history } = stateOf(this, this.running[0] as NodeId);
    const decisions = history.flatMap((entry) => ("decision" in entry ? entry.decision : []));
    return decisions.flatMap((each) => (each.kind === "convert" && each.to === "abandon" ? each.reason : [])).join();
  }

  put(key: string, value: string, more: Partial<WriteRequest> = {}, at = "n1"): WriteOutcome & { ok: true } {
    const outcome = this.write(at, writeOf(key, value, more));
    assert.ok(outcome.ok, outcome.ok ? "" : outcome.failure.detail);
    return outcome;
  }

  /** Begins a write. The list gets its outcome. */
  beginWrite(request: WriteRequest, at = "n1"): WriteOutcome[] {
    const outcomes: WriteOutcome[] = [];
    this.member(at).write(request, (outcome) => outcomes.push(outcome));
    return outcomes;
  }

  view(key: string, at = "n1"): View {
    const outcome = this.read(at, keyOf(key));
    assert.ok(outcome.ok, outcome.ok ? "" : outcome.failure.detail);
    return outcome.view;
  }

  get(key: string, at = "n1"): string {
    return textIn(this.view(key, at));
  }

  /** Runs the conversion into its last phase, where it stays while syncs are lost. */
  holdInSettle(): void {
    this.begin();
    this.loses = (from, _to, { kind }) => kind === "sync-shared" && this.phaseAt(from) === "settle";
    this.reach("settle");
  }
}
