/** Commands work only on the cluster of their file, and change nothing in another cluster on the same ports. */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, beforeEach, describe, test } from "node:test";
import { clusterFile, FakeNode, murmur, temporaryFolder } from "./harness.js";

const folder = temporaryFolder();
const records = join(folder, "records.ndjson");
writeFileSync(records, '{"id":"ada"}\n');

describe("a command and another cluster", () => {
  let node: FakeNode;
  let file: string;
  before(async () => {
    node = await FakeNode.start();
    // The cluster in this file is called demo.
    file = clusterFile(folder, [node.port]);
  });
  after(() => node.stop());
  beforeEach(() => {
    node.asked.length = 0;
    node.instead = () => false;
    node.buckets = undefined;
  });

  const COMMANDS = [
    ["put", "users", "ada", "x"],
    ["delete", "users", "ada"],
    ["get", "users", "ada"],
    ["get", "users", "ada", "bob"],
    ["add", "visits", "home", "1"],
    ["keys", "users"],
    ["status"],
    ["ring"],
    ["hints"],
    ["repair"],
    ["watch", "--count", "1"],
    ["bench", "--seconds", "1"],
    ["import", records, "--bucket", "users", "--key", "id"],
    ["export", "users"],
    ["get", "users", "ada", "--replicas"],
  ];

  test("another cluster gets no request except for its name", async () => {
    node.cluster = "shop";
    for (const words of COMMANDS) {
      const { code, stderr } = await murmur([...words, "--config", file]);
      assert.deepEqual([code, /belongs to the cluster shop/.test(stderr)], [1, true], words.join(" "));
    }
    assert.equal(node.asked.length, 0);
    const { stdout, stderr } = await murmur(["put", "users", "ada", "x", "--json", "--config", file]);
    assert.deepEqual(JSON.parse(stdout), { code: "other-cluster", mayHaveApplied: false });
    const remedy = `stop shop, or give demo other ports in ${file}; if you mean shop, name its file with --config`;
    assert.equal(stderr, `murmur: ${node.url} belongs to the cluster shop, not to demo: ${remedy}\n`);
  });

  test("--node works with a node of any cluster", async () => {
    Object.assign(node, { cluster: "shop", buckets: [] });
    assert.equal((await murmur(["put", "users", "ada", "x", "--node", node.url])).code, 0);
    assert.equal(node.asked.length, 1);
  });

  test("when another cluster uses the address of one node, the other nodes are used", async () => {
    const own = await FakeNode.start();
    Object.assign(node, { cluster: "shop" });
    Object.assign(own, { cluster: "demo", buckets: [] });
    const both = clusterFile(temporaryFolder(), [node.port, own.port]);
    assert.equal((await murmur(["put", "users", "ada", "x", "--config", both])).code, 0);
    assert.equal((await murmur(["import", records, "--bucket", "users", "--key", "id", "--config", both])).code, 0);
    assert.deepEqual([node.asked.length, own.asked.length], [0, 2]);
    await own.stop();
  });
});
