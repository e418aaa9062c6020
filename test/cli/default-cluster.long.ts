/** The default cluster has the buckets `locks` and `redis`. A project that has used these names before keeps its data. */
import assert from "node:assert/strict";
import { cpSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { startCluster } from "../patient-cluster.js";
import { murmur, murmurIn, temporaryFolder } from "./harness.js";

test("init writes the buckets locks and redis, unless the data have ordinary ones", async (context) => {
  const lineAfterInit = async (folder: string) => {
    assert.equal((await murmurIn(folder, ["init"])).code, 0);
    return /^ {2}locks: (.*)\n {2}redis: (.*)$/m
      .exec(readFileSync(join(folder, "cluster.yaml"), "utf8"))
      ?.slice(1)
      .join();
  };
  assert.equal(await lineAfterInit(temporaryFolder()), "{ type: register, writes: agreed },{ type: redis }");
  const cluster = await startCluster({ nodes: 1 });
  context.after(() => cluster.stop());
  for (const bucket of ["locks", "redis"])
    assert.equal((await murmur(["put", bucket, "a", "x", "--config", cluster.file])).code, 0);
  await cluster.drain("n1");
  const project = temporaryFolder();
  cpSync(cluster.node("n1").folder, join(project, "data", "n1"), { recursive: true });
  assert.equal(await lineAfterInit(project), "{ type: register },{ type: register }");
});

test("init --redis exact turns the line on", async () => {
  const folder = temporaryFolder();
  assert.equal((await murmurIn(folder, ["init", "--redis", "exact"])).code, 0);
  assert.match(readFileSync(join(folder, "cluster.yaml"), "utf8"), /^redis: \{ keys: exact \}$/m);
});
