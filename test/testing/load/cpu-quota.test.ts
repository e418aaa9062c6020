/** The quotas of cgroups, and what they leave of the idle time. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { cpuQuota } from "../../../src/testing/load/cpu-quota.js";
import { added, idlePercentOf } from "../../../src/testing/load/machine-time.js";

function quotaIn(groups: string, files: Readonly<Record<string, string>>): number[] | undefined {
  const read = (path: string) => (path === "/proc/self/cgroup" ? groups : files[path.replace("/sys/fs/cgroup/", "")]);
  const quota = cpuQuota((path) => read(path) ?? "");
  return quota && [quota.cores, quota.usedSeconds()];
}

test("the tightest quota among a group's ancestors counts, with the usage of that ancestor", () => {
  const files = {
    "cpu.max": "400000 100000\n",
    "cpu.stat": "usage_usec 9000000\n",
    "pod/cpu.max": "150000 100000\n",
    "pod/cpu.stat": "usage_usec 7000000\nuser_usec 1\n",
    "pod/app/cpu.max": "max 100000\n",
    "pod/app/cpu.stat": "usage_usec 5000000\n",
  };
  assert.deepEqual(quotaIn("0::/pod/app\n", files), [1.5, 7]);
  assert.deepEqual(quotaIn("0::/\n", files), [4, 9]);
  assert.equal(quotaIn("", {}), undefined);
});

test("a quota of version 1 is found on the host, and in a container that sees its group as the root", () => {
  const groups = "3:cpuset:/other\n2:cpu,cpuacct:/docker/a\n0::/\n";
  const filesAt = (group: string, quota: number) => ({
    [`cpu${group}/cpu.cfs_quota_us`]: `${quota}\n`,
    [`cpu${group}/cpu.cfs_period_us`]: "100000\n",
    [`cpuacct${group}/cpuacct.usage`]: "3000000000\n",
  });
  for (const group of ["/docker/a", ""]) assert.deepEqual(quotaIn(groups, filesAt(group, 50_000)), [0.5, 3]);
  assert.equal(quotaIn(groups, filesAt("", -1)), undefined);
});

test("time is idle only as far as both the cores and the quota have room", () => {
  const before = { all: 50, idle: 50, stolen: 0, granted: 50, used: 50 };
  const percent = (idle: number, granted: number, used: number) =>
    idlePercentOf(added(added(before, { all: 800, idle, stolen: 0, granted, used }), before, -1));
  assert.equal(percent(720, 100, 80), 20, "the quota is nearly spent");
  assert.equal(percent(690, 100, 110), 0, "a burst has exceeded the quota");
  assert.equal(percent(10, 100, 20), 10, "other containers fill the cores");
  assert.equal(percent(400, 1600, 400), 50, "the quota exceeds the cores");
});
