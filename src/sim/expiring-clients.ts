/**
 * Clients of counters, sets and maps with a sliding expiry.
 *
 * Writes go through any node. So the majority keeps a key alive, while a node that is cut off misses the extensions, and
 * begins new lives at a low level. Some writes are touches, and some have an id. Those with an id are sent again later, also
 * while all other writes pause, and must then neither extend the key nor revive it.
 *
 * Each run has a key of each type, and a row whose cells expire at different times, and which is also read by ranges. Some
 * keys and cells are deleted now and then, with or without the context of a read, and the next write creates them again.
 */

import type { BucketConfig } from "../core/config/cluster.js";
import type { Level } from "../core/config/limits.js";
import type { WriteOutcome } from "../core/coordinator/requests.js";
import { changeIdOf } from "../core/coordinator/update.js";
import { type Context, EMPTY_CONTEXT, isEmptyContext } from "../core/crdt/causal-context.js";
import { type Content, hasValue } from "../core/crdt/lattice.js";
import type { Expiry, Op } from "../core/crdt/operation.js";
import { ROW } from "../core/crdt/registry.js";
import type { NodeId } from "../core/ports.js";
import { compareBytes, equalBytes, textOf, utf8 } from "../util/bytes.js";
import { between, happens, pick, type Random, shuffled } from "../util/seeded-random.js";
import { type Address, keyOf } from "./cells.js";
import {
  type Acknowledgement,
  dueWrites,
  meets,
  possibleWrites,
  type SlidingRead,
  type SlidingWrite,
} from "./checkers/sliding-keys.js";
import type { ClientHost } from "./client-host.js";
import { PADDING, SlidingClients, type SlidingKey, TIMEOUT_MS } from "./sliding-clients.js";
import { failureText } from "./trace.js";

const TYPES = ["counter", "set", "map"] as const;
type Type = (typeof TYPES)[number];

const bucketOf = (type: Type) => `expiring-${type}`;
const rowBucketOf = (type: Type) => `expiring-row-of-${type}`;
export const EXPIRING_BUCKETS: Readonly<Record<string, Partial<BucketConfig>>> = Object.fromEntries(
  TYPES.flatMap((type) => [
    [bucketOf(type), { type, feed: false }],
    [rowBucketOf(type), { type: ROW, cells: type, feed: false }],
  ]),
);

interface Write extends SlidingWrite {
  readonly kind: "plain" | "with an id" | "touch";
  /** Its own deadline, or that of a later write which has found it alive. */
  keptUntilMs: number;
  /** The deletes that must have removed it. */
  readonly deletes: Acknowledgement[];
}

interface Delete {
  /**
   * It may remove the writes that have begun by this time: the end of the read whose context it has, or else its own end.
   * One with an unknown outcome never ends, because it "may become visible now, later, or never" (docs/guarantees.md).
   */
  reachMs: number;
}

/** What the client of a delete has read. */
interface Observed {
  readonly context: Context;
  readonly endedMs: number;
  /** The writes that the read had to show. */
  readonly writes: readonly Write[];
}

interface Key extends SlidingKey {
  readonly type: Type;
  readonly writes: Write[];
  /** The share of its calls that are deletes. */
  readonly deleteShare: number;
  /** The deletes that were not refused. */
  readonly deletes: Set<Delete>;
}

const FIRST_NUMBER = 1_700_000;
/** The last is longer than trusted clocks can differ, so a clock that is stepped beyond it must erase nothing. */
const TTLS_MS = [1500, 3000, 40_000];
const PAUSE_MS = 5000;
const LEVELS: readonly Level[] = ["QUORUM", "QUORUM", "QUORUM", "ONE", "ONE", "LOCAL_QUORUM"];
const KINDS: readonly Write["kind"][] = ["plain", "plain", "with an id", "touch"];
const DELETE_SHARES = [0, 0.05, 0.25];
/** A client deletes what it has read within this time, in which others write. */
const THINKING_MS_MAX = 500;

export class ExpiringClients extends SlidingClients<Key> {
  constructor(host: ClientHost) {
    super(host, drawKeys(host.random));
  }

  /** Begins a call on any key. */
  act(node: NodeId): void {
    const { cluster, random } = this.host;
    const key = pick(random, this.keys);
    const nowMs = cluster.clock.wallMs();
    const readLevel = pick(random, ["QUORUM", "ALL"] as const);
    if (key.sort !== undefined && happens(random, 0.1)) return this.readRow(key, node, readLevel);
    if (happens(random, 0.25)) return this.read(key, node, readLevel);
    if (happens(random, 0.1)) return this.replay(key, node);
    if (happens(random, 0.005)) key.pausedUntilMs = nowMs + PAUSE_MS;
    if (nowMs < key.pausedUntilMs) return;
    if (happens(random, key.deleteShare)) this.deleteAfterRead(key, node, readLevel);
    else this.write(key, node, pick(random, LEVELS));
  }

  /** A delete without a context goes to the node that has just responded, so that its outcome is seldom unknown. */
  private deleteAfterRead(key: Key, node: NodeId, level: Level): void {
    const { cluster, random } = this.host;
    this.read(key, node, level, (read, { context }) => {
      if (isEmptyContext(context) || happens(random, 0.5)) return this.delete(key, node, undefined);
      const observed = { context, endedMs: read.endedMs, writes: this.dueAt(key, read) };
      const afterMs = between(random, 0, THINKING_MS_MAX);
      cluster.clock.after(afterMs, () => this.delete(key, pick(random, cluster.ids), observed));
    });
  }

  private delete(key: Key, node: NodeId, observed: Observed | undefined): void {
    const { cluster, random, say } = this.host;
    if (!this.host.serves(node) || !this.host.isAwake(node) || this.host.isStopped()) return;
    const level = pick(random, LEVELS);
    const name = this.nameOf(observed ? "delete with a context" : "delete", key, node, level);
    // "Without a context, a removal in a counter, set or map reads a majority of the replicas, even at `ONE`", and
    // "increments that no majority has yet may survive a delete" (docs/types.md).
    const isFound = ({ acknowledged }: Write) => acknowledged?.isByMajority === true && level !== "LOCAL_QUORUM";
    const removed = observed?.writes ?? key.writes.filter(isFound);
    const deletion = { reachMs: observed?.endedMs ?? Number.POSITIVE_INFINITY };
    key.deletes.add(deletion);

    const request = { ...addressOf(key), level, timeoutMs: TIMEOUT_MS, context: observed?.context ?? EMPTY_CONTEXT };
    cluster.member(node).write({ ...request, op: { kind: "delete" } }, (outcome) => {
      say(outcome.ok ? `${name}: ok` : failureText(name, outcome));
      if (!outcome.ok && !outcome.failure.mayHaveApplied) key.deletes.delete(deletion);
      if (!outcome.ok) return;
      const acknowledged = { atMs: cluster.clock.wallMs(), isByMajority: level === "QUORUM" };
      deletion.reachMs = Math.min(deletion.reachMs, acknowledged.atMs);
      for (const write of removed) write.deletes.push(acknowledged);
    });
  }

  /** Reads the first page of a cell's row, and checks each cell whose place the page covers. */
  private readRow(key: Key, node: NodeId, level: Level): void {
    const { cluster, random, checks, hedge } = this.host;
    if (!this.host.serves(node)) return;
    const [name, begunMs] = [this.nameOf("range", key, node, level), cluster.clock.wallMs()];
    const cells = this.keys.filter(({ number }) => number === key.number);
    const page = { from: undefined, to: undefined, cellsMax: between(random, 1, cells.length) };
    const how = { level, timeoutMs: TIMEOUT_MS, hedge, readRepair: true };
    cluster.member(node).range({ bucket: key.bucket, key: keyOf(key.number), ...page, ...how }, (outcome) => {
      if (!outcome.ok) return;
      checks.count("expiringCells");
      for (const cell of cells) {
        const sort = cell.sort as Uint8Array;
        if (outcome.next !== undefined && compareBytes(sort, outcome.next) >= 0) continue;
        const content = outcome.cells.find((each) => equalBytes(each.sort, sort))?.view.contents[0];
        this.check(cell, `${name}, ${cell.title}`, this.endingRead(level, begunMs), content);
      }
    });
  }

  private write(key: Key, node: NodeId, level: Level): void {
    const { cluster, losses, random } = this.host;
    if (!this.host.serves(node) || !this.host.isAwake(node)) return;
    const kind = pick(random, KINDS);
    const name = this.nameOf(kind === "touch" ? kind : "write", key, node, level) + PADDING;
    const begunMs = cluster.clock.wallMs();
    const deadlineMs = Math.floor(begunMs) + key.ttlMs;
    const write: Write = { kind, name, begunMs, deadlineMs, keptUntilMs: deadlineMs, era: losses.era, deletes: [] };
    key.writes.push(write);
    this.send(key, write, node, level, (outcome) => {
      if (!outcome.ok) return;
      const isAlive = outcome.view !== undefined && hasValue(outcome.view);
      if (kind === "touch" && !isAlive) return;
      write.acknowledged = { atMs: cluster.clock.wallMs(), isByMajority: level === "QUORUM" };
      if (level !== "QUORUM" || !isAlive) return;
      for (const earlier of this.dueAt(key, this.endingRead(level, begunMs)))
        earlier.keptUntilMs = Math.max(earlier.keptUntilMs, deadlineMs);
    });
  }

  /** Sends the last change again that a majority has acknowledged, with a later deadline, while its id is remembered. */
  private replay(key: Key, node: NodeId): void {
    const { cluster } = this.host;
    const write = key.writes.findLast(({ kind, acknowledged }) => kind === "with an id" && acknowledged?.isByMajority);
    if (write === undefined || !this.host.serves(node) || !this.host.isAwake(node)) return;
    const { idKeptMs, keptIdsMax } = cluster.config.limits;
    const ageMs = cluster.clock.wallMs() - write.begunMs + TIMEOUT_MS + 2 * this.host.clocksOffMs(0);
    if (ageMs < idKeptMs / 2 && key.writes.length < keptIdsMax) this.send(key, write, node, "QUORUM", () => {});
  }

  private send(key: Key, write: Write, node: NodeId, level: Level, done: (outcome: WriteOutcome) => void): void {
    const { cluster, say } = this.host;
    const expiry = { atMs: Math.floor(cluster.clock.wallMs()) + key.ttlMs, isDefault: false };
    const op: Op = write.kind === "touch" ? { kind: "touch", expiry } : opOf(key.type, write.name, expiry);
    const id = write.kind === "with an id" ? changeIdOf(write.name, op) : undefined;
    const request = { ...addressOf(key), level, timeoutMs: TIMEOUT_MS, op, id };
    cluster.member(node).write({ ...request, context: EMPTY_CONTEXT }, (outcome) => {
      const name = `${write.name.trim()} until ${expiry.atMs}`;
      say(outcome.ok ? `${name}: ok` : failureText(name, outcome));
      done(outcome);
    });
  }

  /** The changes that a read must show. */
  private dueAt({ writes, deletes }: Key, read: SlidingRead): Write[] {
    const reachMs = Math.max(...deletes.values().map((deletion) => deletion.reachMs));
    const isDue = (write: Write) => dueWrites([{ ...write, deadlineMs: write.keptUntilMs }], read).length > 0;
    return writes.filter((write) => write.kind !== "touch" && write.begunMs > reachMs && isDue(write));
  }

  protected check(key: Key, name: string, read: SlidingRead, content: Content | undefined): void {
    const { checks, violations, losses, say } = this.host;
    const { count, names } = shownIn(key.type, content);
    say(`${name}: ${count} until ${content?.expiresAtMs}`);
    const isLostSince = (era: number) => losses.hasLostCopy(key.number, era);

    const due = this.dueAt(key, read);
    const missing = names && due.find((write) => !names.includes(write.name));
    const keptCheck = key.deletes.size === 0 ? "expiringKept" : "expiringAnew";
    if (due[0] && checks.count(keptCheck, isLostSince(due[0].era)) && (count < due.length || missing)) {
      const detail = `${count} of at least ${due.length} changes${missing ? `, without ${missing.name.trim()}` : ""}`;
      violations.push(`${name}: a change has vanished before its deadline (${detail})`);
    }

    const possible = (possibleWrites(key.writes, read) as Write[]).filter(({ kind }) => kind !== "touch");
    const deleted = possible.filter(({ deletes }) => deletes.some((each) => meets(read, each)));
    // After any loss a count has no bound, so only a name can tell that a deleted change is back.
    const binding = deleted.filter(({ era }) => !isLostSince(key.type === "counter" ? 0 : era));
    if (deleted.length > 0 && checks.count("expiringDeleted", binding.length === 0)) {
      const back = names && binding.find((write) => names.includes(write.name));
      const most = possible.length - binding.length;
      if (back || (count > most && !isLostSince(0)))
        violations.push(`${name}: a deleted change is shown (${count} of at most ${most}, ${back?.name.trim()})`);
    }

    if (content === undefined || !checks.count("expiringGone", isLostSince(0))) return;
    const expired = names?.find((each) => !possible.some((write) => write.name === each));
    if (count > possible.length || expired !== undefined) {
      const detail = `${count} of at most ${possible.length}, ${expired?.trim()}`;
      violations.push(`${name}: an expired change is shown, or one counts twice (${detail})`);
    }
    if (!key.writes.some(({ deadlineMs }) => deadlineMs === content.expiresAtMs))
      violations.push(`${name}: no change has asked for this deadline (${content.expiresAtMs})`);
  }
}

/** A key of each type, and a row with as many cells. Within both groups, the expiries and the shares of deletes differ. */
function drawKeys(random: Random): Key[] {
  const plain = shuffled(random, TYPES).map((type, index) => {
    return { type, number: FIRST_NUMBER + index, bucket: bucketOf(type), title: `expiring ${type}` };
  });
  const type = pick(random, TYPES);
  const row = { type, number: FIRST_NUMBER + plain.length, bucket: rowBucketOf(type) };
  const cells = shuffled(random, ["a", "b", "c"]).map((sort) => {
    return { ...row, sort: utf8(sort), title: `expiring ${type} in cell ${sort}` };
  });
  return [plain, cells].flatMap((group) => {
    const shares = shuffled(random, DELETE_SHARES);
    return group.map((key, index) => {
      const habits = { ttlMs: TTLS_MS[index] as number, deleteShare: shares[index] as number };
      return { ...key, ...habits, writes: [], deletes: new Set<Delete>(), pausedUntilMs: 0 };
    });
  });
}

function addressOf({ bucket, number, sort }: Key): Address {
  return { bucket, key: keyOf(number), sort };
}

function opOf(type: Type, name: string, expiry: Expiry): Op {
  const add = { kind: "add", by: 1 } as const;
  const edit = { kind: "edit-set", add: [name], remove: [] } as const;
  if (type !== "map") return { ...(type === "counter" ? add : edit), expiry };
  return {
    kind: "edit-map",
    set: [],
    counters: [["count", add]],
    sets: [["names", edit]],
    maps: [],
    remove: [],
    expiry,
  };
}

/** How many changes a value shows, and which. A counter does not tell which. */
function shownIn(type: Type, content: Content | undefined): { count: number; names?: readonly string[] } {
  if (content === undefined) return { count: 0 };
  const { value } = JSON.parse(textOf(content.value) as string);
  if (type === "map") return { count: value.count ?? 0, names: value.names ?? [] };
  return type === "set" ? { count: value.length, names: value } : { count: value };
}
