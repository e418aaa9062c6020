/** Listings with values, through the route, the client and the export, with a real node in this process. */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import type { KeyPageResponse, ProblemResponse } from "../../../src/api/responses.js";
import type { Entry } from "../../../src/client/client.js";
import { murmur, temporaryFolder } from "../../cli/harness.js";
import { type OneNode, startOneNode } from "../../one-node.js";

const KEYS = Array.from({ length: 30 }, (_, index) => `k${index}`);
const GROWN_BYTES = 100_000;

let node: OneNode;

before(async () => {
  const merge = join(temporaryFolder(), "merge.mjs");
  writeFileSync(merge, `export default () => "x".repeat(${GROWN_BYTES});`);
  node = await startOneNode(`limits: { mergesPendingMax: 2, mergeMsMax: 60000, batchAnswerBytesMax: 1048576 }
buckets:
  carts: { type: siblings, merge: ${JSON.stringify(merge)} }
  rows: { type: row, writes: agreed }
  profiles: { type: map }`);
});
after(() => node.stop());

async function ask<Body = KeyPageResponse>(bucket: string, query: string): Promise<Body> {
  return (await (await fetch(`${node.url}/v1/buckets/${bucket}/keys?${query}`)).json()) as Body;
}

async function entriesOf(bucket: string, limit?: number): Promise<Entry[]> {
  const entries: Entry[] = [];
  for await (const entry of node.db.bucket(bucket).entries({ limit })) entries.push(entry);
  return entries;
}

test("an entry has all that a read of its key or cell has", async () => {
  const { db } = node;
  for (const sort of ["a", "b", "c"]) await db.bucket("rows").put("ada", { sort }, { sort, ttl: "1h" });
  await db.bucket("profiles").editMap("ada", { counters: { logins: 1 } });
  await db.bucket("plain").put("ada", Uint8Array.of(255));
  for (const [bucket, count] of Object.entries({ rows: 3, profiles: 1, plain: 1 })) {
    const entries = await entriesOf(bucket, 2);
    assert.equal(entries.length, count);
    for (const { key, sort, ...rest } of entries) {
      const { reads } = await db.batch({ reads: [{ bucket, key, sort }] });
      assert.deepEqual([{ ok: true, found: true, ...rest }], reads);
    }
  }

  const page = await ask("rows", "entries=true&values=json&limit=2");
  assert.deepEqual([page.keys, page.entries?.map(({ json }) => json)], [[], [{ sort: "a" }, { sort: "b" }]]);
  assert.equal((await ask("profiles", "entries=true")).entries?.[0]?.op, undefined);
  assert.match((await ask("profiles", "entries=true&details=true")).entries?.[0]?.op ?? "", /"logins":1/);
});

test("siblings are merged though few may wait and their values outgrow a page, but not for an export", async () => {
  for (const value of ["tea", "milk"])
    await node.db.batch({ writes: KEYS.map((key) => ({ bucket: "carts", key, value })) });
  const entries = await entriesOf("carts");
  assert.deepEqual(entries.map(({ key }) => key).sort(), KEYS.toSorted());
  assert.deepEqual(new Set(entries.map(({ value }) => String(value).length)), new Set([GROWN_BYTES]));

  const { entries: first = [] } = await ask("carts", "entries=true");
  assert.ok(first.length <= 11 && first[0]?.merged);
  const { stdout } = await murmur(["export", "carts", "--node", node.url]);
  assert.equal(stdout.match(/"value":"(tea|milk)"/g)?.length, 2 * KEYS.length);
});

test("parameters about values are refused in a listing without entries", async () => {
  for (const query of ["values=json", "merge=never", "entries=false&details=true"]) {
    const { status, detail } = await ask<ProblemResponse>("plain", query);
    assert.equal(status, 400);
    assert.match(detail, /only with entries=true/);
  }
});
