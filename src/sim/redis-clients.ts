/**
 * Clients of merged Redis keys with a sliding expiry, as sessions and limiters have it.
 *
 * Most writes of a key go through one node at QUORUM, and keep it alive. The others go through any node at a low level.
 * While such a node is cut off, it misses the extensions, and finds the key expired. Now and then all writes of a key
 * pause, so that it does expire. checkers/sliding-keys.ts says what reads must show.
 */

import type { BucketConfig } from "../core/config/cluster.js";
import type { Level } from "../core/config/limits.js";
import { EMPTY_CONTEXT } from "../core/crdt/causal-context.js";
import type { Content } from "../core/crdt/lattice.js";
import { type Edit, type Value, type ValueType, valueIn } from "../core/crdt/redis/redis-value.js";
import type { NodeId } from "../core/ports.js";
import { happens, pick, shuffled } from "../util/seeded-random.js";
import { keyOf } from "./cells.js";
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
const LOW_LEVELS: readonly Level[] = ["ONE", "ONE", "LOCAL_QUORUM"];

export class RedisClients extends SlidingClients<Key> {
  constructor(host: ClientHost) {
    const { random, cluster } = host;
    const keys = shuffled(random, TYPES).map((type, index) => {
      const [ttlMs, home] = [TTLS_MS[index] as number, pick(random, cluster.members)];
      const names = { number: FIRST_NUMBER + index, bucket: BUCKET, title: `Redis ${type}` };
      return { ...names, type, ttlMs, home, writes: [], pausedUntilMs: 0 };
    });
    super(host, keys);
  }

  /** Begins a call on any key. */
  act(node: NodeId): void {
    const { cluster, random } = this.host;
    const key = pick(random, this.keys);
    const nowMs = cluster.clock.wallMs();
    if (happens(random, 0.3)) return this.read(key, node, pick(random, ["QUORUM", "ALL"] as const));
    if (happens(random, 0.005)) key.pausedUntilMs = nowMs + PAUSE_MS;
    if (nowMs < key.pausedUntilMs) return;
    if (happens(random, 0.15)) this.write(key, node, pick(random, LOW_LEVELS));
    else this.write(key, key.home, "QUORUM");
  }

  private write(key: Key, node: NodeId, level: Level): void {
    const { cluster, losses, say } = this.host;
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
    const op = { kind: "edit-redis", nowMs: Math.floor(cluster.nodeClock(node).wallMs()), edits } as const;
    const request = { bucket: BUCKET, key: keyOf(key.number), level, timeoutMs: TIMEOUT_MS, op };
    cluster.member(node).write({ ...request, context: EMPTY_CONTEXT }, (outcome) => {
      say(outcome.ok ? `${name}: ${outcome.responses?.[0]?.text}` : failureText(name, outcome));
      if (outcome.ok) write.acknowledged = { atMs: cluster.clock.wallMs(), isByMajority: level === "QUORUM" };
    });
  }

  protected check(key: Key, name: string, read: SlidingRead, content: Content | undefined): void {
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
