/** The note of a store that began on an empty disk, without a cluster. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { EmptyDisk } from "../../../src/core/replica/empty-disk.js";
import type { Loss } from "../../../src/core/replica/lost-data.js";
import { SimClock } from "../../../src/sim/clock.js";
import { SimDisk } from "../../../src/sim/disk.js";
import { SimStorage } from "../../../src/sim/storage.js";

const PARTITIONS = 1024;
const OLD_STORE = 7n;

/** Starts one process after the other on the same disk, and collects the losses that each reports. */
function starts(
  unusedPlacements: () => readonly number[] = () => [],
  others = ["n2", "n3"],
): () => {
  readonly emptyDisk: EmptyDisk;
  readonly reported: readonly Loss[];
  readonly kill: () => void;
} {
  const clock = new SimClock();
  const disk = new SimDisk();
  return () => {
    const storage = new SimStorage({ clock, disk, commitMs: 1 });
    const options = { self: "n1", placements: 1, partitions: PARTITIONS, others, actor: 8n, nowUs: 1 };
    const reported: Loss[] = [];
    const emptyDisk = new EmptyDisk(storage, {
      ...options,
      unusedPlacements,
      onLoss: (loss) => reported.push(loss),
      onReplaced() {},
    });
    const kill = () => {
      storage.release();
      clock.runUntil(clock.nowMs() + 10);
      storage.crash();
    };
    return { emptyDisk, reported, kill };
  };
}

function becomeReady(emptyDisk: EmptyDisk): void {
  for (let partition = 0; partition < PARTITIONS; partition++) emptyDisk.onReady(0, partition, 3, 3);
  emptyDisk.onReadyDurably(true);
}

test("partitions that become ready together are reported together", () => {
  const { emptyDisk, reported } = starts()();
  emptyDisk.onRemembered("n2", OLD_STORE);
  becomeReady(emptyDisk);
  assert.equal(reported.length, 1);
  assert.deepEqual(reported[0]?.all, [new Uint8Array(PARTITIONS / 8).fill(255)]);
});

test("a loss that a killed process had noted is reported by the next one", () => {
  const start = starts();
  const first = start();
  first.emptyDisk.onRemembered("n2", OLD_STORE);
  becomeReady(first.emptyDisk);
  first.kill();
  const { emptyDisk, reported } = start();
  for (const peer of ["n2", "n3"]) emptyDisk.onRemembered(peer, OLD_STORE);
  assert.equal(reported.length, 1);
});

test("a loss in an unused placement is reported only when a further peer knows of a bucket there", () => {
  let unused = [0];
  const { emptyDisk, reported } = starts(() => unused, ["n2", "n3", "n4"])();
  emptyDisk.onRemembered("n2", OLD_STORE);
  becomeReady(emptyDisk);
  assert.equal(reported.length, 0);
  unused = [];
  emptyDisk.onRemembered("n3", OLD_STORE);
  assert.equal(reported.length, 1);
});
