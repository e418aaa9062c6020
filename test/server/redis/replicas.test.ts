/** The type `redis` on simulated nodes: owners that have missed writes, wrong clocks, and cuts. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { DEFAULT_HEDGE } from "../../../src/core/config/cluster.js";
import type { Level } from "../../../src/core/config/limits.js";
import type { WriteOutcome, WriteRequest } from "../../../src/core/coordinator/requests.js";
import { EMPTY_CONTEXT } from "../../../src/core/crdt/causal-context.js";
import type { Op } from "../../../src/core/crdt/operation.js";
import { SimCluster, type SimClusterOptions } from "../../../src/sim/sim-cluster.js";
import { textOf, utf8 } from "../../../src/util/bytes.js";

const INCR: Op = { kind: "edit-redis", nowMs: 0, edits: [{ kind: "add", type: "string", name: "", by: "1" }] };
const set = (text: string): Op => ({
  kind: "put",
  contentType: "text/plain",
  value: utf8(text),
  expiresAtMs: undefined,
});
const KEY = { bucket: "redis", key: utf8("k"), timeoutMs: 2000 };

const requestOf = (op: Op, level: Level = "QUORUM"): WriteRequest => ({ ...KEY, op, context: EMPTY_CONTEXT, level });
const answerOf = (outcome: WriteOutcome) =>
  outcome.ok ? (outcome.responses?.[0]?.text ?? "OK") : outcome.failure.kind;

function clusterOf(options: Partial<SimClusterOptions> = {}) {
  const cluster = new SimCluster({ seed: 1, nodes: 3, types: ["redis"], ...options });
  const write = (node: string, op: Op, level?: Level) => answerOf(cluster.write(node, requestOf(op, level)));
  const get = (node: string) => {
    const outcome = cluster.read(node, { ...KEY, level: "ALL", hedge: DEFAULT_HEDGE, readRepair: true });
    return outcome.ok ? textOf(outcome.view.contents[0]?.value ?? utf8("none")) : outcome.failure.kind;
  };
  return { cluster, write, get };
}

test("increments through all nodes at once get different numbers", () => {
  const { cluster } = clusterOf();
  cluster.startAll();
  const answers: string[] = [];
  for (const node of [...cluster.ids, ...cluster.ids]) {
    cluster.member(node).write(requestOf(INCR), (outcome) => answers.push(answerOf(outcome)));
  }
  cluster.runUntil(() => answers.length === 6);
  assert.deepEqual(answers.sort(), ["1", "2", "3", "4", "5", "6"]);
});

test("an owner that has missed a SET counts on from it", () => {
  for (const away of ["n1", "n2", "n3"]) {
    const { cluster, write, get } = clusterOf({ limits: { hintRowsMax: 0 } });
    cluster.startAll();
    const others = cluster.ids.filter((node) => node !== away);
    write(away, set("5"), "ALL");
    cluster.network.partition([[away], others]);
    assert.equal(write(others[0] as string, set("50")), "OK");
    cluster.network.heal();
    assert.deepEqual([write(away, INCR), get(away)], ["51", "51"]);
  }
});

test("a SET through a node whose clock is behind replaces what was written before", () => {
  const { cluster, write, get } = clusterOf({ nodes: 4, clock: (index) => ({ offsetMs: index === 3 ? -3000 : 0 }) });
  cluster.startAll();
  for (const first of [INCR, set("5"), { kind: "delete" } as const]) {
    for (const node of cluster.ids) {
      write("n1", { kind: "delete" });
      cluster.run(100);
      write("n1", first);
      assert.deepEqual([write(node, set("70")), get("n2")], ["OK", "70"]);
    }
  }
});

test("at ONE both sides of a cut count, and the sum has all increments", () => {
  const { cluster, write, get } = clusterOf();
  cluster.startAll();
  write("n1", set("10"), "ALL");
  cluster.network.partition([["n1"], ["n2", "n3"]]);
  cluster.run(5000);
  assert.equal(write("n1", INCR), "unavailable");
  assert.deepEqual([write("n1", INCR, "ONE"), write("n1", INCR, "ONE"), write("n2", INCR)], ["11", "12", "11"]);
  cluster.network.heal();
  cluster.run(5000);
  assert.equal(get("n3"), "13");
});

test("a change whose owner goes down is unknown, and does not wait for its deadline", () => {
  const { cluster } = clusterOf({ nodes: 4 });
  cluster.startAll();
  const outcomes = cluster.ids.map((node) => cluster.write(node, requestOf(INCR)));
  const owner = outcomes.map((outcome) => (outcome.ok ? outcome.replicas[0]?.node : undefined))[0] as string;
  const other = cluster.ids.find((node) => node !== owner) as string;
  let outcome: WriteOutcome | undefined;
  cluster.network.pause(owner);
  cluster.member(other).write(requestOf(INCR), (each) => {
    outcome = each;
  });
  cluster.run(300);
  cluster.network.unconnected.add(owner);
  cluster.run(300);
  assert.deepEqual(outcome?.ok === false && [outcome.failure.mayHaveApplied, outcome.failure.detail], [
    true,
    `${owner} went down with this change`,
  ]);
  assert.equal(answerOf(cluster.write(other, requestOf(INCR))), "5");
});
