/** The real jobs, on nodes whose event loops lag while clients keep writing. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { JOB_NAMES, type JobName } from "../../../src/core/jobs/job.js";
import type { Clock } from "../../../src/core/ports.js";
import { shelfWrite } from "../../../src/core/replica/buckets/shelf-records.js";
import { ALL_RECORDS, ownKey, SPACE, sortIn } from "../../../src/core/replica/storage-keys.js";
import { utf8 } from "../../../src/util/bytes.js";
import { topologiesOfChange } from "../../sim/topologies.js";
import { BUCKET, IndexedCluster, putOf } from "../indexed-cluster.js";

const LAG_MS = 40;

/** Makes the timers of n1 late, and returns the function that sets a punctual one. */
function makeTimersLate(cluster: IndexedCluster): Clock["after"] {
  const clock = cluster.nodeClock("n1");
  const after = clock.after.bind(clock);
  clock.after = (delayMs, fn) => after(delayMs + LAG_MS, fn);
  return after;
}

/** Makes the timers of n1 late, and keeps a request running there. */
function overload(cluster: IndexedCluster): void {
  const after = makeTimersLate(cluster);
  const write = (n: number): void =>
    cluster.member("n1").write({ ...putOf(`k${n % 50}`, { n }), level: "ALL" }, () => after(1, () => write(n + 1)));
  write(0);
}

/** Waits until each of these jobs has completed a pass at n1 in which it had something to do. */
function awaitPasses(cluster: IndexedCluster, names: readonly JobName[]): void {
  const left = new Set(names);
  for (let waitedMs = 0; waitedMs < 120_000 && left.size > 0; waitedMs += 100) {
    cluster.run(100);
    for (const { name, pass, lastPass } of cluster.member("n1").jobs()) {
      const progress = pass?.progress ?? 0;
      assert.ok(progress >= 0 && progress <= 1, `${name} is at ${progress}`);
      if (lastPass !== undefined && lastPass.records > 0) left.delete(name);
    }
  }
  assert.deepEqual([...left], []);
}

test("every job completes a pass on an overloaded node", () => {
  const cluster = new IndexedCluster({
    nodes: 4,
    partitions: 8,
    types: ["row of register"],
    buckets: { [BUCKET]: {}, locks: { isAgreed: true } },
    limits: { scanRowsMax: 32, feedBytesMax: 1024 },
  });
  cluster.alter({ kind: "feed-on", bucket: BUCKET });
  cluster.fill(200).build(["n"], "dropped");
  const keys = ["a", "b", "c", "d", "e"];
  for (const key of keys) {
    cluster.put(key, 1, { bucket: "locks" });
    for (const n of [1, 2, 3, 4])
      cluster.put(`${key}${n}`, 1, { bucket: "locks", expiresAtMs: Math.floor(cluster.clock.wallMs()) + 10_000 });
    cluster.put(key, 1, { bucket: "row of register", sort: utf8("cell"), level: "ALL" });
  }
  const storage = cluster.storage("n1");
  const records = storage.scan(ALL_RECORDS.from, ALL_RECORDS.to, 100);
  storage.commit(
    records.map(({ key, value }) => shelfWrite(key, "unknown", value)),
    () => {},
  );
  storage.release();
  cluster.run(10);
  cluster.crash("n1");
  cluster.losePower("n1", 0);
  cluster.disk("n1").damage(Uint8Array.of(SPACE.directory));
  cluster.disk("n1").damage(ownKey("collection"));
  cluster.start("n1");
  overload(cluster);
  cluster.alter({ kind: "drop-index", bucket: BUCKET, name: "dropped" });
  cluster.create();
  cluster.create(["ids[]"], "byId");
  for (const key of ["a", "b"]) cluster.put(key, { ids: Array.from({ length: 4000 }, (_, id) => id) });
  for (const key of keys) {
    const range = { bucket: "row of register", key: utf8(key), from: undefined, to: undefined };
    assert.ok(cluster.clear("n2", { ...range, level: "QUORUM", timeoutMs: 5000 }).ok);
  }
  awaitPasses(
    cluster,
    JOB_NAMES.filter((name) => name !== "hand-over" && !name.startsWith("bucket-")),
  );

  const generations = new Map([["locks", { step: cluster.topology.step }]]);
  const closed = new Map([["locks", { placement: 0, isFenced: true }]]);
  cluster.follow({ ...cluster.topology, drops: { generations, closed } });
  awaitPasses(cluster, ["bucket-close"]);
  cluster.follow({ ...cluster.topology, drops: { generations, closed: new Map() } });
  awaitPasses(cluster, ["bucket-purge"]);

  for (const topology of topologiesOfChange(cluster.config, cluster.topology, { members: ["n2", "n3", "n4"] })) {
    cluster.follow({ ...topology, leaving: topology.phase === "stable" ? cluster.ids : [] });
    cluster.run(2000);
    if (topology.phase === "copy")
      cluster.runUntil(() => cluster.ids.every((id) => cluster.member(id).progress().unreadyNew === 0));
  }
  awaitPasses(cluster, ["hand-over"]);
});

for (const [name, keys, cells] of [
  ["one long queue", 1, 30],
  ["many short rows", 10, 1],
] as const) {
  test(`the purge keeps up with the clears of ${name} on an overloaded node`, () => {
    const bucket = "row of register";
    const cluster = new IndexedCluster({ partitions: 8, types: [bucket], limits: { scanRowsMax: 16 } });
    makeTimersLate(cluster);
    const node = cluster.member("n2");
    const rounds = 40;
    let written = 0;
    for (let round = 0; round < rounds; round++) {
      const names = Array.from({ length: keys }, (_, index) => (keys === 1 ? "queue" : `${round}/${index}`));
      for (const key of names.flatMap((each) => Array<string>(cells).fill(each))) {
        const sort = utf8(String(written++).padStart(6, "0"));
        node.write({ ...putOf(key, 1), bucket, sort }, ({ ok }) => assert.ok(ok));
      }
      cluster.run(LAG_MS);
      const range = { bucket, from: undefined, to: undefined, level: "QUORUM", timeoutMs: 5000 } as const;
      for (const key of names) node.clear({ ...range, key: utf8(key) }, ({ ok }) => assert.ok(ok));
      cluster.run(LAG_MS);
    }
    const records = cluster.disk("n1").scan(ALL_RECORDS.from, ALL_RECORDS.to, 2 * written, Number.POSITIVE_INFINITY);
    const left = records.filter(({ key }) => sortIn(key).length > 0).length;
    assert.ok(left <= 4 * keys * cells, `${left} of ${written} cells are left`);
  });
}

test("the slow scrub, which begins anywhere, has made a pass only when it has read all rows", () => {
  const cluster = new IndexedCluster({ limits: { scanRowsMax: 16, scrubIntervalMs: 30_000 } }).fill(200);
  cluster.stop("n1", () => {});
  cluster.runUntil(() => !cluster.runs("n1"));
  cluster.start("n1");
  awaitPasses(cluster, ["scrub"]);
  const scrub = cluster
    .member("n1")
    .jobs()
    .find(({ name }) => name === "scrub");
  assert.ok((scrub?.lastPass?.records ?? 0) >= 200);
});
