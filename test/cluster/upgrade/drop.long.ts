/** Drops at a node of 0.4.0, and the rows that it has stored for requests which met one. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { TestNode } from "../../../src/testing/test-node.js";
import { murmur } from "../../cli/harness.js";
import { eventually } from "../../eventually.js";
import { holdBody } from "../../held-request.js";
import { startOldCluster } from "./old-cluster.js";
import { RELEASES, type Release, reasonToSkip } from "./releases.js";

const release = RELEASES.find(({ commit }) => commit === "0c7edef3") as Release;
const skip = reasonToSkip(release) ?? false;

test("a node starts with the rows that 0.4.0 has stored across a drop, and shelves only those", {
  skip,
}, async (context) => {
  const { cluster, nodes, oldClient, ourClient, oldCommand } = await startOldCluster(context, release, {
    nodes: 1,
    partitions: 4,
  });
  const node = nodes[0] as TestNode;
  const url = cluster.urls[0] as string;
  const db = oldClient();
  const run = async (...words: string[]) => {
    const { code, stderr } = await murmur([...words, "--config", cluster.file]);
    assert.equal(code, 0, stderr);
  };
  const held = [];
  for (const bucket of ["photos", "notes"]) {
    await db.createBucket(bucket, { type: "row", feed: true, indexes: { byName: ["name"] } });
    held.push(await holdBody("PUT", `${url}/v1/buckets/${bucket}/keys/ada?sort=1`, "1"));
  }
  assert.deepEqual(await db.dropIndex("photos", "byName"), { changed: true });
  assert.deepEqual(await db.alterBucket("photos", { feed: false }), { changed: true });
  assert.deepEqual(await db.dropBucket("photos"), { changed: true });
  await oldCommand("bucket", "drop", "notes", "--yes", "--config", cluster.file);
  for (const bucket of ["photos", "notes"]) await db.createBucket(bucket);
  // The row that does not fit is the first of one bucket, and the second of the other.
  await db.bucket("notes").put("bob", 1);
  for (const send of held) assert.match(await send(), /^204/);
  await db.bucket("photos").put("bob", 1);

  await cluster.drain("n1");
  node.launch = undefined;
  await cluster.start("n1");
  const ourDb = ourClient();
  const keysOf = async (bucket: string) => (await ourDb.bucket(bucket).keys()).keys.join();
  await eventually(async () => (await keysOf("photos")) === "bob");
  await run("repair");
  await eventually(async () => (await keysOf("notes")) === "bob");
  await cluster.drain("n1");
  await run("config", "check");
});
