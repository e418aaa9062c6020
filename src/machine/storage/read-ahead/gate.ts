/**
 * The gate between the threads that read ahead and the last pass of a checkpoint.
 *
 * SQLite begins its WAL again only if no reader has begun before the end of that pass. Threads that read all the time
 * would never leave such a moment, and the WAL would grow without end. So the pass closes the gate, and waits for them.
 */

const CLOSED = 0;
const INSIDE = 1;
/** A disk that takes longer for one read is broken, or its thread has died. The next checkpoint tries again. */
const WAIT_MS_MAX = 1000;

export function newGate(): Int32Array {
  return new Int32Array(new SharedArrayBuffer(2 * Int32Array.BYTES_PER_ELEMENT));
}

/** Runs `read` as soon as the gate is open. */
export function throughGate<Result>(gate: Int32Array, read: () => Result): Result {
  for (;;) {
    Atomics.add(gate, INSIDE, 1);
    try {
      if (Atomics.load(gate, CLOSED) === 0) return read();
    } finally {
      if (Atomics.sub(gate, INSIDE, 1) === 1) Atomics.notify(gate, INSIDE);
    }
    Atomics.wait(gate, CLOSED, 1);
  }
}

/** Closes the gate, and runs `work` while no thread reads. */
export function withoutReaders<Result>(gate: Int32Array, work: () => Result): Result {
  Atomics.store(gate, CLOSED, 1);
  try {
    for (let inside = Atomics.load(gate, INSIDE); inside > 0; inside = Atomics.load(gate, INSIDE)) {
      if (Atomics.wait(gate, INSIDE, inside, WAIT_MS_MAX) === "timed-out") break;
    }
    return work();
  } finally {
    Atomics.store(gate, CLOSED, 0);
    Atomics.notify(gate, CLOSED);
  }
}
