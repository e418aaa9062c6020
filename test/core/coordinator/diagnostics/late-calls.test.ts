/** Which replicas a slow request has waited for, in simulated time. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { LateCalls } from "../../../../src/core/coordinator/diagnostics/late-calls.js";
import { EMPTY_CONTEXT } from "../../../../src/core/crdt/causal-context.js";
import { callFilterOf, type RequestScope } from "../../../../src/core/node/request-scope.js";
import type { Ring } from "../../../../src/core/ring/ring.js";
import { utf8 } from "../../../../src/util/bytes.js";
import { keyOf, putOf, QUORUM } from "../../agreement/transactions/transaction-cluster.js";
import { BUCKET, IndexedCluster } from "../../indexed-cluster.js";

const ALL = { ...QUORUM, level: "ALL" } as const;
const ADA = { bucket: BUCKET, key: utf8("ada") };
const BUCKETS = {
  [BUCKET]: {},
  accounts: { isAgreed: true },
  visits: { type: "counter", coalesceMs: 5 },
  timelines: { type: "row", cells: "register" },
};

/** Makes a request through n1, and returns each wait as a node and its tenths of a second. */
function waitsOf(cluster: IndexedCluster, scope: RequestScope, request: () => unknown): string[] {
  cluster.run(500);
  const sinceMs = cluster.nodeClock("n1").nowMs();
  request();
  const waits = cluster.member("n1").waitedFor(scope, sinceMs);
  return waits.map(({ node, ms, answered }) => `${node} ${Math.round(ms / 100)}${answered ? "" : " unanswered"}`);
}

test("each kind of request names the late replica, and no other", () => {
  const cluster = new IndexedCluster({ buckets: BUCKETS }).build();
  cluster.alter({ kind: "feed-on", bucket: BUCKET });
  cluster.network.distanceMs = (from) => (from === "n3" ? 100 : 0);
  const n1 = cluster.member("n1");
  const visits = { ...ADA, bucket: "visits" };
  const row = { ...ADA, bucket: "timelines" };
  const page = { ...ALL, bucket: BUCKET, after: undefined };
  const bounds = { from: undefined, to: undefined };
  const requests: [RequestScope, () => unknown][] = [
    [{ keys: [ADA] }, () => cluster.put("ada", { n: 1 }, ALL)],
    [{ keys: [ADA] }, () => cluster.read("n1", { ...ADA, ...ALL })],
    [{ keys: [{ ...ADA, key: utf8("k3") }] }, () => cluster.fill(5)],
    [
      { keys: [visits] },
      () => cluster.write("n1", { ...visits, ...ALL, op: { kind: "add", by: 1 }, context: EMPTY_CONTEXT }),
    ],
    [{ keys: [row] }, () => cluster.range("n1", { ...page, ...row, ...bounds, cellsMax: 5 })],
    [{ work: "list", bucket: BUCKET }, () => cluster.list("n1", { ...page, keysMax: 5 })],
    [{ work: "find", bucket: BUCKET }, () => cluster.page(ALL)],
    [
      { work: "changes", bucket: BUCKET },
      () => cluster.outcomeOf((done) => n1.changes({ ...page, limit: 5, waitMs: 0 }, done)),
    ],
  ];
  for (const [scope, request] of requests)
    assert.match(waitsOf(cluster, scope, request).join(), /^n3 [^,]+$/, String(request));

  const readAda = () => cluster.read("n1", { ...ADA, ...ALL });
  assert.deepEqual(waitsOf(cluster, { keys: [keyOf("eve")] }, readAda), [], "another key");
  assert.deepEqual(waitsOf(cluster, { work: "list", bucket: "visits" }, readAda), [], "another bucket");
  assert.deepEqual(
    waitsOf(cluster, { keys: [ADA] }, () => cluster.put("ada", 2)),
    [],
    "a quorum does without n3",
  );

  cluster.network.distanceMs = (from) => (from === "n1" ? 0 : 100);
  const writes = [putOf("a", "1"), putOf("b", "2")];
  const transact = () => cluster.outcomeOf((done) => n1.transact({ writes, checks: [], timeoutMs: 5000 }, done));
  assert.match(waitsOf(cluster, { keys: writes }, transact).join(), /n[23] [1-9]/);

  cluster.network.distanceMs = (from) => (from === "n2" ? 100 : 0);
  const timeOut = () => cluster.without("n3", () => cluster.read("n1", { ...ADA, ...ALL, timeoutMs: 300 }));
  assert.deepEqual(waitsOf(cluster, { keys: [ADA] }, timeOut), ["n3 3 unanswered", "n2 1"]);
});

test("calls at the same time count once, earlier ones only if they were answered, and few are kept", () => {
  const calls = new LateCalls(100);
  const storageKeys = [new Uint8Array(16)];
  const sent = (to: string, sentMs: number) => ({ to, sentMs, request: { kind: "read", storageKeys } as const });
  const waits = () =>
    calls.waits({ storageKeys, tickets: [], kinds: [], bucket: undefined }, [sent("n4", 0), sent("n5", 250)], 100, 300);
  calls.onEnded(sent("n2", 50), 150, true);
  calls.onEnded(sent("n2", 120), 200, true);
  calls.onEnded(sent("n3", 50), 250, false);
  calls.onEnded(sent("n1", 200), 219, true);
  assert.deepEqual(waits(), [
    { node: "n2", ms: 100, answered: true },
    { node: "n5", ms: 50, answered: false },
  ]);
  for (let index = 0; index < 3000; index++) calls.onEnded(sent("n6", 200), 300, true);
  assert.deepEqual(
    waits().map(({ node }) => node),
    ["n6", "n5"],
  );
});

test("the calls of a bucket that was dropped and made again are found under its stored name", () => {
  const ring = { topology: { drops: { generations: new Map([[BUCKET, { step: 7 }]]) } } } as unknown as Ring;
  assert.match(callFilterOf({ work: "list", bucket: BUCKET }, ring).bucket ?? "", /^orders.7$/);
});

test("when the usual call is late, only samples are noted, but each call that is slow by itself", () => {
  const calls = new LateCalls(100);
  const storageKeys = [new Uint8Array(16)];
  const end = (to: string, sentMs: number, nowMs: number) =>
    calls.onEnded({ to, sentMs, request: { kind: "read", storageKeys } }, nowMs, true);
  for (let index = 0; index < 3000; index++) end("n1", 270, 300);
  end("n2", 270, 300);
  end("n3", 200, 300);
  end("n4", 280, 310);
  const waits = calls.waits({ storageKeys, tickets: [], kinds: [], bucket: undefined }, [], 100, 310);
  assert.deepEqual(waits.map(({ node }) => node).sort(), ["n1", "n3", "n4"]);
});
