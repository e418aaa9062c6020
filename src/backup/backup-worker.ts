/**
 * The worker thread that backs up or restores one node, so that several run side by side: see backup-threads.ts.
 */
import { closeSync, openSync, statSync } from "node:fs";
import { dirname } from "node:path";
import { parentPort, receiveMessageOnPort, workerData } from "node:worker_threads";
import type { Storage } from "../core/ports.js";
import { unlessUnusable } from "../core/replica/damage.js";
import { readClockRecord } from "../core/replica/hybrid-clock.js";
import { lastReadyActorIn } from "../core/replica/readiness.js";
import { cacheOpenFile } from "../machine/storage/cache-file.js";
import { errorCode, hasNoRoom, isOutOfRoom } from "../machine/storage/errors.js";
import { identityOf } from "../machine/storage/files.js";
import { assert } from "../util/assert.js";
import { type Mark, markIn } from "./archive/files.js";
import { type CopyCounts, type CopyPlan, copyChanges, copyState } from "./backup-entries.js";
import type { BackedUpIncarnation } from "./backup-folder.js";
import { ALLOWED, type Copied, type JobResult, lowerPriority, type ThreadData, WAITING } from "./backup-threads.js";

assert(parentPort !== null, "this file runs as a worker thread of a backup");
const port = parentPort;
const { store, turn: allowed, steps } = workerData as ThreadData;
/** The file that this thread writes, once it has its plan. */
let target: string | undefined;

function waitWhile(present: number): void {
  port.postMessage(WAITING);
  Atomics.wait(allowed, 0, present);
}

function onStep(): void {
  Atomics.add(steps, 0, 1);
}

function receivePlan(): CopyPlan {
  const plan = receiveMessageOnPort(port)?.message as CopyPlan | undefined;
  if (plan === undefined) throw new Error("the backup was given up");
  target = plan.target;
  return plan;
}

function restore(): CopyCounts {
  const plan = receivePlan();
  return copyState(plan.files, plan.target);
}

function incarnationOf(snapshot: Pick<Storage, "durable">, identity: string): BackedUpIncarnation {
  const clock = unlessUnusable(() => readClockRecord(snapshot), undefined);
  // A restored store has no clock until its node starts.
  if (clock === undefined) return { isCopy: true, boundUs: 0 };
  const hasOtherFiles = clock.identity !== undefined && clock.identity !== identity;
  return { isCopy: hasOtherFiles || clock.actor !== lastReadyActorIn(snapshot), boundUs: clock.boundUs };
}

function backUp(file: string): Copied {
  let descriptor: number | undefined;
  let incarnation: BackedUpIncarnation | undefined;
  let mark: Mark | undefined;
  let logFault: string | undefined;
  try {
    const counts = copyChanges(file, (snapshot) => {
      waitWhile(ALLOWED.open);
      logFault = snapshot.fault;
      // The next start gives a store with such a log another identity.
      const identity = logFault === undefined ? identityOf(file) : "";
      incarnation = incarnationOf(snapshot, identity);
      mark = markIn(snapshot, identity);
      const plan = receivePlan();
      lowerPriority();
      descriptor = openSync(file, "r");
      cacheOpenFile(descriptor, onStep);
      return { ...plan, onStep };
    });
    return { ...counts, incarnation, mark, logFault };
  } finally {
    // Closing a file releases all locks that this process has on it, so this must wait for the end of the snapshot.
    if (descriptor !== undefined) closeSync(descriptor);
  }
}

function run(): JobResult {
  waitWhile(ALLOWED.none);
  try {
    const copied = store === undefined ? restore() : backUp(store);
    return { ...copied, bytes: statSync(target as string).size };
  } catch (error) {
    const code = errorCode(error);
    const isFull = hasNoRoom(code) || isOutOfRoom(code);
    const reason = `${(error as Error).message}${code === "" ? "" : ` (${code})`}`;
    return {
      error: isFull
        ? `no space is left for ${dirname(target ?? (store as string))}: free some, and run this again`
        : reason,
    };
  }
}

port.postMessage(run());
