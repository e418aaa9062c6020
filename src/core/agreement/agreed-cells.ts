/**
 * The changes of agreed cells that this node was asked to make, as one of their replicas.
 *
 * Any node could propose a change at any time. But two proposers of one cell outbid one another, and both start again. So
 * coordinators hand the changes of a cell to the same replica. Here they wait until those before them are decided, and
 * are then decided together. That is no leader: when the replica is down, another one does the same.
 */

import { bytesToMapKey, lastingCopy } from "../../util/bytes.js";
import { append, minOf } from "../../util/long-lists.js";
import { TransientMap, TransientSet } from "../../util/transient-map.js";
import type { CoordinatorDeps } from "../coordinator/deps.js";
import { agreed } from "../crdt/agreement/agreed.js";
import type { Slot } from "../crdt/agreement/slot.js";
import type { Cancel } from "../ports.js";
import type { ProposeReply } from "../rpc/agreement-messages.js";
import type { QueuedRequest } from "./agreed-change.js";
import type { LastProposers } from "./last-proposers.js";
import { type PromisedBallot, type ProposalDeps, Proposer } from "./proposer.js";
import { freesSlot, parkedAmong, parkedUntilMs, takesSlot } from "./transactions/parking.js";

/** The most requests that may wait, of all cells together. */
const OPEN_MAX = 10_000;
/** The most requests that one proposer decides together. */
const BATCH_MAX = 1000;
/** The most cells for which a promised next ballot is kept, and the most memory that they take. */
const PROMISED_MAX = 10_000;
const PROMISED_BYTES_MAX = 16 * 1024 * 1024;
/** The memory of the objects of one promised ballot. */
const PROMISE_BYTES = 500;
/** How long a promised ballot is kept. An older one will soon be below the floor of its replicas. */
export const PROMISED_MS_MAX = 30_000;
/** While so many proposers run, further ones look up the size of their cell. */
const RUNNING_FEW = 8;
const SMALL_BYTES_MAX = 16 * 1024;
/**
 * The most bytes of large cells that are being decided. A proposer fetches and copies its cell several times, even if it
 * only locks a key that a transaction has read, or finds that a condition fails.
 */
const RUNNING_BYTES_MAX = 8 * 1024 * 1024;
const STOPPING = "this node is stopping";

export interface AgreedCellsDeps extends ProposalDeps, Pick<CoordinatorDeps, "storedBytesOf" | "whyOutdated"> {
  readonly lastProposers: Pick<LastProposers, "isOutbid" | "busyRivalOf">;
  /** Runs a step later in this turn; see turn.ts. */
  readonly later: (callback: () => void) => void;
}

interface KeptPromise extends PromisedBallot {
  readonly atMs: number;
  /** Whether it is worth decoding the state to look for a slot. */
  readonly mayHaveSlot: boolean;
}

export class AgreedCells {
  /** For each record, the requests that wait while others of their cell are being decided. */
  private readonly queues = new TransientMap<string, QueuedRequest[]>();
  private readonly promised = new TransientMap<string, KeptPromise>();
  /** The timers of the cells whose requests all wait for the slot. */
  private readonly parked = new TransientMap<string, Cancel>();
  private promisedBytes = 0;
  /** How many requests have no response yet, and the bytes of their values. */
  private open = 0;
  private openBytes = 0;
  private readonly running = new TransientSet<Proposer>();
  private runningBytes = 0;
  /** The large cells that wait for others to be decided. No proposer waits for another cell, so none waits forever. */
  private readonly large: { readonly name: string; readonly storageKey: Uint8Array; readonly bytes: number }[] = [];
  private isDraining = false;
  private isStopped = false;

  constructor(private readonly deps: AgreedCellsDeps) {}

  /** Makes a change once those before it are done. `reply` is called exactly once. */
  propose(request: QueuedRequest["request"], reply: (reply: ProposeReply) => void): void {
    if (this.isStopped) return reply(notMade("failed", STOPPING));
    // The acceptors refuse an outdated proposer, and its coordinator asks no other one while it waits.
    const outdated = this.deps.whyOutdated?.();
    if (outdated !== undefined) return reply(notMade("failed", outdated));
    const { limits, clock } = this.deps;
    if (this.open >= OPEN_MAX || this.openBytes > limits.pendingCommitBytesMax)
      return reply(notMade("failed", "too many changes wait here"));
    const name = bytesToMapKey(request.storageKey);
    const bytes = request.op?.kind === "put" ? request.op.value.length : 0;
    this.open++;
    this.openBytes += bytes;
    const waiting = {
      request,
      reply: (response: ProposeReply) => {
        this.open--;
        this.openBytes -= bytes;
        reply(response);
      },
      untilMs: clock.nowMs() + request.timeoutMs,
      isSent: request.isRepeated && request.op !== undefined,
    };
    const queue = this.queues.get(name);
    if (queue !== undefined) queue.push(waiting);
    else this.queues.set(name, [waiting]);
    if (queue === undefined || this.unpark(name)) this.deps.later(() => this.next(name, request.storageKey));
  }

  /**
   * Begins no further changes. Those of a cell that is being decided are refused only after that, so that the next
   * proposer does not compete with this one.
   */
  drain(): void {
    this.isDraining = true;
  }

  get isIdle(): boolean {
    return this.queues.size === 0;
  }

  /** Makes no changes any more, so that the store can be closed. */
  stop(): void {
    this.isStopped = true;
    for (const proposer of this.running) proposer.stop();
    for (const cancel of this.parked.values()) cancel();
    this.queues.clear();
  }

  /** Goes on with a cell: at once if it is small, and otherwise when there is room for it. */
  private next(name: string, storageKey: Uint8Array): void {
    const isBusy = this.running.size >= RUNNING_FEW || this.large.length > 0;
    const bytes = isBusy && this.queues.get(name)?.length ? (this.deps.storedBytesOf?.(storageKey) ?? 0) : 0;
    if (bytes <= SMALL_BYTES_MAX) this.decide(name, storageKey, 0);
    else this.large.push({ name, storageKey, bytes });
    while (this.runningBytes < RUNNING_BYTES_MAX) {
      const first = this.large.shift();
      if (first === undefined) break;
      this.decide(first.name, first.storageKey, first.bytes);
    }
  }

  /** Decides all waiting requests of a cell together. `bytes` count toward `RUNNING_BYTES_MAX` meanwhile. */
  private decide(name: string, storageKey: Uint8Array, bytes: number): void {
    const nowMs = this.deps.clock.nowMs();
    const queue = this.queues.get(name) ?? [];
    if (this.isDraining) {
      this.queues.delete(name);
      for (const { reply } of queue) reply(notMade("failed", STOPPING));
      return;
    }

    // An outbid promise would cost a round, and requests would be parked behind a slot that others have freed since.
    const kept = this.promised.get(name);
    if (kept !== undefined && this.deps.lastProposers.isOutbid(storageKey, kept.ballot)) this.takePromised(name);

    const inTime = queue.filter(({ untilMs }) => untilMs > nowMs);
    const slot = inTime.every(freesSlot) ? undefined : this.knownSlotOf(name);
    const parked = slot === undefined ? undefined : new Set(parkedAmong(inTime, slot, nowMs));
    const ready = parked === undefined ? inTime : inTime.filter((one) => !parked.has(one));
    const batch = ready.splice(0, BATCH_MAX);
    if (parked !== undefined) append(ready, parked);
    if (batch.length + ready.length === 0) this.queues.delete(name);
    else this.queues.set(name, ready);
    if (batch.length === 0 && ready.length > 0) this.park(name, storageKey, minOf(ready.map(parkedUntilMs)) - nowMs);
    for (const { untilMs, reply } of queue) {
      if (untilMs <= nowMs) reply(notMade("timeout", "earlier changes of this key took too long"));
    }
    if (batch.length === 0) return;
    const proposer: Proposer = new Proposer(this.deps, storageKey, batch, (promised) => {
      this.running.delete(proposer);
      this.runningBytes -= bytes;
      if (promised !== undefined) this.keep(name, promised, slot !== undefined || batch.some(takesSlot));
      // The next batch begins later in the turn, so that many batches do not become a deep stack.
      this.deps.later(() => this.next(name, storageKey));
    });
    this.running.add(proposer);
    this.runningBytes += bytes;
    proposer.begin(this.takePromised(name));
  }

  private knownSlotOf(name: string): Slot | undefined {
    const promised = this.promised.get(name);
    return promised?.mayHaveSlot ? agreed.decode(promised.state)?.slot : undefined;
  }

  private park(name: string, storageKey: Uint8Array, forMs: number): void {
    const cancel = this.deps.clock.after(Math.ceil(forMs), () => {
      this.parked.delete(name);
      this.next(name, storageKey);
    });
    this.parked.set(name, cancel);
  }

  /** Returns whether the cell was parked. */
  private unpark(name: string): boolean {
    this.parked.get(name)?.();
    return this.parked.delete(name);
  }

  private keep(name: string, promised: PromisedBallot, mayHaveSlot: boolean): void {
    const { ballot, topologyVersion } = promised;
    const state = lastingCopy(promised.state);
    const bytes = memoryOfPromise(name, state);
    if (this.promised.size >= PROMISED_MAX || this.promisedBytes + bytes > PROMISED_BYTES_MAX) {
      this.promised.clear();
      this.promisedBytes = 0;
    }
    this.promisedBytes += bytes;
    this.promised.set(name, { ballot, topologyVersion, state, mayHaveSlot, atMs: this.deps.clock.nowMs() });
  }

  /**
   * Removes a cell's promised ballot and returns it. It is used at most once: under one ballot there must not be two
   * states.
   */
  private takePromised(name: string): PromisedBallot | undefined {
    const promised = this.promised.get(name);
    if (promised === undefined) return undefined;
    this.promised.delete(name);
    this.promisedBytes -= memoryOfPromise(name, promised.state);
    return this.deps.clock.nowMs() - promised.atMs > PROMISED_MS_MAX ? undefined : promised;
  }
}

function memoryOfPromise(name: string, state: Uint8Array): number {
  return PROMISE_BYTES + name.length + state.length;
}

function notMade(status: "timeout" | "failed", detail: string): ProposeReply {
  return { kind: "propose-reply", status, state: undefined, version: undefined, mayHaveApplied: false, detail };
}
