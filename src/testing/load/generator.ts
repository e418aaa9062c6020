/**
 * The load generator: sends each request when it is due, and measures its latency from this moment.
 *
 * A generator that waits for a response before it sends the next request sends the fewest requests when the store is
 * slowest. So it hides the stalls that it should find (coordinated omission). Here, a request that has to wait because
 * too many are under way counts with its wait, and a request without a response counts with the time until it was given
 * up. For the same reason a run has one schedule: warm-up and sides follow each other without a wait for responses.
 */
import { monitorEventLoopDelay } from "node:perf_hooks";
import { SeededRandom } from "../../util/seeded-random.js";
import { ClientSender } from "./client.js";
import { FloorSender } from "./floor.js";
import { LoadHttpClient } from "./http.js";
import { added, machineTime, NO_TIME } from "./machine-time.js";
import { Metronome, SCHEDULE_STREAM, sharedNowMs } from "./metronome.js";
import { Requests } from "./mix.js";
import { type LoadPlan, type Schedule, type Side, SLOT_MS, type Slot, scheduleOf } from "./plan.js";
import type { LoadProgress, LoadReport } from "./report.js";
import { type ClientHedges, type LoadRequest, NEVER_SENT, NO_VALUE, type OnEnded, type Sender } from "./sender.js";
import { Tally } from "./tally.js";

const ONLY_SIDE: Side = { kind: "cluster" };
const ONLY_SLOT: Slot = { side: 0, round: 0 };
const LAG_RESOLUTION_MS = 5;
const NANOS_PER_MS = 1e6;

interface RunningSide {
  readonly sender: Sender;
  readonly tally: Tally;
  /** The hedges of the sender when its first counted slot began; undefined until then. */
  hedgesBefore: ClientHedges | undefined;
  /** When the side's last counted slot ended, and when its last counted request did. */
  lastSlotMs: number;
  lastResponseMs: number;
}

export class Generator {
  private readonly sides: readonly RunningSide[];
  /** Warm-up is recorded too, and thrown away. Else the code that records would be compiled while it is measured. */
  private readonly warmUp = new Tally(1);
  private readonly schedule: Schedule;
  private readonly requests: Requests;
  private readonly lag = monitorEventLoopDelay({ resolution: LAG_RESOLUTION_MS });
  private startMs = sharedNowMs();
  private dueMs: number | undefined;
  private slotIndex = 0;
  private cpuBefore = process.cpuUsage();
  private machineBefore = NO_TIME;
  private underWay = 0;
  private answered = 0;
  private failed = 0;
  private isOver = false;
  private onFinished: () => void = () => {};

  constructor(private readonly plan: LoadPlan) {
    const random = new SeededRandom(plan.seed);
    const rounds = 1 + (plan.slots ?? []).reduce((last, { round = 0 }) => Math.max(last, round), 0);
    this.sides = (plan.sides ?? [ONLY_SIDE]).map((side) => {
      const sender = senderOf(plan, side);
      return { sender, tally: new Tally(rounds), hedgesBefore: undefined, lastSlotMs: 0, lastResponseMs: 0 };
    });
    this.schedule = scheduleOf(plan, random.fork(SCHEDULE_STREAM));
    this.requests = new Requests(plan, random.fork("choices"));
  }

  /** Resolves with a report for each side, when all requests that became due have ended. */
  async run(onBegun: () => void = () => {}): Promise<LoadReport[]> {
    const metronome = this.plan.arrivals.kind === "poisson" ? new Metronome(this.plan) : undefined;
    try {
      await Promise.all([metronome?.ready(), ...this.sides.map(({ sender }) => sender.open?.())]);
      this.lag.enable();
      this.cpuBefore = process.cpuUsage();
      this.machineBefore = machineTime();
      this.startMs = sharedNowMs();
      metronome?.begin(this.startMs, () => this.sendDue());
      onBegun();
      await new Promise<void>((resolve) => {
        this.onFinished = resolve;
        this.sendDue();
      });
      return this.reports();
    } finally {
      this.lag.disable();
      for (const { sender } of this.sides) sender.close();
      await metronome?.stop();
    }
  }

  /** Stops the schedule, so that no further request becomes due. Requests under way are still waited for. */
  stop(): void {
    this.endSchedule(this.elapsedMs);
    this.finishIfDone();
  }

  get progress(): LoadProgress {
    return { elapsedMs: this.elapsedMs, answered: this.answered, failed: this.failed };
  }

  private get elapsedMs(): number {
    return sharedNowMs() - this.startMs;
  }

  private get slot(): Slot {
    return this.plan.slots?.[this.slotIndex] ?? ONLY_SLOT;
  }

  /** Sends all requests that are due. */
  private sendDue(): void {
    const { underWayMax, arrivals, lastingMs } = this.plan;
    while (!this.isOver && this.underWay < underWayMax) {
      const nowMs = this.elapsedMs;
      this.dueMs ??= this.schedule.next(nowMs);
      if (this.dueMs === undefined) this.endSchedule(arrivals.kind === "each" ? nowMs : lastingMs);
      else if (this.dueMs > nowMs) return;
      else this.send(this.dueMs, nowMs);
    }
    this.finishIfDone();
  }

  private send(dueMs: number, nowMs: number): void {
    this.dueMs = undefined;
    this.endSlotsBefore(dueMs);
    const { timeoutMs } = this.plan;
    const { round, side: index } = this.slot;
    const side = this.sides[index] as RunningSide;
    const tally = round === undefined ? this.warmUp : side.tally;
    if (round !== undefined) side.hedgesBefore ??= side.sender.hedges;
    const request = this.requests.next(this.plan.sides?.[index]?.kind === "floor");
    const record: OnEnded = (errorCode, replicas) => {
      side.lastResponseMs = this.elapsedMs;
      this.requests.onEnded(request);
      tally.record(round ?? 0, request.value !== undefined, side.lastResponseMs - dueMs, errorCode, replicas);
      if (errorCode === undefined || errorCode === NO_VALUE) this.answered++;
      else this.failed++;
    };
    const remainingMs = dueMs + timeoutMs - nowMs;
    tally.waits.record(nowMs - dueMs);
    if (remainingMs <= 0) return record(NEVER_SENT);
    this.underWay++;
    this.ask(side.sender, request, remainingMs, (errorCode, replicas) => {
      this.underWay--;
      record(errorCode, replicas);
      this.sendDue();
    });
  }

  private ask(sender: Sender, request: LoadRequest, remainingMs: number, ended: OnEnded): void {
    const { writes, arrivals } = this.plan;
    const readsFirst = writes === "read-modify-write" && request.value !== undefined && arrivals.kind !== "each";
    if (!readsFirst) return sender.ask(request, remainingMs, ended);
    const untilMs = this.elapsedMs + remainingMs;
    sender.ask({ target: request.target, rank: request.rank, value: undefined }, remainingMs, (errorCode) => {
      if (errorCode === undefined || errorCode === NO_VALUE) sender.ask(request, untilMs - this.elapsedMs, ended);
      else ended(errorCode);
    });
  }

  private endSlotsBefore(momentMs: number): void {
    const last = (this.plan.slots?.length ?? 1) - 1;
    for (; this.slotIndex < last && (this.slotIndex + 1) * SLOT_MS <= momentMs; this.slotIndex++) {
      this.endSlot((this.slotIndex + 1) * SLOT_MS);
    }
  }

  /** Books the time of the present slot, and the CPU time that was used in it. */
  private endSlot(endMs: number): void {
    const { user, system } = process.cpuUsage(this.cpuBefore);
    this.cpuBefore = process.cpuUsage();
    const { machineBefore } = this;
    this.machineBefore = machineTime();
    if (this.slot.round === undefined) return this.lag.reset();
    const side = this.sides[this.slot.side] as RunningSide;
    side.tally.slotsMs += endMs - this.slotIndex * SLOT_MS;
    side.tally.cpuMicros += user + system;
    side.tally.machineTime = added(side.tally.machineTime, added(this.machineBefore, machineBefore, -1));
    side.lastSlotMs = endMs;
  }

  private endSchedule(endMs: number): void {
    if (this.isOver) return;
    this.isOver = true;
    this.endSlotsBefore(endMs);
    this.endSlot(endMs);
  }

  private finishIfDone(): void {
    if (this.isOver && this.underWay === 0) this.onFinished();
  }

  private reports(): LoadReport[] {
    const loopLagMs = Math.max(0, this.lag.percentile(99) / NANOS_PER_MS - LAG_RESOLUTION_MS);
    // The policies share one backlog, so they share the wait for it.
    const policies = this.sides.filter(({ sender }) => !(sender instanceof FloorSender)).length;
    return this.sides.map(({ tally, sender, hedgesBefore = sender.hedges, lastSlotMs, lastResponseMs }) => {
      const overrunMs = tally.slotsMs === 0 ? 0 : Math.max(0, lastResponseMs - lastSlotMs) / policies;
      const since = (name: keyof ClientHedges) => sender.hedges[name] - hedgesBefore[name];
      const hedges = {
        sent: since("sent"),
        withoutBudget: since("withoutBudget"),
        withoutSpare: since("withoutSpare"),
      };
      return tally.report(overrunMs, hedges, loopLagMs);
    });
  }
}

/** Each side has a client of its own: what one has learned about slow nodes would help the other. */
function senderOf(plan: LoadPlan, side: Side): Sender {
  if (side.kind === "floor") return new FloorSender();
  return plan.via === "client" ? new ClientSender(plan, side.hedge) : new LoadHttpClient(plan, side.hedge);
}
