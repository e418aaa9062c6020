/** What operators and load balancers learn of real nodes whose disks are slow or hang, or that are cut off. */
import assert from "node:assert/strict";
import { after, test } from "node:test";
import { murmur } from "../cli/harness.js";
import { eventually } from "../eventually.js";
import { DETECTS_FAILURES } from "../patience.js";
import { paced } from "../patient-cluster.js";
import { hangSyncs, releaseSyncs, slowSyncs, startWithSyncFaults } from "../sync-faults.js";

const N1_UNREACHABLE = 'murmur_member_unreachable{peer="n1"}';

const lines: string[] = [];
const cluster = await startWithSyncFaults(paced({ log: (line) => lines.push(line) }, DETECTS_FAILURES));
after(() => cluster.stop());

async function ask(id: string, path: string, init?: RequestInit): Promise<{ status: number; text: string }> {
  const response = await fetch(`${cluster.node(id).url}${path}`, init);
  return { status: response.status, text: await response.text() };
}

const health = async (id: string, probe: string) => (await ask(id, `/health/${probe}`)).status;
const metric = async (id: string, name: string) =>
  Number(new RegExp(`^${name} (.*)`, "m").exec((await ask(id, "/metrics")).text)?.[1]);

/** Writes through each node until the command prints this. */
async function untilPrinted(command: string, expected: RegExp): Promise<void> {
  const put = (id: string) => ask(id, "/v1/buckets/b/keys/k?timeout=200ms", { method: "PUT", body: "1" });
  const printed = async () => {
    await Promise.all(cluster.nodes.map(({ id }) => put(id)));
    return (await murmur([...command.split(" "), "--config", cluster.file])).stdout;
  };
  await eventually(printed, (stdout) => expected.test(stdout));
}

test("a slow disk is named, and its node serves", async () => {
  slowSyncs(cluster.node("n3"), 300);
  await untilPrinted("status", /The disk of n3 is slow[\s\S]*UP +n3 .* slow /);
  assert.ok((await metric("n3", "murmur_disk_slow_sync_seconds")) > 0);
  await eventually(() => lines.some((line) => /n3.*the disk is slow/.test(line)));
  await eventually(async () => (await health("n3", "serving")) === 200);
});

test("a hung disk is named, its node leaves the balancer, and only that node may be stopped", async () => {
  hangSyncs(cluster.node("n3"));
  await untilPrinted("status", /^The disk of n3 is hung[\s\S]*UP +n3 .* HUNG /);
  assert.ok((await metric("n3", "murmur_disk_slow_sync_seconds")) > 5);
  await eventually(() => lines.some((line) => /n3.*the disk hangs/.test(line)));
  await eventually(
    () => ask("n3", "/health/serving"),
    ({ status, text }) => status === 503 && text.includes("the disk of n3 hangs"),
  );
  assert.deepEqual([await health("n3", "live"), await health("n3", "ready")], [200, 200]);
  await untilPrinted("ok-to-stop n1", /^no: .*the disk of n3 hangs/);
  await untilPrinted("ok-to-stop n3", /^QUORUM goes on/);
});

test("it serves reads again when its peers have no write quorum either, and all recover without a restart", async () => {
  hangSyncs(cluster.node("n2"));
  await untilPrinted("ok-to-stop n3", /^writes at QUORUM fail .* already/);
  await eventually(async () => (await health("n3", "serving")) === 200);

  for (const node of cluster.nodes) releaseSyncs(node);
  await untilPrinted("ok-to-stop n1", /^QUORUM goes on/);
  await untilPrinted("status", /UP +n3 .* ok /);
});

test("a node that is cut off shows in a metric, and keeps the others from being stopped", async () => {
  await cluster.partition(["n1"], ["n2", "n3"]);
  await untilPrinted("ok-to-stop n2", /^no: .*n1 is cut off from n2 and n3/);
  await untilPrinted("ok-to-stop n1", /^QUORUM goes on/);
  await eventually(async () => (await metric("n2", N1_UNREACHABLE)) === 1);

  await cluster.heal();
  await untilPrinted("ok-to-stop n2", /^QUORUM goes on/);
  await eventually(async () => (await metric("n2", N1_UNREACHABLE)) === 0);
});
