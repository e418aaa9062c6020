/**
 * The CPU quota of a cgroup, as `docker run --cpus` sets it. A container can be out of CPU time while its cores idle.
 */
import { readFileSync } from "node:fs";

export interface CpuQuota {
  readonly cores: number;
  /** The CPU time that all processes under the quota have used so far. */
  usedSeconds(): number;
}

const ROOT = "/sys/fs/cgroup";

/** The tightest quota of this process's cgroup and of its ancestors, in either version of cgroups. */
export function cpuQuota(read: (path: string) => string = readIfPresent): CpuQuota | undefined {
  const groups = read("/proc/self/cgroup");
  const version1 = withAncestors(/^\d+:[^:]*\bcpu\b[^:]*:(.*)$/m.exec(groups)?.[1]).map((group) => ({
    cores: Number(read(`${ROOT}/cpu${group}/cpu.cfs_quota_us`)) / Number(read(`${ROOT}/cpu${group}/cpu.cfs_period_us`)),
    usedSeconds: () => Number(read(`${ROOT}/cpuacct${group}/cpuacct.usage`)) / 1e9,
  }));
  const version2 = withAncestors(/^0::(.*)$/m.exec(groups)?.[1]).map((group) => {
    const [quota, period] = read(`${ROOT}${group}/cpu.max`).split(" ");
    const usedSeconds = () => Number(/usage_usec (\d+)/.exec(read(`${ROOT}${group}/cpu.stat`))?.[1]) / 1e6;
    return { cores: Number(quota) / Number(period), usedSeconds };
  });

  // A group without a quota has "max", -1 or no file.
  const quotas = [...version1, ...version2].filter(({ cores, usedSeconds }) => cores > 0 && usedSeconds() > 0);
  return quotas.sort((one, other) => one.cores - other.cores)[0];
}

function withAncestors(group = ""): string[] {
  return group.split("/").map((_, index, names) => names.slice(0, index + 1).join("/"));
}

function readIfPresent(path: string): string {
  try {
    return readFileSync(path, "latin1");
  } catch {
    return "";
  }
}
