/** One round of one build in one layout: a new cluster serves a light caller beside each heavy load in turn. */
import { join } from "node:path";
import { type LoadPlan, SLOT_MS } from "../../src/testing/load/plan.js";
import type * as loads from "../../src/testing/load/process.js";
import type { LoadReport } from "../../src/testing/load/report.js";
import type { TestCluster } from "../../src/testing/start-cluster.js";
import { type Build, moduleIn } from "../release/builds.js";
import { ClientProcess } from "../shared/client-process.js";
import { closingAfter } from "../shared/closing.js";
import { benchCluster, pidsOf } from "../shared/cluster.js";
import { readsOf } from "../shared/large-stores.js";
import { BETWEEN_TURNS, rest } from "../shared/process-usage.js";
import { timeoutFromTest } from "../shared/test-limits.js";
import type { HeavyOrder, HeavyReport } from "./heavy-child.js";
import { BUCKETS, type HeavyLoad, type Layout } from "./loads.js";

export interface Plan {
  /** The rate of the light caller. */
  readonly perSecond: number;
  readonly warmUpMs: number;
  /** The seconds in which both callers run before the light calls count. */
  readonly leadSeconds: number;
  readonly seconds: number;
  /** A test lets the heavy caller have fewer calls in flight than its row says. */
  readonly inFlightMax: number;
}

export interface Sample {
  readonly row: string;
  readonly build: string;
  readonly light: LoadReport;
  readonly heavy: HeavyReport;
}

/** This is the default of a client. */
export const TIMEOUT_MS = 2000;
const FILL_TIMEOUT_MS = 30_000;
const LIGHT_KEYS = 2000;
const LIGHT_VALUE_BYTES = 100;
const WARM_UP_IN_FLIGHT = 8;
/** The heap that docs/planning.md recommends. */
export const HEAP_MIB = 512;
const HEAVY_CHILD = join(import.meta.dirname, "heavy-child.js");

export function runRound(
  build: Build,
  layout: Layout,
  rows: readonly HeavyLoad[],
  plan: Plan,
  onSample: (sample: Sample) => void,
): Promise<void> {
  return closingAfter(async (keep) => {
    const consistency = { read: "QUORUM", write: "QUORUM" } as const;
    const cluster = await withHeap(() =>
      benchCluster(keep, { consistency, buckets: BUCKETS, ...layout.cluster }, build),
    );
    const { LoadProcess } = await moduleIn<typeof loads>(build, "testing/load/process.js");
    const lightCaller = keep(new LoadProcess());
    const heavyCaller = keep(new ClientProcess<HeavyOrder, HeavyReport>(HEAVY_CHILD));
    const target = { build, urls: cluster.urls };

    for (const { name, fill } of rows) {
      if (fill !== undefined) await heavyCaller.run({ ...target, row: name, timeoutMs: FILL_TIMEOUT_MS });
    }
    if (!layout.isFresh)
      await lightCaller.run({ ...lightCalls(cluster, plan.warmUpMs), underWayMax: WARM_UP_IN_FLIGHT });

    const { seconds, inFlightMax } = plan;
    const leadSeconds = layout.isFresh ? 0 : plan.leadSeconds;
    const load = { lastingMs: (leadSeconds + seconds) * SLOT_MS, inFlightMax };
    const slots = Array.from({ length: leadSeconds + seconds }, (_, second) => ({
      side: 0,
      round: second < leadSeconds ? undefined : 0,
    }));
    for (const { name: row } of rows) {
      if (!layout.isFresh) await rest(pidsOf(cluster), BETWEEN_TURNS);
      const calls = lightCalls(cluster, load.lastingMs, plan.perSecond);
      const [light, heavy] = await Promise.all([
        lightCaller.run({ ...calls, slots }),
        heavyCaller.run({ ...target, row, timeoutMs: calls.timeoutMs, load }),
      ]);
      onSample({ row, build: build.name, light, heavy });
    }
  });
}

/** Only the nodes that `start` starts get the heap, and not the callers. */
async function withHeap(start: () => Promise<TestCluster>): Promise<TestCluster> {
  const flags = process.env.MURMUR_TEST_NODE_FLAGS ?? "";
  process.env.MURMUR_TEST_NODE_FLAGS = `${flags} --max-old-space-size=${HEAP_MIB}`;
  try {
    return await start();
  } finally {
    process.env.MURMUR_TEST_NODE_FLAGS = flags;
  }
}

function lightCalls(cluster: TestCluster, lastingMs: number, perSecond?: number): LoadPlan {
  return {
    ...readsOf(cluster, LIGHT_KEYS, lastingMs, perSecond),
    readShare: 0.5,
    valueBytes: LIGHT_VALUE_BYTES,
    timeoutMs: timeoutFromTest() ?? TIMEOUT_MS,
  };
}
