/** How stores are compared: each is warmed up until its rate stops rising and its CPU time for a request stops falling, and then they take turns in rounds. */
import type { LoadReport } from "../other-stores/load.js";
import { beginTurn } from "../profile/profile.js";
import { inOrderOf } from "../release/builds.js";
import { ROUND_SECONDS_MIN, ROUNDS } from "./choice.js";
import { BETWEEN_TURNS, cpuMicros, readBytes, rest } from "./process-usage.js";
import { type LeftOut, REASONS, type Reason, refusalsText } from "./refusals.js";
import type { BenchOptions } from "./report.js";
import { areLevel } from "./warm-up.js";

export interface Contender {
  readonly name: string;
  readonly pids: readonly (number | undefined)[];
  /** The shortest warm-up. A compiler works in bursts, so a rate that is level for a few seconds may still rise. */
  readonly warmUpMs: number;
  /** Whether it has spells in which it compiles its code anew. Such a round would flatter the others, and is repeated. */
  readonly hasSlowSpells?: boolean | undefined;
}

/** Runs for so long, or else until it has made `calls` calls. Only the loads of `warmAlike` need to know of these. */
type Load = (lastingMs: number, calls?: number) => Promise<LoadReport>;

/** A store, and the loads that warm it up. */
export interface Warming {
  readonly store: Contender;
  readonly loads: readonly Load[];
}

/** One row of a comparison at one store. */
export interface Arm {
  readonly row: string;
  readonly store: Contender;
  readonly load: Load;
  /** This is called before each round, and is not measured. */
  readonly prepare?: () => void;
  /** Whether its rounds are meant to read from the disk. */
  readonly isCold?: boolean;
  /** For an open loop: whether the store has not kept up with it in this round. */
  readonly isOverloaded?: (round: Round) => boolean;
  readonly rounds: Round[];
  /** The rounds that repeats have replaced. Their failed calls are still reported. */
  replaced?: readonly Round[];
}

/** What all nodes together have used is undefined where the system does not tell. */
export interface Round extends LoadReport {
  readonly serversMicros: number | undefined;
  readonly diskBytes: number | undefined;
}

/** A round that has read more than this from the disk was not warm. */
export const COLD_BYTES: number = 2 ** 20;
/** `areLevel` needs three steps to see that a rate is level. */
const WARM_UP_STEPS = { least: 3, most: 12 } as const;
const WARM_UP_LOAD_MS_MIN = 1000;
/** A round is a slow spell if a request takes more than this many times the CPU time of the row's cheapest round. */
const SLOW_SPELL_FACTOR = 2;
/** So many rounds of a row are repeated at most. */
const REPEATS_MAX = 4;

export class Rounds {
  readonly count: number;
  readonly roundMs: number;
  /** The share of the usual times for warming up and resting. It is below 1 only where the figures do not count. */
  readonly patience: number;
  readonly say: (text: string) => void;
  private readonly warmUpStepsMax: number;
  private readonly warmUps: string[] = [];
  private readonly repeatsMax: number;
  /** The stores whose rate was still rising at the end of the longest warm-up. */
  private readonly coldStores = new Set<Contender>();
  private readonly refused: string[] = [];

  constructor({ quick, tiny, choice = {}, onProgress }: BenchOptions) {
    const { rounds = quick ? 1 : ROUNDS, seconds = tiny ? 0.03 : quick ? 0.3 : ROUND_SECONDS_MIN } = choice;
    this.count = rounds;
    this.roundMs = 1000 * seconds;
    this.patience = tiny ? 0 : quick ? 0.05 : 1;
    this.warmUpStepsMax = quick ? 1 : WARM_UP_STEPS.most;
    this.repeatsMax = quick ? 0 : REPEATS_MAX;
    this.say = onProgress ?? (() => {});
  }

  warm(store: Contender, loads: readonly Load[]): Promise<void> {
    return this.warmAlike([{ store, loads }]);
  }

  /**
   * Gives all stores the same work, until each has got warm. In each step the first store runs its loads for a time, and
   * the others make as many calls, because V8 optimizes code by how often it has run.
   */
  async warmAlike(warmings: readonly Warming[]): Promise<void> {
    const all = warmings.map((warming) => ({ ...warming, figures: [] as number[][], seconds: 0, isWarm: false }));
    for (let step = 0; step < this.warmUpStepsMax && !all.every(({ isWarm }) => isWarm); step++) {
      let calls: readonly number[] | undefined;
      for (const each of all) {
        const done = await this.warmOnce(each, calls);
        calls ??= done.calls;
        each.seconds += done.seconds;
        each.figures.push(done.figures);
        each.isWarm ||= areLevel(each.figures);
      }
    }

    for (const { store, seconds, isWarm } of all) {
      if (!isWarm) this.coldStores.add(store);
      const doubt = isWarm ? "" : " (its rate may still have been rising)";
      this.warmUps.push(`${store.name} ${seconds.toFixed(0)} s${doubt}`);
    }
  }

  /** Runs all loads. The rate is their geometric mean, in which a slow load weighs as much as a fast one. */
  private async warmOnce({ store, loads }: Warming, wantedCalls: readonly number[] | undefined) {
    const { name, pids, warmUpMs } = store;
    const lastingMs = this.patience * Math.max(WARM_UP_LOAD_MS_MIN, warmUpMs / WARM_UP_STEPS.least / loads.length);
    const calls: number[] = [];
    let totalSeconds = 0;
    let rate = 1;
    let perCpuMicro = 1;
    for (const [index, load] of loads.entries()) {
      const microsBefore = cpuMicros(pids) ?? 0;
      const { answers, failures, seconds } = await load(lastingMs, wantedCalls?.[index]);
      const micros = (cpuMicros(pids) ?? 0) - microsBefore;
      // Where the system does not tell, this figure stays level.
      if (micros > 0) perCpuMicro *= (Math.max(1, answers) / micros) ** (1 / loads.length);
      rate *= (Math.max(1, answers) / seconds) ** (1 / loads.length);
      totalSeconds += seconds;
      calls.push(answers + failures);
    }
    this.say(`warming up ${name}: ${rate.toFixed(0)} a second`);
    return { figures: [rate, perCpuMicro], calls, seconds: totalSeconds };
  }

  /** Arms that are compared should be neighbours in the list, so that they meet the same disturbances. */
  async alternate(arms: readonly Arm[]): Promise<void> {
    for (let round = 0; round < this.count; round++) {
      for (const arm of inOrderOf(round, arms)) {
        await this.rest(arms);
        await this.measure(arm);
      }
    }
    for (const row of new Set(arms.map((arm) => arm.row))) await this.repeatRefused(row, arms);
  }

  /** Replaces each refused round at all stores of its row, because a ratio is of neighbouring rounds. */
  private async repeatRefused(row: string, arms: readonly Arm[]): Promise<void> {
    const ofRow = arms.filter((arm) => arm.row === row);
    for (let repeats = 0; repeats < this.repeatsMax; repeats++) {
      const [refusal] = ofRow.flatMap(refusalsIn);
      if (refusal === undefined) return;

      this.refused.push(`${refusal.reason} (${refusal.store})`);
      for (const arm of inOrderOf(refusal.index, ofRow)) {
        arm.replaced = [...(arm.replaced ?? []), ...arm.rounds.splice(refusal.index, 1)];
        await this.rest(arms);
        await this.measure(arm);
      }
    }
  }

  /** The arms that still have a refused round, or whose store never got warm. */
  leftOut(arms: readonly Arm[]): LeftOut[] {
    return arms.flatMap((arm) => {
      const reason = this.coldStores.has(arm.store) ? REASONS.cold : refusalsIn(arm)[0]?.reason;
      return reason === undefined ? [] : { row: arm.row, store: arm.store.name, reason };
    });
  }

  /** Waits until the stores of these arms have done what their last turns have left. */
  rest(arms: readonly Arm[]): Promise<void> {
    const pids = new Set(arms.flatMap(({ store }) => store.pids));
    return rest([...pids], { ...BETWEEN_TURNS, mostMs: this.patience * BETWEEN_TURNS.mostMs });
  }

  /** Adds one round to the arm. */
  async measure({ row, store, load, prepare, rounds }: Arm): Promise<void> {
    prepare?.();
    const bytesBefore = readBytes(store.pids);
    const endTurn = beginTurn(`${row} (${store.name})`, store.pids);
    const report = await load(this.roundMs);
    const diskBytes = bytesBefore === undefined ? undefined : (readBytes(store.pids) ?? bytesBefore) - bytesBefore;
    rounds.push({ ...report, serversMicros: endTurn(report.answers), diskBytes });
    const rate = (report.answers / report.seconds).toFixed(1);
    this.say(`round ${rounds.length} of ${this.count}, ${row}, ${store.name}: ${rate} a second`);
  }

  /** The method, and all that makes a figure of these arms doubtful. */
  notesOn(arms: readonly Arm[]): string[] {
    return [
      `${this.count} alternating rounds of ${this.roundMs} ms; median (least - most). A ratio is of neighbouring rounds.`,
      `Warm-up: ${this.warmUps.join("; ")}.`,
      ...this.refusalNotes(arms),
      ...arms.flatMap(failureNotesOf),
    ];
  }

  refusalNotes(arms: readonly Arm[]): string[] {
    return [
      refusalsText("round", this.refused),
      // No figure of a quick run counts.
      ...this.leftOut(this.repeatsMax === 0 ? [] : arms).map(
        ({ row, store, reason }) => `${row}, ${store}: the figure does not count, because ${reason}.`,
      ),
    ];
  }
}

function refusalsIn({ store, rounds, isCold, isOverloaded }: Arm): { index: number; store: string; reason: Reason }[] {
  const costOf = ({ serversMicros, answers }: Round) => (serversMicros ?? Number.NaN) / answers;
  const leastCost = Math.min(...rounds.map(costOf));
  return rounds.flatMap((round, index) => {
    const isSlowSpell = store.hasSlowSpells && costOf(round) > SLOW_SPELL_FACTOR * leastCost;
    const hasReadDisk = !isCold && (round.diskBytes ?? 0) > COLD_BYTES;
    const reason = isSlowSpell || hasReadDisk ? REASONS.cold : isOverloaded?.(round) && REASONS.overloaded;
    return reason ? { index, store: store.name, reason } : [];
  });
}

export function failureNotesOf({ row, store, rounds, replaced = [] }: Arm): string[] {
  return failuresOf([...replaced, ...rounds]).map((text) => `${row}, ${store.name}: ${text}`);
}

export function failuresOf(reports: readonly LoadReport[]): string[] {
  const failures = reports.reduce((sum, report) => sum + report.failures, 0);
  const unknown = reports.reduce((sum, report) => sum + (report.unknownOutcomes ?? 0), 0);
  const complaint = reports.findLast((report) => report.complaint !== undefined)?.complaint?.split("\n")[0];
  const ofThem = unknown === 0 ? "" : `, ${unknown} of them with an unknown outcome`;
  return failures === 0 ? [] : [`${failures} calls failed${ofThem}. The last error: ${complaint}`];
}
