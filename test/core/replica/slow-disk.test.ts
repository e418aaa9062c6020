/** Simulated nodes whose disks are slow for some keys. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { DEFAULT_HEDGE } from "../../../src/core/config/cluster.js";
import type { Level, Limits } from "../../../src/core/config/limits.js";
import { EMPTY_CONTEXT } from "../../../src/core/crdt/causal-context.js";
import { SimCluster } from "../../../src/sim/sim-cluster.js";
import { utf8 } from "../../../src/util/bytes.js";

const DISK_MS = 300;

/** `ended` gets the key of each request that has ended, with its value or its failure. */
function slowForColdKeys(limits: Partial<Limits> = {}) {
  const cluster = new SimCluster({ seed: "slow disk", limits });
  cluster.startAll();
  const ended: string[] = [];
  const put = (key: string, level: Level = "ALL", value = utf8("v")) => {
    const op = { kind: "put", contentType: "", value, expiresAtMs: undefined } as const;
    const request = { bucket: "b", key: utf8(key), op, context: EMPTY_CONTEXT, level, timeoutMs: 1000 };
    cluster.member("n1").write(request, (outcome) => ended.push(`${key} ${outcome.ok || outcome.failure.kind}`));
  };
  const get = (key: string, level: Level) => {
    const request = { bucket: "b", key: utf8(key), level, timeoutMs: 1000, hedge: DEFAULT_HEDGE, readRepair: true };
    cluster.member("n1").read(request, (outcome) => {
      ended.push(`${key} ${outcome.ok ? outcome.view.contents.length : outcome.failure.kind}`);
    });
  };
  for (const key of ["hot", "cold"]) put(key);
  cluster.run(1000);
  ended.length = 0;
  for (const id of cluster.ids) {
    cluster.storage(id).readMs = (key) => (Buffer.from(key).includes("cold") ? DISK_MS : undefined);
  }
  return { cluster, ended, put, get };
}

test("only requests for keys that are not cached wait for a slow disk, and they wait side by side", () => {
  const { cluster, ended, put, get } = slowForColdKeys();
  get("cold", "ONE");
  get("cold 2", "QUORUM");
  put("cold 3");
  get("hot", "ALL");
  put("hot 2");
  cluster.run(DISK_MS - 1);
  assert.deepEqual(ended.splice(0).sort(), ["hot 1", "hot 2 true"]);
  cluster.run(100);
  assert.deepEqual(ended.sort(), ["cold 1", "cold 2 0", "cold 3 true"]);
});

test("when the writes that wait for the disk are too large together, further ones are refused", () => {
  const { cluster, ended, put } = slowForColdKeys({ pendingCommitBytesMax: 1500 });
  for (const key of ["cold 1", "cold 2", "cold 3"]) {
    put(key, "ALL", new Uint8Array(1000));
    cluster.run(50);
  }
  assert.deepEqual(ended.splice(0), ["cold 3 failed"]);
  cluster.run(3 * DISK_MS);
  put("cold 4", "ALL", new Uint8Array(1000));
  cluster.run(DISK_MS + 100);
  assert.deepEqual(ended, ["cold 1 true", "cold 2 true", "cold 4 true"]);
});

test("when too many rows are waited for, further ones are refused, and cached keys are still served", () => {
  const { cluster, ended, get } = slowForColdKeys({ diskReadsPendingMax: 1 });
  get("cold", "ALL");
  cluster.run(50);
  for (const key of ["cold 2", "hot"]) get(key, "ALL");
  cluster.run(DISK_MS + 100);
  assert.deepEqual(ended.sort(), ["cold 1", "cold 2 overloaded", "hot 1"]);
  get("cold 2", "ALL");
  cluster.run(DISK_MS + 100);
  assert.equal(ended.at(-1), "cold 2 0");
});
