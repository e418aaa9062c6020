/** A rolling upgrade from the previous release: its nodes work beside ours, and its client and its CLI go on. */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import * as fc from "fast-check";
import type { ClusterTop } from "../../../src/api/reports/survey-reports.js";
import { MurmurClient } from "../../../src/client/client.js";
import * as codec from "../../../src/core/rpc/codec.js";
import type { Message } from "../../../src/core/rpc/messages.js";
import type { TestNode } from "../../../src/testing/test-node.js";
import * as bytes from "../../../src/util/bytes.js";
import { eventually } from "../../eventually.js";
import { type OldCluster, startOldCluster } from "./old-cluster.js";
import { bucketsOf, Program } from "./program.js";
import { moduleOf, RELEASES, type Release, reasonToSkip } from "./releases.js";
import { assertEqualWalks } from "./walks.js";

const release = RELEASES.at(-1) as Release;

/** How many rounds each program makes, at least, in each state of the cluster. */
const ROUNDS = 3;
/** A program repeats a call that a stopped node has left without a response. */
const LOAD_TIMEOUT_MS = 2000;

const BUCKETS = {
  ...bucketsOf("old", true, 3),
  ...bucketsOf("ours", true, 3),
  // Its keys have one replica, so no repair can hide that a node has not opened its own data.
  ...bucketsOf("single", true, 1),
  pairs: { type: "register", writes: "agreed" },
} as const;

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

async function assertAllReport({ url }: TestNode): Promise<void> {
  await eventually(
    async () => (await (await fetch(`${url}/v1/cluster/top`)).json()) as ClusterTop,
    ({ missing }) => missing.length === 0,
  );
}

async function assertOldCommandsWork({ cluster, oldCommand }: OldCluster, { id, url }: TestNode): Promise<void> {
  const at = ["--node", url, "--timeout", "20s"];
  await oldCommand("put", "notes", id, "written", ...at);
  assert.equal((await oldCommand("get", "notes", id, "--trace", ...at)).trim(), "written");
  assert.match(await oldCommand("status", "--config", cluster.file), /n1.*n2.*n3/s);
}

describe(`the release ${release.commit}`, { skip: reasonToSkip(release) ?? false }, () => {
  test("its messages are read, and written again with the same bytes", async () => {
    const old = await moduleOf<typeof codec>(release, "codec.js");
    const { Writer } = await moduleOf<typeof bytes>(release, "bytes.js");
    const { anyMessage } = await moduleOf<{ anyMessage: fc.Arbitrary<Message> }>(release, "any-message.js");
    for (const message of await fc.sample(anyMessage, { numRuns: 2000, seed: 1 })) {
      const theirs = new Writer();
      const ours = new bytes.Writer();
      old.writeMessage(theirs, message);
      codec.writeMessage(ours, codec.readMessage(new bytes.Reader(theirs.finish())));
      assert.deepEqual(ours.finish(), theirs.finish(), message.kind);
    }
  });

  test("its nodes are upgraded one by one under load, with their data and their clients", async (context) => {
    const old = await startOldCluster(context, release, { buckets: BUCKETS });
    const { cluster, nodes } = old;
    const [first, , last] = nodes as [TestNode, TestNode, TestNode];
    const ours = new Program(old.ourClient(undefined, LOAD_TIMEOUT_MS), "ours", true);
    const working = [new Program(old.oldClient(undefined, LOAD_TIMEOUT_MS), "old", true), ours];
    const single = new Program(old.oldClient(), "single", true);
    const programs = [...working, single];
    await underLoad(programs);

    for (const node of nodes) {
      // One node leaves its files as a crash does.
      await underLoad(working, () => (node.id === "n2" ? cluster.kill(node.id) : cluster.drain(node.id)));
      node.launch = undefined;
      await underLoad(working, () => cluster.start(node.id));
      if (node === first) {
        // A node that restarts knows of its peers only what they tell it now.
        await underLoad(working, () => cluster.drain(last.id).then(() => cluster.start(last.id)));
        await assertEqualWalks(node, last, ours.rounds);
      }

      for (const program of programs) await program.check();
      await single.round();
      await assertOldCommandsWork(old, node);
      await assertAllReport(node);
      await assertTransactions(nodes, `after ${node.id}`);
      await Promise.all(nodes.map(assertAllUnderstood));
    }
    context.diagnostic(programs.map(({ rounds, failures }) => `${rounds} rounds, ${failures} repeated`).join("; "));
  });
});
