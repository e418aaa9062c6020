/** The table of lost data, as nodes pass it on and operators accept it. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { LostData } from "../../../src/core/replica/lost-data.js";
import { SimClock } from "../../../src/sim/clock.js";
import { SimDisk } from "../../../src/sim/disk.js";
import { SimMeter } from "../../../src/sim/meter.js";
import { SimStorage } from "../../../src/sim/storage.js";
import { MalformedBytes } from "../../../src/util/bytes.js";

function tableOf(...beganUs: readonly number[]): LostData {
  const clock = new SimClock();
  const storage = new SimStorage({ clock, disk: new SimDisk(), commitMs: 1 });
  const table = new LostData({ clock, storage, meter: new SimMeter(), log: { info() {}, warn() {} } }, 8);
  for (const us of beganUs)
    table.add({ node: "n1", beganUs: us, majority: [Uint8Array.of(3)], all: [Uint8Array.of(1)] });
  return table;
}

test("a table of a later version is ignored", () => {
  const table = tableOf(10);
  table.merge(Uint8Array.of(2, 1, 2, 3));
  assert.deepEqual(table.describe(), { nodes: ["n1"], partitions: 2, empty: 1 });
});

test("a node that was down while a loss was accepted does not bring it back, and learns that it was accepted", () => {
  const here = tableOf(10);
  const away = tableOf(10);
  here.accept(20);
  here.merge(away.encoded);
  away.merge(here.encoded);
  assert.deepEqual([here.describe().partitions, away.describe().partitions], [0, 0]);
  away.add({ node: "n2", beganUs: 30, majority: [Uint8Array.of(4)], all: [] });
  here.merge(away.encoded);
  assert.deepEqual(here.describe(), { nodes: ["n2"], partitions: 1, empty: 0 }, "a later loss counts");
});

test("to accept before any loss is known does not cover a loss that is reported later", () => {
  const table = tableOf();
  table.accept(20);
  table.add({ node: "n1", beganUs: 10, majority: [Uint8Array.of(1)], all: [] });
  assert.equal(table.describe().partitions, 1);
});

test("of a table that breaks off nothing is taken", () => {
  const here = tableOf(10);
  const other = tableOf(5, 30);
  other.accept(20);
  other.add({ node: "n3", beganUs: 40, majority: [Uint8Array.of(1)], all: [] });
  assert.throws(() => here.merge(other.encoded.subarray(0, -1)), MalformedBytes);
  here.add({ node: "n4", beganUs: 11, majority: [], all: [] });
  assert.deepEqual(here.describe().nodes, ["n1", "n4"]);
});
