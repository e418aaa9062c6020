/**
 * Sends garbage to both ports of a real node, while a normal client uses it. The node must not die, must answer
 * garbage with refusals only, must not leak memory, and must keep serving the client.
 *
 * Three nodes own every key. The third is not running: the fuzzer takes its place with the cluster's secret, and
 * answers the node's requests with nonsense.
 */
import { once } from "node:events";
import { rmSync, writeFileSync } from "node:fs";
import { connect, createServer, type Server, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { spreadOf } from "../../../bench/shared/spread.js";
import { loadClusterFile } from "../../../src/cluster-file/cluster-file.js";
import { computeLayout, isRefusal } from "../../../src/core/ring/layout.js";
import { layoutSpecOf } from "../../../src/core/ring/ring.js";
import type { Message } from "../../../src/core/rpc/messages.js";
import { Handshake, newInstance, type Party } from "../../../src/machine/transport/handshake.js";
import { factsOf } from "../../../src/server/start.js";
import { FrameParser, packFrames } from "../../../src/util/frames.js";
import { below, happens, SeededRandom } from "../../../src/util/seeded-random.js";
import { eventually } from "../../eventually.js";
import { PRODUCTION } from "../../patience.js";
import { eachOf, ProcessCluster, TYPED_BUCKETS } from "../../process-cluster.js";
import { drawMessages, FrameGarbage } from "./garbage-frames.js";
import { HttpGarbage, verdictOn } from "./garbage-http.js";
import { GoodClient } from "./good-client.js";
import { closed, introduce, knock, partyOf, shakeHands } from "./hostile-peer.js";
import { Scale } from "./scale.js";

export interface FuzzOptions {
  readonly frames: number;
  readonly requests: number;
  readonly seed: number;
  say(sentence: string): void;
}

export interface FuzzReport {
  readonly seed: number;
  readonly frames: number;
  readonly connections: number;
  readonly questionsAnsweredWithNonsense: number;
  readonly requests: number;
  /** How often each status was answered. */
  readonly statuses: Readonly<Record<string, number>>;
  /** Resident memory of the node after each tenth of the run. */
  readonly memoryMiB: readonly number[];
  /** The same after a full garbage collection: heap and external memory. */
  readonly heldMiB: readonly number[];
  readonly goodAnswers: number;
  readonly goodRefusals: number;
  readonly goodLongestMs: number;
  readonly complaints: readonly string[];
}

const TARGET = "n1";
const HOSTILE = "n3";
const HOST = "127.0.0.1";
const BATCH_FRAMES_MAX = 5000;
const ANSWERS_MAX = 10_000;
const STRANGER_CHANCE = 0.02;
const REQUESTS_AT_ONCE = 200;
/** Enough time for an answer. Endless answers, such as a stream of events, are cut off. */
const SILENCE_MS_MAX = 250;
const STEPS = 10;
/** The allowed growth between the second and the last third of the frames, or of the requests. */
const MEMORY_GROWTH_MIB_MAX = 50;
/**
 * The same after a full garbage collection. The first third is not counted, because code is compiled and tables fill
 * in that time.
 */
const HELD_GROWTH_MIB_MAX = 8;
/** Gauges that must go back to 0 after the run; the longest request lives half a minute. */
const GAUGES = ["requests_pending", "requests_admitted", "body_bytes_pending", "event_listeners"].map(
  (name) => `murmur_${name}`,
);
const GIVEN_BACK_MS_MAX = 40_000;

export async function fuzz(options: FuzzOptions): Promise<FuzzReport> {
  const secretFile = join(tmpdir(), `murmur-fuzz-${process.pid}.secret`);
  writeFileSync(secretFile, "known to friend and foe alike", { mode: 0o600 });
  const lines = [`security: { secretFile: ${JSON.stringify(secretFile)} }`, ...TYPED_BUCKETS];
  const weightFile = join(tmpdir(), `murmur-fuzz-${process.pid}.weight`);
  const cluster = await ProcessCluster.create({ nodes: 3, lines, pace: PRODUCTION, env: Scale.envFor(weightFile) });
  try {
    await cluster.startAll();
    await cluster.kill(HOSTILE);
    const messages = await drawMessages(options.seed);
    return await new Fuzz(cluster, new Scale(cluster, TARGET, weightFile), options, messages).run();
  } finally {
    for (const file of [secretFile, weightFile]) rmSync(file, { force: true });
    await cluster.close();
  }
}

class Fuzz {
  private readonly random: SeededRandom;
  private readonly party: Party;
  private readonly frameGarbage: FrameGarbage;
  private readonly httpGarbage: HttpGarbage;
  private readonly earlierHandshake: Buffer[] = [];
  private readonly statuses: Record<string, number> = {};
  private readonly complaints: string[] = [];
  private readonly memoryMiB: number[] = [];
  private readonly heldMiB: number[] = [];
  private frames = 0;
  private connections = 0;
  private nonsense = 0;
  /** Nonsense answers to the node's requests, for the next batch. */
  private readonly answers: Uint8Array[] = [];
  private readonly hostileSockets = new Set<Socket>();

  constructor(
    private readonly cluster: ProcessCluster,
    private readonly scale: Scale,
    private readonly options: FuzzOptions,
    messages: readonly Message[],
  ) {
    const config = loadClusterFile(cluster.file);
    if (Array.isArray(config)) throw new Error(JSON.stringify(config));
    const layout = computeLayout(undefined, layoutSpecOf(config));
    if (isRefusal(layout)) throw new Error(layout.refusal);
    this.random = new SeededRandom(options.seed);
    this.party = partyOf(HOSTILE, newInstance(this.random), factsOf(config, layout), config.security.secret);
    this.frameGarbage = new FrameGarbage(this.random.fork("frames"), messages, layout.version);
    this.httpGarbage = new HttpGarbage(this.random.fork("requests"));
  }

  async run(): Promise<FuzzReport> {
    const { frames, requests, seed, say } = this.options;
    const good = new GoodClient(this.cluster, TARGET);
    const acceptor = await this.answerWithNonsense();
    for (let step = 1; step <= STEPS; step++) {
      await this.sendFrames(Math.round((frames * step) / STEPS));
      await this.noteMemory();
      say(`${this.frames} frames, ${this.memoryMiB.at(-1)} MiB`);
    }
    for (const socket of this.hostileSockets) socket.destroy();
    await once(acceptor.close(), "close");
    const framesOnly = this.heldMiB.length;
    for (let step = 1; step <= STEPS; step++) {
      await this.sendRequests(Math.round(requests / STEPS));
      await this.noteMemory();
      say(`${Math.round((requests * step) / STEPS)} requests, ${this.memoryMiB.at(-1)} MiB`);
    }
    await good.end();
    this.complaints.push(...good.complaints);
    await this.checkGivenBack();
    for (const [from, to] of [[0, framesOnly], [framesOnly]]) {
      this.checkFlat("memory after a full collection", this.heldMiB.slice(from, to), HELD_GROWTH_MIB_MAX);
      this.checkFlat("memory", this.memoryMiB.slice(from, to), MEMORY_GROWTH_MIB_MAX);
    }
    await this.checkNode();
    return {
      seed,
      frames: this.frames,
      connections: this.connections,
      requests,

      questionsAnsweredWithNonsense: this.nonsense,
      statuses: this.statuses,
      memoryMiB: this.memoryMiB,
      heldMiB: this.heldMiB,
      goodAnswers: good.answers,
      goodRefusals: good.refusals,
      goodLongestMs: Math.round(good.longestMs),
      complaints: this.complaints,
    };
  }

  /**
   * Sends frames until there were `until` in total. Each batch has its own connection, and most end with a frame that
   * closes it.
   */
  private async sendFrames(until: number): Promise<void> {
    const { random, frameGarbage } = this;
    while (this.frames < until) {
      if (this.earlierHandshake.length > 0 && happens(random, STRANGER_CHANCE)) await this.sendAsStranger();
      const member = await introduce(
        this.party,
        TARGET,
        this.port,
        random,
        this.earlierHandshake.length === 0 ? this.earlierHandshake : [],
      );
      this.connections++;
      const answers = this.answers.splice(0);
      this.nonsense += answers.length;
      const batch = Array.from({ length: 1 + below(random, BATCH_FRAMES_MAX) }, () => frameGarbage.payload());
      const payloads = [...answers, ...batch];
      const last = happens(random, 0.8) ? [frameGarbage.spoiled()] : [];
      member.write(Buffer.concat([...packFrames(payloads), ...last]));
      this.frames += payloads.length + last.length;
      // The node closes the connection when it has read everything.
      member.end();
      await closed(member);
    }
  }

  /** Sends garbage without a handshake, as a stranger. */
  private async sendAsStranger(): Promise<void> {
    const count = 1 + below(this.random, 50);
    await eachOf(Array.from({ length: count }), 8, async () => {
      const socket = await knock(this.port);
      socket.resume();
      this.connections++;
      this.frames++;
      socket.end(this.frameGarbage.stranger(this.earlierHandshake));
      await closed(socket);
    });
  }

  /**
   * Listens at the address of the third node. The answers to what arrives here are sent over the connection of the
   * frames.
   */
  private async answerWithNonsense(): Promise<Server> {
    const server = createServer({ noDelay: true }, (socket) => {
      socket.on("error", () => {});
      shakeHands(socket, new Handshake(this.party, undefined, this.random)).then(
        () => this.answerRequests(socket),
        () => socket.destroy(),
      );
    });
    server.listen(this.cluster.peerPortOf(HOSTILE), HOST);
    await once(server, "listening");
    return server;
  }

  private answerRequests(socket: Socket): void {
    this.hostileSockets.add(socket);
    const parser = new FrameParser(Number.MAX_SAFE_INTEGER);
    socket.on("data", (chunk: Buffer) => {
      for (const frame of parser.push(chunk).payloads) {
        const answer = frame.length === 0 ? undefined : this.frameGarbage.answer(frame);
        if (answer !== undefined && this.answers.length < ANSWERS_MAX) this.answers.push(answer);
      }
    });
  }

  private async sendRequests(count: number): Promise<void> {
    await eachOf(Array.from({ length: count }), REQUESTS_AT_ONCE, async () => {
      const bytes = this.httpGarbage.next();
      const text = await this.sendGarbage(bytes);
      for (const status of verdictOn(text, (complaint) => this.complain(bytes, complaint))) {
        this.statuses[status] = (this.statuses[status] ?? 0) + 1;
      }
    });
  }

  private sendGarbage(bytes: Buffer): Promise<string> {
    return new Promise((resolve) => {
      const socket = connect(this.httpPort, HOST);
      let text = "";
      socket.setEncoding("latin1").on("data", (chunk: string) => {
        text += chunk;
      });
      socket.on("error", () => {});
      socket.setTimeout(SILENCE_MS_MAX, () => socket.destroy());
      socket.on("close", () => resolve(text));
      socket.end(bytes);
    });
  }

  private complain(bytes: Buffer, complaint: string): void {
    this.complaints.push(`${JSON.stringify(bytes.toString("latin1").slice(0, 2000))}: ${complaint}`);
  }

  private async noteMemory(): Promise<void> {
    this.memoryMiB.push(await this.scale.residentMiB());
    this.heldMiB.push(await this.scale.heldMiB());
  }

  /** Checks that the node keeps nothing for connections that are gone. */
  private async checkGivenBack(): Promise<void> {
    const untilMs = performance.now() + GIVEN_BACK_MS_MAX;
    const left = async () => {
      const amounts = await Promise.all(GAUGES.map(async (name) => [name, await this.scale.metric(name)] as const));
      return amounts.flatMap(([name, amount]) => (amount === 0 ? [] : `${name} is ${amount} after the last request`));
    };
    const complaints = await eventually(left, ({ length }) => length === 0 || performance.now() > untilMs);
    this.complaints.push(...complaints);
  }

  private checkFlat(name: string, samplesMiB: readonly number[], growthMibMax: number): void {
    const third = Math.floor(samplesMiB.length / 3);
    const before = spreadOf(samplesMiB.slice(-2 * third, -third)).median;
    const last = spreadOf(samplesMiB.slice(-third)).median;
    if (last - before > growthMibMax) this.complaints.push(`${name} grew from ${before} to ${last} MiB`);
  }

  /** Checks that the node is still running and ready. */
  private async checkNode(): Promise<void> {
    const { body } = await this.cluster.call("GET", TARGET, "/v1/cluster");
    const { uptimeMs }: { uptimeMs: number } = JSON.parse(String(body));
    if (!(uptimeMs > 0)) this.complaints.push("the node does not report its uptime");
    await eventually(
      () => this.cluster.call("GET", TARGET, "/health/ready"),
      ({ status }) => status === 200,
    );
  }

  private get port(): number {
    return this.cluster.peerPortOf(TARGET);
  }

  private get httpPort(): number {
    return Number(new URL(this.cluster.url(TARGET)).port);
  }
}
