/** Lets the writes of a real process fail as under a quota, without root. It needs `prlimit`, which Linux has. */
import { execFileSync, spawnSync } from "node:child_process";
import type { ClusterStatus } from "../src/api/reports/reports.js";

export function canLimitFileSize(): boolean {
  return spawnSync("prlimit", ["--version"]).status === 0;
}

/** Every write behind so many bytes of a file fails from now on. A process that has ended is left alone. */
export function limitFileSize({ pid }: { readonly pid?: number | undefined }, bytes: number | "unlimited"): void {
  if (pid !== undefined) execFileSync("prlimit", ["--pid", String(pid), `--fsize=${bytes}:`]);
}

export async function statusAt(url: string): Promise<ClusterStatus> {
  const response = await fetch(`${url}/v1/cluster`);
  if (!response.ok) throw new Error(`${url} responds with ${response.status}`);
  return (await response.json()) as ClusterStatus;
}
