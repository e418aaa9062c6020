/** A rolling upgrade from the previous release: its nodes work beside ours, and its client and its CLI go on. */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import * as fc from "fast-check";
import type { ClusterTop } from "../../../src/api/reports/survey-reports.js";
import * as codec from "../../../src/core/rpc/codec.js";
import type { Message } from "../../../src/core/rpc/messages.js";
import type { TestNode } from "../../../src/testing/test-node.js";
import * as bytes from "../../../src/util/bytes.js";
import { eventually } from "../../eventually.js";
import type { Door } from "./features/door.js";
import { forgottenFeatures } from "./features/forgotten.js";
import { UsedCluster } from "./features/used-cluster.js";
import type { OldCluster } from "./old-cluster.js";
import { bucketsOf, Program } from "./program.js";
import { moduleOf, RELEASES, type Release, reasonToSkip } from "./releases.js";
import { assertEqualWalks } from "./walks.js";

const release = RELEASES.at(-1) as Release;

/** How many rounds each program makes, at least, in each state of the cluster. */
const ROUNDS = 3;
/** A program repeats a call that a stopped node has left without a response. */
const LOAD_TIMEOUT_MS = 2000;

/** The last release exchanges these messages only with the release before it. */
const NEVER_SENT: readonly string[] = ["clock-check", "clock-check-reply"];

const BUCKETS = {
  ...bucketsOf("old", release, 3),
  ...bucketsOf("ours", release, 3),
  // Its keys have one replica, so no repair can hide that a node has not opened its own data.
  ...bucketsOf("single", release, 1),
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

async function assertAllReport(door: Door): Promise<void> {
  await eventually(
    async () => (await (await door.fetch("/v1/cluster/top")).json()) as ClusterTop,
    ({ missing }) => missing.length === 0,
  );
}

/** The features run the earlier CLI in this process, and an operator runs it as a program with the cluster file. */
async function assertOldCommandsWork({ cluster, oldCommand }: OldCluster, { id, url }: TestNode): Promise<void> {
  const at = ["--node", url, "--timeout", "20s"];
  await oldCommand("put", "notes", id, "written", ...at);
  assert.equal((await oldCommand("get", "notes", id, "--trace", ...at)).trim(), "written");
  assert.match(await oldCommand("info", "--config", cluster.file), /n1.*n2.*n3/s);
}

describe(`the release ${release.commit}`, { skip: reasonToSkip(release) ?? false }, () => {
  test("its messages are read, and written again with the same bytes", async () => {
    const old = await moduleOf<typeof codec>(release, "codec.js");
    const { Writer } = await moduleOf<typeof bytes>(release, "bytes.js");
    const { anyMessage } = await moduleOf<{ anyMessage: fc.Arbitrary<Message> }>(release, "any-message.js");
    for (const message of await fc.sample(anyMessage, { numRuns: 2000, seed: 1 })) {
      if (NEVER_SENT.includes(message.kind)) continue;
      const theirs = new Writer();
      const ours = new bytes.Writer();
      old.writeMessage(theirs, message);
      codec.writeMessage(ours, codec.readMessage(new bytes.Reader(theirs.finish())));
      assert.deepEqual(ours.finish(), theirs.finish(), message.kind);
    }
  });

  test("its nodes are upgraded one by one under load, after they have used every feature", async (context) => {
    const used = await UsedCluster.start(context, release, BUCKETS);
    const { old, nodes } = used;
    const { cluster } = old;
    const [first, , last] = nodes;
    await used.useEverything(release);
    assert.deepEqual(await forgottenFeatures(used), [], "use them in features/, or excuse them in forgotten.ts");
    const ours = new Program(old.ourClient(undefined, LOAD_TIMEOUT_MS), "ours", release);
    const working = [new Program(old.oldClient(undefined, LOAD_TIMEOUT_MS), "old", release), ours];
    const single = new Program(old.oldClient(), "single", release);
    const programs = [...working, single];
    await underLoad(programs);

    for (const node of nodes) {
      // One node leaves its files as a crash does.
      await underLoad(working, () => (node.id === "n2" ? cluster.kill(node.id) : cluster.drain(node.id)));
      await underLoad(working, () => old.startAs("ours", [node]));
      if (node === last) await used.useFeatures([node, release]);
      else {
        const [ofNew, ofOld] = node === first ? ([release, "ours"] as const) : (["ours", release] as const);
        await used.useFeatures([node, ofNew], [last, ofOld]);
        // An old node that restarts meets upgraded peers with new data, and knows of them only what they tell it now.
        await underLoad(working, () => cluster.drain(last.id).then(() => old.startAs(release, [last])));
      }
      if (node === first) await assertEqualWalks(node, last, ours.rounds, used.token);

      await used.check();
      for (const program of programs) await program.check();
      await single.round();
      await assertOldCommandsWork(old, node);
      await assertAllReport(await used.doorAt(node, "ours"));
    }
    context.diagnostic(programs.map(({ rounds, failures }) => `${rounds} rounds, ${failures} repeated`).join("; "));
  });
});
