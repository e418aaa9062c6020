/**
 * `murmur up` when something fails: a node cannot start, a node dies, or `murmur up` itself
 * is killed. No node may keep running without it.
 */
import assert from "node:assert/strict";
import { once } from "node:events";
import { existsSync, rmSync } from "node:fs";
import { createServer } from "node:net";
import { join } from "node:path";
import { after, afterEach, before, test } from "node:test";
import { eventually } from "../eventually.js";
import { ProcessCluster } from "../process-cluster.js";
import { type Running, start } from "./harness.js";

let cluster: ProcessCluster;
before(async () => {
  cluster = await ProcessCluster.create({ nodes: 3 });
});
after(() => cluster.close());

const begun: Running[] = [];
const nodePids: number[] = [];
afterEach(async () => {
  for (const { process } of begun.splice(0)) process.kill("SIGKILL");
  // Its nodes stop in order, and have their ports and folders until then.
  const pids = nodePids.splice(0);
  await eventually(
    async () => pids.filter(isAlive),
    (alive) => alive.length === 0,
  );
});

interface Ready {
  readonly type: string;
  readonly node: string;
  readonly http: string;
  readonly pid: number;
}

/** Starts `murmur up` and waits until it has reported every node. */
async function up(...words: string[]): Promise<{ running: Running; ready: Ready[]; playground: string | undefined }> {
  const running = start(["up", "--config", cluster.file, "--json", ...words]);
  let output = "";
  running.process.stdout?.on("data", (text: string) => {
    output += text;
  });
  const lines = () => output.split("\n").slice(0, -1);
  const expected = words.includes("--playground") ? 4 : 3;
  // Killed after each test: the nodes of a failed test would keep the ports of the next one.
  begun.push(running);
  await eventually(async () => lines().length >= expected || running.process.exitCode !== null, Boolean);
  if (running.process.exitCode !== null) assert.fail((await running.ended).stderr);
  const ready = lines().map((line) => JSON.parse(line) as Ready);
  const playground = expected > 3 ? ready.shift()?.http : undefined;
  nodePids.push(...ready.map(({ pid }) => pid));
  // On a busy machine the nodes are reported in the order in which they get ready.
  return { running, playground, ready: ready.sort((one, other) => one.node.localeCompare(other.node)) };
}

function isAlive(pid: number): boolean {
  try {
    return process.kill(pid, 0);
  } catch {
    return false;
  }
}

test("a node that dies is reported, and the others go on until they are stopped", async () => {
  const data = join(cluster.folder, "elsewhere");
  const { running, ready } = await up("--data", data);
  assert.deepEqual(
    ready.map(({ type, node, http }) => [type, node, http]),
    cluster.ids.map((id) => ["ready", id, cluster.url(id)]),
  );
  assert.ok(existsSync(join(data, "n3")));
  // In a new cluster the nodes become ready together: if one dies before, the others wait for it.
  await cluster.seesAll("n1", cluster.ids);
  process.kill((ready[1] as Ready).pid, "SIGKILL");
  let talk = "";
  running.process.stderr?.on("data", (text: string) => {
    talk += text;
  });
  const restart = `n2 has stopped by itself (SIGKILL); the others go on. To start it again: murmur node n2 --config ${cluster.file} --data ${data}`;
  await eventually(
    async () => talk,
    (text) => text.includes(restart),
  );
  assert.equal((await cluster.get("n1", "users", "ada", "?r=ONE")).status, 404);
  process.kill((ready[2] as Ready).pid, "SIGTERM");
  await eventually(() => talk.includes("n3 has drained and stopped; the others go on. To start it again"));
  running.process.kill("SIGTERM");
  const { code, stderr } = await running.ended;
  assert.equal(code, 0);
  assert.match(stderr, /stopping all nodes; Ctrl-C again stops them at once/);
  assert.deepEqual(
    ready.map(({ pid }) => isAlive(pid)),
    [false, false, false],
  );
});

test("when a node cannot start, it is named with the reason, and no node is left running", async () => {
  const taken = createServer().listen(cluster.peerPortOf("n2"), "127.0.0.1");
  await once(taken, "listening");
  const { code, stdout, stderr } = await start(["up", "--config", cluster.file]).ended;
  taken.close();
  assert.deepEqual([code, stdout], [1, ""]);
  assert.match(stderr, new RegExp(`^murmur: n2 cannot start: .*${cluster.peerPortOf("n2")}.*in use`, "m"));
});

test("when a cluster is running on the same ports, it is named: this one, or another one", async () => {
  await up();
  const again = await start(["up", "--config", cluster.file]).ended;
  assert.equal(again.code, 1);
  assert.ok(again.stderr.includes(`\nThe cluster test is already running at ${cluster.url("n1")}\n`), again.stderr);
  assert.match(again.stderr, /^To start a node that is down: .*murmur node ID --config /m);
  const file = join(cluster.folder, "billing.yaml");
  cluster.writeFile(file, { cluster: "billing" });
  const other = await start(["up", "--config", file, "--data", join(cluster.folder, "billing")]).ended;
  assert.equal(other.code, 1);
  assert.match(
    other.stderr,
    /\n\S+ belongs to the cluster test, not to billing: stop test, or give billing other ports in /,
  );
});

test("the nodes stop by themselves when murmur up is killed, also one that the playground has paused", async () => {
  // This port is taken, so the playground gets another one.
  const { running, ready, playground } = await up("--playground", new URL(cluster.url("n1")).port);
  const body = JSON.stringify({ node: "n2", action: "pause" });
  const headers = { "Content-Type": "application/json" };
  assert.equal((await fetch(`${playground}/api/act`, { method: "POST", headers, body })).status, 200);
  running.process.kill("SIGKILL");
  await eventually(
    async () => ready.filter(({ pid }) => isAlive(pid)),
    (alive) => alive.length === 0,
  );
});

test("the archive is created for a new cluster, and not for one that has data", async (context) => {
  cluster.writeFile(cluster.file, { lines: ["archive: { folder: ./archive }"] });
  context.after(() => cluster.writeFile(cluster.file, {}));
  const [archive, data] = [join(cluster.folder, "archive"), join(cluster.folder, "archived")];
  const first = await up("--data", data);
  await eventually(() => cluster.ids.every((id) => existsSync(join(archive, "test", id))));
  first.running.process.kill("SIGTERM");
  await first.running.ended;

  rmSync(archive, { recursive: true });
  await up("--data", data);
  const status = async () => (await cluster.command(["status"])).out.replace(/\s+/g, " ");
  await eventually(status, (text) => /n1, n2 and n3 is not written.*murmur archive init/.test(text));
  assert.ok(!existsSync(archive));
});
