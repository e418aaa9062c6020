/** The manual's weekly drill beside a running cluster, and drills whose cluster files are wrong. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readdirSync, readFileSync, rmSync, statSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { instantText, restorablePeriods } from "../../src/cli/stores/as-of.js";
import { nextCutMs } from "../../src/core/config/archive.js";
import { MAIN, murmurIn, temporaryFolder } from "../cli/harness.js";
import { eventually, thinkTime } from "../eventually.js";
import { COMMAND_MS_MAX } from "../patience.js";
import { ProcessCluster } from "../process-cluster.js";

const archive = join(temporaryFolder(), "archive");
const BUCKETS = "buckets: { visits: { type: counter }, tags: { type: set }, sessions: { ttl: 1h } }";
const PRODUCTION = { cluster: "shop", lines: [BUCKETS, `archive: { folder: ${JSON.stringify(archive)} }`] };
const shop = await ProcessCluster.create({ nodes: 1 });
const spare = await ProcessCluster.create({ nodes: 1 });
const orders: string[] = [];

before(async () => {
  shop.writeFile(shop.file, PRODUCTION);
  await shop.initArchive();
  await shop.startAll();
  await done(shop, "add visits home 1");
  await done(shop, "set add tags home new");
});
after(() => Promise.all([shop.close(), spare.close()]));

async function done(cluster: ProcessCluster, line: string): Promise<string> {
  const { code, out, err } = await cluster.command(line.split(" "));
  assert.equal(code, 0, `${line}: ${err}`);
  return out;
}

async function ordersOf(cluster: ProcessCluster): Promise<string[]> {
  const lines = (await done(cluster, "export orders")).trim().split("\n");
  return lines.map((line) => JSON.parse(line).key).sort();
}

/** Takes an order, and returns a time at which the archive has it. */
async function sell(): Promise<string> {
  orders.push(`order${orders.length}`);
  await done(shop, `put orders ${orders.at(-1)} paid`);
  const cutMs = nextCutMs(Date.now());
  const latestMs = () => restorablePeriods(undefined, { config: shop.file }).at(-1)?.toMs ?? 0;
  await eventually(() => latestMs() >= cutMs, COMMAND_MS_MAX);
  return instantText(latestMs());
}

/** All that the archive has, but for the run that production writes. */
async function archiveContent(): Promise<string[]> {
  const { run } = JSON.parse(String((await shop.call("GET", "n1", "/v1/cluster")).body)).archive;
  const paths = readdirSync(archive, { recursive: true, encoding: "utf8" }).filter((path) => !path.includes(run));
  return paths.sort().map((path) => `${path} ${statSync(join(archive, path)).mtimeMs}`);
}

test("the manual's drill has the present orders each time, and writes nothing into the archive", async () => {
  const page = readFileSync(new URL("../../../docs/point-in-time.md", import.meta.url), "utf8");
  const lines = /## Try a restore each week.*?```sh\n(.*?)\n```/s.exec(page)?.[1]?.split("\n") ?? [];
  const wordsOf = (line: string) => line.split(" ").map((word) => word.replace("/backup/archive", archive));
  const [restore = [], up = []] = lines.map((line) => wordsOf(line).slice(1));
  spare.writeFile(spare.file, { cluster: "shop-drill", lines: [BUCKETS] });

  for (let week = 1; week <= 2; week++) {
    await sell();
    const content = await archiveContent();
    const { code, stderr } = await murmurIn(spare.folder, restore);
    assert.equal(code, 0, stderr);
    assert.match(stderr, /differs from that time:\n {2}the name of the cluster was shop, and is shop-drill\n\S/);

    const nodes = spawn(process.execPath, [MAIN, ...up], { cwd: spare.folder, stdio: "ignore" });
    const ended = once(nodes, "exit");
    try {
      await eventually(async () => (await spare.command(["health"])).code === 0, COMMAND_MS_MAX);
      assert.deepEqual(await ordersOf(spare), orders);
      await done(spare, "put orders drill 1");
    } finally {
      nodes.kill("SIGINT");
      await ended;
    }
    rmSync(join(spare.folder, "drill-data"), { recursive: true });
    assert.deepEqual(await archiveContent(), content);
  }
});

test("a restore names all that is wrong with its file at once, and advises no drop", async () => {
  spare.writeFile(spare.file, { cluster: "shop", partitions: 8, lines: ["buckets: { tags: { type: map } }"] });
  const { code, err } = await spare.command(["restore", "--as-of", "latest", "--archive", archive]);
  assert.equal(code, 1);
  for (const says of [
    /has 64 partitions/,
    /visits was stored as/,
    /tags was stored as/,
    /lacks bucket sessions.*ttl: 1h/,
  ])
    assert.match(err, says);
  assert.doesNotMatch(err, /drop/);
});

test("a drill under production's name is neither the past of a rewind nor its undo", async () => {
  const earlier = instantText(restorablePeriods(undefined, { config: shop.file }).at(-1)?.toMs ?? 0);
  spare.writeFile(spare.file, PRODUCTION);
  await done(spare, "restore --as-of latest");
  await spare.startAll();
  await done(spare, "put orders drill 1");
  await done(shop, "put orders undefined 0");
  const forks = async () => {
    await thinkTime();
    return JSON.parse(await done(shop, "backup --list --json")).forks;
  };
  const [{ later }] = await eventually(forks, (found) => found.length > 0);

  const rewind = (time: string) => shop.command(["bucket", "rewind", "orders", "--as-of", time, "--yes"]);
  assert.match((await rewind(later.to)).err, /two histories.*move its folders/s);
  assert.match((await rewind(earlier)).err, /the undo would fail.*two histories/);
  assert.deepEqual(await ordersOf(shop), [...orders, "undefined"]);

  await spare.killAll();
  for (const folder of later.folders) rmSync(folder, { recursive: true });
  const { undo } = JSON.parse(await done(shop, `bucket rewind orders --as-of ${earlier} --source shop --yes --json`));
  assert.deepEqual(await ordersOf(shop), orders);
  assert.match(undo, /--source shop/);
});
