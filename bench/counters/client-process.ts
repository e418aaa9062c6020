/** Starts the processes that increment counters. */
import { fileURLToPath } from "node:url";
import type { Counts } from "../../src/testing/load/report.js";
import { ClientProcess } from "../shared/client-process.js";
import type { Arm } from "./variants.js";

export interface CounterOrder {
  readonly urls: readonly string[];
  readonly datacenter: string;
  readonly arm: Arm;
  readonly keys: number;
  readonly callers: number;
  /** Increments per call. */
  readonly perCall: number;
  readonly lastingMs: number;
  readonly timeoutMs: number;
}

export interface CounterReport {
  /** Counts of increments. Unknown: an error after which the increment may have been applied. */
  readonly acknowledged: number;
  readonly unknown: number;
  readonly failed: number;
  readonly seconds: number;
  readonly cpuMicros: number;
  /** Bytes to the coordinators and back. */
  readonly bytesOut: number;
  readonly bytesIn: number;
  /** How long calls took, measured by some of the callers. */
  readonly tookMs: Counts;
}

export function counterName(key: number): string {
  return `counter ${key}`;
}

const CHILD = fileURLToPath(new URL("./client-child.js", import.meta.url));

export class CounterProcess extends ClientProcess<CounterOrder, CounterReport> {
  constructor() {
    super(CHILD);
  }
}
