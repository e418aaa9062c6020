/** Reads of an agreed key that meet a change which is not decided. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { DEFAULT_HEDGE } from "../../../src/core/config/cluster.js";
import { EMPTY_CONTEXT } from "../../../src/core/crdt/causal-context.js";
import { AGREED_BUCKET } from "../../../src/sim/cells.js";
import { textOf, utf8 } from "../../../src/util/bytes.js";
import { FeedCluster, put } from "../feed/feed-cluster.js";

const KEY = { bucket: AGREED_BUCKET, key: utf8("ada"), level: "QUORUM", timeoutMs: 2000 } as const;

test("a value that only one owner had accepted stays once a read has returned it", () => {
  const cluster = new FeedCluster({ types: [AGREED_BUCKET], bucket: {}, partitions: 1 });
  const [first, second] = cluster.member("n1").ring.replicasOf(0, 0) as [string, string];
  const read = (at: string) => {
    const outcome = cluster.read(at, { ...KEY, hedge: DEFAULT_HEDGE, readRepair: true });
    assert.ok(outcome.ok);
    return outcome.view.contents.map(({ value }) => textOf(value)).join();
  };
  assert.ok(cluster.write(first, { ...KEY, op: put("old"), context: EMPTY_CONTEXT }).ok);
  cluster.loses = ({ kind }, to) => (kind === "accept" || kind === "propose") && to !== first;
  assert.ok(!cluster.write(first, { ...KEY, op: put("new"), context: EMPTY_CONTEXT, timeoutMs: 100 }).ok);
  cluster.run(200);
  cluster.loses = undefined;
  assert.equal(read(first), "new");
  cluster.crash(first);
  cluster.run(3000);
  assert.equal(read(second), "new");
});
