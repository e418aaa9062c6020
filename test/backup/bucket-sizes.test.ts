/** The rows and the size of each bucket, counted in a file. */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { after, test } from "node:test";
import { bucketSizesIn } from "../../src/backup/bucket-sizes.js";
import { encodeStorageKey, ownKey } from "../../src/core/replica/storage-keys.js";
import { connect, writeStore } from "../../src/machine/storage/open.js";
import { NO_BYTES } from "../../src/util/bytes.js";

const folder = mkdtempSync(join(tmpdir(), "murmur-sizes-"));
after(() => rmSync(folder, { recursive: true }));

test("each bucket has its own rows, whatever their tokens and placements are", () => {
  const store = join(folder, "store.db");
  const names = ["a", "ab", "a", "b".repeat(64), "ab", "a"];
  writeStore(store, "WAL", (to) => {
    const insert = to.prepare("INSERT INTO rows VALUES (?, ?)");
    insert.run(ownKey("cluster"), Buffer.from("no row of a bucket"));
    for (const [index, bucket] of names.entries()) {
      const row = { placement: index % 2, token: BigInt(7 * index), bucket, key: Buffer.from("key"), sort: NO_BYTES };
      insert.run(encodeStorageKey(row), Buffer.alloc(100));
    }
  });
  const bytesOf = (bucket: string) => 1 + 1 + 8 + 1 + bucket.length + 2 + "key".length + 100;
  assert.deepEqual(
    bucketSizesIn(store),
    ["a", "ab", "b".repeat(64)].map((bucket) => {
      const rows = names.filter((name) => name === bucket).length;
      return { bucket, rows, bytes: rows * bytesOf(bucket) };
    }),
  );
});

test("counting needs no temporary file, as SQLite sorts nothing for it", (context) => {
  const store = join(mkdtempSync(join(tmpdir(), "murmur-sizes-")), "store.db");
  context.after(() => rmSync(dirname(store), { recursive: true }));
  writeStore(store, "WAL", () => {});
  const connection = connect(store);
  const prepare = context.mock.method(Object.getPrototypeOf(connection) as typeof connection, "prepare");
  bucketSizesIn(store);
  const queries = prepare.mock.calls.map((call) => String(call.arguments[0]));
  const plans = queries.map((query) =>
    connection.prepare(`EXPLAIN QUERY PLAN ${query}`).all(...(query.match(/\?/g) ?? [])),
  );
  connection.close();
  assert.match(JSON.stringify(plans), /USING PRIMARY KEY/);
  assert.doesNotMatch(JSON.stringify(plans), /TEMP/);
});
