/**
 * The results of one side of a run, while it runs. All histograms exist from the start, so that a request only adds to
 * numbers.
 */
import type { Replica } from "../../client/types/options.js";
import { type MachineTime, NO_TIME } from "./machine-time.js";
import { Histogram, type LoadReport, merged } from "./report.js";
import { type ClientHedges, type ErrorCode, hedgesAmong, NO_VALUE, SILENT } from "./sender.js";

export class Tally {
  readonly waits = new Histogram();
  /** The time of the side's slots so far, and the generator's CPU time in them. */
  slotsMs = 0;
  cpuMicros = 0;
  machineTime: MachineTime = NO_TIME;
  private readonly readRounds: readonly Histogram[];
  private readonly writeRounds: readonly Histogram[];
  private readonly errors = new Map<string, number>();
  private answered = 0;
  private missing = 0;
  private nodeHedges = 0;

  constructor(rounds: number) {
    this.readRounds = Array.from({ length: rounds }, () => new Histogram());
    this.writeRounds = Array.from({ length: rounds }, () => new Histogram());
  }

  /** Records a request that has ended. */
  record(
    round: number,
    isWrite: boolean,
    latencyMs: number,
    errorCode: ErrorCode,
    replicas?: readonly Replica[],
  ): void {
    if (errorCode === undefined || errorCode === NO_VALUE) {
      this.answered++;
      if (errorCode === NO_VALUE) this.missing++;
      if (!isWrite && replicas !== undefined) this.nodeHedges += hedgesAmong(replicas);
    } else {
      this.errors.set(errorCode, (this.errors.get(errorCode) ?? 0) + 1);
      if (!SILENT.has(errorCode)) return;
    }
    ((isWrite ? this.writeRounds : this.readRounds)[round] as Histogram).record(latencyMs);
  }

  report(overrunMs: number, { sent: clientHedges, ...clientHeldBack }: ClientHedges, loopLagMs: number): LoadReport {
    const { answered, missing, nodeHedges, cpuMicros, machineTime } = this;
    const writeRounds = this.writeRounds.map((writes) => writes.toCounts());
    return {
      readRounds: this.readRounds.map((reads) => reads.toCounts()),
      writeRounds,
      writes: merged(writeRounds).toCounts(),
      waits: this.waits.toCounts(),
      errors: [...this.errors],
      seconds: (this.slotsMs + overrunMs) / 1000,
      overrunSeconds: overrunMs / 1000,
      answered,
      missing,
      nodeHedges,
      clientHedges,
      clientHeldBack,
      cpuMicros,
      machineTime,
      loopLagMs,
    };
  }
}
