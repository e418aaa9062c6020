/** Makes each call of the table in docs/regions.md with the real client, on nine simulated nodes in three regions. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { type Consistency, MurmurClient } from "../../../src/client/client.js";
import type { BucketConfig } from "../../../src/core/config/cluster.js";
import type { SimClusterOptions } from "../../../src/sim/sim-cluster.js";
import { SeededRandom } from "../../../src/util/seeded-random.js";
import { pageText } from "../../pages.js";
import type { Script } from "./script.js";
import { Site } from "./site.js";
import { Wire } from "./wire.js";

const REGIONS = ["eu", "us", "ap"];
const ROUND_TRIP_MS = 200;
/** Keys differ in their replicas, so each call is made on several. */
const KEYS = 4;

const PLAIN: Record<string, Partial<BucketConfig>> = {
  plain: { feed: true, indexes: { byKey: ["key"] } },
  counters: { type: "counter" },
  sets: { type: "set" },
  maps: { type: "map", ttlMs: 3_600_000 },
  rows: { type: "row", cells: "register" },
};
const agreed = (replication: Record<string, number>): Partial<BucketConfig> => ({
  isAgreed: true,
  replication,
  consistency: { read: "QUORUM", write: "QUORUM" },
});
const CLUSTER: SimClusterOptions = {
  ...{ seed: 1, nodes: 9, partitions: 8, hasLog: true, distanceMs: ROUND_TRIP_MS / 2 },
  place: (index) => ({ datacenter: REGIONS[Math.floor(index / 3)] as string, rack: `r${index}` }),
  replication: { eu: 3, us: 3, ap: 3 },
  bucket: { consistency: { read: "LOCAL_QUORUM", write: "LOCAL_QUORUM" } },
  limits: { pingIntervalMs: 1000, peerSilenceMsMax: 3200 },
  buckets: {
    ...PLAIN,
    "regional-own": agreed({ eu: 3 }),
    "regional-other": agreed({ us: 3 }),
    global: agreed({ eu: 1, us: 1, ap: 1 }),
  },
};
const SCRIPT: Script = {
  ...{ seed: 1, shape: "three-nodes", type: "register", isCreated: false, hasFeed: false },
  ...{ commitMs: 1, offsetsMs: [], programs: [], faults: [] },
};

interface Subject {
  readonly db: MurmurClient;
  readonly bucket: ReturnType<MurmurClient["bucket"]>;
  /** It has a value in the bucket, and in each bucket of `PLAIN`. */
  readonly key: string;
  readonly options: { readonly consistency?: Consistency };
}

const CALLS: Record<string, (subject: Subject) => Promise<unknown>> = {
  get: async ({ bucket, key, options }) => assert.ok((await bucket.get(key, options)).found),
  getMany: async ({ bucket, key }) => assert.ok((await bucket.getMany([key, "other"]))[0]?.found),
  put: ({ bucket, key, options }) => bucket.put(key, { key }, options),
  delete: ({ bucket, key }) => bucket.delete(key),
  async batch({ db, bucket, key }) {
    const { writes } = await db.batch({
      writes: [key, `${key}+`].map((key) => ({ bucket: bucket.name, key, value: 1 })),
    });
    assert.ok(writes.every(({ ok }) => ok));
  },
  add: ({ db, key }) => db.bucket("counters").add(key, 1, { idempotencyKey: true }),
  addTo: ({ db, key }) => db.bucket("sets").addTo(key, "b"),
  removeFrom: ({ db, key }) => db.bucket("sets").removeFrom(key, "a"),
  editMap: ({ db, key }) => db.bucket("maps").editMap(key, { set: { b: 1 }, remove: ["a"] }),
  touch: async ({ db, key }) => assert.ok(await db.bucket("maps").touch(key)),
  keys: async ({ bucket, key }) => assert.deepEqual((await bucket.keys({ prefix: key })).keys, [key]),
  entries: async ({ bucket, key }) => assert.equal((await Array.fromAsync(bucket.entries({ prefix: key }))).length, 1),
  range: async ({ db, key }) => assert.equal((await db.bucket("rows").range(key)).cells.length, 1),
  find: async ({ bucket, key }) => assert.equal((await bucket.index("byKey").find({ equal: [key] })).items.length, 1),
  deleteCells: ({ db, key }) => db.bucket("rows").deleteCells(key),
  deleteAll: ({ bucket, key }) => bucket.deleteAll({ prefix: key }),
  deleteAllCells: ({ db, key }) => db.bucket("rows").deleteAllCells(key),
  clearCells: ({ db, key }) => db.bucket("rows").clearCells(key),
  async session({ db, bucket, key }) {
    const inSession = db.session(undefined, { remember: "writes" }).bucket(bucket.name);
    await inSession.put(key, "mine");
    assert.equal((await inSession.get(key)).value, "mine");
    assert.deepEqual((await inSession.keys({ prefix: key })).keys, [key]);
  },
  async changes({ bucket, key }) {
    for await (const change of bucket.changes({ after: "start", key })) if (change.kind === "put") return;
  },
  async watch({ bucket, key }) {
    for await (const change of bucket.watch(key)) if (change.kind === "put") return;
  },
  create: async ({ bucket, key }) => assert.ok(await bucket.create(`${key}+`, 1)),
  update: ({ bucket, key }) => bucket.update(key, () => 2),
  lock: ({ bucket, key }) => bucket.lock(`${key}+`, { ttl: "10m", waitMs: 5000 }),
  async transact({ db, bucket, key }) {
    const writes = [1, 2].map((n) => ({ bucket: bucket.name, key: `${key}+${n}`, value: n, ifAbsent: true as const }));
    assert.ok((await db.transact({ writes })).ok);
  },
  transaction: ({ db, bucket, key }) =>
    db.transaction(async (tx) => {
      await tx.getMany(bucket, [key, `${key}+`]);
      tx.put(bucket, key, 1);
      tx.put(bucket, `${key}+`, 2);
    }),
};

/** One call of one row. */
interface Claim {
  readonly name: string;
  readonly bucket: string;
  readonly call: string;
  readonly level: Consistency | undefined;
  readonly roundTrips: string;
  readonly worksAlone: string;
}

function claims(): Claim[] {
  const rows = [...pageText("docs/regions.md").matchAll(/^\| ([a-z, ]+) \| (`.*) \| (.+) \| (yes|no) \|$/gm)];
  return rows.flatMap(([, bucket = "", cell = "", roundTrips = "", worksAlone = ""]) => {
    const [calls = "", level] = cell.replaceAll("`", "").split(" at ");
    const common = { bucket: bucket.replace(", ", "-"), level: level as Consistency, roundTrips, worksAlone };
    return calls.split(", ").map((call) => ({ ...common, call, name: `${bucket}: ${call} ${level ?? ""}`.trim() }));
  });
}

/** Stores a value for a call in all regions. */
async function subjectOf(db: MurmurClient, claim: Claim, key: string): Promise<Subject> {
  const bucket = db.bucket(claim.bucket);
  const all = { consistency: "ALL" } as const;
  const others = () => [
    db.bucket("sets").addTo(key, "a", all),
    db.bucket("maps").editMap(key, { set: { a: 1 } }, all),
    db.bucket("rows").put(key, 1, { ...all, sort: "a" }),
  ];
  await Promise.all(claim.bucket === "plain" ? [bucket.put(key, { key }, all), ...others()] : [bucket.put(key, 1)]);
  return { db, bucket, key, options: claim.level === undefined ? {} : { consistency: claim.level } };
}

/** The table has cells such as "1", "1 to 2" and "3 or more". */
function isWithin(text: string, roundTrips: number): boolean {
  const [least = 0, most = least] = text.replace(" or more", " to Infinity").split(" to ").map(Number);
  return roundTrips >= least && roundTrips <= most;
}

test("each call takes the round trips of the table, and works in a cut-off region if the table says so", async () => {
  const site = new Site(SCRIPT, CLUSTER);
  const wrong: string[] = [];
  const play = async () => {
    await site.start();
    await site.time.sleep(20_000);
    const world = new Wire(site, "client").world(new SeededRandom(1));
    const db = new MurmurClient({ nodes: site.urlsOf("eu"), datacenter: "eu" }, world);
    await db.ready();

    const planned: { claim: Claim; subjects: Subject[] }[] = [];
    for (const [index, claim] of claims().entries()) {
      const keys = Array.from({ length: 2 * KEYS }, (_, number) => `${index}/${number}/`);
      planned.push({ claim, subjects: await Promise.all(keys.map((key) => subjectOf(db, claim, key))) });
    }
    // After this time no node remembers who has written a key last.
    await site.time.sleep(31_000);
    // The route of feeds goes on in promises, which virtual time runs only after an event of a caller.
    const tick = () => void site.time.sleep(5).then(tick);
    tick();
    const make = ({ call }: Claim, subject: Subject) => (CALLS[call] as (typeof CALLS)[string])(subject);

    for (const { claim, subjects } of planned) {
      const counts: number[] = [];
      for (const subject of subjects.slice(0, KEYS)) {
        const beganMs = site.nowMs;
        await make(claim, subject).catch((error) => wrong.push(`${claim.name} fails: ${error.message}`));
        counts.push(Math.floor((site.nowMs - beganMs) / ROUND_TRIP_MS));
      }
      if (!counts.every((count) => isWithin(claim.roundTrips, count))) wrong.push(`${claim.name} takes ${counts}`);
    }

    site.cluster.network.partition([site.cluster.ids.slice(0, 3), site.cluster.ids.slice(3)]);
    for (const { claim, subjects } of planned) {
      const results = await Promise.allSettled(subjects.slice(KEYS).map((subject) => make(claim, subject)));
      const odd = results.find(({ status }) => (status === "fulfilled") !== (claim.worksAlone === "yes"));
      if (odd !== undefined) wrong.push(`${claim.name}, cut off: ${"reason" in odd ? odd.reason.message : "works"}`);
    }
    await db.close();
  };
  await site.time.run(play, 900_000).catch((error) => wrong.push(error.stack));

  assert.deepEqual([...wrong, ...site.internalErrors], []);
  assert.deepEqual(new Set(claims().map(({ call }) => call)), new Set(Object.keys(CALLS)));
});
