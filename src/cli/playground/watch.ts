/**
 * What the nodes do, second by second, and a little traffic for them. Both run only while a page is looking.
 */

import { randomInt } from "node:crypto";
import type { StatsEvent } from "../../api/reports/events.js";
import type { HintsReport } from "../../api/reports/reports.js";
import { sumOf } from "../../util/exact-sum.js";
import { EventFollower } from "../connection/event-stream.js";
import { EXPIRING } from "../lessons/experiments.js";
import { pathOf, type Send } from "../lessons/requests.js";
import type { NodeShown } from "../lessons/shown.js";
import type { Kept, Second } from "./api.js";
import type { Stage } from "./stage.js";

const SECONDS_KEPT = 60;
/** A page asks twice a second. After this time without a question it is closed or hidden. */
const LEFT_MS = 3000;
const TRAFFIC_EVERY_MS = 50;
const TRAFFIC_KEYS = 500;
const TRAFFIC_PENDING_MAX = 32;
const HINTS_RESPONSE_TIMEOUT_MS = 500;

/** The hints of all nodes that respond quickly. */
export async function hintsKept(send: Send, nodes: readonly NodeShown[]): Promise<Kept[]> {
  const asked = nodes.filter(({ state }) => state !== "down" && state !== "paused");
  const kept = asked.map(async ({ id: keeper, url }) => {
    const { body } = await send<HintsReport | undefined>(
      url,
      { method: "GET", path: "/v1/hints" },
      HINTS_RESPONSE_TIMEOUT_MS,
    );
    return (body?.targets ?? []).map(({ node: owner, hints }) => ({ keeper, owner, hints }));
  });
  return (await Promise.all(kept)).flat().filter(({ hints }) => hints > 0);
}

export class Watch {
  /** The recent seconds of each node of the stage, the newest last. */
  readonly seconds: Second[][];
  private readonly followers = new Map<string, EventFollower>();
  private readonly latest = new Map<string, Second>();
  private timers: NodeJS.Timeout[] = [];
  private lookedMs = 0;
  private hasTraffic = false;
  private pending = 0;

  constructor(
    private readonly stage: Stage,
    private readonly send: Send,
    private readonly bucket: string,
  ) {
    this.seconds = stage.nodes.map(() => []);
  }

  /** Called while a page is looking. */
  keepOn(hasTraffic: boolean): void {
    this.lookedMs = performance.now();
    this.hasTraffic = hasTraffic;
    if (this.timers.length > 0) return;
    for (const seconds of this.seconds) seconds.length = 0;
    this.timers = [setInterval(() => this.tick(), 1000), setInterval(() => void this.request(), TRAFFIC_EVERY_MS)];
    this.follow(this.stage.running);
  }

  stop(): void {
    for (const timer of this.timers.splice(0)) clearInterval(timer);
    this.follow([]);
  }

  private tick(): void {
    if (performance.now() - this.lookedMs > LEFT_MS) return this.stop();
    this.follow(this.stage.running);
    for (const [index, { id }] of this.stage.nodes.entries()) {
      const seconds = this.seconds[index] as Second[];
      seconds.push(this.followers.has(id) ? (this.latest.get(id) ?? null) : "away");
      if (seconds.length > SECONDS_KEPT) seconds.shift();
    }
  }

  /** Follows the events of these nodes, and of no others. */
  private follow(nodes: readonly NodeShown[]): void {
    for (const [id, follower] of this.followers) {
      if (nodes.some((node) => node.id === id)) continue;
      follower.stop();
      this.followers.delete(id);
      this.latest.delete(id);
    }
    for (const { id, url } of nodes.filter((node) => !this.followers.has(node.id))) {
      const onEvent = (name: string, data: unknown) => {
        if (name !== "stats") return;
        const { reads, writes } = (data as StatsEvent).perSecond;
        this.latest.set(id, { reads: sumOf(Object.values(reads)), writes: sumOf(Object.values(writes)) });
      };
      const follower = new EventFollower(
        { node: id, url },
        { onOpen() {}, onEvent, onLost: () => this.latest.delete(id) },
      );
      this.followers.set(id, follower);
      follower.start();
    }
  }

  private async request(): Promise<void> {
    const { running } = this.stage;
    if (!this.hasTraffic || running.length === 0 || this.pending >= TRAFFIC_PENDING_MAX) return;
    const { url } = running[randomInt(running.length)] as NodeShown;
    const key = `${this.bucket}/traffic-${randomInt(TRAFFIC_KEYS)}`;
    this.pending++;
    const { status, context } = await this.send(url, { method: "GET", path: pathOf(key) });
    if ((status === 200 || status === 404) && randomInt(2) === 0) {
      // Without the context of its read, each write would be listed among the cluster's lost updates.
      const headers = context === "" ? {} : { "Murmur-Context": context };
      await this.send(url, { method: "PUT", path: pathOf(key, EXPIRING), body: Date.now(), headers });
    }
    this.pending--;
  }
}
