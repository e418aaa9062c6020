/** Defects of secondary indexes. */
import type { Script } from "../../../src/sim/script/script.js";
import type { DirectedMutant, Mutant } from "./mutant.js";

const FIND = "core/indexes/find.js";
const SCAN = "core/indexes/index-scan.js";
const PAGES = "core/indexes/index-pages.js";
const ENTRIES = "core/indexes/index-entries.js";
const WALK = "core/indexes/index-walk.js";
const BACKLOG = "core/indexes/backlog.js";

const QUERIES = "core/indexes/find.test";
const ARRAYS = "core/indexes/arrays.test";
const LONG_ARRAYS = "core/indexes/backlog.test";
const COUNTS = "core/indexes/value-counts.test";
const UPKEEP = "core/indexes/index-upkeep.test";

const withIndex = ({ shape }: Script) => shape.indexed !== undefined;

export const INDEX_MUTANTS: readonly Mutant[] = [
  {
    name: "query-trusts-entries",
    defect: "a query returns a key that has an entry, although its value no longer matches",
    edits: [
      {
        file: FIND,
        find: "read?.view ?? lattice.view(state, nowMs));",
        replace: `read?.view ?? lattice.view(state, nowMs));
          if (places.length === 0 && read) {
            this.items.add(candidate.place, { key: keyIn(candidate.storageKey), sort: sortIn(candidate.storageKey), view: read.view });
          }`,
      },
    ],
    needs: withIndex,
  },
  {
    name: "query-asks-one-owner",
    defect: "a query takes the entries of one owner of each partition",
    killedBy: ["core/indexes/find.test", "a key that one replica has missed is found"],
    edits: [{ file: SCAN, find: "Math.max(0, needed - counted)", replace: "Math.max(0, 1 - counted)" }],
    needs: withIndex,
  },
];

/** Few seeds kill these, so each names a directed test that fails with it, in place of a seed. */
export const DIRECTED_INDEX_MUTANTS: readonly DirectedMutant[] = [
  {
    name: "query-repeats-an-array",
    defect: "a query returns a value once for each page on which an element matches",
    edits: [
      {
        file: FIND,
        find: "!matches(this.request.query, tuple)",
        replace: `!matches(this.request.query, tuple) ||
          (this.request.after && this.compare(termOf(parsedFields, tuple), this.request.after) < 0)`,
      },
    ],
    killedBy: [ARRAYS, "at its first matching element: register"],
  },
  {
    name: "query-drops-a-moved-key",
    defect: "a query leaves out a key whose value has changed since its entry was read",
    edits: [
      {
        file: FIND,
        find: "if (read?.ok === false)",
        replace:
          "if (read?.ok && !read.view.contents.some((each) => candidate.place.join().startsWith(this.firstTermOf(each)?.join()))) continue;\nif (read?.ok === false)",
      },
    ],
    killedBy: [QUERIES, "while keys move within the first page"],
  },
  {
    name: "query-goes-on-past-the-shortest",
    defect: "a page of a query ends where the longest answer ends",
    edits: [{ file: SCAN, find: ".sort(compare);", replace: ".sort(compare).reverse();" }],
    killedBy: [QUERIES, "a page ends where the shortest answer ends"],
  },
  {
    name: "accepted-state-has-no-entry",
    defect: "the values of agreed buckets get entries only when they are in a row",
    edits: [
      {
        file: ENTRIES,
        find: "if (!isStorageKey(storageKey))",
        replace: "if (!isStorageKey(storageKey) || isAccepted)",
      },
    ],
    killedBy: [QUERIES, "while it is only accepted"],
  },
  {
    name: "query-counts-rebuilding-owner",
    defect: "the entries of an owner that is not ready count",
    edits: [{ file: PAGES, find: "ready: this.readyPartitions(request)", replace: "ready: undefined" }],
    killedBy: [QUERIES, "counts only where it is ready"],
  },
  {
    name: "query-of-half-an-index",
    defect: "a node answers queries while it builds the index",
    edits: [{ file: PAGES, find: " || !isBuilt(index)", replace: "" }],
    killedBy: [QUERIES, "refused until a majority has built the index"],
  },
  {
    name: "index-built-without-barrier",
    defect: "the building reads the rows while earlier commits are pending",
    edits: [
      {
        file: WALK,
        find: "start() {\n        this.job.startWith((step) => this.save(step, this.progress));",
        replace: `start() {
          if (!this.isBuilt) this.progress = { ...this.progress, position: Uint8Array.of(1, 0) };
          this.job.start();`,
      },
    ],
    killedBy: [UPKEEP, "a write that is pending when the index is created"],
  },
  {
    name: "count-misses-pending-rows",
    defect: "a walk does not count the new rows that are not durable yet",
    edits: [{ file: "core/indexes/index-slice.js", find: "of unseen.values()", replace: "of []" }],
    killedBy: [COUNTS, "writes during the building"],
  },
  {
    name: "count-keeps-failed-write",
    defect: "a write whose commit has failed stays in the counts",
    edits: [{ file: ENTRIES, find: "of commit.changes", replace: "of []" }],
    killedBy: [COUNTS, "fails on a full disk"],
  },
  {
    name: "query-ignores-the-backlog",
    defect: "a query misses the records whose entries are not written yet",
    edits: [{ file: PAGES, find: "this.deps.backlog.firstPlaces(index, request)", replace: "[]" }],
    killedBy: [LONG_ARRAYS, "is found at once"],
  },
  {
    name: "backlog-forgets-begun-values",
    defect: "the entries of a value stay for good if it is replaced while they are written",
    edits: [{ file: BACKLOG, find: " && known?.isBegun === false", replace: "" }],
    killedBy: [LONG_ARRAYS, "while its entries are written"],
  },
  {
    name: "backlog-ends-with-its-process",
    defect: "a node does not read its backlog at a start",
    edits: [{ file: "core/indexes/index-upkeep.js", find: "deps.backlog.load()", replace: "[]" }],
    killedBy: [LONG_ARRAYS, "in the middle of its backlog: register"],
  },
  {
    name: "deletes-overfill-the-disk",
    defect: "deletes remove all their entries in their own commit, however little room the disk has",
    edits: [{ file: ENTRIES, find: "removed.length > this.entriesLeft", replace: "false" }],
    killedBy: [LONG_ARRAYS, "all entries go: team"],
  },
  {
    name: "entries-take-the-reserve",
    defect: "a nearly full disk takes any number of indexed values at once",
    edits: [{ file: "core/indexes/disk-gate.js", find: "this.entriesMax >= AMPLE_ENTRIES", replace: "true" }],
    killedBy: [LONG_ARRAYS, "takes few indexed values at once"],
  },
  {
    name: "full-backlog-lets-writes-begin",
    defect: "a node with a full backlog leaves the refusal of long arrays to the replicas",
    edits: [{ file: "core/node/client-requests.js", find: "!backlog.isFull", replace: "true" }],
    killedBy: [LONG_ARRAYS, "so that clients send them again"],
  },
  {
    name: "full-backlog-lets-writers-go-on",
    defect: "a writer gets its response while the backlog is still full",
    edits: [{ file: BACKLOG, find: "if (this.isFull)", replace: "if (false)" }],
    killedBy: [LONG_ARRAYS, "waits until the backlog has room"],
  },
  {
    name: "walk-parses-for-each-leftover",
    defect: "the walk works out the terms of an array again for each entry that its former value has left",
    edits: [{ file: "core/indexes/known-terms.js", find: "? known.digests :", replace: "? undefined :" }],
    killedBy: [LONG_ARRAYS, "without parsing the new one"],
  },
  {
    name: "backlog-keeps-keys-locked",
    defect: "a replica with an overfull backlog refuses the value that an agreed key has already",
    edits: [{ file: ENTRIES, find: ".filter(isNew)", replace: "" }],
    killedBy: [LONG_ARRAYS, "let transactions end"],
  },
  {
    name: "index-outlives-incarnation",
    defect: "an index stays built when its store may have lost entries",
    edits: [{ file: WALK, find: "stored?.actor === hybridClock.actor &&", replace: "stored !== undefined &&" }],
    killedBy: [UPKEEP, "a copied store builds its index again"],
  },
];
