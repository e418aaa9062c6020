/**
 * What a session costs beside ONE and QUORUM, and how many stale reads it saves: in one datacenter, and in two.
 *
 * A client asks the first owner of a key for its write and for its read, so alone it hardly ever reads stale. That happens
 * when a user's requests reach different nodes, as they do here behind a load balancer.
 */
import { join } from "node:path";
import type { MurmurClientOptions } from "../../src/client/client.js";
import type { ClusterOptions } from "../../src/testing/start-cluster.js";
import { ClientProcess } from "../shared/client-process.js";
import { closingAfter } from "../shared/closing.js";
import { benchCluster, NODE_WARM_UP_MS, pidsOf } from "../shared/cluster.js";
import type { BenchOptions, Result, Row } from "../shared/report.js";
import { quantileOf, ratioOf, samplesOf, tableOf } from "../shared/round-tables.js";
import { type Arm, failureNotesOf, type Round, Rounds } from "../shared/rounds.js";
import { spreadOf } from "../shared/spread.js";
import type { Order, Report, Way, Work } from "./client-child.js";

const CLIENT_FILE = join(import.meta.dirname, "client-child.js");
const LAG_MS = 20;
const DISTANCE_MS = 40;
const USERS = 250;
const KEYS_PER_USER = 4;
const LANES = 16;
/** So many arms with rounds of the usual length would take over five minutes. */
const ROUND_SECONDS = 3;
const DATACENTERS = ["dc1", "dc2"];

const WORKS: Readonly<Record<Work, { readonly name: string; readonly ways: readonly Way[] }>> = {
  reads: { name: "reads", ways: ["ONE", "session", "session of writes", "QUORUM"] },
  puts: { name: "puts of a register", ways: ["ONE", "session"] },
  additions: { name: "additions to a set", ways: ["ONE", "session"] },
  // It is the last, because its lag stays.
  "read-back": { name: "write and read back", ways: ["ONE", "session", "session of writes", "QUORUM"] },
};

interface Site {
  readonly name: string;
  readonly options: ClusterOptions;
  /** The node whose messages are late during `read-back`. */
  readonly lagging?: string;
  clientsOf(nodes: readonly string[]): Pick<Order, "home" | "servers">;
}

const SITES: readonly Site[] = [
  {
    name: "one",
    options: { nodes: 3 },
    lagging: "n3",
    clientsOf: (nodes) => ({ home: { nodes }, servers: nodes.map((url) => ({ nodes: [url], onlyGivenNodes: true })) }),
  },
  {
    name: "two",
    options: {
      nodes: DATACENTERS.flatMap((datacenter) =>
        [1, 2, 3].map((each) => ({ id: `${datacenter}-${each}`, datacenter })),
      ),
      replication: { dc1: 3, dc2: 3 },
      distanceMs: DISTANCE_MS,
    },
    clientsOf(nodes) {
      const servers = DATACENTERS.map((datacenter, index) => ({
        nodes: nodes.slice(3 * index, 3 * index + 3),
        datacenter,
      }));
      return { home: servers[0] as MurmurClientOptions, servers };
    },
  },
];

interface SessionArm extends Arm {
  readonly site: string;
  readonly work: Work;
}

export async function run(options: BenchOptions): Promise<Result> {
  const rounds = new Rounds({ ...options, choice: options.quick ? {} : { seconds: ROUND_SECONDS } });
  const users = options.tiny ? 2 : USERS;
  const arms: SessionArm[] = [];
  for (const site of SITES) arms.push(...(await measureSite(site, rounds, users)));
  const staleNotes = arms
    .filter((arm) => arm.store.name !== "ONE" && sumOf(arm, "staleReads") > 0)
    .map((arm) => `FAILED: ${arm.row}, ${arm.store.name}: ${sumOf(arm, "staleReads")} reads were stale.`);
  const failureNotes = arms.flatMap(failureNotesOf);
  return {
    name: "sessions",
    command: "npm run bench -- sessions",
    ...tableOf(
      "Sessions beside ONE and QUORUM",
      arms.map((arm) => rowOf(arm, arms)),
    ),
    samples: samplesOf(arms),
    leftOut: rounds.leftOut(arms),
    reference: "ONE",
    hasFailed: staleNotes.length + failureNotes.length > 0,
    notes: [
      `A closed loop of ${LANES} calls through MurmurClient. A datacenter has three nodes with every key, and they wait for fsync. Two are ${DISTANCE_MS} ms apart, one way.`,
      `Reads, puts and additions: ${users} lasting sessions in the first datacenter, each with ${KEYS_PER_USER} keys that it has written.`,
      `Write and read back: each session has ${KEYS_PER_USER} keys. Each call goes to a random node, or a random datacenter, and takes the session from its token. The p99 is that of the reads.`,
      "A session of writes has `remember: 'writes'`, so it writes at QUORUM. To read back, it joins the cookies of its saves.",
      `In one datacenter, one node then sends all its messages ${LAG_MS} ms late.`,
      `${rounds.count} alternating rounds of ${rounds.roundMs} ms, after ${(rounds.patience * NODE_WARM_UP_MS) / 1000} s of warm-up; median (least - most). A ratio is of neighbouring rounds.`,
      ...rounds.refusalNotes(arms),
      ...staleNotes,
      ...failureNotes,
    ],
  };
}

function measureSite(site: Site, rounds: Rounds, users: number): Promise<SessionArm[]> {
  return closingAfter(async (keep) => {
    rounds.say(`starting the nodes; datacenters: ${site.name}`);
    const buckets = { registers: { type: "register" }, sets: { type: "set" } } as const;
    const cluster = await benchCluster(keep, { ...site.options, buckets, deadlineMs: 120_000 });
    const client = keep(new ClientProcess<Order, Report>(CLIENT_FILE));
    const setup = { ...site.clientsOf(cluster.urls), users, keysPerUser: KEYS_PER_USER, lanes: LANES };
    const works = Object.keys(WORKS) as Work[];
    const arms = works.flatMap((work) =>
      WORKS[work].ways.map((way): SessionArm => {
        const store = { name: way, pids: pidsOf(cluster), warmUpMs: NODE_WARM_UP_MS };
        const load = (lastingMs: number) => client.run({ ...setup, work, way, lastingMs });
        return { site: site.name, work, row: `${WORKS[work].name} (${site.name})`, store, load, rounds: [] };
      }),
    );
    // The warm-up has a fixed length, so that the whole bench has one.
    for (const { load } of arms) await load((rounds.patience * NODE_WARM_UP_MS) / arms.length);
    for (const work of works) {
      if (work === "read-back" && site.lagging) await cluster.slow(site.lagging, { percent: 100, delayMs: LAG_MS });
      await rounds.alternate(arms.filter((arm) => arm.work === work));
    }
    return arms;
  });
}

function rowOf(arm: SessionArm, arms: readonly SessionArm[]): Row {
  const atOne = arms.find(({ row }) => row === arm.row) as Arm;
  const reads = sumOf(arm, "reads");
  return {
    datacenters: arm.site,
    load: WORKS[arm.work].name,
    level: arm.store.name,
    "calls/s": spreadOf(arm.rounds.map(({ answers, seconds }) => answers / seconds)),
    "of ONE": arm === atOne ? undefined : ratioOf(arm, atOne),
    "p99 ms": quantileOf(arm, 0.99),
    "stale reads, %": reads === 0 ? undefined : (100 * sumOf(arm, "staleReads")) / reads,
  };
}

/** A stale read counts also in a round that a repeat has replaced. */
function sumOf({ rounds, replaced = [] }: Arm, name: "reads" | "staleReads"): number {
  return ([...replaced, ...rounds] as (Round & Report)[]).reduce((sum, round) => sum + round[name], 0);
}
