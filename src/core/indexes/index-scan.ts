/**
 * One round of a query (find.ts): asks the nodes for a page of their entries, and joins the pages.
 *
 * An index is not ordered by partition, so the round needs its level in every partition. Partitions with the same
 * replicas are planned together. If all have the same replicas, the round asks and hedges as a read does. Otherwise it
 * asks all replicas in the nearest datacenters that suffice, and goes on as soon as every partition has its responses, so
 * that a slow node delays nothing. The other datacenters are asked if a replica is late or fails.
 */

import { bytesToMapKey, compareBytes, equalBytes, hasBit } from "../../util/bytes.js";
import type { CoordinatorDeps } from "../coordinator/deps.js";
import { hereOf, locateRecord } from "../coordinator/locate.js";
import { type Group, type Plan, planFor, type ReplicaNode } from "../coordinator/quorum.js";
import { QuorumRequest } from "../coordinator/quorum-request.js";
import {
  type Failed,
  type FailureKind,
  failureBeforeSending,
  type ReadRequest,
  type RestartOptions,
} from "../coordinator/requests.js";
import type { NodeId } from "../ports.js";
import { partitionIn, partitionTokens, positionAt } from "../replica/storage-keys.js";
import type { Layout } from "../ring/layout.js";
import type { IndexPage } from "../rpc/index-messages.js";
import type { MessageOf, Refused } from "../rpc/messages.js";
import { type KeptIndex, storageKeyOfPlace } from "./index-entries.js";

export interface IndexScanDeps extends CoordinatorDeps {
  readonly ring: CoordinatorDeps["ring"] & { readonly layout: Layout };
}

export interface IndexScanRequest
  extends Pick<ReadRequest, "level" | "timeoutMs" | "hedge" | "restarts" | "allowance"> {
  readonly index: KeptIndex;
  /** The round looks at the places with `from` <= place < `to`. */
  readonly from: Uint8Array;
  readonly to: Uint8Array;
  readonly isReverse: boolean;
  /** How many candidates are wanted. */
  readonly sought: number;
}

/** An entry that a node has. */
export interface Candidate {
  readonly place: Uint8Array;
  readonly storageKey: Uint8Array;
  /**
   * The record's state if as many ready replicas as the level needs have sent the same one: a read would return it too.
   */
  readonly state: Uint8Array | undefined;
}

export interface JoinedEntries {
  readonly ok: true;
  /** The candidates in the order of the query. */
  readonly candidates: readonly Candidate[];
  /** The last place up to which all pages reach, or undefined if they all reach the end. */
  readonly last: Uint8Array | undefined;
  /** The largest number of entries that one node has looked at. */
  readonly entriesSeen: number;
}

/** Partitions that have the same replicas. */
interface ReplicaSet {
  readonly partitions: number[];
  /** A position in each of the partitions. */
  readonly positions: Uint8Array[];
}

interface ReplicaSets {
  readonly all: readonly ReplicaSet[];
  /** The index in `all` of each partition's set. */
  readonly setOf: readonly number[];
}

/** The sets of each placement, by its table of replicas in a layout. */
const REPLICA_SETS = new WeakMap<object, ReplicaSets>();

function replicaSetsOf({ ring }: IndexScanDeps, placement: number): ReplicaSets {
  const table = ring.layout.owners[placement] ?? [];
  const known = REPLICA_SETS.get(table);
  if (known !== undefined) return known;
  const all: ReplicaSet[] = [];
  const numbers = new Map<string, number>();
  const setOf = table.map((replicas, partition) => {
    const name = JSON.stringify(replicas.toSorted());
    const number = numbers.getOrInsertComputed(name, () => all.push({ partitions: [], positions: [] }) - 1);
    all[number]?.partitions.push(partition);
    all[number]?.positions.push(positionAt(placement, partitionTokens(ring.partitions, partition).from, ""));
    return number;
  });
  REPLICA_SETS.set(table, { all, setOf });
  return { all, setOf };
}

/** A node is asked for at most twice its share of the candidates, and this number more. */
const SPARE_HITS = 8;

/** Runs one round; `done` is called exactly once. */
export function scanIndex(
  deps: IndexScanDeps,
  request: IndexScanRequest,
  done: (outcome: JoinedEntries | Failed) => void,
): void {
  const { index, from, to, isReverse, sought, level } = request;
  const placement = deps.ring.placementOf(index.bucket);
  const sets = replicaSetsOf(deps, placement);
  const here = hereOf(deps);
  // The partitions of a set prefer different replicas. Rotating among them spreads the queries.
  const rotation = Math.floor(deps.clock.nowMs());
  const plans: Plan[] = [];
  for (const { positions } of sets.all) {
    const plan = planFor(
      level,
      locateRecord(deps, positions[rotation % positions.length] as Uint8Array).replicas,
      here,
    );
    if (!plan.ok) return done({ ok: false, failure: failureBeforeSending(plan.kind, level, plan.detail, plan) });
    plans.push(plan);
  }
  const [first] = plans as [Plan];
  const plan = plans.length === 1 ? first : planForAll(plans);
  const share = plans.length === 1 ? 1 : first.alive / (plan.groups[0] as Group).replicas.length;
  const hitsMax = Math.min(sought, Math.ceil(2 * sought * share) + SPARE_HITS);
  // Replicas leave out what has expired by this time.
  const nowMs = deps.entryAges.isClockOff ? 0 : Math.floor(deps.hybridClock.nowMs());
  const { bucket, number } = index;
  const question = {
    kind: "find",
    bucket,
    index: number,
    from,
    to,
    isReverse,
    hitsMax,
    nowMs,
    step: deps.ring.topologyVersion,
  } as const;
  new IndexScan(deps, request, plan, question, done, { placement, sets, plans }).begin();
}

/** The plan that has all replicas that seem alive and count in any of these plans. Only needless distance makes spares. */
function planForAll(plans: readonly Plan[]): Plan {
  const asked = new Map<NodeId, ReplicaNode>();
  const farther = new Map<NodeId, ReplicaNode>();
  let largest = plans[0] as Plan;
  for (const plan of plans) {
    for (const { replicas, needed } of plan.groups) {
      const reachMs = Math.max(...replicas.slice(0, needed).map(({ distanceMs = 0 }) => distanceMs));
      for (const replica of replicas)
        if (replica.alive) ((replica.distanceMs ?? 0) > reachMs ? farther : asked).set(replica.node, replica);
    }
    if (plan.required > largest.required) largest = plan;
  }
  const spares = farther.values().filter(({ node }) => !asked.has(node));
  return { ...largest, groups: [{ replicas: [...asked.values(), ...spares], needed: asked.size }] };
}

/** What a round needs: the plan of each set of replicas. */
interface Needs {
  readonly placement: number;
  readonly sets: ReplicaSets;
  readonly plans: readonly Plan[];
}

class IndexScan extends QuorumRequest<"find", JoinedEntries> {
  declare protected readonly deps: IndexScanDeps;
  declare protected readonly request: IndexScanRequest;
  private readonly pages = new Map<NodeId, IndexPage>();
  private readonly building: NodeId[] = [];
  private readonly unable: NodeId[] = [];
  /** Whether a node counts in no partition, or only in some. */
  private hasUncounted = false;
  private hasPartlyReady = false;

  constructor(
    deps: CoordinatorDeps,
    request: IndexScanRequest,
    plan: Plan,
    question: MessageOf<"find">,
    done: (outcome: JoinedEntries | Failed) => void,
    private readonly needs: Needs,
  ) {
    super(deps, request, plan, question, done);
  }

  protected beginAgain(again: RestartOptions): void {
    scanIndex(this.deps, { ...this.request, ...again }, this.done);
  }

  /** One spare has only some of the partitions of the node that it replaces, so all spares are asked together. */
  protected override ask(node: NodeId, role: "first" | "hedge"): void {
    super.ask(node, role);
    if (role === "first" || this.needs.plans.length === 1) return;
    for (const { node: spare } of (this.plan.groups[0] as Group).replicas)
      if (!this.calls.hasAsked(spare)) super.ask(spare, role);
  }

  protected onReply(node: NodeId, reply: MessageOf<"find-reply"> | Refused): void {
    if (this.calls.isFinished) return;
    const status = reply.kind === "find-reply" ? reply.status : undefined;
    const page = reply.kind === "find-reply" && reply.status === "ok" ? reply : undefined;
    if (status === "building") this.building.push(node);
    if (status === "unable") this.unable.push(node);
    if (page?.hits.every(({ place }) => storageKeyOfPlace(this.request.index, place) !== undefined)) {
      this.pages.set(node, page);
      if (page.ready === undefined) return;
      this.hasPartlyReady = true;
      if (this.isEnough()) return;
    } else this.calls.setState(node, "failed");
    this.hasUncounted = true;
    this.onUncounted(node, reply);
  }

  protected override isEnough(): boolean {
    return this.needs.plans.every((_, set) => this.missingIn(set, false) === 0);
  }

  protected override get canSucceed(): boolean {
    return !this.hasUncounted || this.needs.plans.every((_, set) => this.missingIn(set, true) === 0);
  }

  /** The responses of the partition that lacks the most. */
  protected received(): number {
    const missing = this.needs.plans.reduce((most, _, set) => Math.max(most, this.missingIn(set, false)), 0);
    return this.plan.required - missing;
  }

  protected override fail(kind: FailureKind): void {
    super.fail(kind === "failed" && this.building.length > 0 ? "index-building" : kind);
  }

  protected override reasonOf(node: NodeId): string {
    if (this.building.includes(node)) return `is still building the index ${this.request.index.name}`;
    if (this.unable.includes(node)) return "takes no part in consensus yet, or cannot read the index from its disk";
    return this.pages.has(node) ? "does not have all its data yet" : super.reasonOf(node);
  }

  /** Joins the pages. The result ends where the shortest page ends, because behind that one node has not looked. */
  protected respond(): void {
    const direction = this.request.isReverse ? -1 : 1;
    const compare = (a: Uint8Array, b: Uint8Array) => direction * compareBytes(a, b);
    const pages = [...this.pages.values()];
    const [last] = pages.flatMap((page) => (page.last === undefined ? [] : [page.last])).sort(compare);
    const found = new Map<string, { place: Uint8Array; nodes: NodeId[]; state: Uint8Array | undefined }>();
    for (const [node, { hits }] of this.pages) {
      for (const { place, state } of hits) {
        if (last !== undefined && compare(place, last) > 0) break;
        const mapKey = bytesToMapKey(place);
        const known = found.get(mapKey);
        if (known === undefined) found.set(mapKey, { place, nodes: [node], state });
        else if (state !== undefined && known.state !== undefined && equalBytes(state, known.state))
          known.nodes.push(node);
      }
    }
    const candidates = [...found.values()].map(({ place, nodes, state }) => {
      const storageKey = storageKeyOfPlace(this.request.index, place) as Uint8Array;
      return { place, storageKey, state: this.areEnoughForRead(storageKey, nodes) ? state : undefined };
    });
    candidates.sort((a, b) => compare(a.place, b.place));
    this.done({ ok: true, candidates, last, entriesSeen: Math.max(...pages.map((page) => page.entriesSeen)) });
  }

  /**
   * Whether a read of the record would end if these nodes responded alike. That of a moving record has to write back
   * too.
   */
  private areEnoughForRead(storageKey: Uint8Array, nodes: readonly NodeId[]): boolean {
    const { ring } = this.deps;
    const { placement, sets, plans } = this.needs;
    const partition = partitionIn(storageKey, ring.partitions);
    if (ring.writeReplicaSetsOf(placement, partition).length > 1) return false;
    const { groups } = plans[sets.setOf[partition] as number] as Plan;
    return groups.every(({ replicas, needed }) => replicas.filter(({ node }) => nodes.includes(node)).length >= needed);
  }

  /** The most responses that a partition of a set lacks. With `isHopeful`, those that may still come count too. */
  private missingIn(set: number, isHopeful: boolean): number {
    const { partitions } = this.needs.sets.all[set] as ReplicaSet;
    let most = 0;
    for (const partition of partitions) {
      let missing = 0;
      for (const { replicas, needed } of (this.needs.plans[set] as Plan).groups) {
        let counted = 0;
        for (const replica of replicas) if (this.counts(replica, partition, isHopeful)) counted++;
        missing += Math.max(0, needed - counted);
      }
      most = Math.max(most, missing);
      if (!this.hasPartlyReady) break;
    }
    return most;
  }

  private counts(replica: ReplicaNode, partition: number, isHopeful: boolean): boolean {
    const page = this.pages.get(replica.node);
    if (page === undefined) return isHopeful && this.mayRespond(replica);
    return page.ready === undefined || hasBit(page.ready, partition);
  }
}
