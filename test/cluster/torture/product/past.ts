/**
 * What an episode with an archive remembers, so that it can judge any earlier time: the models at each cut, and what
 * was going on. It also runs the timer of the backups, and a bank whose sum shows half a transaction.
 */
import { join } from "node:path";
import { ARCHIVE_STEP_MS, nextCutMs } from "../../../../src/core/config/archive.js";
import { SeededRandom } from "../../../../src/util/seeded-random.js";
import { BankLoad } from "../bank-load.js";
import { CLOCK_SKEW_MS_MAX } from "../cluster.js";
import { CLOCK_OFFSET_MS_MAX } from "../schedule.js";
import { BANK } from "./buckets.js";
import { type Model, NEVER, nowMs, overlap, type Period } from "./model.js";
import { isAction, type Step } from "./script.js";
import type { Backup, Site } from "./site.js";

export interface Moment extends Backup {
  readonly asOf: string;
  /** When the settings were noted, which is a little after the cut. */
  readonly notedMs: number;
  readonly models: ReadonlyMap<string, Model>;
  /** False after a restore that has warned of half a transaction. */
  readonly hasWholeBank: boolean;
}

type Kind = Step["kind"];

/** These steps give the cluster other members, or another history. */
const NEW_ERAS: readonly Kind[] = ["add node", "remove node", "restore"];
/** Only these steps may leave a gap in a node's archive. The upgrade switches it on. */
const BREAKING: readonly Kind[] = [
  ...NEW_ERAS,
  "upgrade",
  "kill",
  "kill all",
  "power loss",
  "wipe",
  "old copy",
  "bit rot",
  "clock",
  "storm",
];
const KEEPING_SETTINGS: readonly Kind[] = ["backup", "repair", "clear", "rewind"];
/** The processes of one machine read its clock a little differently. */
const CLOCK_ERROR_MS = 50;
const BANK_CLIENTS = 2;
const BANK_TIMEOUT_MS = 5000;

export class Past {
  readonly folder: string;
  readonly moments: Moment[] = [];
  readonly bank: BankLoad;
  hasWholeBank = true;
  private readonly steps: (Period & { readonly kind: Kind })[] = [];
  private readonly slackMs: number;
  private timer: NodeJS.Timeout | undefined;

  constructor(private readonly site: Site) {
    const { cluster, script } = site;
    this.folder = join(cluster.folder, "timed-backups");
    this.bank = new BankLoad(BANK, cluster.violations, { timeoutMs: BANK_TIMEOUT_MS }, cluster.token);
    this.slackMs = CLOCK_ERROR_MS + (script.steps.some(({ kind }) => kind === "clock") ? CLOCK_SKEW_MS_MAX : 0);
  }

  get isRecording(): boolean {
    return this.timer !== undefined;
  }

  private begin(): void {
    const { cluster, script } = this.site;
    const urls = cluster.ids.map((id) => cluster.member(id).url);
    if (this.hasWholeBank) this.bank.begin(urls, (label) => new SeededRandom(`${script.seed}/${label}`), BANK_CLIENTS);
    this.awaitCut(nextCutMs(nowMs() + this.slackMs));
  }

  async end(): Promise<void> {
    clearTimeout(this.timer);
    this.timer = undefined;
    await this.bank.end();
  }

  /** Notes the time of a step. After a gap it makes the backup that `murmur status` asks for. */
  async during(kind: Kind, work: () => Promise<unknown>): Promise<void> {
    const { site } = this;
    const step = { kind, beganMs: nowMs(), endedMs: NEVER };
    this.steps.push(step);
    await work();
    if (site.isArchiving && BREAKING.includes(kind)) {
      await site.insist("backup", () => site.doorsOf(site.cluster.ids[0] as string).command("backup", [this.folder]));
      if (!this.isRecording) this.begin();
    }
    step.endedMs = nowMs();
  }

  /** The step that explains why the archive may not reach this time. A node counts from the second cut after its backup. */
  causeOfGap({ period }: Backup): Kind | undefined {
    return this.steps.findLast(({ kind, beganMs, endedMs }) => {
      const offsetMs = kind === "clock" ? CLOCK_OFFSET_MS_MAX : 0;
      const gap = { beganMs: beganMs - ARCHIVE_STEP_MS, endedMs: endedMs + 2 * ARCHIVE_STEP_MS + offsetMs };
      return BREAKING.includes(kind) && overlap(gap, period);
    })?.kind;
  }

  /** Whether no step was changing settings or tokens, so that those of the moment are known. */
  isCalm({ period, notedMs }: Moment): boolean {
    const noted = { ...period, endedMs: notedMs };
    return !this.steps.some(
      (step) => isAction(step.kind) && !KEEPING_SETTINGS.includes(step.kind) && overlap(step, noted),
    );
  }

  isOfThisEra({ period }: Moment): boolean {
    return !this.steps.some(({ kind, endedMs }) => NEW_ERAS.includes(kind) && endedMs >= period.beganMs);
  }

  periodAround(cutMs: number): Period {
    return { beganMs: cutMs - this.slackMs, endedMs: cutMs + this.slackMs };
  }

  private awaitCut(cutMs: number): void {
    const period = this.periodAround(cutMs);
    const note = () => {
      const { site, folder, hasWholeBank } = this;
      const models = new Map([...site.buckets].map(([name, { model }]) => [name, model.copy()]));
      const asOf = new Date(cutMs).toISOString().replace(".000", "");
      this.moments.push({ ...site.known(), folder, period, asOf, models, hasWholeBank, notedMs: nowMs() });
      this.awaitCut(cutMs + ARCHIVE_STEP_MS);
    };
    this.timer = setTimeout(note, period.endedMs - nowMs());
  }
}
