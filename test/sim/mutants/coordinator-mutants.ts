/** Defects of the coordinator: planning, counting, responding, read repair, requests. */
import type { Script } from "../../../src/sim/script/script.js";
import { type Mutant, withFault } from "./mutant.js";

const TALLY = "core/coordinator/quorum.js";
const WRITE = "core/coordinator/write.js";
const PLAN = "core/coordinator/quorum.js";
const ASK = "core/coordinator/replica-calls.js";
const MENDING = "core/coordinator/read-repair.js";
const RPC = "core/rpc/rpc.js";

export const READ_MUTANTS: readonly Mutant[] = [
  {
    name: "read-answers-early",
    defect:
      "a read is answered before enough owners store its value durably, and the next read may return an older one",
    killedBy: ["core/coordinator/paths.test", "a read repairs owners that are behind"],
    edits: [
      {
        file: MENDING,
        find: "this.repairs ? this.tally.isEnough() : this.tally.hasResponse()",
        replace: "this.tally.hasResponse()",
      },
    ],
  },
  {
    name: "mend-skipped",
    defect: "a read repair counts as done, but is never sent",
    killedBy: ["core/coordinator/paths.test", "a read repairs owners that are behind"],
    edits: [
      {
        file: MENDING,
        find: "this.calls.send(node, {",
        replace:
          "this.tally.onStored(node, merged, true);\n        this.decide();\n        if (entries.length === 0) this.calls.send(node, {",
      },
    ],
  },
  {
    name: "read-merges-nothing",
    defect: "a read returns the first answer, and not the merge of all answers",
    edits: [
      {
        file: TALLY,
        find: "this.join = this.lattice.merge(this.join, held);",
        replace: "if (this.join === this.lattice.bottom) this.join = held;",
      },
    ],
  },
];

export const WRITE_MUTANTS: readonly Mutant[] = [
  {
    name: "delete-takes-the-later",
    defect: "a delete of what its client has read gets a new stamp, and removes later writes too",
    killedBy: ["core/coordinator/deletes.test", "a later write stays, whichever clock is ahead"],
    edits: [
      {
        file: "core/coordinator/requests.js",
        find: "return seen === undefined ? undefined : stampAfter(seen);",
        replace: "return undefined;",
      },
    ],
  },
  {
    name: "one-ack-is-enough",
    defect: "a write is acknowledged when one owner stores it, whatever its level",
    killedBy: ["core/coordinator/paths.test", "a silent majority is a timeout"],
    edits: [
      {
        file: TALLY,
        find: "isMetBy(this.groups, this.acknowledged)",
        replace: "this.groups.every((group) => countAmong(group, this.acknowledged) >= Math.min(1, group.needed))",
      },
    ],
  },
  {
    name: "refusals-count",
    defect: "an owner that refused a write counts as one that stores it",
    needs: withFault("failing disk", "damage"),
    killedBy: ["core/coordinator/paths.test", "full disks"],
    edits: [
      {
        file: WRITE,
        find: 'if (result.status !== "ok" && result.status !== "superseded")\n        return result.status;',
        replace: "",
      },
    ],
  },
  {
    name: "beaten-counts",
    defect: "a superseded write is acknowledged, and not sent again with a higher stamp",
    killedBy: ["core/coordinator/second-round.test", "a superseded write is acknowledged"],
    edits: [{ file: WRITE, find: "this.rounds?.onEnough() !== false", replace: "true" }],
  },
  {
    name: "beaten-sent-again-as-it-was",
    defect: "the second round of a superseded write gets no higher stamp than the newer write",
    killedBy: ["core/coordinator/second-round.test", "a superseded write is acknowledged"],
    edits: [
      {
        file: "core/coordinator/write-rounds.js",
        find: "stampAfter(aboveUs)",
        replace: "stampAfter(this.guess.timeUs)",
      },
    ],
  },
  {
    name: "rounds-mixed-up",
    defect: "replies to the first round of a write count for its second round",
    killedBy: ["core/coordinator/second-round.test", "a late answer to the first round"],
    edits: [{ file: WRITE, find: "if (round === this.round)", replace: "if (true)" }],
  },
  {
    name: "quorum-is-half",
    defect: "a quorum is half of the owners, rounded down, so two quorums may have no owner in common",
    edits: [
      { file: PLAN, find: "return Math.floor(count / 2) + 1;", replace: "return Math.max(1, Math.floor(count / 2));" },
    ],
  },
  {
    name: "unacknowledged-is-not-applied",
    defect: "a write that was sent but not acknowledged is reported as not applied",
    edits: [
      {
        file: WRITE,
        find: "mayHaveApplied: this.entry !== undefined ||",
        replace: "mayHaveApplied: (this.entry !== undefined && this.round.tally.received > 0) ||",
      },
    ],
  },
];

const hasDatacenters = ({ shape }: Script) => shape.datacenters > 1;

export const DATACENTER_MUTANTS: readonly Mutant[] = [
  {
    name: "local-quorum-counts-remote-owners",
    defect: "owners of another datacenter count toward LOCAL_QUORUM and LOCAL_ONE",
    needs: hasDatacenters,
    killedBy: ["core/coordinator/quorum-plan.test", "LOCAL_QUORUM at"],
    edits: [
      {
        file: PLAN,
        find: "return [{ replicas: ranked(near, here), needed: neededOf(near.length) }];",
        replace: "return [{ replicas: ranked(replicas, here), needed: neededOf(near.length) }];",
      },
    ],
  },
  {
    name: "relay-answers-for-all",
    defect: "a relay's acknowledgement counts for all owners to which it should forward the write",
    needs: hasDatacenters,
    killedBy: ["core/coordinator/datacenter-relay.test", "answer counts only for itself"],
    edits: [
      {
        file: "core/coordinator/datacenter-relay.js",
        find: "this.learn(reply);",
        replace:
          'this.learn(reply);\n        if (from === this.relay && reply?.kind === "merge-reply")\n            for (const other of this.deliveries)\n                if (other !== delivery)\n                    this.onReply(other, reply);',
      },
    ],
  },
];

export const ASK_MUTANTS: readonly Mutant[] = [
  {
    name: "deadline-off",
    defect: "nothing happens when an operation's deadline has passed",
    edits: [{ file: ASK, find: "this.after(timeoutMs, onDeadline);", replace: "" }],
  },
  {
    name: "answers-of-another-question",
    defect: "request ids repeat so soon that a late reply is taken for the reply to another request",
    edits: [{ file: RPC, find: "const ID_LIMIT = 2 ** 32;", replace: "const ID_LIMIT = 4;" }],
  },
  {
    name: "repeated-ack-counts-twice",
    defect: "an acknowledgement that arrives twice counts as two owners",
    needs: withFault("duplication"),
    killedBy: ["core/coordinator/paths.test", "an acknowledgement that arrives twice"],
    edits: [
      {
        file: RPC,
        find: "this.calls.delete(id);",
        replace: 'if (reply?.kind !== "merge-reply")\n            this.calls.delete(id);',
      },
      {
        file: TALLY,
        find: "isMetBy(this.groups, this.acknowledged)",
        replace:
          "this.groups.every(({ replicas, needed }) => this.acknowledged.filter((each) => replicas.some(({ node }) => node === each)).length >= needed)",
      },
    ],
  },
];
