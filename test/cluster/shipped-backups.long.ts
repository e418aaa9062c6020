/** The ways to back up that the guides describe, with real nodes and nothing else set up. */
import assert from "node:assert/strict";
import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { MurmurClient } from "../../src/client/client.js";
import { freePorts } from "../../src/testing/processes.js";
import { type Running, start, temporaryFolder } from "../cli/harness.js";
import { Deadline, eventually } from "../eventually.js";
import { pageText } from "../pages.js";
import { PATIENCE_MS } from "../patience.js";
import { ProcessCluster } from "../process-cluster.js";

const HOSTS = ["127.0.0.2", "127.0.0.3", "127.0.0.4"];

/** The command of the timer's unit, for a host whose files and data are in `home`. */
function timerCommand(home: string, backups: string): string[] {
  const [, command = ""] = /^ExecStart=\S+ murmur (.*) \$BACKUP_OPTIONS$/m.exec(
    pageText("deploy/systemd/murmur-backup.service"),
  ) as string[];
  return command.split(" ").map((word) =>
    word
      .replace(/\$\{BACKUP_FOLDER}/, backups)
      .replace("/etc/murmur", home)
      .replace("/var/lib/murmur", join(home, "data")),
  );
}

test("the timers of a cluster from `murmur init --hosts` make backups with whole transactions", async (context) => {
  const folder = temporaryFolder();
  const backups = join(folder, "backups");
  const homes = HOSTS.map((host) => join(folder, "hosts", host));
  const run = (words: readonly string[], cwd = folder) => start(words, {}, cwd).ended;
  const token = (await run(["init", "--hosts", HOSTS.join(), "--cluster", "shop"])).stdout.trim();
  const file = join(folder, "cluster.yaml");
  const [http, peer] = await freePorts(2);
  const text = readFileSync(file, "utf8").replaceAll("8101", `${http}`).replaceAll("9101", `${peer}`);
  const rest = "buckets:\n  accounts: { writes: agreed }\n";
  writeFileSync(file, text.replace("buckets:\n", `partitions: 8\nlimits: { backupHoldMsMax: 60000 }\n${rest}`));
  await run(["certs"]);

  const nodes = homes.map((home, index) => start(["node", `n${index + 1}`], {}, home));
  const stop = ({ process, ended }: Running) => {
    process.kill();
    return ended;
  };
  context.after(() => Promise.all(nodes.map(stop)));
  await eventually(async () => (await run(["health"])).code === 0);
  const forbidden = await run(["bucket", "list", "--token-file", "backup.token"]);
  assert.match(forbidden.stderr, /can only take the hold/);

  const ca = readFileSync(join(folder, "tls", "ca.crt"));
  const urls = HOSTS.map((host) => `https://${host}:${http}`);
  const db = new MurmurClient({ nodes: urls, token, ca, timeoutMs: PATIENCE_MS });
  context.after(() => db.close());
  const accounts = db.bucket("accounts");
  let amount = 0;
  const transfer = () =>
    db.transaction(async (tx) => {
      amount++;
      tx.put(accounts, "from", -amount);
      tx.put(accounts, "to", amount);
    });
  await transfer();

  let isBackingUp = true;
  const timers = Promise.all(homes.map((home) => run(timerCommand(home, backups), home))).finally(() => {
    isBackingUp = false;
  });
  for (const deadline = new Deadline(); isBackingUp; deadline.check()) await transfer();
  for (const { code, stderr } of await timers) assert.equal(code, 0, stderr);
  const exported = await run(["export", "accounts", "--from-backup", backups]);
  const values = exported.stdout.split("\n").flatMap((line) => (line === "" ? [] : Number(JSON.parse(line).value)));
  assert.deepEqual([values.length, values.reduce((sum, value) => sum + value, 0)], [2, 0], exported.stderr);

  const [home] = homes as [string];
  await transfer();
  assert.equal((await run(["backup", backups], home)).code, 1, "one host alone does not fit the others");
  const rewind = ["bucket", "rewind", "accounts", "--from-backup", backups, "--dry-run"];
  const asAdmin = (words: readonly string[]) => start(words, { MURMUR_TOKEN: token }, folder).ended;
  assert.match((await asAdmin(rewind)).stderr, /half a transaction.*nothing was changed.*--allow-inconsistent/s);
  assert.equal((await asAdmin([...rewind, "--allow-inconsistent"])).code, 0);

  const restore = () => run(["restore", backups, "n1", "--replace"], home);
  await stop(nodes[0] as Running);
  assert.equal((await restore()).code, 0, "the other nodes run");
  await Promise.all(nodes.map(stop));
  assert.match((await restore()).stderr, /half a transaction.*nothing was changed: --at /s);
});

test("a new cluster waits for murmur archive init, and a node with a new disk for the archive's volume", async (context) => {
  const lines = ["durability: os", "archive: { folder: ./archive }"];
  const cluster = await ProcessCluster.create({ nodes: 2, partitions: 8, lines });
  context.after(() => cluster.close());
  const archive = join(cluster.folder, "archive");
  const failureOfN2 = async () =>
    JSON.parse(String((await cluster.call("GET", "n2", "/v1/cluster")).body)).archive.failure;
  await cluster.startAll();
  await eventually(failureOfN2, (failure) => failure === "its folder is missing");
  assert.match((await cluster.command(["status"])).out.replace(/\s+/g, " "), /run `?murmur archive init/);
  assert.ok(!existsSync(archive));
  await cluster.initArchive();
  await eventually(() => ["n1", "n2"].every((id) => existsSync(join(archive, "test", id, "backups"))));

  await cluster.kill("n2");
  for (const path of [cluster.dataOf("n2"), join(archive, "test", "n2")]) rmSync(path, { recursive: true });
  renameSync(archive, `${archive}.away`);
  mkdirSync(archive);
  await cluster.start("n2");
  await eventually(failureOfN2, (failure) => failure === "its folder is missing");
  assert.deepEqual(readdirSync(archive), []);

  renameSync(`${archive}.away`, archive);
  await eventually(() => existsSync(join(archive, "test", "n2", "backups")));
});
