/** Transactions through the client, the route and `murmur transact`, on a real node; lost responses, on fake ones. */
import assert from "node:assert/strict";
import { after, before, describe, type TestContext, test } from "node:test";
import { UNDER_WAY_MAX } from "../../src/api/wire/request-frames.js";
import { MurmurClient, type TransactItems, type Transaction } from "../../src/client/client.js";
import { CallWindow } from "../../src/client/conditional/call-window.js";
import { PendingRequest, Pool } from "../../src/client/connection/pool.js";
import { ContendedKeys } from "../../src/client/transactions/contended-keys.js";
import { murmur } from "../cli/harness.js";
import { eventually } from "../eventually.js";
import { type OneNode, startOneNode } from "../one-node.js";
import { FakeCluster, LONG_MS, problem, reply } from "./fake-cluster.js";

const bucket = "accounts";

describe("transactions on a node", () => {
  let node: OneNode;
  let db: MurmurClient;
  let rival: MurmurClient;
  before(async () => {
    node = await startOneNode("buckets: { accounts: { writes: agreed }, lines: { type: row, writes: agreed } }");
    db = node.db;
    rival = new MurmurClient({ nodes: [node.url], timeoutMs: LONG_MS });
  });
  after(() => rival.close().then(() => node.stop()));

  const valuesOf = (...keys: string[]) =>
    Promise.all(keys.map(async (key) => (await db.bucket(bucket).get(key)).value));
  const setAll = (value: number, ...keys: string[]) =>
    rival.transact({ writes: keys.map((key) => ({ bucket, key, value })) });

  async function post(body: object, headers = {}): Promise<{ detail: string; results: object[] }> {
    const sent = {
      method: "POST",
      headers: { "Content-Type": "application/json", ...headers },
      body: JSON.stringify(body),
    };
    return JSON.parse(await (await fetch(`${node.url}/v1/transaction`, sent)).text());
  }

  test("all writes are made or none, and the result names what failed", async () => {
    const {
      versions: [version],
    } = await setAll(1, "team");
    assert.equal(version, (await db.bucket(bucket).get("team")).version);
    const signUp = (user: string, mail: string) =>
      db.transact({
        writes: [
          { bucket, key: user, value: mail },
          { bucket, key: mail, value: user, version: undefined },
        ],
        checks: [{ bucket, key: "team", version }],
      });
    assert.equal((await signUp("ada", "a@")).ok, true);
    assert.deepEqual(await signUp("eve", "a@"), { ok: false, versions: [], failed: [{ bucket, key: "a@" }] });
    await setAll(2, "team");
    assert.deepEqual((await signUp("eve", "e@")).failed, [{ bucket, key: "team" }]);
    assert.deepEqual(await valuesOf("ada", "a@", "eve", "e@"), ["a@", "ada", undefined, undefined]);
    assert.equal((await db.transact({ writes: [] })).ok, true);
  });

  test("a signal ends a call while its function or its schema waits, and nothing is written afterwards", async () => {
    const accounts = db.bucket(bucket);
    type Wait = () => Promise<void>;
    const slowly = (wait: Wait) => {
      const validate = (value: unknown) => wait().then(() => ({ value }));
      return db.bucket(bucket, { schema: { "~standard": { version: 1, vendor: "test", validate } } });
    };
    const calls: ((wait: Wait, options: { signal: AbortSignal }) => Promise<unknown>)[] = [
      (wait, options) => accounts.update("waits", () => wait().then(() => 2), options),
      (wait, options) => accounts.update("waits", () => wait().then(() => Promise.reject(new Error("late"))), options),
      (wait, options) => db.transaction((tx) => wait().then(() => tx.put(bucket, "waits", 2)), options),
      (wait, options) => db.transaction((tx) => Promise.all([tx.put(bucket, "waits", 2), wait()]), options),
      (wait, options) => db.transaction((tx) => tx.put(slowly(wait), "waits", 2), options),
      (wait, options) => slowly(wait).update("waits", () => 2, options),
      (wait, options) => slowly(wait).put("waits", 2, options),
      (wait, options) => db.transact({ writes: [{ bucket: slowly(wait), key: "waits", value: 2 }] }, options),
      (wait, options) => db.batch({ writes: [{ bucket: slowly(wait), key: "waits", value: 2 }], ...options }),
    ];
    await accounts.put("waits", 1);
    for (const call of calls) {
      const stop = new AbortController();
      const reason = new Error("enough");
      let goOn: (() => void) | undefined;
      const wait = () =>
        new Promise<void>((resolve) => {
          goOn = resolve;
        });
      const called = call(wait, { signal: stop.signal });
      await eventually(() => goOn !== undefined);
      stop.abort(reason);
      await assert.rejects(called, (error) => error === reason);
      goOn?.();
      assert.equal(await accounts.update("waits", (value) => value), 1);
    }
  });

  test("small transactions go in frames, but leave room there for other requests", async (context) => {
    const { mock } = context.mock.method(Pool.prototype, "sendBulk");
    const framedAmong = async (calls: number, keys: number) => {
      const keysOf = (call: number) => Array.from({ length: keys }, (_, index) => `framed-${call}-${index}`);
      mock.resetCalls();
      await Promise.all(Array.from({ length: calls }, (_, call) => setAll(1, ...keysOf(call))));
      return mock.calls.filter(({ result }) => !(result instanceof PendingRequest)).length;
    };
    await eventually(async () => (await framedAmong(1, 2)) > 0);
    assert.equal(await framedAmong(1, 33), 0);
    // A window can grow to hold so many calls at once.
    context.mock.method(CallWindow.prototype, "enter", () => undefined);
    assert.ok((await framedAmong(UNDER_WAY_MAX, 1)) < UNDER_WAY_MAX);
  });

  test("transactions and updates of one key queue, so each function runs about twice", async () => {
    let runs = 0;
    const next = (number = 0) => {
      runs++;
      return number + 1;
    };
    const order = (index: number) =>
      db.transaction(async (tx) => {
        tx.put(bucket, "orders", next((await tx.get<number>(bucket, "orders")).value));
        tx.put(bucket, `order${index}`, 1);
      });
    await Promise.all(
      Array.from({ length: 20 }, (_, index) => [order(index), db.bucket(bucket).update("visits", next)]).flat(),
    );
    assert.deepEqual(await valuesOf("orders", "visits"), [20, 20]);
    assert.ok(runs <= 100, `${runs} runs`);
  });

  test("a request that only waits in the queue writes nothing", async () => {
    const body = { writes: [{ bucket, key: "awaited", value: "MQ==" }], onlyWait: "put" };
    assert.match((await post(body, { "Murmur-Call": "c7 0 12" })).detail, /only waited/);
    assert.match((await post(body, { "Murmur-Call": "c7 -1" })).detail, /^Murmur-Call takes/);
    assert.match((await post(body, { "Idempotency-Key": "k" })).detail, /onlyWait/);
    assert.deepEqual(await valuesOf("awaited"), [undefined]);
  });

  test("a call that is repeated under its name has the outcome of the first", async () => {
    const create = (idempotencyKey: string, value = 1) =>
      db.transact({ writes: [{ bucket, key: "once", value, ifAbsent: true }] }, { idempotencyKey });
    const first = await create("made");
    assert.equal((await create("refused")).ok, false);
    await db.bucket(bucket).delete("once");
    assert.deepEqual(await create("made"), first);
    assert.equal((await create("refused")).ok, false);
    await assert.rejects(create("made", 2), { code: "id-reused" });
    assert.deepEqual(await valuesOf("once"), [undefined]);
  });

  test("a first attempt that a proxy sends twice is not refused because of its own commit", async () => {
    const writes = ["twice 1", "twice 2"].map((key) => ({ bucket, key, value: "MQ==", ifAbsent: true }));
    const send = () => post({ writes, firstAttempt: true }, { "Idempotency-Key": "twice" });
    const first = await send();
    assert.equal(first.results.length, 2);
    assert.deepEqual(await send(), first);
  });

  test("each write expires by its own ttl", async () => {
    const ttls = { short: 1, brief: "1ms", long: "1h" };
    await db.transaction((tx) => {
      for (const [key, ttl] of Object.entries(ttls)) tx.put(bucket, key, 1, { ttl });
    });
    await eventually(
      () => db.transaction((tx) => tx.getMany(bucket, Object.keys(ttls))),
      (reads) => reads.map(({ found }) => found).join() === "false,false,true",
    );
  });

  test("concurrent transfers all count", async () => {
    const transfer = async (tx: Transaction) => {
      const [from, to] = await tx.getMany<number>(bucket, ["from", "to"]);
      tx.put(bucket, "from", (from?.value ?? 0) - 1);
      tx.put(bucket, "to", (to?.value ?? 0) + 1);
    };
    await Promise.all([1, 2, 3, 4].map(() => db.transaction(transfer)));
    assert.deepEqual(await valuesOf("from", "to"), [-4, 4]);
  });

  test("the function reads its own writes, of cells too, and an error discards them", async () => {
    await db.bucket("lines").put("order", "old", { sort: "1" });
    const cells = ["1", "2"].map((sort) => ({ key: "order", sort }));
    const read = async (tx: Transaction) => (await tx.getMany("lines", cells)).map(({ value }) => value);
    const move = (tx: Transaction) => {
      tx.delete("lines", "order", { sort: "1" });
      tx.put("lines", "order", { n: 2 }, { sort: "2" });
      return read(tx);
    };
    await assert.rejects(
      db.transaction((tx) => move(tx).then(() => Promise.reject(new Error("mine")))),
      /mine/,
    );
    assert.deepEqual(await db.transaction(read), ["old", undefined]);
    assert.deepEqual(await db.transaction(move), [undefined, { n: 2 }]);
    assert.deepEqual(await db.transaction(read), [undefined, { n: 2 }]);
  });

  for (const end of ["result", "error"]) {
    test(`no ${end} comes from values that never existed together, however busy the writers are`, async () => {
      let runs = 0;
      await setAll(0, "left", "right");
      const seen = await db.transaction(async (tx) => {
        const left = await tx.get(bucket, "left");
        await setAll(++runs, "left", "right");
        const right = await tx.get(bucket, "right");
        if (end === "error") assert.equal(left.value, right.value);
        return [left.value, right.value];
      });
      assert.deepEqual([seen, runs], [[1, 1], 2]);
    });
  }

  test("a key that was only read is a condition too, also when it had no value", async () => {
    let runs = 0;
    const work = async (tx: Transaction) => {
      await tx.get(bucket, "watched");
      await setAll(++runs, "watched");
      tx.put(bucket, "skewed", 1);
    };
    await assert.rejects(db.transaction(work, { runsMax: 2 }), { code: "conflict", mayHaveApplied: false });
    assert.deepEqual(await valuesOf("watched", "skewed"), [2, undefined]);
  });

  test("a lower fencing token is an error, and no reason to run again", async () => {
    await db.bucket(bucket).put("guarded", 1, { fence: 7 });
    await assert.rejects(
      db.transaction((tx) => tx.put(bucket, "guarded", 2, { fence: 6 })),
      { code: "fenced" },
    );
  });

  test("a forgotten await commits nothing", async () => {
    let late: Promise<void> = Promise.resolve();
    const careless = (tx: Transaction) => {
      tx.put(bucket, "half", 1);
      late = tx.get(bucket, "other").then(() => tx.put(bucket, "other", 1));
    };
    await assert.rejects(db.transaction(careless), /await each tx.get/);
    await assert.rejects(late, /has ended/);
    assert.deepEqual(await valuesOf("half"), [undefined]);
  });

  test("the client and the route refuse a mistake with its place", async () => {
    const address = { bucket, key: "never" };
    const write = { ...address, value: "MQ==" };
    const mistakes: [object, RegExp][] = [
      [{ writes: [write, { ...write, bucket: "plain" }] }, /writes\[1\]: .*the bucket "plain" is not agreed/],
      [
        { writes: [{ ...write, ifAbsend: true }] },
        /writes\[0\]: unknown (field|option) "ifAbsend"; did you mean ifAbsent/,
      ],
      [{ writes: [{ ...write, context: "" }] }, /unknown (field|option) "context"/],
      [{ writes: [write], check: [] }, /did you mean checks/],
      [{ writes: [{ ...write, delete: true }] }, /writes\[0\].*a delete has no/],
      [{ writes: [{ ...write, key: "" }] }, /writes\[0\]/],
      [{ checks: [address] }, /checks\[0\]: a check needs a condition/],
      [{ writes: [write], checks: [{ ...address, ifAbsent: true }] }, /checks\[0\]: the same key as writes\[0\]/],
      [{ writes: Array(101).fill(write) }, /at most 100 keys/],
    ];
    for (const [items, message] of mistakes) {
      await assert.rejects(db.transact(items as TransactItems), { name: "BadRequestError", message });
      assert.match((await post(items)).detail, message);
    }
    assert.match((await post({ writes: [write], reads: [address] })).detail, /or reads alone/);
    assert.deepEqual(await valuesOf("never"), [undefined]);
  });

  test("murmur transact keeps the digits of values, and exits with 7 if a condition fails", async () => {
    const run = (json: string) => murmur(["transact", "-", "--node", node.url, "--timeout", "20s"], json);
    const create = '{"writes":[{"bucket":"accounts","key":"exact","value":{"id":1726275868403174266},"version":null}]}';
    assert.equal((await run(create)).code, 0);
    const again = await run(create);
    assert.equal(again.code, 7);
    assert.match(again.stderr, /does not hold for accounts\/exact/);
    const { stdout } = await run('{"reads":[{"bucket":"accounts","key":"exact"}]}');
    assert.match(stdout, /^accounts\/exact\t\S+\t\{"id":1726275868403174266\}\n$/);
    assert.match((await run('{"reads":[{"bucket":"accounts","key":"a","sort":"s"}]}')).stderr, /reads\[0\]\.sort/);
    for (const wrong of ["{", "[]", '{"writes":[1]}']) assert.equal((await run(wrong)).code, 2, wrong);
  });

  test("murmur transact --json tells when a value expires", async () => {
    await node.db.bucket(bucket).put("brief", 1, { ttl: "1h" });
    const reads = JSON.stringify({ reads: [{ bucket, key: "brief" }] });
    const { stdout } = await murmur(["transact", "-", "--json", "--node", node.url, "--timeout", "20s"], reads);
    assert.deepEqual(new Date(JSON.parse(stdout).expiresAt), (await node.db.bucket(bucket).get("brief")).expiresAt);
  });
});

describe("transactions whose responses are lost", () => {
  const writes = [{ bucket, key: "a", value: 1 }];

  async function start(context: TestContext) {
    const cluster = await FakeCluster.start(1);
    cluster.clockMs = 1_000_000;
    const db = new MurmurClient({ nodes: cluster.urls, timeoutMs: LONG_MS, limits: { attemptsMax: 2 } });
    context.after(() => db.close().then(() => cluster.stop()));
    return { db, node: cluster.node("n1") };
  }

  test("all attempts have one name and beginning, and the function does not run again", async (context) => {
    const { db, node } = await start(context);
    node.instead = (_, response) => problem(response, 504, "timeout", { mayHaveApplied: node.asked.length === 1 });
    let runs = 0;
    await assert.rejects(
      db.transaction((tx) => tx.put(bucket, "a", ++runs)),
      { code: "timeout", mayHaveApplied: true },
    );
    assert.equal(runs, 1);
    const calls = new Set(node.asked.map(({ headers }) => `${headers["idempotency-key"]} ${headers["murmur-began"]}`));
    assert.match([...calls].join(), /^[0-9a-f]{32} \d{10}$/);
    assert.deepEqual(
      node.asked.map(({ body }) => JSON.parse(String(body)).firstAttempt),
      [true, false, false, false, false, false],
    );
  });

  test("a commit begins anew after `unavailable`, but only while no attempt can have committed", async (context) => {
    const { db, node } = await start(context);
    node.instead = (_, response) => {
      if (node.asked.length === 4) return reply(response, 200, { results: [{ status: 204, context: "v" }] });
      if (node.asked.length === 2) return problem(response, 504, "timeout", { mayHaveApplied: true });
      return problem(response, 503, "unavailable", { mayHaveApplied: false });
    };
    assert.ok((await db.transact({ writes })).ok);
    const [refused, ...others] = node.asked.map(({ headers }) => Number(headers["murmur-began"]));
    assert.ok((refused as number) < (others[0] as number));
    assert.equal(new Set(others).size, 1);
    assert.deepEqual(
      node.asked.map(({ body }) => JSON.parse(String(body)).firstAttempt),
      [true, true, false, false],
    );
  });

  test("a refused call stays in the nodes' queue under one name, and runs again when it is first", async (context) => {
    const { db, node } = await start(context);
    const advice = ["later", "later", "now"];
    node.instead = (_, response) => {
      const turn = advice.shift();
      if (turn !== undefined) response.setHeader("Murmur-Turn", turn);
      if (turn !== undefined) return problem(response, 412, "precondition-failed", { failed: [] });
      response.end(JSON.stringify({ results: [{ status: 204, context: "" }] }));
      return true;
    };
    await db.transaction((tx) => tx.put(bucket, "a", 1));
    const waits = node.asked.map(({ body }) => JSON.parse(String(body)).onlyWait === "transaction");
    assert.deepEqual(waits, [false, true, true, false]);
    assert.match(
      [...new Set(node.asked.map(({ headers }) => String(headers["murmur-call"]).split(" ")[0]))].join(),
      /^[0-9a-f]{32}$/,
    );
  });

  test("after a second attempt, only a refusal that is remembered is the outcome", async (context) => {
    const { db, node } = await start(context);
    node.instead = (_, response) => {
      if (node.asked.length === 1) return problem(response, 504, "timeout", { mayHaveApplied: true });
      if (node.asked.length === 2)
        return problem(response, 412, "precondition-failed", { failed: [], remembered: false });
      return reply(response, 200, { results: [{ status: 204, context: "v" }] });
    };
    assert.deepEqual(await db.transact({ writes }), { ok: true, versions: ["v"], failed: [] });
  });
});

for (const [datacenter, keeper, next] of [
  [undefined, "n3", "n2"],
  ["near", "n2", "n1"],
] as const) {
  test(`only contended keys go to the keeper of the queue, within the datacenter ${datacenter}`, async (context) => {
    const cluster = await FakeCluster.start(3);
    cluster.clockMs = 1_000_000;
    cluster.preference = ["n3", "n2", "n1"];
    cluster.datacenterOf = (id) => (id === "n3" ? "far" : "near");
    const db = new MurmurClient({ nodes: cluster.urls, timeoutMs: LONG_MS, ...(datacenter && { datacenter }) });
    context.after(() => db.close().then(() => cluster.stop()));
    for (const node of cluster.nodes) {
      node.instead = (_, response) => {
        if (cluster.asked.length > 1) return reply(response, 200, { results: [{ status: 204, context: node.id }] });
        response.setHeader("Murmur-Turn", "now");
        return problem(response, 412, "precondition-failed", { failed: [] });
      };
    }
    const coordinatorsOf = async (key: string) => {
      const results = await Promise.all([1, 2, 3].map((value) => db.transact({ writes: [{ bucket, key, value }] })));
      return [...new Set(results.flatMap(({ versions }) => versions))];
    };

    await db.transaction((tx) => tx.put(bucket, "contended", 1));
    assert.deepEqual(await coordinatorsOf("contended"), [keeper]);
    assert.ok((await coordinatorsOf("quiet")).length > 1);
    await cluster.node(keeper).stop();
    assert.deepEqual(await coordinatorsOf("contended"), [next]);
  });
}

test("a key counts as contended for ten seconds, and among the last thousand", () => {
  const contended = new ContendedKeys();
  const keys = Array.from({ length: 1001 }, (_, index) => ({ bucket, key: `k${index}` }));
  contended.add(keys, 0);
  assert.equal(contended.hasAny(keys.slice(0, 1), 0), false);
  assert.equal(contended.hasAny(keys, 9999), true);
  assert.equal(contended.hasAny(keys, 10_000), false);
});
