/** `murmur ok-to-stop` counts only replicas that take writes and reach each other. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { FakeNode, murmur, reply } from "./harness.js";

/** What a node reports beyond its members. One with nothing is healthy, or runs an earlier release. */
interface Facts {
  readonly disk?: string;
  readonly slowDisk?: object;
  readonly failingDisk?: object;
  readonly shelvedRecords?: number;
  readonly misses?: string;
  readonly flaps?: string;
  readonly isSilent?: boolean;
  readonly buckets?: readonly object[];
}

/** Runs the command on the nodes n1, n2 and so on, which are the replicas of one partition. A dropped bucket had n2 alone. */
async function ask(words: string, all: readonly Facts[], consistency = {}) {
  const fakes = await Promise.all(all.map(() => FakeNode.start()));
  const members = fakes.map(({ port }, at) => ({ node: `n${at + 1}`, datacenter: "a", host: "127.0.0.1", http: port }));
  for (const [at, fake] of fakes.entries()) {
    const { misses = "", flaps = "", isSilent, ...own } = all[at] as Facts;
    const nodes = members.map((member) => ({
      ...member,
      state: misses.includes(member.node) ? "down" : "up",
      flapping: flaps.includes(member.node) || undefined,
    }));
    const bodies: Readonly<Record<string, object>> = {
      "/v1/cluster": { cluster: "demo", nodes, defaults: { consistency }, ...own },
      "/v1/ring": { placements: [{ owners: [members.map(({ node }) => node)] }, { owners: [["n2"]], unused: true }] },
      "/v1/hints": { targets: [] },
    };
    fake.instead = ({ path }, response) => reply(response, 200, bodies[path] ?? {});
    if (isSilent) await fake.stop();
  }
  try {
    return await murmur(["ok-to-stop", ...words.split(" "), "--node", (fakes[0] as FakeNode).url]);
  } finally {
    await Promise.all(fakes.map((fake) => fake.stop()));
  }
}

const FULL = { disk: "full" };
const HUNG = { slowDisk: { state: "hung", syncMs: 6000 } };
const REFUSING = { failingDisk: { state: "refusing", detail: "SQLITE_IOERR_WRITE" } };
const DELETED = { failingDisk: { state: "deleted", detail: "store.db was deleted" } };
const SILENT = { isSilent: true };
const slow = (syncMs: number) => ({ slowDisk: { state: "slow", syncMs } });
const CUT_OFF = [{ misses: "n2 n3" }, { misses: "n1" }, { misses: "n1" }];
const FLAPPING = [{ flaps: "n3" }, { flaps: "n3", misses: "n3" }, {}];
const HALVES = [{ misses: "n3 n4" }, { misses: "n3 n4" }, { misses: "n1 n2" }, { misses: "n1 n2" }];
const GOES_ON = /^QUORUM goes on without/;
const FAILS_ALREADY = /^writes at QUORUM fail in 1 partition already/;

const CASES: readonly (readonly [string, string, readonly Facts[], RegExp])[] = [
  ["nodes that report nothing", "n2", [{}, {}, {}], GOES_ON],
  ["a bucket that only a peer knows", "n2", [{}, {}, { buckets: [{ placement: 1 }] }], /^no: .* replication is 1/],
  ["beside a full disk", "n2", [FULL, {}, {}], /^no: .* would fail in 1 partition without n2: the disk of n1 is full/],
  ["beside a hung disk", "n2", [HUNG, {}, {}], /^no: .*the disk of n1 hangs/],
  ["beside a disk that refuses writes", "n2", [REFUSING, {}, {}], /^no: .*the disk of n1 refuses writes/],
  ["beside deleted files", "n2", [DELETED, {}, {}], /^no: .*the disk of n1 has lost the store's files/],
  ["the node with deleted files", "n1", [DELETED, {}, {}], GOES_ON],
  ["one of two with deleted files", "n1", [DELETED, DELETED, {}], /^no: the files of n1, n2 .*murmur export/],
  ["deleted files with a shelf", "n1", [{ ...DELETED, shelvedRecords: 1 }, {}, {}], /^no: .*murmur shelf/],
  ["a disk beside deleted files", "n2 --disk", [DELETED, {}, {}], /^no: the files of n1 were deleted/],
  ["beside syncs that outlast a write", "n2", [slow(3000), {}, {}], /^no: .*n1 has needed 3 s for a sync/],
  ["beside a slow and a low disk", "n2", [slow(500), {}, { disk: "low" }], GOES_ON],
  ["beside a node that is cut off", "n2", CUT_OFF, /^no: .*: n1 is cut off from n2 and n3\n/],
  ["the node between two that are cut one way", "n2", [{}, {}, { misses: "n1" }], /^no: .*n1 is cut off from n3/],
  ["an end of that cut", "n1", [{}, {}, { misses: "n1" }], GOES_ON],
  ["beside flapping links", "n1", FLAPPING, /^no: .*n3 counts as cut off from n1 and n2, because their links keep/],
  ["beside flapping links that only one side tells", "n1", [{}, {}, { flaps: "n1 n2" }], /^no: .*n3 counts as cut/],
  ["the node whose links flap", "n3", FLAPPING, GOES_ON],
  ["a flapping link on which the quorum depends", "n2", [FULL, { flaps: "n3", misses: "n3" }, {}], /^no: /],
  ["the full node beside a flapping link", "n1", [FULL, { flaps: "n3" }, {}], FAILS_ALREADY],
  ["the full node", "n1", [FULL, {}, {}], GOES_ON],
  ["the hung node", "n1", [HUNG, {}, {}], GOES_ON],
  ["the node that is cut off", "n1", CUT_OFF, GOES_ON],
  ["all disks full", "n1", [FULL, FULL, FULL], FAILS_ALREADY],
  ["halves that are apart", "n1", HALVES, FAILS_ALREADY],
  ["one of five beside a full disk", "n2", [FULL, {}, {}, {}, {}], GOES_ON],
  ["two of five beside a full disk", "n2 n3", [FULL, {}, {}, {}, {}], /^no: .*n1 is full/],
  ["a node that only its peers reach", "n2", [FULL, SILENT, {}], /^no: .*n1 is full/],
  ["a dead node beside a full disk", "n2", [{ ...FULL, misses: "n2" }, SILENT, { misses: "n2" }], FAILS_ALREADY],
  ["the full node, which reads need", "n1", [FULL, SILENT, {}], /^no: 2 of 3 .*n2 does not answer/],
  ["a disk beside a full one", "n2 --disk", [FULL, {}, {}], /^all data survive/],
];

for (const [name, words, facts, expected] of CASES) {
  test(`ok-to-stop: ${name}`, async () => {
    const { code, stdout } = await ask(words, facts);
    assert.match(stdout, expected);
    assert.equal(code, stdout.startsWith("no:") ? 1 : 0);
  });
}

test("a yes names the troubles, and the other levels that they make fail", async () => {
  const { stdout, stderr } = await ask("n1 --json", [FULL, FULL, {}], { read: "TWO", write: "TWO" });
  assert.deepEqual(JSON.parse(stdout), { ok: true, stopped: ["n1"], disk: false, reasons: [], partitionsFailing: 1 });
  assert.match(stderr, /warning: the disk of n2 is full\nwarning: .* declared, writes at TWO fail meanwhile/);
});
