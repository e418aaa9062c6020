import assert from "node:assert/strict";
import { test } from "node:test";
import { MurmurClient } from "../../src/client/client.js";
import { murmur } from "../cli/harness.js";
import { eventually } from "../eventually.js";
import { DETECTS_FAILURES_SLOWLY, PATIENCE_MS } from "../patience.js";
import { startCluster } from "../patient-cluster.js";

test("a test cluster adds, replaces and removes nodes, gets more copies, and gains and loses a datacenter", async (context) => {
  const cluster = await startCluster(
    { nodes: 2, partitions: 16, limits: { pingIntervalMs: 500 } },
    DETECTS_FAILURES_SLOWLY,
  );
  context.after(() => cluster.stop());
  const keys = Array.from({ length: 50 }, (_, index) => `k${index}`);
  const command = async (line: string) => {
    const { code, stdout, stderr } = await murmur([
      ...line.split(" "),
      ...(line.includes("--node") ? [] : ["--config", cluster.file]),
    ]);
    assert.equal(code, 0, `murmur ${line}: ${stdout}${stderr}`);
    return stdout;
  };
  const through = async (
    id: string,
    use: (users: ReturnType<MurmurClient["bucket"]>, key: string) => Promise<unknown>,
  ) => {
    const { url, datacenter } = cluster.node(id);
    const db = new MurmurClient({ nodes: [url], datacenter, timeoutMs: PATIENCE_MS });
    await Promise.all(keys.map((key) => use(db.bucket("users"), key))).finally(() => db.close());
  };
  const readsAll = (id: string, consistency: "THREE" | "LOCAL_ONE" | "ALL") =>
    through(id, async (users, key) => assert.equal((await users.get(key, { consistency })).value, key));
  await through("n1", (users, key) => users.put(key, key));

  await assert.rejects(cluster.remove("n2"), /lower it/);
  assert.equal((await cluster.add()).id, "n3");
  await command("layout set --replication 3");
  await command("layout commit --wait --timeout 2m");
  await readsAll("n3", "THREE");

  await cluster.kill("n1");
  await cluster.replace("n1");
  assert.deepEqual(
    cluster.nodes.map(({ id }) => id),
    ["n2", "n3", "n4"],
  );

  await cluster.spare({ id: "far", datacenter: "dc2" });
  await command("layout add far");
  await command("layout set --replication dc1:3,dc2:1");
  // The newcomer reaches too few old owners, so the change cannot end.
  await cluster.partition(["far"], ["n3", "n4"]);
  await command(`layout commit --node ${cluster.node("n2").url}`);
  await eventually(
    () => command("layout status"),
    (text) => text.includes("waits for far"),
  );
  const mayStop = async (...ids: string[]) => (await murmur(["ok-to-stop", ...ids, "--config", cluster.file])).stdout;
  // It is also waited for before it has heard of the change, and until then it is not ready.
  await eventually(
    () => mayStop("n3"),
    (text) => /^no: writes at QUORUM would fail .*far is cut off from n3 and n4/.test(text),
  );
  assert.match(await mayStop("far"), /^QUORUM goes on/);
  assert.match(await mayStop("n3", "far"), /^no: 3 of 4 replicas are a QUORUM/);
  await cluster.kill("far");
  await cluster.wipe("far");
  await cluster.start();
  await cluster.heal();
  await command("layout status --wait --timeout 2m");
  await readsAll("far", "LOCAL_ONE");
  await command("layout set --replication dc1:3");
  await cluster.remove("far");
  await readsAll("n4", "ALL");
});

test("a new node joins although its handshakes take longer than it waits for them at its start", async (context) => {
  const cluster = await startCluster({ nodes: 2, partitions: 4, limits: { startSettleMs: 0 } });
  context.after(() => cluster.stop());
  // The creation of a bucket shows that the cluster log has begun.
  await eventually(async () => (await murmur(["bucket", "create", "users", "--config", cluster.file])).code === 0);
  assert.equal((await cluster.add()).state, "running");
});
