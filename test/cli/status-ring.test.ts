/** What `murmur status`, `ring` and `owners` print. */
import assert from "node:assert/strict";
import { after, before, describe, test } from "node:test";
import { FakeNode, murmur, reply } from "./harness.js";

describe("the cluster", () => {
  let node: FakeNode;
  before(async () => {
    node = await FakeNode.start();
  });
  after(() => node.stop());
  const layout = { version: 1, digest: "a1b2c3" };
  const ownProcess = { pid: 42, data: "/srv/n1", memoryBytes: 1, connections: 3 };
  const member = (id: string, state: string, clockOffsetMs?: number) => {
    return {
      node: id,
      state,
      host: "127.0.0.1",
      http: node.port,
      peer: 9101,
      rack: "r1",
      datacenter: "dc1",
      partitions: 614,
      clockOffsetMs,
    };
  };

  test("status prints a table of the nodes, and warns when some nodes do not reach each other", async () => {
    const nodes = [member("n1", "up"), member("n2", "up", -1.25), member("n3", "down")];
    const status = {
      cluster: "demo",
      self: "n1",
      version: "0.1.0",
      partitions: 1024,
      layout,
      durability: "group",
      uptimeMs: 200_000,
      rows: 1234,
      nodes,
      buckets: [],
      process: ownProcess,
    };
    node.instead = ({ path }, response) => path === "/v1/cluster" && reply(response, 200, status);
    const { code, stdout } = await murmur(["status", "--node", node.url]);
    assert.equal(code, 1, "n3 is down");
    assert.match(stdout, /^n3 is down: run `murmur node n3` on its host\.\n\ndemo: 2 of 3 nodes up, on disk before/);
    assert.match(stdout, /up for 3 m 20 s, 1,234 records/);
    assert.match(
      stdout,
      /\nUP +n2 +r1 +dc1 +127\.0\.0\.1:\d+ +127\.0\.0\.1:9101 +614 +\? +-1\.3 ms +\? +\?\nDOWN +n3 /,
    );
    const { verdict, ...json } = JSON.parse((await murmur(["status", "--json", "--node", node.url])).stdout);
    assert.deepEqual([verdict.level, verdict.command], ["warning", "murmur node n3"]);
    const known = [{ ...nodes[0], version: "0.1.0" }, ...nodes.slice(1)];
    assert.deepEqual(json, JSON.parse(JSON.stringify({ ...status, nodes: known })));
    const others = [member("n1", "up"), { ...member("n2", "up"), membership: "suspect" }];
    const cut = { ...member("n3", "down"), membership: "alive" };
    node.instead = (_request, response) => reply(response, 200, { ...status, nodes: [...others, cut] });
    const warned = (await murmur(["status", "--node", node.url])).stdout;
    assert.match(warned, /\nn2 may be down: some of its peers get no answer from it\n/);
    assert.match(warned, /\nn3 answers its other peers, but not n1: check the network between the two\n/);
    for (const [rebuilding, expected] of [
      [0, 0],
      [7, 1],
    ]) {
      node.instead = (_request, response) =>
        reply(response, 200, { ...status, nodes: [{ ...member("n1", "up"), rebuilding }] });
      assert.equal((await murmur(["status", "--json", "--node", node.url])).code, expected, `${rebuilding}`);
    }
  });

  test("status and health ask each node for what only it knows: its version and its disk", async (context) => {
    const other = await FakeNode.start();
    context.after(() => other.stop());
    const nodes = [member("n1", "up"), { ...member("n2", "up"), http: other.port }];
    const common = {
      cluster: "demo",
      partitions: 8,
      layout,
      uptimeMs: 0,
      rows: 0,
      nodes,
      buckets: [],
      process: ownProcess,
    };
    node.instead = (_request, response) => reply(response, 200, { ...common, self: "n1", version: "0.1.0" });
    other.instead = (_request, response) =>
      reply(response, 200, { ...common, self: "n2", version: "0.2.0", disk: "full" });
    const { code, stdout } = await murmur(["status", "--node", node.url]);
    assert.equal(code, 0, "all are up and ready");
    assert.match(stdout, /^The disk of n2 is full.*\nThe versions are mixed, with 0\.1\.0 on n1 beside 0\.2\.0/);
    assert.match(stdout, /\nUP +n1 .* \? +0\.1\.0\nUP +n2 .* FULL +0\.2\.0\n/);
    other.health = { status: 200, body: { ready: true, disk: "full" } };
    assert.match((await murmur(["health", "--node", other.url])).stdout, /ready \(its disk is full/);
  });

  test("ring shows how evenly the partitions are spread, and the owners of a partition", async () => {
    const owners = [
      ["n1", "n2"],
      ["n2", "n10"],
      ["n10", "n1"],
      ["n1", "n2"],
    ];
    node.instead = ({ path }, response) => {
      return (
        path === "/v1/ring" && reply(response, 200, { partitions: 4, layout, placements: [{ replication: 2, owners }] })
      );
    };
    const { stdout } = await murmur(["ring", "--node", node.url]);
    assert.match(
      stdout,
      /replication 2: the fullest node has 1\.125 times the mean\n {2}n1 +3 +█{30} +first for 2\n {2}n2 +3 .*\n {2}n10 +2 /,
    );
    const one = await murmur(["ring", "--partition", "2", "--json", "--node", node.url]);
    assert.deepEqual(JSON.parse(one.stdout), { partition: 2, placements: [{ replication: 2, owners: ["n10", "n1"] }] });
    const beyond = await murmur(["ring", "--partition", "4", "--node", node.url]);
    assert.deepEqual(
      [beyond.code, beyond.stderr],
      [2, 'murmur: --partition: expected a number from 0 to 3, found "4"\n'],
    );
  });

  test("owners shows which nodes store a key", async () => {
    const status = {
      token: "-37",
      partition: 9,
      owners: [{ node: "n2", datacenter: "dc1", rack: "r2", state: "rebuilding" }],
    };
    node.instead = (_asked, response) => reply(response, 200, status);
    const { stdout } = await murmur(["owners", "users", "a/b", "--node", node.url]);
    assert.equal(node.last.path, `/v1/owners64/users/${Buffer.from("a/b").toString("base64url")}`);
    assert.match(stdout, /^users\/a\/b: token -37, partition 9\n.*\n1 +n2 +r2 +dc1 +rebuilding\n$/);
  });
});
