/**
 * The cluster on which lessons run, and the tools that they use on it.
 *
 * It is five real nodes of `murmurdb/testing` in a temporary folder. So each lesson finds the buckets and the number of
 * nodes that it needs, whatever the user's cluster file says, and cannot reach a user's keys or disturb their programs.
 */
import { Agent } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";
import type { ClusterStatus, HintsReport } from "../../api/reports/reports.js";
import type { Slowness } from "../../testing/fault-transport.js";
import { startCluster, type TestCluster } from "../../testing/start-cluster.js";
import type { Target } from "./experiments.js";
import { isDone, type NodeResponse, pathOf, problemOf, type Request, type Send, senderWith } from "./requests.js";
import type { Exchange, Mark, NodeShown } from "./shown.js";

/** A node that is silent for so long counts as down. */
export const SILENCE_MS = 1000;

const BUCKETS = {
  users: { type: "register" },
  guests: { type: "register" },
  trials: { type: "register" },
  prices: { type: "register", clientStamps: true },
  carts: { type: "siblings" },
  visits: { type: "counter" },
  locks: { type: "register", writes: "agreed" },
  plans: { type: "register", writes: "agreed" },
  seats: { type: "register", writes: "agreed" },
} as const;

/** The deadline is long, so that a busy machine does not turn a response into a timeout. */
const LIMITS = { peerSilenceMsMax: SILENCE_MS, requestDeadlineMs: 10_000, hintRetryMs: 200 };
/** Five nodes that start at once take long on a busy machine. */
const START_MS_MAX = 90_000;
const WAIT_MS_MAX = 30_000;
const REPEAT_MS = 20;

/** A key, its three replicas and the two other nodes. */
export interface KeyPlacement {
  readonly key: string;
  readonly owners: readonly [string, string, string];
  readonly others: readonly [string, string];
}

interface RequestOptions {
  readonly headers?: Readonly<Record<string, string>>;
  /** The status that the lesson is about. Default: success. */
  readonly expected?: number | readonly number[];
}

export class Lab {
  readonly send: Send;
  /** The requests that the present step shows. */
  exchanges: Exchange[] = [];
  private readonly agent = new Agent({ keepAlive: true });
  private readonly uses = new Map<string, number>();
  private readonly slowed = new Set<string>();
  /** The nodes that a lesson has added to the five. */
  private added: string[] = [];
  private cuts: (readonly [string, string])[] = [];

  private constructor(private readonly cluster: TestCluster) {
    this.send = senderWith(this.agent);
  }

  static async start(): Promise<Lab> {
    return new Lab(await startCluster({ nodes: 5, buckets: BUCKETS, limits: LIMITS, deadlineMs: START_MS_MAX }));
  }

  /** Ends the nodes, and deletes their data. */
  async close(): Promise<void> {
    await this.cluster.stop();
    this.agent.destroy();
  }

  get ids(): string[] {
    return this.cluster.nodes.map(({ id }) => id);
  }

  get nodes(): NodeShown[] {
    return this.cluster.nodes.map(({ id, url, state }) => {
      const apart = this.ids.filter((other) => this.cuts.some((cut) => cut.includes(id) && cut.includes(other)));
      const others = apart.filter((other) => other !== id);
      const running = others.length === this.ids.length - 1 ? "cut" : this.slowed.has(id) ? "slow" : "up";
      return { id, url, state: state === "running" ? running : state, apart: others };
    });
  }

  get target(): Target {
    return { send: this.send, urls: this.cluster.urls, bucket: "trials" };
  }

  /** A name that no lesson has used yet: `ada`, then `ada-2`. */
  unused(name: string): string {
    const uses = (this.uses.get(name) ?? 0) + 1;
    this.uses.set(name, uses);
    return uses === 1 ? name : `${name}-${uses}`;
  }

  /** An unused key like this one, such as `users/ada`, with its replicas. */
  async placeKey(like: string): Promise<KeyPlacement> {
    const key = this.unused(like);
    const report = await this.getJson<{ owners: { node: string }[] }>("n1", `/v1/owners/${key}`);
    const owners = report.owners.map(({ node }) => node).sort();
    return { key, owners, others: this.besides(...owners) } as unknown as KeyPlacement;
  }

  besides(...ids: readonly string[]): string[] {
    return this.ids.filter((id) => !ids.includes(id));
  }

  get<Body>(at: string, key: string, query: string, options?: RequestOptions): Promise<NodeResponse<Body>> {
    return this.ask(at, { method: "GET", path: pathOf(key, query) }, options);
  }

  put(at: string, key: string, query: string, body: unknown, options?: RequestOptions): Promise<NodeResponse> {
    return this.ask(at, { method: "PUT", path: pathOf(key, query), body }, options);
  }

  /** Sends a request that the step shows. */
  async ask<Body>(
    at: string,
    request: Request,
    { headers = {}, expected }: RequestOptions = {},
  ): Promise<NodeResponse<Body>> {
    const response = await this.retryUntil<Body>(at, { ...request, headers }, expected);
    this.show(at, { ...request, headers }, response);
    return response;
  }

  /** Sends a request until it has the expected status. Nodes of a busy machine may miss each other for a moment. */
  retryUntil<Body>(at: string, request: Request, expected?: RequestOptions["expected"]): Promise<NodeResponse<Body>> {
    return this.until(`${at} answers ${request.method} ${request.path}`, async () => {
      const response = await this.sendOnce<Body>(at, request);
      if (expected === undefined ? isDone(response) : [expected].flat().includes(response.status)) return response;
      if (response.status === 0 || response.status >= 500) return undefined;
      const { detail } = problemOf(response);
      throw new Error(
        `${at} has answered ${request.method} ${request.path} with ${response.status} ${detail}`.trimEnd(),
      );
    });
  }

  sendOnce<Body>(at: string, request: Request): Promise<NodeResponse<Body>> {
    return this.send(this.cluster.node(at).url, request);
  }

  /** Reads something without showing the request. */
  async getJson<Body>(at: string, path: string): Promise<Body> {
    return (await this.retryUntil<Body>(at, { method: "GET", path })).body;
  }

  show(at: string, { method, path, body, headers = {} }: Request, response: NodeResponse): void {
    const named = Object.entries(headers).map(([name, value]) => `${name}: ${name === "Murmur-Context" ? "…" : value}`);
    const request = [`${method} ${path}`, ...named, ...(body === undefined ? [] : [JSON.stringify(body)])].join("\n");
    const said = response.status >= 400 ? problemOf(response).code : briefly(response.body);
    this.exchanges.push({ at, request, answer: `${response.status} ${said}`.trimEnd(), isRefused: !isDone(response) });
  }

  /** What a replica has on its own disk. */
  async copyAt(owner: string, key: string): Promise<unknown> {
    const path = pathOf(key, "r=ONE&hedge=never&readRepair=never");
    const response = await this.retryUntil(owner, { method: "GET", path }, [200, 404]);
    return response.status === 200 ? response.body : undefined;
  }

  /** Marks these replicas with their own copies: filled if it is `newest`. */
  async copies(owners: readonly string[], key: string, newest: unknown): Promise<Record<string, Mark>> {
    const marks = owners.map(async (owner) => {
      const copy = JSON.stringify(await this.copyAt(owner, key));
      const mark = { fill: copy === JSON.stringify(newest) ? "full" : "hollow", text: `has \`${copy ?? "nothing"}\`` };
      return [owner, mark] as const;
    });
    return Object.fromEntries(await Promise.all(marks)) as Record<string, Mark>;
  }

  /** Waits until all replicas have `newest`, and marks them as `copies` does. */
  settled(owners: readonly string[], key: string, newest: unknown): Promise<Record<string, Mark>> {
    return this.until(`${owners.join(", ")} have the newest value`, async () => {
      const marks = await this.copies(owners, key, newest);
      return Object.values(marks).every(({ fill }) => fill === "full") ? marks : undefined;
    });
  }

  /** How many hints the other nodes keep for this one. */
  async hintsFor(owner: string): Promise<number> {
    const reports = await Promise.all(this.besides(owner).map((id) => this.getJson<HintsReport>(id, "/v1/hints")));
    const targets = reports.flatMap((report) => report.targets).filter(({ node }) => node === owner);
    return targets.reduce((sum, { hints }) => sum + hints, 0);
  }

  /** What one node thinks of another. */
  async opinion(by: string, of: string): Promise<"up" | "down"> {
    const { nodes } = await this.getJson<ClusterStatus>(by, "/v1/cluster");
    return nodes.find(({ node }) => node === of)?.state ?? "down";
  }

  /** Waits until each of `by` has this opinion of each of `of`. */
  async untilSeen(by: readonly string[], of: readonly string[], state: "up" | "down"): Promise<void> {
    for (const one of by) {
      for (const other of of) {
        await this.until(`${one} sees ${other} as ${state}`, async () => (await this.opinion(one, other)) === state);
      }
    }
  }

  /** Tries until there is a result other than undefined or false. `goal`: what the error says was not reached. */
  async until<Result>(goal: string, attempt: () => Promise<Result | undefined | false>): Promise<Result> {
    for (const endMs = performance.now() + WAIT_MS_MAX; performance.now() < endMs; await sleep(REPEAT_MS)) {
      const result = await attempt();
      if (result !== undefined && result !== false) return result;
    }
    throw new Error(`the lesson has waited in vain until ${goal}; is this machine very busy?`);
  }

  /** Adds a node, and returns its id when it has its share of the data. */
  async addNode(): Promise<string> {
    const { id } = await this.cluster.add();
    this.added.push(id);
    return id;
  }

  kill(id: string): Promise<void> {
    return this.cluster.kill(id);
  }

  pause(id: string): Promise<void> {
    return this.cluster.pause(id);
  }

  resume(id: string): Promise<void> {
    return this.cluster.resume(id);
  }

  async slow(id: string, slowness: Slowness): Promise<void> {
    this.slowed.add(id);
    await this.cluster.slow(id, slowness);
  }

  /** Cuts the network between the two groups of each pair, and waits until all of them have noticed. */
  async cut(...pairs: readonly (readonly [readonly string[], readonly string[]])[]): Promise<void> {
    for (const [some, others] of pairs) {
      this.cuts.push(...some.flatMap((one) => others.map((other) => [one, other] as const)));
      await this.cluster.partition(some, others);
    }
    for (const [some, others] of pairs) {
      await this.untilSeen(some, others, "down");
      await this.untilSeen(others, some, "down");
    }
  }

  /** Ends all faults, starts killed nodes, removes added ones, and waits until all see each other. */
  async heal(): Promise<void> {
    this.cuts = [];
    this.slowed.clear();
    await this.cluster.heal();
    await this.cluster.start();
    if (this.added.length > 0) await this.cluster.remove(this.added);
    this.added = [];
  }
}

const BRIEF_CHARACTERS_MAX = 60;

/** A value as JSON. Reports and lists of siblings are too long for one line: the words of the step tell them. */
function briefly(body: unknown): string {
  const { context, ...rest } = Object(body) as Record<string, unknown>;
  const json = JSON.stringify(context === undefined ? body : rest) ?? "";
  return json.length > BRIEF_CHARACTERS_MAX ? "" : json;
}
