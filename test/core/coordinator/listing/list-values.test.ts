/** A listing with values gives what a listing of the keys and a read of each key give, on virtual time. */

import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import type { TransactOutcome } from "../../../../src/core/agreement/transactions/transaction-api.js";
import { DEFAULT_HEDGE } from "../../../../src/core/config/cluster.js";
import type { Allowance } from "../../../../src/core/coordinator/allowance.js";
import type { ListedEntry, ListPosition, ListRequest } from "../../../../src/core/coordinator/listing/list.js";
import type { Failed } from "../../../../src/core/coordinator/requests.js";
import { EMPTY_CONTEXT } from "../../../../src/core/crdt/causal-context.js";
import { bytesOfView, hasValue } from "../../../../src/core/crdt/lattice.js";
import type { Op, Put } from "../../../../src/core/crdt/operation.js";
import { SPACE } from "../../../../src/core/replica/storage-keys.js";
import { SimCluster, type SimClusterOptions } from "../../../../src/sim/sim-cluster.js";
import { textOf, utf8 } from "../../../../src/util/bytes.js";
import { SEED } from "../../../seed.js";
import { topologiesOfChange } from "../../../sim/topologies.js";
import { NO_REPAIRS } from "../../indexed-cluster.js";

const ASKED = { bucket: "b", level: "QUORUM", timeoutMs: 10_000, hedge: DEFAULT_HEDGE } as const;
const NODES = ["n1", "n2", "n3"];
const SORTS = ["a", "b", "c", "d"];
/** A scan sends no state of this size. */
const LARGE_BYTES = 9000;
const BRIEF_MS = 50;

function clusterOf({ limits, ...options }: Partial<SimClusterOptions> = {}): SimCluster {
  const cluster = new SimCluster({ seed: "values", partitions: 4, limits: { ...NO_REPAIRS, ...limits }, ...options });
  cluster.startAll();
  return cluster;
}

function ok<Outcome extends { readonly ok: true }>(outcome: Outcome | Failed): Outcome {
  if (!outcome.ok) assert.fail(outcome.failure.detail);
  return outcome;
}

function* pagesOf(cluster: SimCluster, at: string, options: Partial<ListRequest> = {}) {
  let after: ListPosition | undefined;
  do {
    const page = ok(cluster.list(at, { ...ASKED, keysMax: 1000, wantsValues: true, ...options, after }));
    yield page;
    after = page.next;
  } while (after !== undefined);
}

function walk(cluster: SimCluster, at: string, options: Partial<ListRequest> = {}): ListedEntry[] {
  return [...pagesOf(cluster, at, options)].flatMap(({ entries = [] }) => entries);
}

function listAndRead(cluster: SimCluster, at: string, prefix?: Uint8Array): ListedEntry[] {
  const keys = [...pagesOf(cluster, at, { prefix, wantsValues: false })].flatMap((page) => page.keys);
  const sorts = cluster.config.defaults.cells === undefined ? [undefined] : SORTS.map((sort) => utf8(sort));
  const read = (key: Uint8Array, sort: Uint8Array | undefined) => {
    return { key, sort, view: ok(cluster.read(at, { ...ASKED, key, sort, readRepair: true })).view };
  };
  return keys.flatMap((key) => sorts.map((sort) => read(key, sort))).filter(({ view }) => hasValue(view));
}

function comparable({ key, sort, view }: ListedEntry): object {
  const contents = view.contents.map((content) => ({ ...content, value: textOf(content.value) }));
  return { key: textOf(key), sort: sort && textOf(sort), contents, context: view.context };
}

function putOf(text: string, expiresAtMs?: number): Put {
  return { kind: "put", contentType: "text/plain", value: utf8(text), expiresAtMs };
}

function putKeys(cluster: SimCluster, count: number, op: Put): void {
  const writes = Array.from({ length: count }, (_, at) => ({
    ...ASKED,
    key: utf8(`k${at}`),
    op,
    context: EMPTY_CONTEXT,
  }));
  for (const outcome of cluster.batch("n1", { reads: [], writes }).writes) ok(outcome);
  cluster.run(100);
}

const STEP = fc.record({
  deed: fc.constantFrom("write", "write", "write", "delete", "clear", "transact"),
  key: fc.nat(13),
  sort: fc.constantFrom(...SORTS),
  at: fc.constantFrom("n1", "n2"),
  bytes: fc.constantFrom(0, 0, LARGE_BYTES),
  ttlMs: fc.constantFrom(undefined, undefined, BRIEF_MS, 3_600_000),
});
type Step = typeof STEP extends fc.Arbitrary<infer Drawn> ? Drawn : never;

function opOf(type: string, { sort: name, bytes, ttlMs }: Step, nowMs: number): Op {
  const text = String(nowMs).padEnd(bytes, "x");
  const expiresAtMs = ttlMs && nowMs + ttlMs;
  switch (type) {
    case "counter":
      return { kind: "add", by: 1 + bytes };
    case "set":
      return {
        kind: "edit-set",
        add: Array.from({ length: 1 + bytes / 200 }, (_, at) => `${name}${at}`.padEnd(200)),
        remove: [],
      };
    case "map":
      return { kind: "edit-map", set: [[name, `"${text}"`]], counters: [], sets: [], maps: [], remove: [] };
    case "redis": {
      const put = { kind: "put", type: "hash", entries: [[name, text]] } as const;
      const set = { kind: "set", text, expiresAtMs, keepsExpiry: false, returnsOld: false } as const;
      return { kind: "edit-redis", nowMs, edits: [ttlMs === undefined ? put : set] };
    }
    default:
      return putOf(text, expiresAtMs);
  }
}

/** A bucket that has no clears or no transactions gets a write in their place. */
function apply(cluster: SimCluster, step: Step): void {
  const { type, cells, isAgreed } = cluster.config.defaults;
  const { deed, at } = step;
  const place = { ...ASKED, key: utf8(`k${step.key}`), sort: cells === undefined ? undefined : utf8(step.sort) };
  const nowMs = Math.floor(cluster.nodeClock(at).wallMs());
  const removal: Op =
    type === "redis" ? { kind: "edit-redis", nowMs, edits: [{ kind: "delete" }] } : { kind: "delete" };
  const op = deed === "delete" ? removal : opOf(cells ?? type, step, nowMs);
  if (deed === "clear" && cells === "register" && !isAgreed) {
    ok(cluster.clear(at, { ...place, from: place.sort, to: undefined }));
  } else if (deed === "transact" && isAgreed) {
    const writes = [place.key, utf8(`k${step.key + 1}`)].map((key) => ({ ...place, key, op: op as Put }));
    ok(
      cluster.outcomeOf<TransactOutcome>((done) => cluster.member(at).transact({ ...ASKED, writes, checks: [] }, done)),
    );
  } else {
    ok(cluster.write(at, { ...place, op, context: EMPTY_CONTEXT }));
  }
}

/** Returns a function that takes the cluster one phase further in replacing n1 by n4, during the next request. */
function layoutChange(cluster: SimCluster): () => void {
  const members = ["n2", "n3", "n4"];
  const topologies = topologiesOfChange(cluster.config, cluster.topology, { members });
  return () => {
    const topology = topologies.shift();
    if (topology === undefined) return;
    cluster.run(200);
    const hasCopied = (node: string) => cluster.member(node).progress().unreadyNew === 0;
    if (topology.phase === "read-new") cluster.runUntil(() => members.every(hasCopied));
    cluster.clock.after(0.2, () => cluster.follow(topology));
  };
}

const RUN = fc.record({
  seenByAll: fc.array(STEP, { minLength: 15, maxLength: 30 }),
  missedByOne: fc.array(STEP, { minLength: 4, maxLength: 12 }),
  at: fc.constantFrom("n3", "n3", "n1", "n4"),
  keysMax: fc.constantFrom(1, 3, 1000),
  prefix: fc.constantFrom(undefined, undefined, utf8("k1")),
  changesLayout: fc.boolean(),
});

const TYPES = ["register", "siblings", "counter", "set", "map"];
const BUCKETS = [
  ...[...TYPES, "redis"].map((type) => ({ type })),
  ...TYPES.map((cells) => ({ type: "row", cells })),
  { type: "register", isAgreed: true },
  { type: "row", cells: "register", isAgreed: true },
];

for (const [index, bucket] of BUCKETS.entries()) {
  test(`a walk gives what a listing and a read of each key give: ${JSON.stringify(bucket)}`, async () => {
    const property = fc.property(RUN, ({ seenByAll, missedByOne, at, keysMax, prefix, changesLayout }) => {
      const limits = { scanRowsMax: 16, batchAnswerBytesMax: 3 * LARGE_BYTES };
      const cluster = clusterOf({ nodes: 4, spares: 1, bucket, limits });
      for (const step of seenByAll) apply(cluster, step);
      cluster.network.partition([["n1", "n2", "n4"], ["n3"]]);
      // All changes of a key of Redis go to one replica, for as long as it seems alive.
      cluster.runUntil(() => ["n1", "n2"].every((node) => !cluster.member(node).opinionOf("n3").alive));
      for (const step of missedByOne) apply(cluster, step);
      cluster.run(2 * BRIEF_MS);
      cluster.network.heal();
      cluster.runUntil(() => NODES.every((node) => cluster.member(at).opinionOf(node).alive));

      const betweenPages = changesLayout ? layoutChange(cluster) : () => {};
      const walked: ListedEntry[] = [];
      for (const { entries = [] } of pagesOf(cluster, at, { keysMax, prefix })) {
        const bytes = entries.reduce((sum, { view }) => sum + bytesOfView(view), 0);
        assert.ok(entries.length <= keysMax);
        assert.ok(entries.length === 1 || bytes <= limits.batchAnswerBytesMax);
        walked.push(...entries);
        betweenPages();
      }
      assert.deepEqual(walked.map(comparable), listAndRead(cluster, "n2", prefix).map(comparable));
    });
    await fc.assert(property, { numRuns: 5, seed: SEED + index, endOnFailure: true });
  });
}

test("a walk finishes a transaction whose coordinator has died at any moment, as reads do", () => {
  const outcomes = new Set<string>();
  for (let lifeMs = 1; lifeMs < 16; lifeMs++) {
    const cluster = clusterOf({ nodes: 4, spares: 1, bucket: { isAgreed: true } });
    putKeys(cluster, 2, putOf("old"));
    const ops = [putOf("new"), { kind: "delete" } as const, putOf("added")];
    const writes = ops.map((op, at) => ({ bucket: "b", key: utf8(`k${at}`), op }));
    cluster.member("n4").transact({ writes, checks: [], timeoutMs: 1000 }, () => {});
    cluster.run(lifeMs);
    cluster.crash("n4");
    cluster.run(20);
    const walked = walk(cluster, "n2");
    assert.deepEqual(walked.map(comparable), listAndRead(cluster, "n3").map(comparable));
    outcomes.add(textsOf(walked).sort().join());
  }
  assert.deepEqual([...outcomes], ["old,old", "added,new"]);
});

function textsOf(entries: readonly ListedEntry[]): (string | undefined)[] {
  return entries.flatMap(({ view }) => view.contents.map(({ value }) => textOf(value)));
}

test("a walk repairs a stale replica", () => {
  const cluster = clusterOf();
  putKeys(cluster, 2, putOf("old"));
  cluster.network.partition([["n1", "n2"], ["n3"]]);
  putKeys(cluster, 2, putOf("new"));
  cluster.network.heal();
  const seen = (["ONE", "QUORUM", "ONE"] as const).map((level) => textsOf(walk(cluster, "n3", { level })).join());
  assert.deepEqual(seen, ["old,old", "new,new", "new,new"]);
});

test("the clock of a coordinator alone does not make an agreed value expire", () => {
  const clock = (index: number) => ({ offsetMs: index === 3 ? 200 : 0 });
  const cluster = clusterOf({ nodes: 4, spares: 1, bucket: { isAgreed: true }, clock });
  putKeys(cluster, 1, putOf("lease", Math.floor(cluster.nodeClock("n1").wallMs()) + 250));
  assert.deepEqual(textsOf(walk(cluster, "n4")), ["lease"]);
});

test("replicas that agree read no record by its key", () => {
  const cluster = clusterOf({ nodes: 4, spares: 1 });
  putKeys(cluster, 50, putOf("x"));
  let reads = 0;
  for (const storage of NODES.map((node) => cluster.storage(node))) {
    const durable = storage.durable.bind(storage);
    storage.durable = (key) => {
      if (key[0] === SPACE.records) reads++;
      return durable(key);
    };
  }
  assert.deepEqual([walk(cluster, "n4").length, reads], [50, 0]);
});

test("the values of all waves count toward the budget, and a page without room ends early", () => {
  const cluster = clusterOf({ partitions: 16, limits: { listRangesMax: 1 } });
  putKeys(cluster, 100, putOf("x".repeat(1000)));
  let taken = 0;
  const allowance: Allowance = {
    isTight: false,
    expectsLargeRecords: false,
    wantsEstimate: () => false,
    take(bytes) {
      taken += bytes;
      return taken > 30_000 ? { kind: "overloaded", detail: "no room" } : undefined;
    },
    drop(bytes = taken) {
      taken -= bytes;
    },
  };
  const pages = [...pagesOf(cluster, "n2", { allowance })].map(({ entries = [] }) => entries);
  assert.ok(pages.every(({ length }) => length <= 30));
  assert.equal(pages.flat().length, 100);

  const [first] = pagesOf(cluster, "n2", { allowance: { ...allowance, isTight: true, take: () => undefined } });
  assert.ok(first?.entries !== undefined && first.entries.length <= 30, "other reads wait for this memory");
});

test("a value without room ends one page, and fails the next one, however many empty partitions precede it", () => {
  const cluster = clusterOf({ nodes: 1, partitions: 256 });
  putKeys(cluster, 1, putOf("x".repeat(LARGE_BYTES)));
  const allowance: Allowance = {
    isTight: true,
    expectsLargeRecords: false,
    wantsEstimate: () => false,
    take: (bytes) => (bytes >= LARGE_BYTES ? { kind: "overloaded", detail: "no room" } : undefined),
    drop() {},
  };
  const pages = pagesOf(cluster, "n1", { allowance });
  assert.deepEqual(pages.next().value?.entries, []);
  assert.throws(() => pages.next(), /no room/);
});

test("the work of a page follows its limit", () => {
  const cluster = clusterOf({ nodes: 1, partitions: 32 });
  putKeys(cluster, 1000, putOf("x"));
  const storage = cluster.storage("n1");
  const scan = storage.scan.bind(storage);
  let records = 0;
  storage.scan = (...range) => {
    const found = scan(...range);
    if (range[0][0] === SPACE.records) records += found.length;
    return found;
  };
  assert.equal(walk(cluster, "n1", { keysMax: 80 }).length, 1000);
  assert.ok(records < 1200, `${records} records were read`);
});
