/** Deletes on virtual time: they remove all that their context covers, and nothing that was written since. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { DEFAULT_HEDGE } from "../../../src/core/config/cluster.js";
import type { WriteOutcome, WriteRequest } from "../../../src/core/coordinator/requests.js";
import type { LivingCell, RangeOutcome } from "../../../src/core/coordinator/rows/range.js";
import { type Context, EMPTY_CONTEXT } from "../../../src/core/crdt/causal-context.js";
import type { View } from "../../../src/core/crdt/lattice.js";
import type { EditMap, Op } from "../../../src/core/crdt/operation.js";
import { SimCluster } from "../../../src/sim/sim-cluster.js";
import { utf8 } from "../../../src/util/bytes.js";

const KEY = utf8("ada");
const TIMED = { bucket: "b", key: KEY, timeoutMs: 2000 } as const;
const DELETE: Op = { kind: "delete" };
const add = (by: number): Op => ({ kind: "add", by });
const put = (value: string): Op => ({ kind: "put", contentType: "", value: utf8(value), expiresAtMs: undefined });

/** Three nodes that own every key, so the node that a client asks makes the change itself. */
function clusterOf(type: string, cells?: string): SimCluster {
  const cluster = new SimCluster({ seed: "deletes", bucket: { type, ...(cells === undefined ? {} : { cells }) } });
  cluster.startAll();
  return cluster;
}

function write(cluster: SimCluster, at: string, op: Op, changes: Partial<WriteRequest> = {}): WriteOutcome {
  return cluster.write(at, { ...TIMED, op, context: EMPTY_CONTEXT, level: "QUORUM", ...changes });
}

function contextAfter(outcome: WriteOutcome): Context {
  assert.ok(outcome.ok, outcome.ok ? "" : `${outcome.failure.kind}: ${outcome.failure.detail}`);
  return outcome.context;
}

function read(cluster: SimCluster): View {
  const outcome = cluster.read("n1", { ...TIMED, level: "ALL", hedge: DEFAULT_HEDGE, readRepair: true });
  assert.ok(outcome.ok);
  return outcome.view;
}

const textOf = ({ contents }: View) => contents.map(({ value }) => Buffer.from(value).toString()).join();

test("a register's delete with a context removes the value that was read; a later write stays, whichever clock is ahead", () => {
  const cluster = clusterOf("register");
  contextAfter(write(cluster, "n1", put("old")));
  const { context } = read(cluster);
  contextAfter(write(cluster, "n2", put("new")));
  const after = contextAfter(write(cluster, "n3", DELETE, { context }));
  assert.equal(textOf(read(cluster)), "new");
  contextAfter(write(cluster, "n1", DELETE, { context: after }));
  assert.equal(textOf(read(cluster)), "new", "the delete had not read the later write");
  contextAfter(write(cluster, "n3", DELETE, { context: read(cluster).context }));
  assert.equal(textOf(read(cluster)), "");
  contextAfter(write(cluster, "n2", put("again")));
  assert.equal(textOf(read(cluster)), "again");
});

test("a register's delete of the latest value removes it, with and without a context", () => {
  const cluster = clusterOf("register");
  const context = contextAfter(write(cluster, "n1", put("old")));
  for (const changes of [{ context, takesLatest: true }, {}]) {
    contextAfter(write(cluster, "n2", put("new")));
    contextAfter(write(cluster, "n3", DELETE, changes));
    assert.equal(textOf(read(cluster)), "");
  }
});

test("a delete with an id and a context leaves a register's later write, too", () => {
  const cluster = clusterOf("register");
  const context = contextAfter(write(cluster, "n1", put("old")));
  contextAfter(write(cluster, "n2", put("new")));
  const id = { id: new Uint8Array(16), body: new Uint8Array(8) };
  for (const at of ["n3", "n1"]) contextAfter(write(cluster, at, DELETE, { context, id }));
  assert.equal(textOf(read(cluster)), "new");
});

test("a delete with an id and a context counts once, and is refused with the id of another operation", () => {
  const cluster = clusterOf("register");
  const withId = (id: number, body: number) => ({
    id: { id: new Uint8Array(16).fill(id), body: new Uint8Array(8).fill(body) },
  });
  const context = contextAfter(write(cluster, "n1", put("old"), withId(1, 1)));
  const refused = write(cluster, "n2", DELETE, { context, ...withId(1, 2) });
  assert.equal(refused.ok || refused.failure.kind, "id-reused");
  assert.equal(textOf(read(cluster)), "old");
  contextAfter(write(cluster, "n2", DELETE, { context, ...withId(2, 2) }));
  assert.equal(textOf(read(cluster)), "");
  contextAfter(write(cluster, "n1", put("new")));
  contextAfter(write(cluster, "n3", DELETE, { context: read(cluster).context, ...withId(2, 2) }));
  assert.equal(textOf(read(cluster)), "new", "a retry that has read again changes nothing either");
});

test("a counter's delete with a context leaves the increments that other owners have made since", () => {
  const cluster = clusterOf("counter");
  contextAfter(write(cluster, "n1", add(5)));
  const { context } = read(cluster);
  contextAfter(write(cluster, "n2", add(3)));
  const after = contextAfter(write(cluster, "n3", DELETE, { context }));
  assert.equal(textOf(read(cluster)), '{"value":3}');
  contextAfter(write(cluster, "n3", DELETE, { context: after }));
  assert.equal(textOf(read(cluster)), '{"value":3}', "the delete had not read the later increments");
  contextAfter(write(cluster, "n3", DELETE, { context: read(cluster).context }));
  assert.equal(textOf(read(cluster)), "");
});

test("if the same owner has added to its sum since, a delete with the older context is refused and changes nothing", () => {
  const cluster = clusterOf("counter");
  const context = contextAfter(write(cluster, "n1", add(5)));
  contextAfter(write(cluster, "n1", add(3)));
  for (const at of ["n1", "n2"]) {
    const outcome = write(cluster, at, DELETE, { context });
    assert.ok(!outcome.ok);
    const { kind, detail, mayHaveApplied } = outcome.failure;
    assert.deepEqual([kind, mayHaveApplied], ["outdated-context", false]);
    assert.match(detail, /subtract it by adding its negative/);
  }
  assert.equal(textOf(read(cluster)), '{"value":8}');
  contextAfter(write(cluster, "n2", DELETE));
  assert.equal(textOf(read(cluster)), "");
});

test("increments between a delete's read and its change stay", () => {
  const cluster = clusterOf("counter");
  const context = contextAfter(write(cluster, "n1", add(5)));
  // n1 makes the change itself: it takes more increments while it reads the other owners.
  const outcomes: WriteOutcome[] = [];
  const member = cluster.member("n1");
  member.write({ ...TIMED, op: DELETE, context, level: "ALL" }, (outcome) => outcomes.push(outcome));
  member.write({ ...TIMED, op: add(3), context: EMPTY_CONTEXT, level: "QUORUM" }, (outcome) => outcomes.push(outcome));
  cluster.runUntil(() => outcomes.length === 2);
  assert.deepEqual(
    outcomes.map(({ ok }) => ok),
    [true, true],
  );
  assert.equal(textOf(read(cluster)), '{"value":3}');
});

const NOTHING: EditMap = { kind: "edit-map", set: [], counters: [], sets: [], maps: [], remove: [] };

test("a counter in a map that is removed with an older context keeps newer increments, or the edit is refused", () => {
  const cluster = clusterOf("map");
  const count = (by: number): EditMap => ({ ...NOTHING, counters: [["logins", { kind: "add", by }]] });
  const remove = { ...NOTHING, remove: ["logins"] };
  const within = (edit: EditMap): EditMap => ({ ...NOTHING, maps: [["m", edit]] });
  for (const [change, removal] of [
    [count, remove],
    [(by: number) => within(count(by)), within(remove)],
    [(by: number) => within(count(by)), { ...NOTHING, remove: ["m"] }],
    [count, DELETE],
  ] as const) {
    const context = contextAfter(write(cluster, "n1", change(5)));
    contextAfter(write(cluster, "n2", change(2)));
    contextAfter(write(cluster, "n3", removal, { context }));
    assert.match(textOf(read(cluster)), /"logins":2\}/);
    const { context: later } = read(cluster);
    contextAfter(write(cluster, "n2", change(1)));
    const outcome = write(cluster, "n3", removal, { context: later });
    assert.equal(outcome.ok || outcome.failure.kind, "outdated-context");
    assert.match(textOf(read(cluster)), /"logins":3\}/);
    contextAfter(write(cluster, "n3", DELETE));
    assert.equal(textOf(read(cluster)), "");
  }
});

test("a client that has seen nothing removes nothing, from any type", () => {
  const remove = { ...NOTHING, maps: [["m", { ...NOTHING, remove: ["n"] }]], remove: ["a"] } as const;
  const inMap: EditMap = {
    ...NOTHING,
    set: [["a", "1"]],
    maps: [["m", { ...NOTHING, counters: [["n", { kind: "add", by: 1 }]] }]],
  };
  for (const [type, bring, takes] of [
    ["register", put("new"), [DELETE]],
    ["siblings", put("new"), [DELETE]],
    ["counter", add(5), [DELETE]],
    ["set", { kind: "edit-set", add: ["a"], remove: [] }, [DELETE, { kind: "edit-set", add: [], remove: ["a"] }]],
    ["map", inMap, [DELETE, remove]],
  ] as [string, Op, Op[]][]) {
    const cluster = clusterOf(type);
    const { context } = read(cluster);
    contextAfter(write(cluster, "n1", bring));
    const before = textOf(read(cluster));
    for (const op of takes) contextAfter(write(cluster, "n2", op, { context, sawNothing: true }));
    assert.equal(textOf(read(cluster)), before, type);
  }
});

test("a delete of a range removes its cells as they were read: newer writes stay, even increments of the same sum", () => {
  for (const [cells, first, second, left] of [
    ["register", put("old"), put("new"), "new"],
    ["siblings", put("old"), put("new"), "new"],
    ["counter", add(5), add(3), '{"value":3}'],
    ["map", { ...NOTHING, counters: [["n", add(5)]] }, { ...NOTHING, counters: [["n", add(3)]] }, '{"value":{"n":3}}'],
  ] as [string, Op, Op, string][]) {
    const cluster = clusterOf("row", cells);
    const sorts = ["a", "b"].map(utf8);
    const [sort] = sorts;
    for (const each of sorts) contextAfter(write(cluster, "n1", first, { sort: each }));
    const found = cellsOf(cluster);
    contextAfter(write(cluster, "n1", second, { sort }));
    for (const { sort: each, view, found: known } of found) {
      const seen = { context: view.context, ...(known === undefined ? {} : { found: known }) };
      contextAfter(write(cluster, "n2", DELETE, { sort: each, ...seen }));
    }
    assert.deepEqual(
      cellsOf(cluster).map(({ view }) => textOf(view)),
      [left],
      cells,
    );
  }
});

function cellsOf(cluster: SimCluster): readonly LivingCell[] {
  const bounds = { from: undefined, to: undefined, cellsMax: 10 };
  const request = { ...TIMED, ...bounds, level: "QUORUM", hedge: DEFAULT_HEDGE, readRepair: true } as const;
  const outcomes: RangeOutcome[] = [];
  cluster.member("n3").range(request, (outcome) => outcomes.push(outcome));
  cluster.runUntil(() => outcomes.length > 0);
  const [outcome] = outcomes;
  assert.ok(outcome?.ok);
  return outcome.cells;
}
