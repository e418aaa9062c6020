/** How stores are compared: each is warmed up until its rate stops rising and its CPU time for a request stops falling, and then they take turns in rounds. */
import type { LoadReport } from "../other-stores/load.js";
import { beginTurn } from "../profile/profile.js";
import { inOrderOf } from "../release/builds.js";
import { ROUND_SECONDS_MIN, ROUNDS } from "./choice.js";
import { BETWEEN_TURNS, cpuMicros, readBytes, rest } from "./process-usage.js";
import type { BenchOptions } from "./report.js";
import { warmUp } from "./warm-up.js";

export interface Contender {
  readonly name: string;
  readonly pids: readonly (number | undefined)[];
  /** The shortest warm-up. A compiler works in bursts, so a rate that is level for a few seconds may still rise. */
  readonly warmUpMs: number;
  /** Whether it has spells in which it compiles its code anew. Such a round would flatter the others, and is repeated. */
  readonly hasSlowSpells?: boolean | undefined;
}

type Load = (lastingMs: number) => Promise<LoadReport>;

/** One row of a comparison at one store. */
export interface Arm {
  readonly row: string;
  readonly store: Contender;
  readonly load: Load;
  /** This is called before each round, and is not measured. */
  readonly prepare?: () => void;
  /** Whether its rounds are meant to read from the disk. */
  readonly isCold?: boolean;
  readonly rounds: Round[];
}

/** What all nodes together have used is undefined where the system does not tell. */
export interface Round extends LoadReport {
  readonly serversMicros: number | undefined;
  readonly diskBytes: number | undefined;
}

/** A round that has read more than this from the disk was not warm. */
export const COLD_BYTES: number = 2 ** 20;
/** `warmUp` needs three steps to see that a rate is level. */
const WARM_UP_STEPS = { least: 3, most: 12 } as const;
const WARM_UP_LOAD_MS_MIN = 1000;
/** A round is a slow spell if a request takes more than this many times the CPU time of the row's cheapest round. */
const SLOW_SPELL_FACTOR = 2;
const REPEATS_MAX = 3;

export class Rounds {
  readonly count: number;
  readonly roundMs: number;
  /** The share of the usual times for warming up and resting. It is below 1 only where the figures do not count. */
  readonly patience: number;
  readonly say: (text: string) => void;
  private readonly warmUpStepsMax: number;
  private readonly warmUps: string[] = [];
  private readonly spellNotes: string[] = [];

  constructor({ quick, tiny, choice = {}, onProgress }: BenchOptions) {
    const { rounds = quick ? 1 : ROUNDS, seconds = tiny ? 0.03 : quick ? 0.3 : ROUND_SECONDS_MIN } = choice;
    this.count = rounds;
    this.roundMs = 1000 * seconds;
    this.patience = tiny ? 0 : quick ? 0.05 : 1;
    this.warmUpStepsMax = quick ? 1 : WARM_UP_STEPS.most;
    this.say = onProgress ?? (() => {});
  }

  /** Each step runs all loads. Its rate is their geometric mean, in which a slow load weighs as much as a fast one. */
  async warm({ name, pids, warmUpMs }: Contender, loads: readonly Load[]): Promise<void> {
    const lastingMs = this.patience * Math.max(WARM_UP_LOAD_MS_MIN, warmUpMs / WARM_UP_STEPS.least / loads.length);
    let totalSeconds = 0;
    const step = async () => {
      let rate = 1;
      let perCpuMicro = 1;
      for (const load of loads) {
        const microsBefore = cpuMicros(pids) ?? 0;
        const { answers, seconds } = await load(lastingMs);
        const micros = (cpuMicros(pids) ?? 0) - microsBefore;
        // Where the system does not tell, this figure stays level.
        if (micros > 0) perCpuMicro *= (Math.max(1, answers) / micros) ** (1 / loads.length);
        rate *= (Math.max(1, answers) / seconds) ** (1 / loads.length);
        totalSeconds += seconds;
      }
      this.say(`warming up ${name}: ${rate.toFixed(0)} a second`);
      return [rate, perCpuMicro];
    };
    const isLevel = await warmUp(step, this.warmUpStepsMax);
    this.warmUps.push(`${name} ${totalSeconds.toFixed(0)} s${isLevel ? "" : " (its rate may still have been rising)"}`);
  }

  /** Arms that are compared should be neighbours in the list, so that they meet the same disturbances. */
  async alternate(arms: readonly Arm[]): Promise<void> {
    for (let round = 0; round < this.count; round++) {
      for (const arm of inOrderOf(round, arms)) {
        await this.rest(arms);
        await this.measure(arm);
      }
    }
    for (const arm of arms) if (arm.store.hasSlowSpells) await this.repeatSlowSpells(arm, arms);
  }

  /** Takes the slow spells of an arm out, together with the neighbouring rounds of its row, and makes new rounds for them. */
  private async repeatSlowSpells(arm: Arm, arms: readonly Arm[]): Promise<void> {
    const ofRow = arms.filter(({ row }) => row === arm.row);
    let spells = 0;
    for (let index = slowSpellIn(arm); index >= 0; index = slowSpellIn(arm)) {
      for (const { rounds } of ofRow) rounds.splice(index, 1);
      if (++spells > REPEATS_MAX) continue;
      for (const each of ofRow) {
        await this.rest(arms);
        await this.measure(each);
      }
    }
    if (spells === 0) return;
    const counts = `${spells} of its rounds were left out, and ${arm.rounds.length} count`;
    this.spellNotes.push(`${arm.row}, ${arm.store.name}: it needed over twice its usual CPU time; ${counts}.`);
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
      ...this.spellNotes,
      ...arms.flatMap((arm) =>
        [...diskReadsOf(arm), ...failuresOf(arm.rounds)].map((text) => `${arm.row}, ${arm.store.name}: ${text}`),
      ),
    ];
  }
}

/** The index of a round that was a slow spell, or -1. */
function slowSpellIn({ rounds }: Arm): number {
  const costs = rounds.map(({ serversMicros, answers }) => (serversMicros ?? Number.NaN) / answers);
  return costs.findIndex((cost) => cost > SLOW_SPELL_FACTOR * Math.min(...costs));
}

function diskReadsOf({ rounds, isCold }: Arm): string[] {
  const cold = rounds.flatMap(({ diskBytes = 0 }, index) =>
    diskBytes > COLD_BYTES ? `${(diskBytes / 1e6).toFixed(0)} MB in round ${index + 1}` : [],
  );
  return isCold || cold.length === 0 ? [] : [`it was not warm, and has read from the disk: ${cold.join(", ")}.`];
}

export function failuresOf(reports: readonly LoadReport[]): string[] {
  const failures = reports.reduce((sum, report) => sum + report.failures, 0);
  const unknown = reports.reduce((sum, report) => sum + (report.unknownOutcomes ?? 0), 0);
  const complaint = reports.findLast((report) => report.complaint !== undefined)?.complaint?.split("\n")[0];
  const ofThem = unknown === 0 ? "" : `, ${unknown} of them with an unknown outcome`;
  return failures === 0 ? [] : [`${failures} calls failed${ofThem}. The last error: ${complaint}`];
}
