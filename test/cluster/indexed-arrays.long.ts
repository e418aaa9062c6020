/** Values whose indexes multiply their size, on real nodes with the recommended heap. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdirSync } from "node:fs";
import { after, before, test } from "node:test";
import { MurmurClient } from "../../src/client/client.js";
import { eventually } from "../eventually.js";
import { startCluster } from "../patient-cluster.js";
import { ProcessCluster } from "../process-cluster.js";

const TIMEOUT_MS = 30_000;
const DISK_BYTES = 12 * 1024 * 1024;
const INDEXES = {
  byId: ["ids[]"],
  byTenant: ["tenant", "ids[]"],
  newest: ["ids[]", "-at"],
  byState: ["state", "ids[]"],
};

const groupOf = (length: number) => ({
  tenant: "acme",
  state: "open",
  at: "2027-01-08",
  ids: Array.from({ length }, (_, id) => id),
});

const flags = process.env.MURMUR_TEST_NODE_FLAGS ?? "";
before(() => {
  process.env.MURMUR_TEST_NODE_FLAGS = `${flags} --max-old-space-size=512`.trim();
});
after(() => {
  process.env.MURMUR_TEST_NODE_FLAGS = flags;
});

test("a batch with 2.4 million entries is written, is found after a kill, and is deleted", async () => {
  await using cluster = await startCluster({ nodes: 1, buckets: { groups: { indexes: INDEXES } } });
  await using db = new MurmurClient({ nodes: cluster.urls, timeoutMs: TIMEOUT_MS });
  const groups = db.bucket("groups");
  const found = async () => (await Array.fromAsync(groups.index("newest").each({ equal: [9999] }))).length;
  const value = groupOf(10_000);
  const writes = Array.from({ length: 60 }, (_, n) => ({ bucket: "groups", key: `group-${n}`, value }));
  await db.batch({ writes, partial: false });
  assert.equal(await found(), 60);

  await cluster.kill("n1");
  await cluster.start("n1");
  assert.equal(await found(), 60);
  assert.deepEqual(await groups.deleteAll({ prefix: "group-" }), { deleted: 60 });
  assert.equal(await found(), 0);
});

test("a disk that the entries of arrays have filled can be emptied", async (context) => {
  const cluster = await ProcessCluster.create({
    nodes: 1,
    lines: ["buckets:", '  groups: { indexes: { byId: ["ids[]"] } }'],
  });
  const folder = cluster.dataOf("n1");
  mkdirSync(folder, { recursive: true });
  const mounted = spawnSync("mount", ["-t", "tmpfs", "-o", `size=${DISK_BYTES}`, "tmpfs", folder]);
  try {
    if (mounted.status !== 0) {
      assert.ok(process.env.MURMUR_REQUIRE_ALL !== "1", `no file system could be mounted: ${mounted.stderr}`);
      return context.skip("mounting a small file system needs root");
    }
    await cluster.startAll();
    await using db = new MurmurClient({ nodes: [cluster.url("n1")], timeoutMs: TIMEOUT_MS });
    const groups = db.bucket("groups");
    let stored = 0;
    const fill = () =>
      groups.put(`group-${stored}`, groupOf(1000)).then(
        () => void stored++,
        ({ code }: { code: string }) => code,
      );
    assert.equal(await eventually(fill, (code) => code !== undefined), "disk-full");
    assert.ok(stored > 20, `${stored} values`);

    assert.deepEqual(await groups.deleteAll({ prefix: "group-" }), { deleted: stored });
    // The room comes back as the entries are removed.
    const target = stored + Math.floor(stored / 8);
    await eventually(fill, () => stored >= target);
  } finally {
    await cluster.killAll();
    if (mounted.status === 0) spawnSync("umount", [folder]);
    await cluster.close();
  }
});
