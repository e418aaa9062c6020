/**
 * Defects of updates: the merges of their types, the owner that makes an update, and the coordinator that asks for
 * it.
 */
import { type Mutant, withChangesOf, withFault } from "./mutant.js";

const SIBLINGS = "core/crdt/siblings.js";
const CAUSAL = "core/crdt/dot-store.js";
const SET = "core/crdt/set.js";
const SHARDS = "core/crdt/counter.js";
const EDITS = "core/crdt/map.js";
const WITH_IDS = "core/crdt/idempotency/idempotency.js";
const SURPLUS = "core/repair/idempotency/surplus-ids.js";
const APPLIER = "core/replica/apply-update.js";
const INCREMENTS = "core/coordinator/batching/shared-changes.js";
const REPLICA = "core/replica/replica.js";
const COORDINATOR = "core/coordinator/update.js";
const UNSEEN = "core/coordinator/unseen-changes.js";
const UNSEEN_TEST = "core/coordinator/unseen-changes.test";

export const LATTICE_MUTANTS: readonly Mutant[] = [
  {
    name: "merge-drops-a-sibling",
    defect: "a merge keeps only the last of concurrent values",
    needs: withChangesOf("siblings"),
    edits: [
      {
        file: SIBLINGS,
        find: "merge: (a, b) => mergeCausal(VALUES, a, b),",
        replace: `merge: (a, b) => {
        const merged = mergeCausal(VALUES, a, b);
        return merged === a ? a : { ...merged, store: merged.store.slice(-1) };
    },`,
      },
    ],
  },
  {
    name: "answer-covers-the-unread",
    defect: "the context after a put without a context covers all earlier values that the same owner made",
    needs: withChangesOf("siblings"),
    edits: [
      {
        file: CAUSAL,
        find: "const seen = joinContexts(context, contextOfDot(stamp));",
        replace: "const seen = joinContexts(context, contextUpTo(stamp));",
      },
    ],
  },
  {
    name: "remove-takes-the-unseen",
    defect: "a removal from a set removes all that its owner has of the element, and not only what its client has read",
    needs: withChangesOf("set"),
    edits: [
      {
        file: SET,
        find: "const seen = isEmptyContext(context) ? state.context : context;",
        replace: "const seen = joinContexts(state.context, context);",
      },
    ],
  },
  {
    name: "field-removal-takes-the-unseen",
    defect: "the removal of a map's field removes all that its owner has of it, and not only what its client has read",
    needs: withChangesOf("map"),
    edits: [
      {
        file: EDITS,
        find: "bring(kind, text, store, seen);",
        replace: "bring(kind, text, store, joinContexts(seen, held));",
      },
    ],
  },
  {
    name: "counter-delete-takes-the-unseen",
    defect: "the delete of a counter removes all that its owners have of it, and not only what its client has read",
    needs: withChangesOf("counter"),
    killedBy: ["core/coordinator/deletes.test", "leaves the increments that other owners have made since"],
    edits: [
      {
        file: SHARDS,
        find: "seen === undefined || shard.total.timeUs <= seenUs(seen, shard)",
        replace: "true",
      },
    ],
  },
  {
    name: "larger-sum-wins",
    defect: "of an actor's two sums the larger one wins, and not the later one, so decrements are undone",
    needs: withChangesOf("counter"),
    edits: [
      {
        file: SHARDS,
        find: "    if (a.timeUs !== b.timeUs)\n        return a.timeUs < b.timeUs ? -1 : 1;\n",
        replace: "",
      },
    ],
  },
  {
    name: "reset-takes-the-unseen",
    defect: "a reset removes additions of an actor that it has not seen",
    needs: withChangesOf("counter"),
    killedBy: ["core/crdt/counter.test", "a delete removes what its client saw"],
    edits: [
      {
        file: SHARDS,
        find: "const base = later(a.base, b.base);",
        replace: "const base = later(a.base, b.base) && total;",
      },
    ],
  },
  {
    name: "blind-delete-takes-nothing",
    defect: "a delete of siblings without a context removes nothing",
    needs: withChangesOf("siblings"),
    killedBy: ["core/crdt/siblings.test", "by a delete without a context"],
    edits: [{ file: SIBLINGS, find: "return present;", replace: "return context;" }],
  },
];

export const MINTING_MUTANTS: readonly Mutant[] = [
  {
    name: "counts-on-a-stale-shard",
    defect: "an update starts from the durable state, and not from the pending commit",
    needs: withChangesOf("counter"),
    edits: [
      {
        file: REPLICA,
        find: "const record = this.deps.world.storage.latest(storageKey);",
        replace: "const record = this.deps.world.storage.durable(storageKey);",
      },
    ],
  },
  {
    name: "minted-before-durable",
    defect: "an update is acknowledged before it is durable at its owner",
    needs: withChangesOf("siblings", "counter", "set"),
    killedBy: ["core/replica/apply-update.test", "the reply waits until the update is durable"],
    edits: [
      {
        file: APPLIER,
        find: "replica.commit(storageKey, stored, state, onCommitted);",
        replace: "replica.commit(storageKey, stored, state, () => { });\n        onCommitted();",
      },
    ],
  },
  {
    name: "minted-over-damage",
    defect: "an owner that cannot read a row updates it as if it were empty",
    needs: (script) => withFault("damage")(script) && withChangesOf("siblings", "counter", "set")(script),
    killedBy: ["core/replica/apply-update.test", "must not or cannot make"],
    edits: [
      {
        file: APPLIER,
        find: "const stored = this.deps.replica.latestRecord(request.storageKey);",
        replace:
          "const stored = this.deps.replica.latestRecord(request.storageKey) ?? { record: undefined, state: undefined };",
      },
    ],
  },
  {
    name: "reads-nothing-first",
    defect: "a delete removes what one owner has, without reading the others first",
    needs: withChangesOf("counter", "set"),
    killedBy: ["core/coordinator/deletes.test", "a delete with the older context is refused"],
    edits: [
      {
        file: COORDINATOR,
        find: "if (id !== undefined || this.readsFirst(lattice))",
        replace: "if (id !== undefined)",
      },
    ],
  },
  {
    name: "sibling-delete-reads-nothing",
    defect: "a delete of siblings without a context leaves the values that its replica has missed",
    needs: ({ steps }) =>
      steps.some(({ deed }) => "change" in deed && deed.change.type === "siblings" && deed.change.kind === "delete"),
    killedBy: ["sim/rare-runs.long", "siblings are deleted at a replica that has missed"],
    edits: [{ file: SIBLINGS, find: '=> kind === "delete" && isEmptyContext(context),', replace: "=> false," }],
  },
  {
    name: "stale-refusal-is-final",
    defect: "a replica that has missed a delete refuses a valid write",
    needs: withChangesOf("siblings"),
    killedBy: ["core/coordinator/update.test", "refusal is checked against the others"],
    edits: [{ file: COORDINATOR, find: "const isFinal = change.hasRead ||", replace: "const isFinal = true ||" }],
  },
  {
    name: "starts-ahead-of-the-clock",
    defect: "a restarted node does not wait for its clock, so its field of a map beats a later one",
    needs: withChangesOf("map"),
    killedBy: ["sim/rare-runs.long", "a field is set soon after a restart"],
    edits: [{ file: "core/replica/start-delay.js", find: "Math.min(aheadMs,", replace: "Math.min(0," }],
  },
  {
    name: "silent-minter-replaced",
    defect: "when an owner is silent, another one is asked for the same update although it has no id",
    needs: withChangesOf("counter"),
    killedBy: ["core/coordinator/update.test", "and no other is asked"],
    edits: [
      {
        file: COORDINATOR,
        find: "if (this.isRepeatable)\n            this.calls.after(",
        replace: "this.calls.after(",
      },
    ],
  },
  {
    name: "mints-of-one-id-both-count",
    defect: "two updates with one id, made at owners that did not know of each other, both count",
    needs: ({ steps }) => steps.some(({ deed }) => "change" in deed && deed.change.isNamed),
    killedBy: ["core/crdt/idempotency/idempotency.test", "an increment that two owners applied counts once"],
    edits: [{ file: WITH_IDS, find: "const { rename, seenIn } = inner;", replace: "return state;" }],
  },
  {
    name: "late-state-adds-up-itself",
    defect: "a state from before ids were forgotten adds up its own increments, and the larger sum wins",
    needs: withChangesOf("counter"),
    killedBy: ["core/crdt/idempotency/forgetting-model.long", "changes no value of a counter"],
    edits: [
      {
        file: WITH_IDS,
        find: "inner.withSumsOf?.(before, innerOf(other), forgotten)",
        replace: "inner.fold?.(before, floorUs)",
      },
    ],
  },
  {
    name: "renamed-sum-counts-as-removed",
    defect: "a sum is dropped when its last increment has moved to an earlier stamp",
    needs: withChangesOf("counter"),
    killedBy: ["core/crdt/idempotency/forgetting-model.long", "change of a counter arrives after it is forgotten"],
    edits: [{ file: SHARDS, find: " || isRenamed(sum)", replace: "" }],
  },
  {
    name: "surplus-waits-for-repair",
    defect: "nobody repairs a busy key whose owners disagree on its old ids",
    needs: withChangesOf("counter"),
    killedBy: ["core/repair/idempotency/surplus-ids.test", "only one owner has"],
    edits: [{ file: SURPLUS, find: "this.deps.repairRecord(storageKey, onDone)", replace: "onDone()" }],
  },
  {
    name: "further-changes-share-a-stamp",
    defect: "the increments of a shared write all get the first stamp",
    needs: withChangesOf("counter"),
    killedBy: ["core/coordinator/batching/shared-increments.test", "fifty increments"],
    edits: [{ file: APPLIER, find: "{ ...next, stamp }", replace: "{ ...next, stamp: first }" }],
  },
  {
    name: "reused-id-fails-others",
    defect: "one reused id fails all increments of a shared write",
    needs: withChangesOf("counter"),
    killedBy: ["core/coordinator/batching/shared-increments.test", "fails alone"],
    edits: [{ file: INCREMENTS, find: '"id-reused",', replace: "" }],
  },
  {
    name: "surplus-forgotten-alone",
    defect: "the leader forgets ids without asking the other owners",
    needs: withChangesOf("counter"),
    killedBy: ["core/repair/idempotency/surplus-ids.test", "while an owner is down"],
    edits: [
      {
        file: SURPLUS,
        find: "const replicas = this.replicasOf(storageKey);",
        replace: "const replicas = [this.deps.ring.self];",
      },
    ],
  },
  {
    name: "result-of-one-replica",
    defect: "no replica says that it holds changes which an update has not seen",
    needs: withChangesOf("counter", "set", "map"),
    edits: [{ file: REPLICA, find: "entry.asksForMore && this.moreThan(entry, lattice, both)", replace: "undefined" }],
  },
  {
    name: "field-is-not-raised",
    defect: "a map's field stays below an earlier value with a higher stamp",
    killedBy: [UNSEEN_TEST, "shows the later value"],
    edits: [{ file: UNSEEN, find: "this.raise(raiseUpTo(heldUs), merged)", replace: "this.raise(undefined, merged)" }],
  },
  {
    name: "field-is-raised-above-later",
    defect: "a map's field is raised above a value that has followed its call",
    killedBy: [UNSEEN_TEST, "not raised above a value"],
    edits: [{ file: UNSEEN, find: "raiseUpTo(heldUs)", replace: "raiseUpTo(Infinity)" }],
  },
  {
    name: "late-raise",
    defect: "a replica raises a field after the end of the call",
    killedBy: [UNSEEN_TEST, "arrives after its call"],
    edits: [{ file: APPLIER, find: "entryAges.nowUs() > raisesUntilUs", replace: "false" }],
  },
  {
    name: "replaced-field-is-raised",
    defect: "a map's field is raised although a later write has seen and replaced its value",
    killedBy: [UNSEEN_TEST, "has replaced its value"],
    edits: [{ file: "core/crdt/own-effects.js", find: "values.at(-2)", replace: "ownValues.at(-1)" }],
  },
  {
    name: "removed-field-is-raised",
    defect: "a replica raises a field that was removed after the coordinator's read",
    killedBy: [UNSEEN_TEST, "removed while its raise"],
    edits: [{ file: APPLIER, find: "raisesUntilUs === undefined ? asked", replace: "true ? asked" }],
  },
  {
    name: "result-not-stored",
    defect: "a result shows changes that no majority holds",
    killedBy: [UNSEEN_TEST, "a majority holds what"],
    edits: [{ file: UNSEEN, find: "readRepair: true", replace: "readRepair: false" }],
  },
  {
    name: "unread-beside-old-release",
    defect: "a change does not read first while a member sends no replies that tell what it holds",
    killedBy: [UNSEEN_TEST, "previous release"],
    edits: [{ file: COORDINATOR, find: "!this.deps.clusterVersion.has(13) && this.followsMajority", replace: "false" }],
  },
  {
    name: "tombstone-is-trusted",
    defect: "a replica that has a tombstone creates a permanent key without a read",
    killedBy: [UNSEEN_TEST, "does not make its next life permanent"],
    edits: [
      {
        file: "core/crdt/lives/with-lives.js",
        find: "? inner.isDead(state, 0)",
        replace: "? false",
      },
    ],
  },
  {
    name: "expiry-before-all-have-the-delete",
    defect: "a key gets an expiry while a replica still has its permanent value",
    killedBy: [UNSEEN_TEST, "only when all replicas have its delete"],
    edits: [{ file: COORDINATOR, find: "this.hasReadAll || !this.createsExpiring", replace: "true" }],
  },
  {
    name: "idle-delete-counts-as-permanent",
    defect: "the delete of an absent key counts as that of a permanent value",
    killedBy: [UNSEEN_TEST, "has always expired"],
    edits: [{ file: "core/crdt/lives/permanence.js", find: "concernsValue ? after :", replace: "true ? after :" }],
  },
  {
    name: "out-of-touch-is-trusted",
    defect: "a replica that was out of touch extends an expiring key without a read",
    killedBy: [UNSEEN_TEST, "does not bring back"],
    edits: [{ file: APPLIER, find: "return expires &&", replace: "return false &&" }],
  },
];
