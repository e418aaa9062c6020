/**
 * A real node whose store has keys out of order: the store is rebuilt while the cluster serves requests, and no row
 * is lost.
 */
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { ALL_RECORDS } from "../../src/core/replica/storage-keys.js";
import { connect } from "../../src/machine/storage/open.js";
import { eventually } from "../eventually.js";
import { eachOf, ProcessCluster } from "../process-cluster.js";

const KEYS = Array.from({ length: 1500 }, (_, index) => `key-${index}`);
const BUCKET = "b";

/**
 * The scrubber would find the damage too, and rebuild the store before the command can report it. It takes its first step
 * after `scrubIntervalMs` divided by the number of leaves: by default after nine seconds, and here after half an hour.
 */
const IDLE_SCRUBBER = ["limits: { scrubIntervalMs: 2000000000, treeLeavesMax: 1024 }"];

/** Small and large values lie in different tables. */
const textOf = (key: string) => `value of ${key}`.padEnd(Number(key.slice(4)) % 3 === 0 ? 1000 : 0, ".");

/** Flips the highest bit of the token of every hundredth row, in all places of the file that have the row. */
function flipTokens(file: string): number {
  const bytes = readFileSync(file);
  let flips = 0;
  for (const key of KEYS.filter((_, index) => index % 100 === 0)) {
    const address = Buffer.concat([Buffer.of(1), Buffer.from(BUCKET), Buffer.of(0, key.length), Buffer.from(key)]);
    for (let at = bytes.indexOf(address); at >= 0; at = bytes.indexOf(address, at + 1)) {
      bytes[at - 8] = (bytes[at - 8] as number) ^ 0x80;
      flips++;
    }
  }
  writeFileSync(file, bytes);
  return flips;
}

/**
 * Flips a bit in the id of some large values, so that their rows name the values of other keys. Saved Merkle trees are
 * large values too, and stay whole: a node would compute a lost one from the damaged records, and anti-entropy would then
 * find the damage before the command does.
 */
function flipIds(file: string): void {
  const store = connect(file);
  const { changes } = store
    .prepare(
      "UPDATE rows SET value = value + 1 WHERE key >= ? AND key < ? AND typeof(value) = 'integer' AND value % 50 = 0",
    )
    .run(ALL_RECORDS.from, ALL_RECORDS.to);
  store.close();
  assert.ok(changes > 0);
}

test("`murmur repair` rebuilds a store with keys out of order, and then every owner has every row", async () => {
  const cluster = await ProcessCluster.create({ nodes: 3, lines: IDLE_SCRUBBER });
  try {
    await cluster.startAll();
    await eachOf(KEYS, 32, async (key) => {
      assert.equal((await cluster.put("n1", BUCKET, key, textOf(key), "?w=ALL&timeout=20s")).status, 204);
    });
    await cluster.kill("n2", "SIGTERM");
    flipIds(join(cluster.dataOf("n2"), "store.db"));
    assert.ok(flipTokens(join(cluster.dataOf("n2"), "store.db")) >= KEYS.length / 100);
    await cluster.start("n2");
    await cluster.allSeeAll();
    const first = await cluster.command(["repair"]);
    assert.equal(first.code, 1, "the damage is reported although the rebuild has begun");
    const metrics = async () => String((await cluster.call("GET", "n2", "/metrics")).body);
    await eventually(metrics, (text) => text.includes('murmur_store_rebuilds_total{end="complete"} 1'));
    const second = await eventually(
      () => cluster.command(["repair"]),
      ({ code }) => code === 0,
    );
    assert.match(second.out, /n2 .*whole/);
    await cluster.allSeeAll();
    await eachOf(KEYS, 32, async (key) => {
      const { status, body } = await cluster.get("n2", BUCKET, key, "?r=ALL&timeout=20s");
      assert.deepEqual([status, String(body)], [200, textOf(key)]);
    });
  } finally {
    await cluster.close();
  }
});
