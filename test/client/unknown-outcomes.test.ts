/** Retries of writes that count once: the error says whether any of the attempts may have been applied, not only the last. */
import assert from "node:assert/strict";
import type { ServerResponse } from "node:http";
import { afterEach, beforeEach, test } from "node:test";
import type { MurmurClient, MurmurError } from "../../src/client/client.js";
import { eventually } from "../eventually.js";
import { type Asked, CONTEXT, FakeCluster, problem, reply } from "./fake-cluster.js";
import { OVER_HTTP } from "./frame-gateway.js";
import { LONGEST_WAITS, SimWorld } from "./sim-world.js";

let cluster: FakeCluster;
let world: SimWorld;
let db: MurmurClient;
/** The reactions of the node to the first write, the second, and so on. The last one is for all further writes. */
let deeds: FakeCluster["nodes"][number]["instead"][];
let written: Asked[];

beforeEach(async () => {
  written = [];
  cluster = await FakeCluster.start(1);
  for (const node of cluster.nodes) {
    node.instead = (asked, response) => {
      if (asked.method === "GET") return asked.path.endsWith("/silent");
      written.push(asked);
      const deed = deeds.length > 1 ? deeds.shift() : deeds[0];
      return deed?.(asked, response) ?? false;
    };
  }
  world = new SimWorld();
  db = world.client({ nodes: cluster.urls, limits: { attemptsMax: 3, unavailableRestMs: 0 } });
});
afterEach(async () => {
  await db.close();
  await cluster.stop();
});

const breaks: (typeof deeds)[number] = (_asked, response) => response.destroy() !== undefined;
const refuses: (typeof deeds)[number] = (_asked, response) => problem(response, 503, "unavailable");
const named = { idempotencyKey: "once" };
const item = { bucket: "b", key: "k", op: { add: 1 }, ...named };

test("if a retry is refused, the first attempt may still have been applied", OVER_HTTP, async () => {
  const users = db.bucket("b");
  const calls: (() => Promise<unknown>)[] = [
    () => users.put("k", 1, named),
    () => users.put("k", 1, { stamp: 1_700_000_000_000_000 }),
    () => users.delete("k", named),
    () => users.add("k", 1, named),
    () => db.batch({ writes: [item] }),
  ];
  for (const call of calls) {
    deeds = [breaks, refuses];
    await assert.rejects(call(), { name: "UnavailableError", mayHaveApplied: true });
    deeds = [refuses];
    await assert.rejects(call(), { name: "UnavailableError", mayHaveApplied: false });
  }
  deeds = [breaks, (_asked, response) => problem(response, 422, "idempotency-mismatch")];
  await assert.rejects(users.put("k", 1, named), { name: "BadRequestError", mayHaveApplied: true });
  deeds = [breaks, refuses];
  const [told] = await users.addMany([["k", 1]], named);
  assert.ok(told?.ok === false && told.error.mayHaveApplied);
});

test("a put or delete of a register is repeated, and all attempts have one timestamp", OVER_HTTP, async () => {
  // An hour ahead of this machine: the client dates its writes by the cluster's clock.
  cluster.clockMs = Date.now() + 3_600_000;
  const users = db.bucket("b");
  await users.get("k");
  await eventually(() => cluster.lookedAt >= 2);
  await users.get("k");
  for (const call of [() => users.put("k", 1), () => users.delete("k")]) {
    written = [];
    deeds = [breaks, breaks, () => false];
    await call();
    const [first, ...repeated] = written;
    const began = first?.headers["murmur-began"];
    const aheadMs = Number(began) / 1000 - Date.now();
    assert.ok(aheadMs > 3_500_000 && aheadMs < 3_700_000, `${aheadMs}`);
    assert.equal(first?.query.get("repeated"), null);
    assert.match(String(first?.query.get("actor")), /^[\da-f]{12}$/);
    assert.equal(repeated.length, 2);
    for (const { query, headers } of repeated) {
      assert.match(String(query.get("repeated")), /^\d+ms$/);
      assert.equal(headers["murmur-began"], began);
      assert.equal(query.get("actor"), first?.query.get("actor"));
    }
  }
  // A node refuses the second attempt. The error of the first is what its caller needs.
  deeds = [breaks, (_asked, response) => problem(response, 400, "bad-request")];
  await assert.rejects(users.put("k", 1), { name: "ConnectionError", mayHaveApplied: true });
});

test(
  "a put that a slow node and a second one both refuse as bad rejects with that refusal",
  OVER_HTTP,
  async (context) => {
    const two = await FakeCluster.start(2);
    two.clockMs = Date.now();
    const client = world.client({ nodes: two.urls, limits: { attemptsMax: 2 } });
    context.after(() => client.close().then(() => two.stop()));
    await client.bucket("b").get("k");
    await eventually(() => two.lookedAt >= 2);
    await client.bucket("b").get("k");
    const held: ServerResponse[] = [];
    for (const node of two.nodes) node.instead = (_asked, response) => held.push(response) > 0;
    const refused = assert.rejects(client.bucket("b").put("k", 1), { name: "BadRequestError", mayHaveApplied: false });
    await eventually(() => held.length === 1);
    world.pass(1000);
    await eventually(() => held.length === 2);
    for (const response of held) problem(response, 400, "bad-request");
    await refused;
  },
);

test("a batch is repeated if each of its writes has an idempotency key or a stamp", async () => {
  const stamp = 1_700_000_000_000_000;
  const stamped = { bucket: "b", key: "s", value: 1, stamp } as const;
  const deleted = { bucket: "b", key: "d", delete: true, stamp } as const;
  const plain = { bucket: "b", key: "p", value: 1 } as const;
  const done: (typeof deeds)[number] = (_asked, response) =>
    reply(response, 200, { results: Array(3).fill({ status: 204, context: CONTEXT }) });
  deeds = [breaks, done];
  const { writes } = await db.batch({ writes: [item, stamped, deleted] });
  assert.ok(writes.every(({ ok }) => ok));
  assert.deepEqual(
    String(written[0]?.body).match(/"writes":.*]/)?.[0],
    String(written[1]?.body).match(/"writes":.*]/)?.[0],
  );
  deeds = [breaks, done];
  await assert.rejects(db.batch({ writes: [item, plain, deleted] }), { name: "ConnectionError", mayHaveApplied: true });
  assert.equal(written.length, 3);
});

test("if an item of a batch is refused at a retry, the first attempt may still have been applied", async () => {
  const refusal = { status: 503, code: "unavailable", detail: "as told", mayHaveApplied: false };
  const results = [{ status: 404, context: CONTEXT }, refusal, refusal];
  const answers: (typeof deeds)[number] = (_asked, response) => reply(response, 200, { results });
  const question = {
    reads: [
      { bucket: "b", key: "r" },
      { bucket: "b", key: "s" },
    ],
    writes: [item],
  };
  for (const isUnknown of [true, false]) {
    deeds = isUnknown ? [breaks, answers] : [answers];
    const { reads, writes } = await db.batch(question);
    const errors = [...reads, ...writes].flatMap((each): MurmurError[] => (each.ok ? [] : [each.error]));
    assert.deepEqual(
      errors.map(({ mayHaveApplied }) => mayHaveApplied),
      [false, isUnknown],
    );
  }
});

test("if the deadline comes before the retry was sent, the error is about the first attempt", OVER_HTTP, async () => {
  await db.close();
  db = world.client({ nodes: cluster.urls, limits: { socketsMax: 1 } });
  deeds = [(_asked, response) => held.push(response) > 0];
  const held: { destroy(): unknown }[] = [];
  const put = db.bucket("b").put("k", 1, { ...named, timeoutMs: 100 });
  await eventually(() => held.length === 1);
  const silent = assert.rejects(db.bucket("b").get("silent"), { name: "ClosedError" });
  held[0]?.destroy();
  await eventually(() => db.stats().retries === 1);
  await assert.rejects(world.passing(100, put), { name: "TimeoutError", mayHaveApplied: true });
  assert.equal(written.length, 1);
  await db.close();
  await silent;
});

test("if the client is closed between two attempts, the error is about the first one", async () => {
  await db.close();
  const longestMs = 400;
  world = new SimWorld(LONGEST_WAITS);
  const limits = { backoffMs: longestMs, backoffMsMax: longestMs };
  for (const [deed, mayHaveApplied] of [
    [breaks, true],
    [refuses, false],
  ] as const) {
    db = world.client({ nodes: cluster.urls, limits });
    deeds = [deed];
    const closed = assert.rejects(db.bucket("b").put("k", 1, named), { name: "ClosedError", mayHaveApplied });
    await eventually(() => world.timers.includes(longestMs));
    await db.close();
    await closed;
  }
});

test("a batch of puts and deletes of registers is repeated, and says how long after its first attempt", async () => {
  cluster.clockMs = Date.now();
  await db.bucket("b").get("k");
  await eventually(() => cluster.lookedAt >= 2);
  await db.bucket("b").get("k");
  const writes = [{ bucket: "b", key: "p", value: 1 }, { bucket: "b", key: "d", delete: true }, item] as const;
  const done: (typeof deeds)[number] = (_asked, response) =>
    reply(response, 200, { results: Array(3).fill({ status: 204, context: CONTEXT }) });
  deeds = [breaks, done];
  const results = await db.batch({ writes });
  assert.ok(results.writes.every(({ ok }) => ok));
  const [first, second] = written.map(({ body }) => JSON.parse(String(body)));
  assert.equal(first.repeated, undefined);
  assert.match(second.repeated, /^\d+ms$/);
  assert.ok(written.every(({ headers }) => headers["murmur-began"] === written[0]?.headers["murmur-began"]));
  deeds = [breaks, done];
  const counted = { bucket: "b", key: "k", op: { add: 1 } };
  await assert.rejects(db.batch({ writes: [...writes, counted] }), { name: "ConnectionError", mayHaveApplied: true });
});

test("a refusal for a version is certain only while the idempotency key is remembered", OVER_HTTP, async () => {
  for (const [ageMs, code, mayHaveApplied] of [
    [1000, "precondition-failed", false],
    [31_000, "timeout", true],
  ] as const) {
    const refusesLate: (typeof deeds)[number] = (_asked, response) => {
      world.pass(ageMs);
      return problem(response, 412, "precondition-failed");
    };
    deeds = [breaks, refusesLate];
    const put = db.bucket("b").put("k", 1, { ...named, version: CONTEXT, timeoutMs: 600_000 });
    await assert.rejects(put, { code, mayHaveApplied });
  }
});
