/**
 * How the cores of this machine spend their time. A tail that was measured on full cores, or on a virtual machine whose
 * host took them away, says little about the store.
 */

import { readFileSync } from "node:fs";
import { cpus } from "node:os";
import { sumOf } from "../../util/exact-sum.js";
import { cpuQuota } from "./cpu-quota.js";

/** Sums over all cores that this process may use, in any one unit. */
export interface MachineTime {
  readonly all: number;
  readonly idle: number;
  /** The time in which the host ran something else in place of this machine; undefined if the system does not tell it. */
  readonly stolen: number | undefined;
  /** The time that a CPU quota has granted, and the part that was used. Without a quota, both are missing. */
  readonly granted?: number;
  readonly used?: number;
}

export const NO_TIME: MachineTime = { all: 0, idle: 0, stolen: undefined };

/** The unit of /proc/stat. */
const TICKS_PER_SECOND = 100;
const QUOTA = cpuQuota();

/** The counters of this moment. Only the difference of two readings has a meaning. */
export function machineTime(): MachineTime {
  try {
    const time = machineTimeIn(readFileSync("/proc/stat", "latin1"), readFileSync("/proc/self/status", "latin1"));
    if (QUOTA === undefined) return time;
    const granted = TICKS_PER_SECOND * QUOTA.cores * process.uptime();
    return { ...time, granted, used: TICKS_PER_SECOND * QUOTA.usedSeconds() };
  } catch {
    const cores = cpus().map(({ times }) => times);
    return { all: sumOf(cores.flatMap(Object.values)), idle: sumOf(cores.map(({ idle }) => idle)), stolen: undefined };
  }
}

/** Reads the files of Linux. `status` names the cores to which the process is confined, as by `taskset`. */
export function machineTimeIn(stat: string, status: string): MachineTime {
  const spans = (/^Cpus_allowed_list:\s*(\S+)/m.exec(status)?.[1] ?? "0-Infinity").split(",");
  const isAllowed = (core: number) =>
    spans.some((span) => {
      const [first = 0, last = first] = span.split("-").map(Number);
      return first <= core && core <= last;
    });
  let time = NO_TIME;
  for (const [, core, columns = ""] of stat.matchAll(/^cpu(\d+) +(.*)$/gm)) {
    // The columns after these count time a second time.
    const ticks = columns.split(" ", 8).map(Number);
    const [, , , idle = 0, awaitingDisk = 0, , , stolen] = ticks;
    if (isAllowed(Number(core))) time = added(time, { all: sumOf(ticks), idle: idle + awaitingDisk, stolen });
  }
  return time;
}

/** `total` with the time of `more`, or without it if `sign` is -1. */
export function added(total: MachineTime, more: MachineTime, sign: 1 | -1 = 1): MachineTime {
  const sum = (name: keyof MachineTime) => (total[name] ?? 0) + sign * (more[name] ?? 0);
  const time = { all: sum("all"), idle: sum("idle"), stolen: more.stolen === undefined ? undefined : sum("stolen") };
  return more.granted === undefined ? time : { ...time, granted: sum("granted"), used: sum("used") };
}

/** The share of the usable CPU time that was left over. More work needs both an idle core and unspent quota. */
export function idlePercentOf({ all, idle, granted = Infinity, used = 0 }: MachineTime): number | undefined {
  return all > 0 ? (100 * Math.max(0, Math.min(idle, granted - used))) / Math.min(all, granted) : undefined;
}
