/** What operators ask first: the health of all nodes, their processes, how to stop one, and buckets that nobody knows. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { type ClientRequest, request } from "node:http";
import { after, before, describe, test } from "node:test";
import { eventually } from "../eventually.js";
import { ProcessCluster } from "../process-cluster.js";
import { FakeNode, murmur, problem, reply, startThree } from "./harness.js";

describe("the commands of operators with three fake nodes", () => {
  let three: Awaited<ReturnType<typeof startThree>>;
  before(async () => {
    three = await startThree(() => false);
  });
  after(() => three.stop());

  test("health prints a line for each node, with the reason why it is not ready", async () => {
    const health = ["health", "--config", three.file];
    const well = await murmur(health);
    assert.deepEqual([well.code, well.stdout], [0, "n1  ready\nn2  ready\nn3  ready\n"]);
    const [first, second, third] = three.nodes as [(typeof three.nodes)[0], (typeof three.nodes)[0], { url: string }];
    const waitsFor = "13 of 614 partitions are here; the others are being fetched";
    first.health = { status: 503, body: { ready: false, draining: false, waitsFor } };
    second.health = { status: 503, body: { code: "draining", detail: "this node is stopping" } };
    const ill = await murmur(health);
    assert.deepEqual(
      [ill.code, ill.stdout],
      [1, `n1  not ready: ${waitsFor}\nn2  not ready: it is stopping\nn3  ready\n`],
    );
    const json = await murmur([...health, "--json"]);
    assert.deepEqual(JSON.parse(json.stdout), [
      { node: "n1", ready: false, reason: waitsFor },
      { node: "n2", ready: false, reason: "it is stopping" },
      { node: "n3", ready: true },
    ]);
    assert.equal((await murmur(["health", "--node", third.url])).code, 0, "--node asks this node only");
  });
});

test("health fails when a node does not respond, and has an exit code of its own when none does", async () => {
  const three = await startThree(() => false);
  await three.nodes[2]?.stop();
  const some = await murmur(["health", "--config", three.file]);
  assert.equal(some.code, 1);
  assert.match(some.stdout, /\nn3 {2}does not answer: http:\S+ \(refused\)\n$/);
  await three.nodes[0]?.stop();
  await three.nodes[1]?.stop();
  const none = await murmur(["health", "--config", three.file]);
  assert.deepEqual([none.code, none.stdout], [5, ""]);
  assert.match(none.stderr, /no node answers/);
});

test("keys and repair tell a bucket that nobody knows, with the nearest name", async () => {
  const stored: (readonly string[] | undefined)[] = [["users"], ["visits"], []];
  let nodes: readonly object[] = [];
  const three = await startThree((index, { path }, response) => {
    if (path.endsWith("/keys")) return reply(response, 200, { keys: [], next: null });
    if (path === "/v1/repair") return reply(response, 200, { node: "n1", ...IDLE });
    return reply(response, 200, { nodes, buckets: [{ bucket: "carts" }], storedBuckets: stored[index] });
  });
  nodes = three.nodes.map(({ port }) => ({ host: "127.0.0.1", http: port }));
  const config = ["--config", three.file];
  const said = async (...words: string[]) => (await murmur([...words, ...config])).stderr;
  const nothing = "no bucket of this name holds anything";
  assert.equal(await said("keys", "usres"), `${nothing}; did you mean users?\n`);
  assert.equal(await said("keys", "unrelated"), `${nothing}\n`);
  assert.equal(await said("repair", "--check", "--bucket", "vists"), `${nothing}; did you mean visits?\n`);
  for (const known of ["visits", "carts"]) assert.equal(await said("keys", known), "", known);
  stored[2] = undefined;
  assert.equal(await said("keys", "usres"), "", "a node of a former version does not say what it stores");
  await three.stop();
});

test("info says that a node can go back only while no store has a format that the previous release refuses", async () => {
  const formats = [9, 9, 9];
  const three = await startThree((index, _request, response) => {
    const storeFormat = formats[index] as number;
    const process = { ...PROCESS, storeFormat, previousRelease: "0.12.0", canGoBack: storeFormat === 9 };
    return reply(response, 200, { self: `n${index + 1}`, version: "0.13.0", uptimeMs: 0, rows: 0, process });
  });
  const info = async (...words: string[]) => (await murmur(["info", ...words, "--config", three.file])).stdout;
  assert.match(await info(), /^n1 .* 9 +yes, to 0\.12\.0 /m);
  formats[1] = 10;
  assert.match(await info(), /^n1 .* 9 +no .*\nn2 .* 10 +no /m);
  assert.equal(JSON.parse(await info("--json"))[0].canGoBack, false);
  await three.stop();
});

test("info and drain find a node by its id, and say why they cannot", async () => {
  const three = await startThree((index, { method, path }, response) => {
    if (path === "/v1/drain")
      return index === 0 ? problem(response, 403, "forbidden") : problem(response, 404, "not-found");
    const own = { self: `n${index + 1}`, version: "0.1.0", uptimeMs: 61_000, rows: 1200 };
    assert.deepEqual([method, path], ["GET", "/v1/cluster"]);
    return reply(response, 200, { ...own, process: PROCESS });
  });
  await three.nodes[2]?.stop();
  const run = (...words: string[]) => murmur([...words, "--config", three.file]);
  const { code, stdout, stderr } = await run("info");
  const cells = stdout.trimEnd().split("\n").slice(1);
  assert.deepEqual(
    cells.map((line) => line.trim().split(/ {2,}/)),
    [
      ["n1", "0.1.0", "1 m 1 s", "42", "1,200", "64 MiB", "3", "/srv/n2"],
      ["n2", "0.1.0", "1 m 1 s", "42", "1,200", "64 MiB", "3", "/srv/n2"],
    ],
  );
  assert.match(stderr, /^n3: does not answer/);
  assert.equal(code, 1);
  const own = { node: "n2", version: "0.1.0", uptimeMs: 61_000, rows: 1200 };
  assert.deepEqual(JSON.parse((await run("info", "n2", "--json")).stdout), [{ ...own, ...PROCESS }]);
  for (const [words, expected, sentence] of [
    [["info", "n22"], 2, /has no node "n22"; did you mean n2\?/],
    [["drain", "n1"], 1, /forbidden/],
    [["drain", "n2"], 1, /not-found/],
    [["drain", "n3"], 5, /n3 does not answer at \S+: it is not running/],
  ] as const) {
    const refused = await run(...words);
    assert.equal(refused.code, expected, refused.stderr);
    assert.match(refused.stderr, sentence);
  }
  await three.stop();
});

test("drain of a node on another machine does not look for its process on this one", async () => {
  const node = await FakeNode.start();
  // This machine, under an address that does not say so.
  const host = "0.0.0.0";
  node.instead = ({ path }, response) => {
    if (path === "/v1/cluster") return reply(response, 200, { nodes: [{ node: "n1", host, http: node.port }] });
    reply(response, 200, { drainMsMax: 0, pid: process.pid });
    response.on("finish", () => void node.stop());
    return true;
  };
  const { code, stderr } = await murmur(["drain", "n1", "--node", `http://${host}:${node.port}`]);
  assert.deepEqual([code, /^n1 has stopped/.test(stderr)], [0, true], stderr);
});

const PROCESS = { pid: 42, data: "/srv/n2", memoryBytes: 64 * 1024 * 1024, connections: 3 };

test("drain stops a real node in order, and what it stored is there after the next start", async () => {
  const cluster = await ProcessCluster.create({ nodes: 1 });
  try {
    await cluster.startAll();
    await cluster.put("n1", "users", "ada", "kept");
    const [shown] = JSON.parse((await cluster.command(["info", "--json"])).out);
    assert.equal(shown.data, cluster.dataOf("n1"));
    assert.ok(isRunning(shown.pid) && shown.memoryBytes > 0 && shown.connections > 0, JSON.stringify(shown));
    const slow = await beginPut(cluster.url("n1"), "slow");
    const stopping = cluster.command(["drain", "n1"]);
    await eventually(
      () =>
        fetch(`${cluster.url("n1")}/health/live`).then(
          () => true,
          () => false,
        ),
      (responds) => !responds,
    );
    setTimeout(() => slow.end("lue"), 1000);
    const drained = await stopping;
    assert.equal(drained.code, 0, drained.err);
    assert.match(drained.err, /^n1 has stopped\. To start it again: \S.* node n1/);
    assert.ok(!isRunning(shown.pid), "the command waits for the requests under way");
    await cluster.start("n1");
    assert.equal(String((await cluster.get("n1", "users", "ada")).body), "kept");
    assert.equal(String((await cluster.get("n1", "users", "slow")).body), "value");
  } finally {
    await cluster.close();
  }
});

/** A request whose body ends with what the caller sends. */
async function beginPut(url: string, key: string): Promise<ClientRequest> {
  const headers = { "content-length": 5, expect: "100-continue" };
  const put = request(`${url}/v1/buckets/users/keys/${key}`, { method: "PUT", headers });
  put.on("response", (response) => response.resume());
  put.flushHeaders();
  await once(put, "continue");
  put.write("va");
  return put;
}

function isRunning(pid: number): boolean {
  try {
    return process.kill(pid, 0);
  } catch {
    return false;
  }
}

const IDLE = {
  state: "done",
  check: true,
  scrubbedRows: 0,
  scrubbed: 1,
  found: { row: 0, stray: 0, gap: 0, leaf: 0, order: 0 },
  healedRows: 0,
  damagedRows: 0,
  peers: [],
};
