/**
 * Clients of counters, sets and maps with a sliding expiry.
 *
 * Writes go through any node. So the majority keeps a key alive, while a node that is cut off misses the extensions, and
 * begins new lives at a low level. Some writes are touches, and some have an id. Those with an id are sent again later, also
 * while all other writes pause, and must then neither extend the key nor revive it.
 */

import type { BucketConfig } from "../core/config/cluster.js";
import type { Level } from "../core/config/limits.js";
import type { WriteOutcome } from "../core/coordinator/requests.js";
import { changeIdOf } from "../core/coordinator/update.js";
import { EMPTY_CONTEXT } from "../core/crdt/causal-context.js";
import { type Content, hasValue } from "../core/crdt/lattice.js";
import type { Expiry, Op } from "../core/crdt/operation.js";
import type { NodeId } from "../core/ports.js";
import { textOf } from "../util/bytes.js";
import { happens, pick, shuffled } from "../util/seeded-random.js";
import { keyOf } from "./cells.js";
import { dueWrites, possibleWrites, type SlidingRead, type SlidingWrite } from "./checkers/sliding-keys.js";
import type { ClientHost } from "./client-host.js";
import { PADDING, SlidingClients, type SlidingKey, TIMEOUT_MS } from "./sliding-clients.js";
import { failureText } from "./trace.js";

const TYPES = ["counter", "set", "map"] as const;
type Type = (typeof TYPES)[number];

const bucketOf = (type: Type) => `expiring-${type}`;
export const EXPIRING_BUCKETS: Readonly<Record<string, Partial<BucketConfig>>> = Object.fromEntries(
  TYPES.map((type) => [bucketOf(type), { type, feed: false }]),
);

interface Write extends SlidingWrite {
  readonly kind: "plain" | "with an id" | "touch";
  /** Its own deadline, or that of a later write which has found it alive. */
  keptUntilMs: number;
}

interface Key extends SlidingKey {
  readonly type: Type;
  readonly writes: Write[];
}

const FIRST_NUMBER = 1_700_000;
/** The last is longer than trusted clocks can differ, so a clock that is stepped beyond it must erase nothing. */
const TTLS_MS = [1500, 3000, 40_000];
const PAUSE_MS = 5000;
const LEVELS: readonly Level[] = ["QUORUM", "QUORUM", "QUORUM", "ONE", "ONE", "LOCAL_QUORUM"];
const KINDS: readonly Write["kind"][] = ["plain", "plain", "with an id", "touch"];

export class ExpiringClients extends SlidingClients<Key> {
  constructor(host: ClientHost) {
    const keys = shuffled(host.random, TYPES).map((type, index) => {
      const names = { number: FIRST_NUMBER + index, bucket: bucketOf(type), title: `expiring ${type}` };
      return { ...names, type, ttlMs: TTLS_MS[index] as number, writes: [], pausedUntilMs: 0 };
    });
    super(host, keys);
  }

  /** Begins a call on any key. */
  act(node: NodeId): void {
    const { cluster, random } = this.host;
    const key = pick(random, this.keys);
    const nowMs = cluster.clock.wallMs();
    if (happens(random, 0.3)) return this.read(key, node, pick(random, ["QUORUM", "ALL"] as const));
    if (happens(random, 0.1)) return this.replay(key, node);
    if (happens(random, 0.005)) key.pausedUntilMs = nowMs + PAUSE_MS;
    if (nowMs < key.pausedUntilMs) return;
    this.write(key, node, pick(random, LEVELS));
  }

  private write(key: Key, node: NodeId, level: Level): void {
    const { cluster, losses, random } = this.host;
    if (!this.host.serves(node) || !this.host.isAwake(node)) return;
    const kind = pick(random, KINDS);
    const name = this.nameOf(kind === "touch" ? kind : "write", key, node, level) + PADDING;
    const begunMs = cluster.clock.wallMs();
    const deadlineMs = Math.floor(begunMs) + key.ttlMs;
    const write: Write = { kind, name, begunMs, deadlineMs, keptUntilMs: deadlineMs, era: losses.era };
    key.writes.push(write);
    this.send(key, write, node, level, (outcome) => {
      if (!outcome.ok || outcome.view === undefined || !hasValue(outcome.view)) return;
      write.acknowledged = { atMs: cluster.clock.wallMs(), isByMajority: level === "QUORUM" };
      if (level !== "QUORUM") return;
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
    const request = { bucket: key.bucket, key: keyOf(key.number), level, timeoutMs: TIMEOUT_MS, op, id };
    cluster.member(node).write({ ...request, context: EMPTY_CONTEXT }, (outcome) => {
      const name = `${write.name.trim()} until ${expiry.atMs}`;
      say(outcome.ok ? `${name}: ok` : failureText(name, outcome));
      done(outcome);
    });
  }

  /** The changes that a read must show. */
  private dueAt({ writes }: Key, read: SlidingRead): Write[] {
    const isDue = (write: Write) => dueWrites([{ ...write, deadlineMs: write.keptUntilMs }], read).length > 0;
    return writes.filter((write) => write.kind !== "touch" && isDue(write));
  }

  protected check(key: Key, name: string, read: SlidingRead, content: Content | undefined): void {
    const { checks, violations, losses, say } = this.host;
    const { count, names } = shownIn(key.type, content);
    say(`${name}: ${count} until ${content?.expiresAtMs}`);
    const isLostSince = (era: number) => losses.hasLostCopy(key.number, era);

    const due = this.dueAt(key, read);
    const missing = names && due.find((write) => !names.includes(write.name));
    if (due[0] && checks.count("expiringKept", isLostSince(due[0].era)) && (count < due.length || missing)) {
      const detail = `${count} of at least ${due.length} changes${missing ? `, without ${missing.name.trim()}` : ""}`;
      violations.push(`${name}: a change has vanished before its deadline (${detail})`);
    }

    if (content === undefined || !checks.count("expiringGone", isLostSince(0))) return;
    const inChain = possibleWrites(key.writes, read) as Write[];
    const possible = inChain.filter(({ kind }) => kind !== "touch");
    const expired = names?.find((each) => !possible.some((write) => write.name === each));
    if (count > possible.length || expired !== undefined) {
      const detail = `${count} of at most ${possible.length}, ${expired?.trim()}`;
      violations.push(`${name}: an expired change is shown, or one counts twice (${detail})`);
    }
    if (!key.writes.some(({ deadlineMs }) => deadlineMs === content.expiresAtMs))
      violations.push(`${name}: no change has asked for this deadline (${content.expiresAtMs})`);
  }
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
  if (type === "map") return value;
  return type === "set" ? { count: value.length, names: value } : { count: value };
}
