/** All kinds of faults together while clients write. After `heal`, every acknowledged write must be there. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { TestCluster } from "../../src/testing/start-cluster.js";
import { below, SeededRandom, shuffled } from "../../src/util/seeded-random.js";
import { eventually, thinkTime } from "../eventually.js";
import { DETECTS_FAILURES } from "../patience.js";
import { startCluster } from "../patient-cluster.js";
import { eachOf } from "../process-cluster.js";
import { SEED } from "../seed.js";

/** With the fixed seed these have every kind of fault. */
const ROUNDS = 25;
const WRITERS = 8;
const random = new SeededRandom(SEED);

function anyOf<Item>(items: readonly Item[]): Item {
  return items[below(random, items.length)] as Item;
}

let requests = 0;

function keyUrl(cluster: TestCluster, key: string, query: string): string {
  const running = cluster.nodes.filter(({ state }) => state === "running");
  // The nodes take turns. With a random choice, the faults would depend on how many writes lie between them.
  return `${running[requests++ % running.length]?.url}/v1/buckets/b/keys/${key}?${query}`;
}

/** Writes one key after the other until `isOver`, and adds those that were acknowledged to `kept`. */
async function write(cluster: TestCluster, name: string, kept: Set<string>, isOver: () => boolean): Promise<void> {
  for (let count = 0; !isOver(); count++) {
    const key = `${name}-${count}`;
    const url = keyUrl(cluster, key, "w=QUORUM&timeout=200ms");
    const status = await fetch(url, { method: "PUT", body: key }).then(
      (response) => response.status,
      () => 0,
    );
    if (status === 204) kept.add(key);
    await thinkTime();
  }
}

/** Adds or ends a random fault. At most two of the five nodes are down, so that some writes succeed. */
async function disturb(cluster: TestCluster): Promise<void> {
  const ids = shuffled(
    random,
    cluster.nodes.map(({ id }) => id),
  );
  const [one, two] = ids as [string, string];
  const notRunning = cluster.nodes.filter(({ state }) => state !== "running");
  const acts = [
    () => cluster.partition(ids.slice(0, 2), ids.slice(2)),
    () => cluster.cut(one, two),
    () => cluster.slow(one, { percent: 50, delayMs: 30 }),
    () => cluster.heal(),
  ];
  const stop = [() => cluster.kill(one), () => cluster.drain(one), () => cluster.pause(one)];
  for (const { id, state } of notRunning) {
    acts.push(() => (state === "paused" ? cluster.resume(id) : cluster.start(id)));
  }
  await anyOf(notRunning.length < 2 && cluster.node(one).state === "running" ? [...acts, ...stop] : acts)();
}

test("under any combination of faults, no write that was acknowledged at QUORUM is lost", async () => {
  await using cluster = await startCluster({ nodes: 5 }, DETECTS_FAILURES);
  const kept = new Set<string>();
  let isOver = false;
  const writers = Array.from({ length: WRITERS }, (_, index) => write(cluster, `w${index}`, kept, () => isOver));
  // Most faults take no time, and a slow machine may acknowledge few writes meanwhile. Then there are more rounds.
  for (let round = 0; round < (kept.size > ROUNDS ? ROUNDS : 10 * ROUNDS); round++) await disturb(cluster);
  await cluster.heal();
  await cluster.start();
  isOver = true;
  await Promise.all(writers);
  assert.ok(kept.size > ROUNDS, `only ${kept.size} writes were acknowledged`);
  await eachOf([...kept], WRITERS, async (key) => {
    const read = async () => {
      const response = await fetch(keyUrl(cluster, key, "r=ALL&timeout=20s"));
      return [response.status, await response.text()] as const;
    };
    // ALL is refused while a busy node counts as down.
    assert.deepEqual(await eventually(read, ([, text]) => !text.includes('"unavailable"')), [200, key]);
  });
});
