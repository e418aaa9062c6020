/** Defects of a replica: merging, acknowledging, readiness, stamps. */
import type { Script } from "../../../src/sim/script/script.js";
import { type Mutant, withFault } from "./mutant.js";

const REGISTER = "core/crdt/register.js";
const REPLICA = "core/replica/replica.js";
const ROWS = "core/replica/storage-keys.js";
const VOTES = "core/replica/readiness.js";
const MINT = "core/replica/hybrid-clock.js";

const expires = ({ steps }: Script) =>
  steps.some(({ deed }) => "operation" in deed && deed.operation.ttlMs !== undefined);

export const MERGE_MUTANTS: readonly Mutant[] = [
  {
    name: "merge-keeps-the-older",
    defect: "a merge keeps the state with the lower stamp",
    edits: [{ file: REGISTER, find: "compare(a, b) >= 0 ? a : b", replace: "compare(a, b) <= 0 ? a : b" }],
  },
  {
    name: "ties-by-arrival",
    defect: "of two stamps with the same microsecond the first to arrive wins, and not the one with the higher actor",
    killedBy: ["core/crdt/register.test", "the higher actor wins"],
    edits: [
      {
        file: REGISTER,
        find: "return byStamp !== 0 ? byStamp : compareBytes(encode(a), encode(b));",
        replace: "return a.stamp.timeUs === b.stamp.timeUs ? 0 : byStamp;",
      },
    ],
  },
  {
    name: "shortcut-takes-ties",
    defect: "the join in bytes lets a write replace a value with the same microsecond and a higher actor",
    killedBy: ["core/replica/register-join.test", "a write that is not later"],
    edits: [
      {
        file: "core/replica/register-join.js",
        find: "earlier.timeUs >= stamp.timeUs",
        replace: "earlier.timeUs > stamp.timeUs",
      },
    ],
  },
  {
    name: "tombstone-gives-way",
    defect: "a value wins over a tombstone, whatever their stamps: still a lattice, but deletes are undone",
    edits: [
      {
        file: REGISTER,
        find: "return compare(a, b) >= 0 ? a : b;",
        replace: "if (a.tombstone !== b.tombstone) return a.tombstone ? b : a;\n    return compare(a, b) >= 0 ? a : b;",
      },
    ],
  },
  {
    name: "merge-into-durable",
    defect: "a merge starts from the durable state, so of two merges in one group commit the first is lost",
    edits: [
      {
        file: REPLICA,
        find: "const before = world.storage.latest(entry.storageKey);",
        replace: "const before = world.storage.durable(entry.storageKey);",
      },
    ],
  },
  {
    name: "merge-over-damage",
    defect: "a merge overwrites a row that cannot be read, which may have had a newer state",
    needs: withFault("damage"),
    killedBy: ["core/coordinator/paths.test", "does not write over a row that it cannot read"],
    edits: [
      {
        file: REPLICA,
        find: 'this.reportDamage(entry.storageKey, error);\n            onResult("damaged");',
        replace: 'this.commit(entry.storageKey, { record: undefined }, entry.state, () => onResult("ok"));',
      },
    ],
  },
  {
    name: "beaten-is-ok",
    defect: "an owner that has a higher stamp answers ok, and not superseded",
    killedBy: ["core/coordinator/second-round.test", "a superseded write is acknowledged"],
    edits: [
      {
        file: "core/replica/register-join.js",
        find: "const superseded = isFromClient",
        replace: "const superseded = false",
      },
    ],
  },
  {
    name: "values-expire-early",
    defect: "a value expires seconds too early",
    needs: expires,
    edits: [{ file: REGISTER, find: "state.expiresAtMs <= nowMs", replace: "state.expiresAtMs - 3000 <= nowMs" }],
  },
  {
    name: "values-never-expire",
    defect: "a value never expires",
    needs: expires,
    edits: [
      {
        file: REGISTER,
        find: "(state.expiresAtMs !== undefined && state.expiresAtMs <= nowMs)",
        replace: "false",
      },
    ],
  },
];

export const DURABILITY_MUTANTS: readonly Mutant[] = [
  {
    name: "ack-before-durable",
    defect: "a merge is acknowledged before its commit is durable",
    needs: withFault("blackout"),
    edits: [
      {
        file: REPLICA,
        find: "this.commit(entry.storageKey, stored, state, onCommitted);",
        replace: "this.commit(entry.storageKey, stored, state, () => {}), onCommitted();",
      },
    ],
  },
  {
    name: "nothing-new-acks-at-once",
    defect: "a merge that changes nothing does not wait for the pending commit that already has its state",
    needs: withFault("blackout"),
    killedBy: ["core/coordinator/paths.test", "a write that arrives twice"],
    edits: [{ file: REPLICA, find: "this.deps.world.storage.commit([], onDone);", replace: "onDone();" }],
  },
  {
    name: "failed-commit-is-ok",
    defect: "a commit that failed is acknowledged",
    needs: withFault("failing disk"),
    killedBy: ["core/coordinator/paths.test", "full disks"],
    edits: [
      {
        file: REPLICA,
        find: 'return kind === "full" ? "disk-full" : "damaged";',
        replace: 'return "ok";',
      },
    ],
  },
  {
    name: "damaged-is-absent",
    defect: "a row that cannot be read is reported as not found",
    needs: withFault("damage"),
    killedBy: ["core/coordinator/paths.test", "an unreadable row is never absent"],
    edits: [
      {
        file: REPLICA,
        find: 'return { status: "damaged", isReady, state: undefined };',
        replace: 'return { status: "absent", isReady, state: undefined };',
      },
    ],
  },
  {
    name: "checksum-unchecked",
    defect: "the checksum of a stored row is not checked",
    needs: withFault("damage"),
    edits: [
      {
        file: ROWS,
        find: "record.length <= DIGEST_BYTES || !beginsWith(record, recordDigest(storageKey, state))",
        replace: "record.length <= DIGEST_BYTES",
      },
    ],
  },
];

export const VOTE_MUTANTS: readonly Mutant[] = [
  {
    name: "rebuilder-votes",
    defect: "a new or wiped owner is ready at once",
    needs: withFault("wipe", "old copy"),
    killedBy: ["core/coordinator/paths.test", "a wiped owner counts toward no level"],
    edits: [
      {
        file: VOTES,
        find: "return hasBit(this.durable[placement] ?? NO_BYTES, partition);",
        replace: "return true;",
      },
    ],
  },
  {
    name: "rebuilder-reads-count",
    defect: "the answer of a rebuilding owner counts for a read",
    needs: withFault("wipe", "old copy"),
    killedBy: ["core/coordinator/paths.test", "a wiped owner counts toward no level"],
    edits: [
      {
        file: REPLICA,
        find: "const isReady = this.isReadyFor(storageKey);",
        replace: "const isReady = true;",
      },
    ],
  },
  {
    name: "unconfirmed-store-responds",
    defect: "a store that may have been rolled back counts for the requests of its peers",
    killedBy: ["core/replica/unconfirmed-store.test", "asked through n2"],
    edits: [{ file: "core/node/wiring.js", find: "!incarnation.mayBeOldCopy", replace: "true" }],
  },
  {
    name: "unconfirmed-store-coordinates",
    defect: "a store that may have been rolled back counts beside a peer for its own node's requests",
    killedBy: ["core/replica/unconfirmed-store.test", "asked through n3"],
    edits: [{ file: "core/node/replica-view.js", find: "incarnation.mayBeOldCopy ?", replace: "false ?" }],
  },
  {
    name: "votes-one-short",
    defect: "a wiped owner is ready again after syncs with one ready replica fewer than cover all acknowledged writes",
    needs: withFault("wipe", "old copy"),
    killedBy: ["core/replica/readiness.test", "is rebuilding"],
    edits: [{ file: VOTES, find: "group.length - quorum + 1", replace: "group.length - quorum" }],
  },
];

export const STAMP_MUTANTS: readonly Mutant[] = [
  {
    name: "stamp-by-wall-clock",
    defect: "a stamp is the time of the wall clock, even if the last stamp was higher",
    killedBy: ["core/replica/hybrid-clock.test", "stamps always go up"],
    edits: [
      {
        file: MINT,
        find: "Math.max(this.nextUs(), aboveUs + 1, askedUs)",
        replace: "Math.max(aboveUs + 1, askedUs)",
      },
    ],
  },
  {
    name: "actor-shared",
    defect: "a new store takes the actor of another store",
    edits: [
      { file: MINT, find: "isTrusted ? record.actor : u64(world.random)", replace: "isTrusted ? record.actor : 1n" },
    ],
  },
  {
    name: "old-copy-lives-on",
    defect: "a store that is an old copy keeps its incarnation, and stays ready",
    needs: withFault("old copy"),
    killedBy: ["core/replica/hybrid-clock.test", "if a peer remembers more of it"],
    edits: [
      { file: MINT, find: "record !== undefined && !isCopy && ", replace: "record !== undefined && " },
      { file: MINT, find: 'this.renew("a peer remembers more of this store than it does itself");', replace: ";" },
    ],
  },
  {
    name: "stepped-clock-is-trusted",
    defect: "a node whose clock has jumped sets an expiry before it has asked its peers",
    needs: withFault("clock jump"),
    edits: [
      { file: "core/node/early-requests.js", find: " && !this.jumpRound().isPending", replace: "" },
      { file: "core/coordinator/write.js", find: "setsExpiry(request.op) &&", replace: "false &&" },
    ],
  },
  {
    name: "any-clock-is-believed",
    defect: "a stamp from a wrong clock raises the clocks of other nodes",
    needs: withFault("clock jump"),
    killedBy: ["core/replica/hybrid-clock.test", "an insane stamp does not raise the clock"],
    edits: [
      { file: MINT, find: "if (stamp.timeUs > this.latestSaneUs())", replace: "if (false)" },
      { file: MINT, find: "if (this.lastUs > this.latestSaneUs())", replace: "if (false)" },
    ],
  },
];
