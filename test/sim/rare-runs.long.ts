/**
 * Runs that few seeds draw. Their scripts are written out, because what a seed draws changes with the simulator, and
 * each test asserts that its run has taken the rare path. mutants/regression-mutants.ts undoes what they guard.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { RECORDS_BEFORE_FEED } from "../../src/core/feed/journals.js";
import { cellOf } from "../../src/sim/cells.js";
import { CURSOR_EXPIRED } from "../../src/sim/feed-reader.js";
import type { Fault, LayoutOrder, Operation, ScriptStep, Shape, UpdateRequest } from "../../src/sim/script/script.js";
import { simulate } from "../../src/sim/simulation.js";

const HOUR_MS = 3_600_000;
const SHAPE: Shape = {
  nodes: 3,
  datacenters: 1,
  distanceMs: 0,
  replication: 3,
  partitions: 2,
  limits: {},
  durability: "group",
  commitMs: 1,
  coalesceMs: undefined,
  clocks: [],
};
const WITH_LOG = { nodes: 5, spares: 0, hasLog: true };
const COLLECTS_SOON = { limits: { writeAgeMsMax: 600, clockSkewMsMax: 200, tombstoneCollectionIntervalMs: 20 } };
const WITH_FEEDS = { feeds: { awayMsMax: 0, pageSize: 10 } };

function request(atMs: number, kind: Operation["kind"], more: Partial<Operation> = {}): ScriptStep {
  const usual = { client: 0, node: 0, retries: 0, key: 0, deadlineMs: 2000, isAware: false, readRepair: true };
  return { atMs, deed: { operation: { ...usual, kind, level: "QUORUM", ttlMs: undefined, ...more } } };
}

function update(atMs: number, change: Pick<UpdateRequest, "type" | "kind"> & Partial<UpdateRequest>): ScriptStep {
  const usual = { client: 0, node: 0, retries: 0, key: 1000, deadlineMs: 2000, isAware: false, readRepair: true };
  return { atMs, deed: { change: { ...usual, level: "QUORUM", ...change } } };
}

const strike = (atMs: number, drawnFor: string, ...faults: Fault[]): ScriptStep[] =>
  faults.map((fault) => ({ atMs, deed: { fault, drawnFor } }));
const order = (atMs: number, layout: LayoutOrder): ScriptStep => ({ atMs, deed: { layout } });
const plan = (atMs: number, members: number[], isForDead = false): ScriptStep =>
  order(atMs, { kind: "plan", members, replication: 3, isForDead });

/** Runs the steps, which must pass all checks. */
function passing(shape: Partial<Shape>, ...deeds: (ScriptStep | ScriptStep[])[]) {
  const steps = deeds.flat();
  const swarm = [...new Set(steps.flatMap(({ deed }) => ("fault" in deed ? deed.drawnFor : [])))];
  const lines: string[] = [];
  const script = { seed: 1, shape: { ...SHAPE, ...shape }, hedge: { kind: "never" }, swarm, steps } as const;
  const result = simulate(script, (line) => lines.push(line));
  assert.equal(result.failure, undefined);
  return { ...result, trace: lines.join("\n") };
}

test("a cluster without clients for hours collects its tombstones, and no other rows", () => {
  const { probes } = passing(
    { limits: { writeAgeMsMax: HOUR_MS } },
    [0, 1].map((key) => request(0, "put", { key })),
    strike(1000, "crash", { kind: "crash", node: 2, tail: "kept" }),
    request(2000, "delete"),
    request(1.5 * HOUR_MS, "read"),
  );
  assert.ok(probes.includes("a row was forgotten"));
});

test("siblings are deleted at a replica that has missed one of them", () => {
  const { operations } = passing(
    {},
    update(0, { type: "siblings", kind: "put", level: "ALL" }),
    strike(100, "one-way cut", { kind: "cut", from: [0], to: [2] }),
    update(200, { type: "siblings", kind: "put" }),
    update(300, { type: "siblings", kind: "delete", node: 2 }),
    update(1500, { type: "siblings", kind: "read", node: 1 }),
  );
  assert.equal(operations.acknowledged, 4);
});

test("a field is set soon after a restart at ONE, and then at a replica that has missed it", () => {
  const set = { type: "map", kind: "edit-map", fields: [{ kind: "set", field: "a" }] } as const;
  const { checks } = passing(
    {},
    update(100, { ...set, level: "ALL" }),
    strike(200, "crash", { kind: "crash", node: 0, tail: "kept" }, { kind: "start", node: 0 }),
    strike(900, "one-way cut", { kind: "cut", from: [0], to: [2] }),
    update(1000, { ...set, level: "ONE" }),
    update(1100, { ...set, level: "ONE", node: 2 }),
    update(3000, { type: "map", kind: "read", level: "ALL", node: 1 }),
  );
  assert.ok((checks.fieldOrder?.made ?? 0) > 0);
});

for (const hasLog of [true, false]) {
  const log = hasLog ? "the real log" : "a log that lags";
  const shape = { ...WITH_LOG, hasLog, lagMsMax: 300 };
  const puts = (atMs: number) => Array.from({ length: 20 }, (_, key) => request(atMs + 100 * key, "put", { key }));

  test(`a member is removed as dead and added again, with ${log}`, () => {
    const { faults, trace } = passing(
      shape,
      puts(0),
      plan(5000, [0, 1, 2], true),
      order(30_000, { kind: "add-again" }),
      puts(30_000),
      [3, 4].map((node) => request(45_000, "read", { node })),
    );
    assert.equal(faults["dead member"], 1);
    for (const node of ["n4", "n5"]) assert.match(trace, new RegExp(`read .* at ${node}: ok`));
  });

  test(`a datacenter is removed, with ${log}`, () => {
    const { trace } = passing(
      { ...shape, datacenters: 2, replication: { dc1: 3, dc2: 2 } },
      puts(0),
      order(5000, { kind: "plan", members: [0, 2, 4], replication: { dc1: 3 } }),
      puts(5000),
      request(20_000, "read", { node: 1 }),
    );
    assert.match(trace, /read .* at n3: ok/, "clients pass over n2, which is no member any more");
  });
}

test("the log finds a leader after one has lost its disk as it removed a voter", () => {
  const { faults } = passing({ ...WITH_LOG, nodes: 4, hasAmbush: true }, plan(5000, [0, 1, 3]), request(30_000, "put"));
  assert.ok("wipe" in faults);
});

test("a node that gets a disk from before its removal exits, and comes back with an empty one", () => {
  const { trace } = passing(
    WITH_LOG,
    [0, 1, 2, 3].map((key) => request(0, "put", { key })),
    strike(4000, "old copy", { kind: "copy", node: 3 }, { kind: "copy", node: 4 }),
    // One of the two that leave is removed as dead.
    plan(5000, [0, 1, 2], true),
    strike(30_000, "old copy", { kind: "restore", node: 3, as: "files" }, { kind: "start", node: 3 }),
    strike(40_000, "old copy", { kind: "restore", node: 4, as: "files" }, { kind: "start", node: 4 }),
    request(50_000, "read"),
  );
  assert.match(trace, /was removed from the cluster as dead/);
});

test("a change of the layout that is committed only after all faults has its full time", () => {
  const { trace } = passing(
    // With rare heartbeats each phase takes seconds, and no tombstone is collected meanwhile.
    { ...WITH_LOG, spares: 2, limits: { ...COLLECTS_SOON.limits, pingIntervalMs: 10_000 } },
    request(100_000, "delete"),
    plan(100_000, [2, 3, 4]),
  );
  assert.match(trace, /all faults end.*phase write-both.*phase stable/s);
});

test("the trees are right after a bit of a digest flips, is counted in a leaf, and flips back", () => {
  const flickering: Fault = { kind: "flip", node: 1, pick: 8 * 12 };
  const { probes } = passing(
    {},
    [0, 1].map((cell) => request(0, "put", { key: cellOf(0, cell) })),
    strike(5000, "damage", flickering, { kind: "flip", node: 1, pick: 1 }),
    // The repair of the second cell makes the node sum the leaf of both again.
    request(5000, "read", { key: cellOf(0, 1), level: "ALL" }),
    strike(5100, "damage", flickering),
  );
  assert.ok(probes.includes("a lost row was found"));
});

test("a damaged copy of an agreed key that no majority has read is found by a read of all replicas", () => {
  for (const node of [0, 1, 2]) {
    const { probes } = passing(
      { spares: 0, hasAgreedCell: true },
      // No change of the key is under way when the bit flips.
      strike(5000, "partition", { kind: "cut", from: [0, 1, 2], to: [0, 1, 2] }),
      strike(8000, "damage", { kind: "flip", node, pick: 200 }),
    );
    assert.ok(probes.includes("a damaged row was healed"));
  }
});

test("a feed may deliver an earlier delete of a key whose value has expired and was collected", () => {
  const { trace } = passing(
    { ...WITH_FEEDS, ...COLLECTS_SOON },
    request(1000, "put", { key: 1 }),
    request(1500, "read", { key: 1, client: 1, isAware: true }),
    request(2000, "put", { key: 1, ttlMs: 1000 }),
    request(15_000, "delete", { key: 1, client: 1, isAware: true }),
    request(16_000, "read", { key: 1 }),
  );
  const [, put, deleted] = /put 3 .*?stamp (\d+).*delete .*?stamp (\d+).*: 1 changes/s.exec(trace) ?? [];
  assert.ok(Number(deleted) < Number(put));
});

test("a cursor may expire when a new disk has stored a write before it heard of the feed", () => {
  // The write must outrun the cluster log, so several moments are tried.
  const runs = [0, 1, 2, 3, 4, 5]
    .map((count) => 30_000 + 37 * count)
    .map((atMs) =>
      passing(
        { ...WITH_LOG, ...WITH_FEEDS, nodes: 3 },
        strike(atMs, "wipe", { kind: "wipe", node: 2 }, { kind: "start", node: 2 }),
        Array.from({ length: 50 }, (_, index) => request(atMs + index, "put")),
        request(40_000, "read"),
      ),
    );
  assert.ok(runs.some(({ probes, trace }) => probes.includes(CURSOR_EXPIRED) && trace.includes(RECORDS_BEFORE_FEED)));
});

test("a cursor may expire if it was taken without a node, right after the start of its feed", () => {
  const clocks = [0, 0, 50].map((offsetMs) => ({ offsetMs, driftPpm: 0 }));
  const { probes } = passing(
    { ...WITH_LOG, ...WITH_FEEDS, nodes: 3, clocks },
    strike(100, "pause", { kind: "pause", node: 2 }),
    request(5000, "put"),
  );
  assert.ok(probes.includes(CURSOR_EXPIRED));
});
