/** Raft is safe in random walks, calm when it should be, and each of its guards is needed. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { Raft } from "../../../src/core/cluster-log/raft.js";
import { mutatedRaft, RAFT_MUTANTS } from "./raft-mutants.js";
import { Group, walk } from "./walk.js";

const WALKS = process.env.MURMUR_REQUIRE_ALL === "1" ? 1000 : 100;

function founded(): Group {
  const group = new Group(["a", "b", "c"], ["a", "b", "c"]);
  group.step("a", { kind: "timeout" });
  group.settle();
  assert.equal(group.at("a").raft.isSettledLeader, true);
  return group;
}

test("no walk violates safety, each ends with a leader, and walks get somewhere", () => {
  const groups = Array.from({ length: WALKS }, (_, seed) => walk(seed));
  for (const [seed, { violation }] of groups.entries()) assert.equal(violation, undefined, `seed ${seed}`);
  assert.ok(groups.filter(({ committed, reads }) => committed.length > 5 && reads > 0).length > WALKS / 4);
});

test("a node that was cut off does not unseat the leader", () => {
  const group = founded();
  for (let time = 0; time < 5; time++) group.step("c", { kind: "timeout" });
  group.settle();
  assert.deepEqual([...group.leaders.keys()], [1]);
  assert.equal(group.at("a").raft.role, "leader");
  assert.equal(group.at("c").raft.currentTerm, 1);
});

test("a leader without a majority steps down", () => {
  const group = founded();
  for (let time = 0; time < 2; time++) group.step("a", { kind: "timeout" });
  assert.equal(group.at("a").raft.role, "follower");
});

test("a leader transfers its leadership", () => {
  const group = founded();
  group.step("a", { kind: "transfer-leadership", to: "b" });
  group.settle();
  assert.equal(group.at("b").raft.isSettledLeader, true);
});

for (const [name, mutant] of Object.entries(RAFT_MUTANTS)) {
  test(`the mutant "${name}" dies`, async () => {
    const { killedBy } = mutant;
    const run = (RaftClass: typeof Raft) =>
      typeof killedBy === "number" ? walk(killedBy, RaftClass) : killedBy(RaftClass);
    assert.notEqual(run(await mutatedRaft(mutant)).violation, undefined);
    assert.equal(run(Raft).violation, undefined);
  });
}
