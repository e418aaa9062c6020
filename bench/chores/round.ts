/** One round of one build: a new cluster does the chores of a setup, one after the other, beside an application. */
import { createWriteStream } from "node:fs";
import { join } from "node:path";
import { pipeline } from "node:stream/promises";
import { setTimeout as sleep } from "node:timers/promises";
import { type LoadPlan, SLOT_MS } from "../../src/testing/load/plan.js";
import type * as loads from "../../src/testing/load/process.js";
import type { LoadReport } from "../../src/testing/load/report.js";
import type { TestCluster } from "../../src/testing/start-cluster.js";
import { type Build, moduleIn } from "../release/builds.js";
import { closingAfter, temporaryFolder, wasInterrupted } from "../shared/closing.js";
import { benchCluster, pidsOf } from "../shared/cluster.js";
import { readsOf } from "../shared/large-stores.js";
import { BETWEEN_TURNS, rest } from "../shared/process-usage.js";
import { ProgramFolder } from "../shared/programs.js";
import { timeoutFromTest } from "../shared/test-limits.js";
import { anyValue } from "../size/values.js";
import type { Case } from "./cases.js";
import { type ChoreDeps, FAULTY_NODE, IMPORT, NODES_WORK_MS_MAX, ORDERS_FILE, untilHintsAreDelivered } from "./work.js";

export interface Plan {
  readonly keys: number;
  readonly lastingMs: number;
  /** The rate of the application's requests. */
  readonly perSecond: number;
  /** With 0, the chores also follow each other without a pause. */
  readonly warmUpMs: number;
}

interface Outcome {
  readonly seconds: number;
  /** Why the chore has failed. */
  readonly failure?: string;
  readonly application?: LoadReport;
}

export interface Sample extends Outcome {
  readonly row: string;
  readonly build: string;
}

export const VALUE_BYTES = 100;
const APPLICATION_KEYS = 2000;
/** These two are the defaults of a client and of a cluster file. */
const TIMEOUT_MS = 2000;
const PARTITIONS = 1024;
const WARM_UP_IN_FLIGHT = 8;
const CHORE_MS_MAX = 86_400_000;
const TOWNS = 1000;

/** All `cases` have the same setup. */
export function runRound(
  build: Build,
  cases: readonly Case[],
  plan: Plan,
  onSample: (sample: Sample) => void,
): Promise<void> {
  return closingAfter(async (keep) => {
    const { setup } = cases[0] as Case;
    const { valueBytes = VALUE_BYTES, keysShare = 1 } = setup;
    const keys = Math.ceil(plan.keys * keysShare);
    const folder = keep(new ProgramFolder(temporaryFolder().path, "process"));
    await pipeline(orderLines(keys, valueBytes), createWriteStream(join(folder.path, ORDERS_FILE)));

    const isBrief = plan.warmUpMs === 0;
    const consistency = { read: "QUORUM", write: "QUORUM" } as const;
    const options = {
      partitions: isBrief ? undefined : PARTITIONS,
      consistency,
      deadlineMs: NODES_WORK_MS_MAX,
      ...setup.cluster,
    };
    const cluster = await benchCluster(keep, options, build);
    const deps: ChoreDeps = { build, cluster, folder, keys, valueBytes, lastingMs: plan.lastingMs };
    const chores = cases.map(({ chore }) => chore);
    if (!chores.includes(IMPORT) && chores.some(({ needsImport }) => needsImport)) await IMPORT.run(deps);

    // Nodes that have just served an application would still yield to it, so a setup without one has no warm-up.
    const { LoadProcess } = await moduleIn<typeof loads>(build, "testing/load/process.js");
    const load = setup.isWithoutApplication ? undefined : keep(new LoadProcess());
    await load?.run({ ...requestsOf(cluster, plan.warmUpMs), underWayMax: WARM_UP_IN_FLIGHT });

    for (const each of cases) {
      if (!isBrief) await rest(pidsOf(cluster), BETWEEN_TURNS);
      const work = () => timeChore(each, deps);
      const outcome = await (load === undefined ? work() : besideApplication(load, cluster, plan, work));
      onSample({ row: each.name, build: build.name, ...outcome });
      // A chore that has failed may have left a node down.
      if (outcome.failure !== undefined) await cluster.start();
      if (setup.pausesReplica && each !== cases.at(-1)) {
        await cluster.heal();
        await untilHintsAreDelivered(cluster);
      }
    }
  });
}

function* orderLines(keys: number, valueBytes: number): Generator<string> {
  for (let index = 0; index < keys; index++) {
    const order = { id: `o${index}`, town: `t${index % TOWNS}`, note: "" };
    order.note = anyValue(valueBytes - JSON.stringify(order).length);
    yield `${JSON.stringify(order)}\n`;
  }
}

function requestsOf(cluster: TestCluster, lastingMs: number, perSecond?: number): LoadPlan {
  return {
    ...readsOf(cluster, APPLICATION_KEYS, lastingMs, perSecond),
    readShare: 0.5,
    valueBytes: VALUE_BYTES,
    timeoutMs: timeoutFromTest() ?? TIMEOUT_MS,
  };
}

async function timeChore({ chore, setup }: Case, deps: ChoreDeps): Promise<Outcome> {
  if (setup.pausesReplica) await deps.cluster.pause(FAULTY_NODE);
  const startedMs = performance.now();
  const seconds = () => (performance.now() - startedMs) / 1000;
  try {
    await chore.run(deps);
    return { seconds: seconds() };
  } catch (error) {
    if (wasInterrupted()) throw error;
    return { seconds: seconds(), failure: (error as Error).message };
  }
}

/** The application begins one slot before the chore. That slot does not count, because its client connects in it. */
async function besideApplication(
  load: loads.LoadProcess,
  cluster: TestCluster,
  { warmUpMs, perSecond }: Plan,
  work: () => Promise<Outcome>,
): Promise<Outcome> {
  const uncounted = warmUpMs === 0 ? [] : [{ side: 0, round: undefined }];
  const plan = { ...requestsOf(cluster, CHORE_MS_MAX, perSecond), slots: [...uncounted, { side: 0, round: 0 }] };
  let onBegun = () => {};
  const begun = new Promise<void>((resolve) => {
    onBegun = resolve;
  });
  const worked = begun
    .then(() => sleep(uncounted.length * SLOT_MS))
    .then(work)
    .finally(() => load.stop());
  const [application, outcome] = await Promise.all([load.run(plan, onBegun), worked]);
  return { ...outcome, application };
}
