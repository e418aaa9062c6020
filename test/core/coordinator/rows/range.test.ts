/** Ranges on virtual time: every existing cell once, in the order of sort keys, even if its owners differ. */

import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { DEFAULT_HEDGE } from "../../../../src/core/config/cluster.js";
import type { Level } from "../../../../src/core/config/limits.js";
import type { Failure } from "../../../../src/core/coordinator/requests.js";
import type { RangeOutcome, RangeRequest } from "../../../../src/core/coordinator/rows/range.js";
import { EMPTY_CONTEXT } from "../../../../src/core/crdt/causal-context.js";
import type { Op } from "../../../../src/core/crdt/operation.js";
import { type Register, register } from "../../../../src/core/crdt/register.js";
import {
  encodeStorageKey,
  orderedToken,
  recordBounds,
  sortIn,
  stateOfRecord,
  TOKEN_MAX,
} from "../../../../src/core/replica/storage-keys.js";
import { SimCluster, type SimClusterOptions } from "../../../../src/sim/sim-cluster.js";
import { bytesToMapKey, compareBytes, utf8 } from "../../../../src/util/bytes.js";
import { tokenOf } from "../../../../src/util/hash.js";
import { below, happens, pick, SeededRandom } from "../../../../src/util/seeded-random.js";
import { messageIn } from "../datacenter-cluster.js";

const DEADLINE_MS = 1000;
const DELETE: Op = { kind: "delete" };
const putOf = (text: string, expiresAtMs?: number): Op => ({
  kind: "put",
  contentType: "text/plain",
  value: utf8(text),
  expiresAtMs,
});

function clusterOf(options: Partial<SimClusterOptions> = {}): SimCluster {
  const { limits, ...others } = options;
  const bucket = { type: "row", cells: "register" };
  const cluster = new SimCluster({
    seed: "range",
    bucket,
    limits: { syncIntervalMs: 3_000_000, ...limits },
    ...others,
  });
  cluster.startAll();
  return cluster;
}

interface KeyChange {
  readonly key?: string;
  readonly bucket?: string;
  readonly from?: string | undefined;
  readonly to?: string | undefined;
  readonly isReverse?: boolean;
  readonly cellsMax?: number;
  readonly level?: Level;
}

function requestOf(options: KeyChange): RangeRequest {
  const { key = "k", bucket = "b", from, to, isReverse, cellsMax = 100, level = "QUORUM" } = options;
  const bounds = {
    from: from === undefined ? undefined : utf8(from),
    to: to === undefined ? undefined : utf8(to),
  };
  const rest = { level, isReverse, cellsMax, timeoutMs: DEADLINE_MS, hedge: DEFAULT_HEDGE, readRepair: true };
  return { bucket, key: utf8(key), ...bounds, ...rest };
}

type Page = Extract<RangeOutcome, { ok: true }>;

function pageOf(outcome: RangeOutcome): Page {
  assert.ok(outcome.ok, outcome.ok ? "" : outcome.failure.detail);
  return outcome;
}

function failureOf(outcome: RangeOutcome): Failure {
  assert.ok(!outcome.ok);
  return outcome.failure;
}

function cellsOf({ cells }: Page): string[] {
  return cells.map(({ sort, view }) => `${Buffer.from(sort)}=${Buffer.from(view.contents[0]?.value ?? [])}`);
}

function page(cluster: SimCluster, at: string, options: KeyChange = {}): string[] {
  return cellsOf(pageOf(cluster.range(at, requestOf(options))));
}

/** Reads all pages. */
function rangeAll(cluster: SimCluster, at: string, options: KeyChange, between: () => void = () => {}): string[] {
  const cells: string[] = [];
  let rest = options;
  for (;;) {
    const response = pageOf(cluster.range(at, requestOf(rest)));
    assert.ok(response.cells.length <= (options.cellsMax ?? 100));
    cells.push(...cellsOf(response));
    if (response.next === undefined) return cells;
    rest = { ...options, [options.isReverse ? "to" : "from"]: Buffer.from(response.next).toString() };
    between();
  }
}

function write(cluster: SimCluster, at: string, sort: string, op: Op, options: KeyChange = {}): void {
  const { key = "k", bucket = "b", level = "QUORUM" } = options;
  const cell = { bucket, key: utf8(key), sort: utf8(sort) };
  const outcome = cluster.write(at, { ...cell, op, context: EMPTY_CONTEXT, level, timeoutMs: DEADLINE_MS });
  assert.ok(outcome.ok, outcome.ok ? "" : outcome.failure.detail);
}

function put(cluster: SimCluster, at: string, sorts: readonly string[], options: KeyChange = {}): void {
  for (const sort of sorts) write(cluster, at, sort, putOf(sort), options);
}

const sortsNamed = (count: number) => Array.from({ length: count }, (_, index) => `s${String(index).padStart(3, "0")}`);
const asCells = (sorts: readonly string[]) => sorts.map((sort) => `${sort}=${sort}`);

function rowOfCell(cluster: SimCluster, sort: string, key = "k"): Uint8Array {
  const placement = cluster.member("n1").ring.placementOf("b");
  const address = { placement, token: orderedToken(tokenOf(utf8(key))), bucket: "b", key: utf8(key), sort: utf8(sort) };
  return encodeStorageKey(address);
}

for (const level of ["ONE", "QUORUM", "ALL", "LOCAL_QUORUM"] as const) {
  for (const cellsMax of [1, 7, 1000]) {
    test(`all cells in order, at ${level}, ${cellsMax} a page`, () => {
      const cluster = clusterOf({ nodes: 5 });
      const sorts = sortsNamed(30);
      put(cluster, "n1", sorts.toReversed());
      cluster.run(100);
      for (const at of ["n2", "n5"]) assert.deepEqual(rangeAll(cluster, at, { level, cellsMax }), asCells(sorts));
      assert.deepEqual(rangeAll(cluster, "n3", { level, cellsMax, isReverse: true }), asCells(sorts).reverse());
    });
  }
}

test("a count leaves out deleted cells, and says where to go on when it has worked enough", () => {
  const cluster = clusterOf({ limits: { listRowsMax: 20 } });
  const sorts = sortsNamed(50);
  put(cluster, "n1", sorts);
  for (const sort of sorts.slice(10, 17)) write(cluster, "n2", sort, DELETE);
  const countFrom = (from: Uint8Array | undefined) =>
    pageOf(cluster.range("n3", { ...requestOf({ cellsMax: 10 }), from, isCount: true }));
  const first = countFrom(undefined);
  const second = countFrom(first.next);
  assert.deepEqual([first.count, first.cells, second.count], [23, [], 20]);
});

test("a key without cells is one empty page with no next, and so is a range that ends before it begins", () => {
  const cluster = clusterOf();
  const empty = { ok: true, cells: [], next: undefined } as const;
  for (const options of [{}, { from: "b", to: "a" }, { from: "a", to: "a" }]) {
    const { replicas: _, repaired, ...response } = pageOf(cluster.range("n1", requestOf(options)));
    assert.deepEqual([response, repaired], [empty, []]);
  }
});

test("from is included, to is not, and sort keys are bytes", () => {
  const cluster = clusterOf();
  const sorts = ["\u0000", "\u0001", "a", "a\u0000", "aa", "b", "é", "\u{10ffff}"];
  put(cluster, "n1", sorts.toReversed());
  assert.deepEqual(page(cluster, "n2"), asCells(sorts));
  assert.deepEqual(page(cluster, "n2", { from: "a", to: "b" }), asCells(["a", "a\u0000", "aa"]));
  assert.deepEqual(page(cluster, "n2", { from: "b" }), asCells(sorts.slice(5)));
  assert.deepEqual(page(cluster, "n2", { to: "a" }), asCells(sorts.slice(0, 2)));
  assert.deepEqual(rangeAll(cluster, "n3", { cellsMax: 1 }), asCells(sorts));
});

test("a range has no cells of other keys and buckets, though their rows lie beside it", () => {
  const cluster = clusterOf({ partitions: 1 });
  put(cluster, "n1", ["a", "b"]);
  for (const key of ["j", "k2", "kk", "l"]) put(cluster, "n1", ["a", "x"], { key });
  for (const bucket of ["a", "bb", "c"]) put(cluster, "n1", ["a", "x"], { bucket });
  assert.deepEqual(rangeAll(cluster, "n2", { cellsMax: 1 }), asCells(["a", "b"]));
});

test("deleted and expired cells are left out", () => {
  const cluster = clusterOf();
  put(cluster, "n1", ["a", "b", "d"]);
  write(cluster, "n1", "c", putOf("c", cluster.nodeClock("n1").wallMs() + 5000));
  write(cluster, "n2", "b", DELETE);
  assert.deepEqual(page(cluster, "n3"), asCells(["a", "c", "d"]));
  cluster.run(6000);
  assert.deepEqual(page(cluster, "n3"), asCells(["a", "d"]));
});

test("the limit counts existing cells only, not deleted ones", () => {
  const cluster = clusterOf();
  const sorts = sortsNamed(60);
  put(cluster, "n1", sorts);
  for (const sort of sorts.slice(0, 50)) write(cluster, "n1", sort, DELETE);
  assert.deepEqual(page(cluster, "n2", { cellsMax: 3 }), asCells(sorts.slice(50, 53)));
  assert.deepEqual(rangeAll(cluster, "n2", { cellsMax: 3 }), asCells(sorts.slice(50)));
});

test("if nearly all cells are deleted, a range answers in time, with few cells or none, and says where to go on", () => {
  const cluster = clusterOf({ limits: { listRowsMax: 20 } });
  const sorts = sortsNamed(60);
  put(cluster, "n1", sorts);
  for (const sort of sorts.slice(0, 59)) write(cluster, "n1", sort, DELETE);
  const first = pageOf(cluster.range("n2", requestOf({ cellsMax: 5 })));
  assert.deepEqual(first.cells, []);
  assert.ok(first.next !== undefined);
  assert.deepEqual(rangeAll(cluster, "n2", { cellsMax: 5 }), asCells(sorts.slice(59)));
});

test("a page ends when its values have reached the limit in bytes", () => {
  const cluster = clusterOf({ limits: { rangeBytesMax: 1000 } });
  const sorts = sortsNamed(10);
  for (const sort of sorts) write(cluster, "n1", sort, putOf(sort.repeat(100)));
  const first = pageOf(cluster.range("n2", requestOf({})));
  assert.deepEqual([first.cells.length, Buffer.from(first.next ?? []).toString()], [3, "s002\u0000"]);
  assert.deepEqual(
    rangeAll(cluster, "n2", {}),
    sorts.map((sort) => `${sort}=${sort.repeat(100)}`),
  );
});

test("a cell that one owner missed is in the range, and repaired there; a cell whose delete it missed is not", () => {
  const cluster = clusterOf();
  put(cluster, "n1", ["a", "b", "c"]);
  cluster.run(100);
  cluster.network.partition([["n1", "n2"], ["n3"]]);
  write(cluster, "n1", "b", DELETE);
  write(cluster, "n1", "c", putOf("new"));
  put(cluster, "n1", ["d"]);
  cluster.network.heal();
  assert.deepEqual(page(cluster, "n3", { level: "ONE" }), asCells(["a", "b", "c"]));
  const outcome = pageOf(cluster.range("n3", requestOf({})));
  assert.deepEqual(cellsOf(outcome), ["a=a", "c=new", "d=d"]);
  assert.deepEqual(outcome.repaired, ["n3"]);
  assert.equal(cluster.meter("n3").sum("murmur_read_repairs_total"), 3, "a was not behind");
  assert.deepEqual(page(cluster, "n3", { level: "ONE" }), ["a=a", "c=new", "d=d"]);
});

test("a tombstone of a single owner counts, and a quorum has it when the client gets its answer", () => {
  const cluster = clusterOf();
  put(cluster, "n1", ["a", "b"]);
  cluster.run(100);
  cluster.network.partition([["n1"], ["n2", "n3"]]);
  write(cluster, "n1", "a", DELETE, { level: "ONE" });
  cluster.network.heal();
  assert.deepEqual(page(cluster, "n1"), asCells(["b"]));
  cluster.crash("n1");
  for (const at of ["n2", "n3"]) assert.deepEqual(page(cluster, at), asCells(["b"]));
});

test("without read repair a range returns the merged answers, and leaves the owners as they are", () => {
  const cluster = clusterOf();
  cluster.network.partition([["n1", "n2"], ["n3"]]);
  put(cluster, "n1", ["a"]);
  cluster.network.heal();
  const outcome = pageOf(cluster.range("n3", { ...requestOf({}), readRepair: false }));
  assert.deepEqual([cellsOf(outcome), outcome.repaired], [["a=a"], []]);
  assert.deepEqual(page(cluster, "n3", { level: "ONE" }), []);
});

test("a damaged cell is returned from the owners that can read it, and never reported as absent", () => {
  const cluster = clusterOf();
  const sorts = sortsNamed(6);
  put(cluster, "n1", sorts);
  cluster.run(100);
  const damage = (node: string, index: number, kind: "flip" | "damage") => {
    const storageKey = rowOfCell(cluster, sorts[index] as string);
    if (kind === "flip") cluster.disk(node).flip(storageKey, 200);
    else cluster.disk(node).damage(storageKey);
  };
  damage("n1", 3, "flip");
  damage("n2", 0, "damage");
  damage("n3", 5, "flip");
  for (const at of ["n1", "n2", "n3"]) assert.deepEqual(rangeAll(cluster, at, { level: "ONE" }), asCells(sorts));
  cluster.runUntil(() => cluster.meter("n1").sum("murmur_repaired_rows_total") > 0);
  assert.deepEqual(page(cluster, "n1", { level: "ONE" }), asCells(sorts));
});

test("a range ends before a cell that no owner can read, and the next range fails there", () => {
  const cluster = clusterOf();
  put(cluster, "n1", ["a", "b", "c"]);
  cluster.run(100);
  for (const id of cluster.ids) cluster.disk(id).damage(rowOfCell(cluster, "b"));
  const first = pageOf(cluster.range("n1", requestOf({})));
  assert.deepEqual(cellsOf(first), ["a=a"]);
  const next = Buffer.from(first.next ?? []).toString();
  assert.equal(failureOf(cluster.range("n1", requestOf({ from: next }))).kind, "failed");
});

test("the next before a cell with a wrong checksum is the position behind the last sound cell", () => {
  const cluster = clusterOf();
  put(cluster, "n1", ["a", "b", "c"]);
  cluster.run(100);
  for (const id of cluster.ids) cluster.disk(id).flip(rowOfCell(cluster, "b"), 200);
  const { next } = pageOf(cluster.range("n1", requestOf({})));
  assert.equal(Buffer.from(next ?? []).toString(), "a\0");
});

test("a cell exactly where the shortest page ends belongs to the next page, because one owner has not looked at it", () => {
  const cluster = clusterOf();
  const first = "b";
  const behind = "b\u0000";
  put(cluster, "n1", [first, behind]);
  cluster.run(100);
  cluster.network.partition([["n1"], ["n2", "n3"]]);
  write(cluster, "n1", "a", DELETE, { level: "ONE" });
  write(cluster, "n1", behind, putOf("new"), { level: "ONE" });
  cluster.network.heal();
  // The page of n1 is the tombstone and b; those of the others reach one cell further.
  assert.deepEqual(page(cluster, "n2", { level: "ALL", cellsMax: 2 }), [`${first}=b`, `${behind}=new`]);
});

test("too few owners reachable: unavailable; a silent majority: a timeout, with counts", () => {
  const cluster = clusterOf();
  put(cluster, "n1", ["a"]);
  cluster.network.partition([["n1"], ["n2", "n3"]]);
  const silent = failureOf(cluster.range("n1", requestOf({})));
  assert.deepEqual([silent.kind, silent.required, silent.received, silent.mayHaveApplied], ["timeout", 2, 1, false]);
  cluster.runUntil(() => !cluster.member("n1").opinionOf("n2").alive && !cluster.member("n1").opinionOf("n3").alive);
  assert.equal(failureOf(cluster.range("n1", requestOf({}))).kind, "unavailable");
  assert.deepEqual(page(cluster, "n1", { level: "ONE" }), asCells(["a"]));
});

test("cells that exist the whole time are returned once each, whatever is written between two pages", () => {
  for (let seed = 0; seed < 10; seed++) {
    const cluster = clusterOf({ seed });
    const random = new SeededRandom(seed);
    const kept = sortsNamed(40).filter((_, index) => index % 3 === 0);
    const others = sortsNamed(40).filter((_, index) => index % 3 !== 0);
    put(cluster, "n1", sortsNamed(40));
    const returned = rangeAll(cluster, "n2", { cellsMax: 4 }, () => {
      for (let times = 0; times < 5; times++) {
        write(cluster, pick(random, cluster.ids), pick(random, others), happens(random, 0.6) ? DELETE : putOf("again"));
      }
    });
    const sorts = returned.map((cell) => cell.slice(0, 4));
    assert.deepEqual(sorts, [...new Set(sorts)].sort(), "in order, none twice");
    assert.deepEqual(
      returned.filter((cell) => kept.includes(cell.slice(0, 4))),
      asCells(kept),
    );
  }
});

/** The key's cells on all disks, merged one by one. */
function slowModel(cluster: SimCluster): Map<string, Register> {
  const model = new Map<string, { sort: Uint8Array; state: Register }>();
  const { from, to } = recordBounds(cluster.member("n1").ring.placementOf("b"), 0n, TOKEN_MAX);
  for (const id of cluster.ids) {
    for (const { key: storageKey, value } of cluster.storage(id).scan(from, to, 10_000)) {
      const state = register.decode(stateOfRecord(storageKey, value));
      const name = bytesToMapKey(sortIn(storageKey));
      model.set(name, { sort: sortIn(storageKey), state: register.merge(model.get(name)?.state, state) });
    }
  }
  const cells = [...model.values()].sort((a, b) => compareBytes(a.sort, b.sort));
  return new Map(cells.map(({ sort, state }) => [Buffer.from(sort).toString(), state]));
}

test("a range at ALL returns the same as a slow merge of all disks, whatever the owners differ in", async () => {
  const numbers = fc.record({ seed: fc.nat(), steps: fc.nat({ max: 40 }), cellsMax: fc.integer({ min: 1, max: 12 }) });
  await fc.assert(
    fc.property(numbers, ({ seed, steps, cellsMax }) => {
      const cluster = clusterOf({ seed, limits: { rangeBytesMax: 150 } });
      const random = new SeededRandom(seed);
      // Each sort key comes right after another one: a page may be cut there.
      const sorts = sortsNamed(6).flatMap((sort) => [sort, `${sort}\u0000`]);
      for (let step = 0; step < steps; step++) {
        if (happens(random, 0.2)) cluster.network.partition([[pick(random, cluster.ids)]]);
        const op = happens(random, 0.4) ? DELETE : putOf(`v${step}`.repeat(1 + below(random, 5)));
        write(cluster, pick(random, cluster.ids), pick(random, sorts), op, { level: "ONE" });
      }
      cluster.network.heal();
      const from = pick(random, [undefined, ...sorts]);
      const to = pick(random, [undefined, ...sorts]);
      const living = [...slowModel(cluster)].filter(([, state]) => !register.isDead(state, 0));
      const within = living.filter(([sort]) => (from ?? "") <= sort && (to === undefined || sort < to));
      const expected = within.map(([sort, state]) => `${sort}=${Buffer.from(state?.value ?? [])}`);
      const isReverse = happens(random, 0.5);
      const cells = rangeAll(cluster, pick(random, cluster.ids), { level: "ALL", cellsMax, from, to, isReverse });
      assert.deepEqual(cells, isReverse ? expected.reverse() : expected);
    }),
    { numRuns: 100 },
  );
});

test("a reverse range ends before a cell that no owner can read, and takes others from owners that can", () => {
  for (const kind of ["flip", "damage"] as const) {
    const cluster = clusterOf();
    put(cluster, "n1", ["a", "b", "c", "d", "e"], { level: "ALL" });
    const damage = (node: string, sort: string) => {
      if (kind === "flip") cluster.disk(node).flip(rowOfCell(cluster, sort), 200);
      else cluster.disk(node).damage(rowOfCell(cluster, sort));
    };
    for (const id of cluster.ids) damage(id, "b");
    damage("n1", "d");
    const first = pageOf(cluster.range("n1", requestOf({ isReverse: true })));
    assert.deepEqual([cellsOf(first), String(first.next)], [asCells(["e", "d", "c"]), "c"], kind);
    assert.equal(failureOf(cluster.range("n1", requestOf({ isReverse: true, to: "c" }))).kind, "failed", kind);
  }
});

test("a reverse page is cut at the highest end of its owners' pages: below it one owner has not looked", () => {
  const cluster = clusterOf();
  put(cluster, "n1", ["a", "b"], { level: "ALL" });
  cluster.network.partition([["n1"], ["n2", "n3"]]);
  for (const sort of ["b", "c", "d"]) write(cluster, "n1", sort, DELETE, { level: "ONE" });
  cluster.network.heal();
  // The first page of n1 has the tombstones of d and c. Those of the others have b, which n1 has deleted.
  assert.deepEqual(rangeAll(cluster, "n2", { level: "ALL", cellsMax: 2, isReverse: true }), asCells(["a"]));
});

test("a range of an agreed row has the acknowledged writes and deletes that are in no row yet", () => {
  const cluster = clusterOf({ bucket: { type: "row", isAgreed: true }, limits: { scanRowsMax: 16 } });
  const sorts = sortsNamed(40);
  // The nodes crash before the decided states have reached their records.
  const afterCrash = (options: KeyChange) => {
    for (const id of cluster.ids) cluster.crash(id);
    cluster.startAll();
    return rangeAll(cluster, "n2", options);
  };
  put(cluster, "n1", sorts);
  assert.deepEqual(afterCrash({ cellsMax: 7 }), asCells(sorts));
  put(cluster, "n1", ["t"]);
  assert.deepEqual(afterCrash({ isReverse: true }), asCells([...sorts, "t"].toReversed()));
  write(cluster, "n1", "t", DELETE);
  assert.deepEqual(afterCrash({ from: "s039" }), asCells(["s039"]));
});

/** For each reply of a peer to a range from now on, whether it has a page or says that the peer has the same cells. */
function repliesIn(cluster: SimCluster): ("page" | "same")[] {
  const replies: ("page" | "same")[] = [];
  const depart = cluster.network.depart.bind(cluster.network);
  cluster.network.depart = (from, to, frames) => {
    for (const { message } of frames.map((frame) => messageIn({ frame })))
      if (message.kind === "range-reply") replies.push(message.pages.length === 0 ? "same" : "page");
    depart(from, to, frames);
  };
  return replies;
}

for (const hasStoredDigests of [true, false]) {
  const way = hasStoredDigests ? "by its stored digests" : "by reading its records";

  test(`a peer that finds the coordinator's cells ${way} sends no page`, () => {
    const cluster = clusterOf({ nodes: 3 });
    const sorts = sortsNamed(6);
    put(cluster, "n1", sorts, { level: "ALL" });
    if (!hasStoredDigests) for (const id of cluster.ids) cluster.storage(id).scanDigests = () => undefined;
    const replies = repliesIn(cluster);
    assert.deepEqual(page(cluster, "n1", { level: "ALL" }), asCells(sorts));
    assert.deepEqual(page(cluster, "n1", { cellsMax: 2, isReverse: true }), asCells(["s005", "s004"]));
    assert.deepEqual(replies.splice(0), ["same", "same", "same"]);
  });

  test(`a peer that compares ${way} shows a newer cell, and one behind the coordinator's last`, () => {
    for (const [sort, expected] of [
      ["a", ["a=new", "b=b"]],
      ["c", ["a=a", "b=b", "c=new"]],
    ] as const) {
      const cluster = clusterOf({ nodes: 3, limits: { hintAgeMsMax: 1000 } });
      put(cluster, "n1", ["a", "b"], { level: "ALL" });
      cluster.network.partition([["n1"], ["n2", "n3"]]);
      write(cluster, "n2", sort, putOf("new"));
      cluster.network.heal();
      if (!hasStoredDigests) for (const id of cluster.ids) cluster.storage(id).scanDigests = () => undefined;
      const outcome = pageOf(cluster.range("n1", requestOf({})));
      assert.deepEqual([cellsOf(outcome), outcome.repaired], [expected, ["n1"]]);
    }
  });
}

test("a peer's page that damage has cut short is not taken for the coordinator's whole row", () => {
  const cluster = clusterOf({ nodes: 3 });
  put(cluster, "n1", ["a", "b"], { level: "ALL" });
  cluster.network.partition([["n1"], ["n2", "n3"]]);
  put(cluster, "n2", ["c", "d"]);
  cluster.network.heal();
  for (const id of ["n2", "n3"]) cluster.disk(id).damage(rowOfCell(cluster, "d"));
  const first = pageOf(cluster.range("n1", requestOf({ cellsMax: 4 })));
  assert.deepEqual(cellsOf(first), asCells(["a", "b", "c"]));
});

test("a coordinator's corrupt value is not returned, although its peers have the same stored digest", () => {
  const cluster = clusterOf({ nodes: 3 });
  const sorts = sortsNamed(6);
  put(cluster, "n1", sorts, { level: "ALL" });
  cluster.disk("n1").flip(rowOfCell(cluster, "s003"), 200);
  assert.deepEqual(rangeAll(cluster, "n1", {}), asCells(sorts));
});

test("a range whose peer is silent is hedged, and the spare compares digests too", () => {
  const cluster = clusterOf({ nodes: 3 });
  put(cluster, "n1", ["a", "b"], { level: "ALL" });
  const asked = pageOf(cluster.range("n1", requestOf({}))).replicas.find(({ role }) => role === "first");
  cluster.network.cut("n1", asked?.node as string);
  const replies = repliesIn(cluster);
  const outcome = pageOf(cluster.range("n1", requestOf({})));
  assert.deepEqual(cellsOf(outcome), asCells(["a", "b"]));
  assert.deepEqual([outcome.replicas.at(-1)?.role, replies], ["hedge", ["same"]]);
});
