/** A disk that is really full: one node's data is on a small file system. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdirSync } from "node:fs";
import { test } from "node:test";
import { eventually } from "../eventually.js";
import { ProcessCluster } from "../process-cluster.js";

const DISK_BYTES = 3 * 1024 * 1024;
const VALUE = Buffer.alloc(100_000, "x");

test("a full disk answers puts with 507 and still reads, and accepts them again after deletes, or when it is larger", async (context) => {
  const cluster = await ProcessCluster.create({ nodes: 1 });
  const folder = cluster.dataOf("n1");
  mkdirSync(folder, { recursive: true });
  const mounted = spawnSync("mount", ["-t", "tmpfs", "-o", `size=${DISK_BYTES}`, "tmpfs", folder]);
  try {
    if (mounted.status !== 0) {
      assert.ok(process.env.MURMUR_REQUIRE_ALL !== "1", `no file system could be mounted: ${mounted.stderr}`);
      return context.skip("mounting a small file system needs root");
    }
    await cluster.startAll();
    const stored: string[] = [];
    let puts = 0;
    const fill = async () => {
      const key = `key ${++puts}`;
      const answer = await cluster.put("n1", "b", key, VALUE);
      if (answer.status === 204) stored.push(key);
      return answer;
    };
    const full = await eventually(fill, ({ status }) => status !== 204);
    assert.equal(full.status, 507, String(full.body));
    assert.equal(JSON.parse(String(full.body)).code, "disk-full");
    assert.ok(stored.length > 5);
    for (const key of stored) assert.ok((await cluster.get("n1", "b", key)).body.equals(VALUE), key);
    // Deletes make room.
    for (const key of stored.splice(0)) {
      const { status, body } = await cluster.call("DELETE", "n1", `/v1/buckets/b/keys/${encodeURIComponent(key)}`);
      assert.equal(status, 204, `${key}: ${body}`);
    }
    assert.equal((await fill()).status, 204);
    await eventually(fill, ({ status }) => status !== 204);
    const grown = spawnSync("mount", ["-o", `remount,size=${4 * DISK_BYTES}`, folder]);
    assert.equal(grown.status, 0, String(grown.stderr));
    assert.equal((await fill()).status, 204);
    await cluster.kill("n1");
    await cluster.startAll();
    for (const key of stored) assert.ok((await cluster.get("n1", "b", key)).body.equals(VALUE), key);
  } finally {
    await cluster.killAll();
    if (mounted.status === 0) spawnSync("umount", [folder]);
    await cluster.close();
  }
});
