/** A node whose cluster file lacks a bucket takes none of its rows, however they come, until it knows the bucket. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { DEFAULT_HEDGE } from "../../src/core/config/cluster.js";
import { EMPTY_CONTEXT } from "../../src/core/crdt/causal-context.js";
import { PeerSettings } from "../../src/core/membership/peer-settings.js";
import { sharedSettingsOf } from "../../src/core/membership/shared-settings.js";
import { SimCluster } from "../../src/sim/sim-cluster.js";
import { utf8 } from "../../src/util/bytes.js";

const request = (bucket: string) =>
  ({ bucket, key: utf8("ada"), level: "QUORUM", timeoutMs: 1000, hedge: DEFAULT_HEDGE, readRepair: true }) as const;
const write = (bucket: string) => {
  const op = { kind: "put", contentType: "", value: utf8("book"), expiresAtMs: undefined } as const;
  return { ...request(bucket), op, context: EMPTY_CONTEXT };
};

test("rows of a bucket that a node does not know wait at the others", () => {
  const log = { info() {}, warn() {} };
  let known: PeerSettings | undefined;
  const cluster: SimCluster = new SimCluster({
    seed: "unknown bucket",
    nodes: 3,
    types: ["siblings"],
    peerSettings: (node) => (node === "n3" ? known : undefined),
  });
  const all = sharedSettingsOf(cluster.config);
  known = new PeerSettings("n3", { ...all, buckets: new Map() }, log, () => {});
  known.learn("n1", all);
  cluster.startAll();
  // As if n1 had not heard yet that n3 lacks the bucket.
  assert.ok(cluster.write("n1", write("siblings")).ok);
  cluster.run(20_000);
  assert.equal(cluster.member("n3").describe().rows, 0);
  for (const outcome of [cluster.write("n3", write("siblings")), cluster.read("n3", request("siblings"))]) {
    assert.equal(outcome.ok ? "ok" : outcome.failure.kind, "unavailable");
    assert.match(outcome.ok ? "" : outcome.failure.detail, /^n3 does not know the bucket siblings yet/);
  }
  assert.ok(cluster.write("n3", write("users")).ok);

  // n1 has set its file back: the same as a bucket that all know.
  known.learn("n1", { ...all, buckets: new Map() });
  cluster.run(20_000);
  assert.equal(cluster.member("n3").describe().rows, 2);
});
