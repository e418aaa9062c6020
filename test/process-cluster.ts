/**
 * A cluster of `murmurdb/testing` whose nodes run the command `murmur node`, with a cluster file that the test writes
 * and may change.
 */
import { writeFileSync } from "node:fs";
import { type IncomingHttpHeaders, type IncomingMessage, request } from "node:http";
import { dirname, join } from "node:path";
import { agentFor } from "../src/client/connection/runtime.js";
import { isStartupReport } from "../src/testing/node-messages.js";
import { Forked } from "../src/testing/processes.js";
import type { TestCluster } from "../src/testing/test-cluster.js";
import type { TestNode } from "../src/testing/test-node.js";
import { eventually } from "./eventually.js";
import { COMMAND_MS_MAX, PATIENT, type Pace, withPace } from "./patience.js";
import { createCluster } from "./unstarted-cluster.js";

export const MAIN_FILE: string = join(import.meta.dirname, "../src/cli/main.js");

export interface Answer {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  readonly body: Buffer;
}

export interface ProcessClusterOptions {
  readonly nodes: number;
  readonly partitions?: number;
  /** More lines of the cluster file. */
  readonly lines?: readonly string[];
  /** Default: `PATIENT`. All limits that neither it nor the lines set are those of production. */
  readonly pace?: Pace;
  /** Environment variables of the nodes, added to those of this process. */
  readonly env?: Readonly<Record<string, string>>;
}

/** Lines of a cluster file: a bucket for each type, with the names from this repository's cluster.yaml. */
export const TYPED_BUCKETS = [
  "buckets:",
  "  carts: { type: siblings }",
  "  visits: { type: counter }",
  "  tags: { type: set }",
  "  profiles: { type: map }",
  "  timelines: { type: row }",
  "  scores: { type: row, cells: counter }",
];

const AGENT = { keepAlive: true, maxSockets: 64 };

export class ProcessCluster {
  readonly folder: string;
  readonly file: string;
  readonly ids: readonly string[];
  /** Two for each node: for clients and for peers. */
  readonly ports: readonly number[];
  private readonly pace: Pace;
  private agent = agentFor("http:", undefined, AGENT);
  private protocol = "http:";
  private token: string | undefined;

  private constructor(
    private readonly cluster: TestCluster,
    private readonly nodes: readonly TestNode[],
    options: ProcessClusterOptions,
  ) {
    this.file = cluster.file;
    this.pace = options.pace ?? PATIENT;
    this.folder = dirname(this.file);
    this.ids = nodes.map(({ id }) => id);
    this.ports = nodes.flatMap(({ url, peerPort }) => [Number(new URL(url).port), peerPort]);
    this.writeFile(this.file, options);
    for (const node of nodes) {
      node.launch = { processFile: MAIN_FILE, argv: ["node", node.id, "--config", this.file], env: options.env ?? {} };
    }
  }

  static async create(options: ProcessClusterOptions): Promise<ProcessCluster> {
    const { cluster, nodes } = await createCluster({ nodes: options.nodes, deadlineMs: COMMAND_MS_MAX });
    return new ProcessCluster(cluster, nodes, options);
  }

  node(id: string): TestNode {
    return this.nodes[this.ids.indexOf(id)] as TestNode;
  }

  get running(): string[] {
    return this.ids.filter((id) => this.node(id).state !== "down");
  }

  /** Writes a cluster file with these ports. Tests of nodes that disagree write a second one. */
  writeFile(file: string, options: Partial<ProcessClusterOptions> & { cluster?: string; replication?: number }): void {
    const nodes = this.ids.map((id, index) => {
      const http = this.ports[2 * index];
      const peer = this.ports[2 * index + 1];
      return `  - { id: ${id}, host: 127.0.0.1, http: ${http}, peer: ${peer} }`;
    });
    const head = [
      `cluster: ${options.cluster ?? "test"}`,
      `replication: ${options.replication ?? Math.min(3, this.ids.length)}`,
      `partitions: ${options.partitions ?? 64}`,
      `data: ${JSON.stringify(join(this.folder, "data"))}`,
    ];
    const settings = withPace(`${[...head, ...(options.lines ?? [])].join("\n")}\n`, this.pace);
    writeFileSync(file, `${settings}nodes:\n${nodes.join("\n")}\n`);
  }

  async initArchive(): Promise<void> {
    const { code, err } = await this.command(["archive", "init"]);
    if (code !== 0) throw new Error(err);
  }

  dataOf(id: string): string {
    return this.node(id).folder;
  }

  /** From now on, requests and addresses are with https, and requests and commands have this token. */
  useTls(ca: Buffer, token: string): void {
    this.protocol = "https:";
    this.token = token;
    this.agent = agentFor(this.protocol, ca, AGENT);
  }

  url(id: string): string {
    return this.node(id).url.replace("http:", this.protocol);
  }

  peerPortOf(id: string): number {
    return this.node(id).peerPort;
  }

  async startAll(): Promise<void> {
    const down = this.ids.filter((id) => !this.running.includes(id));
    await Promise.all(down.map((id) => this.start(id)));
    await this.allSeeAll();
  }

  async allSeeAll(): Promise<void> {
    await Promise.all(this.running.map((id) => this.seesAll(id)));
  }

  /** Waits until a node sees that `running` (by default all running nodes) are up and ready. */
  async seesAll(id: string, running: readonly string[] = this.running): Promise<void> {
    const nodesSeen = async (): Promise<{ node: string; state: string; rebuilding?: number }[]> =>
      JSON.parse(String((await this.call("GET", id, "/v1/cluster")).body)).nodes;
    const isThere = (node: { state: string; rebuilding?: number }) => node.state === "up" && node.rebuilding === 0;
    await eventually(nodesSeen, (nodes) => nodes.every((node) => !running.includes(node.node) || isThere(node)));
  }

  /** Starts a node and waits until it is ready. Rejects with its last lines if it does not become ready. */
  async start(id: string): Promise<void> {
    // The last process of a node that was asked to stop may still be ending.
    await this.node(id).ended();
    await this.node(id).start();
  }

  /** Starts a second process as node `id`, with another cluster file or folder. Returns why it does not start. */
  async refusalOf(id: string, file: string, more: readonly string[] = []): Promise<string> {
    const forked = new Forked(MAIN_FILE, ["node", id, "--config", file, ...more]);
    const report = await forked.firstMessage<{ type: string; message?: string }>(isStartupReport);
    await forked.kill();
    if (report?.type === "ready") throw new Error(`${id} has started`);
    return report?.message ?? forked.lastLines;
  }

  /** Sends kill -9 or another signal, and waits until the process has ended. Returns its exit code. */
  kill(id: string, signal: NodeJS.Signals = "SIGKILL"): Promise<number | null> {
    this.signal(id, signal);
    return this.node(id).ended();
  }

  signal(id: string, signal: NodeJS.Signals): void {
    this.node(id).signal(signal);
  }

  async killAll(): Promise<void> {
    await Promise.all(this.running.map((id) => this.kill(id)));
  }

  call(method: string, id: string, path: string, body?: Uint8Array, headers = {}): Promise<Answer> {
    return new Promise((resolve, reject) => {
      // Not as a URL object, which would resolve `..` before the request is sent.
      const { protocol, hostname, port } = new URL(this.url(id));
      const authorization = this.token === undefined ? {} : { authorization: `Bearer ${this.token}` };
      const options = { protocol, hostname, port, path, method, headers: { ...authorization, ...headers } };
      const sent = request({ ...options, agent: this.agent }, (response) => collect(response, resolve, reject));
      sent.on("error", (error) => reject(this.withLastWords(id, error)));
      sent.end(body);
    });
  }

  /** The error of a request; if the node has ended, with its last lines. */
  private withLastWords(id: string, error: Error): Error {
    const { state, lastLines } = this.node(id);
    return state === "down" ? new Error(`${error.message}; ${id} is down: ${lastLines}`, { cause: error }) : error;
  }

  put(id: string, bucket: string, key: string | Buffer, value: string | Buffer, query = ""): Promise<Answer> {
    return this.call("PUT", id, `${keyPath(bucket, key)}${query}`, Buffer.from(value as string));
  }

  get(id: string, bucket: string, key: string | Buffer, query = ""): Promise<Answer> {
    return this.call("GET", id, `${keyPath(bucket, key)}${query}`);
  }

  /** Runs a command of the CLI against this cluster, in this process. */
  async command(argv: readonly string[], input?: string): Promise<{ code: number | null; out: string; err: string }> {
    // Loaded only now: the benches use this file too, and need no commands.
    const { murmur } = await import("./cli/harness.js");
    const env = this.token === undefined ? {} : { MURMUR_TOKEN: this.token };
    const { code, stdout, stderr } = await murmur([...argv, "--config", this.file], input, env);
    return { code, out: stdout, err: stderr };
  }

  async close(): Promise<void> {
    await this.cluster.stop();
    this.agent.destroy();
  }
}

function keyPath(bucket: string, key: string | Buffer): string {
  return `/v1/buckets/${bucket}/keys64/${Buffer.from(key as string).toString("base64url")}`;
}

function collect(response: IncomingMessage, resolve: (answer: Answer) => void, reject: (error: Error) => void): void {
  const chunks: Buffer[] = [];
  response.on("data", (chunk) => chunks.push(chunk));
  response.on("error", reject);
  response.on("end", () =>
    resolve({ status: response.statusCode ?? 0, headers: response.headers, body: Buffer.concat(chunks) }),
  );
}

/** Runs `work` on all items, `atOnce` at a time. */
export async function eachOf<Item>(
  items: readonly Item[],
  atOnce: number,
  work: (item: Item, index: number) => Promise<void>,
): Promise<void> {
  let next = 0;
  const worker = async () => {
    for (let index = next++; index < items.length; index = next++) await work(items[index] as Item, index);
  };
  await Promise.all(Array.from({ length: atOnce }, worker));
}
