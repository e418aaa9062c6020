/**
 * How the cores of this machine spend their time. A tail that was measured on full cores, or on a virtual machine whose
 * host took them away, says little about the store.
 */

import { readFileSync } from "node:fs";
import { cpus } from "node:os";
import { sumOf } from "../../util/exact-sum.js";

/** Sums over all cores that this process may use, in any one unit. */
export interface MachineTime {
  readonly all: number;
  readonly idle: number;
  /** The time in which the host ran something else in place of this machine; undefined if the system does not tell it. */
  readonly stolen: number | undefined;
}

export const NO_TIME: MachineTime = { all: 0, idle: 0, stolen: undefined };

/** The time since the machine's start. */
export function machineTime(): MachineTime {
  try {
    return machineTimeIn(readFileSync("/proc/stat", "latin1"), readFileSync("/proc/self/status", "latin1"));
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
  const stolen = more.stolen === undefined ? undefined : (total.stolen ?? 0) + sign * more.stolen;
  return { all: total.all + sign * more.all, idle: total.idle + sign * more.idle, stolen };
}
