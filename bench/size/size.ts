/**
 * How cost grows with the data: stores are filled step by step, and at each step they take turns at reads and writes of
 * random keys, first with their files in the page cache and then without.
 */
import { fileURLToPath } from "node:url";
import { merged } from "../../src/testing/load/report.js";
import type { LoadReport } from "../other-stores/load.js";
import { Missing, NODES } from "../other-stores/store.js";
import { beginTurn } from "../profile/profile.js";
import { ClientProcess } from "../shared/client-process.js";
import { closingAfter, type Keep } from "../shared/closing.js";
import { BETWEEN_TURNS, residentMib, rest, writtenBytes } from "../shared/process-usage.js";
import type { BenchOptions, Cell, Result, Row } from "../shared/report.js";
import { spreadOf } from "../shared/spread.js";
import { type GrowingStore, growingCassandra, growingMurmur, type Shape } from "./growing-store.js";
import type { Order, Work } from "./load-child.js";
import { bytesIn, canEvict, evict, warm } from "./page-cache.js";

interface Plan extends Shape {
  readonly steps: readonly number[];
  /** The last keys of each step are written by requests: so many at most. */
  readonly countedMax: number;
  readonly rounds: number;
  readonly roundMs: number;
  /** How much of the time that a store needs to warm up or to come to rest it gets. */
  readonly patience: number;
  readonly inFlight: number;
}

interface Running extends GrowingStore {
  readonly name: string;
  readonly generator: ClientProcess<Order, LoadReport>;
}

/** What all nodes together have used is undefined where the system does not tell. */
interface Turn extends LoadReport {
  readonly serversMicros: number | undefined;
  readonly writtenBytes: number | undefined;
}

/** One store at one size. */
interface Step {
  readonly store: Running;
  readonly keys: number;
  readonly turns: Record<"insert" | "overwrite" | `${Cache} ${"read" | "write"}`, Turn[]>;
  fileBytes?: number;
  residentMib?: number | undefined;
}

type Cache = "warm" | "emptied";
type Say = (text: string) => void;

const GENERATOR = fileURLToPath(new URL("./load-child.js", import.meta.url));
const THIS_CHECKOUT = fileURLToPath(new URL("../../../", import.meta.url));
const FIRST_STEP = 10_000;
/** Stores are at rest when their nodes use less than this share of a core each: then merges and checks have ended. */
const REST_SHARE = 0.1;
const REST_MS = { look: 1000, most: 600_000 };

export async function run(options: BenchOptions): Promise<Result> {
  const plan = planOf(options);
  const say = options.onProgress ?? (() => {});
  return closingAfter(async (keep) => {
    const notes: string[] = [];
    const stores = await startAll(keep, options, plan, notes);
    const steps: Step[] = [];
    for (const [index, keys] of plan.steps.entries()) {
      const present = stores.map((store) => stepOf(store, keys));
      for (const step of present) await fill(step, plan.steps[index - 1] ?? 0, plan, say);
      say("waiting until the stores are at rest");
      await allAtRest(stores, plan);
      say(`measuring with ${keys} keys`);
      await measure(present, plan, index === 0);
      steps.push(...present);
      if (index < plan.steps.length - 1) options.onStep?.(resultOf(present, plan, commandOf(options), []));
    }
    return resultOf(steps, plan, commandOf(options), [
      ...notes,
      ...stores.map(({ name, about }) => noteOn(name, about)),
    ]);
  });
}

function commandOf({ size = {} }: BenchOptions): string {
  const given = Object.entries(size).filter(([, value]) => value !== undefined);
  const flags = given.map(([name, value]) => (value === true ? ` --${name}` : ` --${name} ${value}`));
  return `npm run bench -- size${flags.join("")}`;
}

function planOf({ quick, tiny, size = {} }: BenchOptions): Plan {
  const { keys = tiny ? 200 : quick ? 20_000 : 1_000_000, bytes = 1000, nodes = tiny ? 1 : NODES } = size;
  const steps: number[] = [];
  for (let step = FIRST_STEP; step < keys; step *= 10) steps.push(step);
  const shape = {
    steps: [...steps, keys],
    nodes,
    valueBytes: bytes,
    durability: size.synced ? "group" : "os",
  } as const;
  if (tiny) return { ...shape, countedMax: 50, rounds: 1, roundMs: 30, patience: 0, inFlight: 4 };
  return quick
    ? { ...shape, countedMax: 2_000, rounds: 1, roundMs: 300, patience: 0.02, inFlight: 64 }
    : { ...shape, countedMax: 10_000, rounds: 3, roundMs: 1_500, patience: 1, inFlight: 64 };
}

async function startAll(keep: Keep, options: BenchOptions, plan: Plan, notes: string[]): Promise<Running[]> {
  const { tiny, size: { beside, alone } = {}, onProgress: say = () => {} } = options;
  const stores = new Map([["MurmurDB", await growingMurmur(keep, THIS_CHECKOUT, plan)]]);
  if (beside !== undefined) stores.set("other build", await growingMurmur(keep, beside, plan));
  // Cassandra answers before it syncs, and always has three nodes.
  if (!tiny && !alone && plan.durability === "os" && plan.nodes === NODES) {
    try {
      say("starting Cassandra");
      stores.set("Cassandra", await growingCassandra(keep, say));
    } catch (error) {
      if (!(error instanceof Missing)) throw error;
      notes.push(`Without Cassandra: ${error.message}`);
    }
  }
  return [...stores].map(([name, store]) => ({ ...store, name, generator: keep(new ClientProcess(GENERATOR)) }));
}

function stepOf(store: Running, keys: number): Step {
  const turns = {
    insert: [],
    overwrite: [],
    "warm read": [],
    "warm write": [],
    "emptied read": [],
    "emptied write": [],
  };
  return { store, keys, turns };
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

function allAtRest(stores: readonly Running[], { patience }: Plan): Promise<void> {
  const pids = stores.flatMap((store) => store.pids());
  return rest(pids, { cores: REST_SHARE * pids.length, lookMs: REST_MS.look, mostMs: patience * REST_MS.most });
}

async function measure(steps: readonly Step[], plan: Plan, isFirst: boolean): Promise<void> {
  const requests = ["read", "write"] as const;
  for (const step of steps) {
    const { fill, warmUpMs } = step.store;
    const lastingMs = isFirst || fill !== undefined ? (plan.patience * warmUpMs) / 2 : plan.roundMs;
    for (const request of requests) await turn(step, plan, { request, lastingMs });
  }
  const pids = steps.flatMap(({ store }) => store.pids());
  for (const cache of canEvict() ? (["warm", "emptied"] as const) : (["warm"] as const)) {
    for (let round = 0; round < plan.rounds; round++) {
      for (const request of requests) {
        for (const step of round % 2 === 0 ? steps : [...steps].reverse()) {
          await rest(pids, { ...BETWEEN_TURNS, mostMs: plan.patience * BETWEEN_TURNS.mostMs });
          (cache === "warm" ? warm : evict)(step.store.folders);
          step.turns[`${cache} ${request}`].push(await turn(step, plan, { request, lastingMs: plan.roundMs }));
        }
      }
    }
  }
  for (const step of steps) {
    const all = step.store.pids().flatMap((pid) => residentMib(pid) ?? []);
    step.residentMib = all.length === 0 ? undefined : spreadOf(all).median;
  }
}

/** `settle`: what the nodes use until it ends is counted too. */
async function turn({ store, keys }: Step, plan: Plan, work: Work, settle?: () => unknown): Promise<Turn> {
  const pids = store.pids();
  const endTurn = beginTurn(`${work.request}s (${store.name}) among ${keys} keys`, pids);
  const writtenBefore = writtenBytes([...pids, process.pid]);
  const { valueBytes, inFlight } = plan;
  const report = await store.generator.run({ access: store.access, keys, valueBytes, inFlight, work });
  await settle?.();
  const written =
    writtenBefore === undefined ? undefined : (writtenBytes([...pids, process.pid]) ?? writtenBefore) - writtenBefore;
  return { ...report, serversMicros: endTurn(report.answers), writtenBytes: written };
}

function resultOf(steps: readonly Step[], plan: Plan, command: string, notes: readonly string[]): Result {
  const labels = ["keys", "store"].map((name) => ({ name, isLabel: true }));
  const tableOf = (title: string, cellsOf: (step: Step) => Row) => {
    const cells = steps.map(cellsOf);
    const rows = steps.map(({ keys, store }, at) => ({ keys, store: store.name, ...cells[at] }));
    return { title, columns: [...labels, ...Object.keys(cells[0] ?? {}).map((name) => ({ name }))], rows };
  };
  const emptied = tableOf("The same after the files were dropped from the page cache", (step) =>
    ratesOf(step, "emptied"),
  );
  const title = `Values of ${plan.valueBytes} bytes at QUORUM, ${plan.inFlight} in flight, nodes that hold every key: ${plan.nodes}`;
  return {
    name: "size",
    command,
    ...tableOf(title, (step) => ratesOf(step, "warm")),
    more: [...(canEvict() ? [emptied] : []), tableOf("Disk and memory of a node", (step) => spaceOf(step, plan))],
    notes: [
      `${plan.rounds} alternating rounds of ${plan.roundMs} ms; median (least - most). us: CPU time of all nodes for a request.`,
      "written: bytes that a node sends to its disk for each byte of a new value, or of one that is overwritten.",
      ...(canEvict() ? [] : ["Without an emptied page cache: that needs the dd of GNU."]),
      ...notes,
      ...steps.flatMap(failuresOf),
    ],
  };
}

function noteOn(name: string, about: string): string {
  return about.startsWith(name) ? about : `${name}: ${about}`;
}

function ratesOf({ turns }: Step, cache: Cache): Row {
  const cellsOf = (request: "read" | "write"): Row => {
    const own = turns[`${cache} ${request}`];
    return {
      [`${request}s/s`]: spreadOf(own.map(({ answers, seconds }) => answers / seconds)),
      [`${request} p99 ms`]: merged(own.map(({ tookMs }) => tookMs)).quantile(0.99),
      [`${request} us`]: perAnswer(own, "serversMicros", 1),
    };
  };
  return { ...cellsOf("read"), ...cellsOf("write") };
}

function spaceOf({ turns, fileBytes = 0, residentMib }: Step, { nodes, valueBytes }: Plan): Row {
  return {
    "written, new": perAnswer(turns.insert, "writtenBytes", nodes * valueBytes),
    "written, overwritten": perAnswer(turns.overwrite, "writtenBytes", nodes * valueBytes),
    "files MB": fileBytes / 1e6,
    "memory MiB": residentMib,
  };
}

function perAnswer(turns: readonly Turn[], field: "serversMicros" | "writtenBytes", unit: number): Cell {
  const sum = (name: typeof field | "answers") => turns.reduce((all, each) => all + (each[name] ?? Number.NaN), 0);
  const each = sum(field) / sum("answers") / unit;
  return Number.isFinite(each) ? each : undefined;
}

function failuresOf({ store, keys, turns }: Step): string[] {
  return Object.entries(turns).flatMap(([kind, all]) => {
    const failures = all.reduce((sum, each) => sum + each.failures, 0);
    const complaint = all.findLast((each) => each.complaint !== undefined)?.complaint;
    return failures === 0
      ? []
      : `${store.name}, ${keys} keys, ${kind}: ${failures} failed and are not counted: ${complaint}`;
  });
}
