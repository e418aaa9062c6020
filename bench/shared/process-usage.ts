/** CPU time, written bytes and resident memory of other processes, from /proc; undefined where there is no /proc. */
import { readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";

/** Linux reports CPU time in hundredths of a second. */
const MICROS_PER_TICK = 10_000;
const KIB_PER_MIB = 1024;
/** Positions after the command's name, which may contain any character. */
const USER_TICKS = 11;
const SYSTEM_TICKS = 12;

/**
 * The CPU time that these processes have used, in microseconds; undefined if one cannot be read.
 */
export function cpuMicros(
  pids: readonly (number | undefined)[],
  of: "all threads" | "main thread" = "all threads",
): number | undefined {
  let ticks = 0;
  for (const pid of pids) {
    const stat =
      pid === undefined
        ? undefined
        : read(of === "main thread" ? `/proc/${pid}/task/${pid}/stat` : `/proc/${pid}/stat`);
    if (stat === undefined) return undefined;
    const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
    ticks += Number(fields[USER_TICKS]) + Number(fields[SYSTEM_TICKS]);
  }
  return ticks * MICROS_PER_TICK;
}

/** A store goes on working after its turn, as a JVM does with compiling. That must not count against the next one. */
export const BETWEEN_TURNS = { cores: 0.35, lookMs: 200, mostMs: 4000 } as const;

/** Waits until these processes together use less than `cores` for `lookMs`, but no longer than `mostMs`. */
export async function rest(
  pids: readonly (number | undefined)[],
  { cores, lookMs, mostMs }: Readonly<Record<"cores" | "lookMs" | "mostMs", number>>,
): Promise<void> {
  for (let leftMs = mostMs; leftMs > 0; leftMs -= lookMs) {
    const before = cpuMicros(pids) ?? 0;
    await sleep(lookMs);
    if ((cpuMicros(pids) ?? 0) - before < cores * lookMs * 1000) return;
  }
}

/** The bytes that these processes have sent to disks; undefined if one cannot be read. */
export function writtenBytes(pids: readonly (number | undefined)[]): number | undefined {
  return diskBytes(pids, /^write_bytes: (\d+)/m);
}

/** The bytes that these processes have read from disks, and not from the page cache; undefined if one cannot be read. */
export function readBytes(pids: readonly (number | undefined)[]): number | undefined {
  return diskBytes(pids, /^read_bytes: (\d+)/m);
}

function diskBytes(pids: readonly (number | undefined)[], line: RegExp): number | undefined {
  const each = pids.map((pid) => Number(line.exec(read(`/proc/${pid}/io`) ?? "")?.[1]));
  return each.some(Number.isNaN) ? undefined : each.reduce((sum, bytes) => sum + bytes, 0);
}

/** Resident memory of a process. */
export function residentMib(pid: number | undefined): number | undefined {
  const kib = pid === undefined ? undefined : /^VmRSS:\s+(\d+) kB/m.exec(read(`/proc/${pid}/status`) ?? "")?.[1];
  return kib === undefined ? undefined : Number(kib) / KIB_PER_MIB;
}

function read(path: string): string | undefined {
  try {
    return readFileSync(path, "utf8");
  } catch {
    return undefined;
  }
}
