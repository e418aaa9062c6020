/** New settings reach a cluster of real processes by a rolling restart, while clients go on. */
import assert from "node:assert/strict";
import { after, test } from "node:test";
import type { ClusterStatus } from "../../src/api/reports/reports.js";
import { ProcessCluster } from "../process-cluster.js";

const cluster = await ProcessCluster.create({ nodes: 3, lines: ["buckets:", "  tags: { type: set }"] });
after(() => cluster.close());

const BUCKETS = ["buckets:", "  tags: { type: set }", "  carts: { type: siblings }", "  visits: { type: counter }"];

async function restart(id: string, lines: readonly string[]): Promise<void> {
  cluster.writeFile(cluster.file, { lines });
  assert.equal(await cluster.kill(id, "SIGTERM"), 0);
  await cluster.start(id);
  await cluster.allSeeAll();
}

/** Writes to a register, one write after the other, until it is stopped. */
function writeAlong(): { stop(): Promise<number> } {
  let isStopped = false;
  /** As a client does: if one node does not answer, the next one is asked. */
  const write = async (value: string): Promise<void> => {
    for (let turn = 0; !isStopped; turn++) {
      const id = cluster.ids[turn % cluster.ids.length] as string;
      const answer = await cluster.put(id, "users", "ada", value).catch(() => undefined);
      if (answer?.status === 204) return;
    }
  };
  const run = async () => {
    let written = 0;
    while (!isStopped) await write(String(written++));
    return written;
  };
  const running = run();
  return {
    stop: () => {
      isStopped = true;
      return running;
    },
  };
}

const addVisit = (id: string) =>
  cluster.call("POST", id, "/v1/buckets/visits/keys/home", Buffer.from('{"add":1}'), {
    "content-type": "application/json",
  });

async function assertRefused(without: string): Promise<void> {
  const verb = without.includes(",") ? "do not" : "does not";
  for (const id of cluster.ids) {
    for (const answer of [await cluster.put(id, "carts", "ada", "book"), await addVisit(id)]) {
      const problem = JSON.parse(String(answer.body));
      assert.deepEqual([answer.status, problem.code], [503, "unavailable"], `${id}: ${answer.body}`);
      assert.match(problem.detail, new RegExp(`^${without} ${verb} know the bucket (carts|visits) yet: give`));
    }
  }
}

const differencesAt = async (id: string): Promise<ClusterStatus["differences"]> =>
  JSON.parse(String((await cluster.call("GET", id, "/v1/cluster")).body)).differences;

test("new buckets come in node by node while requests go on, and a changed ttl is told", async (context) => {
  await cluster.startAll();
  const writes = writeAlong();
  context.after(() => writes.stop());
  await restart("n1", BUCKETS);
  await assertRefused("n2, n3");
  await restart("n2", BUCKETS);
  await assertRefused("n3");
  assert.deepEqual(
    (await differencesAt("n3"))?.map(({ node, field, here, there }) => [node, field, here, there].join(" ")).sort(),
    ["n1", "n2"].flatMap((node) => [
      `${node} buckets.carts unknown siblings`,
      `${node} buckets.visits unknown counter`,
    ]),
  );
  await restart("n3", BUCKETS);
  for (const id of cluster.ids) {
    assert.equal((await cluster.put(id, "carts", "ada", `book of ${id}`)).status, 204);
    assert.equal((await addVisit(id)).status, 200);
  }
  assert.equal((await cluster.get("n1", "carts", "ada")).status, 300);
  assert.equal(String((await cluster.get("n2", "visits", "home")).body), '{"value":3}');
  assert.ok((await writes.stop()) > 0);

  await restart("n2", [...BUCKETS, "  users: { ttl: 60s }"]);
  assert.deepEqual(await differencesAt("n1"), [{ node: "n2", field: "buckets.users.ttl", here: "none", there: "1m" }]);
  const { out, code } = await cluster.command(["status"]);
  assert.equal(code, 0);
  assert.match(out, /n2 has another setting: buckets\.users\.ttl is none at n1 and 1m at n2\n/);
});

test("a dropped bucket is gone until it is created, and the line of a declared one changes node by node", async () => {
  const drop = (name: string) => cluster.command(["bucket", "drop", name, "--yes"]);
  await cluster.put("n1", "trial", "old", "1");
  assert.equal((await cluster.command(["bucket", "drop", "trial"], "n\n")).code, 1);
  assert.match((await drop("trail")).err, /there is no bucket trail/);
  assert.match((await drop("trial")).err, /bucket trial is dropped/);
  assert.match((await drop("trial")).err, /was dropped already/);
  for (const path of ["keys", "keys/old", "changes"]) {
    const { status, body } = await cluster.call("GET", "n3", `/v1/buckets/trial/${path}`);
    assert.deepEqual([status, JSON.parse(String(body)).code], [410, "bucket-dropped"]);
  }
  assert.equal((await cluster.command(["bucket", "create", "trial", "--writes", "agreed"])).code, 0);
  assert.equal((await cluster.get("n2", "trial", "old")).status, 404);

  for (const name of ["carts", "visits"]) assert.match((await drop(name)).err, /still exists as an empty bucket/);
  assert.equal((await cluster.get("n3", "carts", "ada")).status, 404);
  const changed = [...BUCKETS.slice(0, 2), "  carts: { writes: agreed }"];
  await restart("n1", changed);
  for (const id of cluster.ids) assert.match(String((await cluster.put(id, "carts", "ada", "x")).body), /another type/);
  for (const id of ["n2", "n3"]) await restart(id, changed);
  assert.equal((await cluster.put("n1", "carts", "ada", "pen")).status, 204);
  assert.equal((await addVisit("n1")).status, 410);
  assert.equal((await cluster.command(["bucket", "create", "visits", "--type", "set"])).code, 0);
});
