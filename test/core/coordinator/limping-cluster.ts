/** A simulated cluster under a steady load of every kind of call, in which one node can limp. */
import { altered } from "../../../src/core/cluster-log/alter.js";
import type { Level } from "../../../src/core/config/limits.js";
import { locate } from "../../../src/core/coordinator/locate.js";
import type { Failed, WriteRequest } from "../../../src/core/coordinator/requests.js";
import { changeIdOf } from "../../../src/core/coordinator/update.js";
import { EMPTY_CONTEXT } from "../../../src/core/crdt/causal-context.js";
import type { Op } from "../../../src/core/crdt/operation.js";
import type { Node } from "../../../src/core/node/node.js";
import type { SimClusterOptions } from "../../../src/sim/sim-cluster.js";
import { utf8 } from "../../../src/util/bytes.js";
import {
  BUCKET,
  keyOf,
  putOf,
  QUORUM,
  TransactionCluster,
  textIn,
} from "../agreement/transactions/transaction-cluster.js";

export const LIMPING = "n3";
export const FAULTS = ["slow disk", "hung disk", "late node"] as const;
export type Fault = (typeof FAULTS)[number];

export const ADD: Op = { kind: "add", by: 1 };
const PUT: Op = putOf("", '{"n":1}').op;
const KEYS = 11;
const ROUND_MS = 200;

export function writeOf(bucket: string, key: string, op: Op = PUT, level: Level = "QUORUM"): WriteRequest {
  return { bucket, key: utf8(key), op, level, timeoutMs: QUORUM.timeoutMs, context: EMPTY_CONTEXT };
}

interface Turn {
  readonly node: Node;
  /** One of a few keys, in rotation. */
  readonly key: string;
  /** A text that no other call of this kind has. */
  readonly unique: string;
  readonly level: Level;
}

type Call = (turn: Turn, done: (outcome: { ok: true } | Failed) => void) => void;

const CALLS: Readonly<Record<string, Call>> = {
  put: ({ node, key, level }, done) => node.write(writeOf("register", key, PUT, level), done),
  get: ({ node, key, level }, done) => node.read({ ...QUORUM, bucket: "register", key: utf8(key), level }, done),
  add: ({ node, key, level }, done) => node.write(writeOf("counter", key, ADD, level), done),
  "first change": ({ node, unique, level }, done) => node.write(writeOf("siblings", unique, PUT, level), done),
  "idempotent add": ({ node, key, unique, level }, done) =>
    node.write({ ...writeOf("counter", `once-${key}`, ADD, level), id: changeIdOf(unique, ADD) }, done),
  cell: ({ node, key, level }, done) => node.write({ ...writeOf("row", "row", PUT, level), sort: utf8(key) }, done),
  range: ({ node, level }, done) =>
    node.range(
      {
        ...QUORUM,
        bucket: "row",
        key: utf8("row"),
        from: undefined,
        to: undefined,
        isReverse: false,
        isCount: false,
        cellsMax: 20,
        level,
      },
      done,
    ),
  listing: ({ node, level }, done) =>
    node.list({ ...QUORUM, bucket: "register", after: undefined, keysMax: 5, level }, done),
  query: ({ node, level }, done) =>
    node.find(
      {
        ...QUORUM,
        bucket: "register",
        index: "byN",
        query: {},
        isReverse: false,
        after: undefined,
        itemsMax: 5,
        level,
      },
      done,
    ),
  "agreed put": ({ node, key }, done) => node.write(writeOf(BUCKET, key), done),
  "agreed get": ({ node, key }, done) => node.read({ ...QUORUM, ...keyOf(key) }, done),
  // Locks and exact keys of Redis consist of such writes.
  "conditional put": ({ node, unique }, done) =>
    node.write({ ...writeOf(BUCKET, unique), condition: { kind: "absent" }, id: changeIdOf(unique, PUT) }, done),
  transaction: ({ node, key }, done) =>
    node.transact({ writes: [putOf(`from-${key}`, "1"), putOf(`to-${key}`, "1")], checks: [], timeoutMs: 2000 }, done),
};

export interface Ended {
  readonly kind: string;
  /** When the call began, counted from the beginning of its load. */
  readonly beganMs: number;
  readonly tookMs: number;
  readonly failure: Failed["failure"] | undefined;
}

export class LimpingCluster extends TransactionCluster {
  private rounds = 0;

  constructor(options: Partial<SimClusterOptions> = {}) {
    const types = ["register", "counter", "siblings", "row", "redis"];
    super({ seed: "limping", bucket: {}, types, buckets: { [BUCKET]: { isAgreed: true } }, ...options });
    this.startAll(4000);
    this.follow(altered(this.topology, [{ kind: "create-index", bucket: "register", name: "byN", fields: ["n"] }], 0));
    this.runUntil(() => this.ids.every((id) => this.member(id).indexStatus()[0]?.isBuilt));
  }

  get healthy(): string[] {
    return this.ids.filter((id) => id !== LIMPING);
  }

  /** Returns a function that ends the fault. */
  limp(fault: Fault): () => void {
    const { distanceMs } = this.network;
    if (fault === "late node")
      this.network.distanceMs = (from, to) => distanceMs(from, to) + (from === LIMPING ? 200 : 0);
    else this.storage(LIMPING).delaySyncs(fault === "slow disk" ? 500 : Number.POSITIVE_INFINITY);
    return () => {
      this.network.distanceMs = distanceMs;
      this.storage(LIMPING).delaySyncs(0);
    };
  }

  /** A key whose first replica is the limping node. */
  keyAtLimping(bucket: string): string {
    for (let number = 0; ; number++) {
      const { replicas } = locate(this.partsOf("n1").coordinators.single, { bucket, key: utf8(`own${number}`) });
      if (replicas[0]?.node === LIMPING) return `own${number}`;
    }
  }

  /** Makes each kind of call five times a second, through these nodes in rotation, and waits for all outcomes. */
  load(coordinators: readonly string[], forMs: number, level: Level = "QUORUM"): Ended[] {
    const ended: Ended[] = [];
    const startMs = this.clock.nowMs();
    const elapsedMs = (): number => this.clock.nowMs() - startMs;
    const calls = Object.entries(CALLS);
    let begun = 0;
    for (let dueMs = 0; dueMs < forMs; dueMs += ROUND_MS) {
      const round = this.rounds++;
      for (const [index, [kind, call]] of calls.entries()) {
        const node = this.member(coordinators[(round + index) % coordinators.length] as string);
        const beganMs = elapsedMs();
        begun++;
        call({ node, key: `k${round % KEYS}`, unique: `u${round}`, level }, (outcome) =>
          ended.push({
            kind,
            beganMs,
            tookMs: elapsedMs() - beganMs,
            failure: outcome.ok ? undefined : outcome.failure,
          }),
        );
        this.run(ROUND_MS / calls.length);
      }
    }
    this.runUntil(() => ended.length === begun);
    return ended;
  }

  /** The sum of the counters that the calls `add` have changed. */
  added(level: Level): number {
    let sum = 0;
    for (let key = 0; key < KEYS; key++) {
      const found = this.read("n1", { ...QUORUM, bucket: "counter", key: utf8(`k${key}`), level });
      sum += found.ok ? Number(JSON.parse(textIn(found.view) as string).value) : Number.NaN;
    }
    return sum;
  }

  /** Writes one agreed key without a pause, with so many callers at each of these nodes. */
  hammer(key: string, coordinators: readonly string[], callers: number, forMs: number): Hammered {
    const result: Hammered = { made: 0, failed: 0, proposers: new Set() };
    const untilMs = this.clock.nowMs() + forMs;
    let running = coordinators.length * callers;
    const put = (at: string): void =>
      this.member(at).write(writeOf(BUCKET, key), (outcome) => {
        result[outcome.ok ? "made" : "failed"]++;
        for (const { node } of outcome.ok ? outcome.replicas : []) result.proposers.add(node);
        if (this.clock.nowMs() < untilMs) this.clock.after(10, () => put(at));
        else running--;
      });
    for (const at of coordinators) for (let caller = 0; caller < callers; caller++) put(at);
    this.runUntil(() => running === 0);
    return result;
  }
}

interface Hammered {
  made: number;
  failed: number;
  readonly proposers: Set<string>;
}
