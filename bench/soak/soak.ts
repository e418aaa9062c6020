/**
 * The soak: whether files, dead records, memory and latency level off under a lasting load whose live data do not grow,
 * and whether all data are right meanwhile. mix.ts has the load, and waits.ts what differs from production.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { MurmurClient } from "../../src/client/client.js";
import { MINUTE_MS } from "../../src/core/config/limits.js";
import { fitRate } from "../../src/testing/load/fit-rate.js";
import { added, idlePercentOf, machineTime } from "../../src/testing/load/machine-time.js";
import type { TestCluster } from "../../src/testing/start-cluster.js";
import type { TestNode } from "../../src/testing/test-node.js";
import { SplitMix32 } from "../../src/util/seeded-random.js";
import { closingAfter, type Keep } from "../shared/closing.js";
import { benchCluster } from "../shared/cluster.js";
import type { BenchOptions, Result } from "../shared/report.js";
import { spreadOf } from "../shared/spread.js";
import type { TimeEvent } from "../shared/time-chart.js";
import { detailTables, lineOf, panelsOf, trendTable } from "./figures.js";
import { BUCKETS, Mix } from "./mix.js";
import { Checks } from "./model.js";
import { type Sample, Sampler } from "./sampler.js";
import { faultsOf, JUDGED, RISE_MAX } from "./verdict.js";
import { LEVEL_MS, TIMEOUT_MS, TTL_MS, WAITS } from "./waits.js";

/**
 * The bounds of the rate, as shares of the capacity. A closed loop overstates what a cluster holds: its requests share
 * their commits, background jobs yield to it, and no node restarts. At two thirds of it, operations fail.
 */
const LOAD_SHARES = { least: 1 / 6, most: 1 / 3 };
const RESTART_MS = 5 * MINUTE_MS;
/** This is the default of a cluster file. Clusters for tests have fewer. */
const PARTITIONS = 1024;
const RATE_STEPS = 12;
/** The capacity is the median of the last steps. The earlier ones warm the cluster up. */
const MEASURED_STEPS = 3;

interface Plan {
  readonly durationMs: number;
  readonly samples: number;
  readonly restartMs: number;
  /** The time for finding the capacity. */
  readonly searchMs: number;
  readonly scale: number;
  readonly partitions: number;
  readonly say: (text: string) => void;
}

interface Course {
  readonly samples: Sample[];
  readonly events: TimeEvent[];
}

export async function run(options: BenchOptions): Promise<Result> {
  const plan = planOf(options);
  const checks = new Checks(plan.say);
  const given = options.soak?.rate;
  // The search has a cluster of its own, because the files and the backlog that it leaves would hide a rise.
  const rate = given ?? (await closingAfter((keep) => chooseRate(keep, plan, checks)));
  const { samples, events } = await closingAfter((keep) => soak(keep, plan, checks, rate));
  const faults = [...checks.examples, ...(options.quick ? [] : faultsOf(samples))];
  const passed = options.quick
    ? "The data are right. A quick run does not judge the curves."
    : `PASSED: the data are right, and each median of the last third is within ${RISE_MAX} times that of the middle third.`;
  const waits = Object.entries({ ttl: TTL_MS, ...WAITS }).map(([name, ms]) => `${name} ${ms / 1000} s`);
  const flags = Object.entries(options.soak ?? {}).map(([name, value]) => (value ? ` --${name} ${value}` : ""));
  const title = `Three nodes at ${rate} operations a second${given === undefined ? ", a rate fitted to this machine" : ""}`;
  return {
    ...trendTable(title, samples, JUDGED),
    name: "soak",
    command: `npm run bench -- soak${flags.join("")}`,
    more: detailTables(samples, checks),
    notes: [
      `${title}.`,
      `Shortened waits: ${waits.join(", ")}.`,
      ...(plan.durationMs < 3 * LEVEL_MS
        ? ["This run is too short for the store to level off in its first third."]
        : []),
      ...(faults.length === 0 ? [passed] : faults.map((fault) => `FAILED: ${fault}`)),
    ],
    hasFailed: faults.length > 0,
    timeline: { minutes: plan.durationMs / MINUTE_MS, panels: panelsOf(samples), events },
    samples,
  };
}

function planOf({ quick, tiny, soak, onProgress: say = () => {} }: BenchOptions): Plan {
  if (tiny) return { durationMs: 3000, samples: 3, restartMs: 1500, searchMs: 600, scale: 0.02, partitions: 16, say };
  const durationMs = (soak?.minutes ?? (quick ? 0.5 : 30)) * MINUTE_MS;
  return {
    durationMs,
    samples: Math.min(180, durationMs / 5000),
    // A shorter run has a stop and a kill in each third too, as far as collection gets time to work between them.
    restartMs: Math.min(RESTART_MS, durationMs / (durationMs < 3 * LEVEL_MS ? 2 : 6)),
    searchMs: quick ? 6000 : (LEVEL_MS * RATE_STEPS) / (RATE_STEPS - MEASURED_STEPS),
    scale: quick ? 0.1 : 1,
    partitions: PARTITIONS,
    say,
  };
}

async function filledCluster(
  keep: Keep,
  { scale, partitions }: Plan,
  checks: Checks,
): Promise<{ cluster: TestCluster; mix: Mix }> {
  const cluster = await benchCluster(keep, {
    partitions,
    buckets: BUCKETS,
    limits: WAITS,
    deadlineMs: 2 * MINUTE_MS,
  });
  const db = keep(new MurmurClient({ nodes: cluster.urls, timeoutMs: TIMEOUT_MS }));
  const mix = keep(new Mix({ db, checks, random: new SplitMix32(1), scale }));
  await mix.fill();
  return { cluster, mix };
}

async function chooseRate(keep: Keep, plan: Plan, checks: Checks): Promise<number> {
  const { mix } = await filledCluster(keep, plan, checks);
  const capacity = await measureCapacity(mix, plan);

  const most = LOAD_SHARES.most * capacity;
  const { rate } = await fitRate({ first: most, least: LOAD_SHARES.least * capacity, most }, async (perSecond) => {
    const before = machineTime();
    await mix.openLoop(perSecond, AbortSignal.timeout(Math.ceil(plan.searchMs / RATE_STEPS)));
    const idlePercent = idlePercentOf(added(machineTime(), before, -1));
    plan.say(`trying ${perSecond} a second: ${idlePercent?.toFixed(0) ?? "-"} % of the CPU time was idle`);
    return idlePercent;
  });
  return rate;
}

async function measureCapacity(mix: Mix, plan: Plan): Promise<number> {
  const end = new AbortController();
  const load = mix.closedLoop(end.signal);
  const rates: number[] = [];
  while (rates.length < RATE_STEPS) {
    const beganMs = performance.now();
    await sleep(plan.searchMs / RATE_STEPS);
    const { operations, failed } = mix.takeTraffic();
    // A rate of zero would leave nothing to run, and so no failure to report.
    const rate = (1000 * Math.max(1, operations - failed)) / (performance.now() - beganMs);
    rates.push(rate);
    mix.sweep();
    plan.say(
      `finding the capacity, step ${rates.length} of ${RATE_STEPS}: ${rate.toFixed(0)} a second; ${failed} failed`,
    );
  }
  end.abort();
  await load;
  return spreadOf(rates.slice(-MEASURED_STEPS)).median;
}

async function soak(keep: Keep, plan: Plan, checks: Checks, rate: number): Promise<Course> {
  const { cluster, mix } = await filledCluster(keep, plan, checks);
  plan.say(`${rate} operations a second, at ${cluster.urls.join(" ")}`);
  const course: Course = { samples: [], events: [] };
  const sampler = keep(new Sampler(cluster.nodes, mix));
  const end = new AbortController();
  const beganMs = performance.now();
  const until = (ms: number) => sleep(Math.max(0, beganMs + ms - performance.now()), undefined, { signal: end.signal });
  let restarted: string | undefined;
  const takeSamples = async () => {
    for (let count = 1; count <= plan.samples; count++) {
      await until((count * plan.durationMs) / plan.samples);
      const sample = await sampler.take();
      course.samples.push(sample);
      plan.say(lineOf(sample));
      const ended = (cluster.nodes as readonly TestNode[]).find(
        ({ id, state }) => state === "down" && id !== restarted,
      );
      if (ended !== undefined) throw new Error(`${ended.id} has ended by itself:\n${ended.lastLines}`);
    }
  };
  const restartNodes = async () => {
    for (let count = 0; (count + 0.5) * plan.restartMs < plan.durationMs; count++) {
      await until((count + 0.5) * plan.restartMs);
      // The first node runs throughout, because a restart would hide a leak of memory.
      restarted = ["n2", "n3", "n3", "n2"][count % 4] as string;
      const isKill = count % 2 === 1;
      const name = `${isKill ? "kill" : "stop"} ${restarted}`;
      course.events.push({ minute: (performance.now() - beganMs) / MINUTE_MS, name });
      plan.say(name);
      await (isKill ? cluster.kill(restarted) : cluster.drain(restarted));
      await cluster.start(restarted);
      plan.say(`${restarted} is ready`);
      restarted = undefined;
    }
  };
  // A failure ends the run, but the samples so far are still reported.
  const onFailure = (error: unknown) => checks.note("the run", String(error));
  const sampled = new AbortController();
  const load = mix.openLoop(rate, sampled.signal);
  const tasks = [takeSamples().finally(() => sampled.abort()), restartNodes()];
  await Promise.all(tasks).catch(onFailure);
  end.abort();
  await Promise.allSettled([load, ...tasks]);
  plan.say("checking all data");
  await mix.audit().catch(onFailure);
  return course;
}
