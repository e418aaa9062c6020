/** An archive with a folder for each datacenter, beside buckets that lie in one of them. */
import assert from "node:assert/strict";
import { readdirSync, renameSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { instantText, restorablePeriods } from "../../src/cli/stores/as-of.js";
import { MurmurClient } from "../../src/client/client.js";
import { nextCutMs } from "../../src/core/config/archive.js";
import { murmur, temporaryFolder } from "../cli/harness.js";
import { eventually } from "../eventually.js";
import { PATIENCE_MS } from "../patience.js";
import { startCluster } from "../patient-cluster.js";

test("each datacenter archives into its own folder, and is restored from that alone", async (context) => {
  const volumes = temporaryFolder();
  const folder = { eu: join(volumes, "eu"), us: join(volumes, "us") };
  const nodes = ["eu1", "us1"].map((id) => ({ id, datacenter: id.slice(0, 2) }));
  const cluster = await startCluster({ nodes, replication: { eu: 1, us: 1 }, partitions: 4, archive: { folder } });
  context.after(() => cluster.stop());
  const db = new MurmurClient({ nodes: cluster.urls, timeoutMs: PATIENCE_MS });
  context.after(() => db.close());
  const run = async (...words: string[]) => {
    const { code, stdout, stderr } = await murmur([...words, "--config", cluster.file]);
    return `${code} ${stdout}${stderr}`;
  };
  const buckets = ["in-eu", "in-us", "everywhere"];
  const putAll = (value: string) => Promise.all(buckets.map((name) => db.bucket(name).put("ada", value)));

  // The nodes' own backups are from before these buckets, so their placements are known only from the archive's files.
  const reachesMs = () => restorablePeriods(undefined, { config: cluster.file }).at(-1)?.toMs ?? 0;
  await eventually(() => reachesMs() > 0);
  await db.createBucket("in-eu", { replication: { eu: 1 } });
  await db.createBucket("in-us", { replication: { us: 1 } });
  await putAll("right");
  const atMs = nextCutMs(Date.now());
  const asOf = ["--as-of", instantText(atMs)];
  await eventually(() => reachesMs() >= atMs);
  await putAll("wrong");

  const nodesIn = (root: string) => readdirSync(root, { recursive: true, encoding: "utf8" }).join();
  assert.doesNotMatch(nodesIn(folder.eu), /us1/);
  assert.doesNotMatch(nodesIn(folder.us), /eu1/);
  for (const name of buckets) assert.match(await run("export", name, ...asOf), /^0 .*"right"/);
  for (const { id } of nodes) await cluster.drain(id);

  const away = join(volumes, "away");
  renameSync(folder.us, away);
  assert.match(await run("export", "in-eu", ...asOf), /^0 .*"right"/);
  assert.match(await run("export", "in-us", ...asOf), /^1 .*does not reach.*us1/s);
  assert.match(await run("export", "in-us", ...asOf, "--archive", folder.eu, "--archive", away), /^0 .*"right"/);
  assert.match(await run("backup", "--list"), /RESTORABLE FROM.*archives of us1 are not here/s);
  assert.match(await run("restore", ...asOf, "--replace"), /^1 .*does not reach.*us1/s);
  assert.match(await run("restore", "eu1", "--as-of", "latest", "--replace"), /^1 .*latest is refused/s);
  assert.match(await run("restore", "eu1", ...asOf, "--replace"), /^0 .*us1 are not here: restore these nodes/s);
  assert.match(await run("restore", "us1", ...asOf, "--replace", "--archive", away), /^0 /);

  await cluster.start();
  const valuesOf = () => Promise.all(buckets.map(async (name) => (await db.bucket(name).get("ada")).value));
  assert.deepEqual(await eventually(() => valuesOf().catch(() => undefined), Boolean), ["right", "right", "right"]);
});
