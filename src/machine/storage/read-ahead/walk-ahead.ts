/**
 * Reading ahead of a walk through a store that is not cached, as a backup makes it.
 *
 * The walk follows the keys, but large values lie in the order in which they were written, so it waits for the disk at
 * each of them. Once it has waited for a while, threads get the keys of its next steps, and wait side by side.
 */
import type { Worker } from "node:worker_threads";
import { DEFAULT_LIMITS } from "../../../core/config/limits.js";
import { readSlice, type Slice } from "../../../core/replica/slice.js";
import { bytesToMapKey, compareBytes } from "../../../util/bytes.js";
import type { Connection } from "../open.js";
import { Table } from "../table.js";
import { newGate } from "./gate.js";
import { THREAD } from "./read-ahead.js";
import { ReadTimer } from "./read-timer.js";
import type { ThreadData, ThreadOrder } from "./worker.js";

/** A walk that waits less than this is over before threads would pay. */
const WAITED_MS_MIN = 1000;

export class WalkAhead {
  private waitedMs = 0;
  private threads: (Worker | undefined)[] = [];
  private readonly keys: Table;
  /** The threads have been given the keys before this one. */
  private givenTo: Uint8Array = new Uint8Array();

  constructor(
    private readonly connection: Connection,
    private readonly timer: Pick<ReadTimer, "start" | "stop"> = new ReadTimer(),
  ) {
    this.keys = new Table(connection, "x''");
  }

  /** Makes one step of the walk, which ends at `to`. */
  step(to: Uint8Array, read: () => Slice): Slice {
    this.timer.start();
    const slice = read();
    const { entries, next } = slice;
    const bytes = entries.reduce((sum, { value }) => sum + value.length, 0);
    this.waitedMs += this.timer.stop(entries.length, bytes);
    if (next === undefined || this.waitedMs < WAITED_MS_MIN) return slice;
    // The threads stay two steps ahead, so that they read on while the walk writes its copy.
    if (compareBytes(this.givenTo, next) > 0) this.give(this.givenTo, to, entries.length);
    else this.give(next, to, 2 * entries.length);
    return slice;
  }

  end(): void {
    for (const thread of this.threads) thread?.postMessage("end" satisfies ThreadOrder);
  }

  private give(from: Uint8Array, to: Uint8Array, count: number): void {
    const { entries, next = to } = readSlice(this.keys, from, to, { rowsMax: Math.max(1, count), bytesMax: Infinity });
    this.givenTo = next;
    if (this.threads.length === 0)
      this.threads = Array.from({ length: DEFAULT_LIMITS.readThreadsMax }, () => this.start());
    for (const [index, thread] of this.threads.entries()) {
      const share = entries.filter((_, at) => at % this.threads.length === index);
      thread?.postMessage(share.map(({ key }) => bytesToMapKey(key)) satisfies ThreadOrder);
    }
  }

  /** A thread that fails only costs time: the walk reads its keys itself. */
  private start(): Worker | undefined {
    const workerData: ThreadData = { file: this.connection.name, gate: newGate(), isSilent: true };
    return THREAD.start({ workerData }, { onMessage() {}, onEnd() {} });
  }
}
