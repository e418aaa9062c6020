/** What a node knows of the versions of members that are down, also after its own restart. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { ClusterVersion, PREVIOUS_VERSION, VERSION } from "../../../src/core/membership/cluster-version.js";
import { hasNote, noteOf } from "../../../src/core/replica/store-notes.js";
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

test("a store of format 9 accepts the previous release, and counts no member as upgraded that has not said so", () => {
  const node = new Member().restart(9);
  assert.deepEqual([node.versions.lowestAccepted, node.isUpgraded], [PREVIOUS_VERSION, false]);
});

test("a store gets format 9 and its note when a peer has accepted its node, and not before", () => {
  const node = new Member();
  const formats: (number | undefined)[] = [];
  const { commit } = node.storage;
  node.storage.commit = (batch, onDone) => {
    formats.push(...batch.flatMap(({ format }) => format ?? []));
    commit.call(node.storage, batch, onDone);
  };
  assert.deepEqual([hasNote(node.restart().storage, "version-12"), formats], [false, []]);
  assert.deepEqual([hasNote(node.meet(PREVIOUS_VERSION).restart().storage, "version-12"), formats], [true, [9]]);
});

test("the cluster version follows the members until new data is stored", () => {
  const node = new Member().meet(VERSION);
  const others = ["x"];
  let refusals = 0;
  const peers = {
    isUpgraded: (peer: string) => node.versions.isUpgraded(peer),
    refusePreviousRelease: () => void refusals++,
  };
  const notes = {
    writeOf: (version: number) => noteOf(`version-${version}`),
    isDurable: (version: number) => hasNote(node.storage, `version-${version}`),
  };
  const version = new ClusterVersion(notes, others, peers);
  assert.deepEqual([version.current, version.has(VERSION)], [VERSION, true]);
  others.push("joining");
  node.restart();
  assert.ok(notes.isDurable(PREVIOUS_VERSION), "the note of an earlier version opens no gate");
  assert.equal(new ClusterVersion(notes, others, peers).has(VERSION), false);
  assert.deepEqual([version.current, version.has(VERSION)], [PREVIOUS_VERSION, false]);

  // The first batch may fail, so the note goes with each one until it is durable.
  assert.equal(version.writesForNewData(VERSION).length, 1);
  node.storage.commit(version.writesForNewData(VERSION), () => {});
  node.storage.release();
  node.restart();
  assert.deepEqual([version.writesForNewData(VERSION), version.current, refusals], [[], VERSION, 1]);
  assert.ok(new ClusterVersion(notes, others, peers).has(VERSION));
});
