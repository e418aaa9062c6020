/** The default cluster has the agreed bucket `locks`. A project that has used that name before keeps its data. */
import assert from "node:assert/strict";
import { cpSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { startCluster } from "../../src/testing/start-cluster.js";
import { murmur, murmurIn, temporaryFolder } from "./harness.js";

test("init writes an agreed bucket locks, unless the data have an ordinary one", async (context) => {
  const lineAfterInit = async (folder: string) => {
    assert.equal((await murmurIn(folder, ["init"])).code, 0);
    return /^ {2}locks: (.*)$/m.exec(readFileSync(join(folder, "cluster.yaml"), "utf8"))?.[1];
  };
  assert.equal(await lineAfterInit(temporaryFolder()), "{ type: register, writes: agreed }");
  const cluster = await startCluster({ nodes: 1 });
  context.after(() => cluster.stop());
  assert.equal((await murmur(["put", "locks", "a", "x", "--config", cluster.file])).code, 0);
  await cluster.drain("n1");
  const project = temporaryFolder();
  cpSync(cluster.node("n1").folder, join(project, "data", "n1"), { recursive: true });
  assert.equal(await lineAfterInit(project), "{ type: register }");
});
