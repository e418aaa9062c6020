/** Delays the syncs of this process by the milliseconds in the file that has its pid as a name: see sync-faults.ts. */
import fs from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { join } from "node:path";

/** How often a waiting sync looks whether its fault has changed. */
const POLL_MS = 20;

const file = join(process.env.MURMUR_SYNC_FAULTS as string, String(process.pid));
const { fdatasync } = fs;

function delayMs(): number {
  try {
    // Asking first spares a healthy node the cost of an exception for each sync.
    return fs.existsSync(file) ? Number(fs.readFileSync(file, "latin1")) : 0;
  } catch {
    // The fault has ended between the two calls.
    return 0;
  }
}

function syncWhenDue(descriptor: number, onDone: fs.NoParamCallback, beganMs = performance.now()): void {
  const leftMs = beganMs + delayMs() - performance.now();
  if (leftMs <= 0) fdatasync(descriptor, onDone);
  else setTimeout(syncWhenDue, Math.min(leftMs, POLL_MS), descriptor, onDone, beganMs);
}

fs.fdatasync = Object.assign(syncWhenDue, fdatasync);
syncBuiltinESMExports();
