/** Mistakes in the function of a transaction or an update, and what looks like one but is none. */
import assert from "node:assert/strict";
import { after, before, describe, test } from "node:test";
import { type Bucket, MurmurClient, type Transaction } from "../../src/client/client.js";
import { type OneNode, startOneNode } from "../one-node.js";
import { FakeCluster, LONG_MS, reply } from "./fake-cluster.js";
import { SimWorld } from "./sim-world.js";

const bucket = "accounts";
const sort = "balance";
const SPOILED = { code: "bad-request", mayHaveApplied: true, message: /has itself written it outside/ };
const NOT_AWAITED = { code: "bad-request", mayHaveApplied: false, message: /await/ };

type Write = (key: string) => Promise<unknown>;

async function add(tx: Transaction, key: string, amount: number): Promise<void> {
  tx.put(bucket, key, ((await tx.get<number>(bucket, key, { sort })).value ?? 0) + amount, { sort });
}

describe("slips on a node", () => {
  let node: OneNode;
  let db: MurmurClient;
  let rival: MurmurClient;
  let accounts: Bucket;
  let keys = 0;
  before(async () => {
    node = await startOneNode("buckets: { accounts: { type: row, writes: agreed } }");
    db = new SimWorld().client({ nodes: [node.url], timeoutMs: LONG_MS });
    rival = node.db;
    accounts = db.bucket(bucket);
  });
  after(() => db.close().then(() => node.stop()));

  const balanceOf = async (key: string) => (await accounts.get(key, { sort })).value;

  async function newAccount(): Promise<string> {
    const key = `account ${keys++}`;
    await accounts.put(key, 100, { sort });
    return key;
  }

  /** The two calls that read a key, run `work`, and add 1. */
  const increments = [
    (key: string, work: () => unknown) => db.transaction((tx) => add(tx, key, 1).then(work)),
    (key: string, work: () => unknown) =>
      accounts.update<number>(
        key,
        async (value = 0) => {
          await work();
          return value + 1;
        },
        { sort },
      ),
  ];

  test("a transfer without await is not committed, whatever its helper waits for in the client", async () => {
    const waits: Write[] = [
      async () => {},
      (key) => db.transaction((tx) => add(tx, `fees of ${key}`, 1)),
      () => new Promise((resolve) => process.nextTick(resolve)),
      (key) => balanceOf(key).then(() => db.bucket("log").put(key, "paid")),
    ];
    for (const wait of waits) {
      const [from, to] = [await newAccount(), await newAccount()];
      let helper: Promise<void> | undefined;
      const careless = async (tx: Transaction) => {
        await tx.getMany(
          bucket,
          [from, to].map((key) => ({ key, sort })),
        );
        tx.put(bucket, from, 90, { sort });
        helper = assert.rejects(
          wait(from)
            .then(() => add(tx, to, 5))
            .then(() => add(tx, to, 5)),
          /has ended/,
        );
      };
      await assert.rejects(db.transaction(careless), NOT_AWAITED);
      await helper;
      assert.deepEqual([await balanceOf(from), await balanceOf(to)], [100, 100]);
    }
  });

  test("the promise of a read is not taken for a key without a value", async () => {
    const key = await newAccount();
    const careless = async (tx: Transaction) => {
      await tx.get(bucket, key, { sort });
      const { value = 0 } = tx.get(bucket, key, { sort }) as { value?: number };
      tx.put(bucket, key, value + 1, { sort });
    };
    await assert.rejects(db.transaction(careless), NOT_AWAITED);
  });

  test("the promise of a read is not taken for an empty list or for a text", async () => {
    const key = await newAccount();
    const many = (tx: Transaction) => tx.getMany(bucket, [{ key, sort }]) as unknown as { value?: number }[];
    const slips = [
      (tx: Transaction) => many(tx)[0]?.value ?? 0,
      (tx: Transaction) => (many(tx).length > 0 ? 100 : 0),
      (tx: Transaction) => tx.get(bucket, key, { sort }) as unknown as number,
    ];
    for (const slip of slips) {
      const careless = async (tx: Transaction) => {
        await tx.get(bucket, key, { sort });
        tx.put(bucket, key, slip(tx) + 1, { sort });
      };
      await assert.rejects(db.transaction(careless), NOT_AWAITED);
    }
    assert.equal(await balanceOf(key), 100);
  });

  const nested: Write = (key) => db.transaction((tx) => add(tx, key, -5));
  const update: Write = (key) => accounts.update<number>(key, (value = 0) => value - 5, { sort });
  const spoilers: Record<string, Write> = {
    transaction: nested,
    update,
    put: (key) => db.bucket(bucket, { w: "ONE" }).put(key, 95, { sort }),
    compareAndSet: async (key) =>
      accounts.compareAndSet(key, 95, { sort, version: (await accounts.range(key)).cells[0]?.version }),
    batch: (key) => db.batch({ writes: [{ bucket, key, sort, value: 95 }] }),
    transact: (key) => db.transact({ writes: [{ bucket, key, sort, value: 95 }] }),
    "the function of another transaction": (key) => db.transaction(() => update(key)),
    delete: (key) => accounts.delete(key, { sort }),
    deleteCells: (key) => accounts.deleteCells(key, { from: sort }),
  };
  for (const [name, write] of Object.entries(spoilers)) {
    test(`a function that spoils its read by ${name} runs once`, async () => {
      for (const increment of increments) {
        const key = await newAccount();
        let runs = 0;
        await assert.rejects(
          increment(key, () => write(key).then(() => runs++)),
          SPOILED,
        );
        assert.deepEqual([runs, await balanceOf(key)], [1, name.startsWith("delete") ? undefined : 95]);
      }
    });
  }

  test("a nested change is made once, also if it creates its key and is not awaited", async () => {
    for (const write of [nested, update]) {
      const key = `new ${keys++}`;
      await assert.rejects(
        db.transaction((tx) => add(tx, key, 1).then(() => void write(key))),
        SPOILED,
      );
      assert.equal(await balanceOf(key), -5);
    }
  });

  test("a function may create the key that it has read", async () => {
    const creations: Write[] = [
      (key) => accounts.create(key, 7, { sort }),
      (key) => db.batch({ writes: [{ bucket, key, sort, value: 7, ifAbsent: true }] }),
      (key) => db.transact({ writes: [{ bucket, key, sort, value: 7, ifAbsent: true }] }),
    ];
    for (const increment of increments) {
      for (const create of creations) {
        const key = `new ${keys++}`;
        await increment(key, () => create(key));
        assert.equal(await balanceOf(key), 8);
      }
    }
  });

  test("writes of other cells, and refused ones, do not keep a function from running again", async () => {
    for (const increment of increments) {
      const key = await newAccount();
      const writes = [{ bucket, key, sort, value: 0, version: "old" }];
      let runs = 0;
      await increment(key, async () => {
        await accounts.put(key, 0, { sort: "audit" });
        await accounts.deleteCells(key, { to: sort });
        await accounts.compareAndSet(key, 0, { sort, version: "old" });
        await db.batch({ writes });
        await db.transact({ writes });
        if (runs++ === 0) await rival.bucket(bucket).put(key, 200, { sort });
      });
      assert.equal(await balanceOf(key), 201);
    }
  });

  test("a write before the read spoils nothing, in a later run either", async () => {
    const key = await newAccount();
    let runs = 0;
    await db.transaction(async (tx) => {
      await accounts.put(key, 10, { sort });
      await add(tx, key, 1);
      if (runs++ === 0) await rival.bucket(bucket).put(key, 200, { sort });
    });
    assert.deepEqual([runs, await balanceOf(key)], [2, 11]);
  });

  test("concurrent callers of one client are not taken for each other", async () => {
    const key = await newAccount();
    await Promise.all([...increments, ...increments].map((increment) => increment(key, () => balanceOf(key))));
    assert.equal(await balanceOf(key), 104);
  });
});

test("a use of tx during the commit is reported with what was committed", async (context) => {
  const cluster = await FakeCluster.start(1);
  const db = new MurmurClient({ nodes: cluster.urls, timeoutMs: LONG_MS });
  context.after(() => db.close().then(() => cluster.stop()));
  const careless = (tx: Transaction) => {
    tx.put(bucket, "from", 90);
    cluster.node("n1").instead = (_, response) => {
      assert.throws(() => tx.put(bucket, "to", 110), /has ended/);
      return reply(response, 200, { results: [{ status: 204, context: "v" }] });
    };
  };
  await assert.rejects(db.transaction(careless), { mayHaveApplied: true, message: /only its earlier writes/ });
});

test("a request that the function leaves under way holds up the commit only for a while", async (context) => {
  const cluster = await FakeCluster.start(1);
  const world = new SimWorld();
  const db = world.client({ nodes: cluster.urls, timeoutMs: LONG_MS });
  context.after(() => db.close().then(() => cluster.stop()));
  cluster.node("n1").instead = () => {
    world.pass(1000);
    return true;
  };
  const waiting = new AbortController();
  let stray: Promise<void> | undefined;
  await db.transaction(() => {
    stray = assert.rejects(db.bucket("log").get("a", { signal: waiting.signal }), { name: "AbortError" });
  });
  waiting.abort();
  await stray;
});
