/**
 * Overload: three real nodes get from 0.6 to 10 times the load that they can take, and then half of it again.
 *
 * The load is an open loop, half reads and half writes at QUORUM. Only requests that are answered in time count,
 * compared with the best result of the same variant. The second variant has load shedding switched off.
 *
 * Each request stands for a client of its own, but there is a limited number of connections: a request that is due
 * while all of them are waiting is not sent, and fails. The generator runs on the same machine and takes CPU from the
 * nodes. So the results also have the CPU time of both sides, and the most that the generator can send to a server
 * that does nothing.
 */
import { DEFAULT_LIMITS, type Limits } from "../../src/core/config/limits.js";
import type { LoadPlan } from "../../src/testing/load/plan.js";
import { LoadProcess } from "../../src/testing/load/process.js";
import { type LoadReport, merged } from "../../src/testing/load/report.js";
import { NEVER_SENT, NO_ROOM } from "../../src/testing/load/sender.js";
import type { TestCluster } from "../../src/testing/test-cluster.js";
import { closingAfter } from "../shared/closing.js";
import { benchCluster, pidsOf } from "../shared/cluster.js";
import { PlainServer } from "../shared/plain-server.js";
import { cpuMicros, residentMib } from "../shared/process-usage.js";
import type { BenchOptions, Result, Row } from "../shared/report.js";

const FACTORS = [0.6, 0.8, 1, 2, 5, 10];
const TIMEOUT_MS = 1_000;
const NOT_SENT: ReadonlySet<string> = new Set([NEVER_SENT, NO_ROOM]);
const SAMPLE_MS = 200;
const UNDER_WAY_MAX = 1_500;
const CLOSED_UNDER_WAY = 64;
/** The nodes have recovered after a slice of this length in which fewer than one in a hundred requests fail. */
const SLICE_MS = 500;
const SLICES_MAX = 40;
const FAILED_SHARE_MAX = 0.01;

interface Sizes {
  readonly keys: number;
  readonly warmUpMs: number;
  readonly lastingMs: number;
  /** Used in place of a measured capacity. */
  readonly capacity?: number;
}

/** Load shedding is off when its time limit is never reached. */
const ARMS: readonly (readonly [name: string, limits: Limits])[] = [
  ["on", DEFAULT_LIMITS],
  ["off", { ...DEFAULT_LIMITS, admissionWaitMs: 60_000, refusalHoldMsMax: 0 }],
];

export async function run({ quick, tiny, onProgress: say = () => {} }: BenchOptions): Promise<Result> {
  const sizes: Sizes = tiny
    ? { keys: 50, warmUpMs: 50, lastingMs: 100, capacity: 200 }
    : { keys: 5_000, warmUpMs: quick ? 3_000 : 6_000, lastingMs: quick ? 3_000 : 10_000 };
  const rows: Row[] = [];
  const recoveries: string[] = [];
  say("measuring the generator alone");
  const most = await generatorMost(sizes);
  for (const [name, limits] of ARMS) {
    say(`shedding ${name}: starting`);
    const arm = await closingAfter(async (keep) => {
      const cluster = await benchCluster(keep, { nodes: 3, durability: "os", limits });
      return new Arm(cluster, keep(new LoadProcess()), sizes).measure((text) => say(`shedding ${name}: ${text}`));
    });
    rows.push(...arm.rows.map((row) => ({ shedding: name, ...row })));
    recoveries.push(`shedding ${name}: ${arm.recovery}`);
  }
  return {
    name: "overload",
    command: "npm run bench -- overload",
    title: "QUORUM reads and writes at up to ten times what three nodes take, open loop",
    columns: [
      { name: "shedding", isLabel: true },
      { name: "load", isLabel: true },
      ...["due/s", "sent/s", "good/s", "of the best %", "refused/s", "silent/s", "p50 ms", "p99 ms"].map((each) => ({
        name: each,
      })),
      ...["RSS MiB", "nodes' CPU", "generator's CPU", "generator's lag ms", "good per CPU second"].map((each) => ({
        name: each,
      })),
    ],
    rows,
    charted: "good/s",
    reference: "off",
    notes: [
      ...recoveries,
      `good: answered without an error within ${TIMEOUT_MS} ms after it was due. silent: not answered in time. Latencies are of these two.`,
      `A request that is due is not sent if ${UNDER_WAY_MAX} are under way or no connection is open. CPU in cores, RSS of the largest node, lag: p99 of the generator's event loop.`,
      `The generator alone sends ${most.toFixed(0)} requests a second to an empty server, with ${CLOSED_UNDER_WAY} under way.`,
    ],
  };
}

/** How many requests per second the generator can send, to a node:http server that answers everything with 404. */
async function generatorMost({ warmUpMs }: Sizes): Promise<number> {
  return closingAfter(async (keep) => {
    const server = keep(await PlainServer.start());
    const load = keep(new LoadProcess());
    const plan = { ...planFor([`http://127.0.0.1:${server.port}`], 1), readShare: 1 };
    const closed = {
      ...plan,
      arrivals: { kind: "closed" },
      lastingMs: warmUpMs,
      underWayMax: CLOSED_UNDER_WAY,
    } as const;
    await load.run(closed);
    const { answered, seconds } = await load.run(closed);
    return answered / seconds;
  });
}

function planFor(urls: readonly string[], keys: number): LoadPlan {
  return {
    urls,
    bucket: "overload",
    keys,
    distribution: "uniform",
    valueBytes: 100,
    readShare: 0.5,
    via: "http",
    readLevel: "QUORUM",
    writeLevel: "QUORUM",
    deadlineMs: TIMEOUT_MS,
    arrivals: { kind: "each" },
    lastingMs: 0,
    timeoutMs: 5 * TIMEOUT_MS,
    underWayMax: 32,
    seed: "overload",
  };
}

interface Sample {
  readonly report: LoadReport;
  readonly nodesCores: number | undefined;
  readonly rssMib: number | undefined;
}

class Arm {
  private readonly base: LoadPlan;
  private readonly pids: readonly (number | undefined)[];

  constructor(
    cluster: TestCluster,
    private readonly load: LoadProcess,
    private readonly sizes: Sizes,
  ) {
    this.pids = pidsOf(cluster);
    this.base = planFor(cluster.urls, sizes.keys);
  }

  async measure(say: (text: string) => void): Promise<{ rows: Row[]; recovery: string }> {
    const { warmUpMs, lastingMs } = this.sizes;
    await this.load.run(this.base);
    say("measuring the capacity");
    const closed = {
      ...this.base,
      arrivals: { kind: "closed" },
      lastingMs: warmUpMs,
      underWayMax: CLOSED_UNDER_WAY,
    } as const;
    const first = await this.load.run(closed);
    say("warming up the code that refuses");
    await this.sample((2 * first.answered) / first.seconds, lastingMs);
    const { answered, seconds } = await this.load.run(closed);
    const capacity = this.sizes.capacity ?? answered / seconds;
    const before = this.rssMib();
    const samples: { factor: number; sample: Sample }[] = [];
    for (const factor of FACTORS) {
      say(`${factor} x ${capacity.toFixed(0)}/s`);
      samples.push({ factor, sample: await this.sample(factor * capacity, lastingMs) });
    }
    const recovery = await this.recovery(capacity / 2);
    const best = Math.max(...samples.map(({ sample }) => sample.report.answered / sample.report.seconds));
    const memory = `RSS ${before?.toFixed(0)} MiB before, ${this.rssMib()?.toFixed(0)} MiB after`;
    return {
      rows: samples.map(({ factor, sample }) => rowOf(factor, sample, best)),
      recovery: `${capacity.toFixed(0)}/s in a closed loop; after the greatest load, at half of that, ${recovery}; ${memory}.`,
    };
  }

  private async sample(perSecond: number, lastingMs: number): Promise<Sample> {
    const cpuBefore = cpuMicros(this.pids);
    let rssMib = this.rssMib();
    const sampling = setInterval(() => {
      rssMib = Math.max(rssMib ?? 0, this.rssMib() ?? 0);
    }, SAMPLE_MS);
    const arrivals = { kind: "poisson", perSecond } as const;
    const plan = {
      ...this.base,
      arrivals,
      lastingMs,
      timeoutMs: TIMEOUT_MS,
      underWayMax: UNDER_WAY_MAX,
      failsBeyondMax: true,
    };
    const report = await this.load.run(plan);
    clearInterval(sampling);
    const cpuAfter = cpuMicros(this.pids);
    const isKnown = cpuBefore !== undefined && cpuAfter !== undefined;
    return { report, rssMib, nodesCores: isKnown ? (cpuAfter - cpuBefore) / 1e6 / report.seconds : undefined };
  }

  /** How long it takes until the nodes can serve a load that is below their capacity. */
  private async recovery(perSecond: number): Promise<string> {
    const startMs = performance.now();
    for (let slice = 0; slice < SLICES_MAX; slice++) {
      const beganMs = performance.now() - startMs;
      const { report } = await this.sample(perSecond, SLICE_MS);
      const failed = report.errors.reduce((sum, [, count]) => sum + count, 0);
      if (failed <= FAILED_SHARE_MAX * (report.answered + failed))
        return `recovered within ${(beganMs / 1000).toFixed(1)} s`;
    }
    return `not recovered after ${((performance.now() - startMs) / 1000).toFixed(0)} s`;
  }

  private rssMib(): number | undefined {
    const all = this.pids.flatMap((pid) => residentMib(pid) ?? []);
    return all.length === 0 ? undefined : Math.max(...all);
  }
}

function rowOf(factor: number, { report, rssMib, nodesCores }: Sample, best: number): Row {
  const { answered, seconds, errors, cpuMicros: generatorMicros } = report;
  const good = answered / seconds;
  const failed = (isKind: (code: string) => boolean) =>
    errors.reduce((sum, [code, count]) => sum + (isKind(code) ? count : 0), 0) / seconds;
  const neverSent = failed((code) => NOT_SENT.has(code));
  const all = merged([...report.readRounds, report.writes]);
  return {
    load: `${factor} x`,
    "due/s": good + failed(() => true),
    "sent/s": good + failed(() => true) - neverSent,
    "good/s": good,
    "of the best %": (100 * good) / best,
    "refused/s": failed((code) => code === "overloaded"),
    "silent/s": failed((code) => code !== "overloaded" && !NOT_SENT.has(code)),
    "p50 ms": all.quantile(0.5),
    "p99 ms": all.quantile(0.99),
    "RSS MiB": rssMib,
    "nodes' CPU": nodesCores,
    "generator's CPU": generatorMicros / 1e6 / seconds,
    "generator's lag ms": report.loopLagMs,
    "good per CPU second": nodesCores === undefined || nodesCores === 0 ? undefined : good / nodesCores,
  };
}
