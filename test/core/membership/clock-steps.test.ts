/** A node whose clock has jumped asks its peers before it sets or judges an expiry. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { DEFAULT_HEDGE } from "../../../src/core/config/cluster.js";
import type { Level } from "../../../src/core/config/limits.js";
import type { ListPosition } from "../../../src/core/coordinator/listing/list.js";
import type { ReadOutcome, WriteOutcome } from "../../../src/core/coordinator/requests.js";
import { EMPTY_CONTEXT } from "../../../src/core/crdt/causal-context.js";
import type { Op } from "../../../src/core/crdt/operation.js";
import type { Edit } from "../../../src/core/crdt/redis/redis-value.js";
import { SimCluster } from "../../../src/sim/sim-cluster.js";
import { utf8 } from "../../../src/util/bytes.js";

const STEP_MS = 600_000;
const TTL_MS = 300_000;
const INCREMENT: Edit = { kind: "add", type: "string", name: "", by: "1" };

/** A client of n1. Like the edge of a node, it computes each expiry by the clock of that node. */
class Client {
  readonly cluster: SimCluster;
  level: Level = "QUORUM";

  constructor(nodes = 3) {
    this.cluster = new SimCluster({ seed: "steps", nodes, types: ["redis", "counter", "row", "siblings"] });
    this.cluster.startAll(5000);
  }

  get nowMs(): number {
    return Math.floor(this.cluster.nodeClock("n1").wallMs());
  }

  step(byMs: number, nodes: readonly string[] = ["n1"]): void {
    for (const node of nodes) this.cluster.nodeClock(node).jump(byMs);
  }

  request(bucket: string, key: string) {
    const sort = bucket === "row" ? utf8("cell") : undefined;
    const { level } = this;
    return { bucket, key: utf8(key), sort, level, timeoutMs: 2000, hedge: DEFAULT_HEDGE, readRepair: true };
  }

  write(bucket: string, key: string, op: Op): string {
    return resultOf(this.cluster.write("n1", { ...this.request(bucket, key), op, context: EMPTY_CONTEXT }));
  }

  putOp(ttlMs?: number): Op {
    return { kind: "put", contentType: "", value: utf8("x"), expiresAtMs: ttlMs && this.nowMs + ttlMs };
  }

  put(key: string, ttlMs?: number, bucket = "b"): string {
    return this.write(bucket, key, this.putOp(ttlMs));
  }

  edit(key: string, edit: Edit): string {
    return this.write("redis", key, { kind: "edit-redis", nowMs: this.nowMs, edits: [edit] });
  }

  get(key: string, bucket = "b"): string {
    const outcome = this.cluster.read("n1", this.request(bucket, key));
    return outcome.ok ? outcome.view.contents.map(({ value }) => Buffer.from(value)).join() : resultOf(outcome);
  }

  range(key: string): number | string {
    const outcome = this.cluster.range("n1", {
      ...this.request("row", key),
      from: undefined,
      to: undefined,
      cellsMax: 9,
    });
    return outcome.ok ? outcome.cells.length : outcome.failure.kind;
  }

  list(bucket: string, after?: ListPosition): number | string {
    const outcome = this.cluster.list("n1", { ...this.request(bucket, ""), after, keysMax: 9 });
    if (!outcome.ok) return outcome.failure.kind;
    // A page that has begun well ends before a failure.
    const rest = outcome.next && this.list(bucket, outcome.next);
    return typeof rest === "string" ? rest : outcome.keys.length + (rest ?? 0);
  }

  /** Stores values with and without an expiry at all replicas. */
  fill(): void {
    const results = [
      this.put("session", TTL_MS),
      this.put("account"),
      this.put("sessions", TTL_MS, "row"),
      this.put("accounts", undefined, "row"),
      this.edit("limit", INCREMENT),
      this.edit("limit", { kind: "expire", atMs: this.nowMs + TTL_MS, when: "always" }),
      this.edit("total", INCREMENT),
      this.write("counter", "visits", { kind: "add", by: 1 }),
    ];
    assert.deepEqual(new Set(results), new Set(["ok"]));
    this.cluster.run(1000);
  }
}

function resultOf(outcome: ReadOutcome | WriteOutcome): string {
  if (outcome.ok) return "ok";
  return outcome.failure.mayHaveApplied ? "unknown" : outcome.failure.kind;
}

test("if the peers disagree with a stepped clock, its node refuses from the first request on", () => {
  const firstRequests = [
    (client: Client) => client.put("new", TTL_MS),
    (client: Client) => client.put("new"),
    (client: Client) => client.get("session"),
    (client: Client) => client.get("account"),
    (client: Client) => client.edit("limit", INCREMENT),
    (client: Client) => client.range("sessions"),
  ];
  for (const [nodes, byMs, level] of [
    [3, STEP_MS, "QUORUM"],
    [3, -STEP_MS, "ONE"],
    [2, 15_000, "ONE"],
  ] as const) {
    const client = new Client(nodes);
    client.fill();
    client.level = level;
    for (const request of firstRequests) {
      client.step(byMs);
      assert.equal(request(client), "clock-skew", `${request}`);
      client.step(-byMs);
      assert.equal(client.get("session"), "x");
    }
    assert.deepEqual([client.get("limit", "redis"), client.get("new")], ["1", ""]);
  }
});

test("two stepped clocks of five do not confirm each other", () => {
  for (const other of ["n2", "n3", "n4", "n5"]) {
    const client = new Client(5);
    client.step(-STEP_MS, ["n1", other]);
    assert.equal(client.put("new", TTL_MS), "clock-skew", other);
  }
});

test("if no peer responds, a stepped node refuses only what sets or depends on an expiry", () => {
  for (const [byMs, cutForMs] of [
    [STEP_MS, 0],
    [-STEP_MS, 0],
    [STEP_MS, 10_000],
  ] as const) {
    const client = new Client();
    client.fill();
    client.level = "ONE";
    client.cluster.network.partition([["n1"], ["n2", "n3"]]);
    client.cluster.run(cutForMs);
    client.step(byMs);

    const refused: unknown[] = [
      client.put("new", TTL_MS),
      client.get("session"),
      client.get("limit", "redis"),
      client.range("sessions"),
      client.list("b"),
      client.edit("total", { kind: "expire", atMs: client.nowMs + TTL_MS, when: "always" }),
    ];
    assert.deepEqual(refused, Array(refused.length).fill("clock-skew"));
    client.cluster.run(10_000);
    // The only replica that it reaches is its own, which refuses.
    assert.equal(client.edit("limit", INCREMENT), "unavailable");
    assert.deepEqual([client.put("new"), client.get("account"), client.range("accounts")], ["ok", "x", 1]);
    assert.deepEqual([client.edit("total", INCREMENT), client.list("counter")], ["ok", 1]);
    assert.equal(client.write("counter", "visits", { kind: "add", by: 1 }), "ok");

    client.step(-byMs);
    assert.deepEqual([client.get("session"), client.get("limit", "redis")], ["x", "1"]);
  }
});

test("a stepped node that is cut off takes no living sibling for expired", () => {
  const client = new Client();
  assert.equal(client.put("cart", TTL_MS, "siblings"), "ok");
  client.cluster.run(1000);
  client.cluster.network.partition([["n1"], ["n2", "n3"]]);
  client.cluster.run(10_000);
  client.level = "ONE";
  client.step(STEP_MS);
  assert.equal(client.put("cart", undefined, "siblings"), "ok");
  client.step(-STEP_MS);
  assert.equal(client.get("cart", "siblings"), "x,x");
});

test("a replica refuses an edit of an expiring Redis key whose time is far ahead of its own", () => {
  const client = new Client();
  client.fill();
  const result = client.write("redis", "limit", {
    kind: "edit-redis",
    nowMs: client.nowMs + STEP_MS,
    edits: [INCREMENT],
  });
  assert.deepEqual([result === "ok", client.get("limit", "redis")], [false, "1"]);
});

test("a single node goes on after a jump, and so does a cluster whose clocks all jump", () => {
  for (const nodes of [1, 2, 3, 5]) {
    const client = new Client(nodes);
    client.fill();
    client.step(60_000, client.cluster.ids);
    assert.deepEqual([client.edit("limit", INCREMENT), client.get("limit", "redis")], ["ok", "2"]);
    client.step(STEP_MS, client.cluster.ids);
    assert.deepEqual([client.put("new", TTL_MS), client.get("new"), client.get("session")], ["ok", "x", ""]);
  }
});

test("a put is refused if the clock that gave its expiry is set right while it waits", () => {
  const client = new Client();
  const { cluster } = client;
  client.step(-STEP_MS);
  const outcome = cluster.outcomeOf<WriteOutcome>((done) => {
    const request = { ...client.request("b", "new"), op: client.putOp(TTL_MS), context: EMPTY_CONTEXT };
    cluster.member("n1").write(request, done);
    cluster.run(0);
    client.step(STEP_MS);
  });
  assert.equal(resultOf(outcome), "clock-skew");
});
