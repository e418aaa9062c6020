/**
 * Closes everything that a bench has opened: at its end, after a failure, and on Ctrl-C. No process and no folder is
 * left behind.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { onStopSignals } from "../../src/cli/exit.js";
import { removeAtEnd } from "./leftovers.js";

/** The exit code of a process that Ctrl-C has ended. */
export const INTERRUPTED = 130;

export interface Closable {
  close(): Promise<void>;
}

/** Has a thing closed at the end of the work. */
export type Keep = <Kept extends Closable>(thing: Kept) => Kept;

/** The close functions of all things that are open. */
const open = new Set<() => Promise<void>>();

let onInterrupt: (() => void) | undefined;
let hasSignal = false;
let working = 0;
let signals: Disposable | undefined;

/**
 * Has Ctrl-C call `interrupt` while there is something to close. At other times the signal itself ends the process: a
 * bench that only computes would never come to run a handler.
 */
export function interruptWith(interrupt: () => void): void {
  onInterrupt = () => {
    hasSignal = true;
    interrupt();
  };
}

/** Runs `work`, and then closes what it has kept, the last first. */
export async function closingAfter<Result>(work: (keep: Keep) => Promise<Result>): Promise<Result> {
  const opened: Array<() => Promise<void>> = [];
  if (working++ === 0 && onInterrupt !== undefined)
    signals = onStopSignals(onInterrupt, () => process.exit(INTERRUPTED));
  try {
    return await work((thing) => {
      opened.unshift(closer(thing));
      return thing;
    });
  } finally {
    for (const close of opened) await close();
    if (--working === 0) signals?.[Symbol.dispose]();
  }
}

/** Closes everything that is still open, and waits for it. */
export async function closeAll(): Promise<void> {
  await Promise.all([...open].map((close) => close()));
}

/** Whether the bench has been interrupted, so that it must start nothing more. */
export function wasInterrupted(): boolean {
  return hasSignal;
}

/** A temporary folder; closing removes it. */
export function temporaryFolder(): Closable & { readonly path: string } {
  const path = removeAtEnd(mkdtempSync(join(tmpdir(), "murmur-bench-")));
  return { path, close: async () => rmSync(path, { recursive: true, force: true }) };
}

/**
 * Closes only once. Ctrl-C ends the nodes too, so a bench may have failed and be closing already when the signal
 * arrives.
 */
function closer(thing: Closable): () => Promise<void> {
  let closing: Promise<void> | undefined;
  const close = () => {
    closing ??= thing.close().finally(() => open.delete(close));
    return closing;
  };
  open.add(close);
  return close;
}
