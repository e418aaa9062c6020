/**
 * Fake nodes for tests of the client. They respond to HTTP requests as real nodes do, keep their keys in one shared
 * Map, and fail when a test sets `instead`. Each node owns every key; `preference` is their order.
 */
import type { ServerResponse } from "node:http";
import type { TLSSocket } from "node:tls";
import { type Asked as AskedOfAny, FakeServer, type FakeTls, type Kept, reply } from "../fake-server.js";
import { takeFrames } from "./frame-gateway.js";

export { type FakeTls, reply };

export const CONTEXT = "AQ";

export interface Asked extends AskedOfAny {
  readonly node: string;
}

export class FakeNode extends FakeServer<Asked> {
  /** Called with each new connection after its TLS handshake. */
  onSecure: (socket: TLSSocket) => void = () => {};
  /** False: `instead` sees the health checks. */
  answersHealth = true;

  constructor(
    readonly id: string,
    private readonly cluster: FakeCluster,
    tls?: FakeTls,
  ) {
    super(tls);
    takeFrames(this.server);
    this.server.on("secureConnection", (socket: TLSSocket) => this.onSecure(socket));
  }

  protected onAsked(request: AskedOfAny, response: ServerResponse): unknown {
    const { path } = request;
    const isOwn = path.startsWith("/health/") ? this.answersHealth : ["/v1/cluster", "/v1/ring"].includes(path);
    if (isOwn) return this.cluster.answer(path, response);
    if (path === "/v1/frames") return reply(response, 404, {});
    const asked = { node: this.id, ...request };
    return this.isAnsweredInstead(asked, response) || respondForKey(this.cluster.keys, asked, response);
  }
}

export class FakeCluster {
  readonly keys = new Map<string, Kept>();
  readonly nodes: FakeNode[];
  /** The ids of the nodes, in the preference order of all keys. */
  preference: string[];
  digest = "1";
  buckets: { bucket: string; type: string; cells?: string; writes?: string; replication: unknown }[] = [];
  datacenterOf: (id: string) => string = () => "dc1";
  /** False: the nodes do not respond to requests about the cluster. */
  isKnown = true;
  /** How often the cluster or its ring was fetched. Votes and checks, which have connections of their own, do not count. */
  lookedAt = 0;
  /** What the nodes say of their clock. */
  clockMs: number | undefined;
  /** Further fields of `/v1/cluster`. */
  facts: object = {};

  private constructor(count: number, tls?: FakeTls) {
    this.nodes = Array.from({ length: count }, (_, index) => new FakeNode(`n${index + 1}`, this, tls));
    this.preference = this.nodes.map(({ id }) => id);
  }

  static async start(count: number, tls?: FakeTls): Promise<FakeCluster> {
    const cluster = new FakeCluster(count, tls);
    await Promise.all(cluster.nodes.map((node) => node.listen()));
    return cluster;
  }

  node(id: string): FakeNode {
    return this.nodes.find((node) => node.id === id) as FakeNode;
  }

  /** The requests about keys to all nodes. */
  get asked(): Asked[] {
    return this.nodes.flatMap(({ asked }) => asked);
  }

  get urls(): string[] {
    return this.nodes.map(({ url }) => url);
  }

  async stop(): Promise<void> {
    await Promise.all(this.nodes.map((node) => node.stop()));
  }

  answer(path: string, response: ServerResponse): void {
    if (path.startsWith("/health/")) return void reply(response, 200, { ready: true, serving: true });
    if (!this.isKnown) return void reply(response, 404, {});
    if (response.req.headers.connection !== "close") this.lookedAt++;
    const layout = { version: 1, digest: this.digest };
    const defaults = { type: "register", placement: 0 };
    if (path === "/v1/cluster") {
      const nodes = this.nodes.map(({ id, port }) => ({
        node: id,
        host: "127.0.0.1",
        http: port,
        datacenter: this.datacenterOf(id),
      }));
      const buckets = this.buckets.map((bucket) => ({ ...bucket, placement: 0 }));
      reply(response, 200, {
        layout,
        nodes,
        buckets,
        defaults,
        clockMs: this.clockMs,
        ...this.facts,
      });
    } else {
      const owners = Array.from({ length: 4 }, () => this.preference);
      reply(response, 200, { partitions: 4, layout, placements: [{ replication: 3, owners }] });
    }
  }
}

function respondForKey(keys: Map<string, Kept>, asked: Asked, response: ServerResponse): void {
  const { method, path, headers, body } = asked;
  const timing = 'n1;dur=0.25;desc="self same", n3;start=1.5;desc="first pending"';
  const always = { "Murmur-Context": CONTEXT, "Server-Timing": timing };
  if (method === "GET") {
    const kept = keys.get(path);
    if (kept === undefined) response.writeHead(404, always).end(JSON.stringify({ code: "not-found" }));
    else response.writeHead(200, { ...always, "Content-Type": kept.contentType }).end(kept.value);
    return;
  }
  if (method === "DELETE") keys.delete(path);
  else keys.set(path, { value: body, contentType: headers["content-type"] ?? "" });
  response.writeHead(204, always).end();
}

export function problem(response: ServerResponse, status: number, code: string, more: object = {}, headers = {}): true {
  return reply(response, status, { status, code, detail: "as told", mayHaveApplied: false, ...more }, headers);
}

/** A timeout that no call on a real clock reaches, even on a busy machine. */
export const LONG_MS = 60_000;
