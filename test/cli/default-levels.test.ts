/** No command works at a weaker consistency level than its bucket has, unless a flag says so. */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { parseClusterFile } from "../../src/cluster-file/cluster-file.js";
import { firstState } from "../../src/core/cluster-log/founding.js";
import type { BucketConfig, ClusterConfig } from "../../src/core/config/cluster.js";
import { LiveConfig } from "../../src/core/node/live-config.js";
import { computeLayout, type Layout } from "../../src/core/ring/layout.js";
import { layoutSpecOf } from "../../src/core/ring/ring.js";
import { firstTopology } from "../../src/core/ring/topology.js";
import { FakeNode, murmur, problem, reply } from "./harness.js";

/** A node whose bucket `b` has these settings. Each letter of `datacenters` is a member that owns a replica. */
async function nodeWith(context: TestContext, settings: object, datacenters = "aaa") {
  const fake = await FakeNode.start();
  context.after(() => fake.stop());
  const nodes = [...datacenters].map((datacenter, at) => ({
    node: `n${at + 1}`,
    datacenter,
    host: "127.0.0.1",
    http: fake.port,
  }));
  const defaults = { type: "register", replication: nodes.length };
  const bodies: Readonly<Record<string, object>> = {
    "/v1/cluster": { cluster: "demo", nodes, defaults, buckets: [{ bucket: "b", ...defaults, ...settings }] },
    "/v1/ring": { placements: [{ owners: [nodes.map(({ node }) => node)] }] },
    "/v1/buckets/b/keys": { keys: [], next: null },
  };
  fake.instead = ({ path }, response) => path in bodies && reply(response, 200, bodies[path] as object);
  const run = async (line: string): Promise<string> => {
    const { code, stderr } = await murmur([...line.split(" "), "--node", fake.url], '{"id":"a"}\n');
    assert.equal(code, 0, stderr);
    return stderr;
  };
  /** The levels at which an import writes, and a clear lists. */
  const levels = async (flag = ""): Promise<string> => {
    await run(`import - --bucket b --key id${flag}`);
    await run(`bucket clear b --yes${flag}`);
    const last = (end: string) => fake.asked.findLast(({ path }) => path.endsWith(end));
    return `${JSON.parse(String(last("/batch")?.body)).w} ${last("/keys")?.query.get("r")}`;
  };
  return { run, levels, fake };
}

test("import and clear take the stronger of their own level and the bucket's", async (context) => {
  const cases = [
    ["ONE", "ALL", "aaa", "ALL ALL"],
    ["ONE", "ONE", "aaa", "QUORUM ALL"],
    ["ALL", "QUORUM", "aaa", "QUORUM ALL"],
    ["ONE", "THREE", "aaa", "3 3"],
    ["TWO", "THREE", "aaaaa", "QUORUM QUORUM"],
    ["TWO", 4, "aaaaa", "4 4"],
    ["LOCAL_QUORUM", "QUORUM", "aaa", "QUORUM QUORUM"],
    ["ONE", "LOCAL_QUORUM", "aaabbb", "EACH_QUORUM EACH_QUORUM"],
    ["ONE", "LOCAL_QUORUM", "aaa", "QUORUM QUORUM"],
    ["ONE", "LOCAL_ONE", "aaabbb", "QUORUM ALL"],
    [5, "EACH_QUORUM", "aaabbb", "EACH_QUORUM ALL"],
  ] as const;
  for (const [read, write, datacenters, expected] of cases) {
    const { levels } = await nodeWith(context, { consistency: { read, write } }, datacenters);
    assert.equal(await levels(), expected, `${read} ${write} ${datacenters}`);
  }
});

test("a flag lowers the level, but not that of the listing which decides about agreed keys", async (context) => {
  const strict = await nodeWith(context, { consistency: { read: "ONE", write: "ALL" } });
  assert.equal(await strict.levels(" --consistency ONE"), "ONE ONE");
  const agreed = await nodeWith(context, { writes: "agreed" });
  assert.equal(await agreed.levels(" --consistency ONE"), "ONE QUORUM");
});

test("ok-to-stop names a bucket whose own level would fail", async (context) => {
  const { run } = await nodeWith(context, { consistency: { read: "TWO", write: "ALL" } });
  assert.equal(await run("ok-to-stop n1"), "warning: in the bucket b, writes at ALL fail meanwhile\n");
});

test("ok-to-stop refuses if no node that remains tells which buckets it serves", async (context) => {
  const { fake } = await nodeWith(context, {});
  const asNode = fake.instead;
  fake.instead = (asked, response) =>
    asked.path === "/v1/cluster" && fake.asked.length > 1
      ? problem(response, 503, "overloaded")
      : asNode(asked, response);
  const { code, stdout } = await murmur(["ok-to-stop", "n1", "--node", fake.url]);
  assert.equal(code, 1);
  assert.match(stdout, /^no: .*n2, n3.*which buckets/);
});

const FILE = parseClusterFile(
  `cluster: demo
partitions: 4
consistency: { read: ONE, write: TWO }
buckets: { single: { replication: 1, consistency: { write: ONE } } }
nodes: [{ id: n1, host: 127.0.0.1, http: 1, peer: 2 }, { id: n2, host: 127.0.0.1, http: 3, peer: 4 }]`,
  "cluster.yaml",
) as ClusterConfig;

test("an inherited level that needs more replicas than a created bucket has counts as ALL", () => {
  const layout = computeLayout(undefined, layoutSpecOf(FILE)) as Layout;
  const live = new LiveConfig(FILE, layout, "n1", undefined);
  const single = live.fileBuckets.get("single");
  assert.ok(single);
  const settings: BucketConfig = { ...single.settings, inherits: ["read", "write"] };
  const buckets = new Map(live.fileBuckets).set("made", { settings, placement: single.placement });
  live.follow(firstState(firstTopology(layout), buckets, new Map(), { by: "n1", atMs: 0 }, "n1"));
  assert.deepEqual(live.config.buckets.get("made")?.consistency, { read: "ONE", write: "ALL" });
});
