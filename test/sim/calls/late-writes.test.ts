/** Writes of the real client that come late to a simulated node, or are retried late. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { MurmurClient } from "../../../src/client/client.js";
import type { MurmurError } from "../../../src/client/errors.js";
import { SeededRandom } from "../../../src/util/seeded-random.js";
import type { Fate, Script } from "./script.js";
import { BUCKET, Site } from "./site.js";
import { Requests, Wire } from "./wire.js";

const MINUTE_MS = 60_000;
const SCRIPT: Script = {
  ...{ seed: 1, shape: "three-nodes", type: "register", isAgreed: true, isCreated: false, hasFeed: false },
  ...{ commitMs: 1, offsetsMs: [0, 0, 0], programs: [], faults: [] },
};

interface Caller {
  readonly bucket: ReturnType<MurmurClient["bucket"]>;
  /** Gives the next requests these fates, and returns their count as it rises. */
  harm(...fates: Fate[]): Requests;
}

/** Runs `play` with a function that makes clients: of all nodes, or of the one with an index. */
async function inSite(play: (site: Site, callerOf: (only?: number) => Promise<Caller>) => Promise<void>) {
  const site = new Site(SCRIPT);
  const clients: MurmurClient[] = [];
  const callerOf = async (only?: number): Promise<Caller> => {
    const urls = site.urlsOf("dc1");
    const addresses = only === undefined ? { nodes: urls } : { nodes: [urls[only] as string], onlyGivenNodes: true };
    const wire = new Wire(site, `client ${clients.length}`);
    const client = new MurmurClient(addresses, wire.world(new SeededRandom(clients.length)));
    clients.push(client);
    await client.ready();
    const harm = (...fates: Fate[]) => {
      wire.requests = new Requests(fates);
      return wire.requests;
    };
    return { bucket: client.bucket(BUCKET), harm };
  };
  await site.time.run(async () => {
    await site.start();
    await play(site, callerOf);
    await Promise.all(clients.map((client) => client.close()));
  }, 10 * MINUTE_MS);
  assert.deepEqual(site.internalErrors, []);
}

/** Writes a key so often that it forgets all idempotency keys that are older than 30 s. */
async function keepBusy({ bucket }: Caller, key: string): Promise<void> {
  for (let count = 0; count < 20; count++) await bucket.update<number>(key, (value) => value);
}

const NEVER_MS = 5 * MINUTE_MS;
const takeTen = (balance: number | undefined) => (balance as number) - 10;

const DELAYS: Readonly<Record<string, Fate>> = {
  "has lain in the socket of a suspended node": {
    livesOn: true,
    ambush: { kind: "pause", forMs: 3 * MINUTE_MS, afterMs: 0 },
  },
  "a proxy has held": { livesOn: true, requestMs: 3 * MINUTE_MS },
};
for (const [how, fate] of Object.entries(DELAYS)) {
  test(`a creation that ${how} does not bring its deleted key back`, () =>
    inSite(async (site, callerOf) => {
      const caller = await callerOf();
      const requests = caller.harm(fate);
      assert.equal(await caller.bucket.create("seat", 1, { timeoutMs: 10_000 }), true);
      caller.harm();
      await site.time.sleep(MINUTE_MS);
      await keepBusy(caller, "seat");
      await caller.bucket.delete("seat");

      await site.time.sleep(3 * MINUTE_MS);
      assert.ok(requests.lastReadMs > 3 * MINUTE_MS, "the first attempt was read");
      assert.equal(await caller.bucket.exists("seat"), false);
    }));
}

/** The first write of an update is applied, and its connection breaks after `breaksAfterMs`. Others go on meanwhile. */
async function updateThroughOutage(breaksAfterMs: number) {
  let result = { outcome: "", balance: 0, requests: 0 };
  await inSite(async (site, callerOf) => {
    const [far, near] = [await callerOf(0), await callerOf()];
    await near.bucket.put("ada", 100);
    const requests = far.harm({}, { responseMs: NEVER_MS, breaksAfterMs });
    const outcome = far.bucket.update("ada", takeTen, { timeoutMs: 2 * MINUTE_MS }).then(
      () => "ok",
      ({ code, mayHaveApplied }: MurmurError) => `${code}, ${mayHaveApplied ? "unknown" : "not applied"}`,
    );
    await site.time.sleep(31_000);
    await keepBusy(near, "ada");
    result = { outcome: await outcome, balance: 0, requests: requests.count };
    await site.time.sleep(MINUTE_MS);
    result.balance = (await near.bucket.get<number>("ada")).value as number;
  });
  return result;
}

test("an update whose response is lost for longer than its key is remembered sends no retry", async () => {
  assert.deepEqual(await updateThroughOutage(35_000), { outcome: "timeout, unknown", balance: 90, requests: 2 });
});

test("an update is still retried shortly before its key may be forgotten", async () => {
  assert.deepEqual(await updateThroughOutage(28_000), { outcome: "ok", balance: 90, requests: 3 });
});

test("a retry that is sent in time, but arrives when its key may be forgotten, is refused", () =>
  inSite(async (site, callerOf) => {
    const [far, near] = [await callerOf(0), await callerOf()];
    const requests = far.harm({ responseMs: NEVER_MS, breaksAfterMs: 28_000 }, { requestMs: 7000 });
    const put = far.bucket.put("ada", 1, { timeoutMs: 2 * MINUTE_MS }).catch((error: MurmurError) => error);
    await site.time.sleep(31_000);
    await near.bucket.put("ada", 2);
    await keepBusy(near, "ada");

    const { code, mayHaveApplied } = (await put) as MurmurError;
    assert.deepEqual([code, mayHaveApplied, requests.count], ["timeout", true, 2]);
    assert.equal((await near.bucket.get("ada")).value, 2);
  }));

test("a call with a very long timeout leaves a silent node while a retry is still safe", () =>
  inSite(async (site, callerOf) => {
    const caller = await callerOf();
    caller.harm({ requestMs: NEVER_MS });
    const beganMs = site.nowMs;
    assert.equal(await caller.bucket.create("seat", 1, { timeoutMs: 4 * MINUTE_MS }), true);
    assert.ok(site.nowMs - beganMs < 30_000);
  }));

test("a write with a long timeout may use it on a slow link", () =>
  inSite(async (_site, callerOf) => {
    const caller = await callerOf(0);
    const requests = caller.harm({ requestMs: 25_000 });
    assert.equal(await caller.bucket.create("seat", 1, { timeoutMs: MINUTE_MS }), true);
    assert.equal(requests.count, 1);
  }));

test("all patient calls that have lain in the socket of their only node succeed when it wakes", () =>
  inSite(async (site, callerOf) => {
    const { bucket } = await callerOf(0);
    site.harm("n1", { kind: "pause", forMs: 5000 });
    const creations = Array.from({ length: 300 }, (_, index) => bucket.create(`${index}`, 1, { timeoutMs: MINUTE_MS }));
    assert.deepEqual(await Promise.all(creations), Array(300).fill(true));
  }));

test("all first writes of a client whose clock is a minute behind succeed, although they seem old", () =>
  inSite(async (site) => {
    const world = new Wire(site, "client").world(new SeededRandom(1));
    const wallMs = () => world.wallMs() - MINUTE_MS;
    const client = new MurmurClient({ nodes: site.urlsOf("dc1") }, { ...world, wallMs });
    const creations = Array.from({ length: 300 }, (_, index) => client.bucket(BUCKET).create(`${index}`, 1));
    assert.deepEqual(await Promise.all(creations), Array(300).fill(true));
    await client.close();
  }));
