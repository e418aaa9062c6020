/** The interface between the storage suite and an implementation of Storage, and helpers for the tests. */
import assert from "node:assert/strict";
import type { Storage, StorageError, Write } from "../../../src/core/ports.js";

/** One storage with its disk. It waits for events, and never for a fixed time. */
export interface Harness {
  /** The present storage: another object after a crash. */
  readonly storage: Storage;
  /** Lets released groups begin to be written, but not necessarily end. */
  begin(): Promise<void>;
  /** Waits until all earlier commits have called back. */
  settle(): Promise<void>;
  /** Crashes like a process after kill -9, and opens the files again. */
  crash(): void;
  /** On a full disk every write that needs space fails. */
  setFull(isFull: boolean): void;
  /** Ends the storage and removes its disk. */
  close(): Promise<void>;
}

/** The outcome of a commit; undefined until it has called back. */
export interface Outcome {
  error?: StorageError | undefined;
  isDone: boolean;
}

/** Commits and releases a batch. */
export function commit(storage: Storage, batch: readonly Write[]): Outcome {
  const outcome: Outcome = { isDone: false };
  storage.commit(batch, (error) => {
    assert.equal(outcome.isDone, false, "a commit calls back once");
    outcome.error = error;
    outcome.isDone = true;
  });
  storage.release();
  return outcome;
}

/** Commits a barrier, which is done when all earlier commits have called back. */
export function barrier(storage: Storage): Promise<void> {
  return new Promise((resolve) => {
    storage.commit([], () => resolve());
    storage.release();
  });
}

export const bytes = (...values: number[]): Uint8Array => Uint8Array.from(values);
export const text = (value: string): Uint8Array => new TextEncoder().encode(value);
export const put = (key: string, value: string): Write => ({ key: text(key), value: text(value) });
export const remove = (key: string): Write => ({ key: text(key), value: undefined });
