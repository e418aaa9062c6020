/**
 * `murmur bench` with clusters of real processes, and with a fake node: its requests, its output and its exit codes. No
 * test depends on the measured times.
 */
import assert from "node:assert/strict";
import { existsSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import type { ServerResponse } from "node:http";
import { join } from "node:path";
import { after, before, type TestContext, test } from "node:test";
import { disturb } from "../../src/cli/bench/own-cluster.js";
import { ALL_REPLICAS_TEXT } from "../../src/core/crdt/seen.js";
import { ClientSender } from "../../src/testing/load/client.js";
import { scanStart } from "../../src/testing/load/mix.js";
import type { LoadPlan } from "../../src/testing/load/plan.js";
import type { TestCluster } from "../../src/testing/start-cluster.js";
import { eventually } from "../eventually.js";
import { startCluster } from "../patient-cluster.js";
import { type Asked, FakeNode, murmur, problem, reply, start, temporaryFolder } from "./harness.js";

const SHORT = ["--seconds", "1", "--rate", "100", "--keys", "20"];
const COLD = [...SHORT, "--warm-up", "0"];

let cluster: TestCluster;
before(async () => {
  cluster = await startCluster({
    buckets: {
      fast: { type: "register", consistency: { read: "ONE", write: "ALL" } },
      plain: { type: "register", hedge: { after: "never" } },
      carts: { type: "siblings" },
    },
  });
});
after(() => cluster.stop());

const bench = (...words: string[]) => murmur(["bench", ...words, "--config", cluster.file]);
const keyUrl = (bucket: string, key: string) => `${cluster.urls[0]}/v1/buckets/${bucket}/keys/${key}?r=ALL`;

/** The sum of the samples that begin like this, over all nodes. */
async function metric(beginning: string): Promise<number> {
  const texts = await Promise.all(cluster.urls.map(async (url) => (await fetch(`${url}/metrics`)).text()));
  const lines = texts.flatMap((text) => text.split("\n")).filter((line) => line.startsWith(beginning));
  return lines.reduce((sum, line) => sum + Number(line.split(" ").at(-1)), 0);
}

/** A fake node. `onRead` may serve the reads of keys in its place; the first one is the command's trial. */
async function fakeNode(context: TestContext, onRead = (_count: number, _response: ServerResponse) => false) {
  const node = await FakeNode.start();
  context.after(() => node.stop());
  let reads = 0;
  const defaults = { type: "register", replication: 1, consistency: { read: "QUORUM", write: "QUORUM" }, hedge: "p95" };
  node.instead = ({ path, method }: Asked, response) => {
    if (path === "/v1/cluster") return reply(response, 200, { nodes: [], buckets: [], defaults });
    return method === "GET" && path.includes("/keys/") && onRead(++reads, response);
  };
  return node;
}

test("--session reads and writes in sessions at ONE, and refuses what they cannot do", async () => {
  const { code, stdout, stderr } = await bench("--session", "--mix", "A", "--bucket", "own", "--json", ...COLD);
  assert.equal(code, 0, stderr);
  const { session, levels, sides } = JSON.parse(stdout);
  assert.deepEqual([session, levels, sides[0].errors], [true, { read: "ONE", write: "ONE" }, {}]);
  assert.match((await bench("--session", "--mix", "E")).stderr, /a session has no scans/);
  assert.match((await bench("--session", "--write-consistency", "ANY")).stderr, /cannot write at ANY/);
  assert.match((await murmur(["bench", "--session", "--node", "localhost:1"])).stderr, /needs MurmurClient/);
});

test("in sessions, a read tells the node what the write of its key has returned", async (context) => {
  const node = await FakeNode.start();
  const plan = { urls: [node.url], bucket: "b", timeoutMs: 30_000, inSessions: true };
  const sender = new ClientSender(plan as Partial<LoadPlan> as LoadPlan, undefined);
  context.after(() => Promise.all([sender.close(), node.stop()]));
  const told: unknown[] = [];
  node.instead = ({ path, query }, response) => {
    if (path.includes("/keys/")) told.push(query.get("seen"));
    response.setHeader("Murmur-Seen", ALL_REPLICAS_TEXT);
    return false;
  };
  for (const value of [Buffer.from("v"), undefined])
    await new Promise((ended) => sender.ask({ target: 0, rank: 1, value }, 30_000, ended));
  assert.deepEqual(told, ["", ALL_REPLICAS_TEXT]);
});

test("--compare --json has both policies, the run's own hedges, and the floor; the warm-up does not count", async () => {
  const readsBefore = await metric("murmur_reads_total");
  const { code, stdout, stderr } = await bench("--compare", "--hedge", "always", "--json", ...SHORT);
  assert.equal(code, 0, stderr);
  assert.match(stderr, /writing 20 keys of 100 bytes into the bucket murmur-bench; they stay there/);
  const { nodes, bucket, consistency, rate, sides, floorMs, whole, verdict } = JSON.parse(stdout);
  assert.deepEqual([nodes.length, bucket, consistency, rate, whole], [3, "murmur-bench", "QUORUM", 100, true]);
  assert.deepEqual([verdict, floorMs.count > 0], ["unknown", true]);
  for (const { readsMs, writesMs, answered, errors, hedges, generator } of sides) {
    assert.deepEqual([errors, writesMs.count, readsMs.count], [{}, 0, answered]);
    assert.ok(readsMs.p50 > 0 && readsMs.p50 <= readsMs.longest);
    assert.equal(readsMs["p99.9"], undefined, "fewer than ten samples above");
    assert.ok(hedges.extraReadsPercent >= 0 && generator.cores > 0);
  }
  const [never, always] = sides;
  assert.deepEqual([never.hedge, never.hedges.sent, never.ownHedges.extraReadsPercent], ["never", 0, 0]);
  assert.deepEqual([always.hedge, always.ownHedges.nodes, always.hedges.sent > 0], ["always", always.answered, true]);
  assert.ok((await metric("murmur_reads_total")) - readsBefore > never.requests + always.requests + 20);
  assert.equal((await (await fetch(keyUrl("murmur-bench", "murmur-bench-19"))).text()).length, 100);
});

test("the levels are the bucket's, and the text names them, the rate, and what p99.9 needs", async () => {
  const { code, stdout, stderr } = await bench("--bucket", "fast", "--mix", "A", ...COLD);
  assert.equal(code, 0, stderr);
  assert.match(stdout, /^load: +50 % reads at ONE, writes at ALL, 100 a second, through MurmurClient$/m);
  assert.match(
    stdout,
    /^ms +p50 +p90 +p95 +p99 +p99\.9 +p99\.99 +longest +requests\nreads +[\d.,]+ .*\nwrites .*\nfloor /m,
  );
  assert.match(stdout, /^\d+ requests, reached \d+\/s, asked 100\/s; errors: none$/m);
  assert.match(stdout, /^warning: p99\.9 needs 10,000 reads: --seconds 208$/m);
  assert.ok(
    (await metric('murmur_reads_total{level="ONE"')) > 10 && (await metric('murmur_writes_total{level="ALL"')) > 20,
  );
});

test("YCSB's scans list and read keys from one on, through the client and over plain HTTP", async () => {
  for (const way of [
    ["--config", cluster.file],
    ["--node", cluster.urls[0] as string],
  ]) {
    const readsBefore = await metric("murmur_reads_total");
    const { code, stdout, stderr } = await murmur(["bench", "--mix", "E", "--json", ...COLD, "--rate", "20", ...way]);
    assert.equal(code, 0, stderr);
    const { mix, sides } = JSON.parse(stdout);
    assert.deepEqual([mix, sides[0].errors], [{ reads: "scan", writes: "insert" }, {}]);
    assert.ok((await metric("murmur_reads_total")) - readsBefore > 2 * sides[0].readsMs.count);
  }
  const page = await fetch(`${cluster.urls[0]}/v1/buckets/murmur-bench/keys?after=${scanStart("murmur-bench", 7)}`);
  assert.equal(((await page.json()) as { keys: string[] }).keys[0], "murmur-bench-7");
});

test("a comparison with a bucket that never hedges says so", async () => {
  const { stdout } = await bench("--compare", "--bucket", "plain", ...COLD);
  assert.match(stdout, /^hedging: never and default \(never\)/m);
  assert.match(stdout, /^Nothing can be told/m);
  assert.match(stdout, /^warning: the bucket's policy is never/m);
});

test("keys of the user stay, and a run that is refused writes nothing", async () => {
  await fetch(keyUrl("users", "key-0").replace("?r", "?w"), { method: "PUT", body: "mine" });
  assert.equal((await bench("--bucket", "users", "--hedge", "p101", ...COLD)).code, 2);
  const typed = await bench("--bucket", "carts", ...COLD);
  assert.deepEqual([typed.code, /carts has the type siblings/.test(typed.stderr)], [2, true]);
  for (const bucket of ["users", "carts"]) assert.equal((await fetch(keyUrl(bucket, "murmur-bench-0"))).status, 404);
  assert.equal((await bench("--bucket", "users", ...COLD)).code, 0);
  assert.equal(await (await fetch(keyUrl("users", "key-0"))).text(), "mine");
});

test("a stall pauses one node again and again, and leaves it running", async () => {
  const ending = new AbortController();
  const disturbing = disturb(cluster, "stall", ending.signal);
  const states = async () => cluster.nodes.map(({ state }) => state).join();
  for (const last of ["paused", "running", "paused"])
    await eventually(states, (all) => all === `running,running,${last}`);
  ending.abort();
  await disturbing;
  assert.equal(await states(), "running,running,running");
});

test("the options go into the requests; errors are counted by their code, and many fail the run", async (context) => {
  const node = await fakeNode(context, (count, response) => count > 5 && problem(response, 503, "unavailable"));
  const levels = ["--consistency", "TWO", "--write-consistency", "ANY"];
  const { code, stdout } = await murmur(["bench", "--node", node.url, ...COLD, "--hedge", "max(p95,2ms)", ...levels]);
  assert.equal(code, 1);
  assert.match(stdout, /errors: \d+ unavailable$/m);
  assert.match(stdout, /^warning: \d+ of \d+ requests failed, more than 1 %$/m);
  assert.match(stdout, /^warning: the rate was not reached: asked 100\/s, reached \d+\/s$/m);
  const [read, write] = ["GET", "PUT"].map((method) =>
    node.asked.findLast((asked) => asked.method === method && asked.path.includes("/keys/")),
  );
  assert.equal(String(write?.query), "w=ANY");
  assert.deepEqual([read?.query.get("r"), read?.query.get("hedge")], ["TWO", "max(p95,2ms)"]);
});

test("requests go on while no response comes, from the warm-up into both policies", async (context) => {
  const held: ServerResponse[] = [];
  // Two seconds of warm-up have about 200 reads, and so have the two that count.
  const node = await fakeNode(context, (count, response) => {
    if (count === 1 || count > 330) return false;
    held.push(response);
    if (count === 330) for (const each of held) each.end();
    return true;
  });
  const { code, stdout } = await murmur(["bench", "--node", node.url, "--compare", "--json", ...SHORT]);
  assert.equal(code, 0, stdout);
  for (const { errors } of JSON.parse(stdout).sides) assert.deepEqual(errors, {});
});

test("Ctrl-C ends the measurement, and prints the results so far", async (context) => {
  const node = await fakeNode(context, (count) => count === 60 && !running.process.kill("SIGINT"));
  const running = start([
    "bench",
    "--node",
    node.url,
    "--keys",
    "3",
    "--seconds",
    "2",
    "--rate",
    "200",
    "--warm-up",
    "0",
  ]);
  const { code, stdout } = await running.ended;
  assert.equal(code, 1);
  assert.match(stdout, /^Nothing can be told: the run was stopped before its end\.$/m);
  assert.match(stdout, /^reads +[\d.]+ /m);
});

test("wrong options are refused before anything is sent", async (context) => {
  const node = await fakeNode(context);
  const refused = async (...words: string[]) => {
    const { code, stderr } = await murmur(["bench", "--node", node.url, ...words]);
    assert.equal(code, 2, stderr);
    return stderr;
  };
  assert.match(
    await refused("--mix", "constructor"),
    /--mix: expected one of A, B, C, D, E, F, reads, writes, found constructor/,
  );
  assert.match(await refused("--rate", "0"), /--rate: expected a number from 1 to 100000, found "0"/);
  assert.match(await refused("--keys", "1e9"), /--keys: expected a number from 1 to 1000000/);
  assert.match(await refused("--compare", "--hedge", "never"), /both sides would be the same/);
  assert.match(await refused("--bucket", "a/b"), /a bucket's name is/);
  assert.match(await refused("--fault", "stall"), /cannot be used with option '--node/);
  assert.match(await refused("--html", join(temporaryFolder(), "no", "a.html")), /--html: cannot write/);
  assert.equal(node.asked.length, 0);
});

test("a consistency level that is not met, and a cluster that is down, end it with a clear message", async (context) => {
  const node = await fakeNode(context, (_count, response) => problem(response, 503, "unavailable"));
  const { url } = node;
  const unmet = await murmur(["bench", "--node", url]);
  assert.deepEqual([unmet.code, unmet.stderr], [4, "murmur: unavailable: 2 of 3 needed\n"]);
  await node.stop();
  const gone = await murmur(["bench", "--node", url]);
  assert.deepEqual([gone.code, gone.stderr.includes("no node answers")], [5, true]);
});

/** A cluster file whose node is the fake one, and an empty folder for all that the command makes. */
function projectOf(node: FakeNode): { folder: string; file: string; env: { TMPDIR: string } } {
  const folder = temporaryFolder();
  const file = join(folder, "<b>&.yaml");
  const nodes = [{ id: "a", host: "127.0.0.1", http: node.port, peer: 9 }];
  const settings = { consistency: { read: "ONE" }, data: "./data", security: { secretFile: "elsewhere" } };
  writeFileSync(file, JSON.stringify({ cluster: "shop", partitions: 64, ...settings, nodes }, undefined, 2));
  return { folder, file, env: { TMPDIR: temporaryFolder() } };
}

test("--fault has a cluster of its own, with the file's settings only, and writes page and picture", async (context) => {
  const node = await fakeNode(context);
  const { folder, file, env } = projectOf(node);
  const html = join(folder, "a.html");
  const svg = join(folder, "a.svg");
  const words = ["bench", "--fault", "stall", ...COLD, "--config", file, "--html", html, "--svg", svg];
  const { code, stdout, stderr } = await start(words, env).ended;
  assert.equal(code, 0, stderr);
  assert.match(stdout, /^load: +reads at ONE/m);
  assert.match(stdout, /^cluster: its own, 1 node on this machine/m);
  assert.deepEqual([node.asked, existsSync(join(folder, "data")), readdirSync(env.TMPDIR)], [[], false, []]);
  const page = readFileSync(html, "utf8");
  assert.match(page, /<code>murmur bench --fault stall .*&lt;b&gt;&amp;\.yaml/);
  assert.ok(!page.includes("<b>") && readFileSync(svg, "utf8").startsWith("<svg"));
});

test("a comparison on its own cluster runs at the rate that its trials have found", async (context) => {
  const { file, env } = projectOf(await fakeNode(context));
  const words = ["--compare", "--fault", "none", "--seconds", "1", "--keys", "20", "--json", "--config", file];
  const { rate, fitted, seconds } = JSON.parse((await start(["bench", ...words], env).ended).stdout);
  assert.deepEqual([fitted.rate, typeof fitted.idlePercent, seconds], [rate, "number", 1]);
  assert.ok(rate >= 100 && rate <= 1000, `${rate}`);
});

test("Ctrl-C leaves nothing of its own cluster behind", async (context) => {
  const { file, env } = projectOf(await fakeNode(context));
  const running = start(["bench", "--fault", "stall", "--keys", "3", "--config", file], env);
  const writing = new Promise((resolve) => {
    running.process.stderr?.on("data", (text: string) => text.includes("writing") && resolve(text));
  });
  await Promise.race([writing, running.ended]);
  assert.equal(readdirSync(env.TMPDIR).length, 1);
  running.process.kill("SIGINT");
  const { code, stderr } = await running.ended;
  assert.deepEqual([code, readdirSync(env.TMPDIR)], [1, []]);
  assert.match(stderr, /stopped before anything was measured/);
});

test("--datacenter sends the load only there, and --fault takes an agreed bucket", async (context) => {
  // A request at a local level fails at the node in the east, which has no replica.
  const two = await startCluster({
    nodes: ["east", "west"].map((datacenter) => ({ id: datacenter, datacenter })),
    replication: { west: 1 },
    buckets: { locks: { writes: "agreed" } },
  });
  context.after(() => two.stop());
  const run = (line: string) => murmur(["bench", ...COLD, ...line.split(" "), "--config", two.file]);
  for (const line of ["--consistency LOCAL_QUORUM --mix E", "--fault none --bucket locks"]) {
    const { code, stdout, stderr } = await run(`${line} --rate 20 --datacenter west`);
    assert.equal(code, 0, stdout + stderr);
    assert.match(stdout, /through MurmurClient in the datacenter west/);
  }
  assert.match((await run("--consistency LOCAL_ONE")).stderr, /LOCAL_ONE needs --datacenter/);
  assert.match((await run("--datacenter north")).stderr, /--datacenter: .* north; name one of east, west/);
});
