/**
 * The client's contract: every kind of call, beside one address of three that hangs, dies, refuses, leads to another
 * cluster or has a proxy's response, before or after the node has applied the request. Each call ends as the manual says,
 * and none counts twice. MURMUR_FUZZ_SEED draws other episodes.
 */
import assert from "node:assert/strict";
import type { IncomingMessage } from "node:http";
import { after, before, mock, test } from "node:test";
import { inspect } from "node:util";
import { forgetWarnings } from "../../src/client/checks/option-checks.js";
import { type Bucket, type MurmurClient, MurmurError } from "../../src/client/client.js";
import { happens, pick, type Random, SeededRandom } from "../../src/util/seeded-random.js";
import { eventually } from "../eventually.js";
import { type OneNode, startOneNode } from "../one-node.js";
import { SEED } from "../seed.js";
import { type Fault, Scene } from "./faulty-addresses.js";
import { OVER_HTTP } from "./frame-gateway.js";

const TIMEOUT_MS = 16_000;
const BUCKETS = `buckets:
  hits: { type: counter }
  tags: { type: set }
  rows: { type: row }
  jobs: { writes: agreed }
  people: { indexes: { byName: [name] } }`;

let ours: OneNode;
let twin: OneNode;

async function startCluster(): Promise<OneNode> {
  const node = await startOneNode(BUCKETS);
  await eventually(async () => /"clusterId": "\w/.test(await (await fetch(`${node.url}/v1/cluster`)).text()));
  const byName = node.db.bucket("people").index("byName");
  await eventually(() => byName.find({ equal: ["ada"] }).then(Boolean, () => false));
  return node;
}

before(async () => {
  // Two clusters that are founded in the same millisecond have the same id.
  ours = await startCluster();
  twin = await startCluster();
  mock.method(process, "emitWarning", () => {});
});
after(() => {
  mock.restoreAll();
  forgetWarnings();
  return Promise.all([ours.stop(), twin.stop()]);
});

interface Episode {
  readonly db: MurmurClient;
  readonly key: string;
  readonly scene: Scene;
  readonly isNew: boolean;
  /** Whether the client cannot know what has become of the request that met the fault. */
  readonly isInDoubt: boolean;
  /** Makes the call under the fault. */
  read<Result>(call: () => Promise<Result>): Promise<Result>;
  write<Result>(call: () => Promise<Result>): Promise<Result>;
}

const real = (name: string): Bucket => ours.db.bucket(name);
const valueIn = async (name: string, key: string) => (await real(name).get(key)).value;
const countOf = async (key: string) => (await real("hits").count(key)).value;
const plusOne = (count = 0) => count + 1;
const UNDECIDED = { code: "precondition-failed", mayHaveApplied: true };

/** A write that is not safe to repeat may fail, but only in doubt, and then says so. `timesApplied` counts its effects. */
async function atMostOnce(episode: Episode, call: () => Promise<unknown>, timesApplied: () => Promise<number>) {
  const error = await episode.write(call).then(
    () => undefined,
    (reason) => reason,
  );
  if (error === undefined) return assert.equal(await timesApplied(), 1);
  assert.ok(episode.isInDoubt && error instanceof MurmurError && error.mayHaveApplied, error);
  assert.ok((await timesApplied()) <= 1);
}

/** The first update of a key, which another client creates during the function's first run. */
function racedUpdate({ db, key, scene }: Episode, again: (count: number | undefined) => unknown): Promise<unknown> {
  let runs = 0;
  return db.bucket("jobs").update<unknown>(key, async (count) => {
    if (++runs > 1) return again(count as number | undefined);
    await scene.outside(real("jobs").put(key, 10));
    return 1;
  });
}

const CALLS: Record<string, (episode: Episode) => Promise<void>> = {
  async get({ db, key, read }) {
    await real("users").put(key, 1);
    assert.equal((await read(() => db.bucket("users").get(key))).value, 1);
  },
  async getMany({ db, key, read }) {
    await real("jobs").put(key, 1);
    assert.equal((await read(() => db.bucket("jobs").getMany([key, "none"])))[0]?.value, 1);
  },
  async keys({ db, key, read }) {
    await real("users").put(`${key}.`, 1);
    assert.deepEqual((await read(() => db.bucket("users").keys({ prefix: `${key}.` }))).keys, [`${key}.`]);
  },
  async range({ db, key, read }) {
    await real("rows").put(key, 1, { sort: "a" });
    assert.equal((await read(() => db.bucket("rows").range(key))).cells.length, 1);
  },
  async "a range that is not hedged"({ db, key, read }) {
    await real("rows").put(key, 1, { sort: "a" });
    assert.equal((await read(() => db.bucket("rows").range(key, { hedge: "never" }))).cells.length, 1);
    assert.equal(db.stats().hedgesSent, 0);
  },
  async countCells({ db, key, read }) {
    await real("rows").put(key, 1, { sort: "a" });
    assert.equal(await read(() => db.bucket("rows").countCells(key, { hedge: "p95" })), 1);
  },
  async find({ db, key, read }) {
    await real("people").put(key, { name: key });
    assert.equal(
      (
        await read(() =>
          db
            .bucket("people")
            .index("byName")
            .find({ equal: [key] }),
        )
      ).items.length,
      1,
    );
  },
  async listBuckets({ db, read }) {
    assert.ok((await read(() => db.listBuckets())).length >= 5);
  },
  async subscribe({ db, key, read }) {
    const messages: string[] = [];
    await read(() => db.subscribe(key, (message) => messages.push(String(message))));
    await ours.db.publish(key, "hello");
    await eventually(() => messages.length > 0);
    assert.deepEqual(messages, ["hello"]);
  },

  async put(episode) {
    const { db, key, isNew, write } = episode;
    const put = () => db.bucket("users").put(key, 1);
    // A put is repeated once the client knows the bucket and the cluster's clock.
    if (isNew) return await atMostOnce(episode, put, async () => Number((await valueIn("users", key)) ?? 0));
    await write(put);
    assert.equal(await valueIn("users", key), 1);
  },
  add: (episode) =>
    atMostOnce(
      episode,
      () => episode.db.bucket("hits").add(episode.key, 1),
      () => countOf(episode.key),
    ),
  async "add with an idempotency key"({ db, key, write }) {
    await write(() => db.bucket("hits").add(key, 1, { idempotencyKey: true }));
    assert.equal(await countOf(key), 1);
  },
  async "addTo with an idempotency key"({ db, key, write }) {
    assert.deepEqual((await write(() => db.bucket("tags").addTo(key, "a", { idempotencyKey: true }))).value, ["a"]);
  },
  batch: (episode) =>
    atMostOnce(
      episode,
      () => episode.db.batch({ writes: [{ bucket: "hits", key: episode.key, op: { add: 1 } }], partial: false }),
      () => countOf(episode.key),
    ),
  async "addMany with idempotency keys"({ db, key, write }) {
    assert.ok((await write(() => db.bucket("hits").addMany([[key, 1]], { idempotencyKey: true })))[0]?.ok);
    assert.equal(await countOf(key), 1);
  },
  async deleteCells(episode) {
    const { db, key } = episode;
    await real("rows").put(key, 1, { sort: "a" });
    const deleted = async () => 1 - (await real("rows").countCells(key));
    await atMostOnce(episode, () => db.bucket("rows").deleteCells(key), deleted);
  },
  async publish(episode) {
    const { db, key } = episode;
    const messages: string[] = [];
    const subscription = await ours.db.subscribe(key, (message) => messages.push(String(message)));
    const published = async () => {
      await ours.db.publish(key, "last");
      await eventually(() => messages.includes("last"));
      return messages.length - 1;
    };
    await atMostOnce(episode, () => db.publish(key, "hello"), published).finally(subscription.unsubscribe);
  },

  async create({ db, key, write }) {
    assert.equal(await write(() => db.bucket("jobs").create(key, 1)), true);
    assert.equal(await valueIn("jobs", key), 1);
  },
  async "a refused create"({ db, key, isInDoubt, write }) {
    await real("jobs").put(key, 1);
    const created = write(() => db.bucket("jobs").create(key, 2));
    if (isInDoubt) await assert.rejects(created, UNDECIDED);
    else assert.equal(await created, false);
    assert.equal(await valueIn("jobs", key), 1);
  },
  async compareAndSet({ db, key, write }) {
    const { context: version } = await real("jobs").put(key, 1);
    assert.equal((await write(() => db.bucket("jobs").compareAndSet(key, 2, { version }))).ok, true);
    assert.equal(await valueIn("jobs", key), 2);
  },
  async "a refused compareAndSet"({ db, key, scene, write }) {
    const { context: version } = await real("jobs").put(key, 1);
    await real("jobs").put(key, 2);
    const result = await write(() => db.bucket("jobs").compareAndSet(key, 3, { version }));
    assert.ok(!result.ok && result.value === 2);
    assert.ok(scene.world.nowMs() < TIMEOUT_MS / 2, "the call has not waited for its deadline");
  },
  async "a delete of an old version"({ db, key, write }) {
    const { context: version } = await real("jobs").put(key, 1);
    await real("jobs").put(key, 2);
    const deleted = write(() => db.bucket("jobs").delete(key, { version, idempotencyKey: true }));
    await assert.rejects(deleted, { code: "precondition-failed", mayHaveApplied: false });
    assert.equal(await valueIn("jobs", key), 2);
  },
  async "a fenced create"({ db, key, write }) {
    await real("jobs").put(key, 1, { fence: 2 });
    const created = write(() => db.bucket("jobs").create(key, 2, { fence: 1 }));
    await assert.rejects(created, { code: "fenced", mayHaveApplied: false });
  },
  async "a write that its bucket refuses"({ db, key, isInDoubt, write }) {
    const added = write(() => db.bucket("users").add(key, 1, { idempotencyKey: true }));
    await assert.rejects(added, { code: "type-mismatch", mayHaveApplied: isInDoubt });
  },
  async update({ db, key, write }) {
    await real("jobs").put(key, 1);
    assert.equal(await write(() => db.bucket("jobs").update(key, plusOne)), 2);
    assert.equal(await valueIn("jobs", key), 2);
  },
  async "a first update that loses a race"(episode) {
    const { key, scene, write } = episode;
    const updateThenDelete = async () => {
      const result = await racedUpdate(episode, plusOne);
      assert.deepEqual([result, await scene.outside(valueIn("jobs", key))], [11, 11]);
      assert.ok(scene.world.nowMs() < TIMEOUT_MS / 2);
      await scene.outside(real("jobs").delete(key));
    };
    await write(updateThenDelete);
    assert.equal(await valueIn("jobs", key), undefined);
  },
  async "a first update whose late attempt finds the key deleted"(episode) {
    const { key, scene, write } = episode;
    let isDeleted = false;
    const again = async (count: number | undefined) => {
      if (!isDeleted) await scene.outside(real("jobs").delete(key)).then(() => scene.deliverLate());
      isDeleted = true;
      return plusOne(count);
    };
    assert.equal(await write(() => racedUpdate(episode, again)), 1);
    assert.equal(await valueIn("jobs", key), 1);
  },
  async "a first update that gives up after a race"(episode) {
    const updated = episode.write(() => racedUpdate(episode, () => undefined));
    if (episode.isInDoubt) await assert.rejects(updated, UNDECIDED);
    else assert.equal(await updated, undefined);
  },
  async transaction({ db, key, write }) {
    const jobs = db.bucket<number>("jobs");
    await write(() => db.transaction(async (tx) => tx.put(jobs, key, plusOne((await tx.get(jobs, key)).value))));
    assert.equal(await valueIn("jobs", key), 1);
  },
  async "a refused transact"({ db, key, write }) {
    await real("jobs").put(key, 1);
    const writes = [{ bucket: "jobs", key, value: 2, ifAbsent: true }] as const;
    assert.equal((await write(() => db.transact({ writes }))).ok, false);
    assert.equal(await valueIn("jobs", key), 1);
  },
  async lock({ db, key, scene, write }) {
    const lock = await write(() => db.bucket("jobs").lock(key, { ttl: "1h" }));
    await assert.rejects(real("jobs").lock(key, { ttl: "1h", waitMs: 0 }), { code: "locked" });
    await scene.run(lock.release());
  },
};

const PROXY_STATUSES = [200, 200, 200, 204, 302, 400, 401, 403, 404, 404, 405, 412, 413, 417, 429, 500, 502, 503, 521];
const PROXY_BODIES = ["", "<html>", '{"message":"no route"}', '{"code":"unavailable","message":"no route"}'];

function faultOf(kind: Fault["kind"], isAfter: boolean, random: Random): Fault {
  if (kind !== "refuses")
    return { kind, isAfter, status: pick(random, PROXY_STATUSES), body: pick(random, PROXY_BODIES) };
  const code = isAfter ? "timeout" : pick(random, ["unavailable", "draining", "overloaded", "clock-skew"]);
  const body = JSON.stringify({ code, detail: "as told", mayHaveApplied: isAfter });
  return { kind, isAfter, status: isAfter ? 504 : 503, body };
}

const isAboutData = ({ url = "" }: IncomingMessage) => !/^\/(health|v1\/cluster|v1\/ring)/.test(url);
const isWrite = ({ method }: IncomingMessage, body: Buffer) =>
  method !== "GET" && !String(body).startsWith('{"reads":[{');

async function withClient(use: (scene: Scene, db: MurmurClient) => Promise<void>): Promise<void> {
  const scene = await Scene.start(ours.url, twin.url);
  const nodes = scene.addresses.map(({ url }) => url);
  const db = scene.world.client({ nodes, onlyGivenNodes: true, timeoutMs: TIMEOUT_MS, limits: { framesAfter: 1e9 } });
  try {
    await use(scene, db);
  } finally {
    scene.stop();
    void db.close();
    scene.world.pass(TIMEOUT_MS);
  }
}

let episodes = 0;

function runEpisode(call: (episode: Episode) => Promise<void>, fault: Fault, isNew: boolean, random: Random) {
  return withClient(async (scene, db) => {
    const key = `k${episodes++}`;
    const isStrangerFirst = isNew && fault.kind === "stranger";
    if (isStrangerFirst) {
      // In the worst case the stranger is the first to respond.
      pick(random, scene.addresses).fault = fault;
      scene.checkMs = 100;
    }

    const underFault = async <Result>(begin: () => Promise<Result>, isRead: boolean): Promise<Result> => {
      // A read does not wait for the vote of the addresses, but `ready` does.
      if (!isNew || (isRead && isStrangerFirst)) await scene.run(db.ready()).then(() => scene.quiet());
      if (!isStrangerFirst) scene.arm(fault, isRead ? isAboutData : isWrite);
      try {
        return await scene.run(begin());
      } finally {
        await scene.deliverLate();
      }
    };
    const isInDoubt = fault.kind !== "stranger" && (fault.kind !== "refuses" || fault.isAfter);
    const read: Episode["read"] = (begin) => underFault(begin, true);
    await call({ db, key, scene, isNew, isInDoubt, read, write: (begin) => underFault(begin, false) });
    assert.ok(scene.hasStruck || isStrangerFirst, "no request has met the fault");
    assert.deepEqual(
      scene.takenByStranger.filter((each) => !each.includes('{"reads":[{')),
      [],
    );

    // The client avoids the address now, so even writes that it cannot repeat succeed.
    if (fault.kind !== "proxy") return;
    await scene.quiet();
    for (let count = 0; count < 3; count++) await scene.run(db.bucket("hits").add(`${key}-later`, 1));
  });
}

/** The scene has no frames, so the run of all tests over frames need not repeat it. */
const { skip } = OVER_HTTP;
const KINDS = ["hangs", "dies", "refuses", "stranger", "proxy"] as const;
const ROUNDS = KINDS.flatMap((kind) => [false, true].map((isAfter) => ({ kind, isAfter })));

for (const [index, { kind, isAfter }] of ROUNDS.entries()) {
  test(`each call keeps its contract beside the fault "${kind}", ${isAfter ? "late" : "early"}`, { skip }, async () => {
    const random = new SeededRandom(SEED + index);
    const failures: string[] = [];
    for (const [name, call] of Object.entries(CALLS)) {
      const fault = faultOf(kind, isAfter, random);
      // A stranger applies nothing, but it may be there before the client starts.
      const isNew = kind === "stranger" ? !isAfter : happens(random, 0.5);
      await runEpisode(call, fault, isNew, random).catch((error) => {
        failures.push(`${name}, ${inspect({ ...fault, isNew }, { breakLength: 200 })}: ${error.message}`);
      });
    }
    assert.equal(failures.length, 0, failures.join("\n"));
  });
}

test("a subscription keeps its process alive while its address leads to another cluster, and back", () =>
  withClient(async (scene, db) => {
    const moved = new Promise<void>((onGap) => {
      const { target } = scene;
      const onError = ({ code }: MurmurError) => void (code === "other-cluster" && Object.assign(scene, { target }));
      const move = () => {
        Object.assign(scene, { target: twin.url, checkMs: 100 });
        for (const stream of scene.streams) stream.destroy();
        scene.streams.clear();
      };
      void db.ready().then(() => db.subscribe("news", () => {}, { onGap, onError }).then(move));
    });
    await scene.run(moved);
    assert.equal((await twin.db.publish("news", "hello")).receivers, 0);
  }));
