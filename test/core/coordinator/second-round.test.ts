/** A write that a higher stamp has superseded is stamped again, and sent in a second round. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { EMPTY_CONTEXT, highestTimeUs } from "../../../src/core/crdt/causal-context.js";
import { utf8 } from "../../../src/util/bytes.js";
import { BUCKET, FeedCluster, put } from "../feed/feed-cluster.js";

const WRITE = { bucket: BUCKET, key: utf8("ada"), op: put("1"), context: EMPTY_CONTEXT, timeoutMs: 2000 };

/** The owners have a stamp from a clock that is ahead. `stranger` is no owner, so it has not seen that stamp. */
function withStampAhead() {
  const cluster = new FeedCluster({ nodes: 4, bucket: {}, limits: { clockSkewMsMax: 5000, writeAgeMsMax: 60_000 } });
  const first = cluster.write("n1", { ...WRITE, level: "ALL" });
  assert.ok(first.ok);
  const owners = first.replicas.map(({ node }) => node) as [string, string, string];
  cluster.nodeClock(owners[0]).jump(2000);
  const ahead = cluster.write(owners[0], { ...WRITE, level: "ALL" });
  assert.ok(ahead.ok);
  const stranger = cluster.ids.find((id) => !owners.includes(id)) as string;
  return { cluster, owners, stranger, aheadUs: highestTimeUs(ahead.context) };
}

test("a superseded write is acknowledged with a stamp above the one that superseded it", () => {
  const { cluster, stranger, aheadUs } = withStampAhead();
  const outcome = cluster.write(stranger, { ...WRITE, level: "QUORUM" });
  assert.ok(outcome.ok && highestTimeUs(outcome.context) > aheadUs);
});

test("a late answer to the first round does not count for the second", () => {
  const { cluster, owners, stranger } = withStampAhead();
  const [reached, , late] = owners;
  const asked = new Set<string>();
  cluster.loses = (message, to) => {
    if (message.kind !== "merge") return false;
    const isSecond = asked.has(to);
    asked.add(to);
    return isSecond && to !== reached;
  };
  cluster.network.pause(late);
  cluster.clock.after(100, () => cluster.network.resume(late));
  const outcome = cluster.write(stranger, { ...WRITE, level: "QUORUM" });
  assert.ok(!outcome.ok);
  assert.deepEqual([outcome.failure.kind, outcome.failure.received], ["timeout", 1]);
});
