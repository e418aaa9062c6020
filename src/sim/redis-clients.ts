/**
 * Clients of merged Redis keys with a sliding expiry, as sessions and limiters have it.
 *
 * Most writes of a key go through one node at QUORUM, and keep it alive. The others go through any node at a low level.
 * While such a node is cut off, it misses the extensions, and finds the key expired. Now and then all writes of a key
 * pause, so that it does expire. checkers/sliding-keys.ts says what reads must show.
 *
 * One more key outlasts the run. Its writes go through any node, and give it any deadline, or none: see
 * checkers/redis-deadlines.ts.
 */

import type { BucketConfig } from "../core/config/cluster.js";
import type { Level } from "../core/config/limits.js";
import type { WriteOutcome } from "../core/coordinator/requests.js";
import { EMPTY_CONTEXT } from "../core/crdt/causal-context.js";
import type { Content } from "../core/crdt/lattice.js";
import { NEVER } from "../core/crdt/redis/redis-expiry.js";
import { type Edit, type Value, type ValueType, valueIn } from "../core/crdt/redis/redis-value.js";
import type { NodeId } from "../core/ports.js";
import { below, between, happens, pick, shuffled } from "../util/seeded-random.js";
import { keyOf } from "./cells.js";
import { allowedDeadlines, type ExpiryCall } from "./checkers/redis-deadlines.js";
import { dueWrites, possibleWrites, type SlidingRead, type SlidingWrite } from "./checkers/sliding-keys.js";
import type { ClientHost } from "./client-host.js";
import { PADDING, SlidingClients, type SlidingKey, TIMEOUT_MS } from "./sliding-clients.js";
import { failureText } from "./trace.js";

const BUCKET = "redis-keys";
export const REDIS_BUCKETS: Readonly<Record<string, Partial<BucketConfig>>> = { [BUCKET]: { type: "redis" } };

interface Key extends SlidingKey {
  readonly type: ValueType;
  /** The node that gets most of its writes. */
  readonly home: NodeId;
  readonly writes: SlidingWrite[];
}

const TYPES: readonly ValueType[] = ["string", "set", "hash"];
const FIRST_NUMBER = 1_600_000;
/** The last is longer than trusted clocks can differ, so a clock that is stepped beyond it must erase nothing. */
const TTLS_MS = [2000, 3000, 40_000];
const PAUSE_MS = 4000;
/** Some edits reach their replica after their timeout. The model assumes that their own deadline has not passed by then. */
const LATE_SHARE = 0.1;
const LATE_MS_MAX = 1500;
const LOW_LEVELS: readonly Level[] = ["ONE", "ONE", "LOCAL_QUORUM"];
/** The least time to live of the key that outlasts the run. */
const LASTING_MS = 100 * 3_600_000;

interface LastingCall extends ExpiryCall {
  /** Whether the process that coordinates the call has ended. */
  isOrphaned(): boolean;
}

export class RedisClients extends SlidingClients<Key> {
  private readonly lasting: Key;
  private readonly lastingCalls: LastingCall[] = [];

  constructor(host: ClientHost) {
    const { random, cluster } = host;
    const keys = shuffled(random, TYPES).map((type, index) => {
      const [ttlMs, home] = [TTLS_MS[index] as number, pick(random, cluster.members)];
      const names = { number: FIRST_NUMBER + index, bucket: BUCKET, title: `Redis ${type}` };
      return { ...names, type, ttlMs, home, writes: [], pausedUntilMs: 0 };
    });
    const names = { number: FIRST_NUMBER + keys.length, title: "lasting Redis string" };
    const lasting: Key = { ...(keys[0] as Key), ...names, type: "string", ttlMs: LASTING_MS, writes: [] };
    super(host, [...keys, lasting]);
    this.lasting = lasting;
  }

  /** Begins a call on any key. */
  act(node: NodeId): void {
    const { cluster, random } = this.host;
    const key = pick(random, this.keys);
    const nowMs = cluster.clock.wallMs();
    if (happens(random, 0.3)) return this.read(key, node, pick(random, ["QUORUM", "ALL"] as const));
    if (key === this.lasting) return this.expireLasting(node, happens(random, 0.2) ? "ONE" : "QUORUM");
    if (happens(random, 0.005)) key.pausedUntilMs = nowMs + PAUSE_MS;
    if (nowMs < key.pausedUntilMs) return;
    if (happens(random, 0.15)) this.write(key, node, pick(random, LOW_LEVELS));
    else this.write(key, key.home, "QUORUM");
  }

  private write(key: Key, node: NodeId, level: Level): void {
    const { cluster, losses } = this.host;
    if (!this.host.serves(node) || !this.host.isAwake(node)) return;
    const name = this.nameOf("write", key, node, level);
    const begunMs = cluster.clock.wallMs();
    const write: SlidingWrite = {
      name: name + PADDING,
      begunMs,
      deadlineMs: Math.floor(begunMs) + key.ttlMs,
      era: losses.era,
    };
    key.writes.push(write);
    const edits: Edit[] = [editOf(key.type, write.name), { kind: "expire", atMs: write.deadlineMs, when: "always" }];
    this.send(key, name, node, level, edits, ({ ok }) => {
      if (ok) write.acknowledged = { atMs: cluster.clock.wallMs(), isByMajority: level === "QUORUM" };
    });
  }

  private expireLasting(node: NodeId, level: Level): void {
    const { cluster, random } = this.host;
    if (!this.host.serves(node) || !this.host.isAwake(node)) return;
    const [begunMs, starts] = [cluster.clock.wallMs(), cluster.startsOf(node)];
    const atMs = happens(random, 0.05) ? undefined : Math.floor(begunMs) + LASTING_MS + below(random, LASTING_MS);
    const call: LastingCall = {
      deadlineMs: atMs ?? NEVER,
      begunMs,
      endedMs: Number.POSITIVE_INFINITY,
      isAcknowledgedByMajority: false,
      isOrphaned: () => !cluster.runs(node) || cluster.startsOf(node) !== starts,
    };
    this.lastingCalls.push(call);
    const name = `${this.nameOf("write", this.lasting, node, level)} until ${call.deadlineMs}`;
    const edits: Edit[] = [editOf("string", ""), { kind: "expire", atMs, when: "always" }];
    this.send(this.lasting, name, node, level, edits, ({ ok }) => {
      call.endedMs = cluster.clock.wallMs();
      call.isAcknowledgedByMajority = ok && level === "QUORUM";
    });
  }

  private send(
    key: Key,
    name: string,
    node: NodeId,
    level: Level,
    edits: Edit[],
    done: (outcome: WriteOutcome) => void,
  ): void {
    const { cluster, random, say } = this.host;
    // The removal of a field that never exists makes the message to the replica recognizable, and changes nothing.
    const mark = `late ${name}.`;
    const isLate = happens(random, LATE_SHARE);
    const endDelay = isLate ? cluster.network.holdBack(mark, between(random, TIMEOUT_MS, LATE_MS_MAX)) : undefined;
    if (isLate) edits.push({ kind: "remove", type: "hash", entries: [[mark, undefined]] });
    const op = { kind: "edit-redis", nowMs: Math.floor(cluster.nodeClock(node).wallMs()), edits } as const;
    const request = { bucket: BUCKET, key: keyOf(key.number), level, timeoutMs: TIMEOUT_MS, op };
    cluster.member(node).write({ ...request, context: EMPTY_CONTEXT }, (outcome) => {
      say(outcome.ok ? `${name}: ${outcome.responses?.[0]?.text}` : failureText(name, outcome));
      endDelay?.();
      done(outcome);
    });
  }

  private checkLasting(name: string, read: SlidingRead, content: Content | undefined): void {
    const { checks, violations, losses, say } = this.host;
    const shownMs = content === undefined ? 0 : (content.expiresAtMs ?? NEVER);
    say(`${name}: until ${shownMs}`);
    for (const call of this.lastingCalls)
      if (call.endedMs > read.endedMs && call.isOrphaned()) call.endedMs = read.endedMs;
    const allowed = allowedDeadlines(this.lastingCalls, read.begunMs);
    if (allowed === undefined || !checks.count("redisDeadline", losses.hasLostCopy(this.lasting.number, 0))) return;
    if (shownMs < allowed.leastMs)
      violations.push(
        `${name}: an expiry has replaced one that its writer cannot have seen (${shownMs}, not ${allowed.leastMs})`,
      );
    else if (!allowed.unreplacedMs.includes(shownMs))
      violations.push(`${name}: an expiry has not replaced one that was acknowledged before it (${shownMs})`);
  }

  protected check(key: Key, name: string, read: SlidingRead, content: Content | undefined): void {
    if (key === this.lasting) return this.checkLasting(name, read, content);
    const { checks, violations, losses, say } = this.host;
    const value = content && valueIn(content);
    const [due, possible] = [dueWrites(key.writes, read), possibleWrites(key.writes, read)];
    const count = countOf(value);
    say(`${name}: ${count}`);
    const isLostSince = (era: number) => losses.hasLostCopy(key.number, era);
    const missing = key.type === "string" ? undefined : due.find((write) => !value?.entries.has(write.name));
    if (due[0] && checks.count("redisKept", isLostSince(due[0].era)) && (count < due.length || missing !== undefined)) {
      const detail = `${count} of at least ${due.length} writes${missing ? `, without ${missing.name.trim()}` : ""}`;
      violations.push(`${name}: a write has vanished before its deadline (${detail})`);
    }
    const names = key.type === "string" || value === undefined ? [] : [...value.entries.keys()];
    const expired = names.find((each) => !possible.some((write) => write.name === each));
    const hasExpired = possible.length < key.writes.length;
    if (
      hasExpired &&
      checks.count("redisExpired", isLostSince(0)) &&
      (count > possible.length || expired !== undefined)
    ) {
      violations.push(
        `${name}: an expired write is shown (${count} of at most ${possible.length}, ${expired?.trim()})`,
      );
    }
  }
}

function editOf(type: ValueType, name: string): Edit {
  if (type === "set") return { kind: "put", type, entries: [[name, ""]] };
  return { kind: "add", type, name: type === "string" ? "" : name, by: "1" };
}

/** The number of writes that a value shows. */
function countOf(value: Value | undefined): number {
  return value?.type === "string" ? Number(value.entries.get("")) : (value?.entries.size ?? 0);
}
