/**
 * One run of the bench: finds or starts the cluster, writes the keys, warms up, and measures all sides on one schedule.
 */
import { randomInt } from "node:crypto";
import { fitRate, type Trial } from "../../testing/load/fit-rate.js";
import { idlePercentOf } from "../../testing/load/machine-time.js";
import { type LoadPlan, type Side, SLOT_MS, type Slot } from "../../testing/load/plan.js";
import { LoadProcess } from "../../testing/load/process.js";
import { allErrors, type LoadProgress, type LoadReport } from "../../testing/load/report.js";
import { between, type HedgeCounts, scrape } from "../../testing/load/scrape.js";
import { SeededRandom } from "../../util/seeded-random.js";
import type { ClusterOptions } from "../connection/cluster.js";
import { failure } from "../exit.js";
import { counted, grouped } from "../output/terminal.js";
import { disturb } from "./own-cluster.js";
import { FITTED_RATES, type Settings, slotsOf, withFittedRate } from "./settings.js";
import { type BenchTarget, ownTarget, runningTarget, type Setup, tryRequests } from "./target.js";
import { busyWarningOf } from "./verdict.js";

export interface Measurement {
  readonly settings: Settings;
  readonly setup: Setup;
  /** The report of each hedging policy of the settings. */
  readonly sides: readonly LoadReport[];
  readonly floor: LoadReport;
  /** False if the run was stopped before its end. */
  readonly isComplete: boolean;
  /**
   * The reads and hedges that all nodes have counted meanwhile, for all clients. It is undefined if a node did not
   * tell.
   */
  readonly clusterCounts: HedgeCounts | undefined;
  /** The trial that has decided the rate, if the rate was fitted to the machine. */
  readonly fitted: Trial | undefined;
}

/** Receives the progress of a run, and can end it. */
export interface Watcher {
  /** Ends the run early. What was measured until then is its result. */
  readonly signal: AbortSignal;
  onStep(text: string): void;
  onProgress?(share: number, text: string): void;
}

/** How many requests are under way while keys are written, and while new nodes warm up. */
const CLOSED_UNDER_WAY = 32;
/** The most requests under way during the measurement, which is as many as a client allows by default. */
const UNDER_WAY_MAX = 4096;
/** The timeout is longer than a client's default, so that slow requests are measured, not cut off. */
const TIMEOUT_MS = 10_000;
const START_EXPECTED_MS = 30_000;
/** Nodes need some milliseconds for their metrics, so these are read before the measurement begins. */
const SCRAPE_AHEAD_MS = 400;
/** In the first second of a trial the client connects, so that second does not count. */
const TRIAL_SLOTS: readonly Slot[] = [undefined, 0, 0].map((round) => ({ side: 0, round }));

export async function measure(settings: Settings, options: ClusterOptions, watcher: Watcher): Promise<Measurement> {
  let target: BenchTarget | undefined;
  const load = new LoadProcess();
  const stop = () => load.stop();
  watcher.signal.addEventListener("abort", stop);
  try {
    if (settings.fault !== undefined) watcher.onStep("starting a cluster of its own, on free ports");
    const overdue = setTimeout(() => watcher.onStep("still starting; Ctrl-C twice gives up"), START_EXPECTED_MS);
    const starting = (settings.fault === undefined ? runningTarget : ownTarget)(settings, options);
    target = await starting.finally(() => clearTimeout(overdue));
    return await new Run(settings, target, load, watcher).finish();
  } catch (error) {
    // Ctrl-C also ends processes that are just starting, which needs no other message.
    throw watcher.signal.aborted ? failure("stopped before anything was measured") : error;
  } finally {
    watcher.signal.removeEventListener("abort", stop);
    await Promise.all([load.close(), target?.own?.stop()]);
  }
}

class Run {
  private readonly base: LoadPlan;
  private readonly policies: readonly Side[];

  constructor(
    private readonly settings: Settings,
    private readonly target: BenchTarget,
    private readonly load: LoadProcess,
    private readonly watcher: Watcher,
  ) {
    const { bucket, keys, distribution, valueBytes, readShare, reads, writes, readLevel, writeLevel } = settings;
    this.policies = settings.policies.map((hedge) => ({ kind: "cluster", hedge }));
    this.base = {
      urls: target.coordinators,
      datacenter: settings.datacenter,
      via: target.setup.via,
      ...target.access,
      bucket,
      keys,
      distribution,
      valueBytes,
      readShare,
      reads,
      writes,
      readLevel,
      writeLevel,
      inSessions: settings.inSessions,
      arrivals: { kind: "each" },
      lastingMs: 0,
      timeoutMs: TIMEOUT_MS,
      underWayMax: CLOSED_UNDER_WAY,
      seed: randomInt(2 ** 32),
    };
  }

  async finish(): Promise<Measurement> {
    const { target, watcher } = this;
    watcher.signal.throwIfAborted();
    await tryRequests(target, this.settings);
    // A node's first scrape is slow, and would last into the measurement.
    if (target.own !== undefined) await this.counts();
    await this.fill();
    const mostPerSecond = target.own === undefined ? undefined : await this.warmNewNodes();
    const fitted = this.settings.fitsRate ? await this.findRate(mostPerSecond) : undefined;
    const warning = fitted && busyWarningOf(fitted);
    if (warning !== undefined) watcher.onStep(warning);
    const settings = fitted === undefined ? this.settings : withFittedRate(this.settings, fitted.rate);

    const { reports, countsBefore } = await this.runSchedule(settings);
    const isComplete = !watcher.signal.aborted;
    const sides = reports.slice(0, -1);
    if (sides.every(({ seconds }) => seconds === 0)) watcher.signal.throwIfAborted();
    const [before, after] = await Promise.all([countsBefore, this.counts()]);
    const clusterCounts = before && after && between(before, after);
    return {
      settings,
      setup: target.setup,
      sides,
      floor: reports.at(-1) as LoadReport,
      isComplete,
      clusterCounts,
      fitted,
    };
  }

  private async fill(): Promise<void> {
    const { bucket, keys, valueBytes } = this.settings;
    const fate = this.target.own === undefined ? "; they stay there" : "";
    this.watcher.onStep(
      `writing ${counted(keys, "key")} of ${counted(valueBytes, "byte")} into the bucket ${bucket}${fate}`,
    );
    const reports = await this.run(this.base, ({ answered }) => [answered / keys, "writing"]);
    const [worst] = allErrors(reports);
    if (worst === undefined) return;
    throw failure(`${counted(worst[1], "key")} could not be written: ${worst[0]}`);
  }

  /**
   * Nodes that have just started need more requests until their code is compiled than the rate gives them in a short
   * time. So they get as many as they can take. Resolves with the requests a second at the end.
   */
  private async warmNewNodes(): Promise<number | undefined> {
    const seconds = this.settings.warmUpSeconds;
    if (seconds === 0) return undefined;
    const slots = Array.from({ length: seconds }, (_, second) => {
      return { side: second % this.policies.length, round: second === seconds - 1 ? 0 : undefined };
    });
    const plan: LoadPlan = {
      ...this.base,
      sides: this.policies,
      slots,
      arrivals: { kind: "closed" },
      lastingMs: seconds * SLOT_MS,
    };
    const reports = await this.run(plan, ({ elapsedMs }) => [elapsedMs / plan.lastingMs, "warming the new nodes up"]);
    return reports.reduce((sum, { answered }) => sum + answered, 0);
  }

  /** The trials begin well below the cluster's capacity, so that none leaves a backlog. */
  private findRate(mostPerSecond = Infinity): Promise<Trial> {
    return fitRate({ ...FITTED_RATES, first: mostPerSecond / 2 }, async (perSecond) => {
      const plan: LoadPlan = {
        ...this.base,
        sides: this.policies.slice(-1),
        slots: TRIAL_SLOTS,
        arrivals: { kind: "poisson", perSecond },
        lastingMs: TRIAL_SLOTS.length * SLOT_MS,
      };
      const phase = `trying ${grouped(perSecond)} a second`;
      const [report] = await this.run(plan, ({ elapsedMs }) => [elapsedMs / plan.lastingMs, phase]);
      return report && idlePercentOf(report.machineTime);
    });
  }

  private async runSchedule(settings: Settings) {
    const { target, policies } = this;
    const slots = slotsOf(settings, new SeededRandom(this.base.seed).fork("slots"));
    const plan: LoadPlan = {
      ...this.base,
      sides: [...policies, { kind: "floor" }],
      slots,
      arrivals: { kind: "poisson", perSecond: settings.rate },
      lastingMs: slots.length * SLOT_MS,
      underWayMax: UNDER_WAY_MAX,
    };
    const countedFromMs = SLOT_MS * slots.findIndex(({ side, round }) => round !== undefined && side < policies.length);
    const ending = new AbortController();
    let countsBefore: Promise<HedgeCounts | undefined> | undefined;
    let disturbing: Promise<unknown> | undefined;
    this.watcher.onStep(`measuring for ${slots.length} s at ${grouped(settings.rate)}/s, warm-up and floor included`);
    try {
      const reports = await this.run(plan, ({ elapsedMs }) => {
        if (target.own !== undefined) {
          disturbing ??= disturb(target.own, settings.fault ?? "none", ending.signal, target.coordinators).catch(
            (error) => {
              this.load.stop();
              return error;
            },
          );
        }
        if (elapsedMs >= countedFromMs - SCRAPE_AHEAD_MS) countsBefore ??= this.counts();
        return [elapsedMs / plan.lastingMs, this.phaseOf(slots[Math.floor(elapsedMs / SLOT_MS)])];
      });
      ending.abort();
      const trouble = await disturbing;
      if (trouble instanceof Error) throw failure(`--fault: ${trouble.message}`);
      return { reports, countsBefore };
    } finally {
      ending.abort();
    }
  }

  private phaseOf(slot: Slot | undefined): string {
    if (slot === undefined) return "waiting for the last answers";
    return slot.round === undefined ? "warming up" : "measuring";
  }

  private run(plan: LoadPlan, stateOf: (progress: LoadProgress) => [share: number, name: string]) {
    this.watcher.signal.throwIfAborted();
    return this.load.runSides(plan, (progress) => {
      const [share, name] = stateOf(progress);
      const failed = progress.failed > 0 ? `, ${grouped(progress.failed)} failed` : "";
      this.watcher.onProgress?.(share, `${name}: ${grouped(progress.answered)} answered${failed}`);
    });
  }

  /** If a node does not respond, the counts are unknown; the bench goes on. */
  private counts(): Promise<HedgeCounts | undefined> {
    return scrape(this.base.urls, this.target.access).catch(() => undefined);
  }
}
