/** What episodes have really done: which names of coverage.ts have succeeded, and which actions have met which workloads. */
import { drawnNames, EXCUSED_PAIRS } from "./coverage.js";
import { KNOWN_FAULTS, type KnownFault } from "./earlier-release.js";
import { STRENGTHS } from "./levels.js";
import { overlap, type Period } from "./model.js";
import { ACTIONS, type Action, WORKLOADS, type Workload } from "./script.js";

interface Request extends Period {
  readonly workload: Workload;
  readonly bucket: string;
  readonly isHeld: boolean;
}

interface Act extends Period {
  readonly action: Action;
  readonly bucket: string;
}

/** What an action can meet: a request for its bucket, one for another bucket, or a held one. */
const MEETINGS = ["same", "other", "held"] as const;
const COLUMN = 14;
/** After so many episodes, whatever is drawn has been done. */
export const LONG_RUN_EPISODES = 60;

export class Tally {
  private readonly requests: Request[] = [];
  private readonly acts: Act[] = [];

  /** `counts` is plain JSON, so that a run can go on from that of an earlier one. */
  constructor(readonly counts: Record<string, number> = {}) {}

  succeeded(name: string): void {
    this.count(name);
  }

  excused(fault: KnownFault): void {
    this.count(`excused ${fault}`);
  }

  requested(request: Request): void {
    this.requests.push(request);
  }

  acted(act: Act): void {
    this.acts.push(act);
  }

  /** Counts each order that has succeeded once for each kind of request that was open meanwhile. */
  countPairs(): void {
    for (const act of this.acts.splice(0)) {
      const met = this.requests.filter((request) => overlap(request, act));
      const pairOf = ({ workload, bucket, isHeld }: Request) =>
        `${act.action} × ${workload} ${isHeld ? "held" : bucket === act.bucket ? "same" : "other"}`;
      for (const pair of new Set(met.map(pairOf))) this.count(pair);
    }
  }

  add(other: Tally): void {
    for (const [name, count] of Object.entries(other.counts)) this.count(name, count);
  }

  count(name: string, times = 1): void {
    this.counts[name] = this.countOf(name) + times;
  }

  countOf(name: string): number {
    return this.counts[name] ?? 0;
  }

  /** The drawn names that have never succeeded, and the pairs that have never met and have no excuse. */
  gaps(): string[] {
    const pairs = actions().flatMap((action) =>
      WORKLOADS.filter(
        (workload) => !(action in EXCUSED_PAIRS) && this.meetingsOf(action, workload).every((count) => count === 0),
      ).map((workload) => `${action} × ${workload}`),
    );
    return [...drawnNames().filter((name) => this.countOf(name) === 0), ...pairs];
  }

  /** Whether there are gaps after so many episodes that chance does not explain them. */
  hasOverdueGaps(): boolean {
    return this.countOf("episodes") >= LONG_RUN_EPISODES && this.gaps().length > 0;
  }

  text(): string {
    const row = (cells: readonly string[]) =>
      cells
        .map((cell) => cell.padEnd(COLUMN))
        .join("")
        .trimEnd();
    const cellsOf = (action: Action) => WORKLOADS.map((workload) => this.meetingsOf(action, workload).join("/"));
    const excused = Object.entries(KNOWN_FAULTS).filter(([fault]) => this.countOf(`excused ${fault}`) > 0);
    const levelRows = ["reads", "writes"].flatMap((use) =>
      STRENGTHS.map((strength) =>
        row([
          `${use} ${strength}`,
          ...WORKLOADS.map((workload) => `${this.countOf(`${workload} ${use} at ${strength}`)}`),
        ]),
      ),
    );
    return [
      "orders that succeeded while a request was open: for the same bucket / for another / a held one",
      row(["", ...WORKLOADS]),
      ...actions().map((action) => row([action, ...cellsOf(action)])),
      "requests for keys that succeeded, by their level",
      ...levelRows,
      ...Object.keys(this.counts)
        .filter((name) => /^(past|regions): /.test(name))
        .sort()
        .map((name) => `${name}: ${this.countOf(name)}`),
      ...Object.entries(EXCUSED_PAIRS).map(([action, reason]) => `${action} need meet nothing: ${reason}`),
      ...excused.map(([fault, reason]) => `excused ${this.countOf(`excused ${fault}`)} times: ${reason}`),
    ].join("\n");
  }

  private meetingsOf(action: Action, workload: Workload): number[] {
    return MEETINGS.map((meeting) => this.countOf(`${action} × ${workload} ${meeting}`));
  }
}

function actions(): Action[] {
  return Object.keys(ACTIONS) as Action[];
}
