/** What `murmur config check` and `murmur status` say after an edit of the cluster file, and what a start then does. */
import assert from "node:assert/strict";
import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { loadClusterFile } from "../../src/cluster-file/cluster-file.js";
import { putStateRecord, readStateRecord, type StateRecord } from "../../src/core/cluster-log/records.js";
import type { ClusterConfig } from "../../src/core/config/cluster.js";
import { type Connection, connect } from "../../src/machine/storage/open.js";
import { Table } from "../../src/machine/storage/table.js";
import { type RunningNode, type StartOutcome, startNode } from "../../src/server/start.js";
import { freePorts } from "../../src/testing/processes.js";
import { eventually } from "../eventually.js";
import { PATIENT, withPace } from "../patience.js";
import { RawClient } from "../server/redis/harness.js";
import { murmur, temporaryFolder } from "./harness.js";

/** The values of the file's top-level keys, in YAML. */
type Settings = Readonly<Record<string, string>>;

/** Starts a cluster of one node in this process. `edit` writes the first settings again, with some replaced. */
async function host(context: TestContext, first: Settings = {}) {
  const folder = temporaryFolder();
  const file = join(folder, "cluster.yaml");
  const dataDir = join(folder, "data", "n1");
  const [port, peer] = (await freePorts(2)) as [number, number];
  const line = `id: n1, host: 127.0.0.1, http: ${port}, peer: ${peer}`;
  let node: RunningNode | undefined;
  const edit = (settings: Settings): void => {
    const all = { cluster: "shop", partitions: "4", durability: "os", nodes: `[{ ${line} }]`, ...first, ...settings };
    writeFileSync(
      file,
      withPace(
        Object.entries(all)
          .map(([key, value]) => `${key}: ${value}\n`)
          .join(""),
        PATIENT,
      ),
    );
  };
  const run = async (words: string, input = ""): Promise<string> => {
    const { code, stdout, stderr } = await murmur([...words.split(" "), "--config", file], input);
    return `${code} ${stdout}${stderr}`;
  };
  const stop = async (): Promise<void> => {
    await new Promise<void>((resolve) => (node === undefined ? resolve() : node.stop(resolve)));
    node = undefined;
  };
  /** Resolves to the refusal, if the node does not start. */
  const restart = async (): Promise<string | undefined> => {
    await stop();
    const log = { info: () => {}, warn: () => {} };
    const options = { config: loadClusterFile(file) as ClusterConfig, id: "n1", dataDir, file, newCluster: false, log };
    const outcome = await new Promise<StartOutcome>((resolve) => startNode(options, resolve));
    if (!outcome.ok) return outcome.message.replace(/ \(data directory .*/, "");
    node = outcome.running;
    await new Promise<void>((resolve) => outcome.running.onReady(resolve));
    return undefined;
  };
  const inStore = (change: (store: Connection) => void): void => {
    const store = connect(join(dataDir, "store.db"));
    change(store);
    store.close();
  };
  const changeState = (change: (record: StateRecord) => StateRecord): void =>
    inStore((store) => {
      const table = new Table(store);
      table.apply([putStateRecord(change(readStateRecord({ durable: (key) => table.get(key) }) as StateRecord))]);
    });
  const create = (words: string) =>
    eventually(
      () => run(`bucket create ${words}`),
      (text) => text.startsWith("0 "),
    );
  const status = async () => JSON.parse((await run("status --json")).slice(2));
  context.after(stop);
  edit({});
  assert.equal(await restart(), undefined);
  return { port, line, dataDir, edit, run, stop, restart, create, status, inStore, changeState };
}

test("the check foretells a refusal in the words of the start, whether the node runs or not", async (context) => {
  const { port, edit, run, restart, create } = await host(context);
  await create("made --type set");
  await run("put stock k v");
  const redis = await RawClient.to(port);
  await redis.expect(["SET a 1", "+OK"]);
  redis.socket.destroy();
  const cases: readonly (readonly [key: string, Settings])[] = [
    ["buckets.stock", { buckets: "{ stock: { writes: agreed } }" }],
    ["buckets.stock", { defaults: "{ type: counter }" }],
    ["buckets.made", { buckets: "{ made: { feed: true } }" }],
    ["partitions", { partitions: "8" }],
    ["cluster", { cluster: "other" }],
    ["redis.keys", { redis: "{ keys: exact }" }],
  ];
  const foretold: string[] = [];
  for (const [key, settings] of cases) {
    edit(settings);
    foretold.push(await run("config check"));
    const verb = key.startsWith("buckets.") ? "serve a bucket" : "start";
    assert.match(
      foretold.at(-1) as string,
      new RegExp(`^2 .*cluster.yaml:\\d+:\\d+: ${key}: n1 would not ${verb}`, "s"),
    );
  }
  for (const [index, [key, settings]] of cases.entries()) {
    edit(settings);
    const ofStart = await restart();
    assert.equal(ofStart === undefined, key.startsWith("buckets."));
    const get = () => fetch(`http://127.0.0.1:${port}/v1/${key.replace(".", "/")}/keys/k`);
    const refusal = ofStart ?? JSON.parse(await (await get()).text()).detail;
    assert.ok(refusal !== undefined && foretold[index]?.includes(refusal), refusal);
    assert.equal(await run("config check"), foretold[index]);
  }
  assert.match(await run(`config check --data ${temporaryFolder()}`), /^0 /);
  edit({ buckets: "{ stock: { ttl: 1h }, made: { type: set }, fresh: { writes: agreed } }" });
  assert.match(await run("config check"), /^0 .*fits the stored data of n1/s);
  assert.equal(await restart(), undefined);
});

test("the check foretells the refusals of a data directory itself", async (context) => {
  const { dataDir, run, stop, restart, create, inStore, changeState } = await host(context);
  await create("any");
  await stop();
  const departures = { n1: { step: 9, isDead: true } };
  const replace = (path: string, make: (path: string) => void) => () => {
    rmSync(path, { recursive: true });
    make(path);
  };
  const garble = (path: string) => writeFileSync(path, "no database ".repeat(100));
  // A start meets each fault before those above it.
  const faults: readonly (readonly [RegExp, () => void])[] = [
    [/was removed/, () => changeState((record) => ({ ...record, state: { ...record.state, departures } }))],
    [/has format 99/, () => inStore((store) => store.pragma("user_version = 99"))],
    [/another program/, () => inStore((store) => store.pragma("application_id = 1"))],
    [/damaged or no database/, replace(join(dataDir, "store.db"), garble)],
    [/cannot be opened as a file/, replace(join(dataDir, "store.db"), mkdirSync)],
    [/should be empty/, replace(join(dataDir, "lock.db"), garble)],
    [/is a file/, replace(dataDir, garble)],
  ];
  for (const [pattern, cause] of faults) {
    cause();
    assert.match(await run("config check"), new RegExp(`^2 .*${pattern.source}`));
    assert.match((await restart()) ?? "", pattern);
  }
});

test("status names each edit until it is in effect, and takes no new spelling for one", async (context) => {
  const { line, edit, run, restart, create, status } = await host(context, { buckets: "{ cache: { ttl: 60s } }" });
  await create("made");
  const cases: readonly (readonly [Settings, ...fields: string[]])[] = [
    [
      {
        buckets: "{ cache: { ttl: 1m, type: register } }",
        consistency: "{ read: quorum }",
        security: "{ plainPeers: false }",
      },
    ],
    [{ buckets: "{ cache: { ttl: 1h, feed: true } }" }, "buckets.cache.ttl", "buckets.cache.feed"],
    [{ buckets: "{ constructor: { writes: agreed } }" }, "buckets.constructor", "buckets.cache"],
    [{ consistency: "{ read: ONE }" }, "defaults.consistency.read"],
    [{ limits: "{ listKeysMax: 7 }", durability: "group" }, "durability", "limits.listKeysMax"],
    [{ data: "./other", security: "{ allowedHosts: [db.example] }" }, "security.allowedHosts", "data"],
    [{ redis: "{ multi: ordered }" }, "redis.multi"],
    [{ nodes: `[{ ${line}, rack: left }]` }, "nodes.n1"],
    [{ replication: "{ dc1: 1 }" }, "replication"],
  ];
  for (const [settings, ...fields] of cases) {
    edit(settings);
    const { verdict, edits = [] } = await status();
    assert.deepEqual(
      edits.map(({ field }: { field: string }) => field),
      fields,
    );
    assert.equal(verdict.level, fields.length === 0 ? "ok" : "warning");
  }
  edit({ buckets: "{ cache: { type: set } }" });
  assert.match(await run("status"), /^0 .*stop all nodes.*cache.type is set in the cluster file, and register at n1/s);
  await restart();
  assert.match(await run("status"), /^0 All is well/);
});

test("created buckets follow the cluster, and status helps those of an earlier release to do so", async (context) => {
  const { edit, run, stop, restart, create, status, changeState } = await host(context, {
    consistency: "{ read: ONE, write: ONE }",
  });
  for (const words of ["plain", "own --read ONE", "locks --writes agreed", "earlier --type row --ttl 1h"])
    await create(words);
  await stop();
  changeState((record) => {
    Reflect.deleteProperty(record.state.buckets.get("earlier")?.settings ?? {}, "inherits");
    assert.deepEqual(record.state.buckets.get("plain")?.settings.consistency, { read: "ONE", write: "ONE" });
    return record;
  });
  const raised = { consistency: "{ read: ALL, write: ALL }", hedge: "{ after: never }" };
  edit(raised);
  await restart();
  type Served = { bucket: string; consistency: { read: string; write: string }; hedge: string };
  const textOf = ({ bucket, consistency, hedge }: Served) =>
    `${bucket} ${consistency.read} ${consistency.write} ${hedge}`;
  const { buckets, verdict } = await status();
  assert.deepEqual(buckets.map(textOf), [
    "plain ALL ALL never",
    "own ONE ALL never",
    "locks QUORUM QUORUM never",
    "earlier ONE ONE max(p95,2ms)",
  ]);
  assert.equal(verdict.findings.length, 1);
  assert.match(verdict.sentence, /^The bucket earlier .* keeps consistency.read ONE \(the cluster has ALL\)/);
  assert.match(await run("get plain k --json"), /"level":"ALL"/);
  edit({ ...raised, buckets: `{ ${verdict.sentence.split("`")[1]} }` });
  assert.equal(await restart(), undefined);
  const after = await status();
  assert.deepEqual(
    [after.verdict.level, textOf(after.buckets[0]), after.buckets[0].ttlMs],
    ["ok", "earlier ALL ALL never", 3_600_000],
  );
});

test("what errors about buckets advise can be done", async (context) => {
  const { edit, run, restart, create } = await host(context, { buckets: "{ quiet: { feed: false } }" });
  await create("tags --type set");
  await run("put stock k v");
  const [, words = ""] = /`murmur (.*?)`/.exec(await run("put stock k v --if-absent")) ?? [];
  assert.match(await run(`${words} --yes`), /^0 /);
  assert.match(await run("put stock new v --if-absent"), /^0 /);
  assert.match(await run("changes quiet"), /change its `feed: false`/);
  assert.doesNotMatch(await run("changes tags"), /cluster.yaml/);
  assert.match(await run("find tags byName x"), /a bucket of type set/);
  assert.match(
    await run((await run("bucket create tags --type set --read ONE")).split(/`(?:murmur )?/)[1] as string),
    /^0 /,
  );
  assert.match(await create("tags --type set --read ONE"), /exists already/);
  await create("hits --type counter");
  edit({ buckets: `{ ${(await run("bucket create hits --type counter --coalesce 5ms")).split("`")[1]} }` });
  assert.equal(await restart(), undefined);
  assert.match(await create("hits --type counter --coalesce 5ms"), /exists already/);
});

test("a setting overrides the file until it is reset, and list and status say so", async (context) => {
  const { edit, run, stop, restart, create, changeState } = await host(context, {
    buckets: "{ cache: { ttl: 1h, consistency: { write: QUORUM } } }",
  });
  await create("made --hedge p99");
  await run("put plain k v");
  assert.match(
    await run("bucket set cache --ttl 5m --read one --feed"),
    /^0 cache has read ONE now.*later writes.*feed/s,
  );
  assert.match(await run("bucket set plain --write ALL"), /^0 /);
  edit({ buckets: "{ cache: { ttl: 2h, consistency: { write: QUORUM } } }", hedge: "{ budgetPercent: 3 }" });
  await restart();
  assert.match(await run("get cache k --json"), /"level":"ONE"/);
  assert.match(
    await run("status"),
    /^0 All is well.*cache +register +1 +5m.*overrides the cluster file: .*ttl 5m instead of 2h/s,
  );
  assert.deepEqual((await run("bucket list")).replace(/ +/g, " ").split("\n").slice(1, 4), [
    "cache register 1 ONE (set) QUORUM (file) max(p95,2ms) 5m (set) feed on (set)",
    "made register (created) 1 QUORUM QUORUM p99 (created) none",
    "plain register 1 QUORUM ALL (set) max(p95,2ms) none",
  ]);
  assert.match(await run("bucket list made"), /hedgeBudget +3 +the default/);
  assert.match(await run("bucket set cache --reset ttl"), /ttl 2h now \(from the cluster file\)/);
  assert.match(await run("bucket list cache"), /read +ONE +set by a command, instead of QUORUM/);
  for (const bucket of ["cache", "plain"]) await run(`bucket set ${bucket} --reset`);
  assert.doesNotMatch(await run("status"), /overrides|plain/);
  assert.match(await run("log"), /bucket cache: set to read ONE, ttl 5m/);
  assert.match(await run("bucket list cahce"), /^1 .*did you mean cache/);
  assert.match(await run("bucket set cache"), /^2 .*give --read/);
  await run("bucket set made --write ONE");
  await stop();
  changeState((record) => {
    const withThreeReplicas = { inherits: [], consistency: { read: "ONE", write: "THREE" } };
    Object.assign(record.state.buckets.get("made")?.settings ?? {}, withThreeReplicas);
    return record;
  });
  await restart();
  assert.match(await run("bucket set made --reset"), /^1 .*write level THREE, for which it has too few replicas/);
});
