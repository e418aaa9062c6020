/** Money moves in transactions while a cluster has faults, grows, is backed up and is restored. The torture has more faults. */
import assert from "node:assert/strict";
import { dirname, join } from "node:path";
import { after, test } from "node:test";
import { SeededRandom } from "../../src/util/seeded-random.js";
import { murmur, type Ran } from "../cli/harness.js";
import { eventually } from "../eventually.js";
import { COMMAND_MS_MAX, DETECTS_FAILURES_SLOWLY, PATIENCE_MS } from "../patience.js";
import { startCluster } from "../patient-cluster.js";
import { SEED } from "../seed.js";
import { BankLoad } from "./torture/bank-load.js";

const CLIENTS = 4;
const HALF = /half a transaction/;

// A restored node waits for a multiple of `clockSkewMsMax`.
const limits = { clockSkewMsMax: 500, pingIntervalMs: 500, backupHoldMsMax: 60_000 };
const cluster = await startCluster(
  { nodes: 3, partitions: 16, limits, buckets: { accounts: { type: "register", writes: "agreed" } } },
  DETECTS_FAILURES_SLOWLY,
);
const folder = dirname(cluster.file);
const violations: string[] = [];
const bank = new BankLoad("accounts", violations, { timeoutMs: PATIENCE_MS });
const random = new SeededRandom(SEED);
after(async () => {
  await bank.end();
  await cluster.stop();
});

function attempt(command: string, backups: string, ...words: string[]): Promise<Ran> {
  return murmur([command, join(folder, backups), ...words, "--json", "--config", cluster.file]);
}

async function run(command: string, backups: string, ...words: string[]): Promise<Ran> {
  const ran = await attempt(command, backups, ...words);
  assert.equal(ran.code, 0, ran.stderr);
  return ran;
}

/** Restores into a folder that no node uses, and returns the warnings. */
async function warningsOf(backups: string, ...nodes: string[]): Promise<string> {
  const { stdout, stderr } = await run("restore", backups, ...nodes, "--replace", "--data", join(folder, "aside"));
  assert.equal(JSON.parse(stdout).wholeTransactions, !HALF.test(stderr));
  return stderr;
}

async function someTransfers(): Promise<void> {
  const { transfers, sums } = bank.tally;
  await eventually(() => violations.length > 0 || (bank.tally.transfers > transfers + 20 && bank.tally.sums > sums));
  assert.deepEqual(violations, []);
}

async function untilMissed(id: string): Promise<void> {
  await eventually(async () => {
    const answer = await fetch(`${cluster.node("n1").url}/v1/cluster`);
    const { nodes } = (await answer.json()) as { nodes: { node: string; state: string }[] };
    return nodes.some(({ node, state }) => node === id && state !== "up");
  });
}

test("a cluster that has never run a transaction gets no warning", async () => {
  assert.doesNotMatch((await run("backup", "unused")).stderr, HALF);
  assert.doesNotMatch(await warningsOf("unused"), HALF);
});

test("the sum stays through a kill, a pause and a cut", async () => {
  bank.begin(cluster.urls, (label) => random.fork(label), CLIENTS);
  await someTransfers();
  await cluster.kill("n1");
  await someTransfers();
  await cluster.start();
  await cluster.pause("n2");
  await untilMissed("n2");
  await cluster.resume("n2");
  await someTransfers();
  await cluster.partition(["n1", "n2"], ["n3"]);
  await untilMissed("n3");
  await cluster.heal();
  await someTransfers();
});

test("the sum stays while the cluster grows", async () => {
  await cluster.add();
  await someTransfers();
});

test("one backup of all nodes has a hold, and backups in turn have none in common", async () => {
  assert.doesNotMatch((await run("backup", "in-turn")).stderr, HALF);
  assert.doesNotMatch(await warningsOf("in-turn"), HALF);
  await someTransfers();
  const alone = await attempt("backup", "in-turn", "n1");
  assert.equal(alone.code, 1);
  assert.match(alone.stderr, /no hold in common.*--together/s);
  assert.match(await warningsOf("in-turn", "n2"), /if the other nodes are restored too, .* no hold in common/);
});

test("hosts that back up together restore the sum and all that was acknowledged; stopped nodes need no hold", async () => {
  const known = bank.known();
  await Promise.all([
    run("backup", "shared", "n1", "n2", "--together"),
    run("backup", "shared", "n3", "n4", "--together"),
  ]);
  await someTransfers();
  await bank.end();
  await cluster.drain("n4");
  assert.match(JSON.parse((await attempt("backup", "down")).stdout).hold.reason, /^n4 is /);
  await Promise.all(["n1", "n2", "n3"].map((id) => cluster.kill(id)));
  assert.deepEqual(JSON.parse((await run("backup", "down")).stdout).hold, { id: null, reason: "no node answered" });
  assert.doesNotMatch(await warningsOf("down"), HALF);
  const hostByHost = await attempt("restore", "in-turn", "n2", "--replace");
  assert.equal(hostByHost.code, 1);
  assert.match(hostByHost.stderr, /no hold in common.*--allow-inconsistent/s);

  assert.doesNotMatch((await run("restore", "shared", "--replace")).stderr, HALF);
  bank.setBack(known);
  await cluster.start();
  await bank.audit(cluster.urls, COMMAND_MS_MAX);
  bank.begin(cluster.urls, (label) => random.fork(`restored ${label}`), CLIENTS);
  await someTransfers();
});
