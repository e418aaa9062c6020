/** Defects of background repair: comparing replicas, moving records, scrubbing. */

import { ROTTEN_KEYS } from "../../../src/sim/script/draw-faults.js";
import { scrubsSoon } from "../../../src/sim/script/draw-rot.js";
import type { Script } from "../../../src/sim/script/script.js";
import { type Mutant, withFault } from "./mutant.js";

const SESSION = "core/repair/exchange.js";
const TRANSFER = "core/repair/transfer.js";
const SYNC = "core/repair/anti-entropy.js";
const SYNC_PARTS = "core/repair/blocks.js";
const SCRUB = "core/repair/scrub.js";

const scrubs = ({ shape }: Script) => scrubsSoon(shape);

export const SYNC_MUTANTS: readonly Mutant[] = [
  {
    name: "sync-sees-no-difference",
    defect: "a node that is asked to compare always answers that both replicas are equal",
    edits: [
      {
        file: SYNC,
        find: "const same = equalBytes(merkle.digestOf(partitionsIn(ring, from, request.scope).byPlacement), request.digest);",
        replace: "const same = true;",
      },
    ],
  },
  {
    name: "sync-moves-nothing",
    defect: "rows that differ are found, but neither pulled nor pushed",
    edits: [{ file: SESSION, find: "this.transfer[direction](storageKey);", replace: "void direction;" }],
  },
  {
    name: "sync-skips-tombstones",
    defect: "a sync moves values, but no tombstones",
    edits: [
      { file: TRANSFER, find: "if (state === undefined)", replace: "if (state === undefined || state[1] === 1)" },
    ],
  },
  {
    name: "repair-gives-up-last-copy",
    defect: "a record that could not be read is replaced at once, although too few of the other replicas are ready",
    killedBy: ["core/repair/record-repair.test", "a passing read error does not replace the last copy"],
    edits: [{ file: "core/repair/record-repair.js", find: "damaged.rereads < REREADS_MAX", replace: "false" }],
  },
  {
    name: "repair-hides-last-copy",
    defect: "a record that may be the last copy of a write is replaced without a report",
    killedBy: ["core/repair/record-repair.test", "is a loss that all nodes report"],
    edits: [{ file: "core/repair/record-repair.js", find: "mayBeLastCopy && !replica", replace: "false && !replica" }],
  },
  {
    name: "sync-stamps-anew",
    defect: "a row that a sync moves gets a higher stamp",
    killedBy: ["core/repair/sync.test", "a node that was down gets each row once"],
    edits: [
      {
        file: TRANSFER,
        find: "return [{ storageKey, state, createdAtUs }];",
        replace: "return [{ storageKey, state: state.map((byte, at) => (at === 9 ? byte | 1 : byte)), createdAtUs }];",
      },
    ],
  },
  {
    name: "every-row-is-young",
    defect: "every difference counts as a write under way, and is not repaired",
    edits: [
      {
        file: SYNC_PARTS,
        find: "return ageMs >= 0 && ageMs < deps.limits.settleMs;",
        replace: "return Math.abs(ageMs) < Infinity;",
      },
    ],
  },
];

export const HEAL_MUTANTS: readonly Mutant[] = [
  {
    name: "scrubber-believes-all",
    defect: "the scrubber reads every row, but checks no checksum",
    needs: scrubs,
    edits: [{ file: SCRUB, find: "if (isSoundRecord(key, value))\n", replace: "" }],
  },
  {
    name: "scrubber-passes-over-gaps",
    defect: "the scrubber skips rows that the disk cannot read, and does not report them",
    needs: scrubs,
    killedBy: ["core/repair/scrub.test", "a row that the disk cannot read"],
    edits: [{ file: SCRUB, find: 'this.note("gap");', replace: "return;" }],
  },
  {
    name: "scrubber-misses-nothing",
    defect: "the scrubber does not compare the leaves of the hash tree with the stored rows",
    needs: withFault(ROTTEN_KEYS),
    edits: [{ file: SCRUB, find: 'this.note("leaf");', replace: "return;" }],
  },
  {
    name: "scrubber-keeps-strays",
    defect: "the scrubber does not remove rows that lie under a damaged key",
    needs: withFault(ROTTEN_KEYS),
    edits: [{ file: SCRUB, find: "this.onStray(key);", replace: "return;" }],
  },
];
