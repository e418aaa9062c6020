/**
 * A walk over the interleavings of a few changes of one agreed cell.
 *
 * The simulation of whole clusters (simulation.ts) rarely meets the orders of events that break consensus: some show
 * once in a hundred thousand runs. So here the same code runs with nothing around it: coordinators, proposers,
 * acceptors, and the way back of a store that lost its disk. In each step a random event happens: a message arrives or
 * is lost, a commit becomes durable, a timer fires, a process dies, or a disk is replaced.
 *
 * The check is simple, because each response names a version, and the versions of a cell rise: an operation must not
 * return an older version than one that ended before it began. And each state knows the ids of all changes before it:
 * of two decided states, the earlier one's ids are the beginning of the other's.
 */

import { AgreedRead, writeAgreed } from "../../../src/core/agreement/agreement.js";
import { DEFAULT_HEDGE } from "../../../src/core/config/cluster.js";
import type { Limits } from "../../../src/core/config/limits.js";
import { hereOf, locate } from "../../../src/core/coordinator/locate.js";
import { planFor, quorumOf } from "../../../src/core/coordinator/quorum.js";
import { EMPTY_CONTEXT } from "../../../src/core/crdt/causal-context.js";
import type { Cancel, NodeId } from "../../../src/core/ports.js";
import { stateOfRecord } from "../../../src/core/replica/storage-keys.js";
import type { Entry, Reply, Request } from "../../../src/core/rpc/messages.js";
import { assert } from "../../../src/util/assert.js";
import { utf8 } from "../../../src/util/bytes.js";
import { below, happens, pick, type Random, SeededRandom, shuffled } from "../../../src/util/seeded-random.js";
import { AgreementHistory } from "./agreement-history.js";
import { DEADLINE_MS, LIMITS, ringOf, SKEW_MS, WalkNode } from "./walk-node.js";
import { WalkStorage } from "./walk-storage.js";

const BUCKET = "locks";
const KEY = utf8("a");
/** How long a proposer waits before it tries again: a short or a long time, as fits the disks that are lost meanwhile. */
const PATIENCE_MS = [20, 300];
const STEPS_MAX = 600;
const OPERATIONS = 7;

export interface WalkOptions {
  readonly nodes: number;
  readonly trace?: (line: string) => void;
}

/** Why the walk of this seed shows a violation; undefined: it does not. */
export function walkAgreement(seed: number, options: WalkOptions): string | undefined {
  return new Walk(new SeededRandom(seed), options).run();
}

interface Timer {
  readonly node: WalkNode;
  readonly dueMs: number;
  readonly fn: () => void;
}

interface Message {
  readonly what: string;
  readonly arrive: () => void;
  readonly mayRepeat: boolean;
}

class Walk {
  readonly ids: readonly NodeId[];
  readonly ring;
  readonly storageKey: Uint8Array;
  nowMs = 1000;
  private readonly nodes = new Map<NodeId, WalkNode>();
  private messages: Message[] = [];
  /** The node that loses its disk in a staged walk: see `stagedStep`. */
  private readonly victim: NodeId | undefined;
  private hasLost = false;
  /** The only node besides the proposer that gets new states in a staged walk. */
  private reached: NodeId | undefined;
  /** How urgent the messages of each kind and direction are: see `nextMessage`. */
  private readonly urgency = new Map<string, number>();
  private timers: Timer[] = [];
  private readonly soon: (() => void)[] = [];
  private actors = 0n;
  private readonly history: AgreementHistory;
  readonly limits: Limits;
  private readonly isCalm: boolean;
  private readonly isRough: boolean;
  /** The percentage of the steps that are an `upset`. */
  private readonly upsets: number;
  private begun = 0;

  constructor(
    readonly random: Random,
    private readonly options: WalkOptions,
  ) {
    this.ids = Array.from({ length: options.nodes }, (_, index) => `n${index + 1}`);
    this.ring = ringOf(this.ids);
    this.history = new AgreementHistory(options.trace ?? (() => {}));
    if (happens(random, 0.2)) this.victim = this.reached = pick(random, this.ids);
    const patienceMs = this.victim === undefined ? pick(random, PATIENCE_MS) : Math.max(...PATIENCE_MS);
    this.limits = { ...LIMITS, updateRetryAfterMs: patienceMs };
    this.upsets = pick(random, [3, 12]);
    this.isCalm = happens(random, 0.2);
    this.isRough = !this.isCalm && happens(random, 0.6);
    for (const id of this.ids) this.start(id, new WalkStorage(), true, true);
    this.storageKey = locate(this.nodeOf("n1").parts, { bucket: BUCKET, key: KEY }).storageKey;
    for (const node of this.nodes.values()) node.storage.flush(9);
  }

  run(): string | undefined {
    for (let step = 0; step < STEPS_MAX && this.history.fault === undefined; step++) {
      this.step();
      for (let next = this.soon.shift(); next !== undefined; next = this.soon.shift()) next();
      if (this.begun === OPERATIONS && this.history.open === 0) break;
    }
    return this.history.fault ?? this.history.check();
  }

  nodeOf(id: NodeId): WalkNode {
    return this.nodes.get(id) as WalkNode;
  }

  placeOf(id: NodeId): { others: readonly NodeId[] } {
    const others = this.ids.filter((other) => other !== id);
    return { others: shuffled(this.random, others) };
  }

  later(step: () => void): void {
    this.soon.push(step);
  }

  after(node: WalkNode, delayMs: number, fn: () => void): Cancel {
    const timer = { node, dueMs: this.nowMs + delayMs, fn };
    this.timers.push(timer);
    return () => {
      const index = this.timers.indexOf(timer);
      if (index >= 0) this.timers.splice(index, 1);
    };
  }

  send(from: WalkNode, to: NodeId, request: Request, _timeoutMs: number, onReply: (reply: Reply) => void): () => void {
    if (request.kind === "merge" && request.cause === "write") this.history.onPage(request.entries[0] as Entry);
    else if (request.kind === "merge") {
      this.history.onDecided(request.entries[0]?.state as Uint8Array);
      // Just now only a majority knows the state.
      if (this.isRough && happens(this.random, 0.1)) this.later(() => this.upset());
    }
    const mayRepeat = request.kind !== "propose" && (request.kind !== "accept" || request.bases === undefined);
    let hasResponse = false;
    const onResponse = (reply: Reply) => {
      if (hasResponse || !from.isRunning) return;
      hasResponse = true;
      onReply(reply);
    };
    const arrive = () => {
      const node = this.nodeOf(to);
      node.handle(from.id, request, (reply) => {
        if (!node.isRunning) return;
        if (to === from.id) return this.later(() => onResponse(reply));
        // What only this node remembers of a state is lost at the worst moment.
        const isLost = this.victim === undefined ? this.isRough && happens(this.random, 0.1) : this.canLose(to);
        if (request.kind === "accept" && isLost) {
          this.later(() => this.isWhole && node.isRunning && this.crash(node, true));
        }
        this.messages.push({
          what: `${to} answers ${from.id}: ${reply.kind}`,
          arrive: () => onResponse(reply),
          mayRepeat,
        });
      });
    };
    if (to === from.id) this.later(() => from.isRunning && arrive());
    else this.messages.push({ what: `${from.id} sends ${to}: ${request.kind}`, arrive, mayRepeat });
    return () => {};
  }

  /** Takes all decided states of a peer, as a whole run of anti-entropy does. */
  sync(node: WalkNode, peer: NodeId, onEnd: (end: string) => void): void {
    const what = `${node.id} syncs with ${peer}`;
    const arrive = () => {
      const record = this.nodeOf(peer).storage.durable(this.storageKey);
      if (record !== undefined)
        node.merge({
          entries: [{ storageKey: this.storageKey, state: stateOfRecord(this.storageKey, record), createdAtUs: 0 }],
        });
      node.storage.commit([], () => node.isRunning && onEnd("complete"));
    };
    this.messages.push({ what, arrive, mayRepeat: false });
  }

  private start(id: NodeId, storage: WalkStorage, hasRecords: boolean, isFirstStore: boolean, actor?: bigint): void {
    const skewMs = (fractionOf(this.random) - 0.5) * 2 * SKEW_MS * 0.9;
    this.actors++;
    this.nodes.set(id, new WalkNode(this, id, storage, actor ?? this.actors, skewMs, hasRecords, isFirstStore));
  }

  private step(): void {
    const { random } = this;
    this.nowMs += below(random, 8) === 0 ? 1 : 0.01;
    if (this.victim !== undefined) return this.stagedStep(this.victim);
    const kind = below(random, 100);
    if (this.begun < OPERATIONS && (kind < 5 || this.messages.length === 0)) return this.beginOperation();
    if (kind < 8) return this.fireTimer();
    if (kind < 8 + this.upsets) return this.upset();
    if (kind < 28) return this.rejoin();
    const busy = [...this.nodes.values()].filter(({ storage }) => storage.isBusy);
    if (busy.length > 0 && kind < 50) return pick(random, busy).storage.flush(1 + below(random, 3));
    if (this.messages.length > 0) return this.deliver();
    if (busy.length > 0) return pick(random, busy).storage.flush(9);
    this.fireTimer();
  }

  /**
   * In rough walks messages of one kind and direction wait until no others are left, or until their urgency changes. So
   * some are very late, which random choices alone would hardly bring about (Burckhardt and others, "A randomized scheduler
   * with probabilistic guarantees of finding bugs", 2010).
   */
  private nextMessage(): number {
    const { messages, urgency, random } = this;
    if (!this.isRough) return below(random, messages.length);
    if (urgency.size > 0 && happens(random, 0.03)) urgency.delete(pick(random, [...urgency.keys()]));
    let next = 0;
    let highest = -1;
    for (const [index, { what }] of messages.entries()) {
      const known = urgency.getOrInsertComputed(what, () => fractionOf(random));
      if (known > highest) {
        next = index;
        highest = known;
      }
    }
    return next;
  }

  /**
   * A change counts on a store that forgets it: the victim accepts the new state first, loses its disk, and is admitted
   * again before another owner gets that state. With the response from its former life, that is a majority. All other
   * owners hear of the state last, and the next operations ask them and the victim.
   */
  private stagedStep(victim: NodeId): void {
    const { random, messages } = this;
    const isHeld = ({ what }: Message) => /: (accept|merge)$/.test(what) && !what.includes(`sends ${this.reached}:`);
    const open = [...messages.keys()].filter((index) => !isHeld(messages[index] as Message));
    if (open.length > 0) return this.arrive(pick(random, open));
    const busy = this.nodes.values().find(({ storage }) => storage.isBusy);
    if (busy !== undefined) return busy.storage.flush(9);
    if (!this.isWhole) return this.rejoin();
    if (this.hasLost && this.reached === victim) {
      this.reached = pick(
        random,
        this.ids.filter((id) => id !== victim),
      );
    } else if (this.begun < OPERATIONS) this.beginOperation();
    else if (messages.length > 0) this.arrive(below(random, messages.length));
    else this.fireTimer();
  }

  private canLose(node: NodeId): boolean {
    return node === this.victim && !this.hasLost;
  }

  private arrive(index: number): void {
    const [message] = this.messages.splice(index, 1) as [Message];
    this.options.trace?.(message.what);
    message.arrive();
  }

  private deliver(): void {
    if (this.messages.length === 0) return;
    const index = this.nextMessage();
    const message = this.messages[index] as Message;
    const fate = below(this.random, 100);
    const isRepeated = message.mayRepeat && fate < 4;
    if (!isRepeated) this.messages.splice(index, 1);
    const isLost = fate >= 96 && !this.isCalm;
    this.options.trace?.(`${message.what}${isLost ? " (lost)" : ""}`);
    if (!isLost) message.arrive();
  }

  private fireTimer(): void {
    const first = this.timers.reduce<Timer | undefined>(
      (a, b) => (a === undefined || b.dueMs < a.dueMs ? b : a),
      undefined,
    );
    if (first === undefined) return;
    this.timers.splice(this.timers.indexOf(first), 1);
    this.nowMs = Math.max(this.nowMs, first.dueMs);
    if (first.node.isRunning) first.fn();
  }

  /** Causes upkeep, a crash, or a new disk. Only one node at a time has lost its records. */
  private upset(): void {
    const node = this.nodeOf(pick(this.random, this.ids));
    const kind = below(this.random, 10);
    if (kind < 4 || this.isCalm) {
      if (!node.acceptorStatus.isAdmitted) node.join.tick();
      else node.keepUp();
    } else if (kind < 6) this.crash(node, false);
    else if (this.isWhole) this.crash(node, true);
  }

  private get isWhole(): boolean {
    return this.nodes.values().every(({ acceptorStatus }) => acceptorStatus.isAdmitted);
  }

  /** A store whose acceptor is not admitted tries to join. Its clock has to go on for that. */
  private rejoin(): void {
    const node = this.nodes.values().find(({ acceptorStatus }) => !acceptorStatus.isAdmitted);
    if (node === undefined) return this.deliver();
    this.nowMs += below(this.random, 20);
    node.join.tick();
  }

  private crash(node: WalkNode, isWiped: boolean): void {
    this.options.trace?.(`${node.id} ${isWiped ? "gets a new disk" : "crashes"}`);
    node.isRunning = false;
    node.storage.crash();
    this.history.onCrash(node.id);
    if (!isWiped) return this.start(node.id, node.storage, node.hasRecords, false, node.actor);
    this.hasLost ||= node.id === this.victim;
    this.start(node.id, new WalkStorage(), false, false);
    const fresh = this.nodeOf(node.id);
    // It gets the records from the others first, and is ready for ordinary reads and writes then.
    const others = shuffled(this.random, this.placeOf(node.id).others);
    for (const other of others.slice(0, this.ids.length - quorumOf(this.ids.length) + 1)) {
      const record = this.nodeOf(other).storage.durable(this.storageKey);
      if (record !== undefined) {
        fresh.merge({
          entries: [{ storageKey: this.storageKey, state: stateOfRecord(this.storageKey, record), createdAtUs: 0 }],
        });
      }
    }
    fresh.hasRecords = true;
    fresh.storage.flush(9);
  }

  private beginOperation(): void {
    const { random, history } = this;
    const node = this.nodeOf(pick(random, this.ids));
    const serial = ++this.begun;
    const operation = history.begin(serial, node.id);
    node.suspected = happens(random, 0.6) ? pick(random, this.ids) : undefined;
    const place = locate(node.parts, { bucket: BUCKET, key: KEY });
    const request = { bucket: BUCKET, key: KEY, timeoutMs: DEADLINE_MS, level: "QUORUM" as const };
    if (below(random, 10) < 4) {
      const plan = planFor("QUORUM", place.replicas, hereOf(node.parts));
      assert(plan.ok, "all owners are up");
      const read = { ...request, hedge: DEFAULT_HEDGE };
      new AgreedRead(node.parts, read, place, plan, (outcome) => {
        history.end(operation, "read", outcome.ok ? outcome.view.context : undefined);
      }).begin();
      return;
    }
    const isDelete = below(random, 5) === 0;
    const condition = below(random, 3) === 0 ? ({ kind: "absent" } as const) : undefined;
    const hasId = happens(random, 0.5);
    const op = isDelete
      ? ({ kind: "delete" } as const)
      : ({ kind: "put", contentType: "", value: Uint8Array.of(serial), expiresAtMs: undefined } as const);
    const id = hasId ? { id: new Uint8Array(16).fill(serial), body: new Uint8Array(8) } : undefined;
    writeAgreed(node.parts, { ...request, op, context: EMPTY_CONTEXT, condition, id }, (outcome) => {
      if (outcome.ok && hasId) history.onMade(operation);
      if (outcome.ok) return history.end(operation, isDelete ? "delete" : "put", outcome.context);
      const { kind, context, mayHaveApplied } = outcome.failure;
      history.end(operation, mayHaveApplied ? "unknown" : "refused", kind === "unmet" ? context : undefined);
    });
  }
}

function fractionOf(random: Random): number {
  return below(random, 1000) / 1000;
}
