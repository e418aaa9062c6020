/** Defects of changes of the layout. Only the seeds that draw such changes can kill them. */
import type { Script } from "../../src/sim/script/script.js";
import type { Mutant } from "./mutant.js";

const COPYING = "repair/copying.js";
const LEADER = "cluster-log/next-command.js";
const PROPOSER = "coordinator/proposer.js";

const lags = ({ shape }: Script) => shape.hasLog === false && (shape.lagMsMax ?? 0) > 100;
const agrees = ({ shape }: Script) => shape.hasAgreedCell === true;

const DEFECTS: readonly Mutant[] = [
  {
    name: "writes-to-one-layout",
    defect: "while a partition moves, only the owners that are asked get its writes",
    edits: [{ file: "ring/ring.js", find: "isInBoth && this.isMoving(placement, partition)", replace: "false" }],
  },
  {
    name: "copies-nothing",
    defect: "a new owner answers reads without having copied its partition",
    edits: [
      { file: COPYING, find: "readiness.isCovered(placement, partition, met)", replace: "true" },
      { file: COPYING, find: "const up = this.sources.filter(isAlive);", replace: "const up = [];" },
      { file: COPYING, find: "!this.tried.has(source) && this.parts.isAlive(source)", replace: "false" },
    ],
  },
  {
    name: "copies-from-one",
    defect: "a new owner copies from one old owner, which may lack a write that a majority holds",
    edits: [
      { file: COPYING, find: "readiness.isCovered(placement, partition, met)", replace: "met.ready.size > 0" },
      { file: COPYING, find: "if (!this.tried.has(source))", replace: "if (false)" },
    ],
  },
  {
    name: "copies-early",
    defect: "a new owner copies from an old one that still takes writes which the new owners do not get",
    needs: lags,
    edits: [
      { file: "repair/sync-scope.js", find: "(scope?.step ?? FIRST_STEP) === ring.step", replace: "true" },
      { file: LEADER, find: "[...lacking(old, isHere), ...lacking(next, isHere)]", replace: "[]" },
      { file: "rpc/rpc.js", find: "Math.abs(ahead) <= 1 && ", replace: "" },
    ],
  },
  {
    name: "takes-old-steps",
    defect: "an owner serves the requests of any step",
    needs: lags,
    edits: [
      { file: "rpc/rpc.js", find: "step !== this.topology.step && !this.isNear", replace: "false && !this.isNear" },
    ],
  },
  {
    name: "waits-for-nobody",
    defect: "the next phase begins although a majority of the owners may still be in the one before the last",
    needs: lags,
    edits: [{ file: LEADER, find: "[...lacking(old, isHere), ...lacking(next, isHere)]", replace: "[]" }],
  },
  {
    name: "keeps-its-old-plan",
    defect: "a request counts the owners of an earlier step, though its frames carry the present one",
    needs: lags,
    edits: [
      { file: "coordinator/quorum-request.js", find: "this.parts.ring.step !== this.step", replace: "false" },
      { file: PROPOSER, find: "if (ring.step !== step)", replace: "if (false)" },
    ],
  },
  {
    name: "answers-before-it-moves",
    defect: "a read answers a value that the owners of the other layout do not hold",
    edits: [{ file: "coordinator/quorum.js", find: "(isEmpty || this.alsoHeld.every(isHeld))", replace: "true" }],
  },
  {
    name: "leaves-without-hand-over",
    defect: "a former owner deletes rows that no present owner has",
    edits: [
      { file: "repair/exchange.js", find: "differenceOf(theirs, ours)", replace: "differenceOf(theirs, theirs)" },
    ],
  },
  {
    name: "copies-no-records",
    defect: "a new owner copies the rows of agreed cells, but not what the old owners have accepted",
    needs: agrees,
    edits: [{ file: COPYING, find: "!hasAgreements() ||", replace: "true ||" }],
  },
  {
    name: "accepts-in-one-layout",
    defect: "a change of an agreed cell is decided by the asked owners alone",
    needs: agrees,
    edits: [{ file: PROPOSER, find: "this.askAll(held, ", replace: "this.askAll(held.slice(0, 1), " }],
  },
  {
    name: "begins-below-old-ballots",
    defect: "after a change, ballots may be lower than those that only former owners know",
    needs: agrees,
    edits: [{ file: LEADER, find: 'topology.phase === "pause" ? Math.max(...ballots) : 0', replace: "0" }],
  },
];

export const LAYOUT_MUTANTS: readonly Mutant[] = DEFECTS.map((mutant) => ({ ...mutant, changesLayout: true }));
