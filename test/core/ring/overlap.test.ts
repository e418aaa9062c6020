/** The level that overlaps the writes of a bucket. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { ALL_WRITES, overlappingLevel } from "../../../src/core/ring/overlap.js";

const MEMBERS = ["us", "eu", "ap"].map((datacenter) => ({ datacenter }));
const TWO = { us: 3, eu: 3 };

test("own work needs its datacenter alone where writes do, and the whole bucket a majority in each", () => {
  const cases = [
    // The levels are those of work in us, of work in ap, and of the whole bucket.
    [TWO, "LOCAL_QUORUM", "LOCAL_QUORUM QUORUM EACH_QUORUM"],
    [TWO, "local_quorum", "LOCAL_QUORUM QUORUM EACH_QUORUM"],
    [TWO, "LOCAL_ONE", "LOCAL_QUORUM QUORUM ALL"],
    [TWO, "QUORUM", "QUORUM QUORUM QUORUM"],
    [TWO, "EACH_QUORUM", "QUORUM QUORUM QUORUM"],
    [TWO, "THREE", "QUORUM QUORUM QUORUM"],
    [TWO, 2, "QUORUM QUORUM ALL"],
    [TWO, "ANY", "QUORUM QUORUM ALL"],
    [{ us: 3 }, "LOCAL_QUORUM", "QUORUM QUORUM QUORUM"],
    [{ us: 3, eu: 0 }, "LOCAL_QUORUM", "QUORUM QUORUM QUORUM"],
    [3, "LOCAL_QUORUM", "LOCAL_QUORUM LOCAL_QUORUM EACH_QUORUM"],
    [1, "LOCAL_QUORUM", "QUORUM QUORUM QUORUM"],
  ] as const;
  for (const [replication, level, expected] of cases) {
    const levelsOf = (isAgreed: boolean) =>
      ([{ datacenter: "us" }, { datacenter: "ap" }, ALL_WRITES] as const)
        .map((work) => overlappingLevel({ replication, level, isAgreed }, MEMBERS, work))
        .join(" ");
    assert.equal(levelsOf(false), expected, `${JSON.stringify(replication)} ${level}`);
    assert.equal(levelsOf(true), "QUORUM QUORUM QUORUM");
  }
});

test("work without a datacenter, or in a cluster of one, is not local", () => {
  const bucket = { replication: 3, level: "LOCAL_QUORUM", isAgreed: false };
  assert.equal(overlappingLevel(bucket, MEMBERS, { datacenter: undefined }), "QUORUM");
  assert.equal(overlappingLevel(bucket, [{ datacenter: "us" }], { datacenter: "us" }), "QUORUM");
  assert.equal(overlappingLevel(bucket, [{ datacenter: "us" }], ALL_WRITES), "QUORUM");
});
