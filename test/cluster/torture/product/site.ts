/** What the parts of an episode share: the cluster, the buckets with their models, the history, and the held requests. */

import { appendFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { inspect } from "node:util";
import { createRoot } from "../../../../src/backup/archive/root.js";
import { MurmurError } from "../../../../src/client/client.js";
import { pick, type Random } from "../../../../src/util/seeded-random.js";
import { CLOCK_SKEW_MS_MAX, type TorturedCluster } from "../cluster.js";
import { CLOCK_OFFSET_MS_MAX } from "../schedule.js";
import { type Bucket, fileSettingsOf, isRegional, newSettings, type Settings, TABLE } from "./buckets.js";
import { type DoorOptions, Doors } from "./doors.js";
import type { KnownFault } from "./earlier-release.js";
import { entriesOf, type Item } from "./entries.js";
import { Gate, type Point } from "./gate.js";
import { type Entries, Model, nowMs, type Period, type Terms } from "./model.js";
import { Past } from "./past.js";
import { MARK, Residency } from "./residency.js";
import type { Script } from "./script.js";
import type { Tally } from "./tally.js";

/** Ends the step that has met a violation. Its message begins with the name of the check and a colon. */
export class Violation extends Error {}

/** A backup or a cut of the archive, with what the operator knew at its time. */
export interface Backup {
  /** Empty for a cut that builds on the backups of the nodes alone. */
  readonly folders: readonly string[];
  readonly asOf?: string;
  readonly period: Period;
  readonly settings: ReadonlyMap<string, Settings>;
  readonly tokens: readonly string[];
}

/** Every fault ends by itself long before this time. */
const PATIENCE_MS = 90_000;
const OPERATOR_TIMEOUT_MS = 30_000;
const TRY_AGAIN_MS = 150;

export class Site {
  readonly buckets = new Map<string, Bucket>();
  /** The tokens that steps have created, by name. */
  readonly tokens = new Map<string, { readonly secret: string; isRevoked: boolean }>();
  /** Undefined before the first backup, and after a change of the members. */
  backup: Backup | undefined;
  /** Whether the cluster file has the archive. Beside the last release, only a timer can back it up. */
  isArchiving: boolean;
  readonly past: Past;
  readonly residency: Residency;
  private readonly gates: Gate[] = [];
  private readonly allDoors: Doors[] = [];
  private readonly operatorDoors = new Map<string, Doors>();
  private readonly lines: string[] = [];
  private lastId = 0;

  constructor(
    readonly script: Script,
    readonly cluster: TorturedCluster,
    readonly tally: Tally,
  ) {
    this.isArchiving = script.hasArchive === true && (!script.isMixed || script.backedUpBy === "both");
    this.past = new Past(this);
    this.residency = new Residency(cluster);
    if (script.hasArchive) createRoot(this.past.archiveFolder);
    const hasWrongClock = script.steps.some(({ kind }) => kind === "clock");
    const slackMs = CLOCK_SKEW_MS_MAX + (hasWrongClock ? CLOCK_OFFSET_MS_MAX : 0);
    for (const name of [...Object.keys(script.declared), ...Object.keys(script.created), TABLE]) {
      const declared = script.declared[name];
      const settings = declared === undefined ? { isDropped: true } : newSettings("declared", declared);
      this.buckets.set(name, { name, regions: script.regions, model: new Model(slackMs), settings });
    }
  }

  get hasFailed(): boolean {
    return this.cluster.violations.length > 0;
  }

  /** Whether a node runs the earlier release, so that this fault of it must be avoided. */
  excuses(fault: KnownFault): boolean {
    const isMixed = this.cluster.ids.some((id) => this.cluster.member(id).earlierRelease !== undefined);
    if (isMixed) this.tally.excused(fault);
    return isMixed;
  }

  /** The member whose messages are late, if the script has one. */
  get laggard(): string | undefined {
    const { ids } = this.cluster;
    return this.script.laggard === undefined ? undefined : ids[this.script.laggard];
  }

  /** Empty in an episode that has only one. */
  get datacenters(): string[] {
    return Object.keys(this.script.regions?.nodes ?? {});
  }

  bucket(name: string): Bucket {
    return this.buckets.get(name) as Bucket;
  }

  /** What follows the letter of a key, so that it is recognized on a disk. Only a regional bucket has such a mark. */
  markOf(bucket: Bucket): string {
    return isRegional(bucket) && !this.excuses("residency") ? MARK : "";
  }

  checkResidency(): void {
    const leak = this.script.regions && this.residency.leak();
    if (leak !== undefined) throw new Violation(`residency: ${leak}`);
  }

  /** What a restore to the present time must bring back, besides the values. */
  known(): Pick<Backup, "settings" | "tokens"> {
    const settings = new Map([...this.buckets].map(([name, bucket]) => [name, bucket.settings]));
    return { settings, tokens: [...this.tokens.keys()] };
  }

  /** A number that no other write, file or token of the episode has. */
  nextId(): number {
    return ++this.lastId;
  }

  /** Adds a line to the history, with the time as the nodes' logs have it. */
  note(line: string): void {
    this.lines.push(`${new Date().toISOString().slice(11, -1)} ${line}\n`);
  }

  /** Writes the cluster file with the settings of the buckets, or for some of them with these. */
  writeFile(edited: readonly Bucket[] = [], file?: string): void {
    const buckets = [...this.buckets.values()].filter(({ name }) => name !== TABLE);
    const lines = buckets.map((bucket) => edited.find(({ name }) => name === bucket.name) ?? bucket);
    const settings = fileSettingsOf(lines, this.script.regions, this.script.isMixed);
    const backups = this.script.backedUpBy === "timer" ? false : undefined;
    const archive = this.isArchiving ? { folder: this.past.archiveFolder, keep: "1d", backups } : undefined;
    this.cluster.writeFile({ ...settings, archive }, file);
  }

  /** New doors at a node. */
  doors(who: string, id: string, options: Partial<DoorOptions> = {}): Doors {
    const { cluster } = this;
    const { url, datacenter } = cluster.member(id);
    const place = { url, datacenter: this.script.regions && datacenter };
    const onOutcome = (name: string, error: MurmurError | undefined) => {
      if (error === undefined) return this.tally.succeeded(name);
      this.note(`${who}: ${name} failed${error.mayHaveApplied ? ", perhaps applied" : ""}: ${error.message}`);
      if (error.status === 500) cluster.violations.push(`status 500: ${name} at ${who}: ${error.message}`);
    };
    const defaults = { token: cluster.token as string, timeoutMs: OPERATOR_TIMEOUT_MS, onlyGivenNodes: true };
    const doors = new Doors(who, { ...defaults, ...place, file: cluster.file, onOutcome, ...options });
    this.allDoors.push(doors);
    return doors;
  }

  /** The doors of a node for the operator. */
  doorsOf(id: string): Doors {
    return this.operatorDoors.getOrInsertComputed(id, () => this.doors(`operator at ${id}`, id));
  }

  anyDoors(random: Random): Doors {
    return this.doorsOf(pick(random, this.cluster.ids));
  }

  async gateBefore(id: string, point: Point, pattern?: RegExp): Promise<Gate> {
    const gate = await Gate.before(this.cluster.member(id).url, point, pattern);
    this.gates.push(gate);
    return gate;
  }

  /** Lets all held requests go on. */
  async release(): Promise<void> {
    await Promise.all(this.gates.map((gate) => gate.release()));
  }

  /** Checks what `fetch` finds against the model. See `Model.faultOf` for the scope. */
  async read(
    check: string,
    bucket: Bucket,
    scope: string | undefined,
    fetch: () => Promise<Item[]>,
    terms: Terms = {},
  ): Promise<Entries> {
    const beganMs = nowMs();
    const found = entriesOf(await fetch());
    const read = { ...terms, beganMs, endedMs: nowMs() };
    const fault = bucket.model.faultOf(found, read, scope);
    if (fault !== undefined) throw new Violation(`${check}: in ${bucket.name}, ${fault}`);
    if (scope !== undefined) bucket.model.onRead(found, read);
    return found;
  }

  /** Repeats a call until no door refuses it. That it fails for too long violates this check. */
  async insist<Result>(check: string, call: () => Promise<Result>, msMax = PATIENCE_MS): Promise<Result> {
    for (const untilMs = performance.now() + msMax; ; await sleep(TRY_AGAIN_MS)) {
      if (this.hasFailed) throw new Violation("ended: an earlier violation has ended the episode");
      try {
        return await call();
      } catch (error) {
        if (!(error instanceof MurmurError)) throw error;
        if (performance.now() > untilMs) throw new Violation(`${check}: after ${msMax} ms, ${error.message}`);
      }
    }
  }

  /** Asks again until nothing is amiss any more. */
  until(check: string, complaintOf: () => Promise<string | undefined>): Promise<void> {
    return this.insist(check, async () => {
      const detail = await complaintOf();
      if (detail !== undefined) throw new MurmurError({ code: "amiss", detail });
    });
  }

  /** Runs work that nobody else watches. Whatever it throws is a violation. */
  async guard(work: () => Promise<unknown>): Promise<void> {
    try {
      await work();
    } catch (error) {
      if (this.hasFailed) return;
      const violation = error instanceof Violation ? error.message : `exception: ${inspect(error)}`;
      this.note(violation);
      this.cluster.violations.push(violation);
    }
  }

  /** Appends the history so far to its file. */
  flush(): void {
    appendFileSync(join(this.cluster.folder, "history.log"), this.lines.splice(0).join(""));
  }

  async close(): Promise<void> {
    for (const gate of this.gates) gate.close();
    await Promise.all(this.allDoors.map((doors) => doors.close()));
    this.flush();
  }
}
