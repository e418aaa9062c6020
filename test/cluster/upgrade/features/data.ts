/** The features with which an application reads and writes, through the client and the CLI. */
import assert from "node:assert/strict";
import { eventually } from "../../../eventually.js";
import { PATIENCE_MS } from "../../../patience.js";
import type { Feature } from "./door.js";

export const MERGE_FUNCTION = `export default (siblings) => [...new Set(siblings.flatMap(({ value }) => value))].sort();\n`;

export function dataBuckets(merge: string) {
  return {
    stamped: { clientStamps: true },
    merged: { type: "siblings", merge },
    counters: { type: "counter" },
    coalesced: { type: "counter", coalesce: "2ms" },
    sliding: { type: "counter", ttl: "1d" },
    sets: { type: "set" },
    maps: { type: "map" },
    rows: { type: "row" },
    scores: { type: "row", cells: "counter" },
    agreed: { writes: "agreed" },
    "agreed-rows": { type: "row", writes: "agreed" },
    indexed: { indexes: { byTag: ["tags[]"] } },
    followed: { feed: true },
  } as const;
}

const ALL = { consistency: "ALL" } as const;
const HOUR_MS = 3_600_000;
const inHours = (hours: number) => new Date(Date.now() + hours * HOUR_MS);

const registers: Feature = async ({ db }, name) => {
  const plain = db.bucket("plain");
  await db.ready();
  await plain.put(name, { id: 1726275868403174267n }, { ttl: "1h" });
  const { expiresAt } = await plain.get(name);
  assert.ok(expiresAt !== undefined);
  await db.batch({ writes: ["a", "b", "c/1"].map((key) => ({ bucket: "plain", key: `${name}/${key}`, value: key })) });
  await plain.delete(`${name}/b`);
  await plain.deleteAll({ prefix: `${name}/c/` });
  await db.bucket("stamped").put(name, "stamped", { stamp: Date.now() * 1000 });
  await db.bucket("stamped").put(name, "early", { stamp: (Date.now() - 60_000) * 1000 });

  return async ({ db }) => {
    const plain = db.bucket("plain");
    const found = await plain.get(name, ALL);
    assert.deepEqual([found.value, found.expiresAt], [{ id: 1726275868403174267n }, expiresAt]);
    const many = await plain.getMany([`${name}/a`, `${name}/b`], { consistency: "ALL", hedge: "tied" });
    assert.deepEqual(
      many.map(({ value }) => value),
      ["a", undefined],
    );
    const prefix = `${name}/`;
    assert.deepEqual(await Array.fromAsync(plain.eachKey({ prefix })), [`${name}/a`]);
    assert.deepEqual(await Array.fromAsync(plain.entries({ prefix }), ({ value }) => value), ["a"]);
    assert.equal((await db.bucket("stamped").get(name, ALL)).value, "stamped");
  };
};

const mergeFunctions: Feature = async ({ db }, name) => {
  for (const item of ["pen", "ink"]) await db.bucket("merged").put(name, [item]);

  return async ({ db }) => {
    assert.deepEqual((await db.bucket("merged").get(name, ALL)).value, ["ink", "pen"]);
    assert.equal((await db.bucket("merged").get(name, { merge: "never" })).siblings.length, 2);
  };
};

const countersSetsAndMaps: Feature = async ({ db }, name) => {
  await Promise.all([1, 2, 3].map((by) => db.bucket("coalesced").add(name, by)));
  await db.bucket("sets").addTo(name, ["red", "green"]);
  await db.bucket("sets").editSet(name, { add: ["blue"], remove: ["green"] });
  await db
    .bucket("maps")
    .editMap(name, { set: { age: 36, old: 1 }, counters: { visits: 2 }, sets: { tags: { add: ["a"] } } });
  await db.bucket("maps").editMap(name, { remove: ["old"] });

  return async ({ db }) => {
    assert.equal((await db.bucket("coalesced").count(name, ALL)).value, 6);
    assert.deepEqual(await db.bucket("sets").has(name, ["red", "green", "blue"], ALL), [true, false, true]);
    assert.deepEqual((await db.bucket("maps").fields(name, ALL)).value, { age: 36, visits: 2, tags: ["a"] });
    assert.equal(await db.bucket("maps").field(name, "age"), 36);
  };
};

const expiryAndTouch: Feature = async ({ db }, name) => {
  const [first, extended] = [{ expiresAt: inHours(1) }, { expiresAt: inHours(2) }];
  const cell = { sort: "cell" };
  await db.bucket("counters").add(name, 1, first);
  await db.bucket("sets").addTo(name, "a", first);
  await db.batch({ writes: [{ bucket: "maps", key: name, op: { set: { a: 1 } }, ...first }], partial: false });
  await db.bucket("scores").add(name, 1, { ...first, ...cell });
  await db.bucket("agreed").put(name, 1, first);
  for (const bucket of ["counters", "sets", "maps", "agreed"]) assert.ok(await db.bucket(bucket).touch(name, extended));
  assert.ok(await db.bucket("scores").touch(name, { ...extended, ...cell }));
  await db.bucket("sliding").add(name, 1);
  await db.bucket("counters").add(`${name}/brief`, 1, { ttl: "1s" });

  return async ({ db }) => {
    const reads = await Promise.all([
      db.bucket("counters").count(name, ALL),
      db.bucket("sets").elements(name, ALL),
      db.bucket("maps").fields(name, ALL),
      db.bucket("scores").count(name, { ...ALL, ...cell }),
      db.bucket("agreed").get(name),
    ]);
    assert.deepEqual(
      reads.map(({ value, expiresAt }) => [value, expiresAt]),
      [1, ["a"], { a: 1 }, 1, 1].map((value) => [value, extended.expiresAt]),
    );
    assert.ok(Number((await db.bucket("sliding").count(name, ALL)).expiresAt) > Number(extended.expiresAt));
    await eventually(async () => !(await db.bucket("counters").exists(`${name}/brief`, ALL)));
  };
};

const rows: Feature = async ({ db }, name) => {
  for (const sort of ["a", "b", "c", "d"]) await db.bucket("rows").put(name, sort, { sort });
  await db.bucket("rows").clearCells(name, { to: "b" });
  await db.bucket("rows").deleteAllCells(name, { from: "d" });

  return async ({ db }) =>
    assert.deepEqual(await Array.fromAsync(db.bucket("rows").eachCell(name, ALL), ({ value }) => value), ["b", "c"]);
};

const idempotencyKeys: Feature = async (first, name) => {
  const check = async ({ db } = first) => {
    const once = { idempotencyKey: name };
    await db.bucket("counters").add(name, 5, once);
    assert.equal((await db.bucket("counters").count(name, ALL)).value, 5);
    assert.ok(await db.bucket("agreed").create(name, 1, once));
  };
  await check();
  return check;
};

const sessions: Feature = async ({ db }, name) => {
  const tokens: string[] = [];
  for (const session of [db.session(), db.session(undefined, { remember: "writes" })]) {
    await session.bucket("plain").put(`${name}/${tokens.length}`, "mine");
    tokens.push(session.token());
  }

  return async ({ db }) => {
    for (const [index, token] of tokens.entries())
      assert.equal((await db.session(token).bucket("plain").get(`${name}/${index}`)).value, "mine");
  };
};

const conditions: Feature = async ({ db }, name) => {
  const agreed = db.bucket<number>("agreed");
  assert.ok(await agreed.create(name, 0));
  const { version } = await agreed.get(name);
  assert.ok((await agreed.compareAndSet(name, 1, { version })).ok);
  await Promise.all([1, 2, 3].map(() => agreed.update(name, (value = 0) => value + 1)));
  // Puts that wait for each other make the key a busy one.
  await Promise.all(Array.from({ length: 10 }, () => agreed.put(`${name}/busy`, 7)));

  return async ({ db }) => {
    assert.equal((await db.bucket("agreed").compareAndSet(name, -1, { version })).ok, false);
    const reads = await db.bucket("agreed").getMany([name, `${name}/busy`]);
    assert.deepEqual(
      reads.map(({ value }) => value),
      [4, 7],
    );
  };
};

const locks: Feature = async ({ db }, name) => {
  const lock = await db.bucket("agreed").lock(name, { ttl: "1h" });
  await lock.renew();
  await lock.release();

  return async ({ db }) => {
    const token = await db.bucket("agreed").lead(name, { ttl: "1h" }, (leader) => leader.token);
    assert.ok(token > lock.token, `the fencing token ${token} follows ${lock.token}`);
  };
};

const transactions: Feature = async ({ db }, name) => {
  const cell = { sort: "cell" };
  const writes = [
    { bucket: "agreed", key: name, value: 10, ifAbsent: true },
    { bucket: "agreed-rows", key: name, value: 0, ...cell },
  ];
  assert.ok((await db.transact({ writes })).ok);

  return ({ db }) =>
    db.transaction(async (tx) => {
      const [from, to] = [await tx.get<number>("agreed", name), await tx.get<number>("agreed-rows", name, cell)];
      assert.equal(Number(from.value) + Number(to.value), 10);
      tx.put("agreed", name, Number(from.value) - 1);
      tx.put("agreed-rows", name, Number(to.value) + 1, cell);
    });
};

const indexes: Feature = async ({ db }, name) => {
  for (const key of ["a", "b"]) await db.bucket("indexed").put(`${name}/${key}`, { tags: [name, "all"] });
  await db.bucket("indexed").put(`${name}/b`, { tags: ["all"] });

  return async ({ db }) => {
    const { items } = await db
      .bucket("indexed")
      .index("byTag")
      .find({ equal: [name] });
    assert.deepEqual(
      items.map(({ key }) => key),
      [`${name}/a`],
    );
  };
};

const feeds: Feature = async ({ db }, name) => {
  const options = { prefix: `${name}/`, follow: false };
  await db.bucket("followed").put(`${name}/before`, 1);
  const after = (await Array.fromAsync(db.bucket("followed").changes(options))).at(-1)?.cursor;
  assert.ok(after !== undefined);
  await db.bucket("followed").put(`${name}/after`, 2);
  await db.bucket("followed").delete(`${name}/before`);

  return async ({ db }) => {
    const changes = await Array.fromAsync(db.bucket("followed").changes({ ...options, after, reset: false }));
    const last = new Map(changes.flatMap((change) => ("key" in change ? [[change.key, change.kind]] : [])));
    assert.deepEqual([last.get(`${name}/before`), last.get(`${name}/after`)], ["delete", "put"]);
  };
};

/** Nothing is stored, so the check sends a message from the door of the use to its own. */
const messages: Feature =
  async (first, name) =>
  async ({ db }) => {
    const received: string[] = [];
    const subscription = await db.subscribe(name, (message) => received.push(Buffer.from(message).toString()));
    // A message arrives at most once, and none crosses a connection that has only just begun.
    await eventually(async () => (await first.db.publish(name, "hello")).receivers > 0 && received.length > 0);
    subscription.unsubscribe();
    assert.equal(received[0], "hello");
  };

const commands: Feature = async (door, name) => {
  const patient = ["--timeout", `${PATIENCE_MS}ms`];
  const write = (command: string, bucket: string, ...words: string[]) =>
    door.command(command, [bucket, name, ...words, ...patient]);
  await write("put", "plain", "written");
  await write("add", "counters", "3", "--ttl", "1h");
  await write("touch", "counters", "--ttl", "2h");
  await write("set add", "sets", "a", "b");
  await write("set remove", "sets", "a");
  await write("map set", "maps", "a=1", "b=2");
  await write("map remove", "maps", "a");
  for (const sort of ["a", "b", "c"]) await write("put", "rows", sort, "--sort", sort);
  await write("clear", "rows", "--to", "b");
  await write("delete", "rows", "--sort", "c");
  await door.command(
    "transact",
    ["-", ...patient],
    JSON.stringify({ writes: [{ bucket: "agreed", key: name, value: 1 }] }),
  );

  return async (door) => {
    const reads = ["plain", "counters", "sets", "maps", "agreed"].map((bucket) =>
      door.command("get", [bucket, name, ...patient]),
    );
    const values = (await Promise.all(reads)).map((printed) => printed.replace(/\s/g, ""));
    assert.deepEqual(values, ["written", '{"value":3}', '{"value":["b"]}', '{"value":{"b":2}}', "1"]);
    assert.equal(await door.command("range", ["rows", name, ...patient]), "b\tb");
  };
};

export const DATA_FEATURES = {
  registers,
  mergeFunctions,
  countersSetsAndMaps,
  expiryAndTouch,
  rows,
  idempotencyKeys,
  sessions,
  conditions,
  locks,
  transactions,
  indexes,
  feeds,
  messages,
  commands,
};
