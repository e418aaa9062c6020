/** Calls that nodes refuse as `overloaded`: they are served while their time lasts, and cost the nodes little. */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";
import type { MurmurClientOptions, MurmurError } from "../../src/client/client.js";
import { type HttpOutcome, type HttpRequest, ordinaryResponse } from "../../src/client/connection/messages.js";
import { CLIENT_LIMITS } from "../../src/client/limits.js";
import { type Asked, type Call, Scene } from "./simulated-nodes.js";

const WORK_MS = 10;
const MINUTE_MS = 60_000;
const OVERLOADED = { status: 503, code: "overloaded", detail: "busy", mayHaveApplied: false };

const response = (status: number, json: object, headers = {}) =>
  ordinaryResponse(status, headers, Buffer.from(JSON.stringify(json)));
const refusal = (facts = {}) => response(503, { ...OVERLOADED, ...facts }, { "retry-after": "1" });

interface Seen extends Asked {
  readonly atMs: number;
  readonly headers: readonly string[];
  readonly body: { reads?: { key: string }[]; writes?: { key: string }[]; firstAttempt?: boolean };
}

/** Three nodes, each of which works on `room` requests at a time, and refuses the others. */
class BusyNodes {
  readonly scene: Scene;
  room = Number.POSITIVE_INFINITY;
  workMs = WORK_MS;
  seen: Seen[] = [];
  /** Responds in place of a node, unless it returns undefined. */
  instead: (seen: Seen) => HttpOutcome | "silence" | undefined = () => undefined;
  private readonly working = new Map<string, number>();

  private constructor(context: TestContext, options: Partial<MurmurClientOptions>) {
    const limits = { backoffMs: CLIENT_LIMITS.backoffMs, ...options.limits };
    this.scene = new Scene(context, "eee", { timeoutMs: MINUTE_MS, ...options, limits });
    this.scene.carry = (asked, request, serve, done) => {
      const cancel = this.respond(asked, request, serve, done);
      const destroy = () => {
        cancel();
        return true;
      };
      return { wasSent: true, isFramed: true, destroy, unref() {} };
    };
  }

  static async start(context: TestContext, options: Partial<MurmurClientOptions> = {}): Promise<BusyNodes> {
    const nodes = new BusyNodes(context, options);
    await nodes.scene.run((db) => db.bucket("b").put("warm", 1), 2);
    nodes.seen = [];
    return nodes;
  }

  /** Begins calls. The list gets "ok" or the code of the error as each one ends. */
  begin(count: number, call: Call): string[] {
    const ends: string[] = [];
    for (let index = 0; index < count; index++) {
      call(this.scene.db, `k${index}`).then(
        () => ends.push("ok"),
        ({ code, mayHaveApplied }: MurmurError) => ends.push(mayHaveApplied ? `${code}, unknown` : code),
      );
    }
    return ends;
  }

  async pass(forMs: number, stepMs = forMs / 100): Promise<void> {
    for (let passedMs = 0; passedMs < forMs; passedMs += stepMs) {
      await nextTurn();
      this.scene.world.pass(stepMs);
    }
    await nextTurn().then(nextTurn);
  }

  private respond(asked: Asked, request: Partial<HttpRequest>, serve: () => void, done: (how: HttpOutcome) => void) {
    const { world } = this.scene;
    const body = request.method === "POST" ? JSON.parse(Buffer.from(request.body ?? []).toString()) : {};
    const seen = { ...asked, atMs: world.nowMs(), headers: request.headers ?? [], body };
    this.seen.push(seen);
    const count = (change: number) => this.working.set(asked.node, (this.working.get(asked.node) ?? 0) + change);
    const outcome = this.instead(seen) ?? ((this.working.get(asked.node) ?? 0) < this.room ? undefined : refusal());
    if (outcome === "silence") return () => {};
    if (outcome !== undefined) return world.afterIdle(1, () => done(outcome));

    count(1);
    world.afterIdle(this.workMs, () => count(-1));
    return world.afterIdle(this.workMs, serve);
  }
}

const range: Call = (db, key) => db.bucket("b").range(key, { limit: 20 });
const put: Call = (db, key) => db.bucket("b").put(key, 1);
const writesOf = (...keys: string[]) => keys.map((key) => ({ bucket: "hits", key, op: { add: 1 } }));
const largeBatch: Call = (db) => db.batch({ writes: writesOf(...Array.from({ length: 101 }, String)) });
const all = (count: number, end: string) => Array(count).fill(end);
const headerOf = ({ headers }: Seen, name: string) => headers[headers.indexOf(name) + 1];

const CALLS: Record<string, Call> = {
  range,
  put,
  get: (db, key) => db.bucket("b").get(key),
  add: (db, key) => db.bucket("hits").add(key, 1),
  keys: (db) => db.bucket("b").keys({ limit: 1000 }),
  getMany: (db, key) => db.bucket("hits").getMany([key, "other"]),
  batch: (db, key) => db.batch({ writes: writesOf(key) }),
  transact: (db, key) => db.transact({ writes: [{ bucket: "b", key, value: 1 }] }),
};

for (const [name, call] of Object.entries(CALLS)) {
  test(`a burst of ${name} is served as fast as the nodes can, with few refusals`, async (context) => {
    const nodes = await BusyNodes.start(context);
    nodes.room = 4;
    const ends = nodes.begin(300, call);
    // The nodes need 250 ms. The window of transactions shrinks after refusals.
    await nodes.pass(name === "transact" ? 3000 : 1000, WORK_MS);
    assert.deepEqual(ends, all(300, "ok"));
    // Each call has a first attempt, and each result pays for one and a half more.
    assert.ok(nodes.seen.length <= 2.5 * 300 + CLIENT_LIMITS.retryTokensMax + 20, `${nodes.seen.length} requests`);
  });
}

test("in a lasting overload, all waiting calls together send a few probes a second", async (context) => {
  const nodes = await BusyNodes.start(context);
  nodes.room = 0;
  const ends = nodes.begin(1000, range);
  await nodes.pass(58_000);
  assert.deepEqual(ends, []);
  const probes = nodes.seen.length - 1000 - CLIENT_LIMITS.retryTokensMax;
  assert.ok(probes >= 58 && probes <= 4 * 58, `${probes} probes`);

  await nodes.pass(1500);
  assert.deepEqual(ends, all(1000, "overloaded"));
  assert.deepEqual(nodes.scene.world.timers, []);
});

test("a probe finds the end of an overload, also for a call that is alone, and beside a dead node", async (context) => {
  const nodes = await BusyNodes.start(context);
  nodes.instead = ({ node }) => (node === "n1" ? { kind: "broken", wasSent: false, reason: "refused" } : undefined);
  for (const count of [1, 200]) {
    nodes.room = 0;
    const ends = nodes.begin(count, put);
    await nodes.pass(30_000);
    nodes.room = 10;
    await nodes.pass(2500);
    assert.deepEqual(ends, all(count, "ok"));
  }
});

test("the results of gets bring no refused batches back, and a small call does not wait for those", async (context) => {
  const nodes = await BusyNodes.start(context);
  let refusesPuts = true;
  nodes.instead = ({ isWrite, path }) => (path === "/v1/batch" || (isWrite && refusesPuts) ? refusal() : undefined);
  nodes.begin(100, largeBatch);
  await nodes.pass(100);
  const ends = nodes.begin(1, put);
  await nodes.pass(100);

  refusesPuts = false;
  nodes.seen = [];
  nodes.begin(100, CALLS.get as Call);
  await nodes.pass(50);
  assert.deepEqual(ends, ["ok"]);
  assert.ok(nodes.seen.filter(({ path }) => path === "/v1/batch").length <= 1);
});

test("a large batch tries one node while others wait already, and no call is resent in its last moments", async (context) => {
  const nodes = await BusyNodes.start(context, { timeoutMs: 2000 });
  nodes.instead = () => refusal();
  nodes.begin(1, largeBatch);
  nodes.begin(1, largeBatch);
  await nodes.pass(400);
  nodes.seen = [];
  nodes.begin(3, largeBatch);
  await nodes.pass(200);
  assert.ok(nodes.seen.length <= 4, `${nodes.seen.length} requests for three calls and a probe`);
  await nodes.pass(5000);

  nodes.seen = [];
  nodes.instead = () => {
    nodes.scene.world.pass(450);
    return refusal();
  };
  const ends = nodes.begin(1, (db, key) => db.bucket("b").put(key, 1, { timeoutMs: 490 }));
  await nodes.pass(100);
  assert.deepEqual([ends, nodes.seen.length], [["overloaded"], 1]);
});

test("large batches that are refused together do not each try every node", async (context) => {
  const nodes = await BusyNodes.start(context, { timeoutMs: 2000 });
  nodes.instead = () => refusal();
  nodes.begin(12, largeBatch);
  await nodes.pass(200);
  assert.ok(nodes.seen.length <= 12 + 4, `${nodes.seen.length} requests for twelve calls`);
});

test("a call with little time passes the patient ones", async (context) => {
  const nodes = await BusyNodes.start(context);
  nodes.room = 1;
  const patient = nodes.begin(500, range);
  await nodes.pass(200);
  nodes.instead = ({ path }) => (path.includes("/hasty") && nodes.seen.length === 1 ? refusal() : undefined);
  nodes.seen = [];
  const hasty = nodes.begin(1, (db) => db.bucket("b").range("hasty", { limit: 20, timeoutMs: 800 }));
  await nodes.pass(800);
  assert.deepEqual(hasty, ["ok"]);
  assert.ok(patient.length < 400);
});

test("limits that ask for fewer retries hold for refused calls too", async (context) => {
  for (const [limits, requests] of [
    [{ attemptsMax: 1 }, 1],
    [{ attemptsMax: 5 }, 5],
    [{ retryTokensMax: 0 }, 1],
    [{ retryPercent: 0 }, CLIENT_LIMITS.attemptsMax],
  ] as const) {
    await context.test(JSON.stringify(limits), async (inner) => {
      const nodes = await BusyNodes.start(inner, { limits });
      nodes.room = 0;
      const ends = nodes.begin(1, put);
      await nodes.pass(10_000);
      assert.deepEqual([ends, nodes.seen.length], [["overloaded"], requests]);
    });
  }
});

test("a signal and close end the wait, and leave no timer", async (context) => {
  const nodes = await BusyNodes.start(context);
  nodes.room = 0;
  const stop = new AbortController();
  const aborted = nodes.begin(5, (db, key) => db.bucket("b").put(key, 1, { signal: stop.signal }));
  const closed = nodes.begin(100, put);
  await nodes.pass(20_000);
  stop.abort({ code: "aborted" });
  await nodes.scene.db.close();
  assert.deepEqual(nodes.scene.world.timers, []);

  nodes.seen = [];
  await nodes.pass(2000);
  assert.deepEqual([aborted, closed, nodes.seen], [all(5, "aborted"), all(100, "closed"), []]);
});

test("a write that may have been applied does not wait in a line", async (context) => {
  const nodes = await BusyNodes.start(context);
  nodes.instead = () => refusal({ mayHaveApplied: nodes.seen.length === 1 });
  for (const [call, requests] of [
    [CALLS.add as Call, 1],
    [put, CLIENT_LIMITS.attemptsMax],
  ] as const) {
    nodes.seen = [];
    const ends = nodes.begin(1, call);
    await nodes.pass(30_000);
    assert.deepEqual([ends, nodes.seen.length], [["overloaded, unknown"], requests]);
  }
});

test("a put or a commit that has waited is a first attempt, with the time of its sending", async (context) => {
  const nodes = await BusyNodes.start(context);
  for (const call of [put, CALLS.transact as Call]) {
    nodes.room = 0;
    nodes.seen = [];
    const ends = nodes.begin(1, call);
    await nodes.pass(40_000);
    nodes.room = 1;
    await nodes.pass(2000);
    assert.deepEqual(ends, ["ok"]);

    const [first, last] = [nodes.seen[0], nodes.seen.at(-1)] as [Seen, Seen];
    const laterMs = (Number(headerOf(last, "Murmur-Began")) - Number(headerOf(first, "Murmur-Began"))) / 1000;
    assert.ok(Math.abs(laterMs - (last.atMs - first.atMs)) < 20, `${laterMs} ms`);
    assert.ok(!last.path.includes("repeated") && last.body.firstAttempt !== false);
  }
});

const keysOf = ({ body: { reads = [], writes = [] } }: Seen) => [...reads, ...writes].map(({ key }) => key).join("");

/** Serves the items whose key `isServed`, and refuses the others. The context of a result is its key. */
function byItem({ body: { reads = [], writes = [] } }: Seen, isServed: (key: string) => boolean): HttpOutcome {
  const resultsOf = (items: { key: string }[], status: number) =>
    items.map(({ key }) => (isServed(key) ? { status, context: key } : OVERLOADED));
  return response(200, { results: [...resultsOf(reads, 404), ...resultsOf(writes, 204)] });
}

test("of a batch and of getMany, only the refused items are sent again", async (context) => {
  const nodes = await BusyNodes.start(context);
  const served = ["", "ac", "", "d", "b"];
  nodes.instead = (seen) => byItem(seen, (key) => served[nodes.seen.length - 1]?.includes(key) === true);
  const { db } = nodes.scene;
  const reads = ["a", "b"].map((key) => ({ bucket: "hits", key }));
  for (const call of [
    () => db.batch({ reads, writes: writesOf("c", "d") }).then((result) => [...result.reads, ...result.writes]),
    () => db.bucket("hits").getMany([..."abcd"]),
  ]) {
    nodes.seen = [];
    const results = call();
    await nodes.pass(1000);
    assert.deepEqual(nodes.seen.map(keysOf), ["abcd", "abcd", "bd", "bd", "b"]);
    assert.deepEqual(
      (await results).map((each) => "context" in each && each.context),
      [..."abcd"],
    );
  }
});

test("items that are refused to the end keep their error, and the others their result", async (context) => {
  const nodes = await BusyNodes.start(context, { timeoutMs: 5000 });
  const unknown = { ...OVERLOADED, mayHaveApplied: true };
  for (const [respond, expected, again] of [
    [(seen: Seen) => byItem(seen, () => false), ["overloaded false", "overloaded false"], ["ab"]],
    [(seen: Seen) => byItem(seen, (key) => key === "a"), ["ok", "overloaded false"], ["b"]],
    [() => response(200, { results: [{ status: 204 }, unknown] }), ["ok", "overloaded true"], []],
    [
      (seen: Seen) => (keysOf(seen) === "ab" ? byItem(seen, (key) => key === "a") : "silence"),
      ["ok", "timeout true"],
      ["b"],
    ],
  ] as const) {
    nodes.seen = [];
    nodes.instead = respond;
    const result = nodes.scene.db.batch({ writes: writesOf("a", "b") });
    await nodes.pass(5100);
    const { writes } = await result;
    assert.deepEqual(
      writes.map((each) => (each.ok ? "ok" : `${each.error.code} ${each.error.mayHaveApplied}`)),
      expected,
    );
    assert.deepEqual([...new Set(nodes.seen.slice(1).map(keysOf))], again);
  }
});

test("a large request gets no copy while others take as long, but one that is lost does", async (context) => {
  const nodes = await BusyNodes.start(context, { timeoutMs: 4000 });
  nodes.workMs = 1200;
  const sendSome = async (count: number) => {
    for (let index = 0; index < count; index++) {
      nodes.begin(3, CALLS.keys as Call);
      await nodes.pass(300, 20);
    }
  };
  await sendSome(10);
  nodes.seen = [];
  await sendSome(10);
  assert.equal(nodes.seen.length, 30);

  nodes.instead = () => "silence";
  const ends = nodes.begin(1, CALLS.keys as Call);
  await nodes.pass(20, 20);
  nodes.instead = () => undefined;
  nodes.workMs = 600;
  await sendSome(13);
  assert.deepEqual(ends, ["ok"]);
});

test("large requests that wait at their nodes get copies only from the budget of retries", async (context) => {
  const nodes = await BusyNodes.start(context);
  nodes.instead = () => "silence";
  nodes.begin(200, CALLS.keys as Call);
  await nodes.pass(MINUTE_MS);
  assert.equal(nodes.seen.length, 200 + CLIENT_LIMITS.retryTokensMax);
});
