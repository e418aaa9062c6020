/** A peer that fails several times in a row gets no requests for a while, and counts as down. */

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { DEFAULT_HEDGE } from "../../../src/core/config/cluster.js";
import { DEFAULT_LIMITS } from "../../../src/core/config/limits.js";
import { CircuitBreaker, refusalText, withCircuitBreaker } from "../../../src/core/coordinator/circuit-breaker.js";
import type { WriteOutcome } from "../../../src/core/coordinator/requests.js";
import { EMPTY_CONTEXT } from "../../../src/core/crdt/causal-context.js";
import type { Reply, Request } from "../../../src/core/rpc/messages.js";
import { SimClock } from "../../../src/sim/clock.js";
import { SimMeter } from "../../../src/sim/meter.js";
import { SimRandom } from "../../../src/sim/random.js";
import { SimCluster } from "../../../src/sim/sim-cluster.js";
import { utf8 } from "../../../src/util/bytes.js";

const LIMITS = { breakerOpenMs: 100, breakerOpenMsMax: 300 };

function failed(breaker: CircuitBreaker, nowMs: number, times: number): boolean[] {
  return Array.from({ length: times }, () => breaker.onFailed("n2", "write", nowMs, nowMs));
}

describe("a breaker", () => {
  test("opens at the tenth failure in a row, and an answer in between resets the count", () => {
    const breaker = new CircuitBreaker(LIMITS, new SimRandom(1));
    assert.ok(!failed(breaker, 0, 9).includes(true));
    assert.equal(breaker.onResponded("n2", "write", 0), false, "it was not open");
    assert.ok(!failed(breaker, 0, 9).includes(true));
    assert.deepEqual(failed(breaker, 0, 2), [true, false]);
    assert.ok(breaker.isOpen("n2", 69));
    assert.ok(!breaker.isOpen("n2", 130));
    assert.ok(!breaker.isOpen("n3", 0));
  });

  test("is half open after its time: one failure opens it for longer, up to a bound, and one answer closes it", () => {
    const breaker = new CircuitBreaker(LIMITS, new SimRandom(1));
    failed(breaker, 0, 10);
    let nowMs = 0;
    for (const [least, most] of [
      [140, 260],
      [210, 390],
      [210, 390],
    ] as const) {
      nowMs += 1000;
      assert.ok(!breaker.isOpen("n2", nowMs));
      assert.ok(breaker.onFailed("n2", "write", nowMs, nowMs));
      assert.ok(breaker.isOpen("n2", nowMs + least - 1) && !breaker.isOpen("n2", nowMs + most));
    }
    assert.equal(breaker.onResponded("n2", "write", nowMs), true);
    assert.ok(!failed(breaker, nowMs, 9).includes(true));
  });

  test("is not opened by the timeout of a request that is older than the peer's last answer", () => {
    const breaker = new CircuitBreaker(LIMITS, new SimRandom(1));
    const silent = (askedMs: number, times: number) =>
      Array.from({ length: times }, () => breaker.onFailed("n2", "write", askedMs, 5000));
    breaker.onResponded("n2", "write", 4000);
    assert.ok(!silent(3999, 100).includes(true), "it died, came back and answered since");
    assert.ok(silent(4000, 10).includes(true), "it answered nothing that it was asked since");
    assert.ok(!breaker.isOpen("n2", 5200));
    assert.equal(breaker.onFailed("n2", "write", 4999, 5200), false, "sent before the circuit opened, failed after it");
    assert.ok(breaker.onFailed("n2", "write", 5200, 5450));
  });

  test("is half open as soon as the peer is up again, whatever it did not answer before", () => {
    const breaker = new CircuitBreaker(LIMITS, new SimRandom(1));
    failed(breaker, 0, 10);
    assert.ok(breaker.isOpen("n2", 50));
    breaker.onUp("n2", 50);
    assert.ok(!breaker.isOpen("n2", 50));
    assert.equal(breaker.onFailed("n2", "write", 49, 60), false, "sent before it was up");
    assert.equal(breaker.onResponded("n2", "write", 61), true);
    breaker.onUp("n3", 70);
    assert.ok(!breaker.isOpen("n3", 70));
  });

  test("is opened by writes without an answer even if every read is answered, and a read does not close it", () => {
    const breaker = new CircuitBreaker(LIMITS, new SimRandom(1));
    const openings = Array.from({ length: 10 }, (_, time) => {
      breaker.onResponded("n2", "read", 2000 * time + 1999);
      return breaker.onFailed("n2", "write", 2000 * time, 2000 * (time + 1));
    });
    assert.equal(openings.indexOf(true), 9);
    assert.ok(breaker.isOpen("n2", 20_000));
    assert.equal(breaker.onResponded("n2", "read", 20_001), false);
    assert.ok(breaker.isOpen("n2", 20_001));
  });

  test("opens for different times at different nodes", () => {
    const ends = Array.from({ length: 20 }, (_, seed) => {
      const breaker = new CircuitBreaker(LIMITS, new SimRandom(seed));
      failed(breaker, 0, 10);
      return Array.from({ length: 131 }, (_, ms) => ms).find((ms) => !breaker.isOpen("n2", ms));
    });
    assert.ok(new Set(ends).size > 5);
  });
});

describe("calls through a breaker", () => {
  const REPLIES: Partial<Record<Request["kind"], Reply>> = { read: { kind: "read-reply", responses: [] } };
  const WRITES: readonly Request[] = [
    { kind: "merge", cause: "write", entries: [] },
    { kind: "update", changes: [] },
    { kind: "keep-hint", target: "n3", entries: [] },
  ];

  const host = {
    self: "n1",
    clock: new SimClock().nodeClock(),
    meter: new SimMeter(),
    limits: DEFAULT_LIMITS,
    later: (step: () => void) => step(),
  };

  test("count reads and writes apart, for every kind of write", () => {
    for (const write of WRITES) {
      const breaker = new CircuitBreaker(LIMITS, new SimRandom(1));
      const asked: string[] = [];
      const call = withCircuitBreaker(host, breaker, (_to, request, _timeoutMs, onReply) => {
        asked.push(request.kind);
        onReply(REPLIES[request.kind] as never);
        return () => {};
      });
      for (let round = 0; round < 10; round++) {
        call("n2", write, DEFAULT_LIMITS.breakerPatienceMs, () => {});
        call("n2", { kind: "read", storageKeys: [] }, DEFAULT_LIMITS.breakerPatienceMs, () => {});
      }
      assert.ok(breaker.isOpen("n2", host.clock.nowMs()), write.kind);
      assert.equal(asked.length, 19, "the read after the last of them is not asked");
    }
  });

  test("take no reply for a sign of a working disk unless it has needed the disk", () => {
    const storageKey = utf8("key");
    const agreed = { kind: "agreement-reply", responses: [{ status: "ok" }] };
    const withoutDisk: readonly [Request, unknown][] = [
      [{ kind: "prepare", records: [{ storageKey, ballot: undefined }] }, agreed],
      [{ kind: "prepare", records: [{ storageKey, ballot: { timeUs: 1, actor: 1n } }] }, agreed],
      [
        { kind: "accept", proposals: [] },
        { kind: "agreement-reply", responses: [{ status: "behind" }] },
      ],
      [
        { kind: "update", changes: [] },
        { kind: "update-reply", results: [{ status: "absent" }] },
      ],
    ];
    for (const [quick, reply] of withoutDisk) {
      const breaker = new CircuitBreaker(LIMITS, new SimRandom(1));
      const call = withCircuitBreaker(host, breaker, (_to, request, _timeoutMs, onReply) => {
        onReply((request === quick ? reply : undefined) as never);
        return () => {};
      });
      for (let round = 0; round < 10; round++) {
        call("n2", quick, 1000, () => {});
        call("n2", { kind: "merge", cause: "write", entries: [] }, 1000, () => {});
      }
      let said = "";
      call("n2", quick, 1000, (refusal) => {
        if (refusal?.kind === "refused") said = refusalText(refusal);
      });
      assert.match(said, /^is skipped/, quick.kind);
    }
  });

  test("still go to a peer that refuses reads, because it refuses them to take writes", () => {
    const breaker = new CircuitBreaker(LIMITS, new SimRandom(1));
    const call = withCircuitBreaker(host, breaker, (_to, _request, _timeoutMs, onReply) => {
      onReply({ kind: "refused", reason: "overloaded" });
      return () => {};
    });
    for (let round = 0; round < 20; round++) call("n2", { kind: "read", storageKeys: [] }, 1000, () => {});
    assert.ok(!breaker.isOpen("n2", host.clock.nowMs()));
    for (let round = 0; round < 10; round++) call("n2", { kind: "update", changes: [] }, 1000, () => {});
    assert.ok(breaker.isOpen("n2", host.clock.nowMs()));
  });
});

describe("an owner that answers pings and refuses everything else", () => {
  function put(cluster: SimCluster, level: "QUORUM" | "ALL"): WriteOutcome {
    const op = { kind: "put", contentType: "text/plain", value: utf8("x"), expiresAtMs: undefined } as const;
    const write = { bucket: "b", key: utf8("ada"), op, context: EMPTY_CONTEXT, level, timeoutMs: 300 } as const;
    return cluster.write("n1", write);
  }

  /** It sleeps most of the time, but never so long that it seems down: requests have expired when it reads them. */
  function makeBusy(cluster: SimCluster): void {
    for (let beat = 0; beat < 4; beat++) {
      cluster.network.pause("n2");
      cluster.nodeClock("n2").pause();
      cluster.run(300);
      cluster.network.resume("n2");
      cluster.nodeClock("n2").resume();
      cluster.run(0.01);
    }
  }

  test("gets no more requests, so that ALL fails at once, and gets them again when it has recovered", () => {
    const cluster = new SimCluster({ seed: "breaker", limits: { shedLagMs: 1 } });
    cluster.startAll();
    const openings = () => cluster.meter("n1").sum("murmur_breaker_openings_total", { peer: "n2" });
    for (let round = 0; round < 20 && openings() === 0; round++) {
      makeBusy(cluster);
      put(cluster, "QUORUM");
    }
    assert.ok(openings() > 0, "it was refused ten times in a row");
    assert.ok(cluster.member("n1").opinionOf("n2").alive, "membership sees nothing of it");
    const refused = put(cluster, "ALL");
    assert.equal(refused.ok ? "" : refused.failure.kind, "unavailable");
    assert.ok(put(cluster, "QUORUM").ok, "the others are enough");
    const read = { bucket: "b", key: utf8("ada"), timeoutMs: 300, hedge: DEFAULT_HEDGE, readRepair: true };
    assert.equal(cluster.read("n1", { ...read, level: "ALL" }).ok, false);
    cluster.run(6000);
    assert.ok(put(cluster, "ALL").ok);
    assert.equal(cluster.meter("n1").value("murmur_breaker_open", { peer: "n2" }), 0);
  });
});
