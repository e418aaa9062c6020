/** Defects in the expiry of merged Redis keys, and of counters, sets and maps. */
import { REDIS_SEEDS_FROM } from "../../../src/sim/script/draw-redis.js";
import type { Mutant } from "./mutant.js";

const REDIS = "core/crdt/redis/redis.js";
const REDIS_LIVES = "core/crdt/redis/redis-lives.js";
const EXPIRY = "core/crdt/redis/redis-expiry.js";
const SEEN_EXPIRIES = "core/coordinator/seen-expiries.js";
const LATE_EXPIRIES = "core/coordinator/late-expiry.test";
const SURPLUS = "core/crdt/lives/surplus.js";
const ENDS = "core/repair/collection/expired-lives.js";
const CHANGE = "core/crdt/lives/life-change.js";
const RULES = "core/crdt/lives/with-lives.test";
const CLUSTERS = "core/coordinator/expiring-types.test";

export const LIFE_MUTANTS: readonly Mutant[] = [
  {
    name: "own-view-ends-a-life",
    defect: "a replica stores the tombstone of a life that it finds expired",
    edits: [
      {
        file: REDIS,
        find: "return { before, after, bytesBefore",
        replace: "return { before, after: splitAt(after, toMake.nowMs).shown, bytesBefore",
      },
      { file: "core/crdt/registry.js", find: "packedRedis(PACKED_BYTES_MIN)", replace: "packedRedis(Infinity)" },
    ],
    firstSeed: REDIS_SEEDS_FROM,
    // A majority must be able to extend a key without one replica.
    needs: ({ shape, swarm }) => shape.nodes === 3 && shape.replication === 3 && swarm.length <= 6,
  },
  {
    name: "late-expiry-replaces-all",
    defect: "an expiry of a Redis key replaces those that its writer has not seen",
    edits: [{ file: EXPIRY, find: "({ dot }) => !covers(seen, dot)", replace: "() => false" }],
    firstSeed: REDIS_SEEDS_FROM,
    killedBy: [LATE_EXPIRIES, "arrives after its timeout"],
  },
  {
    name: "expiry-never-shortens",
    defect: "an expiry of a Redis key leaves those that its writer has seen",
    edits: [{ file: EXPIRY, find: "({ dot }) => !covers(seen, dot)", replace: "() => true" }],
    firstSeed: REDIS_SEEDS_FROM,
    killedBy: [LATE_EXPIRIES, "cut off shortens a key"],
  },
  {
    name: "last-expiry-wins",
    defect: "of the expiries that two replicas have given a Redis key, the last one wins",
    edits: [{ file: REDIS_LIVES, find: "all.length < 2 || hasMark(state)", replace: "all.length < 2" }],
    killedBy: [LATE_EXPIRIES, "the longest expiry of both sides wins"],
  },
  {
    name: "stored-deadline-changes",
    defect: "a Redis key with concurrent expiries of an earlier release gets the longest of them",
    edits: [{ file: REDIS_LIVES, find: "all.length < 2 || hasMark(state)", replace: "true" }],
    killedBy: ["core/crdt/redis/redis-expiry.test", "keep their deadline"],
  },
  {
    name: "expiry-without-reading-its-replica",
    defect: "an expiry of a Redis key cannot shorten one that only its replica has",
    edits: [{ file: SEEN_EXPIRIES, find: "this.sources.has(replica)", replace: "true" }],
    killedBy: [LATE_EXPIRIES, "only its replica has"],
  },
  {
    name: "longest-expiry-beside-previous-release",
    defect: "the longest expiry of a Redis key wins while a member lets the last one win",
    edits: [{ file: SEEN_EXPIRIES, find: "deps.clusterVersion.has(13)", replace: "true" }],
    killedBy: [LATE_EXPIRIES, "until all members run this release"],
  },
  {
    name: "expired-lives-pile-up",
    defect: "a replica keeps all expired lives while another one is down",
    edits: [{ file: SURPLUS, find: "index >= FIRST_KEPT", replace: "false" }],
    killedBy: ["core/crdt/redis/redis-lives.test", "stays small for a day"],
  },
  {
    name: "life-ends-without-all-replicas",
    defect: "an expired life is ended although a replica can still extend it",
    edits: [{ file: ENDS, find: "upToUs = Math.min(upToUs, ", replace: "Math.min(upToUs, " }],
    killedBy: ["core/repair/expired-lives.test", "can still extend"],
  },
  {
    name: "change-deletes-expired-life",
    defect: "a change of a counter deletes the lives that its replica finds expired",
    edits: [{ file: CHANGE, find: "surplus.includes(lifetime)", replace: "true" }],
    killedBy: [RULES, "has missed an extension erases nothing"],
  },
  {
    name: "lives-share-an-actor",
    defect: "a replica has one actor in all lives, so that lives which overlap do not add up",
    edits: [{ file: "core/crdt/lives/aliases.js", find: "firstUs % HALF_MAX", replace: "0" }],
    killedBy: [RULES, "has missed an extension erases nothing"],
  },
  {
    name: "later-deadline-wins",
    defect: "a change replaces the deadline of a counter, and may shorten its life",
    edits: [{ file: CHANGE, find: "Math.max(this.present.deadlineMs, ", replace: "Math.max(0, " }],
    killedBy: [RULES, "the deadline only rises"],
  },
  {
    name: "deleted-deadline-stays",
    defect: "a key that is created after a delete inherits the old deadline",
    edits: [{ file: CHANGE, find: "Math.max(this.present.deadlineMs, ", replace: "Math.max(life.reachMs, " }],
    killedBy: [RULES, "a delete ends the deadline"],
  },
  {
    name: "expired-life-escapes-delete",
    defect: "a delete spares an expired life, which an extension then brings back",
    edits: [{ file: CHANGE, find: "this.changedLife(each, false)", replace: "each" }],
    killedBy: [RULES, "also removes an expired life"],
  },
  {
    name: "permanent-key-takes-expiry",
    defect: "an expiry for a permanent counter is accepted, and ignored",
    edits: [{ file: CHANGE, find: "!expiry.isDefault", replace: "false" }],
    killedBy: [RULES, "a permanent key refuses"],
  },
  {
    name: "passed-deadline-creates",
    defect: "a change whose deadline has passed creates its key",
    edits: [{ file: CHANGE, find: "expiry.atMs <= this.nowMs", replace: "false" }],
    killedBy: [CLUSTERS, "store nothing for an absent key"],
  },
  {
    name: "counter-lives-pile-up",
    defect: "a counter keeps all expired lives while a replica is down",
    edits: [{ file: CHANGE, find: "surplus.includes(lifetime)", replace: "false" }],
    killedBy: [RULES, "lives do not pile up"],
  },
  {
    name: "replay-revives-counter",
    defect: "an expired counter is collected with its idempotency keys, so that a replay revives it",
    edits: [
      {
        file: "core/crdt/idempotency/idempotency.js",
        find: "isDead: (state, nowMs) => idsOf(state).count === 0 &&",
        replace: "isDead: (state, nowMs) =>",
      },
    ],
    killedBy: [RULES, "a replay neither extends"],
  },
  {
    name: "sum-beside-a-removal",
    defect: "a permanent counter adds up an increment that one of its lives has removed",
    edits: [{ file: "core/crdt/lives/ids-in-lives.js", find: "sharing.length === 0", replace: "true" }],
    killedBy: [RULES, "stays apart when ids are forgotten"],
  },
  {
    name: "deadline-in-fingerprint",
    defect: "a retry with a later deadline counts as another operation",
    edits: [
      {
        file: "core/coordinator/update.js",
        find: "writeOp(writer, op.kind",
        replace: "writeOp(writer.varint(op.expiry?.atMs ?? 0), op.kind",
      },
    ],
    killedBy: [CLUSTERS, "a retry with a later deadline"],
  },
  {
    name: "stale-replica-judges-expiry",
    defect: "at QUORUM a replica that has missed an extension begins a new life",
    edits: [
      {
        file: "core/coordinator/update.js",
        find: "this.readFirst(this.deps.latticeOf(this.request.bucket), change);",
        replace: "this.askNext({ ...change, hasRead: true });",
      },
    ],
    killedBy: [CLUSTERS, "judges by the majority"],
  },
  {
    name: "sum-takes-first-deadline",
    defect: "summed increments get the deadline of the first one",
    edits: [
      {
        file: "core/coordinator/batching/coalesced-increments.js",
        find: "latestExpiryOf(increments) }",
        replace: "request.op.expiry }",
      },
    ],
    killedBy: [CLUSTERS, "keep the latest deadline"],
  },
];
