/**
 * Defects of feeds. Each lacks one guard of the promise that a reader misses nothing, and names a directed test that
 * fails with it.
 */
import type { DirectedMutant } from "./mutant.js";

const RESPONSES = "core/feed/journal-responses.js";
const CURSOR = "core/feed/feed-cursor.js";
const JOURNALS = "core/feed/journals.js";
const PAGE = "core/feed/feed-page.js";
const MAJORITIES = "core/feed/feed-majorities.js";
const REACH = "core/feed/feed-reach.js";
const UPKEEP = "core/feed/journal-upkeep.js";

const FAULTS = "core/feed/feed-faults.test";
const DATACENTERS = "core/feed/feed-datacenters.test";
const CLEARS = "core/feed/feed-clears.test";
const PAGES = "core/feed/feed.test";

export const FEED_MUTANTS: readonly DirectedMutant[] = [
  {
    name: "feed-without-repairs",
    defect: "what anti-entropy or a read repair stores gets no entry",
    edits: [
      {
        file: "core/replica/replica.js",
        find: "if (!this.owns(entry.storageKey))",
        replace: 'globalThis.isRepair = cause !== "write"; if (!this.owns(entry.storageKey))',
      },
      {
        file: JOURNALS,
        find: "else if (after !== undefined",
        replace: "else if (after !== undefined && !globalThis.isRepair",
      },
    ],
    killedBy: [FAULTS, "that anti-entropy has brought it to"],
  },
  {
    name: "feed-without-accepts",
    defect: "an accepted state of an agreed bucket gets no entry",
    edits: [
      {
        file: JOURNALS,
        find: "else if (after !== undefined",
        replace: "else if (after !== undefined && !change.isAccepted",
      },
    ],
    killedBy: [FAULTS, "while it is only accepted"],
  },
  {
    name: "feed-of-one-time",
    defect: "a cursor has one time for all journals, and not a place in each",
    edits: [
      {
        file: "core/feed/feed.js",
        find: "place = cursor && placeOf(cursor, node)",
        replace:
          "place = cursor && { ...placeOf(cursor, node), position: Math.max(...cursor.places.map((each) => each.position)) }",
      },
      { file: RESPONSES, find: "position: place.position, isExact: true", replace: "position: place.position" },
    ],
    killedBy: [FAULTS, "is read from where the reader left it"],
  },
  {
    name: "feed-without-incarnations",
    defect: "a place in a journal is used for the node's next store too",
    edits: [{ file: RESPONSES, find: " && place.incarnation === hybridClock.actor", replace: "" }],
    killedBy: [FAULTS, "new disks repeat the changes since the mark"],
  },
  {
    name: "feed-over-gaps",
    defect: "nobody notices that entries are missing",
    edits: [{ file: RESPONSES, find: "if (!follows(entry.before))", replace: "if (false)" }],
    killedBy: [PAGES, "trimmed by age and by size"],
  },
  {
    name: "feed-from-one-replica",
    defect: "a key is taken from the node with the entry, and not read at a quorum",
    edits: [{ file: PAGE, find: "holders.length < group.needed", replace: "false" }],
    killedBy: [FAULTS, "the entry of an earlier value comes late"],
  },
  {
    name: "feed-without-own-state",
    defect: "the read of a key does not include the state of the node with the entry",
    edits: [{ file: "core/coordinator/read.js", find: "this.tally.include(state)", replace: "undefined" }],
    killedBy: [FAULTS, "a write that only one replica has"],
  },
  {
    name: "feed-counts-unready",
    defect: "the state of a node that was not ready counts toward the quorum",
    edits: [{ file: PAGE, find: "responses.get(node)?.isReady === true", replace: "responses.has(node)" }],
    killedBy: [FAULTS, "only with a replica that is not ready"],
  },
  {
    name: "feed-skips-copies",
    defect: "no value that a new disk has copied is delivered",
    edits: [{ file: RESPONSES, find: " || copiedUs >= deliveredUs", replace: "" }],
    killedBy: [FAULTS, "new disks repeat the changes since the mark"],
  },
  {
    name: "feed-skips-old-tombstones",
    defect: "a copied tombstone is skipped if its timestamp is old",
    edits: [{ file: JOURNALS, find: "isDeleted ? undefined : ", replace: "" }],
    killedBy: [FAULTS, "new disks repeat the changes since the mark"],
  },
  {
    name: "feed-trusts-client-stamps",
    defect: "a copied value is skipped by a timestamp that its client has chosen",
    edits: [{ file: JOURNALS, find: "this.deps.hasClientStamps(bucket)", replace: "false" }],
    killedBy: [FAULTS, "whose clients set the timestamps"],
  },
  {
    name: "feed-mark-by-majority",
    defect: "the mark moves when the journals of a majority are read",
    edits: [{ file: CURSOR, find: "pages.size === nodes.length", replace: "2 * pages.size > nodes.length" }],
    killedBy: [FAULTS, "the mark has waited for it"],
  },
  {
    name: "collection-below-horizon",
    defect: "collecting a tombstone does not raise the horizon",
    edits: [{ file: "core/replica/tombstones.js", find: "records.some(isInFeed)", replace: "false" }],
    killedBy: [FAULTS, "a reader is told if these are gone"],
  },
  {
    name: "horizon-stays-on-its-disk",
    defect: "anti-entropy does not pass the horizon on",
    edits: [{ file: "core/repair/disk-news.js", find: "this.deps.horizon.hear(horizonUs);", replace: "" }],
    killedBy: [FAULTS, "a reader is told if these are gone"],
  },
  {
    name: "restore-below-horizon",
    defect: "becoming ready without enough ready owners does not raise the horizon",
    edits: [{ file: "core/replica/readiness.js", find: "this.host.onUnvouched();", replace: ";" }],
    killedBy: [FAULTS, "set back to copies"],
  },
  {
    name: "late-journal-below-horizon",
    defect: "a node that has written without entries does not raise the horizon when it hears of the feed",
    edits: [{ file: JOURNALS, find: "!this.isBlank", replace: "false" }],
    killedBy: [PAGES, "has written without entries"],
  },
  {
    name: "drop-raises-horizon",
    defect: "the feed that begins with a drop raises the horizon of all other feeds",
    edits: [{ file: JOURNALS, find: " && !sparesOthers", replace: "" }],
    killedBy: ["core/feed/feed-drops.test", "the drop of another bucket"],
  },
  {
    name: "drop-expires-first-request",
    defect: "a reader without a cursor is told that its cursor has expired",
    edits: [{ file: "core/feed/feed.js", find: "if (cursor !== undefined)", replace: "if (true)" }],
    killedBy: ["core/feed/feed-drops.test", "first request meets a drop"],
  },
  {
    name: "journal-trimmed-after-outage",
    defect: "a node trims its journal as soon as it is back",
    edits: [{ file: UPKEEP, find: "this.trimHold.isOver", replace: "true" }],
    killedBy: [FAULTS, "does not trim them before they are read"],
  },
  {
    name: "collection-during-outage",
    defect: "the tombstones of a feed are collected while a member is down",
    edits: [{ file: UPKEEP, find: "this.collectionHold.isOver", replace: "true" }],
    killedBy: [FAULTS, "is collected while a member is down"],
  },
  {
    name: "feed-takes-foreign-cursors",
    defect: "the cursor of another cluster is read from its mark on",
    edits: [{ file: "core/feed/feed.js", find: "if (isForeign(cursor, round))", replace: "if (false)" }],
    killedBy: [FAULTS, "the cursor of another cluster"],
  },
  {
    name: "feed-ends-before-late-nodes",
    defect: "a reader has caught up although a node that is up was not read",
    edits: [{ file: "core/feed/feed.js", find: "reason !== IS_DOWN", replace: "false" }],
    killedBy: [FAULTS, "a node that is up is unread"],
  },
  {
    name: "feed-waits-for-stalled-nodes",
    defect: "every page waits for a node that does not answer",
    edits: [{ file: "core/feed/feed.js", find: "cursor && this.stalled", replace: "undefined" }],
    killedBy: [FAULTS, "a stalled node delays one page"],
  },
  {
    name: "journal-outruns-trimming",
    defect: "the pieces in which a journal is trimmed do not grow with the writes",
    edits: [{ file: UPKEEP, find: "PIECE_ENTRIES + appendedSince", replace: "PIECE_ENTRIES" }],
    killedBy: [PAGES, "keeps up with bulk writes"],
  },
  {
    name: "feed-without-clears",
    defect: "a cleared range gets no entry",
    edits: [{ file: JOURNALS, find: "!isKnown(range)", replace: "false" }],
    killedBy: [CLEARS, "arrives as one change"],
  },
  {
    name: "feed-without-survivors",
    defect: "a clear is not followed by the cells that survive it",
    edits: [{ file: "core/feed/feed-survivors.js", find: "of outcome.cells)", replace: "of [])" }],
    killedBy: [CLEARS, "survivors follow a clear"],
  },
  {
    name: "mark-before-survivors",
    defect: "the mark of a cursor moves while the survivors of a clear are still to come",
    edits: [{ file: CURSOR, find: " || survivors !== undefined", replace: "" }],
    killedBy: [CLEARS, "survivors follow a clear"],
  },
  {
    name: "feed-forgets-earlier-datacenter",
    defect: "after a move, keys are read in the new datacenter alone",
    edits: [{ file: MAJORITIES, find: "usedUs >= spreadBeforeUs", replace: "false" }],
    killedBy: [DATACENTERS, "after a move no key goes back"],
  },
  {
    name: "feed-forgets-during-outage",
    defect: "an earlier datacenter is forgotten while it is cut off",
    edits: [{ file: REACH, find: "this.deps.isCalm()", replace: "true" }],
    killedBy: [DATACENTERS, "not during an outage"],
  },
  {
    name: "feed-forgets-global-majority",
    defect: "a cursor of the previous release is read at the local majority alone",
    edits: [{ file: MAJORITIES, find: "[{ name: ALL_DATACENTERS, usedUs: nowUs }]", replace: "[]" }],
    killedBy: [DATACENTERS, "of the previous release"],
  },
  {
    name: "feed-local-before-upgrade",
    defect: "a cursor becomes local while nodes would drop its majorities",
    edits: [{ file: REACH, find: "many.clusterVersion.has(13)", replace: "true" }],
    killedBy: [DATACENTERS, "of the previous release"],
  },
  {
    name: "feed-ends-without-datacenter",
    defect: "a reader has caught up although a datacenter is cut off",
    edits: [{ file: "core/feed/feed.js", find: " || this.unreachable.length > 0", replace: "" }],
    killedBy: [DATACENTERS, "does not claim to have caught up"],
  },
  {
    name: "feed-counts-far-journals",
    defect: "equal states in other datacenters stand for the read of the local majority",
    edits: [{ file: PAGE, find: "planFor(level, ", replace: 'planFor("QUORUM", ' }],
    killedBy: [DATACENTERS, "reaches the local majority"],
  },
];
