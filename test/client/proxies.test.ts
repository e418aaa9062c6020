/** What proxies do to the client and the command. proxies.long.ts has the real ones. */
import assert from "node:assert/strict";
import type { ServerResponse } from "node:http";
import { test } from "node:test";
import { EXIT } from "../../src/cli/exit.js";
import { MurmurClient } from "../../src/client/client.js";
import { clusterFile, FakeNode, murmur, problem, temporaryFolder } from "../cli/harness.js";
import { eventually } from "../eventually.js";
import { startOneNode } from "../one-node.js";
import { FakeCluster, LONG_MS } from "./fake-cluster.js";
import { Gateway } from "./gateway.js";
import { SimWorld } from "./sim-world.js";

for (const [status, body] of [
  [502, "<h1>Bad Gateway</h1>"],
  [503, ""],
  [504, '{"message":"timeout"}'],
  [404, "404 page not found\n"],
  [400, '{"code":"bad-request","message":"no route"}'],
  [417, ""],
  [200, "<h1>Back soon</h1>"],
] as const) {
  const asProxy = (_: unknown, response: ServerResponse) => Boolean(response.writeHead(status).end(body));

  test(`a proxy's ${status} is a broken connection for the client`, async (context) => {
    const cluster = await FakeCluster.start(2);
    context.after(() => cluster.stop());
    const dead = cluster.node("n1");
    const bucketAt = async (nodes: string[]) => {
      const db = new SimWorld().client({ nodes, onlyGivenNodes: true });
      context.after(() => db.close());
      await db.describeBucket("users");
      return db.bucket("users");
    };
    dead.instead = asProxy;

    const users = await bucketAt(cluster.urls);
    for (let count = 0; count < 5; count++) await users.get("ada");
    assert.equal(dead.asked.length, 1);
    await (await bucketAt(cluster.urls)).put("ada", 1, { idempotencyKey: true });
    const unknown = { code: `status-${status}`, status, mayHaveApplied: true };
    await assert.rejects((await bucketAt(cluster.urls)).add("ada", 1), unknown);
    assert.deepEqual(
      cluster.nodes.map(({ asked }) => asked.length),
      [3, 6],
    );

    const sole = await bucketAt([dead.url]);
    await assert.rejects(sole.get("ada"), { ...unknown, mayHaveApplied: false });
    dead.instead = () => false;
    assert.equal((await sole.get("ada")).value, 1);
  });

  test(`a proxy's ${status} is a broken connection for the command`, async (context) => {
    const [dead, live] = [await FakeNode.start(), await FakeNode.start()];
    context.after(() => Promise.all([dead.stop(), live.stop()]));
    dead.instead = asProxy;
    const config = ["--config", clusterFile(temporaryFolder(), [dead.port, live.port])];

    assert.equal((await murmur(["put", "users", "ada", "x", "--idempotency-key", "once", ...config])).code, 0);
    const { stdout } = await murmur(["put", "users", "ada", "y", "--json", ...config]);
    assert.deepEqual(JSON.parse(stdout), { code: "unreachable", status, mayHaveApplied: true });
    assert.equal((await murmur(["get", "users", "ada", ...config])).stdout.trim(), "x");
  });
}

for (const status of [401, 403, 413, 429]) {
  const asProxy = (_: unknown, response: ServerResponse) => Boolean(response.writeHead(status).end("<html>"));
  const refused = { code: `status-${status}`, status };

  test(`a ${status} of all proxies reaches the caller, and that of one counts against it`, async (context) => {
    const cluster = await FakeCluster.start(3);
    const db = new SimWorld().client({ nodes: cluster.urls, onlyGivenNodes: true });
    context.after(() => db.close().then(() => cluster.stop()));
    await db.describeBucket("users");
    const users = db.bucket("users");
    const counts = () => cluster.nodes.map(({ asked }) => asked.splice(0).length);

    for (const node of cluster.nodes) node.instead = asProxy;
    await assert.rejects(users.get("ada", { timeoutMs: LONG_MS }), { ...refused, mayHaveApplied: false });
    assert.deepEqual(counts(), [1, 1, 1]);
    for (const _ of [1, 2]) await assert.rejects(users.add("ada", 1), { ...refused, mayHaveApplied: true });
    assert.deepEqual(counts(), [2, 0, 0], "the first replica is not taken to be down");

    for (const id of ["n2", "n3"]) cluster.node(id).instead = () => false;
    for (const _ of [1, 2, 3]) await users.get("ada");
    assert.deepEqual(counts(), [1, 3, 0]);
  });

  test(`a ${status} of all proxies ends a command as such, and that of one is passed over`, async (context) => {
    const [first, second] = [await FakeNode.start(), await FakeNode.start()];
    context.after(() => Promise.all([first.stop(), second.stop()]));
    const config = ["--json", "--config", clusterFile(temporaryFolder(), [first.port, second.port])];
    const outputOf = async (...words: string[]) => JSON.parse((await murmur([...words, ...config])).stdout);

    first.instead = asProxy;
    assert.equal((await outputOf("get", "users", "ada")).found, false);
    assert.deepEqual(await outputOf("put", "users", "ada", "x"), { ...refused, mayHaveApplied: true });
    second.instead = asProxy;
    assert.deepEqual(await outputOf("get", "users", "ada"), { ...refused, mayHaveApplied: false });
  });
}

test("a command remembers a write that got no node's response, whatever the next address does", async (context) => {
  const [dead, next] = [await FakeNode.start(), await FakeNode.start()];
  context.after(() => Promise.all([dead.stop(), next.stop()]));
  dead.instead = (_, response) => Boolean(response.writeHead(504).end("gateway timeout"));
  const config = ["--json", "--config", clusterFile(temporaryFolder(), [dead.port, next.port])];
  const mayHaveApplied = async (line: string) =>
    JSON.parse((await murmur([...line.split(" "), ...config])).stdout).mayHaveApplied;

  const endings: Partial<FakeNode>[] = [
    { instead: dead.instead },
    { instead: (_, response) => Boolean(response.writeHead(403).end()) },
    { instead: (_, response) => problem(response, 503, "draining") },
    { instead: (_, response) => problem(response, 503, "unavailable") },
    { cluster: "shop" },
  ];
  for (const [index, ending] of endings.entries()) {
    Object.assign(next, ending);
    const lines = ["put users ada x --idempotency-key once", "get users ada", "get users ada bob"];
    assert.deepEqual(await Promise.all(lines.map(mayHaveApplied)), [true, false, false], `ending ${index}`);
  }
});

test("a command takes no other server's JSON for a success, but a node's without its headers", async (context) => {
  const server = await FakeNode.start();
  context.after(() => server.stop());
  const codeOf = async (line: string, body: string) => {
    server.instead = (_, response) => Boolean(response.end(body));
    return (await murmur([...line.split(" "), "--node", server.url])).code;
  };
  for (const line of ["clear b k", "token revoke t1 --force", "keys b", "get b k1 k2", "ring", "drain n1"])
    assert.equal(await codeOf(line, '{"status":"ok"}'), EXIT.unreachable, line);
  assert.equal(await codeOf("clear b k", '{"cleared":true,"next":null}'), EXIT.ok);
  assert.equal(await codeOf("keys b", '{"keys":["k"],"next":null}'), EXIT.ok);
});

test("frames pass a proxy that compares the whole header", async (context) => {
  const node = await startOneNode("");
  context.after(() => node.stop());
  const gateway = await Gateway.start(context, node.url);
  const db = new MurmurClient({ nodes: [gateway.url], onlyGivenNodes: true, timeoutMs: LONG_MS });
  await eventually(async () => {
    const { length } = gateway.paths;
    await db.bucket("users").get("ada");
    return gateway.paths.length === length;
  }).finally(() => db.close());
  assert.equal(gateway.upgrades[0], "murmur/2");
});
