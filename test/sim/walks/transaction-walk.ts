/**
 * A walk over transactions, single writes and reads of a few agreed cells, with the nodes of agreement-walk.ts.
 *
 * Messages are lost, late, or come twice, also the steps of transactions. Nodes die, preferably just after they have
 * sent a state, which a minority then has. Some come back with a new disk. In the end upkeep must have freed all slots,
 * and the responses must be strictly serializable (transaction-history.ts).
 */

import type { Limits } from "../../../src/core/config/limits.js";
import { agreed } from "../../../src/core/crdt/agreement/agreed.js";
import type { Cancel, NodeId } from "../../../src/core/ports.js";
import { ALL_RECORDS, stateOfRecord } from "../../../src/core/replica/storage-keys.js";
import type { Entry, Reply, Request } from "../../../src/core/rpc/messages.js";
import { SimClock } from "../../../src/sim/clock.js";
import {
  below,
  fraction,
  happens,
  pick,
  type Random,
  SeededRandom,
  shuffled,
} from "../../../src/util/seeded-random.js";
import { TransactionClients } from "./transaction-clients.js";
import { TransactionHistory } from "./transaction-history.js";
import { DEADLINE_MS, LIMITS, ringOf, SKEW_MS, type WalkHost, WalkNode } from "./walk-node.js";
import { WalkStorage } from "./walk-storage.js";

const LATE_MS = [30, 300, 3000];
/** One walk in so many is about checks. Its decisions are slow, so that much can happen after a validation. */
const CHECKS_EVERY = 4;
const SLOW_DECISION_MS_MAX = 100;
const UPKEEP_MS = 400;
/** After this time without faults, all requests and late messages have ended. */
const CALM_MS = 12_000;

interface WalkResult {
  /** Why the walk shows a violation, or undefined if it does not. */
  readonly fault: string | undefined;
  /** How many transactions have written several keys. */
  readonly commits: number;
}

export function walkTransactions(seed: number): WalkResult {
  const walk = new TransactionWalk(new SeededRandom(seed), seed % CHECKS_EVERY === 0);
  const fault = walk.run();
  const made = walk.history.operations.filter(({ written, madeUs }) => written.length > 1 && madeUs !== undefined);
  return { fault, commits: made.length };
}

class TransactionWalk implements WalkHost {
  readonly clock = new SimClock();
  readonly history = new TransactionHistory();
  readonly ids: readonly NodeId[];
  readonly keys: readonly number[];
  readonly ring: WalkHost["ring"];
  readonly limits: Limits;
  private readonly nodes = new Map<NodeId, WalkNode>();
  private readonly flushing = new Set<WalkNode>();
  /** How often a message is lost, is late, and comes twice. */
  private mishapRate: number;
  private crashRate: number;
  private actors = 0n;

  constructor(
    readonly random: Random,
    readonly isAboutChecks: boolean,
  ) {
    this.ids = Array.from({ length: pick(random, [3, 3, 5]) }, (_, index) => `n${index + 1}`);
    this.keys = Array.from({ length: pick(random, [2, 3, 6]) }, (_, index) => index);
    this.ring = ringOf(this.ids);
    this.limits = { ...LIMITS, updateRetryAfterMs: 20, requestDeadlineMs: pick(random, [50, DEADLINE_MS]) };
    this.mishapRate = pick(random, [0, 0.01, 0.05]);
    this.crashRate = pick(random, [0, 0.005, 0.03]);
    for (const id of this.ids)
      this.nodes.set(id, new WalkNode(this, id, new WalkStorage(), ++this.actors, this.skewMs(), true, true));
  }

  get nowMs(): number {
    return this.clock.wallMs();
  }

  run(): string | undefined {
    const clients = new TransactionClients(this);
    for (const id of this.ids) this.keepUp(id);
    for (let count = this.isAboutChecks ? 2 : 2 + below(this.random, 4); count > 0; count--) clients.run();
    while (!clients.isDone) this.runFor(10);
    this.mishapRate = 0;
    this.crashRate = 0;
    for (const node of this.nodes.values()) node.suspected = undefined;
    this.runFor(CALM_MS);
    for (const node of this.nodes.values()) for (const id of this.ids) this.sync(node, id, () => {});
    this.runFor(DEADLINE_MS);
    if (this.recordsOf("n1").some(({ state }) => agreed.decode(state)?.slot)) return "a lock or record has stayed";
    let isRead = false;
    clients.read(this.keys, (versions) => {
      isRead = versions !== undefined;
    });
    this.runFor(DEADLINE_MS);
    return isRead ? this.history.check() : "the keys cannot be read in the end";
  }

  nodeOf(id: NodeId): WalkNode {
    return this.nodes.get(id) as WalkNode;
  }

  placeOf(id: NodeId): { others: readonly NodeId[] } {
    return { others: shuffled(this.random, this.ids).filter((other) => other !== id) };
  }

  later(step: () => void): void {
    this.clock.after(0, step);
  }

  after(node: WalkNode, delayMs: number, fn: () => void): Cancel {
    return this.clock.after(delayMs, () => node.isRunning && fn());
  }

  atSomeNode(begin: (node: WalkNode) => void): void {
    this.travel(() => {
      const node = this.nodeOf(pick(this.random, this.ids));
      node.suspected = happens(this.random, 8 * this.mishapRate) ? pick(this.random, this.ids) : undefined;
      begin(node);
    });
  }

  send(
    from: WalkNode,
    to: NodeId,
    request: Request,
    timeoutMs: number,
    onReply: (reply: Reply | undefined) => void,
  ): Cancel {
    if (!from.isRunning) return () => {};
    if (request.kind === "merge" && to === from.id) this.history.onDecided((request.entries[0] as Entry).state);
    let hasResponse = false;
    const respond = (reply: Reply | undefined) => {
      if (hasResponse || !from.isRunning) return;
      hasResponse = true;
      onReply(reply);
    };
    const arrive = () => {
      // Half of what a dead process has sent never left its machine.
      if (!from.isRunning && happens(this.random, 0.5)) return;
      const receiver = this.nodeOf(to);
      if (request.kind === "prepare" || request.kind === "accept")
        receiver.parts.agreement.lastProposers.observe(from.id, request);
      receiver.handle(from.id, request, (reply) => this.travel(() => respond(reply)));
    };
    const isSlow = this.isAboutChecks && request.kind === "propose" && request.step?.kind === "decide";
    if (isSlow) this.clock.after(below(this.random, SLOW_DECISION_MS_MAX), () => this.travel(arrive));
    else this.travel(arrive);
    this.clock.after(timeoutMs, () => respond(undefined));
    const repeatRate = request.kind !== "propose" ? this.mishapRate : request.step && 4 * this.mishapRate;
    const isAtMostOnce = request.kind === "accept" && request.bases !== undefined;
    if (!isAtMostOnce && happens(this.random, repeatRate ?? 0)) this.clock.after(this.lateMs(), arrive);
    if (request.kind === "accept" && happens(this.random, this.crashRate))
      this.after(from, fraction(this.random), () => this.crash(from));
    return () => {};
  }

  sync(node: WalkNode, peer: NodeId, onEnd: (end: string) => void): void {
    this.after(node, 1, () => {
      node.merge({ entries: this.recordsOf(peer) });
      node.storage.commit([], () => onEnd("complete"));
    });
  }

  private recordsOf(id: NodeId): Entry[] {
    const records = this.nodeOf(id).storage.scan(ALL_RECORDS.from, ALL_RECORDS.to, Number.POSITIVE_INFINITY);
    return records.map(({ key, value }) => ({ storageKey: key, state: stateOfRecord(key, value), createdAtUs: 0 }));
  }

  private travel(arrive: () => void): void {
    const { random, mishapRate } = this;
    if (happens(random, mishapRate / 2)) return;
    this.clock.after(happens(random, mishapRate) ? this.lateMs() : 4 * fraction(random) ** 3, arrive);
  }

  private lateMs(): number {
    return fraction(this.random) * pick(this.random, LATE_MS);
  }

  private skewMs(): number {
    return (fraction(this.random) - 0.5) * SKEW_MS * 0.9;
  }

  private runFor(durationMs: number): void {
    const deadlineMs = this.clock.nowMs() + durationMs;
    while (this.clock.nowMs() < deadlineMs && this.clock.step()) {
      for (const node of this.nodes.values()) if (node.storage.isBusy && !this.flushing.has(node)) this.flushSoon(node);
    }
  }

  private flushSoon(node: WalkNode): void {
    this.flushing.add(node);
    this.after(node, fraction(this.random), () => {
      this.flushing.delete(node);
      node.storage.flush(1 + below(this.random, 9));
    });
  }

  private keepUp(id: NodeId): void {
    this.clock.after(fraction(this.random) * UPKEEP_MS, () => {
      const node = this.nodeOf(id);
      if (node.acceptorStatus.isAdmitted) node.keepUp();
      else node.join.tick();
      this.sync(node, pick(this.random, this.ids), () => {});
      this.keepUp(id);
    });
  }

  /** Only one node at a time has lost its disk. */
  private crash(node: WalkNode): void {
    const { id } = node;
    const isWhole = this.nodes.values().every(({ acceptorStatus }) => acceptorStatus.isAdmitted);
    const isWiped = isWhole && happens(this.random, 0.2);
    const lastStamp = node.tick(0);
    node.isRunning = false;
    node.storage.crash();
    const storage = isWiped ? new WalkStorage() : node.storage;
    const next = new WalkNode(this, id, storage, isWiped ? ++this.actors : node.actor, this.skewMs(), !isWiped, false);
    // A real node keeps a bound of its stamps on its disk.
    next.parts.hybridClock.observe(lastStamp);
    this.nodes.set(id, next);
    if (!isWiped) return;
    for (const other of this.ids) next.merge({ entries: this.recordsOf(other) });
    next.hasRecords = true;
    storage.flush(Number.POSITIVE_INFINITY);
  }
}
