/** An atomic change of 1,000 exact keys, while two of three members run the previous release. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { TestNode } from "../../../src/testing/test-node.js";
import { startOldCluster } from "../../cluster/upgrade/old-cluster.js";
import { RELEASES, type Release, reasonToSkip } from "../../cluster/upgrade/releases.js";
import { Deadline, eventually } from "../../eventually.js";
import { PATIENT } from "../../patience.js";
import { paced } from "../../patient-cluster.js";
import { RawClient } from "./harness.js";

const release = RELEASES.at(-1) as Release;

test("members of the previous release take part, and show no mixture", {
  skip: reasonToSkip(release),
}, async (context) => {
  const { cluster, nodes } = await startOldCluster(context, release, paced({ redis: "exact" }, PATIENT));
  const [upgraded, old] = nodes as [TestNode, TestNode];
  await cluster.drain(upgraded.id);
  upgraded.launch = undefined;
  await cluster.start(upgraded.id);
  const open = ({ url }: TestNode) => RawClient.to(Number(new URL(url).port));
  const [writer, reader] = [await open(upgraded), await open(old)];
  await eventually(async () => (await writer.ask("MSET a 1 b 1")) === "+OK");

  const keys = Array.from({ length: 1000 }, (_, index) => `k${index}`);
  let reply: unknown;
  void writer.ask(["MSET", ...keys.flatMap((key) => [key, "new"])]).then((given) => {
    reply = given;
  });
  for (const deadline = new Deadline(); reply === undefined; deadline.check()) {
    await reader.expect(["MGET k0 k500 k999", /^(|new),\1,\1$/]);
  }
  assert.equal(reply, "+OK");
  await reader.expect([["EXISTS", ...keys], 1000]);
});
