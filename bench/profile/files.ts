/** How a bench gets the CPU profile of a node. */
import { join } from "node:path";

export const FOLDER_VARIABLE = "MURMUR_BENCH_PROFILES";
export const WRITE_SIGNAL = "SIGUSR2";

export function profileFile(folder: string, pid: number): string {
  return join(folder, `${pid}.cpuprofile`);
}
