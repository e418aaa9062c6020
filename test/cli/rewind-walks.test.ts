/** Which records a rewind visits, in the archive and in the live bucket. */
import assert from "node:assert/strict";
import { rmSync, writeFileSync } from "node:fs";
import { type TestContext, test } from "node:test";
import { changedTokens } from "../../src/backup/archive/changed-tokens.js";
import type { Write } from "../../src/cli/export/exported.js";
import { backupSource } from "../../src/cli/export/from-backup.js";
import type { RewindOptions } from "../../src/cli/rewind/options.js";
import { Past } from "../../src/cli/rewind/past.js";
import { addressText, differing, type PastRecord, walkOf } from "../../src/cli/rewind/walk.js";
import { PointInTime } from "../../src/cli/stores/point-in-time.js";
import { encodeHint, hintKey } from "../../src/core/replica/hint-index.js";
import { encodeStorageKey, orderedToken } from "../../src/core/replica/storage-keys.js";
import { NO_BYTES, utf8 } from "../../src/util/bytes.js";
import { tokenOf } from "../../src/util/hash.js";
import { ArchivedCluster, readiness, timeAt } from "../backup/archive/archived-cluster.js";

const tokenOfKey = (key: string) => orderedToken(tokenOf(utf8(key)));
const [A, B, C] = ["a", "b", "c"].sort((a, b) => Number(tokenOfKey(a) - tokenOfKey(b))) as [string, string, string];

/** The mistake lies between the seconds 30 and 80. `meanwhile` runs at second 50. */
async function afterMistake(context: TestContext, meanwhile: (cluster: ArchivedCluster) => unknown = () => {}) {
  const cluster = new ArchivedCluster("7d");
  context.after(() => cluster.stop());
  await cluster.start();
  for (const key of ["calm", "damaged", "late"]) await cluster.put(key, "good");
  await cluster.runTo(30);
  await cluster.put("damaged", "bad");
  await cluster.runTo(50);
  await meanwhile(cluster);
  await cluster.runTo(70);
  await cluster.put("added", "bad", [cluster.nodes[1]]);
  await cluster.runTo(80);
  await cluster.put("late", "later");
  await cluster.runTo(90);
  return cluster;
}

async function open(context: TestContext, { dir }: ArchivedCluster, options: Partial<RewindOptions>, undone?: Past) {
  const past = await Past.open("users", { fromBackup: [dir], asOf: timeAt(30), undo: true, ...options }, undone);
  context.after(past.close);
  return past;
}

async function namesOf(records: AsyncIterable<PastRecord>): Promise<string[]> {
  const names: string[] = [];
  for await (const { address } of records) names.push(addressText(address));
  return names.sort();
}

/** A later backup lets the end of the mistake be folded without the file that has the first damage. */
function spoilFile(cluster: ArchivedCluster, spoil: (path: string) => void): void {
  cluster.backUp();
  spoil(cluster.nodes[0].files().at(-2) as string);
}

function keepHint({ nodes }: ArchivedCluster): Promise<unknown> {
  const address = { placement: 0, token: tokenOfKey("hinted"), bucket: "users", key: utf8("hinted"), sort: NO_BYTES };
  const key = hintKey("n2", encodeStorageKey(address));
  return nodes[0].commit({ key, value: encodeHint(key, { createdAtUs: 0, state: utf8("too old to be read") }) });
}

async function crash(cluster: ArchivedCluster): Promise<void> {
  await cluster.nodes[2].kill();
  cluster.nodes[2].start();
  await cluster.commit();
  cluster.backUp();
}

const CASES: [name: string, meanwhile: (cluster: ArchivedCluster) => unknown, visited: string | string[]][] = [
  ["a newer backup", (cluster) => cluster.backUp(), ["added", "damaged"]],
  ["a hint", keepHint, ["added", "damaged", "hinted"]],
  ["a node that stops", ({ nodes }) => nodes[2].stop(), "lacking-replica"],
  ["a node that loses a partition", ({ nodes }) => nodes[2].commit(readiness(0x7f)), "lacking-replica"],
  ["a crash", crash, "gap"],
  ["a missing file", (cluster) => spoilFile(cluster, rmSync), "gap"],
  ["a damaged file", (cluster) => spoilFile(cluster, (path) => writeFileSync(path, "junk")), "gap"],
];

for (const [name, meanwhile, visited] of CASES) {
  test(`--until finds the mistake and counts the other records across ${name}`, async (context) => {
    const cluster = await afterMistake(context, meanwhile);
    const past = await open(context, cluster, { until: timeAt(80) });
    const spared: string[] = [];
    const mistakes = past.mistakes("users", ({ address, damaged }) => spared.push(`${address.key} ${damaged?.length}`));
    assert.deepEqual(await namesOf(mistakes), ["added", "damaged"]);
    assert.deepEqual(spared.sort(), ["calm 1", "late 1"]);

    const end = await backupSource("users", [cluster.dir], { asOf: timeAt(80), isQuiet: true });
    context.after(() => end.close());
    const changed = await changedTokens(past.source, end, async () => {});
    assert.deepEqual(changed, typeof visited === "string" ? visited : new Set(visited.map(tokenOfKey)));
  });
}

test("the archive cannot name the changed keys across a drop, a new layout or transactions", async (context) => {
  const cluster = await afterMistake(context);
  const { source: start } = await open(context, cluster, {});
  const { bucket, coverage, folded } = (await open(context, cluster, { asOf: timeAt(80) })).source;
  const obstacleWith = (changes: object) =>
    changedTokens(start, { bucket: { ...bucket, ...changes }, coverage, folded }, async () => {});

  assert.equal(await obstacleWith({ storedName: "another generation" }), "other-bucket");
  for (const { part } of coverage.members) Object.assign(part, { hasHadTransactions: true });
  assert.equal(await obstacleWith({ kind: { type: "register", isAgreed: true } }), "transactions");
  Object.assign(coverage.layout, { version: coverage.layout.version + 1 });
  assert.equal(await obstacleWith({}), "other-layout");
});

test("the test of an undo folds only its own time, and decodes only the changed keys", async (context) => {
  const cluster = await afterMistake(context);
  const past = await open(context, cluster, { until: timeAt(80) });
  const folds = context.mock.method(PointInTime.prototype, "open").mock;
  const decodings = context.mock.method(past.source.bucket.lattice, "decode").mock;

  const undo = await open(context, cluster, { asOf: timeAt(90), revert: `${timeAt(30)}/${timeAt(80)}` }, past);
  assert.deepEqual(await namesOf(undo.mistakes("users")), ["added", "damaged"]);
  // One of the keys exists at all three times, and the other at two.
  assert.deepEqual([folds.callCount(), decodings.callCount()], [1, 5]);
  undo.close();
  assert.deepEqual(await namesOf(past.mistakes("users")), ["added", "damaged"]);
});

test("keys without the prefix are not decoded", async (context) => {
  const past = await open(context, await afterMistake(context), { prefix: "da" });
  const decodings = context.mock.method(past.source.bucket.lattice, "decode").mock;
  assert.deepEqual(await namesOf(differing(past.records("users"), undefined, () => {})), ["damaged"]);
  assert.equal(decodings.callCount(), 1);
});

function writeOf(name: string): Write {
  const [key = "", sort] = name.split(" ");
  return { key, sort, content: { value: Buffer.alloc(0), contentType: "text/plain" } };
}

async function* pagesOf(...pages: string[][]): AsyncGenerator<{ writes: Write[] }> {
  for (const page of pages) yield { writes: page.map(writeOf) };
}

test("a key that comes out of order or twice ends the comparison, in either walk", async () => {
  const compare = (backedUp: string[][], live: string[][]) =>
    namesOf(differing(walkOf(pagesOf(...backedUp), "users"), walkOf(pagesOf(...live), "users"), () => {}));
  assert.deepEqual(await compare([[A], [], [C]], [[A, B], [C]]), [B]);
  for (const wrong of [
    [[A, C, B]],
    [[A, C], [], [B]],
    [
      [A, B],
      [B, C],
    ],
  ]) {
    await assert.rejects(compare([[A, B, C]], wrong), /comes out of order/);
    await assert.rejects(compare(wrong, [[A, B, C]]), /comes out of order/);
  }
});
