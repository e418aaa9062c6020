/** The latency of everyday calls in each of three regions, and the bytes that they send between the regions. */
import { setTimeout as sleep } from "node:timers/promises";
import { MurmurClient } from "../../src/client/client.js";
import type { TestCluster } from "../../src/testing/start-cluster.js";
import { closingAfter, type Keep } from "../shared/closing.js";
import { benchCluster } from "../shared/cluster.js";
import type { BenchOptions, Result, Row } from "../shared/report.js";
import { tableOf } from "../shared/round-tables.js";
import { spreadOf } from "../shared/spread.js";
import { BUCKETS, CALLS, type Call, LARGE, LARGE_BYTES, type Sizes } from "./calls.js";
import { Links } from "./links.js";

const REGIONS = ["us", "eu", "ap"] as const;
const ROUND_TRIPS = "70 ms (us–eu), 140 ms (us–ap) and 220 ms (eu–ap)";
const ONE_WAY_MS = { us: { eu: 35, ap: 70 }, eu: { ap: 110 } };
const TIMEOUT_MS = 30_000;
const POLL_MS = 250;

interface Plan extends Sizes {
  readonly nodesEach: number;
  /** How often each region makes each call: to warm up, and then measured. */
  readonly warmUps: number;
  readonly calls: number;
  readonly idleMs: number;
  readonly settleMs: number;
  /** How many large values are written while a region is cut off. */
  readonly missed: number;
}

const PLANS = {
  full: { nodesEach: 3, warmUps: 30, calls: 50, ids: 2000, idleMs: 20_000, settleMs: 500, missed: 200 },
  quick: { nodesEach: 3, warmUps: 3, calls: 7, ids: 2000, idleMs: 4000, settleMs: 500, missed: 40 },
  tiny: { nodesEach: 1, warmUps: 0, calls: 1, ids: 3, idleMs: 100, settleMs: 0, missed: 1 },
} as const satisfies Record<string, Plan>;

/** The cluster with one client in each region, in the order of `REGIONS`. */
interface World {
  readonly cluster: TestCluster;
  readonly clients: readonly MurmurClient[];
  readonly links: Links;
}

export async function run({ quick, tiny, onProgress = () => {} }: BenchOptions): Promise<Result> {
  const plan: Plan = PLANS[tiny ? "tiny" : quick ? "quick" : "full"];
  return closingAfter(async (keep) => {
    const world = await startWorld(keep, plan);
    const rows: Row[] = [];
    for (const call of CALLS) {
      onProgress(call.name);
      rows.push(await measure(world, call, plan));
    }
    onProgress("a cut");
    const catchUp = await measureCatchUp(world, plan);

    return {
      ...tableOf("Calls in three regions: the median latency in each, and the bytes between regions", rows),
      name: "regions",
      command: "npm run bench -- regions",
      more: [tableOf("A region catches up after a cut", [catchUp])],
      notes: [
        `${plan.nodesEach} nodes and as many replicas in each region, with round trips of ${ROUND_TRIPS}. Calls run at LOCAL_QUORUM unless they are agreed or name a level.`,
        `Each region has one client, which makes ${plan.calls} calls in a row on keys of its own. Small values have 100 bytes, large ones ${LARGE_BYTES}, and pages 20 items. The counter has ${plan.ids} idempotency keys.`,
        `The bytes are those of one call in both directions, without the ${Math.round(world.links.idleBytesPerSecond)} bytes a second that the idle cluster sends.`,
        "The time of the call with a feed includes taking a cursor.",
      ],
    };
  });
}

async function startWorld(keep: Keep, { nodesEach, idleMs, settleMs }: Plan): Promise<World> {
  const nodesIn = (datacenter: string) =>
    Array.from({ length: nodesEach }, (_, index) => ({ id: `${datacenter}${index + 1}`, datacenter }));
  const cluster = await benchCluster(keep, {
    nodes: REGIONS.flatMap(nodesIn),
    replication: Object.fromEntries(REGIONS.map((region) => [region, nodesEach])),
    consistency: { read: "LOCAL_QUORUM", write: "LOCAL_QUORUM" },
    distanceMs: ONE_WAY_MS,
    // The manual advises these for such distances.
    limits: { pingIntervalMs: 1000, peerSilenceMsMax: 3200 },
    buckets: BUCKETS,
    deadlineMs: 120_000,
  });
  const clients = REGIONS.map((datacenter) => {
    const nodes = nodesIn(datacenter).map(({ id }) => cluster.node(id).url);
    const db = new MurmurClient({ nodes, datacenter, timeoutMs: TIMEOUT_MS });
    keep({ close: () => db.close() });
    return db;
  });
  await Promise.all(clients.map((db) => db.ready()));

  const links = new Links(cluster, settleMs);
  // The nodes still settle their first questions after the start.
  await sleep(idleMs / 2);
  await links.measureIdle(idleMs);
  return { cluster, clients, links };
}

async function measure({ clients, links }: World, { name, prepare, call }: Call, plan: Plan): Promise<Row> {
  const keyOf = (region: number) => `${name} in ${REGIONS[region]}`;
  const inEachRegion = (first: number, count: number) =>
    Promise.all(
      clients.map(async (db, region) => {
        const tookMs: number[] = [];
        for (let number = first; number < first + count; number++) {
          const beganMs = performance.now();
          await call(db, keyOf(region), number);
          tookMs.push(performance.now() - beganMs);
        }
        return tookMs;
      }),
    );
  await Promise.all(clients.map(async (db, region) => prepare?.(db, keyOf(region), plan)));
  await inEachRegion(0, plan.warmUps);
  await links.settle();

  let byRegion: number[][] = [];
  const bytes = await links.bytesOf(async () => {
    byRegion = await inEachRegion(plan.warmUps, plan.calls);
  });
  return {
    call: name,
    ...Object.fromEntries(byRegion.map((tookMs, region) => [`${REGIONS[region]}, ms`, spreadOf(tookMs).median])),
    "slowest, ms": Math.max(...byRegion.flat()),
    "bytes between regions": bytes / (clients.length * plan.calls),
  };
}

async function measureCatchUp({ cluster, clients, links }: World, { missed }: Plan): Promise<Row> {
  const users = (clients[0] as MurmurClient).bucket("users");
  await cluster.isolate("ap");
  for (let number = 0; number < missed; number++) await users.put(`missed ${number}`, LARGE);
  // A write becomes a hint at its timeout, if its replica did not count as down yet.
  while (!(await links.hasHints())) await sleep(POLL_MS);

  let seconds = 0;
  const bytes = await links.bytesOf(async () => {
    const beganMs = performance.now();
    await cluster.heal();
    while (await links.hasHints()) await sleep(POLL_MS);
    seconds = (performance.now() - beganMs) / 1000;
  });
  return {
    missed: `${missed} large values`,
    "seconds until no hint is left": seconds,
    "copies that cross": bytes / (missed * LARGE_BYTES),
  };
}
