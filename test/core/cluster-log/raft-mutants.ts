/** Raft without one of its guards each, and the stories that show those which chance hardly finds. */
import { readFileSync } from "node:fs";
import type { Raft } from "../../../src/core/cluster-log/raft.js";
import { edited } from "../../sim/mutants/mutant.js";
import { Group, type Sent } from "./walk.js";

type Story = (RaftClass: typeof Raft) => Group;

const isElection = ({ kind }: Sent) => kind !== "append-entries";

/** The mistake of single changes that was found in 2015: b removes a before an entry of b's term is committed. */
const changesTooEarly: Story = (RaftClass) => {
  const group = new Group(["a", "b", "c", "d", "e"], ["a", "b", "c", "d"], RaftClass);
  const heartbeats = (node: string, among: string[]) => {
    for (let round = 0; round < 4; round++) {
      group.step(node, { kind: "heartbeat", to: among });
      group.settle(among);
    }
  };
  group.campaign("a");
  heartbeats("a", ["a", "b", "c", "d", "e"]);
  group.step("a", { kind: "add-voter", voterId: group.at("e").raft.voterId });
  heartbeats("a", ["a", "e"]);
  group.campaign("b");
  group.settle(["b", "c", "d"], isElection);
  group.step("b", { kind: "remove-voter", voterId: group.at("a").raft.voterId });
  heartbeats("b", ["b", "c"]);
  group.step("a", { kind: "timeout" });
  group.step("a", { kind: "timeout" });
  for (let round = 0; round < 2; round++) {
    group.campaign("a");
    group.settle(["a", "d", "e"]);
  }
  return group;
};

/** c asks for votes, and loses its disk before they come. Its new voter id must not count them. */
const countsOldVotes: Story = (RaftClass) => {
  const group = new Group(["a", "b", "c"], ["a", "b", "c"], RaftClass);
  group.campaign("a");
  group.settle();
  group.campaign("c");
  const votes: typeof group.messages = [];
  group.settle(undefined, (message) => message.kind !== "vote" || votes.push(message) === 0);
  group.wipe("c");
  const staleTerm = { kind: "stale-term", from: group.at("a").raft.voterId, to: "c", term: 1 } as const;
  group.step("c", { kind: "received", message: staleTerm });
  group.campaign("c");
  group.settle(["c"]);
  for (const message of votes) group.step("c", { kind: "received", message });
  return group;
};

/** b votes for a, loses its disk, and votes for c in the same term. */
const foundsTwice: Story = (RaftClass) => {
  const group = new Group(["a", "b", "c"], ["a", "b", "c"], RaftClass);
  group.campaign("a");
  group.settle(["a", "b"], isElection);
  group.wipe("b");
  group.campaign("c");
  group.settle(["b", "c"], isElection);
  return group;
};

/** The paper's figure 8: a majority has a's entry of term 1, and b may still replace it. */
const figure8: Story = (RaftClass) => {
  const group = new Group(["a", "b", "c"], ["a", "b", "c"], RaftClass);
  const elect = (node: string) => {
    for (let round = 0; round < 2; round++) {
      group.step(node, { kind: "timeout" });
      group.step(node, { kind: "timeout" });
      group.campaign(node);
      group.settle([node, "c"], (message) => isElection(message) || message.to === message.from.slice(0, 1));
      if (group.at(node).raft.role === "leader") return;
    }
  };
  group.campaign("a");
  group.settle();
  group.step("a", { kind: "propose", command: 1 });
  group.settle(["a"]);
  elect("b");
  elect("a");
  for (let round = 0; round < 2; round++) {
    group.step("a", { kind: "heartbeat", to: ["c"] });
    group.settle(["a", "c"]);
  }
  elect("b");
  return group;
};

/** a does not know that b leads, and has committed more. */
const readsWhenDeposed: Story = (RaftClass) => {
  const group = new Group(["a", "b", "c"], ["a", "b", "c"], RaftClass);
  group.campaign("a");
  group.settle();
  group.campaign("b");
  group.settle(["b", "c"]);
  group.step("a", { kind: "read", id: group.acknowledged });
  group.settle(["a"]);
  return group;
};

/** The leader a removes a voter, and only that voter stores it. Then a steps down, or loses its disk. */
function removesInSecret(nodes: readonly string[], removed: string): Story {
  return (RaftClass) => {
    const group = new Group(nodes, nodes, RaftClass);
    group.campaign("a");
    group.settle();
    group.step("a", { kind: "remove-voter", voterId: group.at(removed).raft.voterId });
    group.settle(["a", removed]);
    if (removed === "a") group.restart("a");
    else group.wipe("a");
    group.demandLeader();
    return group;
  };
}

const REMOVED_VOTER_RESTS = { find: "this.isVoter || this.isChangingVoters", replace: "this.isVoter" };

/** `killedBy` is the seed of a walk, or a story. */
export const RAFT_MUTANTS: Record<string, { find: string; replace: string; killedBy: number | Story }> = {
  "a voter is a name": {
    find: "voterIds.includes(voter))",
    replace: "voterIds.map(nodeOfVoter).includes(nodeOfVoter(voter)))",
    killedBy: 19,
  },
  "a majority founds": {
    find: "founders.every((node) => nodes.includes(node))",
    replace: "founders.filter((node) => nodes.includes(node)).length * 2 > configuration.founders.length",
    killedBy: foundsTwice,
  },
  "any log wins": { find: "if (!isUpToDate)", replace: "if (false)", killedBy: 1 },
  "votes are not stored": { find: "this.votedFor = stored.votedFor", replace: "", killedBy: 3674 },
  "replies are for any voter id": {
    find: "message.toVoter !== this.voterId",
    replace: "false",
    killedBy: countsOldVotes,
  },
  "two changes at once": { find: "if (this.isChangingVoters || ", replace: "if (", killedBy: 187 },
  "a change before the own term": { find: " || !this.isSettledLeader || ", replace: " || ", killedBy: changesTooEarly },
  "commits earlier terms": {
    find: "if (this.termAt(index) !== this.currentTerm)",
    replace: "if (false)",
    killedBy: figure8,
  },
  "cuts what is equal": { find: " && this.termAt(index) !== entry.term", replace: "", killedBy: 3 },
  "acknowledges its whole log": { find: "prevLogIndex + entries.length", replace: "this.lastIndex", killedBy: 469 },
  "installs older snapshots": { find: "if (snapshot.index > this.commitIndex)", replace: "if (true)", killedBy: 65 },
  "reads ask nobody": {
    find: "this.isQuorum(votersAtLeast(leaderState.ackedReadRound, round))",
    replace: "true",
    killedBy: readsWhenDeposed,
  },
  "a leader that removes itself never campaigns": {
    ...REMOVED_VOTER_RESTS,
    killedBy: removesInSecret(["a", "b"], "a"),
  },
  "a removed voter never campaigns": { ...REMOVED_VOTER_RESTS, killedBy: removesInSecret(["a", "b", "c", "d"], "d") },
  "reads before the own term": { find: "if (!this.isSettledLeader)", replace: "if (false)", killedBy: 5 },
};

export async function mutatedRaft(edit: { find: string; replace: string }): Promise<typeof Raft> {
  const url = new URL("../../../src/core/cluster-log/raft.js", import.meta.url);
  const text = edited(readFileSync(url, "utf8"), [{ file: "raft.js", ...edit }]);
  const linked = text.replace("./raft-types.js", new URL("raft-types.js", url).href);
  return (await import(`data:text/javascript,${encodeURIComponent(linked)}`)).Raft;
}
