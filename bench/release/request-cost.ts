/** The rate and the CPU time of plain requests in each build, with the nodes and the client of that build. */

import { type Case, type FilledStore, fillStore, type Kind, type Running } from "../other-stores/arms.js";
import { type Setup, startMurmur } from "../other-stores/stores.js";
import { closingAfter } from "../shared/closing.js";
import { residentMib } from "../shared/process-usage.js";
import type { Row, Table } from "../shared/report.js";
import { tableOf } from "../shared/round-tables.js";
import type { Arm, Rounds } from "../shared/rounds.js";
import { ratioSpread, spreadOf } from "../shared/spread.js";
import type { Build } from "./builds.js";

export interface CostCase extends Case {
  readonly setup: Setup;
}

const READ_ONE: Kind = { name: "read-one", readShare: 1, level: "ONE" };
const READ_QUORUM: Kind = { name: "read-quorum", readShare: 1, level: "QUORUM" };
const WRITE_ONE: Kind = { name: "write-one", readShare: 0, level: "ONE" };
const WRITE_QUORUM: Kind = { name: "write-quorum", readShare: 0, level: "QUORUM" };
type Load = readonly [Kind, inFlight: number];
const WRITES: readonly Load[] = [
  [WRITE_QUORUM, 1],
  [WRITE_QUORUM, 16],
  [WRITE_QUORUM, 64],
  [WRITE_ONE, 1],
  [WRITE_ONE, 16],
];
const READS: readonly Load[] = [
  [READ_ONE, 16],
  [READ_ONE, 64],
  [READ_QUORUM, 1],
  [READ_QUORUM, 16],
];
const TEN_KEYS: readonly Load[] = [READ_ONE, READ_QUORUM, WRITE_QUORUM].map((kind) => [
  { ...kind, name: `ten-${kind.name}`, keysPerCall: 10 },
  16,
]);

export const SETUPS_NOTE =
  "os: `durability: os`. tokens: the same, with an access token. synced: the default durability, which reads do not notice. ten: getMany, or a batch, of ten keys.";

export const COST_CASES: readonly CostCase[] = [
  ...casesOf("os", { durability: "os" }, [...WRITES, ...READS, ...TEN_KEYS]),
  ...casesOf("tokens", { durability: "os", hasTokens: true }, [...WRITES, ...READS]),
  ...casesOf("synced", { durability: "group" }, WRITES),
];

/** The rows without `--rows`. They share one setup, because each pair of clusters needs two minutes to get warm. */
export const USUAL_ROWS: readonly string[] = [
  "os/write-quorum/1",
  "os/write-quorum/16",
  "os/write-one/1",
  "os/write-one/16",
  "os/read-one/16",
  "os/read-quorum/1",
  "os/read-quorum/16",
  "os/ten-read-quorum/16",
  "os/ten-write-quorum/16",
];

function casesOf(name: string, setup: Setup, loads: readonly Load[]): CostCase[] {
  return loads.map(([kind, inFlight]) => ({
    name: `${name}/${kind.name}/${inFlight}`,
    kind,
    arrivals: { inFlight },
    setup,
  }));
}

export interface Costs {
  readonly arms: Arm[];
  readonly notes: string[];
}

/**
 * Measures the cases of one setup after the other, so that only two clusters run at a time. Two clusters of one build
 * can differ by some percent in every round, so each build gets two, and starts first once.
 */
export async function requestCosts(
  builds: readonly Build[],
  all: readonly CostCase[],
  rounds: Rounds,
  keys: number,
): Promise<Costs> {
  const costs: Costs[] = [];
  for (const setup of new Set(all.map((each) => each.setup))) {
    const cases = all.filter((each) => each.setup === setup);
    for (const inStartOrder of [builds, builds.toReversed()])
      costs.push(await costsOnNewClusters(inStartOrder, { setup, cases, keys }, rounds));
  }
  return { arms: costs.flatMap(({ arms }) => arms), notes: costs.flatMap(({ notes }) => notes) };
}

interface Workload {
  readonly setup: Setup;
  readonly cases: readonly Case[];
  readonly keys: number;
}

function costsOnNewClusters(
  builds: readonly Build[],
  { setup, cases, keys }: Workload,
  rounds: Rounds,
): Promise<Costs> {
  return closingAfter(async (keep) => {
    const stores: Running[] = [];
    const filled: FilledStore[] = [];
    for (const build of builds) {
      const store = { ...(await startMurmur(keep, build, setup)), name: build.name, cases };
      stores.push(store);
      filled.push(await fillStore(keep, store, rounds, keys));
    }
    await rounds.warmAlike(filled.map(({ warming }) => warming));

    const arms = filled.flatMap((each) => each.arms);
    const byRow = cases.flatMap(({ name }) => arms.filter(({ row }) => row === name));
    await rounds.alternate(byRow);
    return { arms: byRow, notes: memoryNote(stores) };
  });
}

/** One arm for each row and build, with the rounds of all its clusters. Rounds that were neighbours keep equal indexes. */
export function pooled(arms: readonly Arm[]): Arm[] {
  return arms.flatMap((arm) => {
    const alike = arms.filter(({ row, store }) => row === arm.row && store.name === arm.store.name);
    return alike[0] === arm ? { ...arm, rounds: alike.flatMap(({ rounds }) => rounds) } : [];
  });
}

/** The CPU time of all nodes for a request, in each build. A ratio below 1 means that this build is cheaper. */
export function cpuTable(arms: readonly Arm[]): Table {
  const costsOf = ({ rounds }: Arm) => rounds.map(({ serversMicros = 0, answers }) => serversMicros / answers);
  const rows = [...new Set(arms.map(({ row }) => row))].map((row): Row => {
    const both = arms.filter((arm) => arm.row === row);
    const [ours = [], theirs = []] = both.map(costsOf);
    if (![...ours, ...theirs].every((cost) => cost > 0 && Number.isFinite(cost))) return { row };

    const costs = both.map((arm) => [`${arm.store.name}, us`, spreadOf(costsOf(arm))]);
    return { row, ...Object.fromEntries(costs), ratio: ratioSpread(ours, theirs) };
  });
  return tableOf("CPU time of all nodes for a request (a row that ends in /1 is a lone request)", rows);
}

function memoryNote(stores: readonly Running[]): string[] {
  const texts = stores.flatMap(({ name, pids }) => {
    const all = pids.flatMap((pid) => residentMib(pid) ?? []);
    return all.length === 0 ? [] : [`${name} ${spreadOf(all).median.toFixed(0)} MiB`];
  });
  return texts.length === 0 ? [] : [`Memory of a node after ${stores[0]?.cases.at(-1)?.name}: ${texts.join("; ")}.`];
}
