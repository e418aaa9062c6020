/**
 * One episode: a new cluster, workloads through every door, the steps of a script, and the final checks. It ends at the
 * first violation, and then keeps its folder with the script up to there, the history, the nodes' logs and their data.
 */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { between, SeededRandom, shuffled } from "../../../../src/util/seeded-random.js";
import { TorturedCluster } from "../cluster.js";
import { Excuses } from "../excuses.js";
import type { Kind as Fault } from "../schedule.js";
import { Torturer } from "../torturer.js";
import * as backups from "./backup-actions.js";
import * as buckets from "./bucket-actions.js";
import { msOf, REPLICAS, TABLE, ttlOf } from "./buckets.js";
import * as nodes from "./cluster-actions.js";
import { convert } from "./conversion.js";
import { lastRelease } from "./earlier-release.js";
import { checkAll, checkLogs } from "./final-checks.js";
import { Operator } from "./operator.js";
import { checkPast } from "./past-checks.js";
import { cutRegion, outage, workInCut } from "./region-actions.js";
import { shapeOf } from "./regions.js";
import { rewind } from "./rewind-actions.js";
import { type Action, isAction, type Script, type Step } from "./script.js";
import { expectSameStep } from "./settings-check.js";
import { Site, Violation } from "./site.js";
import { strayFile } from "./stray-file.js";
import * as table from "./table-actions.js";
import { Tally } from "./tally.js";
import { Workloads } from "./workloads.js";

export interface Outcome {
  readonly tally: Tally;
  readonly failure?: {
    readonly violation: string;
    /** The name of the check, which is the same when the same fault shows again. */
    readonly check: string;
    /** How many steps had begun. */
    readonly steps: number;
    readonly folder: string;
  };
}

type Perform = (operator: Operator) => Promise<unknown>;

interface ActionRule {
  readonly perform: Perform;
  /** Set if the action is about the step's bucket: what it does to the table, or that it leaves the table out. */
  readonly onTable?: Perform | "skipped";
  /** What else no other step may use meanwhile. */
  readonly locks?: readonly Lock[];
  /** Whether it drops or creates a bucket. */
  readonly drops?: true;
  /** Whether a step does it several times. It is quick, and few episodes would otherwise come to switch off what is on. */
  readonly repeats?: true;
}

/** `nodes` is for steps that stop or cut off nodes, and `disks` for those that read or replace their folders. */
type Lock = "nodes" | "disks" | "tokens" | "all buckets";

const RULES: Readonly<Record<Action, ActionRule>> = {
  create: { perform: buckets.create, onTable: table.create, drops: true },
  drop: { perform: buckets.drop, onTable: table.drop, drops: true },
  recreate: { perform: buckets.recreate, onTable: table.recreate, drops: true },
  set: { perform: buckets.set, onTable: table.set, repeats: true },
  feed: { perform: buckets.feed, onTable: "skipped", repeats: true },
  index: { perform: buckets.index, onTable: table.index, repeats: true },
  clear: { perform: buckets.clear, onTable: "skipped" },
  edit: { perform: nodes.edit, locks: ["all buckets", "nodes"] },
  retype: { perform: nodes.retype, onTable: "skipped", locks: ["nodes"], drops: true },
  "stray file": { perform: strayFile, onTable: "skipped", locks: ["nodes"], drops: true },
  backup: { perform: backups.backUp, locks: ["all buckets", "disks", "tokens"] },
  restore: { perform: backups.restore, locks: ["all buckets", "disks", "tokens", "nodes"] },
  reimport: {
    perform: backups.reimport,
    onTable: backups.reimport,
    locks: ["all buckets", "disks", "tokens"],
    drops: true,
  },
  rewind: { perform: rewind, onTable: "skipped", locks: ["all buckets", "disks", "tokens"], drops: true },
  // The step holds another bucket than its own, so that it waits for backups and restores, and they for it.
  convert: { perform: convert, onTable: convert },
  token: { perform: nodes.token, locks: ["tokens"], repeats: true },
  repair: { perform: nodes.repair },
  "add node": { perform: nodes.addNode, locks: ["nodes", "disks"] },
  "remove node": { perform: nodes.removeNode, locks: ["nodes", "disks"] },
  upgrade: { perform: nodes.upgrade, locks: ["nodes"] },
  "cut region": { perform: cutRegion, locks: ["nodes"] },
  "work in a cut": { perform: workInCut, locks: ["nodes"] },
  outage: { perform: outage, locks: ["nodes", "disks"] },
};

/** An episode stops and starts some twenty nodes, so they wait less for their peers and for held requests. */
const LIMITS = { startSettleMs: 500, drainMsMax: 1000 };
const DAMAGING: readonly Fault[] = ["wipe", "old copy", "bit rot"];
/** These steps may take a write from one replica, or change the order of writes that no replica has both seen. */
const RISKY: readonly Step["kind"][] = [...DAMAGING, "clock", "restore", "remove node"];
/** A read that follows a write at once overtakes the write's messages to and from the laggard. */
const LAG_MS = 40;
/** With much more, a busy machine lets the laggard seem dead. */
const BURST_LAG_MS = 250;
/** While there is a lag, a message to another datacenter takes at least this long. */
const DISTANCE_MS = 15;
const FAULT_MS = { least: 1000, most: 3000 };
/** After a step the workloads get this long to fill what it has emptied. */
const BREATH_MS = 300;
const TIMES_MAX = 4;

export async function runEpisode(script: Script): Promise<Outcome> {
  const cluster = await TorturedCluster.create({
    ...(script.regions ? shapeOf(script.regions) : { nodes: 3, spares: 2, replication: REPLICAS }),
    durability: "group",
    hasTokens: true,
    limits: { ...LIMITS, ...script.listBounds },
  });
  const episode = new Episode(new Site(script, cluster, new Tally()));
  const { site } = episode;
  await site.guard(() => episode.run());
  await site.guard(async () => checkLogs(site));
  await site.guard(async () => site.checkResidency());
  const [violation] = cluster.violations;
  await Promise.all([...cluster.members.values()].map((member) => member.kill()));
  await site.close();
  await episode.end();
  site.flush();
  await cluster.close(violation !== undefined);
  const { tally } = site;
  if (violation === undefined) return { tally };
  const check = (violation.split(":")[0] as string).replace(/^n\d+ /, "a node ");
  const kept: Script = { ...script, steps: script.steps.slice(0, episode.begun), failedCheck: check };
  writeFileSync(join(cluster.folder, "script.json"), `${JSON.stringify(kept, undefined, 2)}\n`);
  return { tally, failure: { violation, check, steps: episode.begun, folder: cluster.folder } };
}

class Episode {
  begun = 0;
  private readonly workloads: Workloads;
  private readonly torturer: Torturer;
  /** For each bucket and lock, the last step that has asked for it. */
  private readonly holders = new Map<string, Promise<void>>();
  private readonly running: Promise<void>[] = [];

  constructor(readonly site: Site) {
    this.workloads = new Workloads(site);
    this.torturer = new Torturer(
      site.cluster,
      new Excuses(),
      (msMax) => this.repair(msMax),
      (line) => site.note(line),
    );
  }

  async run(): Promise<void> {
    await this.site.past.during("upgrade", () => this.setUp());
    if (this.site.laggard !== undefined) {
      this.setLag(BURST_LAG_MS);
      await this.workloads.burst();
    }
    this.workloads.begin();
    this.setLag(LAG_MS);
    await sleep(BREATH_MS);
    await this.takeSteps();
    this.setLag(0);
    if (this.site.hasFailed) return;
    const restoring = { kind: "restore", bucket: TABLE } as const;
    if (this.site.isArchiving) await this.withRisks(restoring, () => checkPast(this.operatorOf("restore")));
    await this.workloads.end();
    this.site.tally.countPairs();
    await checkAll((action, bucket) => this.operatorOf(action, bucket));
  }

  async end(): Promise<void> {
    await Promise.all([this.workloads.end(), ...this.running]);
    await this.site.past.end();
  }

  private async setUp(): Promise<void> {
    const { site } = this;
    const { cluster, script } = site;
    if (script.isMixed)
      cluster.member(cluster.ids[script.seed % cluster.ids.length] as string).earlierRelease = await lastRelease();
    for (const { model, settings } of site.buckets.values()) model.beginTtl(msOf(ttlOf(settings)));
    site.writeFile();
    await this.torturer.heal();
    for (const [name, declaration] of Object.entries(script.created)) {
      await buckets.createAs(this.operatorOf("create", name), declaration);
    }
    await table.create(this.operatorOf("create", TABLE));
  }

  /** The operator for what comes before the first step and after the last. */
  private operatorOf(kind: Action, bucket = TABLE): Operator {
    const step = { kind, bucket, seed: `${this.site.script.seed}/${kind}/${bucket}`, overlaps: false, heldSteps: 0 };
    return new Operator(this.site, this.workloads, step, Promise.resolve());
  }

  private async takeSteps(): Promise<void> {
    const { site } = this;
    const { steps } = site.script;
    const onEnds: (() => void)[] = [];
    const ends = steps.map(() => new Promise<void>((resolve) => onEnds.push(resolve)));
    for (const [index, step] of steps.entries()) {
      if (site.hasFailed) break;
      this.begun++;
      const released = Promise.all(ends.slice(index, index + 1 + step.heldSteps));
      const locks = this.locksOf(step);
      const earlier = locks.map((lock) => this.holders.get(lock));
      const taken = site.guard(async () => {
        await Promise.all(earlier);
        if (site.hasFailed) return;
        site.note(`step ${step.seed} begins: ${step.kind} (${step.bucket})`);
        // Repairs and moves have many round trips, which the lag would draw out.
        if (locks.includes("disks")) this.setLag(0);
        await site.past.during(step.kind, () => this.withRisks(step, () => this.take(step, released)));
        if (locks.includes("disks")) this.setLag(LAG_MS);
        site.note(`step ${step.seed} has ended`);
        await sleep(BREATH_MS);
      });
      for (const lock of locks) this.holders.set(lock, taken);
      this.running.push(taken.then(onEnds[index]));
      await (step.overlaps ? sleep(BREATH_MS) : this.awaitSteps());
      site.flush();
    }
    await this.awaitSteps();
  }

  private async awaitSteps(): Promise<void> {
    await Promise.all(this.running);
    this.site.checkResidency();
  }

  private setLag(lagMs: number): void {
    const { cluster, laggard } = this.site;
    cluster.network.lag((from, to) => {
      if (from === laggard || to === laggard) return lagMs;
      return cluster.member(from).datacenter === cluster.member(to).datacenter ? 0 : Math.min(lagMs, DISTANCE_MS);
    });
  }

  /** A node that has not heard of a drop serves the dropped bucket. So a risk lasts until all have heard. */
  private async withRisks(
    { kind, bucket: name }: Pick<Step, "kind" | "bucket">,
    work: () => Promise<unknown>,
  ): Promise<void> {
    const { site } = this;
    const bucket = site.bucket(name);
    const isRedefined = isAction(kind) && (RULES[kind].drops || bucket.settings.isDropped);
    const ends = RISKY.includes(kind) ? [...site.buckets.values()].map(({ model }) => model.beginRisk("loss")) : [];
    if (isRedefined) ends.push(bucket.model.beginRisk("drop"));
    await work();
    if (ends.length > 0) await expectSameStep(site);
    for (const end of ends) end();
  }

  private locksOf({ kind, bucket }: Step): string[] {
    if (kind === "hold") return [bucket];
    if (!isAction(kind)) return DAMAGING.includes(kind) ? ["nodes", "disks"] : ["nodes"];
    const { onTable, locks = [] } = RULES[kind];
    if (locks.includes("all buckets")) return [...locks, ...this.site.buckets.keys()];
    return onTable === undefined ? [...locks] : [...locks, bucket];
  }

  private async take(step: Step, released: Promise<unknown>): Promise<unknown> {
    const { site, workloads } = this;
    const { kind, seed, bucket } = step;
    const random = new SeededRandom(seed);
    if (kind === "hold") return workloads.hold(site.bucket(bucket), random, released);
    if (!isAction(kind)) {
      const forMs = between(random, FAULT_MS.least, FAULT_MS.most);
      return this.torturer.live({ kind, ids: shuffled(random, site.cluster.ids), forMs, seed });
    }
    const { perform, onTable, repeats } = RULES[kind];
    const operator = new Operator(site, workloads, step, released);
    const action = bucket === TABLE ? (onTable ?? perform) : perform;
    if (action === "skipped") return undefined;
    if (onTable !== undefined && operator.bucket.settings.isDropped && kind !== "create") {
      await site.past.during("create", () =>
        (bucket === TABLE ? table : buckets).create(this.operatorOf("create", bucket)),
      );
    }
    if (step.holdsWrites) await workloads.hold(operator.bucket, random.fork("writes"), released);
    const times = repeats ? between(random.fork("times"), 1, TIMES_MAX) : 1;
    for (let time = 1; time < times; time++) await action(operator);
    return action(operator);
  }

  /** Before and after data are damaged, all replicas must have all. Returns why a repair has not succeeded in this time. */
  private async repair(msMax: number): Promise<string | undefined> {
    const { site } = this;
    const repair = () => site.doorsOf(site.cluster.ids[0] as string).command("repair");
    try {
      await site.insist("repair", repair, msMax);
      return undefined;
    } catch (error) {
      if (error instanceof Violation) return error.message;
      throw error;
    }
  }
}
