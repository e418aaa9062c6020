/** A real client whose connections, nodes and time are simulated. */

import assert from "node:assert/strict";
import type { TestContext } from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";
import type { MurmurClient, MurmurClientOptions } from "../../src/client/client.js";
import {
  type HttpOutcome,
  type HttpRequest,
  ordinaryResponse,
  type Sent,
} from "../../src/client/connection/messages.js";
import { Pool } from "../../src/client/connection/pool.js";
import { SeededRandom } from "../../src/util/seeded-random.js";
import { Deadline } from "../eventually.js";
import { SEED } from "../seed.js";
import { SimWorld } from "./sim-world.js";

const USUAL_MS = 3;
const FAR_MS = 80;
const SLOW_MS = 100;
const QUIET_GAP_MS = 250;
const PARTITIONS = 256;
/** Taken once, because the second scene of a test would find the methods of the first, and leave them to later files. */
const REAL_POOL = Object.getOwnPropertyDescriptors(Pool.prototype);

export interface Asked {
  readonly node: string;
  readonly path: string;
  readonly isWrite: boolean;
}

export type Call = (db: MurmurClient, key: string) => Promise<unknown>;
type Done = (outcome: HttpOutcome) => void;

/** A client in the east, and one node for each letter of `layout`, which is in the east or in the west. */
export class Scene {
  readonly world = new SimWorld(new SeededRandom(SEED));
  readonly db: MurmurClient;
  /** The requests of the last `run`. */
  asked: Asked[] = [];
  delayOf: (asked: Asked) => number = () => 0;
  headers: Record<string, string> = {};
  padding = "";
  /** Carries a request in place of the simulated connections, unless it returns undefined. */
  carry: (asked: Asked, request: Partial<HttpRequest>, onArrived: () => void, done: Done) => Sent | undefined = () =>
    undefined;
  private readonly ids: string[];
  private calls = 0;

  constructor(
    context: TestContext,
    private readonly layout = "eee",
    options: Partial<MurmurClientOptions> = {},
  ) {
    this.ids = [...layout].map((_, index) => `n${index + 1}`);
    const respond = this.respond.bind(this);
    function send(this: { address: { host: string } }, request: HttpRequest | string, done: Done): Sent {
      return respond(this.address.host, typeof request === "string" ? { path: request } : request, done);
    }
    Object.assign(Pool.prototype, { send, sendInFrame: send, sendBulk: send, askOnNewConnection: send });
    this.db = this.world.client({ nodes: this.ids.map((id) => `http://${id}:1`), ...options });
    context.after(() => {
      void this.db.close();
      this.world.pass(60_000);
      Object.defineProperties(Pool.prototype, REAL_POOL);
    });
  }

  /** Begins a call every `gapMs`. Returns how many were slow, and when those began that have failed. */
  async run(call: Call, count: number, gapMs = QUIET_GAP_MS): Promise<{ slow: number; failedAtMs: number[] }> {
    const { world } = this;
    const result = { slow: 0, failedAtMs: [] as number[] };
    let open = count;
    const begin = async (index: number) => {
      if (index + 1 < count) world.after(gapMs, () => begin(index + 1));
      const beganMs = world.nowMs();
      await call(this.db, `k${this.calls++}`).catch(() => result.failedAtMs.push(index * gapMs));
      if (world.nowMs() - beganMs > SLOW_MS) result.slow++;
      open--;
    };

    this.asked = [];
    world.after(gapMs, () => begin(0));
    for (const deadline = new Deadline(); open > 0; deadline.check()) {
      world.passToNextTimer();
      // A transaction waits a turn before it commits.
      await nextTurn().then(nextTurn);
    }
    return result;
  }

  async warmUp(call: Call): Promise<this> {
    assert.deepEqual((await this.run(call, 30)).failedAtMs, []);
    return this;
  }

  shareOf(id: string): number {
    return this.asked.filter(({ node }) => node === id).length / this.asked.length;
  }

  private respond(node: string, request: Partial<HttpRequest>, done: Done): Sent {
    const { method = "GET", path = "", body } = request;
    const hasItems = path === "/v1/batch" || path === "/v1/transaction";
    const { reads = [], writes = [] } = hasItems ? JSON.parse(Buffer.from(body ?? []).toString()) : {};
    const asked = { node, path, isWrite: hasItems ? writes.length > 0 : method !== "GET" };
    const results = [...reads.map(() => ({ status: 404 })), ...writes.map(() => ({ status: 204 }))];
    const facts = this.factsAt(path);
    if (facts === undefined) this.asked.push(asked);

    const json = facts ?? {
      value: 1,
      keys: [],
      entries: [],
      cells: [],
      items: [],
      count: 0,
      results,
      padding: this.padding,
    };
    const headers = { "murmur-context": "AQ", "content-type": "application/json", ...this.headers };
    const distanceMs = this.layout[this.ids.indexOf(node)] === "w" ? FAR_MS : 0;
    const onArrived = () => done(ordinaryResponse(200, headers, Buffer.from(JSON.stringify(json))));
    const carried = facts === undefined ? this.carry(asked, request, onArrived, done) : undefined;
    if (carried !== undefined) return carried;
    const cancel = this.world.after(USUAL_MS + distanceMs + (facts ? 0 : this.delayOf(asked)), onArrived);
    const destroy = () => {
      cancel();
      return true;
    };
    return { wasSent: true, isFramed: true, destroy, unref() {} };
  }

  private factsAt(path: string): object | undefined {
    const { ids } = this;
    const layout = { version: 1, digest: "1" };
    if (path.startsWith("/health")) return { ready: true, serving: true };
    if (path.startsWith("/v1/ring")) {
      const owners = Array.from({ length: PARTITIONS }, (_, at) =>
        [0, 1, 2].map((step) => ids[(at + step) % ids.length]),
      );
      return { partitions: PARTITIONS, layout, placements: [{ replication: 3, owners }] };
    }
    if (!path.startsWith("/v1/cluster")) return undefined;
    const nodes = ids.map((node, index) => ({ node, host: node, http: 1, datacenter: this.layout[index] }));
    const buckets = [{ bucket: "hits", type: "counter", placement: 0 }];
    return {
      layout,
      nodes,
      buckets,
      defaults: { type: "register", placement: 0 },
      clockMs: this.world.wallMs(),
    };
  }
}
