/** What a node knows of the versions of members that are down, also after its own restart. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { ClusterVersion, PREVIOUS_VERSION, VERSION } from "../../../src/core/membership/cluster-version.js";
import { hasNote, newDataNoteIn } from "../../../src/core/replica/store-notes.js";
import { MemberVersions } from "../../../src/machine/transport/member-versions.js";
import { SimClock } from "../../../src/sim/clock.js";
import { SimDisk } from "../../../src/sim/disk.js";
import { SimStorage } from "../../../src/sim/storage.js";

class Member {
  private readonly time = new SimClock();
  readonly storage = new SimStorage({ clock: this.time, disk: new SimDisk(false), commitMs: 1 });
  versions = new MemberVersions(this.storage, 8);

  restart(format = 8): this {
    this.time.runUntil(this.time.nowMs() + 10);
    this.versions = new MemberVersions(this.storage, format);
    return this;
  }

  meet(version: number): this {
    this.versions.learn([], [["x", version]]);
    return this;
  }

  hear(other: Member): this {
    this.versions.learn(other.versions.upgrades, []);
    return this;
  }

  get isUpgraded(): boolean {
    return this.versions.isUpgraded("x");
  }
}

test("the last version that a member has told outlasts a restart, also if it has gone back", () => {
  const node = new Member();
  assert.equal(node.isUpgraded, false);
  const told = [PREVIOUS_VERSION, VERSION, PREVIOUS_VERSION, VERSION + 1];
  assert.deepEqual(
    told.map((version) => node.meet(version).restart().isUpgraded),
    [false, true, false, true],
  );
});

test("the later news of a member wins, whichever node tells it", () => {
  const [early, late] = [new Member().meet(VERSION), new Member()];
  assert.equal(late.hear(early).isUpgraded, true);
  late.meet(PREVIOUS_VERSION);
  assert.deepEqual([late.hear(early).isUpgraded, early.hear(late).isUpgraded], [false, false]);
  late.meet(VERSION);
  assert.deepEqual([late.hear(early).isUpgraded, early.hear(late).isUpgraded], [true, true]);
  assert.equal(new Member().meet(VERSION).hear(new Member().meet(PREVIOUS_VERSION)).isUpgraded, true);
});

test("a connected member counts for more than any news of it", () => {
  const node = new Member().meet(VERSION);
  node.versions.learn(new Member().meet(VERSION).meet(PREVIOUS_VERSION).versions.upgrades, [["x", VERSION]]);
  assert.equal(node.isUpgraded, true);
});

test("a store of format 9 refuses the previous release, and gets its note back if a rebuild has lost it", () => {
  const node = new Member().restart(9);
  assert.deepEqual([node.versions.lowestAccepted, node.isUpgraded], [VERSION, true]);
  assert.ok(hasNote(node.meet(VERSION).restart().storage, "version-12"));
});

test("the cluster version follows the members until new data is stored", () => {
  const node = new Member().meet(VERSION);
  const others = ["x"];
  let refusals = 0;
  const peers = {
    isUpgraded: (peer: string) => node.versions.isUpgraded(peer),
    refusePreviousRelease: () => void refusals++,
  };
  const version = new ClusterVersion(newDataNoteIn(node.storage), others, peers);
  assert.equal(version.current, VERSION);
  others.push("joining");
  assert.equal(version.current, PREVIOUS_VERSION);

  // The first batch may fail, so the note goes with each one until it is durable.
  assert.equal(version.writesForNewData().length, 1);
  node.storage.commit(version.writesForNewData(), () => {});
  node.storage.release();
  node.restart();
  assert.deepEqual([version.writesForNewData(), version.current, refusals], [[], VERSION, 1]);
  assert.ok(new ClusterVersion(newDataNoteIn(node.storage), others, peers).isCurrent);
});
