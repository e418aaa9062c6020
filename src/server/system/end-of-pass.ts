/**
 * The end of a pass of the event loop, when all inputs that were ready have been read.
 *
 * Work waits until then, so that many inputs share it. It has a fixed order, in which each stage feeds the later ones
 * within the same pass: the writes of clients join the group of those that peers have sent, and the messages of both
 * leave with one system call for each peer.
 */

const STAGES = ["requests", "storage", "transport"] as const;
type Stage = (typeof STAGES)[number];

/** The callbacks that wait for each stage. */
const waiting: ((() => void)[] | undefined)[] = STAGES.map(() => undefined);
let isScheduled = false;

/** Calls `callback` at the end of this pass, or of the next one if its stage is over. */
export function atEndOfPass(stage: Stage, callback: () => void): void {
  const index = STAGES.indexOf(stage);
  if (waiting[index] === undefined) waiting[index] = [callback];
  else waiting[index].push(callback);

  if (!isScheduled) setImmediate(runFrom);
  isScheduled = true;
}

function runFrom(first = 0): void {
  const index = busyStageFrom(first);
  const callbacks = waiting[index] ?? [];
  waiting[index] = undefined;
  try {
    for (const callback of callbacks) callback();
  } finally {
    // The next stage waits for a tick, so that the responses to clients leave in between.
    if (busyStageFrom(index + 1) >= 0) process.nextTick(runFrom, index + 1);
    else if (busyStageFrom(0) >= 0) setImmediate(runFrom);
    else isScheduled = false;
  }
}

function busyStageFrom(first: number): number {
  return waiting.findIndex((callbacks, index) => index >= first && callbacks !== undefined);
}
