/** Puts of registers while a cluster has nodes of the last release and of this one. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { MurmurClient } from "../../../src/client/client.js";
import type * as clusterFile from "../../../src/cluster-file/cluster-file.js";
import type { TestNode } from "../../../src/testing/test-node.js";
import { eventually } from "../../eventually.js";
import { PATIENCE_MS } from "../../patience.js";
import { createCluster } from "../../unstarted-cluster.js";
import { fileOf, moduleOf, RELEASES, type Release, reasonToSkip } from "./releases.js";

const release = RELEASES.at(-1) as Release;
const skip = reasonToSkip(release) ?? false;

/** A put at ALL over HTTP. Returns its status. */
async function put({ url }: TestNode, key: string, value: string, headers = {}, query = ""): Promise<number> {
  const path = `/v1/buckets/users/keys/${key}?consistency=ALL&timeout=20s${query}`;
  return (
    await fetch(url + path, { method: "PUT", body: value, headers: { "Content-Type": "text/plain", ...headers } })
  ).status;
}

test("beside nodes of the last release, puts get above a value that is ahead, through each node", {
  skip,
}, async (context) => {
  const limits = { requestDeadlineMs: 20_000 };
  const { cluster, nodes } = await createCluster({ limits, partitions: 4, deadlineMs: 120_000 });
  context.after(() => cluster.stop());
  const [current, ...former] = nodes as [TestNode, TestNode, TestNode];
  const { loadClusterFile } = await moduleOf<typeof clusterFile>(release, "cluster-file.js");
  for (const node of former)
    node.launch = { processFile: fileOf(release, "node-process.js"), config: loadClusterFile(cluster.file) };
  await Promise.all(nodes.map(({ id }) => cluster.start(id)));
  for (const node of nodes) await eventually(async () => (await put(node, "ready", "yes")) === 204);

  const db = new MurmurClient({ nodes: cluster.urls, timeoutMs: PATIENCE_MS });
  context.after(() => db.close());
  await db.ready();
  const users = db.bucket("users");
  const began = (aheadMs = 0) => ({ "Murmur-Began": String((Date.now() + aheadMs) * 1000) });
  const writers: Record<string, (key: string, node: TestNode) => Promise<unknown>> = {
    plain: (key, node) => put(node, key, "later"),
    dated: (key, node) => put(node, key, "later", began()),
    retried: (key, node) => put(node, key, "later", { ...began(), "Murmur-Attempt": "final" }, "&repeated=0ms"),
    client: (key) => users.put(key, "later"),
  };

  for (const node of nodes) {
    for (const [name, write] of Object.entries(writers)) {
      const key = `${name}-${node.id}`;
      assert.equal(await put(current, key, "ahead", began(2000), "&actor=0123456789ab"), 204);
      await write(key, node);
      assert.equal((await users.get(key, { consistency: "ALL" })).value, "later", key);
    }
  }
});
