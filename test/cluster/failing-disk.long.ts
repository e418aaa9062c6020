/** What operators and load balancers learn of real nodes whose disks refuse writes, or whose files are deleted. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readFileSync, renameSync, rmSync, statSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { VALUE_JSON } from "../../src/core/crdt/redis/redis-value.js";
import type { ClusterOptions } from "../../src/testing/options.js";
import { startCluster } from "../../src/testing/start-cluster.js";
import { murmur } from "../cli/harness.js";
import { Deadline, eventually } from "../eventually.js";
import { canLimitFileSize, limitFileSize, statusAt } from "../failing-disks.js";
import { DETECTS_FAILURES_SLOWLY } from "../patience.js";
import { paced } from "../patient-cluster.js";

const QUOTAS = { skip: !canLimitFileSize() && "a limit on file sizes needs prlimit" };
const KEYS = Array.from({ length: 20 }, (_, index) => `user-${index}`);

async function start(context: TestContext, options: ClusterOptions) {
  const lines: string[] = [];
  const cluster = await startCluster(paced({ durability: "group", log: (line) => lines.push(line), ...options }));
  context.after(() => cluster.stop());
  const ask = async (id: string, path: string, init?: RequestInit) => {
    const response = await fetch(`${cluster.node(id).url}${path}`, init);
    return { status: response.status, text: await response.text() };
  };
  const run = (command: string) => murmur([...command.split(" "), "--config", cluster.file]);
  return {
    cluster,
    ask,
    run,
    put: async (id: string, key: string, body = key, bucket = "users") =>
      (await ask(id, `/v1/buckets/${bucket}/keys/${key}?w=ALL`, { method: "PUT", body })).status,
    untilDisk: (id: string, state: string | undefined) =>
      eventually(async () => (await statusAt(cluster.node(id).url)).failingDisk?.state === state),
    untilLogged: (expected: RegExp) => eventually(() => lines.some((line) => expected.test(line))),
    untilServing: (id: string, status: number) =>
      eventually(
        () => ask(id, "/health/serving"),
        (response) => response.status === status,
      ),
    untilPrinted: (command: string, expected: RegExp) =>
      eventually(
        () => run(command),
        ({ stdout }) => expected.test(stdout),
      ),
  };
}

async function untilDashboardHas(url: string, expected: string): Promise<void> {
  const { body } = await fetch(`${url}/v1/cluster/events`);
  const deadline = new Deadline();
  let events = "";
  for await (const chunk of body ?? []) {
    events += Buffer.from(chunk).toString();
    if (events.includes(expected)) return;
    deadline.check();
  }
  assert.fail(`the events have ended without ${expected}`);
}

test("a disk that refuses writes is named everywhere, and all recover without a request", QUOTAS, async (context) => {
  const { cluster, ask, put, untilDisk, untilLogged, untilServing, untilPrinted } = await start(context, { nodes: 3 });
  assert.equal(await put("n1", "ada"), 204);
  limitFileSize(cluster.node("n1"), 1);
  assert.notEqual(await put("n2", "bob"), 204);

  await untilPrinted("status", /^The disk of n1 refuses writes \(SQLITE_IOERR_WRITE[\s\S]*UP +n1 .* FAILING /);
  await untilLogged(/n1.*the disk refuses writes/);
  assert.match((await ask("n1", "/metrics")).text, /^murmur_disk_refusals_total [1-9]/m);
  assert.match((await untilServing("n1", 503)).text, /the disk of n1 refuses writes, and its peers take writes/);
  assert.equal((await ask("n1", "/health/ready")).status, 200);
  await untilDashboardHas(cluster.node("n2").url, '"kind":"failing-disk"');
  await untilPrinted("ok-to-stop n2", /^no: .*the disk of n1 refuses writes/);
  await untilPrinted("ok-to-stop n1", /^QUORUM goes on/);

  // With bad disks everywhere, the balancer keeps all nodes for reads.
  for (const node of cluster.nodes) limitFileSize(node, 1);
  for (const { id } of cluster.nodes) await put(id, "eve");
  for (const { id } of cluster.nodes) await untilDisk(id, "refusing");
  for (const { id } of cluster.nodes) {
    await untilServing(id, 200);
    assert.equal((await ask(id, "/v1/buckets/users/keys/ada")).text, "ada");
  }

  for (const node of cluster.nodes) limitFileSize(node, "unlimited");
  await untilPrinted("status", /^All is well/);
  await untilLogged(/n1.*the disk takes writes again/);
  assert.equal(await put("n1", "bob"), 204);
});

test(
  "a node whose disk refuses writes holds up no request, and the plan says how to remove it",
  QUOTAS,
  async (context) => {
    const { cluster, ask, run, put, untilDisk, untilPrinted } = await start(context, {
      nodes: 4,
      limits: DETECTS_FAILURES_SLOWLY,
    });
    assert.equal(await put("n1", "ada"), 204);
    await untilPrinted("layout status", /leader/);
    limitFileSize(cluster.node("n1"), 1);
    for (const key of KEYS) await put("n2", key);
    await untilDisk("n1", "refusing");

    // The CLI asks n1 first, and must go on to a node that can store the change.
    for (const bucket of ["carts", "orders"]) {
      const { code, stderr } = await run(`bucket create ${bucket}`);
      assert.equal(code, 0, stderr);
    }
    const refused = await ask("n1", "/v1/buckets/users/keys/ada");
    assert.equal(refused.status, 503);
    assert.match(refused.text, /the disk of n1 does not store/);
    assert.equal((await run("get users ada")).stdout.trim(), "ada");

    assert.equal((await run("layout remove n1")).code, 0);
    const plan = await run("layout plan");
    assert.match(plan.stdout, /cannot be committed: the disk of n1 refuses writes.*stop n1 .*removes it as dead/);
    await untilPrinted("ok-to-stop n1", /^QUORUM goes on/);
    await cluster.drain("n1");
    await untilPrinted("layout plan", /n1 is down, so it is removed as dead/);
    const commit = await run("layout commit --wait");
    assert.equal(commit.code, 0, commit.stderr);
  },
);

test("a quota under which small commits still fit is reported", QUOTAS, async (context) => {
  const { cluster, put, untilDisk } = await start(context, { nodes: 1 });
  const node = cluster.node("n1");
  const large = "x".repeat(900_000);
  limitFileSize(node, statSync(join(node.folder, "store.db-wal")).size + 600_000);
  assert.equal(await put("n1", "large", large), 507);
  await untilDisk("n1", "refusing");
  assert.equal(await put("n1", "small"), 204);

  limitFileSize(node, "unlimited");
  await untilDisk("n1", undefined);
  assert.equal(await put("n1", "large", large), 204);
});

test("a lone node whose folder is deleted refuses writes, and its data can be exported", async (context) => {
  const buckets = { accounts: { writes: "agreed" } } as const;
  const { cluster, run, put, untilLogged, untilServing, untilPrinted } = await start(context, { nodes: 1, buckets });
  for (const key of KEYS) {
    assert.equal(await put("n1", key), 204);
    assert.equal(await put("n1", key, key, "accounts"), 204);
  }
  rmSync(cluster.node("n1").folder, { recursive: true });

  await untilPrinted("status", /^The files of n1 were deleted[\s\S]*murmur\s+export[\s\S]*UP +n1 .* DELETED /);
  await untilLogged(/the store's files were deleted/);
  assert.ok((await put("n1", "late")) >= 500);
  await untilServing("n1", 200);
  await untilPrinted("ok-to-stop n1", /^no: the files of n1 were deleted.*murmur export/m);
  for (const bucket of ["users", "accounts"]) {
    const { code, stdout, stderr } = await run(`export ${bucket}`);
    assert.equal(code, 0, stderr);
    const keys = stdout
      .trim()
      .split("\n")
      .map((line) => JSON.parse(line).key);
    assert.deepEqual(keys.sort(), KEYS.toSorted());
  }
});

for (const [name, nodes, losers] of [
  ["a lone node has", 1, ["n1"]],
  ["the peers of the node that is asked have", 3, ["n2", "n3"]],
  ["only the node that is asked has", 3, ["n1"]],
] as const) {
  test(`an export saves agreed keys beside expired ones, when ${name} lost the files`, async (context) => {
    // The second export learns of the disks when a page has timed out.
    const options = { nodes, buckets: { codes: { writes: "agreed" } }, limits: { requestDeadlineMs: 2000 } } as const;
    const { cluster, ask, untilDisk } = await start(context, options);
    const isPut = async (path: string, init: RequestInit = { body: "1" }) =>
      (await ask("n1", `/v1/buckets/codes/keys/${path}`, { method: "PUT", ...init })).status === 204;
    for (const key of KEYS) await eventually(() => isPut(key));
    let dueMs = 0;
    await eventually(async () => {
      dueMs = Date.now() + 3000;
      const body = JSON.stringify({ type: "set", entries: [["a", ""]], expiresAtMs: dueMs });
      return (await isPut("of-redis", { headers: { "Content-Type": VALUE_JSON }, body })) && isPut("one-time?ttl=3s");
    });
    const lastDueMs = Date.now() + 3000;
    for (const id of losers) rmSync(cluster.node(id).folder, { recursive: true });
    for (const id of losers) await untilDisk(id, "deleted");
    // On a very busy machine the values may have expired while the disks still took writes.
    const needsRescue = Date.now() < dueMs;
    await eventually(() => Date.now() > lastDueMs);

    const { code, stdout, stderr } = await murmur(["export", "codes", "--node", cluster.node("n1").url]);
    assert.equal(code, 0, stderr);
    assert.deepEqual(stdout.match(/(?<="key":")[^"]+/g)?.sort(), KEYS.toSorted());
    // A majority can still agree, and a page without consensus might have half of a transaction.
    if (2 * losers.length < nodes) return assert.doesNotMatch(stderr, /without consensus/);
    if (!needsRescue) return;

    assert.match(stderr, /no write is stored at .*, so the export goes on without read repair/);
    // An ordinary read still needs the consensus that the value has expired.
    assert.ok((await ask("n1", "/v1/buckets/codes/keys/one-time?timeout=300ms")).status >= 500);
  });
}

test("a volume that appears under a running node is to be kept, and a restart serves it", async (context) => {
  const { cluster, ask, put, untilLogged, untilPrinted } = await start(context, { nodes: 1 });
  const { folder } = cluster.node("n1");
  assert.equal(await put("n1", "ada"), 204);
  // After a kill, the volume's write-ahead log has the only copy.
  await cluster.kill("n1");
  renameSync(folder, `${folder}.volume`);
  await cluster.start("n1");
  renameSync(folder, `${folder}.beneath`);
  renameSync(`${folder}.volume`, folder);

  const { stdout } = await untilPrinted("status", /^Another store lies in the data directory of n1/);
  assert.doesNotMatch(stdout, /empty/);
  await untilLogged(/another store lies in the data directory.*keep those files/);
  await cluster.drain("n1");
  await cluster.start("n1");
  assert.equal((await ask("n1", "/v1/buckets/users/keys/ada")).text, "ada");
});

test("a node whose folder is deleted leaves the balancer, and a restart fetches its data", async (context) => {
  const { cluster, ask, put, untilDisk, untilServing, untilPrinted } = await start(context, { nodes: 3 });
  assert.equal(await put("n1", "ada"), 204);
  rmSync(cluster.node("n1").folder, { recursive: true });
  await untilDisk("n1", "deleted");

  assert.ok((await put("n2", "bob")) >= 500);
  assert.match((await untilServing("n1", 503)).text, /has lost the store's files/);
  await untilPrinted("ok-to-stop n2", /^no: .*the disk of n1 has lost the store's files/);
  await untilPrinted("ok-to-stop n1", /^QUORUM goes on/);
  await cluster.drain("n1");
  await cluster.start("n1");
  await untilPrinted("status", /^All is well/);
  assert.equal((await ask("n1", "/v1/buckets/users/keys/ada?r=ALL")).text, "ada");
});

test("when all nodes lose their files, each one's own data can be exported, or copied back", async (context) => {
  const { cluster, ask, run, put, untilDisk, untilPrinted } = await start(context, { nodes: 3 });
  for (const { id, folder } of cluster.nodes) {
    await ask(id, `/v1/buckets/users/keys/before-${id}?w=ONE`, { method: "PUT", body: "1" });
    await eventually(async () => (await ask(id, `/v1/buckets/users/keys/before-${id}?r=ONE`)).status === 200);
    rmSync(folder, { recursive: true });
    await untilDisk(id, "deleted");
  }
  assert.ok((await put("n1", "late")) >= 500);
  await untilPrinted("ok-to-stop n3", /^no: .*--consistency ONE/);
  let exported = "";
  for (const { url } of cluster.nodes)
    exported += (await murmur(["export", "users", "--node", url, "--consistency", "ONE"])).stdout;
  for (const { id } of cluster.nodes) assert.ok(exported.includes(`before-${id}`), exported);
  // The replicas differ, and none of them can be repaired.
  const atAll = await run("export users --consistency ALL");
  for (const { id } of cluster.nodes) assert.ok(atAll.stdout.includes(`before-${id}`), atAll.stderr);
  if (process.platform !== "linux") return;

  const manual = readFileSync(new URL("../../../docs/disks.md", import.meta.url), "utf8");
  const script = /```sh\n(mkdir -p "\$FOLDER"[^`]*)/.exec(manual)?.[1];
  assert.ok(script);
  for (const { pid, folder } of cluster.nodes)
    execFileSync("sh", ["-ec", script], { env: { ...process.env, PID: String(pid), FOLDER: folder } });
  await Promise.all(cluster.nodes.map(({ id }) => cluster.drain(id)));
  await Promise.all(cluster.nodes.map(({ id }) => cluster.start(id)));
  for (const { id } of cluster.nodes)
    await eventually(async () => (await ask("n1", `/v1/buckets/users/keys/before-${id}?r=ALL`)).status === 200);
});
