/**
 * Applies the episodes of a schedule to a cluster, one after the other. After each one the cluster must become whole
 * again.
 *
 * Data is damaged (wiped, flipped bits, or lost with the power under `os`) at one owner at a time, and only after
 * every key was read at ALL: no store survives the loss of all copies.
 */

import { setTimeout as sleep } from "node:timers/promises";
import { below, between, happens, pick, SeededRandom, shuffled } from "../../../src/util/seeded-random.js";
import { statusAt } from "../../failing-disks.js";
import { flipBit } from "./bit-rot.js";
import type { TorturedCluster } from "./cluster.js";
import type { Excuses } from "./excuses.js";
import type { Member } from "./member.js";
import { losePower } from "./power-loss.js";
import { isRotten } from "./replicas.js";
import { clockOffsetMs, type Episode, type Kind, SYNC_FAULTS } from "./schedule.js";

export type Deed =
  | "kills"
  | "pauses"
  | "limping disks"
  | "refusing disks"
  | "partitions"
  | "flapping links"
  | "power losses"
  | "logs with a tail to cut"
  | "wipes"
  | "restores"
  | "flips"
  | "restarts"
  | "stores beyond repair"
  | "clocks set"
  | "resets";

const WHOLE_MS_MAX = 60_000;
/**
 * If the database's own order is broken, rows are not repaired one by one, and the store is replaced after this time.
 */
const REPAIR_MS_MAX = 15_000;
const LOOK_AGAIN_MS = 200;
const BREAK_AGAIN_MS = 700;
const LARGE_BYTES = 4000;
const ROUNDS = 3;
/** A hang lasts longer than other faults, so that many reach the five seconds after which a node reports it. */
const HANG_FACTOR = 2.5;
/** Faults that a storm combines. */
const STORMY = ["kill", "pause", "one cut off", "flapping", "gray", "resets", "power loss", ...SYNC_FAULTS] as const;

export class Torturer {
  readonly deeds = new Map<Deed, number>();
  /** By kind, the longest time from the end of an episode until all nodes saw each other and were ready. */
  readonly wholeMs = new Map<Kind, number>();
  readonly episodes = new Map<Kind, number>();
  /** The longest pause. */
  pauseMsMax = 0;

  constructor(
    private readonly cluster: TorturedCluster,
    private readonly excuses: Excuses,
    /** Reads every key at ALL; returns what could not be read in this time. */
    private readonly sweep: (tryMsMax: number) => Promise<string | undefined>,
    private readonly say: (sentence: string) => void,
  ) {}

  async live(episode: Episode): Promise<void> {
    const { kind } = episode;
    this.say(`${kind} (${episode.ids.slice(0, 2).join(", ")}, ${episode.forMs} ms)`);
    this.episodes.set(kind, (this.episodes.get(kind) ?? 0) + 1);
    await this.perform(kind, episode);
    const endedMs = performance.now();
    await this.heal();
    this.wholeMs.set(kind, Math.max(this.wholeMs.get(kind) ?? 0, performance.now() - endedMs));
  }

  /** Ends all faults and waits until the cluster is whole. */
  async heal(): Promise<void> {
    const { cluster } = this;
    cluster.network.heal();
    for (const member of cluster.members.values()) member.resume();
    await Promise.all(cluster.ids.filter((id) => !cluster.member(id).isUp).map((id) => cluster.start(id)));
    const lack = await cluster.whole(WHOLE_MS_MAX);
    if (lack !== undefined) cluster.violations.push(`not whole after a fault: ${lack}`);
  }

  private async perform(kind: Kind, episode: Episode): Promise<void> {
    switch (kind) {
      case "kill":
        return this.rounds(episode, (id) => this.kill(id));
      case "kill all":
        return this.killAll(episode);
      case "rolling restart":
        return this.roll(episode);
      case "pause":
        return this.pause(episode);
      case "slow syncs":
        return this.delaySyncs(episode, pick(new SeededRandom(episode.seed), [60, 500, 1500]));
      case "hung syncs":
        return this.delaySyncs({ ...episode, forMs: HANG_FACTOR * episode.forMs }, Number.POSITIVE_INFINITY);
      case "refused writes":
        return this.refuseWrites(episode);
      case "breaking links":
        return this.breakLinks(episode);
      case "power loss":
        return this.power(episode);
      case "wipe":
        return this.wipe(episode);
      case "old copy":
        return this.restore(episode);
      case "bit rot":
        return this.rot(episode);
      case "clock":
        return this.setClock(episode);
      case "storm":
        return this.storm(episode);
      default:
        return this.disturb(kind, episode);
    }
  }

  /** Network faults, for as long as the episode lasts. */
  // biome-ignore lint/complexity/noExcessiveCognitiveComplexity: This function is older than the limit.
  private async disturb(kind: Kind, { ids, forMs, seed }: Episode): Promise<void> {
    const { network } = this.cluster;
    const random = new SeededRandom(seed);
    const [victim, ...others] = ids as [string, ...string[]];
    const half = ids.length >> 1;
    const between = (change: Parameters<typeof network.change>[2]) => {
      for (const other of others) {
        network.change(victim, other, change);
        network.change(other, victim, change);
      }
    };
    if (kind === "one cut off") network.cut([victim], others);
    if (kind === "halves") network.cut(ids.slice(0, half), ids.slice(half));
    if (kind === "one way") network.cut([victim], others, true);
    if (kind === "ring") {
      for (const [index, id] of ids.entries()) network.cut([id], ids.slice(index + 2, index === 0 ? -1 : undefined));
    }
    if (kind === "gray") between({ delayMs: pick(random, [20, 100, 400]) });
    if (kind === "thin line") between({ bytesPerSecond: pick(random, [2000, 20_000]) });
    if (kind === "half open")
      for (const [from, to] of network.pairs()) if (happens(random, 0.4)) network.halfOpen(from, to);
    if (["one cut off", "halves", "one way", "ring"].includes(kind)) this.did("partitions");
    const untilMs = performance.now() + forMs;
    for (let isCut = true; performance.now() < untilMs; isCut = !isCut) {
      if (kind === "flapping") {
        network.cut([victim], others, happens(random, 0.3), isCut);
        if (isCut) this.did("partitions");
      }
      if (kind === "resets") {
        network.reset(...(pick(random, network.pairs()) as [string, string]));
        this.did("resets");
      }
      await sleep(Math.min(50 + below(random, 400), Math.max(0, untilMs - performance.now())));
    }
  }

  private async rounds({ ids, seed }: Episode, deed: (id: string) => Promise<void>): Promise<void> {
    const random = new SeededRandom(seed);
    for (let round = 0; round < ROUNDS; round++) {
      await sleep(below(random, 600));
      await deed(ids[round % ids.length] as string);
    }
  }

  private async kill(id: string): Promise<void> {
    await this.cluster.member(id).kill();
    this.did("kills");
    await sleep(100);
    await this.cluster.start(id);
  }

  private async killAll({ ids }: Episode): Promise<void> {
    await Promise.all(ids.map((id) => this.cluster.member(id).kill()));
    this.did("kills", ids.length);
    await Promise.all(ids.map((id) => this.cluster.start(id)));
  }

  private async roll({ ids }: Episode): Promise<void> {
    for (const id of ids) {
      await this.cluster.member(id).stop();
      await this.cluster.start(id);
      await this.cluster.whole(WHOLE_MS_MAX);
      this.did("restarts");
    }
  }

  private async pause({ ids, forMs, seed }: Episode): Promise<void> {
    const victims = ids.slice(0, happens(new SeededRandom(seed), 0.3) ? 2 : 1);
    for (const id of victims) this.cluster.member(id).pause();
    this.did("pauses", victims.length);
    this.pauseMsMax = Math.max(this.pauseMsMax, forMs);
    await sleep(forMs);
    for (const id of victims) this.cluster.member(id).resume();
  }

  /** Mostly one disk limps, and sometimes all do, as on shared storage. */
  private async delaySyncs({ ids, forMs, seed }: Episode, delayMs: number): Promise<void> {
    const victims = ids.slice(0, pick(new SeededRandom(seed).fork("disks"), [1, 1, 1, 2, ids.length]));
    const releases = victims.map((id) => this.cluster.member(id).delaySyncs(delayMs));
    this.did("limping disks", victims.length);
    await sleep(forMs);
    for (const release of releases) release();
  }

  /** Each node must report its disk while that refuses writes, and must end the report by itself. */
  private async refuseWrites({ ids, forMs, seed }: Episode): Promise<void> {
    const count = pick(new SeededRandom(seed).fork("disks"), [1, 1, 1, 2, ids.length]);
    const victims = ids.slice(0, count).map((id) => this.cluster.member(id));
    const releases = victims.map((member) => member.refuseWrites());
    this.did("refusing disks", victims.length);
    await sleep(forMs);
    await Promise.all(victims.map((member) => this.awaitDisk(member, "refusing")));
    for (const release of releases) release();
    await Promise.all(victims.map((member) => this.awaitDisk(member, undefined)));
  }

  private async awaitDisk({ id, url }: Member, state: "refusing" | undefined): Promise<void> {
    for (const untilMs = performance.now() + WHOLE_MS_MAX; performance.now() < untilMs; await sleep(LOOK_AGAIN_MS)) {
      const status = await statusAt(url).catch(() => undefined);
      if (status !== undefined && status.failingDisk?.state === state) return;
    }
    this.cluster.violations.push(`${id} does not report that its disk ${state ? "refuses" : "takes"} writes`);
  }

  /** One node's links keep breaking, by large packets that get lost or by resets, until a peer reports that. */
  private async breakLinks({ ids, forMs, seed }: Episode): Promise<void> {
    const { network, violations } = this.cluster;
    const [victim, ...others] = ids as [string, ...string[]];
    const witness = others.find((id) => network.carries(id, victim));
    if (witness === undefined) return;
    const { url } = this.cluster.member(witness);
    const losesPackets = happens(new SeededRandom(seed), 0.5);
    if (losesPackets) network.loseLargePackets(victim);
    this.did("flapping links");

    const beganMs = performance.now();
    for (let round = 0, bypasses = 0; performance.now() - beganMs < WHOLE_MS_MAX; round++) {
      bypasses = network.carries(witness, victim) ? 0 : bypasses + 1;
      if (bypasses >= ROUNDS) return;
      const status = await statusAt(url).catch(() => undefined);
      const isReported = status?.nodes.some(({ node, flapping }) => node === victim && flapping);
      if (isReported && performance.now() - beganMs > forMs) return;
      // The values of the load are small. No checker reads this bucket.
      const large = { method: "PUT", body: "x".repeat(LARGE_BYTES) };
      if (losesPackets) await fetch(`${url}/v1/buckets/large/keys/${round}?w=ONE`, large).catch(() => {});
      else for (const other of others) network.resetDialled(other, victim);
      await sleep(BREAK_AGAIN_MS);
    }
    violations.push(`${witness} does not report that its link to ${victim} keeps breaking`);
  }

  /**
   * Under `group` a loss of power takes no acknowledged write, even if all nodes lose it at once. Under `os` it
   * damages data.
   */
  private async power(episode: Episode): Promise<void> {
    const { ids, seed } = episode;
    const random = new SeededRandom(seed).fork("power");
    if (this.cluster.shape.durability === "os") {
      await this.allReadable();
      await this.losePower(random, [ids[0] as string]);
      return this.recover();
    }
    if (happens(random, 0.3)) return this.losePower(random, ids);
    await this.rounds(episode, (id) => this.losePower(random, [id]));
  }

  private async losePower(random: SeededRandom, ids: readonly string[]): Promise<void> {
    const { cluster } = this;
    await Promise.all(ids.map((id) => cluster.member(id).kill()));
    for (const id of ids) {
      const member = cluster.member(id);
      member.reboot();
      this.did("power losses");
      if (losePower(random, member.dataDir, member.noteFile) > 0) this.did("logs with a tail to cut");
    }
    await Promise.all(ids.map((id) => cluster.start(id)));
  }

  private async wipe({ ids }: Episode): Promise<void> {
    const [id] = ids as [string];
    const member = this.cluster.member(id);
    await this.allReadable();
    await member.kill();
    member.wipe();
    this.did("wipes");
    await this.cluster.start(id);
    await this.recover();
  }

  /** A node gets the data of an earlier moment. */
  private async restore({ ids, forMs }: Episode): Promise<void> {
    const [id] = ids as [string];
    const member = this.cluster.member(id);
    await member.stop();
    member.save();
    await this.cluster.start(id);
    await sleep(forMs);
    await this.allReadable();
    await member.kill();
    member.restore();
    this.did("restores");
    await this.cluster.start(id);
    await this.recover();
  }

  private async rot({ ids, seed }: Episode): Promise<void> {
    const random = new SeededRandom(seed);
    const [id] = ids as [string];
    const member = this.cluster.member(id);
    for (let round = 0; round < ROUNDS; round++) {
      await this.allReadable();
      await (happens(random, 0.5) ? member.kill() : member.stop());
      for (let count = between(random, 1, 4); count > 0; count--) {
        this.say(flipBit(random, member.dataDir));
        this.did("flips");
      }
      const damage = await this.excuses.whileBlind(() => this.whyNotRepaired(member));
      if (damage === undefined) continue;
      this.say(damage);
      this.did("stores beyond repair");
      // The remedy that the node's own message names: move the folder away.
      await member.kill();
      member.wipe();
      await this.cluster.start(id);
      await this.recover();
    }
  }

  /** Starts a node with flipped bits and waits until its peers have repaired it. Returns what they could not repair. */
  private async whyNotRepaired(member: Member): Promise<string | undefined> {
    const failure =
      (await member.start()) ?? (await this.cluster.whole(WHOLE_MS_MAX)) ?? (await this.sweep(REPAIR_MS_MAX));
    if (failure !== undefined) return failure;
    const untilMs = performance.now() + REPAIR_MS_MAX;
    while (isRotten(member.dataDir)) {
      if (performance.now() > untilMs) return `${member.id} still has a row that does not fit its checksum`;
      await sleep(LOOK_AGAIN_MS);
    }
    return undefined;
  }

  private async setClock({ ids, forMs, seed }: Episode): Promise<void> {
    const [id] = ids as [string];
    const member = this.cluster.member(id);
    for (const offsetMs of [clockOffsetMs(new SeededRandom(seed)), 0]) {
      await member.stop();
      member.wallOffsetMs = offsetMs;
      await this.cluster.start(id);
      this.did("clocks set");
      if (offsetMs !== 0) await sleep(forMs);
    }
  }

  /** Several faults at once, each at another node. */
  private async storm(episode: Episode): Promise<void> {
    const random = new SeededRandom(episode.seed);
    const isDangerous = this.cluster.shape.durability === "os";
    const kinds = shuffled(
      random,
      STORMY.filter((kind) => !isDangerous || kind !== "power loss"),
    ).slice(0, 3);
    await Promise.all(
      kinds.map((kind, index) => {
        const ids = [...episode.ids.slice(index), ...episode.ids.slice(0, index)];
        return this.perform(kind, { ...episode, ids, seed: `${episode.seed}/${kind}` });
      }),
    );
  }

  /** Waits until all nodes are ready again and every key can be read at ALL. */
  private async recover(): Promise<void> {
    const lack = await this.cluster.whole(WHOLE_MS_MAX);
    if (lack !== undefined) this.cluster.violations.push(`not whole after damage: ${lack}`);
    await this.allReadable();
  }

  private async allReadable(): Promise<void> {
    const failure = await this.sweep(WHOLE_MS_MAX);
    if (failure !== undefined) this.cluster.violations.push(failure);
  }

  private did(deed: Deed, times = 1): void {
    this.deeds.set(deed, (this.deeds.get(deed) ?? 0) + times);
  }
}
