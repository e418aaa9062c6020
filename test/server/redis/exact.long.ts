/** `redis: { keys: exact }` in clusters of processes: atomic changes through all nodes, failover, and the way there. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Redis } from "ioredis";
import { Deadline, eventually } from "../../eventually.js";
import { DETECTS_FAILURES_SLOWLY, PATIENCE_MS } from "../../patience.js";
import { startCluster } from "../../patient-cluster.js";
import { ProcessCluster } from "../../process-cluster.js";
import { lua, nodeFor, RawClient, type Shown } from "./harness.js";

const portOf = (url: string): number => Number(new URL(url).port);

test("exact keys at three nodes", async (context) => {
  const cluster = await startCluster(
    { redis: "exact", limits: { scriptMsMax: PATIENCE_MS, publishWaitMs: 60_000 } },
    DETECTS_FAILURES_SLOWLY,
  );
  context.after(() => cluster.stop());
  const ports = cluster.urls.map(portOf);
  const openAll = (): Promise<RawClient[]> => Promise.all(ports.map((port) => RawClient.to(port)));
  const clients = await openAll();
  const last = clients[2] as RawClient;

  await context.test("no reader sees a part of a transaction, and none is lost", async () => {
    const rounds = 8;
    let isDone = false;
    const write = async (client: RawClient, index: number): Promise<void> => {
      for (let round = 0; round < rounds; round++) {
        const replies = await client.pipeline(["MULTI", "DECR from", "INCR to", "EXEC", `MSET a ${index} b ${index}`]);
        assert.match(String(replies.slice(3)), /^-(\d+),\1,\+OK$/);
      }
    };
    const read = async (client: RawClient): Promise<void> => {
      for (const deadline = new Deadline(); !isDone; deadline.check()) {
        await client.expect(["MGET from to a b", /^-?(\d*),\1,(\d?),\2$/]);
      }
    };
    const readers = await openAll();
    const writing = Promise.all(clients.map(write)).finally(() => {
      isDone = true;
    });
    await Promise.all([writing, ...readers.map(read)]);
    await last.expect(["GET to", String(3 * rounds)]);
  });

  await context.test("an MSET and a MULTI of 1,000 keys race beside readers, and leave no mixture", async () => {
    const keys = Array.from({ length: 1000 }, (_, index) => `cached${index}`);
    const [one, other] = clients as [RawClient, RawClient];
    let isDone = false;
    const read = async (client: RawClient): Promise<void> => {
      for (const deadline = new Deadline(); !isDone; deadline.check()) {
        await client.expect(["MGET cached0 cached500 cached999", /^(\w*),\1,\1$/]);
      }
    };
    const writing = Promise.all([
      one.ask(["MSET", ...keys.flatMap((key) => [key, "mset"])]),
      other.pipeline(["MULTI", ...keys.map((key) => `SET ${key} multi EX 1000`).reverse(), "EXEC"]),
    ]).finally(() => {
      isDone = true;
    });
    const [[set, replies]] = await Promise.all([writing, read(last)]);
    assert.deepEqual([set, replies.at(-1)], ["+OK", keys.map(() => "+OK")]);
    await last.expect([["MGET", ...keys], /^(mset|multi)(,\1){999}$/], [["DEL", ...keys], 1000]);
  });

  await context.test("of clients that race with RENAME, MSETNX or WATCH, exactly one wins", async () => {
    const race = async (commands: (index: number) => string[]): Promise<string[]> => {
      const replies = await Promise.all(clients.map((client, index) => client.pipeline(commands(index))));
      return replies.map((own) => String(own.at(-1))).sort();
    };
    for (let round = 0; round < 3; round++) {
      await last.pipeline(["FLUSHDB", "SET prize v"]);
      assert.deepEqual(await race((index) => [`RENAME prize won${index}`]), [
        "+OK",
        ...Array(2).fill("-ERR no such key"),
      ]);
      assert.deepEqual(await race((index) => [`MSETNX own${index} v seat v`]), ["0", "0", "1"]);
      await race(() => ["WATCH w0 w1 w2"]);
      assert.deepEqual(await race((index) => ["MULTI", `INCR w${index}`, "EXEC"]), ["1", "null", "null"]);
      await last.expect(["DBSIZE", 4]);
    }
  });

  await context.test("RENAME collects each increment once, and INCR gives no number twice", async () => {
    const [collector] = (await openAll()) as [RawClient];
    let isCounting = true;
    const count = async (client: RawClient): Promise<Shown[]> => {
      const ids: Shown[] = [];
      for (let left = 15; left > 0; left--) ids.push((await client.pipeline(["INCR hits", "INCR ids"]))[1] as Shown);
      return ids;
    };
    const counting = Promise.all(clients.map(count)).finally(() => {
      isCounting = false;
    });
    let collected = 0;
    for (const deadline = new Deadline(); isCounting; deadline.check()) {
      if ((await collector.ask("RENAME hits taken")) === "+OK") collected += Number(await collector.ask("GET taken"));
    }
    assert.equal(collected + Number(await collector.ask("GET hits")), 45);
    assert.equal(new Set((await counting).flat()).size, 45);
  });

  await context.test("scripts that compete for a key publish once each, after their commit", async () => {
    const listener = await RawClient.to(ports[1] as number);
    await listener.ask("PSUBSCRIBE count*");
    const script = lua("return redis.call('PUBLISH', 'counted', redis.call('INCR', KEYS[1]))", "2 count beside");
    const replies = Promise.all((await openAll()).map((client) => client.pipeline(Array(4).fill(script))));
    const counts = new Set<number>();
    for (let left = 12; left > 0; left--) {
      const count = Number(((await listener.next()) as string[]).at(-1));
      assert.ok(Number(await last.ask("GET count")) >= count);
      counts.add(count);
    }
    assert.deepEqual((await replies).flat(), Array(12).fill(1));
    assert.equal(counts.size, 12);
    await listener.expect(["PING", ["pong", ""]]);
  });

  await context.test("a node that is cut off sends away only the clients that it cannot serve", async (own) => {
    const open = (): Promise<RawClient> => RawClient.to(ports[0] as number);
    const redis = new Redis({ name: "any", sentinels: ports.map((port) => ({ host: "127.0.0.1", port })) });
    own.after(() => redis.disconnect());
    await redis.on("error", () => {}).set("k", "v");
    const weak = await open();
    await weak.ask("READONLY");
    const commonPort = async (client: RawClient): Promise<number> =>
      Number(((await client.ask("SENTINEL get-master-addr-by-name onemaster")) as string[])[1]);
    for (const client of clients) assert.equal(await commonPort(client), ports[0]);
    await cluster.partition(["n1"], ["n2", "n3"]);
    await eventually(async () => (await weak.ask("SENTINEL get-master-addr-by-name any")) === null);
    await weak.expect(["SENTINEL masters", /flags,s_down,o_down,master/], ["ROLE", /^slave/]);
    await weak.expect(["INFO replication", /role:slave/], ["HELLO 2", /role,replica/]);
    for (const commands of [["GET k"], ["MGET a b"], ["MSET a 1 b 2"], ["WATCH k"], ["MULTI", "INCR a", "EXEC"]]) {
      const client = await open();
      assert.match(String((await client.pipeline(commands)).at(-1)), /^-NOREPLICAS/);
      await client.expect(["PING", "closed"]);
    }
    await eventually(async () => (await redis.set("k", "w").catch(() => {})) === "OK");
    await weak.expect(["LLEN k", /^-UNSUPPORTED/], ["GET absent", null]);
    await eventually(async () => (await commonPort(last)) === ports[1]);
    await cluster.heal();
    await eventually(async () => (await weak.ask("SENTINEL get-master-addr-by-name any")) !== null);
  });

  await context.test("a client that was given one node as a sentinel outlives it", async () => {
    const redis = new Redis({ name: "any", db: 7, sentinels: [{ host: "127.0.0.1", port: ports[0] as number }] });
    context.after(() => redis.disconnect());
    redis.on("error", () => {});
    await redis.mset("a", "1", "b", "2");
    await cluster.kill("n1");
    assert.deepEqual(await redis.mget("a", "b"), ["1", "2"]);
    assert.equal(await redis.flushdb(), "OK");
    assert.deepEqual(await redis.keys("*"), []);
    redis.disconnect();
  });

  await context.test("without a majority, commands on all keys fail, and INFO still answers", async () => {
    await cluster.kill("n2");
    await eventually(async () => /s_down.*s_down/.test(String(await last.ask("SENTINEL sentinels any"))));
    await last.expect(["INFO all", /# Keyspace\r\n$/], ["KEYS *", /^-NOREPLICAS/]);
    await (await RawClient.to(ports[2] as number)).expect(["FLUSHDB", /^-NOREPLICAS/]);
  });
});

test("a command on more large values than the budget of reads holds is refused with its remedy", async (context) => {
  const { open } = await nodeFor(context, "  keys: exact\n");
  const client = await open();
  const keys = Array.from({ length: 150 }, (_, index) => `large${index}`);
  const value = "v".repeat(1_000_000);
  for (const key of keys) await client.expect([["SET", key, value], "+OK"]);

  await client.expect([["DEL", ...keys], /^-UNSUPPORTED .*name fewer keys at once/]);
  // A read that is no snapshot does not keep the values.
  await client.expect([["EXISTS", ...keys], 150]);
  await client.expect([["DEL", ...keys.slice(40)], 110], [["EXISTS", ...keys], 40]);
});

test("a cluster with merged keys refuses the line until they are exported, and then imports them", async (context) => {
  const merged = { lines: ["buckets: { redis: { type: redis } }"] };
  const exact = { lines: [...merged.lines, "redis: { keys: exact }"] };
  const cluster = await ProcessCluster.create({ nodes: 3, ...merged });
  context.after(() => cluster.close());
  await cluster.startAll();
  const open = (id: string): Promise<RawClient> => RawClient.to(portOf(cluster.url(id)));
  const run = async (line: string, input?: string): Promise<string> => {
    const { code, out, err } = await cluster.command(line.split(" "), input);
    assert.equal(code, 0, err);
    return out;
  };
  const restart = async (id: string, file: typeof merged): Promise<void> => {
    if (cluster.running.includes(id)) await cluster.kill(id);
    cluster.writeFile(cluster.file, file);
    await cluster.start(id);
    await cluster.allSeeAll();
  };
  const inDatabases = (commands: string[]): string[] => [0, 15].flatMap((db) => [`SELECT ${db}`, ...commands]);
  const writes = ["SET s\xff \xfe EX 9000", "INCR n", "HSET h f \xfe", "EXPIRE h 9000", "SADD m a", "ZADD z 1.5 a"];
  const reads = ["MGET s\xff n", "TTL n", "HGETALL h", "SMEMBERS m", "ZSCORE z a", "DBSIZE"];
  const before = await open("n1");
  await before.pipeline(["MURMUR.LEVEL w=ALL", ...inDatabases(writes)]);

  await cluster.kill("n3");
  cluster.writeFile(cluster.file, exact);
  assert.match(await cluster.refusalOf("n3", cluster.file), /would hide.*murmur export redis.*murmur import/);
  await restart("n3", merged);
  const exported = await run("export redis --consistency ALL");
  await run("bucket clear redis --consistency ALL --yes");

  await restart("n3", exact);
  await before.expect(["SET k v", /^-NOREPLICAS .* of n3 differ in the line/]);
  await (await open("n3")).expect(["KEYS *", /^-NOREPLICAS .* differ in the line/]);
  await restart("n2", exact);
  await restart("n1", exact);
  await run("import - --bucket redis-exact", exported);
  const after = await open("n2");
  const expected = ["+OK", ["\xfe", "1"], -1, ["f", "\xfe"], ["a"], "1.5", 5];
  assert.deepEqual(await after.pipeline(inDatabases(reads)), [...expected, ...expected]);
  await after.expect(["HSETNX h g v", 1], ["TTL h", /^[89]\d{3}$/], ["TTL s\xff", /^[89]\d{3}$/]);

  await cluster.kill("n2", "SIGTERM");
  cluster.writeFile(cluster.file, merged);
  assert.match(await cluster.refusalOf("n2", cluster.file), /put that line back/);
});

test("a node refuses a new rule that would hide its keys, unless the file says that it may", async (context) => {
  const cluster = await ProcessCluster.create({ nodes: 1, lines: ["redis: { keys: exact }"] });
  context.after(() => cluster.close());
  const ask = async (command: string) => (await RawClient.to(portOf(cluster.url("n1")))).ask(command);
  const changeTo = async (redis: string) => {
    if (cluster.running.includes("n1")) await cluster.kill("n1", "SIGTERM");
    cluster.writeFile(cluster.file, { lines: [`redis: { keys: exact, ${redis} }`] });
  };
  await cluster.startAll();
  await ask("SET lock:a 1");

  const rules = 'rules: [{ keys: "lock:*", bucket: locks }]';
  await changeTo(rules);
  assert.match(await cluster.refusalOf("n1", cluster.file), /would hide keys of the bucket redis-exact .*"lock:a"/);
  await changeTo(`${rules}, mayHide: [redis-exact]`);
  await cluster.startAll();
  await changeTo(rules);
  await cluster.startAll();
  await ask("SET lock:b 1");
  await changeTo("rules: []");
  assert.match(await cluster.refusalOf("n1", cluster.file), /would hide keys of the bucket locks .*"lock:b"/);
});
