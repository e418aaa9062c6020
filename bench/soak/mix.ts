/** The soak's mix of loads: its buckets, the share of each load, and the latencies and failures of the operations. */

import { setTimeout as sleep } from "node:timers/promises";
import { MurmurError } from "../../src/client/errors.js";
import type { BucketSettings } from "../../src/core/config/bucket-settings.js";
import { Histogram } from "../../src/testing/load/report.js";
import { pick } from "../../src/util/seeded-random.js";
import { counters } from "./counters.js";
import { hotKey } from "./hot-key.js";
import type { Load, LoadParts } from "./load.js";
import { meters } from "./meters.js";
import { queues, series } from "./rows.js";
import { sessions } from "./sessions.js";
import { transfers } from "./transfers.js";
import { Users } from "./users.js";
import { TTL_MS } from "./waits.js";

const ttl = `${TTL_MS}ms`;

export const BUCKETS: Readonly<Record<string, BucketSettings>> = {
  // Nobody reads this feed and this index. They are there because their entries have to be removed too.
  sessions: { ttl, feed: true, indexes: { byVersion: ["version"] } },
  queues: { type: "row" },
  series: { type: "row", ttl },
  counters: { type: "counter" },
  "exact-counters": { type: "counter" },
  meters: { type: "counter" },
  accounts: { writes: "agreed" },
  "hot-key": { writes: "agreed" },
  receipts: { writes: "agreed", ttl },
  // The version is a field of the index, so that each put moves an entry.
  users: { feed: true, indexes: { byTeam: ["team", "version"] } },
};

const CLOSED_LOOP_LANES = 64;
/** Beyond this number an operation counts as failed without being sent, so that a stalled cluster cannot fill the memory. */
const PENDING_MAX = 4000;
const TICK_MS = 2;

export interface Outcomes {
  /** The operations that have ended, with those that failed. */
  readonly operations: number;
  readonly failed: number;
  /** Of fewer than 1,000 operations, fewer than ten lie above it. */
  readonly p99Ms: number;
}

export interface Traffic extends Outcomes {
  readonly loads: Readonly<Record<string, Outcomes & { readonly errors: Readonly<Record<string, number>> }>>;
  readonly feedLagMs: number;
}

interface Kind {
  readonly name: string;
  readonly percent: number;
  readonly load: Load;
  latencies: Histogram;
  errors: Record<string, number>;
}

export class Mix {
  private readonly users: Users;
  private readonly kinds: readonly Kind[];
  /** This list has each kind once for each percent of its share. */
  private readonly lots: readonly Kind[];
  private pending = 0;
  private isClosed = false;

  constructor(private readonly parts: LoadParts) {
    this.users = new Users(parts);
    const loads: [name: string, percent: number, load: Load][] = [
      ["sessions", 30, sessions(parts)],
      ["series", 21, series(parts)],
      ["queues", 15, queues(parts)],
      ["users", 10, this.users],
      ["counters", 10, counters(parts, "counters", {})],
      ["meters", 5, meters(parts)],
      ["hot-key", 5, hotKey(parts)],
      ["exact-counters", 2, counters(parts, "exact-counters", { idempotencyKey: true })],
      ["transfers", 2, transfers(parts)],
    ];
    this.kinds = loads.map(([name, percent, load]) => ({
      name,
      percent,
      load,
      latencies: new Histogram(),
      errors: {},
    }));
    this.lots = this.kinds.flatMap((kind) => Array<Kind>(kind.percent).fill(kind));
  }

  async fill(): Promise<void> {
    for (const { load } of this.kinds) await load.fill?.();
  }

  /** Makes as many operations as the cluster takes. */
  async closedLoop(signal: AbortSignal): Promise<void> {
    const lane = async () => {
      while (!signal.aborted && !this.isClosed) {
        // An operation may fail without any waiting, and then timers would never run.
        if (!(await this.operate(performance.now()))) await sleep(TICK_MS);
      }
    };
    await Promise.all(Array.from({ length: CLOSED_LOOP_LANES }, lane));
  }

  /** Begins `rate` operations a second, however slow the answers are. A latency counts from when its operation was due. */
  async openLoop(rate: number, signal: AbortSignal): Promise<void> {
    let dueMs = performance.now();
    while (!signal.aborted && !this.isClosed) {
      for (const nowMs = performance.now(); dueMs <= nowMs; dueMs += 1000 / rate) void this.operate(dueMs);
      await sleep(Math.max(TICK_MS, dueMs - performance.now()));
    }
    while (this.pending > 0) await sleep(TICK_MS);
  }

  /** Returns the outcomes since the last call. */
  takeTraffic(): Traffic {
    const all = new Histogram();
    const loads = this.kinds.map((kind) => {
      const { name, latencies, errors } = kind;
      kind.latencies = new Histogram();
      kind.errors = {};
      all.add(latencies.toCounts());
      return [name, { ...outcomesOf(latencies, Object.values(errors)), errors }] as const;
    });
    const failures = loads.map(([, { failed }]) => failed);
    return { ...outcomesOf(all, failures), loads: Object.fromEntries(loads), feedLagMs: this.users.feedLagMs };
  }

  /** See `Load.sweep`. */
  sweep(): Record<string, number> {
    return Object.assign({}, ...this.kinds.map(({ load }) => load.sweep()));
  }

  async audit(): Promise<void> {
    await Promise.all(this.kinds.map(({ load }) => load.audit()));
  }

  close(): Promise<void> {
    this.isClosed = true;
    return this.users.close();
  }

  /** Resolves with whether the operation has succeeded. */
  private async operate(dueMs: number): Promise<boolean> {
    const kind = pick(this.parts.random, this.lots);
    let code: string | undefined;
    try {
      if (++this.pending > PENDING_MAX) code = "not-sent";
      else await kind.load.operate();
    } catch (error) {
      code = error instanceof MurmurError ? error.code : "unexpected";
      if (!(error instanceof MurmurError)) this.parts.checks.note(kind.name, String(error));
    }
    this.pending--;
    kind.latencies.record(performance.now() - dueMs);
    if (code !== undefined) kind.errors[code] = (kind.errors[code] ?? 0) + 1;
    return code === undefined;
  }
}

function outcomesOf(latencies: Histogram, failures: readonly number[]): Outcomes {
  const p99Ms = latencies.steps().find(({ shareAbove }) => shareAbove <= 0.01)?.ms ?? 0;
  return { operations: latencies.count, failed: failures.reduce((sum, count) => sum + count, 0), p99Ms };
}
