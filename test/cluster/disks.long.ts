/** Replaced disks, with real processes: one after the other, each when the last node is ready; and too many at once. */
import assert from "node:assert/strict";
import { rmSync } from "node:fs";
import { after, test } from "node:test";
import { eventually } from "../eventually.js";
import { DETECTS_FAILURES } from "../patience.js";
import { eachOf, ProcessCluster } from "../process-cluster.js";

const KEYS = 400;
const cluster: ProcessCluster = await ProcessCluster.create({
  nodes: 5,
  lines: ["durability: os"],
  pace: DETECTS_FAILURES,
});
after(() => cluster.close());

const keys = Array.from({ length: KEYS }, (_, index) => `key ${index}`);

async function fill(): Promise<void> {
  await eachOf(keys, 32, async (key) => {
    assert.equal((await cluster.put("n1", "users", key, "x", "?w=QUORUM&timeout=20s")).status, 204);
  });
}

/** How many keys are answered with each status. */
async function statuses(): Promise<Record<number, number>> {
  const counts: Record<number, number> = {};
  await eachOf(keys, 32, async (key) => {
    const { status } = await cluster.get("n1", "users", key, "?r=QUORUM&timeout=20s");
    counts[status] = (counts[status] ?? 0) + 1;
  });
  return counts;
}

const ready = async (id: string) => (await cluster.call("GET", id, "/health/ready")).status === 200;
const wipe = (id: string) => rmSync(cluster.dataOf(id), { recursive: true });

test("no key is lost when five disks are replaced one after the other, each after `murmur ok-to-stop --disk`", async () => {
  await cluster.startAll();
  await fill();
  for (const id of cluster.ids) {
    await eventually(
      () => cluster.command(["ok-to-stop", id, "--disk"]),
      ({ code }) => code === 0,
    );
    await cluster.kill(id);
    wipe(id);
    const other = id === "n1" ? "n2" : "n1";
    assert.equal((await cluster.command(["ok-to-stop", other, "--disk"])).code, 1);
    // Resolves when the node is ready.
    await cluster.start(id);
    assert.ok(await ready(id));
  }
  assert.deepEqual(await statuses(), { 200: KEYS });
});

test("ok-to-stop gives the reason why nodes may not be stopped", async () => {
  const { code, out } = await cluster.command(["ok-to-stop", "n1"]);
  assert.deepEqual([code, out], [0, "QUORUM goes on without n1\n"]);
  const two = await cluster.command(["ok-to-stop", "n1", "n2", "--json"]);
  assert.equal(two.code, 1);
  const [reason] = JSON.parse(two.out).reasons;
  assert.match(reason, /^2 of 3 replicas are a QUORUM, and \d+ partitions would have fewer without n1, n2$/);
  assert.match((await cluster.command(["ok-to-stop", "nn1"])).err, /did you mean n1\?/);
});

test("when too many disks are replaced at once, the loss is reported until it is accepted", async () => {
  await cluster.killAll();
  for (const id of ["n1", "n2", "n3"]) wipe(id);
  await cluster.startAll();
  // The last node to be ready has no loss to report: for it the others are no longer empty.
  const told = await eventually(
    () => cluster.command(["status"]),
    ({ out }) => /writes may be lost in \d+ partitions: the disks of n[123], n[123].* were replaced/.test(out),
  );
  assert.match(told.out, /murmur accept-data-loss/);
  const before = await statuses();
  assert.deepEqual(Object.keys(before), ["200", "503"]);
  const { body } = await eventually(
    () => cluster.get("n1", "users", `ghost ${Math.random()}`),
    ({ status }) => status === 503,
  );
  assert.equal(JSON.parse(String(body)).code, "data-lost");
  assert.equal((await cluster.command(["accept-data-loss"])).code, 0);
  const { 200: found, 404: gone } = await statuses();
  assert.deepEqual([found, gone], [before[200], before[503]]);
  assert.doesNotMatch((await cluster.command(["status"])).out, /lost/);
});

test("a cluster whose disks are all empty starts as a new one and reports no loss", async () => {
  await cluster.killAll();
  for (const id of cluster.ids) wipe(id);
  await cluster.startAll();
  assert.deepEqual(await statuses(), { 404: KEYS });
  assert.doesNotMatch((await cluster.command(["status"])).out, /lost/);
});
