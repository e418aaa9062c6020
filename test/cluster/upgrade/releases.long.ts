/** The promises to users of earlier releases: their nodes work beside ours, their data open, their clients go on. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { join } from "node:path";
import { describe, type TestContext, test } from "node:test";
import { isDeepStrictEqual, promisify } from "node:util";
import fc from "fast-check";
import type { ClusterTop } from "../../../src/api/reports/survey-reports.js";
import { MurmurClient } from "../../../src/client/client.js";
import * as codec from "../../../src/core/rpc/codec.js";
import type { Message } from "../../../src/core/rpc/messages.js";
import type * as clusterFile from "../../../src/server/cluster-file/cluster-file.js";
import type { TestNode } from "../../../src/testing/test-node.js";
import * as bytes from "../../../src/util/bytes.js";
import { murmur, temporaryFolder } from "../../cli/harness.js";
import { eventually } from "../../eventually.js";
import { createCluster } from "../../unstarted-cluster.js";
import { bucketsOf, Program } from "./program.js";
import { fileOf, moduleOf, packageOf, RELEASES, type Release, reasonToSkip } from "./releases.js";
import { assertEqualWalks } from "./walks.js";

/** How many rounds each program makes, at least, in each state of the cluster. */
const ROUNDS = 3;

async function assertBackupExports(release: Release, file: string, { rounds }: Program): Promise<void> {
  const lines: Record<string, number> = { users: rounds, timelines: rounds, sessions: 0, visits: 1, accounts: 1 };
  const backups = join(temporaryFolder(), "backups");
  const main = join(packageOf(release), "dist", "src", "cli", "main.js");
  await promisify(execFile)(process.execPath, [main, "backup", backups, "--config", file]);
  for (const [bucket, count] of Object.entries(lines)) {
    const { code, stdout, stderr } = await murmur(["export", `single-${bucket}`, "--from-backup", backups]);
    assert.equal(code, 0, stderr);
    assert.equal(stdout.split("\n").length - 1, count, bucket);
  }
}

/** Starts three nodes of a release, and three programs. */
async function startOld(context: TestContext, release: Release) {
  const { hasAgreement } = release;
  const buckets = {
    ...bucketsOf("old", hasAgreement, 3),
    ...bucketsOf("ours", hasAgreement, 3),
    ...bucketsOf("single", hasAgreement, 1),
    plans: { ttl: "5h" },
    ...(hasAgreement && ({ pairs: { type: "register", writes: "agreed" } } as const)),
  };
  const { cluster, nodes } = await createCluster({ buckets });
  context.after(() => cluster.stop());
  const { loadClusterFile } = await moduleOf<typeof clusterFile>(release, "cluster-file.js");
  const config = loadClusterFile(cluster.file);
  assert.ok(!Array.isArray(config), `${release.commit} refuses the cluster file: ${JSON.stringify(config)}`);
  for (const node of nodes) node.launch = { processFile: fileOf(release, "node-process.js"), config };
  await cluster.start();

  const { MurmurClient: OldClient } = await moduleOf<{ MurmurClient: typeof MurmurClient }>(release, "client.js");
  const programOf = (name: string, Client: typeof MurmurClient) => {
    const db = new Client({ nodes: cluster.urls });
    context.after(() => db.close());
    return new Program(db, name, hasAgreement);
  };
  const working = [programOf("old", OldClient), programOf("ours", MurmurClient)];
  // Its keys have one replica, so no repair can hide that a node has not opened its own data.
  const single = programOf("single", OldClient);
  return { cluster, nodes, working, single };
}

/** Lets programs work in turn for as long as `change` takes, and for some rounds after it. */
async function underLoad(programs: readonly Program[], change = async () => {}): Promise<void> {
  let isChanged = false;
  const work = async () => {
    for (let left = ROUNDS; left > 0; left -= isChanged ? 1 : 0) {
      for (const program of programs) await program.round();
    }
  };
  await Promise.all([change().finally(() => (isChanged = true)), work()]);
}

async function assertAllUnderstood({ id, url }: TestNode): Promise<void> {
  const metrics = await (await fetch(`${url}/metrics`)).text();
  assert.match(metrics, /murmur_malformed_frames_total/);
  assert.doesNotMatch(metrics, /^murmur_malformed_frames_total\S* [1-9]/m, `${id} did not understand a message`);
}

/** The dashboard of an upgraded node names the peers that cannot tell it anything. */
async function assertOldOnesNamed({ url }: TestNode, nodes: readonly TestNode[], release: Release): Promise<void> {
  const old = nodes.flatMap(({ id, launch }) =>
    launch === undefined || release.hasLog ? [] : { node: id, why: "unable" },
  );
  await eventually(
    async () => (await (await fetch(`${url}/v1/cluster/top`)).json()) as ClusterTop,
    ({ missing }) => isDeepStrictEqual(missing, old),
  );
}

/** Creates two keys in one transaction through this node, and reads them. */
async function transactAt({ url }: TestNode, name = "two"): Promise<unknown[]> {
  const db = new MurmurClient({ nodes: [url], onlyGivenNodes: true, timeoutMs: 20_000, limits: { attemptsMax: 2 } });
  const bucket = "pairs";
  const keys = [`one of ${name}`, `two of ${name}`];
  try {
    const { ok } = await db.transact({ writes: keys.map((key) => ({ bucket, key, value: 1, ifAbsent: true })) });
    return [ok, ...(await db.transaction((tx) => tx.getMany(bucket, keys))).map(({ value }) => value)];
  } finally {
    await db.close();
  }
}

async function assertTransactions(nodes: readonly TestNode[], when: string): Promise<void> {
  for (const node of nodes) assert.deepEqual(await transactAt(node, `${node.id} ${when}`), [true, 1, 1]);
}

/** Our client announces the indexes of a new bucket by a parameter that earlier nodes refuse. */
async function assertCreatesIndexedBucket({ url }: TestNode): Promise<void> {
  const db = new MurmurClient({ nodes: [url], onlyGivenNodes: true, timeoutMs: 20_000 });
  try {
    assert.deepEqual(await db.createBucket("indexed", { indexes: { byCity: ["city"] } }), { changed: true });
  } finally {
    await db.close();
  }
}

/** A page of idempotency keys needs format 6. The programs alone would fill one only on a machine that is fast enough. */
async function fillPageOfIds({ url }: TestNode): Promise<void> {
  const db = new MurmurClient({ nodes: [url], onlyGivenNodes: true, timeoutMs: 20_000 });
  try {
    for (let count = 0; count < 100; count++)
      await db.bucket("pairs").put("popular", count, { idempotencyKey: `write-${count}` });
  } finally {
    await db.close();
  }
}

/** Old nodes and upgraded ones both say what is missing. */
async function assertNoTransactions(nodes: readonly TestNode[]): Promise<void> {
  const refusal = { code: "unavailable", message: /upgrade|release/, mayHaveApplied: false };
  await Promise.all(nodes.map((node) => assert.rejects(transactAt(node), refusal)));
}

/** A value that never expires gets into a bucket with a ttl through an upgraded node. The others name their lack. */
async function assertLastingValues(file: string, upgraded: TestNode, old: TestNode): Promise<void> {
  const line = JSON.stringify({ bucket: "plans", key: "gold", contentType: "text/plain", value: "1" });
  const load = (...words: string[]) => murmur(["import", "-", "--bucket", "plans", ...words], line);
  const exported = async () => (await murmur(["export", "plans", "--node", upgraded.url])).stdout.trim();
  assert.match((await load("--config", file)).stderr, /upgrade n2, n3 to release 0\.5\.0/);
  const put = await murmur(["put", "plans", "gold", "1", "--ttl", "none", "--node", old.url]);
  assert.match(put.stderr, /needs release 0\.5\.0/);
  assert.equal(await exported(), "");
  assert.equal((await load("--node", upgraded.url)).code, 0);
  assert.equal(await exported(), line);
}

for (const release of RELEASES) {
  describe(`the release ${release.commit}`, { skip: reasonToSkip(release) ?? false }, () => {
    test("its messages are read, and written again with the same bytes", async () => {
      const old = await moduleOf<typeof codec>(release, "codec.js");
      const { Writer } = await moduleOf<typeof bytes>(release, "bytes.js");
      const { anyMessage } = await moduleOf<{ anyMessage: fc.Arbitrary<Message> }>(release, "any-message.js");
      for (const message of fc.sample(anyMessage, { numRuns: 2000, seed: 1 })) {
        const theirs = new Writer();
        const ours = new bytes.Writer();
        old.writeMessage(theirs, message);
        codec.writeMessage(ours, codec.readMessage(new bytes.Reader(theirs.finish())));
        assert.deepEqual(ours.finish(), theirs.finish(), message.kind);
      }
    });

    // biome-ignore lint/complexity/noExcessiveCognitiveComplexity: This function is older than the limit.
    test("its nodes are upgraded one by one under load, with their data and their clients", async (context) => {
      const { cluster, nodes, working, single } = await startOld(context, release);
      const programs = [...working, single];
      const { launch } = nodes[2] as TestNode;
      await underLoad(programs);
      if (release.hasTransactions) await assertCreatesIndexedBucket(nodes[0] as TestNode);
      // The first release with backups has no cluster log that could define a bucket.
      if (release.hasAgreement && !release.hasLog) await assertBackupExports(release, cluster.file, single);
      for (const node of nodes) {
        // One node leaves its files as a crash does.
        await underLoad(working, () => (node.id === "n2" ? cluster.kill(node.id) : cluster.drain(node.id)));
        node.launch = undefined;
        await underLoad(working, () => cluster.start(node.id));
        for (const program of programs) await program.check();
        await single.round();
        await assertOldOnesNamed(node, nodes, release);
        // The first release has no export.
        if (node.id === "n1" && release.hasAgreement)
          await assertEqualWalks(node, nodes[2] as TestNode, (working[1] as Program).rounds);
        if (node.id === "n1" && !release.hasTtlNone)
          await assertLastingValues(cluster.file, node, nodes[2] as TestNode);
        if (release.hasTransactions) await assertTransactions(nodes, `after ${node.id}`);
        else if (release.hasAgreement && node.id === "n2") await assertNoTransactions(nodes);
        await Promise.all(nodes.map(assertAllUnderstood));
      }
      const run = (words: string) => murmur([...words.split(" "), "--node", cluster.urls[2] as string]);
      const { stdout } = await eventually(
        () => run("log"),
        ({ code }) => code === 0,
      );
      assert.equal(stdout.match(/the log begins/g)?.length, 1, stdout);
      // A bucket of another type than the default needs a later format than 2.
      assert.equal((await run(`bucket create tags ${release.hasLog ? "--type set" : "--ttl 1h"}`)).code, 0);
      context.diagnostic(programs.map(({ rounds, failures }) => `${rounds} rounds, ${failures} repeated`).join("; "));
      if (release.hasLog) return assert.deepEqual(await transactAt(nodes[0] as TestNode), [true, 1, 1]);
      if (release.hasAgreement) await fillPageOfIds(nodes[2] as TestNode);
      // From its first change on, the cluster cannot go back to a release without the log.
      await cluster.drain("n3");
      (nodes[2] as TestNode).launch = launch;
      await assert.rejects(cluster.start("n3"), release.hasAgreement ? /has format 6/ : /has format 2/);
      // Node by node the stores get the newest format, also with keys that no other node has.
      for (const node of [nodes[2], nodes[0]] as TestNode[]) {
        if (node.state === "running") await underLoad(working, () => cluster.drain(node.id));
        const upgraded = await murmur(["upgrade-store", node.id, "--config", cluster.file]);
        const expected = release.hasAgreement ? /keeps format 6, and has the tables of a new/ : /has format 3 now/;
        assert.match(upgraded.stdout, expected, upgraded.stderr);
        node.launch = undefined;
        await underLoad(working, () => cluster.start(node.id));
        for (const program of programs) await program.check();
      }
    });
  });
}
