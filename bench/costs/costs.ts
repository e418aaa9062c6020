/** The CPU time of the nodes for each call of cases.ts, on small and large inputs, and on request beside the last release. */
import { Redis } from "ioredis";
import { NODES } from "../other-stores/store.js";
import { type Build, clientIn, lastRelease, THIS_BUILD } from "../release/builds.js";
import { ChosenStores, chosenRows, commandOf } from "../shared/choice.js";
import { closedLoop } from "../shared/closed-loop.js";
import { closingAfter, type Keep } from "../shared/closing.js";
import { benchCluster, NODE_WARM_UP_MS, pidsOf, portsOf } from "../shared/cluster.js";
import { cpuMicros } from "../shared/process-usage.js";
import type { BenchOptions, Result, Row } from "../shared/report.js";
import { detailTable, perAnswer, samplesOf, tableOf } from "../shared/round-tables.js";
import { type Arm, type Contender, failuresOf, Rounds } from "../shared/rounds.js";
import { ratioSpread } from "../shared/spread.js";
import { Tally } from "../shared/tally.js";
import { CASES, type Call, type Case, CLUSTER, type Clients } from "./cases.js";

const REDIS_CONNECTIONS = 16;
/** Only CPU time is measured, so the calls wait for cold nodes and for a busy machine. */
const TIMEOUT_MS = 30_000;

/** A case at one of its sizes. */
type SizedCase = Case & { readonly size: number };

export async function run(options: BenchOptions): Promise<Result> {
  const { tiny, choice } = options;
  const sized = CASES.flatMap((each) =>
    each.sizes.slice(0, tiny ? 1 : undefined).map((size) => ({ ...each, name: `${each.name}/${size}`, size })),
  );
  const cases = chosenRows(sized, choice);
  const chosen = new ChosenStores(["release"], [], choice);
  const rounds = new Rounds(options);

  return closingAfter(async (keep) => {
    const release = await chosen.start("release", async () => lastRelease());
    const byBuild: Arm[][] = [];
    for (const build of release === undefined ? [THIS_BUILD] : [THIS_BUILD, release]) {
      rounds.say(`filling ${build.name}`);
      byBuild.push(await armsOf(keep, build, cases));
    }
    // The builds do not make equally many calls here, because one may take a hundred times as long for them.
    for (const own of byBuild) {
      const loads = own.map(({ load }) => load);
      await rounds.warm((own[0] as Arm).store, loads);
    }
    const byRow = cases.map((_, index) => byBuild.map((own) => own[index] as Arm));
    const arms = byRow.flat();
    await rounds.alternate(arms);

    return {
      ...tableOf("CPU time of all nodes for a call", byRow.map(costRow)),
      name: "costs",
      command: commandOf("costs", choice),
      more: [detailTable(arms)],
      notes: [
        `${NODES} nodes that hold every key, QUORUM, \`durability: os\`. The number in a row's name is the size of its input.`,
        ...rounds.notesOn(arms),
      ],
      hasFailed: arms.some((arm) => failuresOf(arm.rounds).length > 0),
      leftOut: rounds.leftOut(arms),
      samples: samplesOf(arms),
    };
  });
}

/** Starts a cluster of the build, and prepares all cases in it. */
async function armsOf(keep: Keep, build: Build, cases: readonly SizedCase[]): Promise<Arm[]> {
  const cluster = await benchCluster(keep, { nodes: NODES, ...CLUSTER }, build);
  const store: Contender = { name: build.name, pids: pidsOf(cluster), warmUpMs: NODE_WARM_UP_MS };
  const Client = await clientIn(build);
  const options = { hedge: "never", timeoutMs: TIMEOUT_MS } as const;
  const newClient = () => keep(new Client({ ...options, nodes: cluster.urls }));
  const pinned = cluster.urls.map((url) => keep(new Client({ ...options, nodes: [url], onlyGivenNodes: true })));
  const port = portsOf(cluster)[0] as number;
  const connections = Array.from({ length: REDIS_CONNECTIONS }, () => new Redis(port, "127.0.0.1"));
  for (const connection of connections) keep({ close: async () => connection.disconnect() });
  let turn = 0;
  const redis = () => connections[turn++ % connections.length] as Redis;
  const clients: Clients = { db: newClient(), newClient, pinned, redis, keep };

  const arms: Arm[] = [];
  for (const { name, size, inFlight = 1, prepare } of cases)
    arms.push({ row: name, store, load: loadOf(await prepare(clients, size, name), inFlight, store), rounds: [] });
  return arms;
}

/** A closed loop. It runs in this process, because only the nodes' time counts. */
function loadOf(call: Call, inFlight: number, { pids }: Contender): Arm["load"] {
  let serial = 0;
  return async (lastingMs) => {
    const tally = new Tally();
    // The system counts CPU time in ticks, and a round without one would show a call as free.
    const microsBefore = cpuMicros(pids);
    const hasNoTick = () => microsBefore !== undefined && cpuMicros(pids) === microsBefore;
    await closedLoop(inFlight, { lastingMs, needsLonger: hasNoTick }, () => tally.count(() => call(serial++)));
    return tally.report();
  };
}

/** The arms of one row, with this build first. A ratio below 1 means that this build is cheaper. */
function costRow(arms: readonly Arm[]): Row {
  const costs = arms.map(({ store, rounds }) => [`${store.name}, us`, perAnswer(rounds, (each) => each.serversMicros)]);
  const [ours = [], theirs] = arms.map(({ rounds }) =>
    rounds.map(({ serversMicros = 0, answers }) => serversMicros / answers),
  );
  const hasRatio = theirs !== undefined && [...ours, ...theirs].every((cost) => cost > 0 && Number.isFinite(cost));
  return { row: arms[0]?.row, ...Object.fromEntries(costs), ratio: hasRatio ? ratioSpread(ours, theirs) : undefined };
}
