/**
 * The default cluster has the buckets `locks` and `redis`, and exact Redis keys. A project that has used these names, or
 * merged keys, keeps its data.
 */
import assert from "node:assert/strict";
import { cpSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { Redis } from "ioredis";
import { asDecided, decideRedisKeys, forBackups } from "../../src/cli/run/merged-keys.js";
import { loadClusterFile } from "../../src/cluster-file/cluster-file.js";
import type { ClusterConfig } from "../../src/core/config/cluster.js";
import { DETECTS_FAILURES_SLOWLY } from "../patience.js";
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

const PACKAGE_FILE = new URL("../../../cluster.yaml", import.meta.url);

async function isExactAfterInit(folder: string, ...words: string[]): Promise<boolean> {
  assert.equal((await murmurIn(folder, ["init", ...words])).code, 0);
  return /^redis: \{ keys: exact \}$/m.test(readFileSync(join(folder, "cluster.yaml"), "utf8"));
}

test("init writes exact Redis keys", async () => {
  for (const words of [[], ["--redis", "exact"], ["--hosts", "db1"]])
    assert.equal(await isExactAfterInit(temporaryFolder(), ...words), true, words.join(" "));
});

test("on the cluster of init, RENAME loses no increment, and INCR repeats no number beside a broken link", async (context) => {
  const project = temporaryFolder();
  await murmurIn(project, ["init"]);
  const cluster = await startCluster({ config: join(project, "cluster.yaml") }, DETECTS_FAILURES_SLOWLY);
  const clients = cluster.nodes.map(({ redisUrl }) => new Redis(redisUrl));
  context.after(() => {
    for (const client of clients) client.disconnect();
    return cluster.stop();
  });
  const [first, , collector] = clients as [Redis, Redis, Redis];
  const draw = (name: string) => Promise.allSettled(clients.map((client) => client.incr(name)));
  const numbersOf = (draws: PromiseSettledResult<number>[]) =>
    draws.flatMap((each) => (each.status === "fulfilled" ? each.value : []));

  let collected = 0;
  for (let round = 0; round < 10; round++) {
    await first.incr("hits");
    const [draws] = await Promise.all([draw("hits"), collector.rename("hits", "taken")]);
    assert.equal(numbersOf(draws).length, clients.length);
    collected += Number(await collector.get("taken"));
  }
  assert.equal(collected + Number(await collector.get("hits")), 10 * (1 + clients.length));

  await cluster.partition(["n1"], ["n2"]);
  const ids: number[] = [];
  for (let round = 0; round < 10; round++) ids.push(...numbersOf(await draw("id")));
  assert.ok(ids.length > 0);
  assert.equal(new Set(ids).size, ids.length);
});

test("one store with a merged key keeps all nodes merged, also after the key has gone", async (context) => {
  const storeOf = async (redis: true | "exact") => {
    const cluster = await startCluster({ nodes: 1, redis });
    context.after(() => cluster.stop());
    const client = new Redis(cluster.redisUrl);
    await client.incr("visits").finally(() => client.disconnect());
    await cluster.drain("n1");
    return cluster.node("n1").folder;
  };
  const [merged, exact] = await Promise.all([storeOf(true), storeOf("exact")]);
  const projectWithKey = () => {
    const folder = temporaryFolder();
    cpSync(merged, join(folder, "data", "n4"), { recursive: true });
    return folder;
  };
  assert.equal(await isExactAfterInit(projectWithKey()), false);
  assert.equal(await isExactAfterInit(projectWithKey(), "--redis", "exact"), true);

  const clone = projectWithKey();
  const [path, data] = [join(clone, "cluster.yaml"), join(clone, "data")];
  cpSync(PACKAGE_FILE, path);
  const config = loadClusterFile(path) as ClusterConfig;
  const isExactAtStart = () => {
    decideRedisKeys(config);
    return asDecided(config, path).redis?.isExact === true;
  };
  assert.equal(isExactAtStart(), false);
  assert.equal(asDecided(config, path).buckets.has("redis-exact"), false);
  rmSync(join(data, "n4"), { recursive: true });
  mkdirSync(join(data, "n4"));
  assert.equal(isExactAtStart(), false, "the decision is made once");

  const own = join(clone, "own.yaml");
  writeFileSync(own, `${readFileSync(path)}# edited\n`);
  assert.equal(asDecided(config, own).redis?.isExact, true, "the file of a user is followed as it is");

  const backupIn = (folder: string) => [[join(folder, "store.db")]];
  assert.equal(forBackups(config, path, backupIn(merged)).redis?.isExact, undefined);
  assert.equal(forBackups(config, path, backupIn(exact)).redis?.isExact, true);

  cpSync(exact, join(data, "n1"), { recursive: true });
  cpSync(merged, join(data, "n2"), { recursive: true });
  assert.equal(isExactAtStart(), true, "a cluster that has run with exact keys never becomes merged");
});
