/**
 * The operator's walk with real processes under load: three nodes grow to five, one is killed for good and replaced,
 * and they shrink to three. No request may fail, and every key is read back at ALL.
 *
 * As a drill: `MURMUR_WALK_KEYS=300000 npm run test:long -- members.long`
 */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import type { LayoutReport, PlanReport } from "../../src/api/reports/layout-reports.js";
import { MurmurClient } from "../../src/client/client.js";
import type { TestCluster } from "../../src/testing/start-cluster.js";
import { murmur } from "../cli/harness.js";
import { eventually, thinkTime } from "../eventually.js";
import { DETECTS_FAILURES_SLOWLY, PATIENCE_MS } from "../patience.js";
import { paced, startCluster } from "../patient-cluster.js";
import { eachOf } from "../process-cluster.js";
import { createCluster } from "../unstarted-cluster.js";

const KEYS = Number(process.env.MURMUR_WALK_KEYS ?? 3000);
const IS_DRILL = process.env.MURMUR_WALK_KEYS !== undefined;
/** A drill measures the load alone for so many requests before each change. */
const CALM_REQUESTS = 4000;
const PARTITIONS = 64;
const BATCH = 500;
const PATIENT = { consistency: "ALL", timeoutMs: 30_000 } as const;
const OPTIONS = {
  partitions: PARTITIONS,
  buckets: { visits: { type: "counter" } },
  limits: { pingIntervalMs: 500 },
};

const firsts = Array.from({ length: Math.ceil(KEYS / BATCH) }, (_, batch) => batch * BATCH);
const keysFrom = (first: number) =>
  Array.from({ length: Math.min(BATCH, KEYS - first) }, (_, step) => `k${first + step}`);
const textOf = (key: string) => key.padEnd(100, ".");

function clientOf(context: TestContext, { urls }: Pick<TestCluster, "urls">): MurmurClient {
  const db = new MurmurClient({ nodes: urls, timeoutMs: PATIENCE_MS });
  context.after(() => db.close());
  return db;
}

async function command(cluster: TestCluster, line: string): Promise<string> {
  const { code, stdout, stderr } = await murmur([...line.split(" "), "--config", cluster.file]);
  assert.equal(code, 0, `murmur ${line}: ${stdout}${stderr}`);
  return stdout;
}

async function fill(db: MurmurClient): Promise<void> {
  await eachOf(firsts, 4, async (first) => {
    const writes = keysFrom(first).map((key) => ({ bucket: "users", key, value: textOf(key) }));
    await db.batch({ writes, partial: false, ...PATIENT });
  });
}

async function readBack(db: MurmurClient): Promise<void> {
  await eachOf(firsts, 4, async (first) => {
    const keys = keysFrom(first);
    const { reads } = await db.batch({
      reads: keys.map((key) => ({ bucket: "users", key })),
      partial: false,
      ...PATIENT,
    });
    assert.deepEqual(
      reads.map((read) => ("value" in read ? read.value : read)),
      keys.map(textOf),
    );
  });
}

/** Writes, deletes and counts, and reads each change at once. Returns the function that ends it and checks the result. */
function load(db: MurmurClient, timesMs: number[]): () => Promise<number> {
  const live = db.bucket("live");
  const visits = db.bucket("visits");
  const failures: string[] = [];
  let rounds = 0;
  let isOver = false;
  const timed = async <Result>(request: Promise<Result>) => {
    const startedMs = performance.now();
    return request.finally(() => {
      timesMs.push(performance.now() - startedMs);
    });
  };
  const work = async () => {
    while (!isOver) {
      const round = rounds++;
      try {
        await timed(live.put(`l${round}`, { round }));
        if (round % 2 === 0) await timed(live.delete(`l${round}`));
        assert.deepEqual((await timed(live.get(`l${round}`))).value, round % 2 === 0 ? undefined : { round });
        await timed(visits.add(`v${round % 16}`, 1, { idempotencyKey: true }));
      } catch (error) {
        failures.push(`${new Date().toISOString()} round ${round}: ${error}`);
      }
      if (!IS_DRILL) await thinkTime();
    }
  };
  const workers = Promise.all([work(), work()]);
  return async () => {
    isOver = true;
    await workers;
    assert.deepEqual(failures.slice(0, 10), [], `${failures.length} of ${rounds} rounds failed`);
    await eachOf([...Array(rounds).keys()], 32, async (round) => {
      assert.deepEqual((await live.get(`l${round}`, PATIENT)).value, round % 2 === 0 ? undefined : { round });
    });
    const counts = await Promise.all([...Array(16).keys()].map((key) => visits.count(`v${key}`, PATIENT)));
    assert.equal(
      counts.reduce((sum, { value }) => sum + value, 0),
      rounds,
    );
    return rounds;
  };
}

/** The times of the load's requests since the last call, as text. */
function latencyOf(timesMs: number[]): string {
  const sorted = timesMs.splice(0).sort((a, b) => a - b);
  const [median, p99, most] = [0.5, 0.99, 1].map((share) => sorted[Math.ceil(share * sorted.length) - 1]?.toFixed(1));
  return `${sorted.length} requests: median ${median} ms, p99 ${p99} ms, longest ${most} ms`;
}

/** The sums of metrics over the nodes that run. */
async function totalsOf(cluster: TestCluster, names: readonly string[]): Promise<number[]> {
  const running = cluster.nodes.filter(({ state }) => state !== "down");
  const texts = await Promise.all(running.map(async ({ url }) => (await fetch(`${url}/metrics`)).text()));
  const valuesOf = (name: string) => [...texts.join("\n").matchAll(new RegExp(`^${name}\\S* (\\S+)$`, "gm"))];
  return names.map((name) => valuesOf(name).reduce((sum, [, value]) => sum + Number(value), 0));
}

/** Stages an edit and commits it, as an operator does. Returns the number of partitions that have moved. */
async function change(context: TestContext, cluster: TestCluster, edit: string, timesMs: number[]): Promise<number> {
  const totals = () => totalsOf(cluster, ["murmur_sync_rows_total", "murmur_sent_bytes_total"]);
  await command(cluster, `layout ${edit}`);
  const { number, moved }: PlanReport = JSON.parse(await command(cluster, "layout plan --json"));
  if (IS_DRILL) {
    timesMs.length = 0;
    await eventually(() => timesMs.length >= CALM_REQUESTS);
    context.diagnostic(`before ${edit}: ${latencyOf(timesMs)}`);
  }
  const before = await totals();
  const startedMs = performance.now();
  await command(cluster, `layout commit ${number} --wait --timeout 10m`);
  const seconds = ((performance.now() - startedMs) / 1000).toFixed(1);
  const [rows, bytes] = (await totals()).map((total, index) => total - (before[index] as number));
  const least = `${Math.round((KEYS * moved.partitions) / PARTITIONS)} rows of ${moved.bytes} bytes`;
  context.diagnostic(`${edit}: ${seconds} s; ${least} must move; ${rows} were synced, ${bytes} bytes sent in all`);
  context.diagnostic(`meanwhile: ${latencyOf(timesMs)}`);
  return moved.partitions;
}

test("three nodes grow to five, one is replaced, and they shrink to three; a backup of the five is restored", async (context) => {
  const backups = mkdtempSync(join(tmpdir(), "murmur-members-"));
  context.after(() => rmSync(backups, { recursive: true, force: true }));
  const cluster = await startCluster({ ...OPTIONS, nodes: 3 }, DETECTS_FAILURES_SLOWLY);
  context.after(() => cluster.stop());
  const db = clientOf(context, cluster);
  await fill(db);
  const timesMs: number[] = [];
  const endLoad = load(db, timesMs);
  context.after(() => endLoad().catch(() => {}));

  await cluster.spare();
  await cluster.spare();
  assert.equal(
    await change(context, cluster, "add n4 n5", timesMs),
    76,
    "two fifths of 192 replicas, rounded down for each",
  );
  await command(cluster, `backup ${backups}`);
  await command(cluster, "bucket create tags --type set");

  await cluster.spare();
  await cluster.kill("n2");
  const { members }: LayoutReport = JSON.parse(await command(cluster, "layout status --json"));
  assert.equal(await change(context, cluster, "replace n2 n6", timesMs), members[1]?.partitions);
  await change(context, cluster, "remove n1 n4", timesMs);
  await command(cluster, "ok-to-stop n1 n4 --disk");
  for (const id of ["n1", "n4"]) if (cluster.node(id).state !== "down") await cluster.drain(id);

  context.diagnostic(`${await endLoad()} rounds of load, without a failure`);
  await readBack(db);
  assert.match(await command(cluster, "status"), /3 of 3 nodes up.*\ntags +set/s);
  assert.match(await command(cluster, "health"), /^(?!.*n[124])(?=.*n6)/s);
  assert.match(await command(cluster, "log --limit 1000"), /committed: add n4.*n2 is dead.*remove n1; remove n4/s);
  await cluster.stop();

  const { cluster: small } = await createCluster(paced({ ...OPTIONS, nodes: 3 }));
  context.after(() => small.stop());
  const refusal = await murmur(["restore", backups, "--config", small.file]);
  assert.match(refusal.stderr, /give n4, n5 a line in the file too/);

  const { cluster: restored } = await createCluster(paced({ ...OPTIONS, nodes: 5 }));
  context.after(() => restored.stop());
  await command(restored, `restore ${backups}`);
  await restored.start();
  await readBack(clientOf(context, restored));
});
