/** The features with which an operator changes buckets and tokens, and moves data. */
import assert from "node:assert/strict";
import { eventually } from "../../../eventually.js";
import { PATIENCE_MS } from "../../../patience.js";
import type { Door, Feature } from "./door.js";

const keysOf = ({ db }: Door, bucket: string) => Array.fromAsync(db.bucket(bucket).eachKey());

const alteredBuckets: Feature = async (door, name) => {
  const { db } = door;
  await db.createBucket(name, { ttl: "1d" });
  await db.bucket(name).put("cleared", { town: "Oslo" });
  await door.command("bucket clear", [name, "--yes"]);
  await db.bucket(name).put("ada", { town: "Oslo", age: 36 });
  await db.alterBucket(name, { hedge: "p99", feed: true });
  await door.command("bucket set", [name, "--ttl", "48h"]);
  await db.createIndex(name, "byTown", ["town"]);
  await door.command("index create", [name, "byAge", "age"]);
  await db.createIndex(name, "byName", ["name"], { wait: false });
  await db.dropIndex(name, "byAge");
  await door.command("index drop", [name, "byName"]);

  return async ({ db }) => {
    const { settings } = (await db.listBuckets()).find((bucket) => bucket.name === name) ?? {};
    assert.deepEqual([settings?.ttl?.value, settings?.hedge?.value], ["48h", "p99"]);
    assert.deepEqual(
      (await db.listIndexes(name)).map((index) => index.name),
      ["byTown"],
    );
    const { items } = await db
      .bucket(name)
      .index("byTown")
      .find({ equal: ["Oslo"] });
    assert.deepEqual(
      items.map(({ key }) => key),
      ["ada"],
    );
    const changes = await Array.fromAsync(db.bucket(name).changes({ follow: false }));
    assert.ok(changes.some((change) => change.kind === "put" && change.key === "ada"));
  };
};

const droppedBuckets: Feature = async (door, name) => {
  const { db } = door;
  const gone = `${name}-gone`;
  await door.command("bucket create", [gone, "--writes", "agreed"]);
  for (const bucket of [name, gone]) await db.bucket(bucket).put("dropped", 1);
  await door.command("bucket drop", [gone, "--yes"]);
  await db.dropBucket(name);
  await db.createBucket(name, { type: "counter", ttl: "1d" });
  await db.bucket(name).add("new", 1);

  return async (door) => {
    assert.deepEqual(await keysOf(door, name), ["new"]);
    await assert.rejects(door.db.bucket(gone).get("dropped"), { code: "bucket-dropped" });
  };
};

const conversions: Feature = async ({ db }, name) => {
  await db.bucket(name).put("ada", 1);
  // A conversion is abandoned if a busy machine keeps a node silent for some seconds.
  await eventually(
    () => db.alterBucket(name, { writes: "agreed" }).catch((error: Error) => error),
    (outcome) => !(outcome instanceof Error),
  );

  return async ({ db }) => {
    assert.equal(await db.bucket(name).create("ada", 2), false);
    assert.equal(await db.bucket<number>(name).update("ada", (value) => value), 1);
  };
};

const tokens: Feature = async (door, name) => {
  const create = (id: string) => door.command("token create", [id, "--role", "read:plain", "--ttl", "1d"]);
  const [reader, revoked] = [await create(name), await create(`${name}-revoked`)];
  await door.command("token revoke", [`${name}-revoked`]);

  return async (door) => {
    const outcomeOf = (token: string, bucket: string) => {
      const db = door.clientWith(token);
      const read = db.bucket(bucket).get(name, { timeoutMs: PATIENCE_MS });
      return read
        .then(
          () => 200,
          ({ status }) => status,
        )
        .finally(() => db.close());
    };
    // A node that has just started may have yet to hear of a token.
    await eventually(
      () => Promise.all([outcomeOf(reader, "plain"), outcomeOf(reader, "agreed"), outcomeOf(revoked, "plain")]),
      (statuses) => statuses.join() === "200,403,401",
    );
  };
};

const exportsAndImports: Feature = async (door, name) => {
  await door.db.bucket(name).put("ada", { age: 36 }, { ttl: "1h" });
  const { expiresAt } = await door.db.bucket(name).get("ada");
  const exported = await door.command("export", [name]);
  await door.command("import", ["-", "--bucket", `${name}-copy`], `${exported}\n`);

  return async (door) => {
    assert.equal(await door.command("export", [name]), exported);
    const copy = await door.db.bucket(`${name}-copy`).get("ada");
    assert.deepEqual([copy.value, copy.expiresAt], [{ age: 36 }, expiresAt]);
  };
};

export const ADMINISTRATION_FEATURES = { alteredBuckets, droppedBuckets, conversions, tokens, exportsAndImports };

/** It pauses all transactions, and reads the stores of all nodes. */
export const backups: Feature = async (door, name) => {
  const folder = door.pathOf(name);
  await door.db.bucket(name).put("ada", "right");
  await door.commandWithFile("config check");
  await door.commandWithFile("hints", ["--wait"]);
  await door.commandWithFile("repair");
  await door.commandWithFile("backup", [folder]);
  await door.db.bucket(name).put("ada", "wrong");
  await door.commandWithFile("bucket rewind", [name, "--from-backup", folder, "--no-undo", "--yes"]);

  return async (door) => {
    assert.equal((await door.db.bucket(name).get("ada")).value, "right");
    assert.match(await door.commandWithFile("export", [name, "--from-backup", folder]), /"right"/);
  };
};
