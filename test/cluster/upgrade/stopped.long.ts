/**
 * Data opens whole: a cluster of each release is stopped with work undone, and started with this release. Its backups,
 * its exports, and the tokens and cursors of its users still serve.
 */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, type TestContext, test } from "node:test";
import type { HintsReport } from "../../../src/api/reports/reports.js";
import type { MurmurClient } from "../../../src/client/client.js";
import type { TestNode } from "../../../src/testing/test-node.js";
import { murmur, temporaryFolder } from "../../cli/harness.js";
import { Deadline, eventually } from "../../eventually.js";
import { type OldCluster, startOldCluster } from "./old-cluster.js";
import { bucketsOf, Program } from "./program.js";
import { packageOf, RELEASES, type Release, reasonToSkip } from "./releases.js";

const ROUNDS = 3;
/** So many callers make transactions, each one round trip behind the one before it. */
const PAIRS = 8;

/** How each node is stopped. The third goes first, and the other two keep hints for it and unfinished transactions. */
type Endings = Readonly<Record<"n1" | "n2" | "n3", "drain" | "kill">>;
const ENDINGS: readonly Endings[] = [
  { n1: "kill", n2: "drain", n3: "kill" },
  { n1: "drain", n2: "kill", n3: "drain" },
];

async function work(program: Program): Promise<void> {
  for (let round = 0; round < ROUNDS; round++) await program.round();
}

async function hintsAt(nodes: readonly TestNode[]): Promise<number> {
  const reports = await Promise.all(nodes.map(async ({ url }) => (await fetch(`${url}/v1/hints`)).json()));
  return (reports as HintsReport[]).flatMap(({ targets }) => targets).reduce((sum, { hints }) => sum + hints, 0);
}

async function succeeds(...words: string[]): Promise<string> {
  const { code, stdout, stderr } = await murmur(words);
  assert.equal(code, 0, stderr);
  return stdout;
}

/** Makes a backup and an export with the old CLI. Returns the check that this release reads them. */
async function keepFiles({ release, cluster, oldCommand }: OldCluster): Promise<(db: MurmurClient) => Promise<void>> {
  const [backups, exported] = [join(temporaryFolder(), "backups"), join(temporaryFolder(), "users.jsonl")];
  await oldCommand("backup", backups, "--config", cluster.file);
  writeFileSync(exported, await oldCommand("export", "single-users", "--config", cluster.file));

  return async (db) => {
    for (const [bucket, count] of Object.entries({
      users: ROUNDS,
      timelines: ROUNDS,
      sessions: 0,
      visits: 1,
      accounts: 1,
    })) {
      const lines = await succeeds("export", `single-${bucket}`, "--from-backup", backups);
      assert.equal(lines.split("\n").length - 1, count, bucket);
    }
    if (release.hasExpiry) {
      const window = JSON.parse(await succeeds("export", "single-windows", "--from-backup", backups));
      assert.ok(window.op.add === ROUNDS && Date.parse(window.expiresAt) > Date.now(), JSON.stringify(window));
    }
    await succeeds("import", exported, "--bucket", "imported", "--config", cluster.file);
    assert.deepEqual((await db.bucket("imported").get(`single-${ROUNDS}`)).value, { round: ROUNDS });
  };
}

/** Takes what an application may keep from its client. Returns the check that this release honours it. */
async function keepTokens(old: MurmurClient, release: Release): Promise<(db: MurmurClient) => Promise<void>> {
  await old.bucket("drafts").put("cart", "first");
  const { context } = await old.bucket("drafts").get("cart");
  const { keys, next } = await old.bucket("shared-users").keys({ limit: 1 });
  await old.bucket("pairs").put("stock", 10);
  const { version } = await old.bucket("pairs").get("stock");
  const session = release.hasSessions ? old.session() : undefined;
  await session?.bucket("notes").put("session", "written");
  const token = session?.token();
  let cursor: string | undefined;
  if (release.hasTransactions) {
    await old.bucket("orders").put("before", 1);
    for await (const change of old.bucket("orders").changes({ after: "start", follow: false })) cursor = change.cursor;
    await old.bucket("orders").put("after", 2);
  }

  return async (db) => {
    await db.bucket("drafts").put("cart", "second", { context });
    assert.equal((await db.bucket("drafts").get("cart")).value, "second");
    const rest = await db.bucket("shared-users").keys({ after: next });
    assert.ok(rest.keys.length >= ROUNDS - 1 && !rest.keys.includes(keys[0] as string), `${keys} and ${rest.keys}`);
    if (release.hasAgreement) assert.ok((await db.bucket("pairs").compareAndSet("stock", 9, { version })).ok);
    if (token !== undefined) assert.equal((await db.session(token).bucket("notes").get("session")).value, "written");
    if (cursor === undefined) return;
    const changes: string[] = [];
    for await (const change of db.bucket("orders").changes({ after: cursor, follow: false }))
      changes.push(change.kind === "put" ? change.key : change.kind);
    assert.ok(changes.includes("after") && !changes.includes("reset"), `${changes}`);
  };
}

/**
 * Cuts the last two nodes apart while transactions are in all their phases. Each sets both keys of a pair to its next
 * number. Returns the last acknowledged number of each pair.
 */
async function leaveTransactions({ cluster, oldClient }: OldCluster): Promise<number[]> {
  const db = oldClient(cluster.urls.slice(0, 1), 4000);
  const acknowledged = Array<number>(PAIRS).fill(0);
  let isCut = false;
  await cluster.slow("n2", { percent: 100, delayMs: 40 });
  const callers = acknowledged.map(async (_, pair) => {
    for (let read = 0; read < pair; read++)
      await db
        .bucket("notes")
        .get(`${pair}`)
        .catch(() => {});
    const deadline = new Deadline();
    for (let value = 1; !isCut; value++) {
      deadline.check();
      const writes = keysOf(pair).map((key) => ({ bucket: "pairs", key, value }));
      const outcome = await db.transact({ writes }).catch(() => undefined);
      if (outcome?.ok) acknowledged[pair] = value;
    }
  });
  await eventually(() => acknowledged.every((value) => value > 0));
  await cluster.partition(["n1"], ["n2"]);
  isCut = true;
  await Promise.all(callers);
  return acknowledged;
}

function keysOf(pair: number): string[] {
  return [`left ${pair}`, `right ${pair}`];
}

async function assertTransactionsFinished(db: MurmurClient, urls: readonly string[], acknowledged: number[]) {
  for (const [pair, least] of acknowledged.entries()) {
    const [left, right] = await db.transaction((tx) => tx.getMany<number>("pairs", keysOf(pair)));
    assert.ok(left?.value === right?.value && (left?.value ?? 0) >= least, `${left?.value}, ${right?.value}, ${least}`);
    assert.ok((await db.transact({ writes: keysOf(pair).map((key) => ({ bucket: "pairs", key, value: 0 })) })).ok);
  }
  const metrics = await Promise.all(urls.map(async (url) => (await fetch(`${url}/metrics`)).text()));
  assert.match(metrics.join("\n"), /^murmur_transactions_finished_by_others_total\S* [1-9]/m);
}

function bucketsIn(release: Release) {
  const { hasAgreement, hasTransactions } = release;
  return {
    ...bucketsOf("shared", release, 3),
    // Its keys have one replica, so no repair can hide that a node has not opened its own data.
    ...bucketsOf("single", release, 1),
    drafts: { type: "siblings" },
    ...(hasAgreement && ({ pairs: { type: "register", writes: "agreed" } } as const)),
    ...(hasTransactions && { orders: { feed: true } }),
  } as const;
}

async function stopAndStart(context: TestContext, release: Release, endings: Endings): Promise<void> {
  const old = await startOldCluster(context, release, { buckets: bucketsIn(release), partitions: 8 });
  const { cluster, nodes } = old;
  const programs = ["shared", "single"].map((name) => new Program(old.oldClient(), name, release));
  for (const program of programs) await work(program);
  const checks = [await keepTokens(old.oldClient(), release)];
  // The first release has neither backups nor exports.
  if (release.hasAgreement) checks.push(await keepFiles(old));

  await cluster[endings.n3]("n3");
  const survivors = nodes.slice(0, 2);
  // Writes leave hints at once only when the survivors know that n3 is down.
  await eventually(async () => {
    await programs[0]?.round();
    return (await hintsAt(survivors)) > 0;
  });
  const acknowledged = release.hasTransactions ? await leaveTransactions(old) : undefined;
  await Promise.all([cluster[endings.n1]("n1"), cluster[endings.n2]("n2")]);

  await cluster.heal();
  for (const node of nodes) node.launch = undefined;
  await cluster.start(["n1", "n2"]);
  await eventually(async () => (await hintsAt(survivors)) > 0);
  // Stores from before the cluster log have other tables, which this command rewrites.
  if (!release.hasLog) await succeeds("upgrade-store", "n3", "--config", cluster.file);
  await cluster.start("n3");
  await eventually(async () => (await hintsAt(nodes)) === 0);

  const db = old.ourClient();
  for (const program of programs) {
    program.db = db;
    await program.check();
    await program.round();
  }
  for (const check of checks) await check(db);
  if (acknowledged !== undefined) await assertTransactionsFinished(db, cluster.urls, acknowledged);
}

describe("a stopped cluster opens whole", { concurrency: 2 }, () => {
  for (const [index, release] of RELEASES.entries()) {
    const skip = reasonToSkip(release) ?? false;
    // Compiling a release blocks this process, so it must be over before any node starts.
    if (!skip) packageOf(release);
    // Each cluster has stores of both endings. Only the last release also meets each ending in each role.
    const usual = ENDINGS[index % ENDINGS.length] as Endings;
    for (const endings of release === RELEASES.at(-1) ? ENDINGS : [usual]) {
      const name = `that of ${release.commit}, after ${Object.values(endings).join(", ")}`;
      test(name, { skip }, (context) => stopAndStart(context, release, endings));
    }
  }
});
