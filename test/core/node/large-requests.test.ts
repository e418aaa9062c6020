/** Large requests in the request queue of a simulated node, which is kept busy by a slow disk. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { DEFAULT_HEDGE } from "../../../src/core/config/cluster.js";
import type { BatchOutcome } from "../../../src/core/coordinator/batching/batch.js";
import type { ReadOutcome, WriteOutcome, WriteRequest } from "../../../src/core/coordinator/requests.js";
import { BYTES_PER_WEIGHT } from "../../../src/core/coordinator/slicing.js";
import { EMPTY_CONTEXT } from "../../../src/core/crdt/causal-context.js";
import { BackgroundRequest } from "../../../src/core/queue/background-queue.js";
import { BESIDE_SMALL } from "../../../src/core/queue/queue-rule.js";
import { SimCluster } from "../../../src/sim/sim-cluster.js";
import { utf8 } from "../../../src/util/bytes.js";
import { pick, SeededRandom } from "../../../src/util/seeded-random.js";

const COMMIT_MS = 20;
const LARGE_BYTES = 20 * BYTES_PER_WEIGHT;
const HOW = { bucket: "b", level: "QUORUM", timeoutMs: 2000, hedge: DEFAULT_HEDGE, readRepair: true } as const;

function started(offsetsMs = [0, 0, 0]): SimCluster {
  const cluster = new SimCluster({
    seed: "large",
    partitions: 4,
    commitMs: COMMIT_MS,
    buckets: { tags: { type: "set" }, locks: { isAgreed: true }, rows: { type: "row", cells: "register" } },
    clock: (index) => ({ offsetMs: offsetsMs[index] ?? 0, isNeverIdle: true }),
  });
  cluster.startAll(5000);
  cluster.read("n1", { ...HOW, key: utf8("small") });
  return cluster;
}

function putOf(key: string, text: string, bytes = 0, more: Partial<WriteRequest> = {}): WriteRequest {
  const op = { kind: "put", contentType: "", value: utf8(text.padEnd(bytes)), expiresAtMs: undefined } as const;
  return { ...HOW, key: utf8(key), op, context: EMPTY_CONTEXT, ...more };
}

const putsOf = (prefix: string, count: number, more: Partial<WriteRequest> = {}) =>
  Array.from({ length: count }, (_, index) => putOf(`${prefix}${index}`, "v", 0, more));

function valueAt(cluster: SimCluster, key: string): string | undefined {
  const outcome = cluster.read("n3", { ...HOW, key: utf8(key), level: "ALL" });
  assert.ok(outcome.ok);
  const [content] = outcome.view.contents;
  return content && Buffer.from(content.value).toString().trim();
}

/** Fills the queue of n1 for at least this time, with requests that have waited for so long that none passes them. */
function block(cluster: SimCluster, forMs: number): void {
  const headStartMs = 100;
  cluster.read("n1", { ...HOW, key: utf8("small") });
  const blocker = putOf("blocker", "", BESIDE_SMALL.underWayWeight * BYTES_PER_WEIGHT);
  for (let ms = 0; ms < headStartMs + forMs; ms += COMMIT_MS) cluster.member("n1").write(blocker, () => {});
  cluster.run(headStartMs);
}

const queuedOf = (cluster: SimCluster) => cluster.meter("n1").value("murmur_requests_queued");
const attemptOf = (cluster: SimCluster) => ({
  begunUs: Math.floor(cluster.clock.wallMs() * 1000),
  repeatedMs: undefined,
});

test("of too many batches, each is made whole or refused whole, and small requests and locks pass them", () => {
  const cluster = started();
  const node = cluster.member("n1");
  const outcomes = new Map<string, BatchOutcome>();
  for (let index = 0; index < 12; index++) {
    const writes = putsOf(`batch ${index} `, 500, { timeoutMs: 600 });
    node.batch({ reads: [], writes }, (outcome) => outcomes.set(`batch ${index} `, outcome));
  }
  const lock = putOf("lock", "mine", LARGE_BYTES, { bucket: "locks", condition: { kind: "absent" } });
  assert.ok(cluster.write("n1", putOf("small", "v")).ok);
  assert.ok(cluster.batch("n1", { reads: [], writes: putsOf("few", 10) }).writes.every(({ ok }) => ok));
  assert.ok(cluster.write("n1", lock).ok);
  assert.ok(queuedOf(cluster) > 4);

  cluster.runUntil(() => outcomes.size === 12);
  const results = [...outcomes].map(([prefix, { writes }]) => {
    const kinds = new Set(
      writes.map((each) => (each.ok ? "ok" : `${each.failure.kind} ${each.failure.mayHaveApplied}`)),
    );
    return `${[...kinds]} ${valueAt(cluster, `${prefix}0`)} ${valueAt(cluster, `${prefix}499`)}`;
  });
  assert.deepEqual(new Set(results), new Set(["ok v v", "overloaded false undefined undefined"]));
});

test("background work that has yielded for as long as it may does not all begin at once", () => {
  const cluster = started();
  cluster.read("n1", { ...HOW, key: utf8("k") });
  const kinds = new Set<string>();
  for (let index = 0; index < 12; index++) {
    const writes = putsOf(`batch ${index} `, 500, { timeoutMs: 600 });
    const done = (outcome: BatchOutcome) => {
      for (const each of outcome.writes) kinds.add(each.ok ? "ok" : each.failure.kind);
    };
    cluster.member("n1").batch({ reads: [], writes }, done, new BackgroundRequest(index));
  }
  cluster.run(100);
  assert.ok(queuedOf(cluster) > 4);
  cluster.run(600);
  assert.deepEqual(kinds, new Set(["ok", "overloaded"]));
});

test("changes and reads of a large set wait, also in its first burst, but not those of a small set beside it", () => {
  const cluster = started();
  const addTo = (key: string, add: string[]): WriteRequest => {
    const op = { kind: "edit-set", add, remove: [] } as const;
    return { ...HOW, bucket: "tags", key: utf8(key), op, context: EMPTY_CONTEXT, level: "ALL", isMinimal: true };
  };
  const elements = Array.from({ length: 1000 }, (_, index) => `${index}`.padEnd(200));
  const filled = cluster.write("n2", addTo("large", elements));
  assert.ok(filled.ok);
  // Edits with a context share no write, so each is a request of its own.
  const alone = (element: string) => ({ ...addTo("large", [element]), context: filled.context });

  const node = cluster.member("n1");
  const storage = cluster.storage("n1");
  Object.assign(storage, { sizeOf: (key: Uint8Array) => storage.durable(key)?.length ?? 0 });
  const outcomes: (WriteOutcome | ReadOutcome)[] = [];
  for (let index = 0; index < 24; index++) node.write(alone(`e${index}`), (one) => outcomes.push(one));
  const queued = queuedOf(cluster);
  assert.ok(queued >= 12, `${queued} wait`);
  node.write(addTo("small", ["e"]), (one) => outcomes.push(one));
  assert.equal(queuedOf(cluster), queued);
  cluster.runUntil(() => outcomes.length === 25);

  const reading = { ...HOW, bucket: "tags", key: utf8("large") };
  cluster.read("n1", reading);
  block(cluster, 100);
  for (let index = 0; index < 20; index++) node.read(reading, (one) => outcomes.push(one));
  assert.ok(queuedOf(cluster) >= 20);
  cluster.runUntil(() => outcomes.length === 45);
  assert.ok(outcomes.every(({ ok }) => ok));
  assert.ok(cluster.meter("n1").sum("murmur_reads_coalesced_total") >= 18);
});

test("a range counts by what its kind has lately found, and not by its limit", () => {
  const cluster = started();
  const cells = (count: number) =>
    putsOf("c", count).map(({ key }) => putOf("row", "v", 0, { bucket: "rows", sort: key }));
  const range = { ...HOW, bucket: "rows", key: utf8("row"), from: undefined, to: undefined, cellsMax: 1000 };
  const waits = () => {
    for (let round = 0; round < 8; round++) cluster.range("n1", range);
    block(cluster, 50);
    const before = queuedOf(cluster);
    cluster.member("n1").range(range, () => {});
    const hasQueued = queuedOf(cluster) > before;
    cluster.run(500);
    return hasQueued;
  };
  cluster.batch("n1", { reads: [], writes: cells(5) });
  assert.equal(waits(), false);
  cluster.batch("n1", { reads: [], writes: cells(300) });
  assert.equal(waits(), true);
});

for (const isDated of [true, false]) {
  for (const isBatch of [true, false]) {
    const name = `a${isDated ? " dated" : "n undated"} ${isBatch ? "batch" : "put"} that has waited`;
    const send = (cluster: SimCluster, key: string) => {
      const more = isDated ? { attempt: attemptOf(cluster) } : {};
      const outcomes: WriteOutcome[] = [];
      const writes = [...putsOf("filler", 20, more), putOf(key, "waited", 0, more)];
      if (isBatch)
        cluster.member("n1").batch({ reads: [], writes }, (all) => outcomes.push(all.writes[20] as WriteOutcome));
      else cluster.member("n1").write(putOf(key, "waited", LARGE_BYTES, more), (outcome) => outcomes.push(outcome));
      return outcomes;
    };

    test(`${name} succeeds, and loses to the writes that have passed it`, () => {
      const cluster = started();
      for (const [node, afterMs, waitMs] of [
        ["n1", 0, 150],
        ["n1", 0, 700],
        ["n2", 250, 700],
      ] as const) {
        const key = `${node} ${waitMs}`;
        block(cluster, waitMs);
        const outcomes = send(cluster, key);
        cluster.run(afterMs);
        assert.ok(cluster.write(node, putOf(key, "later")).ok);
        assert.equal(outcomes.length, 0);
        cluster.runUntil(() => outcomes.length === 1);
        assert.deepEqual([outcomes[0]?.ok, valueAt(cluster, key)], [true, "later"], key);
      }
    });

    test(`${name} replaces an earlier write from a clock that is ahead`, () => {
      const cluster = started([0, 90, 0]);
      for (const waitMs of [0, 150, 700]) {
        block(cluster, waitMs);
        assert.ok(cluster.write("n2", putOf(`k${waitMs}`, "earlier")).ok);
        const outcomes = send(cluster, `k${waitMs}`);
        cluster.runUntil(() => outcomes.length === 1);
        assert.deepEqual([outcomes[0]?.ok, valueAt(cluster, `k${waitMs}`)], [true, "waited"], `${waitMs} ms`);
      }
    });
  }
}

test("an attempt that waits while its repetition ends the call does not bring back what is deleted next", () => {
  const cluster = started();
  for (const isOfRead of [true, false]) {
    const key = `deleted ${isOfRead}`;
    block(cluster, 1000);
    const attempt = attemptOf(cluster);
    let hasEnded = false;
    cluster.member("n1").write(putOf(key, "one", LARGE_BYTES, { attempt }), () => {
      hasEnded = true;
    });
    cluster.run(500);
    const repeated = cluster.write("n2", putOf(key, "one", LARGE_BYTES, { attempt: { ...attempt, repeatedMs: 500 } }));
    assert.ok(repeated.ok);
    const context = isOfRead ? repeated.context : EMPTY_CONTEXT;
    assert.ok(cluster.write("n2", { ...HOW, key: utf8(key), op: { kind: "delete" }, context }).ok);
    assert.equal(hasEnded, false);
    cluster.runUntil(() => hasEnded);
    assert.equal(valueAt(cluster, key), undefined);
  }
});

test("fifty large puts of one key through all nodes succeed, however long they wait", () => {
  const cluster = started();
  const random = new SeededRandom("one key");
  block(cluster, 600);
  const outcomes: WriteOutcome[] = [];
  for (let index = 0; index < 50; index++) {
    const put = putOf("popular", `v${index}`, LARGE_BYTES, { attempt: attemptOf(cluster) });
    cluster.member(pick(random, cluster.ids)).write(put, (outcome) => outcomes.push(outcome));
    cluster.run(pick(random, [0, 1, 10]));
  }
  cluster.runUntil(() => outcomes.length === 50);
  assert.deepEqual(
    outcomes.filter(({ ok }) => !ok),
    [],
  );
});

test("a put that has waited, and cannot read a majority, is not acknowledged below a value that it has met", () => {
  const aheadMs = 400;
  const cluster = new SimCluster({
    seed: "large",
    nodes: 5,
    replication: 5,
    commitMs: COMMIT_MS,
    clock: (index) => ({ offsetMs: index === 1 ? aheadMs : 0, isNeverIdle: true }),
  });
  cluster.startAll(5000);
  cluster.network.partition([["n1"], ["n2"], ["n3", "n4", "n5"]]);
  assert.ok(cluster.write("n2", putOf("k", "first", 0, { level: "ONE" })).ok);
  cluster.network.heal();
  cluster.network.partition([
    ["n1", "n2"],
    ["n3", "n4", "n5"],
  ]);

  const outcome = cluster.write("n1", putOf("k", "second", LARGE_BYTES, { level: 2, attempt: attemptOf(cluster) }));
  const read = cluster.read("n2", { ...HOW, key: utf8("k"), level: "ONE" });
  assert.ok(read.ok);
  const value = String(Buffer.from(read.view.contents[0]?.value ?? [])).trim();
  assert.ok(!outcome.ok || value === "second", `the put was acknowledged, and the value is "${value}"`);
});

/** Keeps batches in flight at n1, so that its queue never empties. Returns the number of those that have ended. */
function keepLoading(cluster: SimCluster, inFlight: number, items: number): () => number {
  let ended = 0;
  const send = () =>
    cluster.member("n1").batch({ reads: [], writes: putsOf(`load ${ended} `, items, { timeoutMs: 5000 }) }, () => {
      ended++;
      cluster.member("n1").read({ ...HOW, key: utf8("small") }, () => {});
      send();
    });
  for (let index = 0; index < inFlight; index++) send();
  cluster.run(300);
  return () => ended;
}

/** How many batches of a load end while a request is under way. The request must succeed. */
function batchesDuring(ask: (cluster: SimCluster) => boolean): number {
  const cluster = started();
  assert.ok(cluster.write("n1", putOf("photo", "", 1_000_000)).ok);
  assert.ok(cluster.read("n1", { ...HOW, key: utf8("photo") }).ok);
  const ended = keepLoading(cluster, 12, 30);
  const before = ended();
  assert.ok(ask(cluster));
  return ended() - before;
}

test("beside a loader, no more batches pass a large get because its timeout is long", () => {
  const [hasty, usual, patient] = [1500, 2000, 30_000].map((timeoutMs) =>
    batchesDuring((cluster) => cluster.read("n1", { ...HOW, key: utf8("photo"), timeoutMs }).ok),
  );
  assert.ok((usual as number) > 0);
  assert.deepEqual([hasty, patient], [usual, usual]);
});

test("beside a loader, the retry of a batch waits no longer than a first attempt", () => {
  const [first, retry] = [undefined, 1].map((repeatedMs) =>
    batchesDuring((cluster) => {
      const writes = putsOf("retried", 30, { timeoutMs: 8000, attempt: { ...attemptOf(cluster), repeatedMs } });
      return cluster.batch("n1", { reads: [], writes }).writes.every(({ ok }) => ok);
    }),
  ) as [number, number];
  // A retry reads before it writes, which may take as long as a few batches.
  assert.ok(first > 0 && retry <= first + 4, `${retry} batches during a retry, and ${first} during a first attempt`);
});

for (const [name, writesOf] of Object.entries({
  batches: (more: Partial<WriteRequest>) => putsOf("order", 20, more),
  puts: (more: Partial<WriteRequest>) => [putOf("order", "", LARGE_BYTES, more)],
})) {
  test(`slow ${name} at ALL get none at QUORUM refused`, () => {
    const cluster = started();
    const send = (more: Partial<WriteRequest>) => {
      const writes = writesOf({ bucket: "orders", ...more });
      const [first, second] = writes as [WriteRequest, WriteRequest?];
      const outcomes = second ? cluster.batch("n1", { reads: [], writes }).writes : [cluster.write("n1", first)];
      return outcomes.every(({ ok }) => ok);
    };
    cluster.network.pause("n3");
    cluster.clock.after(900, () => cluster.network.resume("n3"));
    assert.ok(send({ level: "ALL", timeoutMs: 15_000 }));

    block(cluster, 150);
    assert.ok(send({ timeoutMs: 1000 }));
  });
}

test("batches at ALL that wait for a hung replica hold up none at QUORUM, even on a node that is never idle", () => {
  const cluster = started();
  cluster.network.pause("n3");
  for (let index = 0; index < 48; index++) {
    const writes = putsOf(`job ${index} `, 50, { level: "ALL", timeoutMs: 15_000 });
    cluster.member("n1").batch({ reads: [], writes }, () => {});
  }
  cluster.run(100);
  assert.ok(cluster.batch("n1", { reads: [], writes: putsOf("order", 50) }).writes.every(({ ok }) => ok));
  assert.ok(queuedOf(cluster) > 40);
});

test("middling requests pass the queue until many are in the node, and then only small and conditional ones do", () => {
  const cluster = started();
  const node = cluster.member("n1");
  const outcomes: boolean[] = [];
  let joins = 0;
  const requester = { joinQueue: () => ++joins > 0, onWaited() {} };
  const batch = (writes: WriteRequest[]) =>
    node.batch({ reads: [], writes }, (outcome) => outcomes.push(outcome.writes.every(({ ok }) => ok)), requester);
  const put = (write: WriteRequest) => node.write(write, ({ ok }) => outcomes.push(ok), requester);
  const waits = (send: () => void) => {
    const before = joins;
    send();
    cluster.run(2);
    return joins > before;
  };
  const middlingBytes = 10 * BYTES_PER_WEIGHT;
  const lock = { bucket: "locks", condition: { kind: "absent" } } as const;

  for (const round of ["first", "second"]) {
    outcomes.length = 0;
    block(cluster, 100);
    assert.ok(!waits(() => batch(putsOf("alone", 16))), round);
    for (let index = 0; index < 30; index++) batch(putsOf(`crowd ${index} `, 16));
    const joined = {
      batch: waits(() => batch(putsOf("few", 4))),
      put: waits(() => put(putOf("image", "", middlingBytes))),
      small: waits(() => put(putOf("small", "v"))),
      lock: waits(() => put(putOf(round, "", middlingBytes, lock))),
      locks: waits(() => batch(putsOf(round, 4, lock))),
    };
    assert.deepEqual(joined, { batch: true, put: true, small: false, lock: false, locks: false }, round);
    cluster.runUntil(() => outcomes.length === 36);
    assert.ok(!outcomes.includes(false));
  }
});

test("the time that a request has waited at its client counts toward its timeout", () => {
  const cluster = started();
  const ends = [0, 1900].map((ageMs) => {
    const outcomes: WriteOutcome[] = [];
    const requester = { ageMs, onWaited() {} };
    cluster.member("n1").write(putOf(`${ageMs}`, "v", LARGE_BYTES), (outcome) => outcomes.push(outcome), requester);
    cluster.runUntil(() => outcomes.length === 1);
    const [outcome] = outcomes as [WriteOutcome];
    return [outcome.ok || `${outcome.failure.kind} ${outcome.failure.mayHaveApplied}`, valueAt(cluster, `${ageMs}`)];
  });
  assert.deepEqual(ends, [
    [true, "v"],
    ["overloaded false", undefined],
  ]);
});

for (const [company, largePuts] of [
  ["is alone", 0],
  ["has some large puts beside it", 20],
] as const) {
  test(`a batch that ${company} ends in time, although it needs more commits than its timeout allows in a row`, () => {
    const cluster = started();
    for (let index = 0; index < largePuts; index++) {
      const put = putOf(`large${index}`, "v", LARGE_BYTES);
      cluster.clock.after(10 * index, () => cluster.member("n1").write(put, () => {}));
    }
    const { writes } = cluster.batch("n1", { reads: [], writes: putsOf("late", 1000, { timeoutMs: 200 }) });
    assert.equal(writes.filter(({ ok }) => !ok).length, 0);
  });
}

test("in an overload the rest of a late batch is refused, and exactly its other items are written", () => {
  const cluster = started();
  const writes = putsOf("late", 1000, { timeoutMs: 200 });
  const reads = [{ ...HOW, key: utf8("small"), timeoutMs: 200 }];
  for (const name of ["second", "third"]) {
    cluster.clock.after(1, () => cluster.member("n1").batch({ reads: [], writes: putsOf(name, 1000) }, () => {}));
  }
  const outcome = cluster.batch("n1", { reads, writes });
  cluster.run(1000);
  const ends = outcome.writes.map((each, index) => {
    const end = each.ok ? "ok" : `${each.failure.kind} ${each.failure.mayHaveApplied}`;
    return index % 37 === 0 || index === 999 ? `${end} ${valueAt(cluster, `late${index}`)}` : undefined;
  });
  assert.ok(outcome.reads[0]?.ok);
  // The last slices that have begun may end after the deadline.
  const certain = ends.filter((end) => end !== undefined && end !== "timeout true v");
  assert.deepEqual(new Set(certain), new Set(["ok v", "overloaded false undefined"]));
});
