import assert from "node:assert/strict";
import { test } from "node:test";
import { DEFAULT_HEDGE } from "../../../src/core/config/cluster.js";
import type { Level } from "../../../src/core/config/limits.js";
import { DEFAULT_LIMITS } from "../../../src/core/config/limits.js";
import { EMPTY_CONTEXT } from "../../../src/core/crdt/causal-context.js";
import { register } from "../../../src/core/crdt/register.js";
import type { AnyLattice } from "../../../src/core/crdt/registry.js";
import { EntryAges, ResponseAges } from "../../../src/core/replica/entry-age.js";
import { SimMeter } from "../../../src/sim/meter.js";
import { SimCluster } from "../../../src/sim/sim-cluster.js";
import { CALM } from "../../../src/sim/transport.js";
import { utf8 } from "../../../src/util/bytes.js";

const LIMITS = { writeAgeMsMax: 1000, clockSkewMsMax: 100 } as const;
const NOW_MS = 1_800_000_000_000;

function entryAgesAt(correctionMs: number): EntryAges {
  const limits = { ...DEFAULT_LIMITS, ...LIMITS };
  const nowMs = () => NOW_MS;
  return new EntryAges({
    meter: new SimMeter(),
    limits,
    nowMs,
    correctionMs: () => correctionMs,
    isJumpUnconfirmed: () => false,
  });
}

const createdUs = (ageMs: number) => (NOW_MS - ageMs) * 1000;

test("an entry is refused if it is too old, or further in the future than any trusted clock", () => {
  const entryAges = entryAgesAt(0);
  const refused = [1001, 1000, 0, -200, -201].map((ageMs) => entryAges.refuses(createdUs(ageMs)));
  assert.deepEqual(refused, [true, false, false, false, true]);
});

test("a node whose clock is off judges entries by its peers' clocks", () => {
  const entryAges = entryAgesAt(-3_600_000);
  assert.equal(entryAges.refuses(createdUs(3_600_000)), false);
  assert.equal(entryAges.refuses(createdUs(0)), true);
});

test("a state that only a rebuilding replica has is as old as its stamp, and refused if that is too old", () => {
  const stateAt = (ageMs: number) =>
    register.mutate(undefined, {
      op: { kind: "delete" },
      context: EMPTY_CONTEXT,
      stamp: { timeUs: createdUs(ageMs), actor: 1n },
    });
  const replyAges = new ResponseAges(entryAgesAt(0), register as AnyLattice);
  assert.ok(replyAges.admits(stateAt(5000), true));
  assert.equal(replyAges.oldestUs, createdUs(0));
  assert.ok(!replyAges.admits(stateAt(5000), false));
  assert.ok(replyAges.admits(stateAt(700), false));
  assert.ok(replyAges.admits(stateAt(300), false));
  assert.equal(replyAges.oldestUs, createdUs(700));
});

function put(cluster: SimCluster, at: string, level: Level) {
  const op = { kind: "put", contentType: "", value: utf8("x"), expiresAtMs: undefined } as const;
  return cluster.write(at, { bucket: "b", key: utf8("k"), op, context: EMPTY_CONTEXT, level, timeoutMs: 1000 });
}

test("a write that was on its way for too long is refused by every replica", () => {
  const cluster = new SimCluster({ seed: "stale", nodes: 4, replication: 1, partitions: 1, limits: LIMITS });
  cluster.startAll();
  const owner = cluster.layout.owners[0]?.[0]?.[0] as string;
  const far = cluster.ids.find((id) => id !== owner) as string;
  cluster.network.weather = { ...CALM, delayMsMin: 1500, delayMsMax: 1500 };
  const outcome = put(cluster, far, "ONE");
  assert.ok(!outcome.ok && outcome.failure.kind === "timeout");
  cluster.network.weather = CALM;
  cluster.run(3000);
  assert.ok(cluster.meter(owner).value("murmur_stale_entries_total") > 0);
  const request = {
    bucket: "b",
    key: utf8("k"),
    level: "ONE",
    timeoutMs: 1000,
    hedge: DEFAULT_HEDGE,
    readRepair: true,
  } as const;
  const seen = cluster.read(owner, request);
  assert.ok(seen.ok && seen.view.contents.length === 0);
});

test("a replica whose clock is off by hours still accepts new entries", () => {
  for (const offsetMs of [-4 * 3_600_000, 4 * 3_600_000]) {
    const cluster = new SimCluster({ seed: "far off" });
    cluster.start("n3", offsetMs);
    cluster.startAll();
    assert.ok(put(cluster, "n1", "ALL").ok);
  }
});

test("whatever clocks its peers claim, a node's time fits into a message", () => {
  for (const correctionMs of [Number.NEGATIVE_INFINITY, -1e15, 1e15, Number.POSITIVE_INFINITY]) {
    const nowUs = entryAgesAt(correctionMs).nowUs();
    assert.ok(Number.isSafeInteger(nowUs) && nowUs >= 0, `${nowUs} after a correction of ${correctionMs} ms`);
  }
});
