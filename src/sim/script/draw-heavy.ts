/**
 * Draws a heavy caller: a client that now and then sends many large requests to one coordinator at once, so that they
 * have to wait there or are refused.
 *
 * Its keys include those of the other clients, whose small requests pass the waiting ones. Some of its writes lose
 * their connection, and are repeated and overwritten through other nodes. So the checker of registers sees whether a
 * write that has waited undoes a later one, and whether a refused write was applied.
 */
import { below, between, happens, pick, type Random, shuffled } from "../../util/seeded-random.js";
import { cellOf } from "../cells.js";
import { stepsOf } from "./draw-faults.js";
import { type Operation, operationsOf, type Script, type ScriptStep } from "./script.js";

type Deed = ScriptStep["deed"];

const HEAVY_CHANCE = 0.09;
const BURSTS = { least: 1, most: 2 };
const BURST_REQUESTS: readonly number[] = [6, 16, 32];
/** A request takes only milliseconds of virtual time, so only a short timeout runs out in a queue. */
const TIMEOUTS_MS: readonly number[] = [100, 100, 100, 300, 2000];
/** Work takes no virtual time either. So the links of most coordinators are slow meanwhile, and their queues last. */
const SLOW_LINKS = { chance: 0.7, factor: 20, forMs: 300 };
const BATCH_ITEMS = { least: 20, most: 40 };
const VALUE_BYTES: readonly number[] = [68 * 1024, 68 * 1024, 128 * 1024, 256 * 1024];
const RANGE_CELLS = 1000;
/** Every script has the first key, and most have the first three. */
const SHARED_KEYS = 3;
const KEYS = BATCH_ITEMS.most / 2;
const STRANDED_SHARE = { put: 0.5, item: 0.05 };

/** What the requests of one burst have in common. */
interface Burst {
  readonly read: Operation;
  readonly put: Operation;
}

const REQUESTS: readonly ((random: Random, burst: Burst) => Deed)[] = [
  (random, { put }) => ({ batch: drawItems(random, () => mayStrand(random, put, STRANDED_SHARE.item)) }),
  (random, { read, put }) => ({ batch: drawItems(random, () => pick(random, [read, read, put])) }),
  drawLargePut,
  drawLargePut,
  (random, { read }) => ({ operation: { ...read, key: below(random, SHARED_KEYS) } }),
  (_, { read: { ttlMs: _ttlMs, ...read } }) => ({
    range: { ...read, kind: "range", key: cellOf(0, 0), from: undefined, to: undefined, cellsMax: RANGE_CELLS },
  }),
];

export function withHeavyCaller(random: Random, script: Script): Script {
  if (!happens(random, HEAVY_CHANCE)) return script;
  const ordinary = script.steps.flatMap(({ atMs, deed }) => operationsOf(deed).map((each) => ({ atMs, ...each })));
  const reads = ordinary.filter(({ kind }) => kind === "read");
  const puts = ordinary.filter(({ kind }) => kind === "put");
  if (reads.length === 0 || puts.length === 0) return script;

  const steps = [...script.steps];
  for (let left = between(random, BURSTS.least, BURSTS.most); left > 0; left--) {
    // A burst copies an ordinary put, and the level of an ordinary read. So its levels are possible in this cluster, and
    // it does not begin during the hours in which a script with a night has no requests.
    const { atMs, strandedMs: _, hedgeMs: _hedgeMs, ...drawn } = pick(random, puts);
    const put = { ...drawn, deadlineMs: pick(random, TIMEOUTS_MS), ttlMs: undefined };
    const burst = { put, read: { ...put, kind: "read", level: pick(random, reads).level } } as const;
    if (happens(random, SLOW_LINKS.chance)) steps.push(...slowLinks(put.node, atMs));
    for (let count = pick(random, BURST_REQUESTS); count > 0; count--)
      steps.push({ atMs, deed: pick(random, REQUESTS)(random, burst) });
  }
  // An idle node would let the next request begin after a moment, however slow its replicas are.
  const clocks = script.shape.clocks.map((clock) => ({ ...clock, isNeverIdle: true }));
  return { ...script, shape: { ...script.shape, clocks }, steps: steps.sort((a, b) => a.atMs - b.atMs) };
}

function slowLinks(node: number, atMs: number): ScriptStep[] {
  const faults = [
    { atMs, kind: "slow", node, factor: SLOW_LINKS.factor },
    { atMs: atMs + SLOW_LINKS.forMs, kind: "slow", node, factor: 1 },
  ] as const;
  return stepsOf(faults, "heavy caller");
}

function drawLargePut(random: Random, { put }: Burst): Deed {
  const large = { ...put, key: below(random, SHARED_KEYS), valueBytes: pick(random, VALUE_BYTES) };
  return { operation: mayStrand(random, large, STRANDED_SHARE.put) };
}

/** Each item has another key. Half of the keys are cells of the row that the caller's ranges read. */
function drawItems(random: Random, drawItem: () => Operation): Operation[] {
  const keys = Array.from({ length: KEYS }, (_, index) => [index, cellOf(0, index)]).flat();
  const chosen = shuffled(random, keys).slice(0, between(random, BATCH_ITEMS.least, BATCH_ITEMS.most));
  return chosen.map((key) => ({ ...drawItem(), key }));
}

function mayStrand(random: Random, put: Operation, share: number): Operation {
  return happens(random, share) ? { ...put, strandedMs: 0 } : put;
}
