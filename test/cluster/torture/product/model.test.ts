/** The model accepts what the guarantees allow, and nothing else. */
import assert from "node:assert/strict";
import { beforeEach, test } from "node:test";
import { errorOf } from "./doors.js";
import { entriesOf, lifeOf } from "./entries.js";
import { type Level, reachOf } from "./levels.js";
import { type Effect, Model, NEVER, type Terms, WHOLE_BUCKET } from "./model.js";

const HOUR_MS = 3_600_000;
const SLACK_MS = 100;
let timeMs: number;
let model: Model;
const now = () => ++timeMs;

beforeEach(() => {
  timeMs = 0;
  model = new Model(SLACK_MS, now);
  model.beginTtl(NEVER);
});

const put = (value: number, ttlMs?: number): Effect => ({ scope: "r1/", value, ttlMs });
const DROP: Effect = { scope: WHOLE_BUCKET };
const acknowledge = (effect: Effect, terms?: Terms) => model.write([effect], async () => {}, terms);
const fail = (effect: Effect, mayHaveApplied: boolean) =>
  assert.rejects(model.write([effect], () => Promise.reject(errorOf({ mayHaveApplied }))));

function allows(value: number | undefined, expiresAtMs?: number, terms?: Terms): boolean {
  const found = new Map(value === undefined ? [] : [["r1/", { value, expiresAtMs }]]);
  return model.faultOf(found, { ...terms, beganMs: now(), endedMs: now() }, WHOLE_BUCKET) === undefined;
}

const allowed = (terms?: Terms) => [undefined, 1, 2, 3].filter((value) => allows(value, undefined, terms));
const onRead = (value: number, terms?: Terms) =>
  model.onRead(new Map([["r1/", { value }]]), { ...terms, beganMs: now(), endedMs: now() });
const ONE: Terms = { strength: "ONE" };
const ALL: Terms = { strength: "ALL" };

test("an acknowledged write replaces earlier ones, a refused one nothing, and an unknown one may come at any time", async () => {
  assert.deepEqual(allowed(), [undefined]);
  await acknowledge(put(1));
  await fail(put(2), false);
  assert.deepEqual(allowed(), [1]);
  await fail(put(2), true);
  await acknowledge(put(3));
  assert.deepEqual(allowed(), [2, 3]);
});

test("a drop takes the writes before it, may take those beside it, and leaves later ones", async () => {
  await acknowledge(put(1));
  await model.write([DROP], () => acknowledge(put(2)));
  assert.deepEqual(allowed(), [undefined, 2]);
  await acknowledge(put(3));
  assert.deepEqual(allowed(), [3]);
});

test("a value has its own ttl, or one that its bucket had while it was written", async () => {
  await acknowledge(put(1));
  const endEarlierTtl = model.beginTtl(HOUR_MS);
  assert.deepEqual([allows(1, NEVER), allows(1, HOUR_MS)], [true, false]);
  await acknowledge(put(2));
  assert.deepEqual([allows(2, NEVER), allows(2, HOUR_MS)], [true, true]);
  endEarlierTtl();
  await acknowledge(put(3));
  assert.deepEqual([allows(3, NEVER), allows(3, HOUR_MS), allows(3, 2 * HOUR_MS)], [false, true, false]);
  await acknowledge(put(1, 1000));
  assert.deepEqual(allowed(), [1]);
  timeMs += 1000 + SLACK_MS;
  assert.deepEqual(allowed(), [undefined]);
});

test("a set lives as long as its changes since its last delete say, and no longer", async () => {
  const add = (element: string, ttlMs?: number) =>
    acknowledge({ scope: `s0/${element}/`, value: 1, ...lifeOf("s0", ttlMs) });
  const livesOf = (...value: string[]) =>
    [1, 5, 30, NEVER].filter((hours) => {
      const found = entriesOf([{ key: "s0", value, expiresAtMs: timeMs + hours * HOUR_MS }]);
      return model.faultOf(found, { beganMs: now(), endedMs: now() }, "s0/") === undefined;
    });
  await add("a", 5 * HOUR_MS);
  await add("b", HOUR_MS);
  assert.deepEqual(livesOf("a", "b"), [5]);
  await add("c");
  assert.deepEqual(livesOf("a", "b", "c"), [5]);

  await acknowledge({ scope: "s0/" });
  await add("a", HOUR_MS);
  assert.deepEqual(livesOf("a"), [1]);
  model.beginTtl(30 * HOUR_MS)();
  await add("b");
  assert.deepEqual(livesOf("a", "b"), [30]);

  model.beginTtl(NEVER)();
  await acknowledge({ scope: "s0/" });
  await add("a");
  assert.ok(livesOf("a").includes(NEVER));
});

test("a backup has the writes before it, may have those beside it, and lacks later ones", async () => {
  await acknowledge(put(1));
  const beganMs = now();
  await acknowledge(put(2));
  const backup = { beganMs, endedMs: now() };
  await acknowledge(put(3));
  model.rewind(backup);
  assert.deepEqual(allowed(), [1, 2]);
  model.settle(new Map([["r1/", { value: 1, expiresAtMs: NEVER }]]), { beganMs: now(), endedMs: now() });
  assert.deepEqual(allowed(), [1]);
});

test("a counter shows an increment that is lost, and one that has counted twice", async () => {
  for (const bit of [0, 1]) await acknowledge({ scope: `c0/${bit}/`, value: 1, ttlMs: "any" });
  const isAllowed = (value: number) =>
    model.faultOf(entriesOf([{ key: "c0", value }]), { beganMs: now(), endedMs: now() }, "c0/") === undefined;
  assert.deepEqual([1, 2, 3, 4, 5].filter(isAllowed), [3]);
});

test("a read must meet the writes whose levels overlap with its own, and those that a majority has read", async () => {
  await acknowledge(put(1), ALL);
  await acknowledge(put(2));
  assert.deepEqual([allowed(ONE), allowed()], [[1, 2], [2]]);
  await acknowledge(DROP, { isDrop: true });
  await acknowledge(put(3), ONE);
  assert.deepEqual([allowed(), allowed(ALL)], [[undefined, 3], [3]]);
  onRead(3, ONE);
  assert.deepEqual(allowed(), [undefined, 3]);
  onRead(3);
  assert.deepEqual(allowed(), [3]);
});

test("a session must meet its writes, and its reads if it remembers them", async () => {
  const full: Terms = { ...ONE, session: { id: 1, remember: "all" } };
  const slim: Terms = { ...ONE, session: { id: 2, remember: "writes" } };
  await acknowledge(put(1), { ...slim, strength: "QUORUM" });
  await acknowledge(put(2));
  for (const terms of [full, slim]) onRead(2, terms);
  assert.deepEqual([allowed(full), allowed(slim), allowed(ONE)], [[2], [1, 2], [undefined, 1, 2]]);
  await acknowledge(put(3), full);
  assert.deepEqual(allowed(full), [3]);
});

test("a risk excuses only requests at ONE, and no write that begins after it", async () => {
  await acknowledge(put(1), ALL);
  model.beginRisk("loss")();
  assert.deepEqual([allowed(ONE), allowed()], [[undefined, 1], [1]]);
  await acknowledge(put(2), ALL);
  assert.deepEqual(allowed(ONE), [2]);
});

const SPAN = { replicas: { eu: 3, us: 1 }, isAgreed: false };
const at = (datacenter: string | undefined, level?: Level) => reachOf(level, SPAN, datacenter);

test("a datacenter reads its own local writes, and those of another once it has seen them", async () => {
  await acknowledge(put(1), at("us", "EACH_QUORUM"));
  await acknowledge(put(2), at("eu"));
  assert.deepEqual([allowed(at("eu")), allowed(at("us", "EACH_QUORUM"))], [[2], [2]]);
  for (const terms of [at("us"), at(undefined), at("eu", "QUORUM")]) assert.deepEqual(allowed(terms), [1, 2]);
  onRead(2, at("us"));
  assert.deepEqual([allowed(at("us")), allowed(at(undefined))], [[2], [1, 2]]);
});

test("a session takes its local writes along to another datacenter", async () => {
  const session = { id: 1, remember: "writes" } as const;
  await acknowledge(put(1), { ...at("eu"), session });
  assert.deepEqual(allowed({ ...at("us"), session }), [1]);
});

test("an agreed bucket is not served by one of its datacenters", async () => {
  const agreedAt = (datacenter: string) => reachOf("LOCAL_QUORUM", { ...SPAN, isAgreed: true }, datacenter);
  await acknowledge(put(1), agreedAt("eu"));
  assert.deepEqual(allowed(agreedAt("us")), [1]);
});

test("a lost disk excuses only a datacenter with one replica, and a drop only the local requests beside it", async () => {
  await acknowledge(put(1), at("eu", "EACH_QUORUM"));
  model.beginRisk("drop")();
  assert.deepEqual([allowed(at("eu")), allowed(at("us"))], [[1], [1]]);
  model.beginRisk("loss")();
  assert.deepEqual([allowed(at("eu")), allowed(at("us"))], [[1], [undefined, 1]]);

  const end = model.beginRisk("drop");
  await acknowledge(DROP, { isDrop: true });
  assert.deepEqual([allowed(at("eu")), allowed()], [[undefined, 1], [undefined]]);
  end();
  assert.deepEqual(allowed(at("eu")), [undefined]);
});
