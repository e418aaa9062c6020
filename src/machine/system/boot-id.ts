/**
 * Tells one start of the machine from another, between which power may have been lost.
 */
import { readFileSync } from "node:fs";

/** On systems without this file, the id changes with every start of the process. */
export function bootId(): string {
  try {
    return readFileSync("/proc/sys/kernel/random/boot_id", "utf8").trim();
  } catch {
    return `unknown-${process.pid}-${Date.now()}`;
  }
}
