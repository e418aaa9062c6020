/**
 * What an episode with an archive remembers, so that it can judge any earlier time: the models at each cut, and what
 * was going on. It also runs the timer of the backups, if the episode has one, and a bank whose sum shows half a transaction.
 */
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { MurmurError } from "../../../../src/client/client.js";
import { ARCHIVE_STEP_MS, nextCutMs } from "../../../../src/core/config/archive.js";
import { SeededRandom } from "../../../../src/util/seeded-random.js";
import { BankLoad } from "../bank-load.js";
import { CLOCK_SKEW_MS_MAX } from "../cluster.js";
import { CLOCK_OFFSET_MS_MAX } from "../schedule.js";
import { BANK } from "./buckets.js";
import type { Doors } from "./doors.js";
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

/** A period that `backup --list` shows. */
export interface Listed {
  readonly from: string;
  readonly to: string;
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
/** A node counts from the second cut after the timer's backup, and within a minute if it backs itself up. */
const HEALING_MS = { timer: 2 * ARCHIVE_STEP_MS, nodes: 60_000 };
const POLL_MS = 1000;
const BANK_CLIENTS = 2;
const BANK_TIMEOUT_MS = 5000;

export class Past {
  readonly archiveFolder: string;
  /** That of the timer's backups, if there is a timer. */
  readonly folder: string | undefined;
  readonly moments: Moment[] = [];
  readonly bank: BankLoad;
  hasWholeBank = true;
  private readonly steps: (Period & { readonly kind: Kind })[] = [];
  private readonly slackMs: number;
  /** All periods that the list has ever shown. None of their times may be refused. */
  private readonly promised: Listed[] = [];
  private timer: NodeJS.Timeout | undefined;

  constructor(private readonly site: Site) {
    const { cluster, script } = site;
    this.archiveFolder = join(cluster.folder, "archive");
    this.folder = script.backedUpBy === "nodes" ? undefined : join(cluster.folder, "timed-backups");
    this.bank = new BankLoad(BANK, cluster.violations, { timeoutMs: BANK_TIMEOUT_MS }, cluster.token);
    this.slackMs = CLOCK_ERROR_MS + (script.steps.some(({ kind }) => kind === "clock") ? CLOCK_SKEW_MS_MAX : 0);
  }

  get isRecording(): boolean {
    return this.timer !== undefined;
  }

  /** Whether the nodes' own backups must do, so that no step runs `murmur backup`. */
  get isLeftToNodes(): boolean {
    return this.isRecording && this.folder === undefined;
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

  /** Notes the time of a step. After a gap the timer makes the backup that `murmur status` asks for. */
  async during(kind: Kind, work: () => Promise<unknown>): Promise<void> {
    const { site, folder } = this;
    const step = { kind, beganMs: nowMs(), endedMs: NEVER };
    this.steps.push(step);
    await work();
    if (site.isArchiving && BREAKING.includes(kind)) {
      if (folder !== undefined) await site.insist("backup", () => this.doors.command("backup", [folder]));
      if (!this.isRecording) this.begin();
    }
    step.endedMs = nowMs();
  }

  async list(): Promise<Listed[]> {
    const { stdout } = await this.doors.command("backup", [...(this.folder ? [this.folder] : []), "--list"]);
    const { periods }: { periods: Listed[] } = JSON.parse(stdout);
    this.promised.push(...periods);
    return periods;
  }

  /** Waits until the list shows a wanted moment, and returns the last of them. */
  latestMoment(isWanted: (moment: Moment) => boolean): Promise<Moment> {
    return this.site.insist("archive", async () => {
      await sleep(POLL_MS);
      const periods = await this.list();
      const moment = this.moments.filter(({ asOf }) => isWithin(periods, asOf)).findLast(isWanted);
      if (moment !== undefined) return moment;
      throw new MurmurError({ code: "amiss", detail: `it reaches only ${JSON.stringify(periods)}` });
    });
  }

  /** Waits until the list shows a moment that is still to come. */
  nextMoment(): Promise<Moment> {
    const sinceMs = nowMs();
    return this.latestMoment(({ period }) => period.beganMs > sinceMs);
  }

  /** The step that explains why the archive may not reach this time. Nothing does for a time that was listed. */
  causeOfGap({ asOf, period }: Backup): Kind | undefined {
    if (asOf === undefined || isWithin(this.promised, asOf)) return undefined;
    const healingMs = this.folder === undefined ? HEALING_MS.nodes : HEALING_MS.timer;
    return this.steps.findLast(({ kind, beganMs, endedMs }) => {
      const offsetMs = kind === "clock" ? CLOCK_OFFSET_MS_MAX : 0;
      const gap = { beganMs: beganMs - ARCHIVE_STEP_MS, endedMs: endedMs + healingMs + offsetMs };
      return BREAKING.includes(kind) && overlap(gap, period);
    })?.kind;
  }

  isAfterLastGap({ period }: Moment): boolean {
    return !this.steps.some(({ kind, endedMs }) => BREAKING.includes(kind) && endedMs >= period.beganMs);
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

  /** A cut, with the settings and tokens of the present. */
  cutAt(cutMs: number): Backup & { readonly asOf: string } {
    const asOf = new Date(cutMs).toISOString().replace(".000", "");
    const period = { beganMs: cutMs - this.slackMs, endedMs: cutMs + this.slackMs };
    return { ...this.site.known(), folders: this.folder ? [this.folder] : [], asOf, period };
  }

  private get doors(): Doors {
    return this.site.doorsOf(this.site.cluster.ids[0] as string);
  }

  private awaitCut(cutMs: number): void {
    const note = () => {
      const { site, hasWholeBank } = this;
      const models = new Map([...site.buckets].map(([name, { model }]) => [name, model.copy()]));
      this.moments.push({ ...this.cutAt(cutMs), models, hasWholeBank, notedMs: nowMs() });
      this.awaitCut(cutMs + ARCHIVE_STEP_MS);
    };
    this.timer = setTimeout(note, cutMs + this.slackMs - nowMs());
  }
}

function isWithin(periods: readonly Listed[], asOf: string): boolean {
  return periods.some(({ from, to }) => from <= asOf && asOf <= to);
}
