/**
 * The one setting of the manual, with no timer and no `murmur backup`: two kills, a power loss of all nodes, a growth from
 * three nodes to five, a bad script, and the way back.
 */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { after, test } from "node:test";
import { parse } from "yaml";
import { instantText, restorablePeriods } from "../../src/cli/stores/as-of.js";
import { nextCutMs } from "../../src/core/config/archive.js";
import { createCluster } from "../../test/unstarted-cluster.js";
import { murmur as run, temporaryFolder } from "../cli/harness.js";
import { eventually } from "../eventually.js";
import { COMMAND_MS_MAX, DETECTS_FAILURES } from "../patience.js";

const page = readFileSync(new URL("../../../docs/point-in-time.md", import.meta.url), "utf8");
const setting = /^archive: .*/m.exec(page)?.[0].replace("/backup/archive", join(temporaryFolder(), "archive")) ?? "";
const limits = { ...DETECTS_FAILURES, clockSkewMsMax: 10_000 };
const { cluster, nodes } = await createCluster({
  nodes: 3,
  partitions: 16,
  limits,
  deadlineMs: COMMAND_MS_MAX,
  ...parse(setting),
});
after(() => cluster.stop());

const orders: string[] = [];

async function murmur(line: string): Promise<string> {
  const { code, stdout, stderr } = await run(line.split(" "), "y\n", { MURMUR_CONFIG: cluster.file });
  assert.equal(code, 0, `${line}: ${stderr}`);
  return stdout + stderr;
}

async function keysOf(words = ""): Promise<string[]> {
  const lines = (await murmur(`export orders${words}`)).match(/^\{.*/gm) ?? [];
  return lines.map((line) => JSON.parse(line).key).sort();
}

/** Takes an order, and returns the first time after it that can be restored. Nobody helps the nodes to get there. */
async function sell(): Promise<string> {
  orders.push(`order${orders.length}`);
  await murmur(`put orders ${orders.at(-1)} paid --consistency ALL`);
  const cutMs = nextCutMs(Date.now());
  const latestMs = () => restorablePeriods(undefined, { config: cluster.file }).at(-1)?.toMs ?? 0;
  await eventually(() => latestMs() >= cutMs, COMMAND_MS_MAX);

  const time = instantText(latestMs());
  assert.deepEqual(await keysOf(` --as-of ${time}`), orders);
  return time;
}

test("the archive can be restored after its first start, and after two kills", async () => {
  await cluster.start();
  await sell();
  for (const id of ["n2", "n3"]) {
    await cluster.kill(id);
    await cluster.start(id);
  }
  await sell();
  // Two of the three archives are enough for a sale, so the third backup may still be running.
  await eventually(async () => !(await murmur("status")).includes("The archive"), COMMAND_MS_MAX);
});

test("it can be restored after a power loss of all nodes, and --force reaches into the gap", async () => {
  for (const node of nodes) node.launch = { ...node.launch, bootId: "after the power loss" };
  await Promise.all(nodes.map(({ id }) => cluster.kill(id)));
  await cluster.start();
  const inGap = instantText(nextCutMs(Date.now()));
  const before = [...orders];
  await sell();
  const forced = await keysOf(` --as-of ${inGap} --force`);
  assert.deepEqual(forced.slice(0, before.length), before);
});

test("after a growth to five nodes, a bad script is rewound, and so is the rewind", async () => {
  await cluster.add();
  await cluster.add();
  const good = await sell();
  for (const key of orders.slice(1)) await murmur(`delete orders ${key}`);
  await murmur("put orders undefined 0");
  const damaged = await keysOf();

  const [, undo = ""] =
    /to undo the rewind: murmur (.*)/.exec(await murmur(`bucket rewind orders --as-of ${good}`)) ?? [];
  assert.deepEqual(await keysOf(), orders);
  await murmur(`${undo} --no-undo`);
  assert.deepEqual(await keysOf(), damaged);
  await murmur(`bucket rewind orders --as-of ${good} --no-undo`);
});

test("after the loss of all disks, latest has all orders, and the restored nodes back themselves up", async () => {
  await sell();
  await Promise.all(cluster.nodes.map(({ id }) => cluster.kill(id)));
  for (const { id } of cluster.nodes) await cluster.wipe(id);
  await murmur("restore --as-of latest");
  await cluster.start();
  assert.deepEqual(await keysOf(), orders);
  await sell();
});
