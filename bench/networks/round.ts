/** One round of one condition. As many builds run at the same time as the cores allow, so they meet the same stalls. */

import { availableParallelism } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { added, idlePercentOf, machineTime } from "../../src/testing/load/machine-time.js";
import { releaseSyncs, slowSyncs } from "../../test/sync-faults.js";
import type { Build } from "../release/builds.js";
import { ClientProcess } from "../shared/client-process.js";
import { closingAfter } from "../shared/closing.js";
import { portsOf } from "../shared/cluster.js";
import type { Order, TimedCall } from "./application.js";
import type { RunningBuild } from "./clusters.js";
import type { Condition } from "./conditions.js";

export interface Plan {
  readonly warmUpMs: number;
  readonly lastingMs: number;
}

/** The calls of one build in one round. */
export interface Sample {
  readonly build: Build;
  readonly calls: readonly TimedCall[];
  /** The share of the machine's CPU time that was left over meanwhile. */
  readonly idlePercent: number;
}

const APPLICATION = join(import.meta.dirname, "application.js");

export async function runRound(builds: readonly RunningBuild[], condition: Condition, plan: Plan): Promise<Sample[]> {
  const atOnce = Math.max(1, Math.floor(availableParallelism() / (condition.cores ?? 1)));
  const samples: Sample[] = [];
  for (let first = 0; first < builds.length; first += atOnce)
    samples.push(...(await runAtOnce(builds.slice(first, first + atOnce), condition, plan)));
  return samples;
}

function runAtOnce(builds: readonly RunningBuild[], condition: Condition, plan: Plan): Promise<Sample[]> {
  return closingAfter(async (keep) => {
    const connected = builds.map(async ({ build, cluster }) => {
      const application = keep(new ClientProcess<Order, TimedCall[]>(APPLICATION));
      if (condition.slowSyncMs !== undefined) {
        slowSyncs(cluster.node("n2"), condition.slowSyncMs);
        keep({ close: async () => releaseSyncs(cluster.node("n2")) });
      }
      await application.run({ step: "prepare", build, condition, ports: portsOf(cluster) });
      return application;
    });
    const applications = await Promise.all(connected);
    const tellAll = (order: Order) => Promise.all(applications.map((each) => each.run(order)));
    if (!condition.isCold) await tellAll({ step: "warm-up", lastingMs: plan.warmUpMs });

    const before = machineTime();
    const idle = sleep(plan.lastingMs).then(() => idlePercentOf(added(machineTime(), before, -1)) ?? 100);
    const [calls, idlePercent] = await Promise.all([tellAll({ step: "measure", lastingMs: plan.lastingMs }), idle]);
    return builds.map(({ build }, index) => ({ build, calls: calls[index] as TimedCall[], idlePercent }));
  });
}
