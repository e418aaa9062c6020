/** Sessions on real processes: beside a node of the last release, with a replica that has missed a write, and without that write. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { MurmurClient, UnavailableError } from "../../../src/client/client.js";
import type { TestNode } from "../../../src/testing/test-node.js";
import { createCluster } from "../../unstarted-cluster.js";
import { launchOf, RELEASES, type Release, reasonToSkip } from "./releases.js";

const release = RELEASES.at(-1) as Release;
const skip = reasonToSkip(release) ?? false;

test("a session never reads stale, whichever node it meets", { skip }, async (context) => {
  const options = { nodes: 3, partitions: 4, deadlineMs: 120_000, buckets: { tags: { type: "set" } } } as const;
  const { cluster, nodes } = await createCluster(options);
  context.after(() => cluster.stop());
  (nodes[2] as TestNode).launch = await launchOf(release, cluster.file);
  await cluster.start();
  const clientOf = (...at: number[]) => {
    const db = new MurmurClient({ nodes: at.map((index) => cluster.urls[index] as string), onlyGivenNodes: true });
    context.after(() => db.close());
    return db;
  };
  const [first, second] = [clientOf(0), clientOf(1)];

  const mixed = clientOf(2, 1).session();
  for (let count = 1; count <= 10; count++) {
    await mixed.bucket("tags").addTo("k", `tag ${count}`);
    assert.equal(await mixed.bucket("tags").size("k"), count);
  }

  await first.bucket("b").put("k", "old", { consistency: "ALL", timeoutMs: 30_000 });
  await cluster.partition(["n1"], ["n2", "n3"]);
  const writer = first.session();
  await writer.bucket("b").put("k", "new", { consistency: "ONE" });
  const reader = second.session(writer.token()).bucket("b");
  assert.equal((await second.bucket("b").get("k", { consistency: "ONE" })).value, "old");
  await assert.rejects(reader.get("k"), (error: UnavailableError) => {
    assert.ok(error instanceof UnavailableError && error.code === "behind", error.message);
    return /missing: n1\./.test(error.message);
  });
  assert.equal((await clientOf(1, 0).session(writer.token()).bucket("b").get("k")).value, "new");
  await cluster.heal();
  assert.equal((await reader.get("k", { timeoutMs: 30_000 })).value, "new");
});
