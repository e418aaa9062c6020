/** Nodes with real sockets and disks, whose cluster files and folders differ from the cluster that they meet. */
import assert from "node:assert/strict";
import { cpSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { parseClusterFile } from "../../../src/cluster-file/cluster-file.js";
import type { ClusterConfig } from "../../../src/core/config/cluster.js";
import { type RunningNode, type StartOutcome, startNode } from "../../../src/server/start.js";
import { freePorts } from "../../../src/testing/processes.js";
import { murmur } from "../../cli/harness.js";
import { eventually } from "../../eventually.js";
import { createStore, headerOf } from "../../machine/storage/storage-real.js";
import { DETECTS_FAILURES, withPace } from "../../patience.js";

const succeeds = (attempt: () => Promise<unknown>) =>
  eventually(
    () => attempt().then(() => "", String),
    (error) => error === "",
  );

/** Up to five nodes in this process. Each start has a cluster file of its own. */
async function hosts(context: TestContext) {
  const folder = mkdtempSync(join(tmpdir(), "murmur-joining-"));
  const ports = await freePorts(10);
  const running = new Map<number, RunningNode>();
  const dirOf = (n: number) => join(folder, `n${n}`);
  const line = (n: number) => `  - { id: n${n}, host: 127.0.0.1, http: ${ports[n - 1]}, peer: ${ports[n + 4]} }\n`;
  const textOf = (nodes: number[], more: string) =>
    `cluster: test\npartitions: 8\ndurability: os\ndata: .\nnodes:\n${nodes.map(line).join("")}${more}`;
  /** Runs a command on a host whose file has these nodes. Returns the exit code and all output as one text. */
  const runWithFile = async (nodes: number[], words: string, more = "") => {
    const file = join(folder, "cluster.yaml");
    writeFileSync(file, withPace(textOf(nodes, more), DETECTS_FAILURES));
    const { code, stdout, stderr } = await murmur([...words.split(" "), "--config", file]);
    return `${code} ${stdout}${stderr}`;
  };
  const tryStart = async (n: number, nodes: number[], more = "") => {
    const text = withPace(textOf(nodes, more), DETECTS_FAILURES);
    const config = parseClusterFile(text, join(folder, "cluster.yaml")) as ClusterConfig;
    const options = { config, id: `n${n}`, dataDir: dirOf(n), newCluster: false, log: { info() {}, warn() {} } };
    const outcome = await new Promise<StartOutcome>((resolve) => startNode(options, resolve));
    if (outcome.ok) running.set(n, outcome.running);
    return outcome.ok ? "" : outcome.message;
  };
  const start = async (n: number, nodes: number[], more = "") => assert.equal(await tryStart(n, nodes, more), "");
  const stop = async (n: number) => {
    await new Promise<void>((resolve) => running.get(n)?.stop(resolve));
    running.delete(n);
  };
  const run = async (n: number, words: string) => {
    const { code, stdout, stderr } = await murmur([...words.split(" "), "--node", `127.0.0.1:${ports[n - 1]}`]);
    assert.equal(code, 0, `${words}: ${stdout}${stderr}`);
    return stdout;
  };
  const ready = () =>
    succeeds(async () =>
      assert.deepEqual(
        [...running.values()].flatMap((it) => it.waitsFor() ?? []),
        [],
      ),
    );
  const found = async (nodes: number[], more = "") => {
    await Promise.all(nodes.map((n) => start(n, nodes, more)));
    await ready();
    for (const n of nodes) await succeeds(() => run(n, "log"));
  };
  const change = async (n: number, ...edits: string[]) => {
    for (const edit of edits) await run(n, `layout ${edit}`);
    await run(n, "layout commit --wait");
  };
  context.after(async () => {
    await Promise.all([...running.keys()].map(stop));
    rmSync(folder, { recursive: true });
  });
  return { dirOf, tryStart, start, stop, run, runWithFile, ready, found, change, running };
}

test("one node grows to three whose files lack each other, and old files undo nothing", async (context) => {
  const { dirOf, start, stop, run, ready, found, change, running } = await hosts(context);
  const files = [[1], [1, 2], [1, 3]];
  createStore(dirOf(1), 1);
  await found([1], "defaults: { replication: 1 }\n");
  await run(1, "put users ada 1");
  await stop(1);
  assert.equal(headerOf(dirOf(1)).format, 9, "a node without peers raises the format at once");
  for (const [at, file] of files.entries()) await start(at + 1, file, "defaults: { replication: 1 }\n");
  await succeeds(async () => assert.match(running.get(2)?.waitsFor() ?? "", /murmur layout add n2/));
  await change(1, "add n2", "add n3", "set --replication 3");
  await run(2, "bucket create visits --type counter");
  // Only the node that was asked is sure to know the bucket by now.
  for (const { httpUrl } of running.values()) {
    await succeeds(async () =>
      assert.match(await (await fetch(`${httpUrl}/v1/cluster`)).text(), /"bucket": ?"visits"/),
    );
  }
  await run(3, "add visits ada 42");
  for (const n of [1, 2, 3]) await stop(n);
  rmSync(dirOf(1), { recursive: true });
  await Promise.all(files.map((file, at) => start(at + 1, file, "defaults: { replication: 1 }\n")));
  await succeeds(async () => assert.match(await run(1, "get visits ada --consistency ALL"), /42/));
  await ready();
  assert.match(await run(1, "get users ada --consistency ALL"), /1/);
});

test("a node that was replaced is refused with its old folder or a copy, and welcome with an empty one", async (context) => {
  const { dirOf, tryStart, start, stop, run, found, change } = await hosts(context);
  await found([1, 2, 3]);
  await run(1, "put users ada 1 --consistency ALL");
  await stop(3);
  await start(4, [1, 2, 4]);
  await change(1, "replace n3 n4");
  cpSync(dirOf(3), dirOf(5), { recursive: true });
  const refusal = /removed.*move its data directory away/;
  const impatient = "limits: { handshakeVerdictMs: 500 }\n";
  assert.match(await tryStart(3, [1, 2, 3], impatient), refusal);
  rmSync(dirOf(3), { recursive: true });
  cpSync(dirOf(5), dirOf(3), { recursive: true });
  assert.match(await tryStart(3, [1, 2, 3], impatient), refusal);
  rmSync(dirOf(3), { recursive: true });
  await start(3, [1, 2, 3]);
  await change(1, "add n3");
  assert.match(await run(3, "get users ada --consistency ALL"), /1/);
});

test("removed nodes that accept each other end when they meet a member, and remember it", async (context) => {
  const { tryStart, start, stop, run, found, change, running } = await hosts(context);
  const all = [1, 2, 3, 4, 5];
  await found(all, "replication: 5\n");
  for (const n of [4, 5]) await stop(n);
  await run(1, "layout remove n4 n5");
  await run(1, "layout set --replication 3");
  await succeeds(() => change(1));
  for (const n of [1, 2, 3]) await stop(n);
  for (const n of [4, 5]) await start(n, all);
  const ends: string[] = [];
  for (const node of running.values()) node.onFatal((message) => ends.push(message));
  await start(1, all);
  await succeeds(async () => assert.equal(ends.length, 2));
  for (const message of ends) assert.match(message, /was removed from the cluster, as n1 has told it/);
  await assert.rejects(run(4, "put users ada 1 --consistency ONE"));
  for (const n of [1, 4, 5]) await stop(n);
  assert.match(await tryStart(4, all), /n4 was removed from the cluster/);
});

test("new nodes that start before the members join when they meet them", async (context) => {
  const { start, stop, run, found, change, running } = await hosts(context);
  await found([1]);
  await run(1, "put users ada 1");
  await stop(1);
  await Promise.all([2, 3].map((n) => start(n, [1, 2, 3])));
  await start(1, [1, 2, 3]);
  for (const n of [2, 3]) await succeeds(async () => assert.match(running.get(n)?.waitsFor() ?? "", /layout add/));
  await change(1, "add n2", "add n3", "set --replication 3");
  assert.match(await run(3, "get users ada --consistency ALL"), /1/);
});

test("a file may name a bucket that was made, but not with another type", async (context) => {
  const { start, stop, run, found, running } = await hosts(context);
  await found([1]);
  await run(1, "bucket create visits --type counter");
  await stop(1);
  await start(1, [1], "buckets: { visits: { type: map } }\n");
  const refused = await fetch(`${running.get(1)?.httpUrl}/v1/buckets/visits/keys/ada`);
  assert.match(await refused.text(), /visits was made as counter.*remove it from/);
  await stop(1);
  await start(1, [1], "buckets: { visits: { type: counter } }\n");
  await run(1, "add visits ada 42");
});

test("a new node that lacks a bucket is not committed, and copies that only the file has are told", async (context) => {
  const { start, stop, run, runWithFile, found } = await hosts(context);
  const buckets = "buckets: { visits: { type: counter } }\n";
  const twoCopies = `replication: 2\n${buckets}`;
  const shows = (words: string, pattern: RegExp) =>
    eventually(
      () => runWithFile([1, 2], words, twoCopies),
      (text) => pattern.test(text),
    );
  await found([1], buckets);
  await start(2, [1, 2]);
  await shows("status", /asks for replication 2, but the layout has only 1.*n2 runs, but is no member/s);
  await shows("config check", /^0 .*warning: replication: the file asks for replication 2/s);
  await shows("layout add n2", /^0 staged/);
  await shows("layout plan", /^1 .*the cluster file of n2 lacks the bucket visits/s);
  await stop(2);
  await start(2, [1, 2], twoCopies);
  await shows("layout plan", /^0 .*warning: the cluster file of n2 asks for replication 2/s);
  await run(1, "layout commit --wait");
  await succeeds(async () => assert.match(await run(1, "status"), /^The cluster file of n2 asks for replication 2/));
  assert.match(await runWithFile([1], "layout plan"), /the cluster file lacks the member n2/);
  await shows("layout plan --from-file", /^0 /);
  await run(1, "layout commit --wait");
  await shows("status", /^0 All is well/);
});

test("a cluster that is restored twice keeps its layout when a later member starts", async (context) => {
  const { dirOf, tryStart, start, stop, run, runWithFile, ready, found, change, running } = await hosts(context);
  const oneCopy = "replication: 1\n";
  const keys = Array.from({ length: 20 }, (_, index) => `key-${index}`);
  const backups = join(dirOf(1), "..", "backups");
  const restore = async () => {
    await Promise.all([...running.keys()].map(stop));
    assert.match(await runWithFile([1, 2], `restore ${backups} --replace`, oneCopy), /^0 /);
    await found([1, 2], oneCopy);
    // Until a node has the state of the new log, it would take that of the abandoned cluster for a later one.
    for (const n of [1, 2]) await succeeds(() => run(n, "layout plan"));
  };
  await found([1, 2], oneCopy);
  for (const key of keys) await run(1, `put users ${key} value`);
  assert.match(await runWithFile([1, 2], `backup ${backups}`, oneCopy), /^0 /);
  await restore();
  await start(3, [1, 2, 3], oneCopy);
  await succeeds(() => run(1, "layout add n3"));
  await change(1);
  await restore();
  let refusal = await tryStart(3, [1, 2, 3], oneCopy);
  running.get(3)?.onFatal((message) => {
    refusal = message;
  });
  await eventually(() => refusal !== "");
  assert.match(refusal, /move this node's data directory aside/);
  if (running.has(3)) await stop(3);
  await ready();
  assert.doesNotMatch(await run(1, "layout status"), /n3 +member/);
  for (const key of keys) await succeeds(() => run(1, `get users ${key}`));
});
