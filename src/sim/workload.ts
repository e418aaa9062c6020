/**
 * The clients of a simulated cluster. A client sends a request to one node, and after a failure to the next one.
 * Every response goes to the checkers.
 */

import type { Limits } from "../core/config/limits.js";
import type { Failure, WriteRequest } from "../core/coordinator/requests.js";
import { changeIdOf } from "../core/coordinator/update.js";
import { type Context, contextUpTo, EMPTY_CONTEXT, lastStampOf } from "../core/crdt/causal-context.js";
import type { Op } from "../core/crdt/operation.js";
import { latticeNamed } from "../core/crdt/registry.js";
import { compareStamps, type Stamp } from "../core/crdt/stamp.js";
import type { NodeId } from "../core/ports.js";
import { BackgroundRequest } from "../core/queue/background-queue.js";
import { utf8 } from "../util/bytes.js";
import { repeatableAfterMs } from "../util/late-attempts.js";
import { BatchSender } from "./batch-sender.js";
import { addressOf } from "./cells.js";
import type { ClearChecker } from "./checkers/clears.js";
import type { ClientOperation, Model } from "./checkers/model.js";
import { heldByMore } from "./checkers/ownership.js";
import type { Checker, OperationStart } from "./checkers/registers.js";
import { type PageAsked, type RowChecker, requestOf } from "./checkers/row-checker.js";
import { ClientClocks } from "./client-clocks.js";
import type { ClientHost } from "./client-host.js";
import { wholeViewOf } from "./element-reads.js";
import type { Clearing, Operation, RangeReading, UpdatedType, UpdateRequest } from "./script/script.js";
import { type Outcome, okText } from "./trace.js";

export interface Tally {
  acknowledged: number;
  /** The number of operations that may have happened or not. */
  unknown: number;
  /** The number of operations that certainly did not happen. */
  refused: number;
}

interface WorkloadHost extends ClientHost {
  readonly checker: Checker;
  readonly rows: RowChecker;
  readonly clears: ClearChecker;
  readonly models: Readonly<Record<UpdatedType, Model>>;
  readonly readsElements: boolean;
  /** The process that decides what has expired at a node; undefined if its clock has just gone far back. */
  judgeAt(node: NodeId): string | undefined;
  /** Whether a node has peers, and its clock alone is far from the true time since a jump. */
  isSteppedAlone(node: NodeId): boolean;
  /** How long a node has been paused so far. */
  totalPausedMs(node: NodeId): number;
}

/** An operation that has no response yet. */
interface Pending {
  readonly node: NodeId;
  readonly name: string;
  readonly isWrite: boolean;
  readonly onGone: () => void;
}

/** Probe: a replica never said whether it had made an update. */
export const MINTER_SILENT = "a minter was silent";
export const STRANDED = "a write reached its node after its connection had broken";
export const READ_FIRST = "a change read first what it acted on";
export const BATCH_SENT = "a batch was sent";
export const LARGE_VALUE = "a large value was written";

const RETRY_AFTER_MS = 50;
/** A client repeats a silent write after this time, and after this share of its timeout. */
const LATE_MS_MIN = 250;
const LATE_SHARE = 0.25;
/** How much later the first attempt arrives. It doubles from client to client, so that others write meanwhile. */
const LATE_AFTER_MS = 300;
/** Clocks drift by less than this, and deadlines are kept by the node's own clock. */
const DRIFT_MAX = 0.001;
const SLACK_MS = 1;

type AnyRequest = Operation | RangeReading | Clearing | UpdateRequest;

export class Workload {
  readonly tally: Tally = { acknowledged: 0, unknown: 0, refused: 0 };
  readonly failures = new Map<Failure["kind"], number>();
  private readonly pending = new Set<Pending>();
  /** The last stamp that each client has read of each key; it sends it with its writes. */
  private readonly seen = new Map<string, Stamp>();
  private readonly keptIds: KeptIds;
  /** The first attempt at each write of a register that may still be repeated, by the name of the write. */
  private readonly firstAttempts = new Map<string, { readonly opStart: OperationStart; readonly begunMs: number }>();
  private readonly clocks: ClientClocks;
  private operations = 0;
  /** The number of operations that wait for their next try. */
  private retrying = 0;

  constructor(private readonly host: WorkloadHost) {
    this.clocks = new ClientClocks(host.cluster);
    this.keptIds = new KeptIds(host.cluster.config.limits);
  }

  /** Whether no write is under way. */
  get isQuiet(): boolean {
    for (const { isWrite } of this.pending) if (isWrite) return false;
    return true;
  }

  /** The names of all operations that have no response yet. */
  get outstanding(): string[] {
    const waiting = [...this.pending].map(({ name }) => name);
    return this.retrying === 0 ? waiting : [...waiting, `${this.retrying} retries`];
  }

  run(operation: AnyRequest): void {
    this.attempt(operation, this.nameOf(operation), 0);
  }

  runBatch(items: readonly Operation[]): void {
    const first = items[0] as Operation;
    const node = this.nodeFor(first.node);
    if (node === undefined) {
      this.tally.refused += items.length;
      return;
    }

    const batch = new BatchSender();
    for (const item of items) {
      if (item.kind === "read") this.read(item, this.nameOf(item), node, 0, batch);
      else this.write(item, this.nameOf(item), node, 0, batch);
    }
    this.host.noted.add(BATCH_SENT);
    batch.sendTo(this.host.cluster.member(node), backgroundOf(first));
  }

  private nameOf({ kind, key, level }: AnyRequest): string {
    return `${kind} ${++this.operations} key ${key} ${level}`;
  }

  /** A process died, with all requests that it had. */
  onGone(node: NodeId): void {
    for (const pending of [...this.pending]) if (pending.node === node) pending.onGone();
  }

  private attempt(operation: AnyRequest, name: string, tryNumber: number): void {
    const node = this.nodeFor(operation.node + tryNumber);
    if (node === undefined) {
      this.tally.refused++;
      return;
    }
    if (operation.kind === "range") this.range(operation, name, node, tryNumber);
    else if (operation.kind === "clear") this.clear(operation, name, node, tryNumber);
    else if ("type" in operation) this.attemptUpdate(operation, name, node, tryNumber);
    else if (operation.kind === "read") this.read(operation, name, node, tryNumber);
    else this.write(operation, name, node, tryNumber);
  }

  private read(operation: Operation, name: string, node: NodeId, tryNumber: number, batch?: BatchSender): void {
    const { cluster, checker, hedge } = this.host;
    const opStart = this.begin(operation, name, node);
    const { level, deadlineMs: timeoutMs } = operation;
    const request = { ...addressOf(operation.key), level, timeoutMs, hedge, readRepair: operation.readRepair };
    const done = this.expect(operation, opStart.name, node, tryNumber);
    (batch ?? cluster.member(node)).read(
      request,
      (outcome) => {
        if (outcome.ok) {
          checker.onRead(opStart, outcome.view, operation.readRepair, this.host.judgeAt(node));
          this.see(operation, outcome.view.context);
        }
        done(outcome);
      },
      backgroundOf(operation),
    );
  }

  private write(operation: Operation, name: string, node: NodeId, tryNumber: number, batch?: BatchSender): void {
    const { cluster, checker } = this.host;
    const own = { ...this.begin(operation, name, node), timeoutMs: operation.deadlineMs };
    const nowMs = cluster.clock.wallMs();
    const first = this.firstAttempts.get(name) ?? { opStart: own, begunMs: nowMs };
    const opStart = checker.repeated(own, first.opStart);
    this.firstAttempts.set(name, first);
    const attempt = this.clocks.attemptOf(operation.client, node, first.begunMs, tryNumber > 0);
    const value = operation.kind === "delete" ? undefined : `value ${name}`;
    const op = this.opOf(operation, value);
    if (op.kind === "put") checker.onAttempt(operation.key, `${value}`, op.expiresAtMs);
    const { level, deadlineMs: timeoutMs, isAware } = operation;
    const seen = isAware ? this.seen.get(sessionOf(operation)) : undefined;
    const context = seen === undefined ? EMPTY_CONTEXT : contextUpTo(seen);
    // Half of the clients delete only what they have read, the others whatever is there.
    const takesLatest = op.kind !== "delete" || seen === undefined || operation.client % 2 === 0;
    const isLasting = value !== undefined && operation.ttlMs === undefined;
    const vanishing = isLasting
      ? undefined
      : checker.onVanish(operation.key, nowMs, takesLatest ? undefined : seen, expiryOf(op));
    const request = { ...addressOf(operation.key), op, context, takesLatest, attempt, level, timeoutMs };
    if (operation.strandedMs !== undefined && tryNumber === 0)
      return this.strand(operation, name, node, request, batch);

    const done = this.expect(operation, opStart.name, node, tryNumber);
    const member = cluster.member(node);
    const hasWrongExpiry = expiryOf(op) !== undefined && this.host.isSteppedAlone(node);
    (batch ?? member).write(
      request,
      (outcome) => {
        if (hasWrongExpiry) this.checkRefused(opStart.name, node, outcome.ok);
        this.clocks.onResponse(operation.client, member.clockForClient(attempt, !outcome.ok));
        if (outcome.ok) {
          if (op.kind === "put") this.host.clears.onPut(opStart, node, attempt, lastStampOf(outcome.context) as Stamp);
          if (takesLatest) checker.onWritten(opStart, value, outcome.context, context);
          else checker.onTaken(opStart, outcome.context, context);
          this.see(operation, outcome.context);
          if (operation.valueBytes !== undefined) this.host.noted.add(LARGE_VALUE);
          if (vanishing !== undefined) vanishing.stamp = lastStampOf(outcome.context);
          if (tryNumber > 0 && op.kind === "put") this.deliverLate(operation, request, first.begunMs);
        } else if (!outcome.failure.mayHaveApplied) checker.onRefused(operation.key, value, vanishing);
        done(outcome);
        if (outcome.ok && operation.strandedMs !== undefined) this.overwrite(operation);
      },
      backgroundOf(operation),
    );
  }

  /** A real node computes the expiry of a put by its own clock, so it must refuse that put while its clock is wrong. */
  private checkRefused(name: string, node: NodeId, isAcknowledged: boolean): void {
    const { checks, violations } = this.host.checker;
    // The put may have waited in a queue until the clock was set right.
    const isExcused = !this.host.isSteppedAlone(node);
    if (checks.count("steppedClock", isExcused) && isAcknowledged)
      violations.push(`${name}: acknowledged with an expiry from a stepped clock`);
  }

  /**
   * The client loses its connection, as when a proxy reloads, but its request lives on. It repeats the write at the next
   * node, by the rule of the real client.
   */
  private strand(operation: Operation, name: string, node: NodeId, request: WriteRequest, batch?: BatchSender): void {
    const { cluster, noted } = this.host;
    this.tally.unknown++;
    this.host.say(`${name} at ${node}: its connection broke`);
    const arrive = () => {
      if (!this.host.serves(node)) return;
      noted.add(STRANDED);
      // Nobody gets the response, but the write is under way until then.
      const pending: Pending = { node, name, isWrite: true, onGone: () => this.pending.delete(pending) };
      this.pending.add(pending);
      (batch ?? cluster.member(node)).write(request, pending.onGone, backgroundOf(operation));
    };
    if (batch === undefined) this.later(operation.strandedMs ?? 0, arrive);
    else arrive();
    this.later(repeatableAfterMs(request.timeoutMs), () => this.attempt(operation, name, 1));
  }

  /** Writes the key as soon as a call has ended, and reads it when no attempt of that call can be under way any more. */
  private overwrite({ strandedMs: _, valueBytes: _bytes, ...operation }: Operation): void {
    this.later(0, () => this.run({ ...operation, kind: "put", node: operation.node + 1, ttlMs: undefined }));
    this.later(operation.deadlineMs, () => this.run({ ...operation, kind: "read", level: "QUORUM" }));
  }

  /**
   * Sends the first attempt again, as if it had been delayed in the network until long after its client got its
   * response. It must not replace later writes.
   */
  private deliverLate(operation: Operation, request: WriteRequest, begunMs: number): void {
    const { cluster, checker } = this.host;
    const begunUs = request.attempt?.begunUs ?? 0;
    const repeatedAtMs = begunMs + Math.max(LATE_MS_MIN, LATE_SHARE * request.timeoutMs);
    const delayMs = Math.max(0, repeatedAtMs - cluster.clock.wallMs()) + LATE_AFTER_MS * 2 ** operation.client;
    this.later(delayMs, () => {
      const node = this.nodeFor(operation.node);
      const attempt = { begunUs, repeatedMs: undefined };
      // It may write the value once more, which then expires under the new stamp.
      if (operation.ttlMs !== undefined)
        checker.onVanish(operation.key, cluster.clock.wallMs(), undefined, expiryOf(request.op));
      if (node !== undefined) cluster.member(node).write({ ...request, attempt }, () => {});
    });
  }

  private range(reading: RangeReading, name: string, node: NodeId, tryNumber: number): void {
    const { key, client, level, cellsMax, readRepair, isReverse } = reading;
    const datacenter = this.host.cluster.member(node).ring.datacenterOf(node);
    const bounds = { ...boundsOf(reading), isReverse };
    const asked = { name: `${name} at ${node}`, key, client, level, cellsMax, readRepair, datacenter, ...bounds };
    this.page(reading, asked, node, tryNumber);
  }

  private clear(clearing: Clearing, name: string, node: NodeId, tryNumber: number): void {
    const { cluster, rows, clears } = this.host;
    const { key, level, deadlineMs: timeoutMs } = clearing;
    const bounds = boundsOf(clearing);
    const onOutcome = clears.begin(rows.cellsIn({ key, ...bounds }), `${name} at ${node}`, node, level);
    const done = this.expect(clearing, `${name} at ${node}`, node, tryNumber);
    cluster.member(node).clear(
      { ...addressOf(key), ...bounds, level, timeoutMs },
      (outcome) => {
        onOutcome(outcome);
        done(outcome);
      },
      backgroundOf(clearing),
    );
  }

  private page(reading: RangeReading, asked: PageAsked, node: NodeId, tryNumber: number): void {
    const { cluster, rows, hedge } = this.host;
    const onPage = rows.begin(asked);
    const done = this.expect(reading, asked.name, node, tryNumber);
    cluster.member(node).range(
      requestOf(asked, reading, hedge),
      (outcome) => {
        if (outcome.ok) onPage(outcome, this.host.judgeAt(node));
        done(outcome);
        if (!outcome.ok || outcome.next === undefined) return;
        const rest = asked.isReverse ? { ...asked, to: outcome.next } : { ...asked, from: outcome.next };
        this.host.cluster.clock.after(0, () => {
          if (this.host.serves(node)) this.page(reading, rest, node, reading.retries);
        });
      },
      backgroundOf(reading),
    );
  }

  private attemptUpdate(change: UpdateRequest, name: string, node: NodeId, tryNumber: number): void {
    const { key, client } = change;
    const operationId = name.replace(/ time .*/, "");
    const asked: ClientOperation = {
      name: `${name} time ${tryNumber} at ${node}`,
      operationId,
      key,
      client,
      ...this.partsOf(change, node),
    };
    if (change.kind === "read") this.readModelled(change, asked, node, tryNumber);
    else this.change(change, asked, node, tryNumber);
  }

  private readModelled(change: UpdateRequest, asked: ClientOperation, node: NodeId, tryNumber: number): void {
    const { cluster, models, hedge } = this.host;
    const { type, key, level, deadlineMs: timeoutMs, readRepair } = change;
    const onView = models[type].read(asked, readRepair);
    const done = this.expect(change, asked.name, node, tryNumber);
    // The first client always reads whole values, which come from the disks.
    const isInParts = this.host.readsElements && change.client > 0;
    cluster
      .member(node)
      .read({ ...addressOf(key, type), level, timeoutMs, hedge, readRepair, isInParts }, (outcome) => {
        if (outcome.ok) onView(wholeViewOf(type, outcome.view));
        done(outcome);
      });
  }

  private change(change: UpdateRequest, asked: ClientOperation, node: NodeId, tryNumber: number): void {
    const { cluster, checker, models, noted } = this.host;
    const { type, key, level, deadlineMs: timeoutMs } = change;
    const attempt = models[type].change(asked, change);
    const { op, context } = attempt;
    const done = this.expect(change, asked.name, node, tryNumber);
    const id = change.isNamed ? changeIdOf(asked.operationId, op) : undefined;
    const request = { ...addressOf(key, type), op, context, id, level, timeoutMs, isMinimal: change.isMinimal };
    cluster.member(node).write(
      request,
      (outcome) => {
        if (outcome.ok) {
          if (latticeNamed(type)?.readsFirst(op, context)) noted.add(READ_FIRST);
          attempt.onAcknowledged(outcome.context, outcome.view);
        } else if (!outcome.failure.mayHaveApplied) attempt.onRefused();
        else if (outcome.failure.received === 0) noted.add(MINTER_SILENT);
        if (!outcome.ok && outcome.failure.kind === "id-reused")
          checker.violations.push(`${asked.name}: its id was another's`);
        done(outcome);
      },
      backgroundOf(change),
    );
  }

  /**
   * How many replicas respond at the change's level, per datacenter; and the same for the read that may come before the
   * change, which asks a majority or as many as the level.
   */
  private partsOf({ key, level }: UpdateRequest, node: NodeId): Pick<ClientOperation, "parts" | "firstParts"> {
    const { cluster, ownership } = this.host;
    const datacenter = cluster.member(node).ring.datacenterOf(node);
    const first = level === "LOCAL_ONE" || level === "LOCAL_QUORUM" ? "LOCAL_QUORUM" : "QUORUM";
    const parts = ownership.partsOf(key, level, datacenter);
    return { parts, firstParts: heldByMore(ownership.partsOf(key, first, datacenter), parts) };
  }

  private begin({ key, level }: Operation, name: string, node: NodeId): OperationStart {
    const { checker, cluster } = this.host;
    return checker.begin(key, `${name} at ${node}`, level, cluster.member(node).ring.datacenterOf(node));
  }

  /** Keeps the highest stamp that a client has read. */
  private see(operation: Operation, context: Context): void {
    const stamp = lastStampOf(context);
    const session = sessionOf(operation);
    const known = this.seen.get(session);
    if (stamp !== undefined && (known === undefined || compareStamps(known, stamp) < 0)) this.seen.set(session, stamp);
  }

  private opOf(operation: Operation, value: string | undefined): Op {
    if (value === undefined) return { kind: "delete" };
    const { ttlMs, valueBytes = 0 } = operation;
    const expiresAtMs = ttlMs === undefined ? undefined : this.host.cluster.clock.wallMs() + ttlMs;
    return { kind: "put", contentType: "text/plain", value: utf8(value.padEnd(valueBytes)), expiresAtMs };
  }

  /** Registers an operation and returns its callback, which must be called exactly once unless the node dies first. */
  private expect(operation: AnyRequest, name: string, node: NodeId, tryNumber: number): (outcome: Outcome) => void {
    const { checker, cluster } = this.host;
    const begunMs = cluster.clock.wallMs();
    const runningMs = () => cluster.clock.nowMs() - this.host.totalPausedMs(node);
    const dueMs = runningMs() + operation.deadlineMs * (1 + DRIFT_MAX) + SLACK_MS;
    const finish = (result: string, count: keyof Tally) => {
      checker.checks.count("deadline");
      if (!this.pending.delete(pending)) checker.violations.push(`${name}: answered twice, or after its node's death`);
      if (runningMs() > dueMs)
        checker.violations.push(`${name}: answered ${Math.round(runningMs() - dueMs)} ms too late`);
      if (count === "acknowledged") this.host.losses.onAcknowledged(operation.key, begunMs);
      this.tally[count]++;
      this.host.say(`${name}: ${result}`);
    };
    const isWrite = operation.kind !== "read" && operation.kind !== "range";
    const firstName = name.replace(/( time \d+)? at .*/, "");
    const isNamed = "isNamed" in operation;
    if (isNamed) this.keptIds.onAsked(firstName, cluster.clock.nowMs());
    const sentMs = cluster.clock.nowMs();
    const retry = () => {
      const isInTime = !isNamed || this.keptIds.mayAsk(operation, firstName, cluster.clock.nowMs() + RETRY_AFTER_MS);
      if (tryNumber < operation.retries && isInTime) this.retry(operation, firstName, tryNumber + 1, sentMs);
    };
    const onGone = () => {
      finish("its node died", isWrite ? "unknown" : "refused");
      // The client does not know whether the change was made. With an id it may try again, because the change counts
      // once.
      if (isNamed || isWrite) retry();
    };
    const pending = { node, name, isWrite, onGone };
    this.pending.add(pending);
    return (outcome) => {
      if (outcome.ok) return finish(okText(outcome), "acknowledged");
      const { kind, mayHaveApplied } = outcome.failure;
      this.failures.set(kind, (this.failures.get(kind) ?? 0) + 1);
      finish(kind, mayHaveApplied ? "unknown" : "refused");
      retry();
    };
  }

  private retry(operation: AnyRequest, name: string, tryNumber: number, sentMs: number): void {
    const isOfRegister = this.firstAttempts.has(name);
    const lateAtMs = sentMs + repeatableAfterMs(operation.deadlineMs);
    const untilLateMs = isOfRegister ? lateAtMs - this.host.cluster.clock.nowMs() : 0;
    this.later(Math.max(RETRY_AFTER_MS, untilLateMs), () => this.attempt(operation, name, tryNumber));
  }

  /** Sends a request after a delay. The run does not end before that. */
  private later(delayMs: number, send: () => void): void {
    this.retrying++;
    this.host.cluster.clock.after(delayMs, () => {
      this.retrying--;
      send();
    });
  }

  /** The first node from `index` on that serves clients. */
  private nodeFor(index: number, { ids } = this.host.cluster): NodeId | undefined {
    for (let step = 0; step < ids.length; step++) {
      const node = ids[(index + step) % ids.length] as NodeId;
      if (this.host.serves(node)) return node;
    }
    return undefined;
  }
}

function expiryOf(op: Op): number | undefined {
  return op.kind === "put" ? op.expiresAtMs : undefined;
}

function boundsOf({ from, to }: RangeReading | Clearing): Pick<PageAsked, "from" | "to"> {
  return { from: from === undefined ? undefined : utf8(from), to: to === undefined ? undefined : utf8(to) };
}

const sessionOf = ({ client, key }: Operation) => `${client}/${key}`;

/** How long a client may retry a change with an id. Ids are not kept for ever, and a later retry would count again. */
class KeptIds {
  /** The time of the first try, by the name that all tries share. */
  private readonly firstMs = new Map<string, number>();

  constructor(private readonly limits: Limits) {}

  onAsked(name: string, nowMs: number): void {
    if (!this.firstMs.has(name)) this.firstMs.set(name, nowMs);
  }

  /** Whether a retry at `atMs` will end before the id may be forgotten. */
  mayAsk({ deadlineMs: timeoutMs }: UpdateRequest, name: string, atMs: number): boolean {
    const { idKeptMs, clockSkewMsMax } = this.limits;
    return atMs - (this.firstMs.get(name) ?? atMs) + timeoutMs + clockSkewMsMax < idKeptMs;
  }
}

/** A quarter of the requests are background work. Client and key decide that, so that a shrunk script keeps it. */
function backgroundOf({ client, key }: AnyRequest): BackgroundRequest | undefined {
  return (client + key) % 4 === 3 ? new BackgroundRequest(client) : undefined;
}
