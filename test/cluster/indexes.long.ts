/** With real nodes, random queries equal a filtered export: after a node was down, after a restore, and after a clear. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { type FindOptions, MurmurClient } from "../../src/client/client.js";
import { murmur } from "../cli/harness.js";
import { eventually } from "../eventually.js";
import { DETECTS_FAILURES_SLOWLY, PATIENCE_MS } from "../patience.js";
import { startCluster } from "../patient-cluster.js";
import { SEED } from "../seed.js";

const FIELDS = ["owner.name", "-size"];
const NAMES = ["ada", "adam", "bob", "Éva", "", "7"];
/** `created` gets its index by the command, when it has data. */
const BUCKETS = {
  declared: { indexes: { byOwner: FIELDS } },
  agreed: { writes: "agreed", indexes: { byOwner: FIELDS } },
  cells: { type: "row", indexes: { byOwner: FIELDS } },
  created: {},
};
const KEYS = 60;

interface Thing {
  readonly key: string;
  readonly sort?: string | undefined;
  readonly value?: { readonly owner?: { readonly name: string }; readonly size?: number } | undefined;
}

let drawn = SEED;
/** A number from 0 to `count` - 1, by the "minimal standard" generator of Park and Miller. */
function below(count: number): number {
  drawn = (drawn * 48_271 + 1) % (2 ** 31 - 1);
  return drawn % count;
}

const anyName = () => NAMES[below(NAMES.length)] as string;

function anyQuery(): FindOptions {
  const sizes = { from: below(20) - 12, to: below(20) - 8 };
  const selections = [
    {},
    { equal: [anyName()] },
    { equal: [anyName()], ...sizes },
    { prefix: "ad" },
    { from: anyName() },
  ];
  return { ...selections[below(selections.length)], reverse: below(2) === 0, limit: 3 + below(20) };
}

/** What the query must find among the things, in the order of the index. */
function filtered(things: readonly Thing[], { equal, from, to, prefix, reverse }: FindOptions): Thing[] {
  const nameOf = (thing: Thing) => thing.value?.owner?.name as string;
  const sizeOf = (thing: Thing) => thing.value?.size as number;
  const matching = things.filter((thing) => {
    if (nameOf(thing) === undefined || sizeOf(thing) === undefined) return false;
    const bounded = equal === undefined ? nameOf(thing) : sizeOf(thing);
    const isInRange = (from === undefined || bounded >= from) && (to === undefined || bounded < to);
    return isInRange && nameOf(thing).startsWith(prefix ?? "") && (equal === undefined || nameOf(thing) === equal[0]);
  });
  matching.sort((a, b) => (nameOf(a) === nameOf(b) ? sizeOf(b) - sizeOf(a) : nameOf(a) < nameOf(b) ? -1 : 1));
  return reverse ? matching.reverse() : matching;
}

test("queries equal a filtered export", async (context) => {
  // After a restore, agreed buckets wait for a multiple of this limit.
  const limits = { clockSkewMsMax: 300 };
  const cluster = await startCluster({ nodes: 4, buckets: BUCKETS, limits }, DETECTS_FAILURES_SLOWLY);
  context.after(() => cluster.stop());
  const db = new MurmurClient({ nodes: cluster.urls, timeoutMs: PATIENCE_MS });
  context.after(() => db.close());
  const command = async (...words: string[]) => {
    const { code, stdout, stderr } = await murmur([...words, "--config", cluster.file]);
    assert.equal(code, 0, stderr);
    return stdout;
  };
  const exported = async (bucket: string): Promise<Thing[]> =>
    (await command("export", bucket)).match(/.+/g)?.map((line) => JSON.parse(line)) ?? [];

  /** Overwrites or deletes two thirds of the keys. Some values get no entry. */
  async function changeKeys(): Promise<void> {
    for (const bucket of Object.keys(BUCKETS)) {
      const numbers = Array.from({ length: KEYS }, (_, number) => number).filter(() => below(3) > 0);
      const writes = numbers.map((number) => {
        const place = bucket === "cells" ? { key: `k${number % 7}`, sort: `s${number}` } : { key: `k${number}` };
        const others = [{ delete: true as const }, { value: "text" }, { value: { size: 1 } }];
        return {
          bucket,
          ...place,
          ...(others[below(12)] ?? { value: { owner: { name: anyName() }, size: below(20) - 10 } }),
        };
      });
      await db.batch({ writes, partial: false });
    }
  }

  /** Returns how many items the queries have found. */
  async function compare(thingsOf: (bucket: string) => Promise<readonly Thing[]> | readonly Thing[]): Promise<number> {
    let count = 0;
    for (const bucket of Object.keys(BUCKETS)) {
      const things = await thingsOf(bucket);
      for (const query of [{}, ...Array.from({ length: 8 }, anyQuery)]) {
        const found: Thing[] = [];
        for await (const item of db.bucket(bucket).index<Thing["value"]>("byOwner").each(query)) found.push(item);
        const expected = filtered(things, query);
        const place = `${bucket} ${JSON.stringify(query)}`;
        // Keys with equal fields may come in any order.
        const valuesOf = (all: Thing[]) => all.map(({ value }) => value);
        const linesOf = (all: Thing[]) => all.map(({ key, sort, value }) => JSON.stringify([key, sort, value])).sort();
        assert.deepEqual(valuesOf(found), valuesOf(expected), place);
        assert.deepEqual(linesOf(found), linesOf(expected), place);
        count += found.length;
      }
    }
    return count;
  }

  // The declared indexes answer as soon as startCluster has returned.
  for (const url of cluster.urls) {
    for (const bucket of ["declared", "agreed"]) {
      assert.equal((await fetch(`${url}/v1/buckets/${bucket}/indexes/byOwner?r=ALL`)).status, 200);
    }
  }
  await changeKeys();
  await cluster.drain("n2");
  await command("index", "create", "created", "byOwner", FIELDS.join());
  await changeKeys();
  await cluster.start("n2");
  await cluster.drain("n3");
  assert.ok((await compare(exported)) > 200);
  await cluster.start("n3");

  const backups = join(cluster.file, "..", "backups");
  const backedUp = new Map<string, Thing[]>();
  for (const bucket of Object.keys(BUCKETS)) backedUp.set(bucket, await exported(bucket));
  await command("backup", backups);
  await changeKeys();
  await command("index", "drop", "created", "byOwner");
  await Promise.all(cluster.nodes.map(({ id }) => cluster.kill(id)));
  await command("restore", backups, "--replace");
  await cluster.start();
  for (const url of cluster.urls) {
    await eventually(
      () => fetch(`${url}/health/ready`),
      ({ ok }) => ok,
    );
  }
  assert.ok((await compare((bucket) => backedUp.get(bucket) ?? [])) > 200);

  for (const bucket of Object.keys(BUCKETS)) await command("bucket", "clear", bucket, "--yes");
  assert.equal(await compare(() => []), 0);
});
