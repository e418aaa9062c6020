/** The timeout of Redis' atomic changes, in a simulated cluster whose replicas are far apart. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { TransactOutcome } from "../../../src/core/agreement/transactions/transaction-api.js";
import { DEFAULT_HEDGE } from "../../../src/core/config/cluster.js";
import { DEFAULT_LIMITS } from "../../../src/core/config/limits.js";
import type { Put } from "../../../src/core/crdt/operation.js";
import { ATOMIC_KEYS_MAX, atomicTimeoutMs } from "../../../src/server/redis/node-requests.js";
import { IndexedCluster, putOf } from "../../core/indexed-cluster.js";

test("a change of more than 100 keys commits, and can be read, where a round trip takes a quarter of the timeout", () => {
  const cluster = new IndexedCluster({}, { isAgreed: true });
  cluster.network.distanceMs = (from, to) => (from === to ? 0 : DEFAULT_LIMITS.requestDeadlineMs / 8);
  cluster.run(10_000);

  for (const count of [101, 202]) {
    const puts = Array.from({ length: count }, (_, n) => putOf(`${count}/${n}`, n));
    const writes = puts.map(({ bucket, key, op }) => ({ bucket, key, op: op as Put }));
    const request = { writes, checks: [], keysMax: ATOMIC_KEYS_MAX, timeoutMs: atomicTimeoutMs(DEFAULT_LIMITS, count) };
    const outcome = cluster.outcomeOf<TransactOutcome>((done) => cluster.member("n1").transact(request, done));
    assert.ok(outcome.ok, `${count} keys`);

    const { bucket, key } = writes[count - 1] as (typeof writes)[number];
    const timeoutMs = DEFAULT_LIMITS.requestDeadlineMs;
    const read = { bucket, key, level: "QUORUM", timeoutMs, hedge: DEFAULT_HEDGE, readRepair: true } as const;
    assert.ok(cluster.read("n1", read).ok, `the read after ${count} keys`);
  }
});
