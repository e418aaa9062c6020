/**
 * One run of the command: its streams, its environment, and what it has learned so far. Usually the run is the whole
 * process. Tests run many commands in one process, also at the same time, each with its own streams.
 */
import { AsyncLocalStorage } from "node:async_hooks";
import type { Readable, Writable } from "node:stream";
import type { WriteStream } from "node:tty";

/** A terminal, a pipe or a file. */
export type OutputStream = Writable & Partial<Pick<WriteStream, "isTTY" | "columns" | "hasColors">>;

/** What a run uses of its process. Relative paths always begin in the folder of the process. */
export interface Invocation {
  readonly stdin: Readable & { readonly isTTY?: boolean; readonly fd?: number };
  readonly stdout: OutputStream;
  readonly stderr: OutputStream;
  readonly env: Readonly<Record<string, string | undefined>>;
  /** The run is a line of `murmur shell`, so other output follows its own. */
  readonly isInShell?: boolean;
  /** The exit code if the run ends early because nobody reads stdout any more. */
  exitCode?: number | string | null | undefined;
}

/**
 * The run to which the current code belongs. AsyncLocalStorage makes all promises of a process slower once it is used,
 * so only tests use it.
 */
const running = new AsyncLocalStorage<Invocation>();
let current: Invocation = process;

export function invocation(): Invocation {
  return running.getStore() ?? current;
}

/** Begins the next run of a process that makes one after the other, as that of the shell does. */
export function beginInvocation(own: Invocation): void {
  current = own;
}

/** Runs `work`, and all that it starts, with these streams in place of those of the process. */
export function within<Result>(own: Invocation, work: () => Result): Result {
  return running.run(own, work);
}

/** State that each run has for itself, in place of a variable of a module. */
export function perInvocation<State>(create: () => State): () => State {
  const states = new WeakMap<Invocation, State>();
  return () => states.getOrInsertComputed(invocation(), () => create());
}
