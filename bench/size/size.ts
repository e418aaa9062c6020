/**
 * How cost grows with the data: stores are filled step by step, and at each step they take turns at reads and writes of
 * random keys, first with their files in the page cache and then without.
 */

import { join } from "node:path";
import type { LoadReport } from "../other-stores/load.js";
import { NODES } from "../other-stores/store.js";
import { beginTurn } from "../profile/profile.js";
import { type Build, lastRelease, THIS_BUILD } from "../release/builds.js";
import { BadChoice, ChosenStores, chosenRows, commandOf } from "../shared/choice.js";
import { ClientProcess } from "../shared/client-process.js";
import { closingAfter, type Keep } from "../shared/closing.js";
import { residentMib, rest, writtenBytes } from "../shared/process-usage.js";
import type { BenchOptions, Result, Row } from "../shared/report.js";
import { detailTable, perAnswer, ratioTable, samplesOf, tableOf } from "../shared/round-tables.js";
import { type Arm, failuresOf, Rounds } from "../shared/rounds.js";
import { spreadOf } from "../shared/spread.js";
import { type GrowingStore, growingCassandra, growingMurmur, type Shape } from "./growing-store.js";
import type { Order, Work } from "./load-child.js";
import { bytesIn, canEvict, evict, warm } from "./page-cache.js";

interface Plan extends Shape {
  readonly steps: readonly number[];
  /** The last keys of each step are written by requests: so many at most. */
  readonly countedMax: number;
  readonly cases: readonly Case[];
  readonly rounds: Rounds;
  readonly inFlight: number;
}

interface Running extends GrowingStore {
  readonly name: string;
  readonly generator: ClientProcess<Order, LoadReport>;
}

/** What the nodes have written is undefined where the system does not tell. */
interface Turn extends LoadReport {
  readonly writtenBytes: number | undefined;
}

/** One store at one size. */
interface Step {
  readonly store: Running;
  readonly keys: number;
  readonly turns: Record<"insert" | "overwrite", Turn[]>;
  readonly arms: Arm[];
  fileBytes?: number;
  residentMib?: number | undefined;
}

type Case = (typeof CASES)[number];
type Say = (text: string) => void;

const GENERATOR = join(import.meta.dirname, "load-child.js");
const CASES = [
  { name: "warm-read", request: "read", isCold: false },
  { name: "warm-write", request: "write", isCold: false },
  { name: "cold-read", request: "read", isCold: true },
  { name: "cold-write", request: "write", isCold: true },
] as const;
const FIRST_STEP = 10_000;
/** Stores are at rest when their nodes use less than this share of a core each: then merges and checks have ended. */
const REST_SHARE = 0.1;
const REST_MS = { look: 1000, most: 600_000 };

export async function run(options: BenchOptions): Promise<Result> {
  const plan = planOf(options);
  const { say } = plan.rounds;
  const command = commandOf("size", { ...options.size, ...options.choice });
  return closingAfter(async (keep) => {
    const notes: string[] = [];
    const stores = await startAll(keep, options, plan, notes);
    const steps: Step[] = [];
    for (const [index, keys] of plan.steps.entries()) {
      const present = stores.map((store): Step => ({ store, keys, turns: { insert: [], overwrite: [] }, arms: [] }));
      for (const step of present) await fill(step, plan.steps[index - 1] ?? 0, plan, say);
      say("waiting until the stores are at rest");
      await allAtRest(stores, plan);
      say(`measuring with ${keys} keys`);
      await measure(present, plan);
      steps.push(...present);
      if (index < plan.steps.length - 1) options.onStep?.(resultOf(present, plan, command, []));
    }
    return resultOf(steps, plan, command, [...notes, ...stores.map(({ name, about }) => noteOn(name, about))]);
  });
}

function planOf(options: BenchOptions): Plan {
  const { quick, tiny, size = {}, choice } = options;
  const { keys = tiny ? 200 : quick ? 20_000 : 1_000_000, bytes = 1000, nodes = tiny ? 1 : NODES } = size;
  if ((size.from ?? 0) > keys) throw new BadChoice(`--from: the last step has only ${keys} keys; raise it with --keys`);
  const steps: number[] = [];
  for (let step = size.from ?? FIRST_STEP; step < keys; step *= 10) steps.push(step);
  return {
    steps: [...steps, keys],
    nodes,
    valueBytes: bytes,
    durability: size.synced ? "group" : "os",
    countedMax: tiny ? 50 : quick ? 2_000 : 10_000,
    cases: chosenRows<Case>(canEvict() ? CASES : CASES.filter(({ isCold }) => !isCold), choice),
    rounds: new Rounds(options),
    inFlight: tiny ? 4 : 64,
  };
}

async function startAll(keep: Keep, options: BenchOptions, plan: Plan, notes: string[]): Promise<Running[]> {
  const { tiny, choice, size: { beside, alone } = {} } = options;
  // Cassandra answers before it syncs, and always has three nodes.
  const peers = !tiny && !alone && plan.durability === "os" && plan.nodes === NODES ? ["cassandra"] : [];
  const chosen = new ChosenStores(["release", ...peers], peers, choice);
  const stores: Running[] = [];
  const add = async (name: string, starting: Promise<GrowingStore>) => {
    plan.rounds.say(`starting ${name}`);
    stores.push({ ...(await starting), name, generator: keep(new ClientProcess(GENERATOR)) });
  };
  const addBuild = ({ name, folder }: Build) => add(name, growingMurmur(keep, folder, plan));
  await chosen.start("release", () => addBuild(lastRelease()));
  await addBuild(THIS_BUILD);
  if (beside !== undefined) await addBuild({ name: "other build", folder: beside });
  await chosen.start("cassandra", () => add("Cassandra", growingCassandra(keep, plan.rounds.say)));
  notes.push(...chosen.notes);
  return stores;
}

/** Fills a store, and counts the bytes that its last new keys and as many overwritten ones cost. */
async function fill(step: Step, keysBefore: number, plan: Plan, say: Say): Promise<void> {
  const { store, keys } = step;
  const count = Math.min(keys - keysBefore, keys >> 1, plan.countedMax);
  say(`filling ${store.name} to ${keys} keys`);
  await store.fill?.(keys - count);
  say(`counting the bytes that ${store.name} writes`);
  const counted = async (request: "insert" | "overwrite", count: number) => {
    store.flush?.();
    // Linux caches a copied file in large pieces, and counts a whole piece as written when one page of it changes.
    if (canEvict()) evict(store.folders);
    const settle = store.flush ?? (() => allAtRest([store], plan));
    step.turns[request].push(await turn(step, plan, { request, count }, settle));
  };
  // Cassandra writes when it merges its files, long after a request. So it is counted over all its keys alone.
  if (store.fill === undefined) await counted("insert", keys - keysBefore);
  else for (const request of ["insert", "overwrite"] as const) await counted(request, count);
  step.fileBytes = bytesIn(store.folders[0] as string);
}

function allAtRest(stores: readonly Running[], { rounds: { patience } }: Plan): Promise<void> {
  const pids = stores.flatMap((store) => store.pids());
  return rest(pids, { cores: REST_SHARE * pids.length, lookMs: REST_MS.look, mostMs: patience * REST_MS.most });
}

async function measure(steps: readonly Step[], plan: Plan): Promise<void> {
  const { cases, rounds } = plan;
  for (const step of steps) {
    const { name, warmUpMs, hasSlowSpells, folders } = step.store;
    const store = { name, warmUpMs, hasSlowSpells, pids: step.store.pids() };
    const loadOf = (request: Case["request"]) => (lastingMs: number) => send(step, plan, { request, lastingMs });
    warm(folders);
    await rounds.warm(store, [...new Set(cases.map(({ request }) => request))].map(loadOf));
    for (const { name: row, request, isCold } of cases) {
      const prepare = () => (isCold ? evict : warm)(folders);
      step.arms.push({ row: `${row}, ${step.keys} keys`, store, load: loadOf(request), prepare, isCold, rounds: [] });
    }
  }
  const arms = armsByRow(steps, plan);
  await rounds.alternate(arms.filter(({ isCold }) => !isCold));
  await rounds.alternate(arms.filter(({ isCold }) => isCold));
  for (const step of steps) {
    const all = step.store.pids().flatMap((pid) => residentMib(pid) ?? []);
    step.residentMib = all.length === 0 ? undefined : spreadOf(all).median;
  }
}

function armsByRow(steps: readonly Step[], { cases }: Plan): Arm[] {
  return cases.flatMap((_, index) => steps.map(({ arms }) => arms[index] as Arm));
}

function send({ store, keys }: Step, { valueBytes, inFlight }: Plan, work: Work): Promise<LoadReport> {
  return store.generator.run({ access: store.access, keys, valueBytes, inFlight, work });
}

/** `settle`: what the nodes use until it ends is counted too. */
async function turn(step: Step, plan: Plan, work: Work, settle: () => unknown): Promise<Turn> {
  const { store, keys } = step;
  const pids = store.pids();
  const endTurn = beginTurn(`${work.request}s (${store.name}) among ${keys} keys`, pids);
  const writtenBefore = writtenBytes([...pids, process.pid]);
  const report = await send(step, plan, work);
  await settle();
  endTurn(report.answers);
  const written =
    writtenBefore === undefined ? undefined : (writtenBytes([...pids, process.pid]) ?? writtenBefore) - writtenBefore;
  return { ...report, writtenBytes: written };
}

function resultOf(steps: readonly Step[], plan: Plan, command: string, notes: readonly string[]): Result {
  const arms = armsByRow(steps, plan);
  const details = detailTable(arms, ({ rounds }) => ({
    "disk read kB": perAnswer(rounds, ({ diskBytes }) => diskBytes, 1000),
  }));
  const spaces = steps.map((step) => spaceOf(step, plan));
  const title = `Values of ${plan.valueBytes} bytes at QUORUM, ${plan.inFlight} in flight, nodes that hold every key: ${plan.nodes}`;
  return {
    name: "size",
    command,
    ...ratioTable(title, arms),
    more: [details, tableOf("Disk and memory of a node", spaces)],
    leftOut: plan.rounds.leftOut(arms),
    samples: samplesOf(arms),
    notes: [
      "Before each round, the files are read into the page cache (warm), or dropped from it (cold).",
      "disk read: what all nodes read from their disks for a call.",
      "written: bytes that a node sends to its disk for each byte of a new value, or of one that is overwritten.",
      ...(canEvict() ? [] : ["Without an emptied page cache: that needs the dd of GNU."]),
      ...notes,
      ...plan.rounds.notesOn(arms),
      ...steps.flatMap(fillFailuresOf),
    ],
  };
}

function noteOn(name: string, about: string): string {
  return about.startsWith(name) ? about : `${name}: ${about}`;
}

function spaceOf({ store, keys, turns, fileBytes = 0, residentMib }: Step, { nodes, valueBytes }: Plan): Row {
  const writtenIn = (some: readonly Turn[]) => perAnswer(some, (each) => each.writtenBytes, nodes * valueBytes);
  return {
    keys: String(keys),
    store: store.name,
    "written, new": writtenIn(turns.insert),
    "written, overwritten": writtenIn(turns.overwrite),
    "files MB": fileBytes / 1e6,
    "memory MiB": residentMib,
  };
}

function fillFailuresOf({ store, keys, turns }: Step): string[] {
  return failuresOf([...turns.insert, ...turns.overwrite]).map(
    (text) => `filling ${store.name} to ${keys} keys: ${text}`,
  );
}
