/**
 * The end of a pass of the event loop, when all inputs that were ready have been read.
 *
 * Work waits until then, so that many inputs share it. It has a fixed order, in which each stage feeds the later ones
 * within the same pass: the writes of clients join the group of those that peers have sent, and the messages of both
 * leave with one system call for each peer.
 */

const STAGES = ["requests", "storage", "transport"] as const;
type Stage = (typeof STAGES)[number];

/** The callbacks of each stage whose immediate is set. */
const waiting: ((() => void)[] | undefined)[] = STAGES.map(() => undefined);

/** Calls `callback` at the end of this pass, or of the next one if its stage is over. */
export function atEndOfPass(stage: Stage, callback: () => void): void {
  const index = STAGES.indexOf(stage);
  // Each stage has an immediate of its own, so that the responses to clients leave in between.
  if (waiting[index] === undefined) for (let each = 0; each < STAGES.length; each++) arm(each);
  waiting[index]?.push(callback);
}

function arm(index: number): void {
  if (waiting[index] !== undefined) return;
  waiting[index] = [];
  setImmediate(run, index);
}

function run(index: number): void {
  const callbacks = waiting[index] ?? [];
  waiting[index] = undefined;
  for (const callback of callbacks) callback();
}
