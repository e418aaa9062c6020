/**
 * The functions of the recipes and of the tutorial, taken from their pages, and called as a server calls them: twice,
 * concurrently, and with awkward input. Each case runs while a node hangs, and again while one is killed.
 */

import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { pathToFileURL } from "node:url";
import { parse } from "yaml";
import { type Cell, type MurmurClient, MurmurError } from "../src/client/client.js";
import { isTransient } from "../src/client/requests/retry.js";
import type { TestCluster } from "../src/testing/start-cluster.js";
import { murmur } from "./cli/harness.js";
import { eventually } from "./eventually.js";
import { pageText } from "./pages.js";
import { DETECTS_FAILURES_SLOWLY } from "./patience.js";
import { startCluster } from "./patient-cluster.js";

const RECIPES = pageText("docs/data-modelling.md");
const TUTORIAL = pageText("docs/tutorial.md");
const FILE = /^<!-- (?:file|program): (\S+) -->\n```\w*\n(.*?)^```$/gms;
const CODE = new Map([...`${RECIPES}\n${TUTORIAL}`.matchAll(FILE)].map(([, name = "", code = ""]) => [name, code]));

const NAMES = ["ada", "a/b", "a%2Fb", "__proto__", "Zoë 🎲", "..", " ?#&\n"];
const ATTEMPTS_MAX = 3;
const MINUTE_MS = 60_000;
/** A key rejects new idempotency keys when it has twice as many, which a test can reach. */
const KEPT_IDS_MAX = 100;

/** The code of a page has no types. */
type Functions = Awaited<ReturnType<typeof load>>;

/** Inside the package, so that `murmurdb/…` is this checkout. */
const folder = mkdtempSync(join(import.meta.dirname, "recipes-"));
const programs = new Map<string, Functions>();
let cluster: TestCluster;
let db: MurmurClient;

/**
 * Imports a file of a page, with all its declarations, but without the demonstration that follows them. A further
 * `server` has its own client, with a timeout that a test can wait out.
 */
function load(name: string, server = "") {
  const urlOf = (_: string, number: string) => cluster.node(`n${number}`).url;
  const [declarations = ""] = (CODE.get(name) as string).split(/^(?:await |for |const .* = await )/m);
  const code = declarations
    .replace(/^(?=const |function |async function )/gm, "export ")
    .replace("timeoutMs: 10_000", server === "" ? "$&" : "timeoutMs: 3000")
    .replace("./db.mjs", `./${server}db.mjs`)
    .replace(/http:\/\/127\.0\.0\.1:810(\d)/g, urlOf);
  writeFileSync(join(folder, server + name), code);
  return import(pathToFileURL(join(folder, server + name)).href);
}

/** Repeats a call that the cluster has failed, as the page tells its readers to. */
async function retried<Result>(call: () => Promise<Result>): Promise<Result> {
  for (let attempt = 1; attempt < ATTEMPTS_MAX; attempt++) {
    try {
      return await call();
    } catch (error) {
      const isOutage = error instanceof MurmurError && (error.mayHaveApplied || (error.status ?? 500) >= 500);
      if (!isOutage) throw error;
    }
  }
  return call();
}

/** Makes the calls for all items at once, each as a double click. Then repeats each, as after a lost response. */
function hammer<Item>(items: readonly Item[], call: (item: Item) => Promise<unknown>): Promise<unknown[][]> {
  return Promise.all(
    items.map(async (item) => {
      const once = () => retried(() => call(item));
      return [...(await Promise.all([once(), once()])), await once()];
    }),
  );
}

function each<Item>(items: readonly Item[], call: (item: Item) => Promise<unknown>): Promise<unknown[]> {
  return Promise.all(items.map((item) => retried(() => call(item))));
}

function noonOfYesterday(): number {
  return new Date().setUTCHours(-12, 0, 0, 0);
}

/** The case of each file. `own` is a name that no other round uses. */
const CASES: Record<string, (functions: Functions, own: string) => Promise<void>> = {
  async "cache.mjs"({ cache }, own) {
    await hammer(NAMES, (name) => cache.put(own + name, 1, { ttl: name === "ada" ? "1h" : 100 }));
    const left = () => each(NAMES, (name) => cache.exists(own + name));
    await eventually(left, ([first, ...others]) => first === true && !others.includes(true));
  },

  async "logins.mjs"({ logins, signIn, userOf, signOut }) {
    const ids = (await each(NAMES, signIn)) as string[];
    const age = () => each(ids, (id) => logins.put(id, { user: NAMES[ids.indexOf(id)] }, { ttl: "10m" }));
    await age();
    assert.deepEqual(
      await hammer(ids, userOf),
      NAMES.map((name) => [name, name, name]),
    );
    for (const { expiresAt } of await logins.getMany(ids)) assert.ok(expiresAt - Date.now() > 20 * 60_000);

    await age();
    await Promise.all([hammer(ids, userOf), hammer(ids, signOut)]);
    const withoutLogin = [...ids, ...NAMES, undefined, "", "x".repeat(5000)];
    await each(withoutLogin.slice(ids.length), signOut);
    assert.deepEqual(new Set(await each(withoutLogin, userOf)), new Set([undefined]));
  },

  async "limiter.mjs"({ requests, allow }, own) {
    const flood = async (name: string) => {
      const outcomes = await Promise.allSettled(Array.from({ length: 8 }, () => allow(own + name, 3.5)));
      const allowed = outcomes.filter((outcome) => outcome.status === "fulfilled" && outcome.value).length;
      const unknown = outcomes.filter((outcome) => outcome.status === "rejected").length;
      assert.ok(allowed <= 3 && allowed + unknown >= 3, `${allowed} were allowed, and ${unknown} have failed`);
    };
    await Promise.all(NAMES.slice(0, 4).map(flood));
    assert.equal(await allow(own, 0), false);

    await retried(() => allow(own, 9));
    const { expiresAt } = await requests.get(own);
    assert.ok(expiresAt instanceof Date);
    assert.equal(await retried(() => allow(own, 9)), true);
    assert.deepEqual((await requests.get(own)).expiresAt, expiresAt, "a request does not prolong the window");

    await retried(() => requests.put(own, 9, { ttl: 200 }));
    await eventually(() => retried(() => allow(own, 9)), Boolean);
    assert.ok((await requests.get(own)).expiresAt > expiresAt, "the next window expires too");
  },

  async "readings.mjs"({ save, newest }, own) {
    const hours = [0, 1, 2, 3, 4, 5];
    await hammer(hours, (hour) => save(`${own}/ 🎲`, `2026-12-01T0${hour}:00+06:00`, hour / 4));
    const values: number[] = [];
    let next: string | null | undefined = null;
    for (const _ of hours) {
      const page: { values: number[]; next?: string } = await newest(`${own}/ 🎲`, "2026-11", 2, next);
      values.push(...page.values);
      next = page.next;
      if (next === undefined) break;
    }
    assert.deepEqual([values, next], [[1.25, 1, 0.75, 0.5, 0.25, 0], undefined]);
    assert.deepEqual(await newest(own, "2026-11", 2), { values: [], next: undefined });
  },

  async "queue.mjs"({ queues, newId, send, drain }, own) {
    const sent = new Map<string, string>();
    const handled = new Map<string, string>();
    let calls = 0;
    const handle = (message: string, id: string) => {
      if (++calls % 10 === 0) throw new RangeError("the consumer crashes");
      handled.set(id, message);
    };
    const pass = () =>
      retried(() => drain(own, handle)).catch((error) => assert.ok(error instanceof RangeError, error));
    const produce = async (name: string, id = newId()) => {
      await hammer([id], () => send(own, id, name));
      sent.set(id, name);
    };

    // One producer is so late that the consumer has handled later messages than its own.
    const lateIds = NAMES.map(() => newId());
    const late = eventually(() => handled.size > 0).then(() => Promise.all(lateIds.map((id) => produce("late", id))));
    const producers = NAMES.slice(0, 4).map(async (name) => {
      for (let count = 0; count < 5; count++) await produce(name);
    });
    const consumer = eventually(() => pass().then(() => sent.size === NAMES.length + 20));
    await Promise.all([late, ...producers, consumer]);
    await eventually(pass, (count) => count === 0);

    assert.deepEqual([sent.size, handled, await queues.countCells(own)], [NAMES.length + 20, sent, 0]);
  },

  async "usage.mjs"({ usage, keyOf, countEvent, usageOn, KEPT_MS }, own) {
    const noon = noonOfYesterday();
    const events = [...NAMES, "x".repeat(300)].map((id, at) => ({ id, time: noon + at * 20_000 }));
    await hammer(events, (event) => countEvent(own, event));
    assert.deepEqual(await each([own, `${own} unknown`], (it) => usageOn(it, noon)), [events.length, 0]);
    const { cells } = await usage.range(keyOf(own, noon));
    assert.deepEqual(
      cells.map(({ sort, expiresAt }: Cell) => [sort, Number(expiresAt)]),
      [0, 1, 2].map((minute) => [`12:0${minute}`, noon + minute * MINUTE_MS + KEPT_MS]),
    );

    const tooOld = noon - KEPT_MS;
    await hammer(["late"], (id) => countEvent(own, { id, time: tooOld }));
    assert.equal(await usageOn(own, tooOld), 0);
  },

  async "settings.mjs"({ settings, setTheme, mute }, own) {
    await Promise.all([hammer(NAMES, (channel) => mute(own, channel)), hammer(["dark"], (it) => setTheme(own, it))]);
    const { muted, theme } = (await settings.fields(own)).value;
    assert.deepEqual([new Set(muted), theme], [new Set(NAMES), "dark"]);
  },

  async "stock.mjs"({ stock, reserve }, own) {
    await retried(() => stock.put(own, 7));
    const results = await hammer(NAMES, (order) => reserve(own, order, 2));
    assert.deepEqual(results.map(String).sort(), [
      ...Array(NAMES.length - 3).fill("false,false,false"),
      ...Array(3).fill("true,true,true"),
    ]);
    for (const wrong of [0, -1, 0.5, "1", Number.NaN]) await assert.rejects(reserve(own, "other", wrong), RangeError);
    assert.equal((await stock.get(own)).value, 1);
    assert.equal(await reserve(`${own} unknown`, "other"), false);
  },

  async "customers.mjs"({ save, namesIn }, own) {
    const cities = [`${own}/A`, `${own}/Ö`];
    await Promise.all(cities.map((city) => hammer(NAMES, (name) => save(name, { name, city }))));
    await hammer(["ada"], (name) => save(name, { name }));
    const found = (await each(cities, namesIn)).flat();
    assert.deepEqual(found.sort(), NAMES.slice(1).sort());
    assert.deepEqual(await namesIn(own), []);
  },

  async "followers.mjs"({ followers, follow, unfollow, follows, countFollowers }, own) {
    const [follower, leaver] = [(fan: string) => follow(fan, own), (fan: string) => unfollow(fan, own)];
    await hammer(NAMES, follower);
    assert.equal(await countFollowers(own), NAMES.length);

    await Promise.all([hammer(NAMES, leaver), hammer(NAMES, follower)]);
    const following = (await each(NAMES, (fan) => follows(fan, own))).filter(Boolean).length;
    assert.deepEqual([await countFollowers(own), await followers.countCells(own)], [following, following]);

    await hammer([...NAMES, "a stranger"], leaver);
    assert.deepEqual([await countFollowers(own), await countFollowers(`${own} unknown`)], [0, 0]);
  },

  async "leaderboard.mjs"({ record, rankOf, topTen, countPlayers }, own) {
    const points = [9.8, 9.5, 9.5, 9.1, 0, -0.25, -3];
    const scores = NAMES.flatMap((player, index) =>
      [1, 0, 2].map((less) => ({ player, points: (points[index] as number) - less })),
    );
    await Promise.all([
      hammer(scores, (score) => record(own, score.player, score.points)),
      // With a plain slash between the names, this would be the key of the player a/b.
      hammer(["b"], (player) => record(`${own}/a`, player, 100)),
    ]);
    for (const wrong of ["10", Number.NaN, undefined]) await assert.rejects(record(own, "ada", wrong), RangeError);

    const ranks = await each([...NAMES, "a stranger"], (player) => rankOf(own, player));
    assert.deepEqual(ranks, [1, 2, 2, 4, 5, 6, 7, undefined]);
    assert.deepEqual(
      (await topTen(own)).map((score: { points: number }) => score.points),
      points,
    );
    assert.deepEqual(await each([own, `${own}/a`, `${own}/none`], countPlayers), [NAMES.length, 1, 0]);
  },

  async "unique.mjs"({ members, saveMember, claimAll }, own) {
    const [old, fresh, late] = ["old", "fresh", "late"].map((name) => ({ email: `${name}@${own}` }));
    const ofRound = async () => (await retried<string[]>(claimAll)).filter((id) => id.startsWith(own));
    await each(["1", "2"], (id) => members.put(own + id, old));
    const [duplicate, ...others] = await ofRound();
    assert.ok(duplicate !== undefined && others.length === 0);
    assert.equal(await retried(() => saveMember(`${own}3`, { email: `OLD@${own}` })), false);

    const saves = await hammer(NAMES.slice(0, 3), (name) => saveMember(own + name, fresh));
    assert.deepEqual(saves.map(String).sort(), ["false,false,false", "false,false,false", "true,true,true"]);

    // Old writers move both members, and leave the first address claimed and the second one unclaimed.
    await retried(() => members.put(duplicate, {}));
    await retried(() => members.put(duplicate === `${own}1` ? `${own}2` : `${own}1`, late));
    assert.deepEqual(await ofRound(), []);
    assert.deepEqual(
      [await retried(() => saveMember(duplicate, late)), await retried(() => saveMember(duplicate, old))],
      [false, true],
    );
  },

  async "tenants.mjs"({ prefixOf, isOpen, deleteTenant }, own) {
    const tenants = [`${own}-t1`, `${own}-t10`, `${own}-t1/b`];
    const [customers, settings, usage] = [db.bucket("customers"), db.bucket("settings"), db.bucket("usage")];
    await each(tenants, async (tenant) => {
      const key = `${prefixOf(tenant)}🎲`;
      await customers.put(key, {});
      await settings.editMap(key, { set: { theme: "dark" } });
      await usage.add(key, 1, { sort: "12:00" });
    });

    await hammer(tenants.slice(0, 1), deleteTenant);
    const stateOf = async (tenant: string) => {
      const key = `${prefixOf(tenant)}🎲`;
      return [
        await isOpen(tenant),
        await customers.exists(key),
        await settings.exists(key),
        (await usage.countCells(key)) > 0,
      ];
    };
    assert.deepEqual(
      await each(tenants, stateOf),
      [false, true, true].map((isKept) => Array(4).fill(isKept)),
    );
  },

  async "chat.mjs"({ createChat, newMessageId }, own) {
    const chat = createChat(db);
    const emails = [1, 2, 3].map((number) => `${own}${number}@example.org`);
    const signUps = await hammer(emails, (email) => chat.signUp(own, email));
    assert.deepEqual(signUps.map(String).sort(), ["false,false,false", "false,false,false", "true,true,true"]);
    assert.deepEqual((await each(emails, chat.namesWithEmail)).flat(), [own]);

    const rooms = ["__proto__", "a/b 🎲"];
    await hammer(rooms, (room) => chat.join(own, room));
    const posts = rooms.flatMap((room) => NAMES.map((name) => ({ name, room, id: newMessageId() })));
    await hammer(posts, ({ name, room, id }) => chat.post(name, room, own, id));
    const texts = (await chat.latest("__proto__", 100)).map(({ text }: { text: string }) => text);
    assert.equal(texts.filter((text: string) => text === own).length, NAMES.length);
    assert.deepEqual(await chat.unreadCounts(own), Object.fromEntries(rooms.map((room) => [room, NAMES.length])));

    await Promise.all([
      hammer([...rooms, "unknown"], (room) => chat.markRead(own, room)),
      hammer(NAMES, (name) => chat.post(name, "__proto__", "meanwhile")),
    ]);
    await hammer(rooms, (room) => chat.markRead(own, room));
    assert.deepEqual(await chat.unreadCounts(own), {});
  },
};

/** A shop whose requests are doubled, and a queue that delivers each event twice. */
async function sellThroughOutbox(own: string): Promise<void> {
  const { Outbox, applyOnce } = await import(new URL("../../examples/outbox.js", import.meta.url).href);
  const stock = db.bucket<{ state: number }>("stock");
  const receive = (event: object) => applyOnce(stock, `${own}/sold`, event, (sold = 0) => sold + 1);
  const outbox = new Outbox(db, (event: object) => Promise.all([receive(event), receive(event)]));
  const sell = (request: string) =>
    outbox.change(own, (requests: string[] = []) =>
      requests.includes(request) ? undefined : { state: [...requests, request], event: {} },
    );
  await hammer(NAMES, sell);
  await outbox.sweep();
  assert.equal((await stock.get(`${own}/sold`)).value?.state, NAMES.length);
}

before(async () => {
  const { buckets } = parse(CODE.get("cluster.yaml") as string);
  const ofOutbox = { orders: { writes: "agreed" }, pending: { type: "set" } };
  cluster = await startCluster(
    { nodes: 3, buckets: { ...buckets, ...ofOutbox }, limits: { keptIdsMax: KEPT_IDS_MAX } },
    DETECTS_FAILURES_SLOWLY,
  );
  for (const [, words = ""] of RECIPES.matchAll(/^npx murmur ((?:bucket|index) create .*)/gm)) {
    const { code, stderr } = await murmur([...words.split(" "), "--config", cluster.file]);
    assert.equal(code, 0, stderr);
  }
  ({ db } = await load("db.mjs"));
  for (const name of Object.keys(CASES)) programs.set(name, await load(name));
});

after(async () => {
  await db?.close();
  await cluster?.stop();
  rmSync(folder, { recursive: true });
});

function functionsOf(name: string): Functions {
  return programs.get(name) as Functions;
}

test("each recipe of the page has a case", () => {
  const names = [...RECIPES.matchAll(/<!-- program: (\S+) -->/g)].map(([, name]) => name);
  assert.deepEqual([...names, "chat.mjs"], Object.keys(CASES));
});

test("players who have a score make a better one while a node hangs, and no call fails", async (context) => {
  const { record, scores } = functionsOf("leaderboard.mjs");
  const players = Array.from({ length: 18 }, (_, index) => `player-${index}`);
  for (const player of players) await record("chess", player, 10);
  context.after(() => cluster.heal());

  await cluster.pause("n2");
  await Promise.all(players.map((player) => record("chess", player, 20)));

  for (const { value } of await scores.getMany(players.map((player) => `chess/${player}`)))
    assert.equal(value.points, 20);
});

test("events are counted once while a node is down, long after a single counter has filled up", async (context) => {
  const { usage, countEvent, usageOn } = functionsOf("usage.mjs");
  const noon = noonOfYesterday();
  const minutes = [0, 1, 2, 3, 4, 5].map((minute) =>
    Array.from({ length: KEPT_IDS_MAX }, (_, at) => ({ id: `${minute}/${at}`, time: noon + minute * MINUTE_MS + at })),
  );
  context.after(() => cluster.reset());
  await cluster.kill("n3");
  // While a node counts all replicas as up, it lets a key have spare ids.
  for (const id of ["n1", "n2"]) {
    const seenNodes = async (): Promise<{ node: string; state: string }[]> =>
      JSON.parse(await (await fetch(`${cluster.node(id).url}/v1/cluster`)).text()).nodes;
    await eventually(seenNodes, (nodes) => nodes.some(({ node, state }) => node === "n3" && state === "down"));
  }

  const inOneCell = ({ id }: { id: string }) => usage.add("outage", 1, { sort: "day", idempotencyKey: id });
  await assert.rejects(
    async () => {
      for (const events of minutes) await each(events, inOneCell);
    },
    { code: "too-many-ids" },
  );

  for (const events of [...minutes, ...minutes]) await each(events, (event) => countEvent("outage", event));
  assert.equal(await usageOn("outage", noon), minutes.flat().length);
});

test("three servers compete for new keys as a node begins to hang, and no call is refused", async (context) => {
  const { applyOnce } = await import(new URL("../../examples/outbox.js", import.meta.url).href);
  const servers: Functions[] = [];
  for (const server of ["a-", "b-", "c-"]) {
    const files = ["db.mjs", "limiter.mjs", "followers.mjs", "stock.mjs"];
    const functions: Functions = {};
    for (const file of files) Object.assign(functions, await load(file, server));
    context.after(() => functions.db.close());
    servers.push(functions);
  }
  // These nodes take seconds to notice the hang, and on a busy machine that may use up the time of a call.
  const unlessOutage = (error: MurmurError) => (isTransient(error) ? undefined : Promise.reject(error));
  const atAll = (call: (server: Functions) => Promise<unknown>) =>
    Promise.all(servers.map((server) => call(server).catch(unlessOutage)));
  const compete = async (key: string) => {
    const [allowed] = await Promise.all([
      atAll(({ allow }) => allow(key, 1)),
      atAll(({ stock }) => applyOnce(stock, key, { id: "event" }, () => 1)),
      atAll(({ follow }) => follow("fan", key)),
    ]);
    const countOf = (result: boolean) => allowed.filter((each) => each === result).length;
    assert.ok(countOf(true) <= 1 && countOf(false) <= 2, String(allowed));
  };
  const round = (name: string) => Promise.all(Array.from({ length: 12 }, (_, index) => compete(`${name} ${index}`)));
  await round("before the hang");
  context.after(() => cluster.heal());

  await cluster.pause("n1");
  await round("during the hang");
});

for (const [fault, node] of [
  ["pause", "n3"],
  ["kill", "n1"],
] as const) {
  // The cases run together, so that the fault meets each of them before the client has learned to avoid the node.
  test(`${fault} ${node} during the first calls`, { concurrency: true }, async (context) => {
    context.after(() => cluster.reset());
    const cases = Object.entries(CASES).map(([name, run]) => context.test(name, () => run(functionsOf(name), fault)));
    cases.push(context.test("examples/outbox.js", () => sellThroughOutbox(fault)));
    await db.bucket("cache").get("anything");
    await cluster[fault](node);
    await Promise.all(cases);
  });
}
