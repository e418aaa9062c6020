/**
 * Defects of clears: one for each rule of core/replica/rows/marks.ts and each step of core/coordinator/rows/clear.ts.
 */
import type { Script } from "../../../src/sim/script/script.js";
import type { DirectedMutant, Mutant } from "./mutant.js";

const CLEAR = "core/coordinator/rows/clear.js";
const REPLICA = "core/replica/replica.js";
const TESTS = "core/coordinator/rows/clear.test";

const hasClears = ({ steps }: Script) => steps.some(({ deed }) => "clear" in deed);

export const CLEAR_MUTANTS: readonly Mutant[] = [
  {
    name: "cleared-cell-is-absent",
    defect: "an owner answers for a cleared cell that it is absent, and not with a tombstone",
    needs: hasClears,
    edits: [
      {
        file: REPLICA,
        find: 'status: state === undefined ? "absent" : "found", isReady, state }',
        replace:
          'status: state && state === stored ? "found" : "absent", isReady, state: state === stored ? state : undefined }',
      },
    ],
  },
];

/** These need a replica or a clock that is behind at one certain moment, so each names a directed test that fails with it. */
export const DIRECTED_CLEAR_MUTANTS: readonly DirectedMutant[] = [
  {
    name: "page-without-mark",
    defect: "a page of a range comes without the mark of its key",
    killedBy: [TESTS, "from a forward range"],
    edits: [
      { file: "core/replica/listing/scan.js", find: "[{ sort: NO_BYTES, state: mark.encode() }, ...", replace: "[..." },
      {
        file: "core/replica/listing/scan.js",
        find: "return { isReady, state: undefined, next: end };",
        replace: "return { isReady, state: undefined, next: undefined };",
      },
    ],
  },
  {
    name: "put-below-mark-is-ok",
    defect: "a put below the mark is acknowledged, and not answered as superseded",
    killedBy: [TESTS, "with an earlier timestamp"],
    edits: [
      {
        file: REPLICA,
        find: "{ record: stored.record, state }, onResult)",
        replace:
          '{ record: stored.record, state }, (status, stamp) => status === "superseded" && state !== stored.state ? onResult("ok") : onResult(status, stamp))',
      },
    ],
  },
  {
    name: "clear-by-own-clock",
    defect: "a clear is stamped by the clock of its coordinator alone",
    killedBy: [TESTS, "from a clock that is ahead"],
    edits: [{ file: CLEAR, find: "tick(aboveUs,", replace: "tick(0," }],
  },
  {
    name: "clear-answers-at-once",
    defect: "a clear is acknowledged while a member may still stamp a put below it",
    killedBy: [TESTS, "that is cut off"],
    edits: [{ file: CLEAR, find: "if (behind.size === 0)", replace: "if (true)" }],
  },
  {
    name: "mark-collected-early",
    defect: "a mark is collected while cells that it covers are still stored",
    killedBy: [TESTS, "only when every replica has purged"],
    edits: [{ file: "core/replica/tombstones.js", find: " && this.isPurged(storageKey, record)", replace: "" }],
  },
  {
    name: "reverse-page-cut-as-forward",
    defect: "a page of a reverse range is cut at the lowest end of the owners' pages, as a forward one is",
    killedBy: ["core/coordinator/rows/range.test", "a reverse page is cut at the highest end"],
    edits: [
      {
        file: "core/coordinator/rows/range.js",
        find: "compareBytes(end, other) > 0",
        replace: "compareBytes(end, other) < 0",
      },
    ],
  },
  {
    name: "cell-stamps-forgotten",
    defect: "an owner forgets in a restart how high the stamps of its cells are",
    killedBy: [TESTS, "from a clock that is ahead"],
    edits: [
      {
        file: "core/replica/rows/cell-stamps.js",
        find: "this.highestUs = this.storedUs;",
        replace: "this.highestUs = 0;",
      },
    ],
  },
];
