/**
 * The requests that the playground sends to the user's cluster. They stay within one bucket, and their values expire.
 */
import type { ClusterConfig } from "../../core/config/cluster.js";
import type { Slowness } from "../../testing/fault-transport.js";
import { EXPIRING, measureFreshness, raceHedging, type Target, TTL_MS } from "../lessons/experiments.js";
import { isDone, type NodeResponse, pathOf, problemOf, type Send, tracePictureOf } from "../lessons/requests.js";
import { ringPictureOf } from "../lessons/ring-picture.js";
import type { FreshPicture, Level, RingPicture, TailPicture, TracePicture } from "../lessons/shown.js";
import type { Outcome, PlayScene } from "./api.js";
import { Refusal } from "./refusal.js";
import { whyNoSpare } from "./spare-replicas.js";
import type { Stage } from "./stage.js";
import { hintsKept, Watch } from "./watch.js";

const BUCKET = "murmur-playground";
const KEY = `${BUCKET}/note`;
const RACE_READS = 500;
/** On one machine a message takes no time, and hardly ever hangs. The experiments get a network that does both. */
const DISTANCE: Slowness = { percent: 100, delayMs: 5 };
const HICCUPS: Slowness = { percent: 2, delayMs: 60 };
const REPLICAS_RESPONSE_TIMEOUT_MS = 500;

export class Play {
  private readonly watch: Watch;
  private readonly trouble: string | undefined;
  private owners: readonly string[] = [];
  /** The values are 1, 2, 3, …, so a read can tell whether it is stale. */
  private lastSent = 0;
  private acknowledged = { value: 0, expiresMs: 0 };
  private isMeasuring = false;

  constructor(
    private readonly stage: Stage,
    private readonly send: Send,
    { buckets, defaults }: ClusterConfig,
  ) {
    this.watch = new Watch(stage, send, BUCKET);
    const { type, isAgreed } = buckets.get(BUCKET) ?? defaults;
    if (type === "register" && !isAgreed) return;
    this.trouble = `To send requests from here, add \`${BUCKET}: { type: register }\` to the buckets of your cluster file, and start again. That works only if the bucket has never held a key.`;
  }

  async look(hasTraffic: boolean): Promise<PlayScene> {
    const { stage, watch, trouble, isMeasuring } = this;
    watch.keepOn(hasTraffic && trouble === undefined && !isMeasuring);
    const [kept] = await Promise.all([hintsKept(this.send, stage.nodes), this.learnOwners(), stage.findOutside()]);
    return { nodes: stage.nodes, kept, seconds: watch.seconds, key: KEY, owners: this.owners, trouble, isMeasuring };
  }

  async write(asked: string, level: Level): Promise<Outcome> {
    const url = await this.urlOf(asked);
    const written = { value: ++this.lastSent, expiresMs: Date.now() + TTL_MS };
    const { value } = written;
    const response = await this.send(url, { method: "PUT", path: pathOf(KEY, `w=${level}&${EXPIRING}`), body: value });
    const picture = this.tracePictureOf(response, asked, "write", level);
    if (!isDone(response)) return { words: failureText(response), isWrong: true, picture };
    if (value > this.acknowledged.value) this.acknowledged = written;
    return { words: `You have written \`${value}\`.`, isWrong: false, picture };
  }

  async read(asked: string, level: Level): Promise<Outcome> {
    const url = await this.urlOf(asked);
    const { value: newest, expiresMs } = this.acknowledged;
    const response = await this.send<number>(url, { method: "GET", path: pathOf(KEY, `r=${level}`) });
    const picture = this.tracePictureOf(response, asked, "read", level);
    const isAbsent = response.status === 404;
    if (!isAbsent && !isDone(response)) return { words: failureText(response), isWrong: true, picture };
    // A value that was never sent is from an earlier `murmur up`.
    const isWrong = Date.now() < expiresMs && (isAbsent || response.body < newest || response.body > this.lastSent);
    const read = isAbsent ? "that the key has no value" : `\`${response.body}\``;
    const words = `You have read ${read}${isWrong ? `. That is stale: you had written \`${newest}\`` : ""}.`;
    return { words, isWrong, picture };
  }

  /** The ring of the playground's bucket, with the position of a key unless that is empty. It reads no value. */
  async ring(key: string): Promise<RingPicture> {
    const { running } = this.stage;
    const node = running.find(({ state }) => state === "up") ?? running[0];
    if (node === undefined) throw new Refusal(409, "no node runs: heal one first");
    const getJson = async <Body>(path: string) => {
      const response = await this.send<Body>(node.url, { method: "GET", path });
      if (response.status !== 200) throw new Refusal(409, problemOf(response).detail);
      return response.body;
    };
    return ringPictureOf(getJson, BUCKET, key === "" ? undefined : key);
  }

  measure(): Promise<FreshPicture> {
    return this.experiment(DISTANCE, measureFreshness);
  }

  async race(): Promise<TailPicture> {
    const withoutSpare = () => whyNoSpare(this.stage.nodes, this.owners.length);
    const atStart = withoutSpare();
    const picture = await this.experiment(HICCUPS, (target) => raceHedging(target, RACE_READS));
    return { ...picture, withoutSpare: atStart ?? withoutSpare() };
  }

  close(): void {
    this.watch.stop();
  }

  private async experiment<Result>(
    networkSlowness: Slowness,
    run: (target: Target) => Promise<Result>,
  ): Promise<Result> {
    const urls = this.stage.running.map(({ url }) => url);
    if (this.trouble !== undefined) throw new Refusal(409, this.trouble);
    if (urls.length === 0) throw new Refusal(409, "no node runs: heal one first");
    if (this.isMeasuring) throw new Refusal(409, "another measurement is running: wait for its end");
    this.isMeasuring = true;
    try {
      return await this.stage.during(networkSlowness, () => run({ send: this.send, urls, bucket: BUCKET }));
    } finally {
      this.isMeasuring = false;
    }
  }

  private tracePictureOf(
    response: NodeResponse,
    asked: string,
    verb: TracePicture["verb"],
    level: Level,
  ): TracePicture {
    const down = this.stage.nodes.filter(({ state }) => state === "down").map(({ id }) => id);
    return tracePictureOf(response, { asked, verb, owners: this.owners, down }, level);
  }

  private async urlOf(id: string): Promise<string> {
    if (this.trouble !== undefined) throw new Refusal(409, this.trouble);
    const node = this.stage.running.find((each) => each.id === id);
    if (node === undefined) throw new Refusal(409, `${id} does not run: ask another node`);
    if (this.owners.length === 0) await this.learnOwners();
    return node.url;
  }

  private async learnOwners(): Promise<void> {
    const [node] = this.stage.running;
    if (node === undefined) return;
    const request = { method: "GET", path: `/v1/owners/${KEY}` } as const;
    const response = await this.send<{ owners: { node: string }[] }>(node.url, request, REPLICAS_RESPONSE_TIMEOUT_MS);
    if (response.status === 200) this.owners = response.body.owners.map((owner) => owner.node).sort();
  }
}

function failureText(response: NodeResponse): string {
  const { code, detail } = problemOf(response);
  return response.status === 0 ? "The node has not answered." : `\`${response.status} ${code}\`: ${detail}.`;
}
