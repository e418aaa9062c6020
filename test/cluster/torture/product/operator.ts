/**
 * The operator of one step. An order goes through a drawn door of a drawn node, and is repeated at others until it is
 * answered, as docs/guarantees.md asks after an unknown outcome.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { MurmurError } from "../../../../src/client/client.js";
import { between, pick, SeededRandom } from "../../../../src/util/seeded-random.js";
import { type Bucket, msOf, type Settings, ttlOf } from "./buckets.js";
import type { Doors } from "./doors.js";
import { nowMs } from "./model.js";
import type { Action, Step } from "./script.js";
import { expectSettings } from "./settings-check.js";
import type { Site } from "./site.js";
import type { Workloads } from "./workloads.js";

export type Order<Result = unknown> = (doors: Doors) => Promise<Result>;

interface OrderOptions {
  /** A refusal that ends the order, mostly because an earlier attempt has done the work. */
  readonly endsWith?: RegExp;
  /** Set if the guarantees keep an abandoned request from doing harm, so that it may arrive some steps later. */
  readonly mayComeLate?: boolean;
}

/** An operator who does not give up waits for some time in place of steps, which might wait for the operator. */
const HELD_MS = { least: 200, most: 1200 };

export class Operator {
  readonly random: SeededRandom;
  readonly bucket: Bucket;
  /** Only the first order of a step is held. */
  private hold: Step["hold"];
  /** Which node gets an order depends on how often others have failed, so it must not shift the other draws. */
  private readonly nodeRandom: SeededRandom;

  constructor(
    readonly site: Site,
    readonly workloads: Workloads,
    private readonly step: Step,
    /** Resolves when the steps are over for which a request of this step is held. */
    private readonly released: Promise<unknown>,
  ) {
    this.random = new SeededRandom(step.seed);
    this.nodeRandom = this.random.fork("nodes");
    this.bucket = site.bucket(step.bucket);
    this.hold = step.hold;
  }

  say(sentence: string): void {
    this.site.note(`step ${this.step.seed}: ${sentence}`);
  }

  /** Gives an order in one of these ways. Resolves to undefined if it ends with the expected refusal. */
  async order<Result>(ways: readonly Order<Result>[], options: OrderOptions = {}): Promise<Result | undefined> {
    const way = pick(this.random, ways);
    const send = (doors: Doors) =>
      this.acting(() => way(doors)).catch((error) => {
        if (error instanceof MurmurError && options.endsWith?.test(error.message)) return undefined;
        throw error;
      });
    const repeat = () => this.site.insist(this.step.kind, () => send(this.site.anyDoors(this.nodeRandom)));
    const { site, hold } = this;
    if (hold === undefined) return repeat();
    this.hold = undefined;
    const id = pick(this.nodeRandom, site.cluster.ids);
    const gate = await site.gateBefore(id, hold.point);
    this.say(`the order at ${id} is held before its ${hold.point}${hold.givesUp ? ", and given up" : ""}`);
    const first = send(site.doors(`held operator at ${id}`, id, { url: gate.url }));
    const isCaught = await Promise.race([gate.caught.then(() => true), first.then(no, no)]);
    if (!isCaught || !hold.givesUp) {
      if (isCaught) await sleep(between(this.nodeRandom, HELD_MS.least, HELD_MS.most));
      await this.workloads.hurrying(() => gate.release());
      return first.catch((error) => (error instanceof MurmurError ? repeat() : Promise.reject(error)));
    }
    gate.giveUp();
    const result = await repeat();
    if (options.mayComeLate) void this.released.then(() => gate.release());
    else await gate.release();
    return result;
  }

  /** Does the work of an action while the workloads hurry, and counts it if it succeeds. */
  async acting<Result>(work: () => Promise<Result>): Promise<Result> {
    const beganMs = nowMs();
    const result = await this.workloads.hurrying(work);
    this.site.tally.acted({ action: this.step.kind as Action, bucket: this.bucket.name, beganMs, endedMs: nowMs() });
    return result;
  }

  /** Does work that gives the bucket these settings, and waits until all nodes show them. */
  async change(settings: Settings, work: () => Promise<unknown>, bucket = this.bucket): Promise<void> {
    this.say(`${bucket.name} is to have ${JSON.stringify(settings)}`);
    const endEarlierTtls = bucket.model.beginTtl(msOf(ttlOf(settings)));
    await work();
    bucket.settings = settings;
    await expectSettings(this.site, bucket);
    endEarlierTtls();
  }
}

function no(): boolean {
  return false;
}
