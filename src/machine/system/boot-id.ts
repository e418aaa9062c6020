import { readFileSync } from "node:fs";

/**
 * An id that changes with every start of the kernel. On systems without this file, it changes with every start of the
 * process.
 */
export function bootId(): string {
  try {
    return readFileSync("/proc/sys/kernel/random/boot_id", "utf8").trim();
  } catch {
    return `unknown-${process.pid}-${Date.now()}`;
  }
}
