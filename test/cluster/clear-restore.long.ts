/** Backups and exports keep a clear. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { MurmurClient } from "../../src/client/client.js";
import { murmur, temporaryFolder } from "../cli/harness.js";
import { eventually } from "../eventually.js";
import { createCluster } from "../unstarted-cluster.js";

/** Repeats a call at ALL, which fails while a busy machine makes a node look down. */
const untilDone = (call: () => Promise<unknown>) =>
  eventually(() =>
    call().then(
      () => true,
      () => false,
    ),
  );

test("a clear outlasts a restore and an export", async (context) => {
  const buckets = { jobs: { type: "row" }, copy: { type: "row" } } as const;
  const { cluster, nodes } = await createCluster({ buckets, partitions: 4, deadlineMs: 120_000 });
  context.after(() => cluster.stop());
  await cluster.start();
  const db = new MurmurClient({ nodes: cluster.urls, timeoutMs: 30_000 });
  context.after(() => db.close());
  const jobs = db.bucket("jobs");
  const run = async (...words: string[]) => {
    const { code, stderr } = await murmur([...words, "--config", cluster.file]);
    assert.equal(code, 0, stderr);
  };
  const sortsOf = async (bucket: string) => {
    const read = () =>
      db
        .bucket(bucket)
        .range("mail", { consistency: "ALL" })
        .catch(() => undefined);
    const page = await eventually(read, (answer) => answer !== undefined);
    return page?.cells.map(({ sort }) => sort).join("");
  };
  for (const sort of "abcd") await untilDone(() => jobs.put("mail", 1, { sort, consistency: "ALL" }));
  await untilDone(() => jobs.clearCells("mail", { to: "c", consistency: "ALL" }));
  await untilDone(() => jobs.put("mail", 2, { sort: "a", consistency: "ALL" }));
  const folder = temporaryFolder();
  const backups = join(folder, "backups");
  await run("backup", backups);
  for (const { id } of nodes) await cluster.kill(id);
  for (const { id } of nodes) await cluster.wipe(id);
  await run("restore", backups);
  await cluster.start();
  assert.equal(await sortsOf("jobs"), "acd");
  await run("export", "jobs", "--output", join(folder, "jobs.ndjson"));
  await run("import", join(folder, "jobs.ndjson"), "--bucket", "copy");
  assert.equal(await sortsOf("copy"), "acd");
});
