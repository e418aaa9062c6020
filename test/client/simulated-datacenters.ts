/** A real client in eu, and simulated nodes in eu, us and ap, each of which can fail in its own way. */

import type { TestContext } from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";
import type { MurmurClient, MurmurClientOptions } from "../../src/client/client.js";
import {
  type HttpOutcome,
  type HttpRequest,
  ordinaryResponse,
  type Sent,
} from "../../src/client/connection/messages.js";
import type { Connections } from "../../src/client/connection/pool.js";
import { SeededRandom } from "../../src/util/seeded-random.js";
import { Deadline } from "../eventually.js";
import { SEED } from "../seed.js";
import { SimWorld } from "./sim-world.js";

const ROUND_TRIPS_MS: Readonly<Record<string, number>> = { eu: 1, us: 70, ap: 220 };
const STEP_MS = 10;

/**
 * `silent`: it takes requests, and never responds. `unreachable`: connections to it never open. `breaking`: it dies with
 * each request that it takes. `proxy`: only its proxy responds. `starting`: it responds, but does not serve.
 */
export type Fault =
  "refusing" | "silent" | "unreachable" | "breaking" | "proxy" | "starting" | "unavailable" | "overloaded";

type Done = (outcome: HttpOutcome) => void;
type Request = Pick<HttpRequest, "method" | "path"> & Partial<HttpRequest>;

const withLevel = (write: string) => ({ placement: 0, consistency: { read: write, write } });
const BUCKETS = [
  { bucket: "local", type: "register", ...withLevel("LOCAL_QUORUM") },
  { bucket: "global", type: "register", ...withLevel("QUORUM") },
  { bucket: "hits", type: "counter", ...withLevel("LOCAL_QUORUM") },
  { bucket: "agreed", type: "register", writes: "agreed", ...withLevel("QUORUM") },
];

export class Datacenters extends SimWorld {
  ids: string[];
  /** The nodes that have got requests for data, in order. */
  asked: string[] = [];
  /** The paths of all other requests. */
  checks: string[] = [];
  /** How much longer than a round trip a request for data takes. */
  workMs = 0;
  private readonly faults = new Map<string, Fault | undefined>();

  constructor(
    private readonly context: TestContext,
    nodesInEach = 3,
  ) {
    super(new SeededRandom(SEED));
    this.ids = ["ap", "us", "eu"].flatMap((name) => Array.from({ length: nodesInEach }, (_, at) => `${name}${at + 1}`));
  }

  open(options: Partial<MurmurClientOptions> = {}): MurmurClient {
    const nodes = ["http://ap1:1", "http://us1:1", "http://eu1:1"];
    const db = this.client({ nodes, datacenter: ["eu", "us", "ap"], limits: { backoffMs: 10 }, ...options });
    this.context.after(() => db.close());
    return db;
  }

  /** A client that knows the ring and the cluster's clock, and has checked its nodes. */
  async warm(options: Partial<MurmurClientOptions> = {}): Promise<MurmurClient> {
    const db = this.open(options);
    await this.run(db.ready());
    await this.wait(1000);
    await this.run(db.bucket("local").put("k", "v"));
    this.asked = [];
    this.checks = [];
    return db;
  }

  /** Gives a fault to a node, or to all of a datacenter. Without one they are healthy again. */
  set(prefix: string, fault?: Fault): void {
    for (const id of this.ids) if (id.startsWith(prefix)) this.faults.set(id, fault);
  }

  /** The datacenters that have got requests for data since the last look, in order. */
  takeAsked(): string[] {
    return [...new Set(this.asked.splice(0).map((id) => id.slice(0, 2)))];
  }

  /** Lets time pass until a call has ended. */
  async run<Result>(call: PromiseLike<Result>): Promise<Result> {
    let isOver = false;
    const end = () => {
      isOver = true;
    };
    call.then(end, end);
    for (const deadline = new Deadline(); !isOver; deadline.check()) await this.wait(STEP_MS);
    return await call;
  }

  async wait(forMs: number): Promise<void> {
    for (let passedMs = 0; passedMs < forMs; passedMs += STEP_MS) {
      this.pass(STEP_MS);
      await nextTurn();
    }
  }

  connectionsTo(url: string): Connections {
    // A load balancer such as lb-us leads to the first node of its datacenter.
    const id = new URL(url).hostname.replace(/^lb-(..)$/, (_, name) => `${name}1`);
    const send = (request: Request, done: Done) => this.carry(id, request, 1, done);
    const askOnNewConnection = (path: string, done: Done) => this.carry(id, { method: "GET", path }, 2, done);
    const ignore = () => {};
    const ways = { send, sendInFrame: send, sendBulk: send, askOnNewConnection };
    return { ...ways, reconnect: ignore, retire: ignore, destroy: ignore } as unknown as Connections;
  }

  private carry(id: string, request: Request, roundTrips: number, done: Done): Sent {
    const fault = this.faults.get(id);
    const wasSent = fault !== "refusing" && fault !== "unreachable";
    const isForData = !/^\/(health|v1\/(cluster|ring))/.test(request.path);
    if (!isForData) this.checks.push(request.path);
    else if (wasSent) this.asked.push(id);

    const tookMs = roundTrips * (ROUND_TRIPS_MS[id.slice(0, 2)] as number) + (isForData ? this.workMs : 0);
    const isSilent = fault === "silent" || fault === "unreachable";
    const cancel = isSilent ? undefined : this.afterIdle(tookMs, () => done(this.outcomeOf(id, request, fault)));
    const destroy = () => {
      cancel?.();
      return wasSent;
    };
    return { wasSent, isFramed: true, destroy, unref() {} };
  }

  private outcomeOf(id: string, { path, body }: Request, fault: Fault | undefined): HttpOutcome {
    const respond = (status: number, json: object, headers = {}) =>
      ordinaryResponse(status, { "content-type": "application/json", ...headers }, Buffer.from(JSON.stringify(json)));
    if (fault === "refusing" || fault === "breaking")
      return { kind: "broken", wasSent: fault === "breaking", reason: fault };
    if (fault === "proxy") return respond(502, {});

    const layout = { version: 1, digest: "1" };
    if (path.startsWith("/v1/cluster")) {
      const nodes = this.ids.map((node) => ({ node, host: node, http: 1, datacenter: node.slice(0, 2) }));
      const defaults = { type: "register", ...withLevel("LOCAL_QUORUM") };
      const identity = { cluster: "shop", clusterId: "1a", self: id };
      return respond(200, { ...identity, layout, nodes, buckets: BUCKETS, defaults, clockMs: this.wallMs() });
    }
    if (path.startsWith("/v1/ring"))
      return respond(200, { partitions: 1, layout, placements: [{ owners: [this.ids] }] });
    if (path.startsWith("/health")) return respond(fault ? 503 : 200, { serving: fault === undefined });
    if (fault !== undefined)
      return respond(503, { code: fault === "starting" ? "unavailable" : fault, detail: "", mayHaveApplied: false });

    const hasItems = path === "/v1/batch" || path === "/v1/transaction";
    const { reads = [], writes = [] } = hasItems ? JSON.parse(Buffer.from(body ?? []).toString()) : {};
    const results = [...reads.map(() => ({ status: 404 })), ...writes.map(() => ({ status: 204 }))];
    const page = { keys: [], changes: [], next: "c", receivers: 0 };
    return respond(200, { value: 1, results, ...page }, { "murmur-context": "AQ" });
  }
}
