/** `murmur export --from-backup`, on backups of stores whose records the tests write themselves. */
import assert from "node:assert/strict";
import { existsSync, readdirSync, readFileSync, rmSync, statSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { copyChanges } from "../../src/backup/backup-entries.js";
import { type BackedUpFile, backedUpFile, NewBackup, type NodeBackup } from "../../src/backup/backup-folder.js";
import { Snapshots } from "../../src/backup/backup-threads.js";
import { firstState } from "../../src/core/cluster-log/founding.js";
import { putStateRecord } from "../../src/core/cluster-log/records.js";
import { apply, type ClusterState, type Command } from "../../src/core/cluster-log/state.js";
import { type Agreed, agreed } from "../../src/core/crdt/agreement/agreed.js";
import { NO_CHANGES } from "../../src/core/crdt/agreement/known-changes.js";
import type { Lock } from "../../src/core/crdt/agreement/slot.js";
import { EMPTY_CONTEXT } from "../../src/core/crdt/causal-context.js";
import type { Op, Put } from "../../src/core/crdt/operation.js";
import { type AnyLattice, latticeNamed } from "../../src/core/crdt/registry.js";
import { ClearMark } from "../../src/core/crdt/rows/clear-mark.js";
import { type Stamp, writeStamp } from "../../src/core/crdt/stamp.js";
import { PeerIncarnations } from "../../src/core/membership/peer-incarnations.js";
import { INCARNATIONS_KEY } from "../../src/core/node/wiring.js";
import type { Write } from "../../src/core/ports.js";
import { agreementKeyOf } from "../../src/core/replica/agreement/acceptor.js";
import { READINESS_KEY } from "../../src/core/replica/empty-disk.js";
import { encodeHint, hintKey } from "../../src/core/replica/hint-index.js";
import { encodeStorageKey, ownKey, ownRecord, partitionTokens } from "../../src/core/replica/storage-keys.js";
import { changeLayout, type Layout } from "../../src/core/ring/layout.js";
import { firstTopology } from "../../src/core/ring/topology.js";
import { identityOf } from "../../src/machine/storage/files.js";
import { writeStore } from "../../src/machine/storage/open.js";
import { loadSqlite } from "../../src/machine/storage/sqlite-library.js";
import { utf8, Writer } from "../../src/util/bytes.js";
import { configOf } from "../server/http/harness.js";
import { murmur, type Ran, temporaryFolder } from "./harness.js";

const PARTITIONS = 8;
const BACKUP_MS = Date.parse("2026-01-01T00:00:00Z");
const NEXT: Command = { kind: "next", aboveUs: 0 };
const BUCKETS = {
  "": {},
  users: {},
  visits: { type: "counter" },
  jobs: { type: "row", cells: "register" },
  bank: { isAgreed: true },
  ledger: { isAgreed: true },
};

function layoutOf(ids: readonly string[], replication: number, previous?: Layout): Layout {
  const members = ids.map((id) => ({ id, rack: id, datacenter: "dc1", capacity: 1 }));
  return changeLayout(previous, { partitions: PARTITIONS, members, placements: [{ replication }] }) as Layout;
}

function founded(layout: Layout): ClusterState {
  const { defaults } = configOf({});
  const buckets = Object.entries(BUCKETS).map(
    ([name, own]) => [name, { settings: { ...defaults, ...own }, placement: 0 }] as const,
  );
  return firstState(firstTopology(layout), new Map(buckets), new Map(), { by: "n1", atMs: 0 }, "n1");
}

function after(state: ClusterState, ...commands: Command[]): ClusterState {
  return commands.reduce(
    (before, command) => apply(before, { ...command, after: before.revision, by: "ada", atMs: 0 }) as ClusterState,
    state,
  );
}

const MIRRORED = founded(layoutOf(["n1", "n2"], 2));
const SPLIT = founded(layoutOf(["n1", "n2"], 1));
const partitionOf = (node: string): number => SPLIT.topology.old.owners[0]?.findIndex(([id]) => id === node) as number;
const stampAt = (timeUs: number): Stamp => ({ timeUs, actor: BigInt(100 + timeUs) });
const put = (text: string, expiresAtMs?: number): Put => ({
  kind: "put",
  contentType: "text/plain",
  value: utf8(text),
  expiresAtMs,
});
const readiness = (bits: number): Write =>
  ownRecord(READINESS_KEY, new Writer().u8(1).u64(1n).u8(1).long(Uint8Array.of(bits)).finish());

/** The row of `bucket/key` or `bucket/key/sort`. */
function rowOf(path: string, partition = 0): Uint8Array {
  const [bucket = "", key = "", sort = ""] = path.split("/");
  return encodeStorageKey({
    placement: 0,
    token: partitionTokens(PARTITIONS, partition).from,
    bucket,
    key: utf8(key),
    sort: utf8(sort),
  });
}

function stateOf(timeUs: number, op: Op): Uint8Array {
  const lattice = latticeNamed(op.kind === "add" ? "counter" : "register") as AnyLattice;
  return lattice.encode(lattice.mutate(lattice.bottom, { op, stamp: stampAt(timeUs), context: EMPTY_CONTEXT }));
}

const stored = (path: string, timeUs: number, op: Op, partition = 0): Write =>
  ownRecord(rowOf(path, partition), stateOf(timeUs, op));

function agreedState(timeUs: number, text: string, more: Partial<Agreed> = {}): Uint8Array {
  const stamp = stampAt(timeUs);
  return agreed.encode({ ...put(text), stamp, version: stamp, tombstone: false, fence: 0, known: NO_CHANGES, ...more });
}

function accepted(path: string, state: Uint8Array): Write {
  const writer = new Writer().u8(1);
  writeStamp(writer, stampAt(99));
  return ownRecord(agreementKeyOf(rowOf(path)), writer.raw(state).finish());
}

function locked(row: Uint8Array, attemptUs: number, first: Uint8Array, op: Lock["op"] = put("new")): Write {
  const attempt = stampAt(attemptUs);
  return ownRecord(
    row,
    agreedState(1, "old", { slot: { kind: "lock", attempt, first, since: attempt, patienceMs: 1, op, fence: 0 } }),
  );
}

/** What the manifest of a backup says. Without these it is one of an earlier release. */
interface Notes {
  readonly atMs?: number;
  readonly nodes?: Readonly<Record<string, Partial<NodeBackup>>>;
  readonly file?: BackedUpFile;
}

class Backups {
  private readonly folder = temporaryFolder();
  readonly dir = join(this.folder, "backups");
  readonly output = join(this.folder, "out.ndjson");

  /** Backs up nodes that have these records, and are ready unless a record says otherwise. Returns the backup's time. */
  add(state: ClusterState, stores: Readonly<Record<string, readonly Write[]>>, notes: Notes = {}): string {
    const backup = new NewBackup(this.dir, "shop", notes.atMs ?? BACKUP_MS);
    for (const [node, records] of Object.entries(stores)) {
      const store = join(this.folder, `${backup.time}-${node}.db`);
      writeStore(store, "DELETE", (to) => {
        for (const { key, value } of [putStateRecord({ state, bornStep: 1 }), readiness(0xff), ...records])
          to.prepare("REPLACE INTO rows VALUES (?, ?)").run(key, value);
      });
      const { chain, earlier, target } = backup.plan(node);
      const counts = copyChanges(store, () => ({ files: earlier, target }));
      backup.add(node, { ...counts, bytes: 0, chain, ...notes.nodes?.[node] });
    }
    return backup.finish(1, undefined, notes.file).time;
  }

  overwrite(time: string, node: string, { key, value }: Write): void {
    const file = new (loadSqlite())(join(this.dir, time, `${node}.db`));
    file.prepare("REPLACE INTO rows VALUES (?, ?)").run(key, value);
    file.close();
  }

  run(bucket: string, ...words: string[]): Promise<Ran> {
    return murmur(["export", bucket, "--from-backup", this.dir, ...words]);
  }

  /** The export in short: `a=1 b/x=2`. */
  async values(bucket: string, ...words: string[]): Promise<string> {
    const { code, stdout, stderr } = await this.run(bucket, ...words);
    assert.equal(code, 0, stderr);
    return inShort(String(stdout));
  }

  async failure(bucket: string, ...words: string[]): Promise<string> {
    const { code, stderr } = await this.run(bucket, ...words);
    assert.notEqual(code, 0, stderr);
    return stderr;
  }
}

function inShort(text: string): string {
  const lines = text
    .split("\n")
    .filter(Boolean)
    .map((line) => JSON.parse(line));
  return lines
    .map(({ key, sort, value, op }) => `${key}${sort ? `/${sort}` : ""}=${value?.trim() ?? op.add}`)
    .join(" ");
}

test("replicas and increments are merged as of the chosen time, and no file changes", async () => {
  const backups = new Backups();
  const [a, b, c] = [stored("users/a", 1, put("1")), stored("users/b", 1, put("1")), stored("users/c", 1, put("1"))];
  const first = backups.add(MIRRORED, { n1: [a, b, c], n2: [stored("users/a", 2, put("2"))] });
  backups.add(MIRRORED, {
    n1: [a, b, stored("visits/v", 1, { kind: "add", by: 3 })],
    n2: [
      stored("users/b", 2, { kind: "delete" }),
      stored("visits/v", 2, { kind: "add", by: 4 }),
      stored("users/z", 1, put("9"), PARTITIONS - 1),
    ],
  });
  const files = () =>
    readdirSync(backups.dir, { recursive: true }).map((name) => [
      name,
      statSync(join(backups.dir, String(name))).mtimeMs,
    ]);
  const before = files();
  assert.equal(await backups.values("users"), "a=1 z=9");
  assert.equal(await backups.values("users", "--at", first), "a=2 b=1 c=1");
  assert.equal(await backups.values("visits"), "v=7");
  assert.match((await backups.run("jobs")).stderr, /jobs was empty at that time/);
  const misspelt = await backups.failure("nothing", "--output", backups.output);
  assert.match(misspelt, /has no bucket nothing/);
  assert.doesNotMatch(misspelt, /--resume/);
  assert.match(await backups.failure("users", "--at", "2025"), /no backup until 2025/);
  assert.match(await backups.failure("users", "--after", "x"), /--after is not a position/);
  assert.match(await backups.failure("users", "--output", join(backups.dir, first, "n1.db")), /inside a backup/);
  assert.match(await backups.failure("users", "--from-backup", join(backups.dir, first)), /is one backup.* --at 2026/);
  assert.match((await murmur(["export", "users", "--at", first])).stderr, /go with --from-backup/);
  assert.deepEqual(files(), before);
});

test("recent hints count, but neither old hints nor expired values", async () => {
  const backups = new Backups();
  const hint = (target: string, path: string, atMs: number): Write => {
    const key = hintKey(target, rowOf(path));
    return { key, value: encodeHint(key, { createdAtUs: atMs * 1000, state: stateOf(1, put("hint")) }) };
  };
  backups.add(MIRRORED, {
    n1: [hint("n2", "users/a", BACKUP_MS), hint("n2", "users/b", 1), hint("n10", "users/c", BACKUP_MS)],
    n2: [stored("users/d", 1, put("over", BACKUP_MS + 1)), stored("users/e", 1, put("1", Date.parse("2999-01-01")))],
  });
  const { stdout, stderr } = await backups.run("users");
  assert.equal(inShort(String(stdout)), "a=hint c=hint e=1");
  assert.match(String(stdout), /"expiresAt":"2999-01-01T/);
  assert.match(stderr, /1 record that expired after the backup/);
});

test("accepted states and committed transactions count, and other locks do not", async () => {
  const backups = new Backups();
  const first = rowOf("ledger/x");
  const calls = NO_CHANGES.with(
    { id: new Uint8Array(16), body: new Uint8Array(8), version: stampAt(4), untilMs: 1 },
    9,
  );
  backups.add(MIRRORED, {
    n1: [
      ownRecord(rowOf("bank/a"), agreedState(1, "old")),
      locked(rowOf("bank/b"), 5, first),
      locked(rowOf("bank/c"), 5, first, { kind: "delete" }),
      locked(rowOf("bank/d"), 6, first),
      locked(rowOf("bank/e"), 4, first),
      locked(rowOf("bank/f"), 5, rowOf("ledger/y")),
    ],
    n2: [
      accepted("bank/a", agreedState(2, "new")),
      accepted("ledger/x", agreedState(5, "new", { calls, slot: { kind: "record", attempt: stampAt(5), others: [] } })),
    ],
  });
  assert.equal(await backups.values("bank"), "a=new b=new d=old e=new f=old");
  assert.equal(await backups.values("ledger"), "x=new");
});

test("partitions without a ready owner's backup are named, and exported only by force", async () => {
  const backups = new Backups();
  const [ours, theirs] = [partitionOf("n1"), partitionOf("n2")];
  backups.add(SPLIT, { n1: [locked(rowOf("bank/a", ours), 5, rowOf("ledger/x", theirs))] });
  const place = new RegExp(`not cover 4 of 8 partitions:\\s+4 partitions \\(${theirs}, .*n2 has no usable backup`);
  assert.match(await backups.failure("bank", "--output", backups.output), place);
  assert.equal(existsSync(backups.output), false);
  assert.equal(await backups.values("bank", "--force"), "a=old");
  assert.match(
    (await backups.run("bank", "--force")).stderr,
    /outcome of a transaction lies in partition \d of ledger/,
  );
  const full = backups.add(SPLIT, { n2: [readiness(0xff ^ (1 << theirs))] });
  assert.match(await backups.failure("bank"), /not cover 1 of 8.*n2 had not got their records/s);
  backups.add(SPLIT, { n2: [] });
  assert.equal(await backups.values("bank"), "a=old");
  rmSync(join(backups.dir, full, "n2.db"));
  assert.match(await backups.failure("bank"), /n2\.db cannot be read.*not cover 4 of 8/s);
});

test("each phase of a change is covered, and a former owner brings nothing back", async () => {
  const backups = new Backups();
  const layout = layoutOf(["n1", "n2", "n3"], 1, SPLIT.topology.old);
  const moved = layout.owners[0]?.findIndex(([id]) => id === "n3") as number;
  const former = SPLIT.topology.old.owners[0]?.[moved]?.[0] as string;
  const [a, deleted] = [stored("users/a", 1, put("1"), moved), stored("users/b", 1, put("1"), moved)];
  const copying = after(SPLIT, { kind: "plan", layout, dead: [] }, NEXT);
  backups.add(copying, { n1: [], n2: [], [former]: [a], n3: [readiness(0), deleted] });
  assert.equal(await backups.values("users"), "a=1");
  backups.add(after(copying, NEXT), { [former]: [a] });
  assert.equal(await backups.values("users"), "a=1");
  const done = after(copying, NEXT, NEXT, NEXT, NEXT);
  backups.add(done, { [former]: [] });
  assert.match(await backups.failure("users"), /n3 had not got their records/);
  backups.add(SPLIT, { [former]: [a, deleted] });
  backups.add(done, { n3: [a] });
  assert.equal(await backups.values("users"), "a=1");
});

const TRIPLED = founded(layoutOf(["n1", "n2", "n3"], 3));
const COPY: Partial<NodeBackup> = { incarnation: { isCopy: true, boundUs: 0 } };
const DAY_MS = 86_400_000;
const KEPT = stored("users/a", 1, put("1"));
/** The ready owners have collected the tombstone of this value. */
const DELETED = stored("users/b", 1, put("1"));

/** The record of a node that has seen these incarnations of n3. The stores of `Backups` were ready in the actor 1. */
function remembering(...incarnations: (readonly [actor: bigint, boundUs: number])[]): Write {
  let bytes: Uint8Array = new Uint8Array();
  const write = (written: Uint8Array) => {
    bytes = written;
  };
  const peers = new PeerIncarnations(["n3"], { read: () => undefined, write }, 0);
  for (const [actor, boundUs] of incarnations) peers.of("n3").observe(actor, boundUs, false);
  peers.save();
  return ownRecord(INCARNATIONS_KEY, bytes);
}

test("the ready owners decide about the old rows of a stale store", async () => {
  const withBound = { n3: { incarnation: { isCopy: false, boundUs: 5 } } };
  const causes: Record<string, { n1?: Write; n3?: Write; nodes?: Notes["nodes"] }> = {
    "it is a copy": { nodes: { n3: COPY } },
    "it is rebuilding": { n3: readiness(0) },
    "a peer remembers a higher bound": { n1: remembering([1n, 6]), nodes: withBound },
    "a peer remembers a later incarnation": { n1: remembering([1n, 5], [2n, 5]) },
  };
  const recent = stored("users/c", BACKUP_MS * 1000, put("1"));
  // The counter was deleted and collected, and has begun anew.
  const [before, since] = [3, 4].map((by) => stored("visits/v", by, { kind: "add", by })) as [Write, Write];
  const stale = [KEPT, DELETED, recent, before, accepted("bank/a", agreedState(1, "old"))];
  for (const [cause, { n1 = KEPT, n3 = KEPT, nodes = {} }] of Object.entries(causes)) {
    const backups = new Backups();
    backups.add(TRIPLED, { n1: [KEPT, since, n1], n2: [], n3: [...stale, n3] }, { nodes });
    assert.equal(await backups.values("users"), "a=1 c=1", cause);
    assert.equal(await backups.values("visits"), "v=4", cause);
    assert.equal(await backups.values("bank"), "", cause);
  }
  const sound = new Backups();
  sound.add(TRIPLED, { n1: [remembering([1n, 5])], n2: [], n3: [DELETED] }, { nodes: withBound });
  assert.equal(await sound.values("users"), "b=1");
});

test("a backup notes a store whose readiness is that of another incarnation, or of other files", async () => {
  const folder = temporaryFolder();
  const clocks = [[1n], [2n], [1n, "other files"], []] as const;
  const stores = clocks.map(([actor, identity], index) => {
    const store = join(folder, `${index}.db`);
    writeStore(store, "DELETE", (to) => {
      const clock = new Writer()
        .u8(2)
        .u64(actor ?? 0n)
        .u53(5)
        .u8(0)
        .text("boot")
        .text(identity ?? identityOf(store));
      const records = [readiness(0xff), ...(actor === undefined ? [] : [ownRecord(ownKey("mint"), clock.finish())])];
      for (const { key, value } of records) to.prepare("INSERT INTO rows VALUES (?, ?)").run(key, value);
    });
    return store;
  });
  const snapshots = await Snapshots.prepare(stores);
  await snapshots.open();
  const results = await snapshots.copy(stores.map((store) => ({ files: [], target: `${store}.copy` })));
  assert.deepEqual(
    results.map((result) => ("error" in result ? result.error : result.incarnation?.isCopy)),
    [false, true, true, true],
  );
});

test("a part is stale if it is older than the others by the time for which tombstones are kept", async () => {
  const file = { ...backedUpFile(configOf({})), carrierAgeMaxMs: 60_000 };
  for (const [laterMs, notes, expected] of [
    [DAY_MS, {}, "a=1"],
    [120_000, {}, "a=1 b=1"],
    [120_000, { file }, "a=1"],
  ] as const) {
    const backups = new Backups();
    backups.add(TRIPLED, { n3: [KEPT, DELETED] });
    backups.add(TRIPLED, { n1: [KEPT], n2: [KEPT] }, { atMs: BACKUP_MS + laterMs, ...notes });
    assert.equal(await backups.values("users"), expected);
  }
  const backups = new Backups();
  backups.add(TRIPLED, { n1: [KEPT], n2: [KEPT] });
  backups.add(TRIPLED, { n3: [DELETED] }, { atMs: BACKUP_MS + DAY_MS, nodes: { n3: COPY } });
  assert.equal(await backups.values("users"), "a=1", "a copy is no newer for a later backup");
});

test("what only stale stores have needs --allow-inconsistent if too few owners can decide", async () => {
  const check = async (backups: Backups, nodes: string) => {
    const refused = await backups.run("users");
    assert.equal(refused.code, 1);
    assert.doesNotMatch(String(refused.stdout), /"b"/);
    assert.match(refused.stderr, /may have been deleted .* such as b: .*\n.*--at; --allow-inconsistent accepts/);
    await backups.failure("users", "--output", backups.output);
    assert.ok(!existsSync(backups.output));
    await backups.failure("users", "--force");

    const { stdout, stderr } = await backups.run("users", "--allow-inconsistent");
    assert.equal(inShort(String(stdout)), "a=1 b=1");
    assert.match(stderr, new RegExp(`has 1 record that may have been deleted .* such as b: .*\\(${nodes}\\)`));
  };
  const stores = { n1: [KEPT], n2: [KEPT], n3: [KEPT, DELETED] };
  for (const nodes of [
    { n2: COPY, n3: COPY },
    { n1: COPY, n2: COPY, n3: COPY },
    { n2: { damaged: 1 }, n3: COPY },
  ]) {
    const backups = new Backups();
    backups.add(TRIPLED, stores, { nodes });
    await check(backups, "n3");
  }
  const old = new Backups();
  old.add(TRIPLED, { n2: stores.n3, n3: stores.n3 });
  old.add(TRIPLED, { n1: stores.n1 }, { atMs: BACKUP_MS + DAY_MS });
  await check(old, "n2, n3");
  const rotten = new Backups();
  const time = rotten.add(MIRRORED, { n1: stores.n3, n2: stores.n3 }, { nodes: { n2: COPY } });
  rotten.overwrite(time, "n1", { key: DELETED.key, value: new Uint8Array(40) });
  await check(rotten, "n2");
});

test("a backup without notes of the cluster file gives the settings of its cluster log, and says so", async () => {
  const backups = new Backups();
  const alter: Command = {
    kind: "alter",
    changes: [{ kind: "create-index", bucket: "bank", name: "i", fields: ["a"] }],
  };
  const buckets = new Map([...MIRRORED.buckets].map(([name, bucket]) => [name, { ...bucket, isFromFile: true }]));
  backups.add(after({ ...MIRRORED, buckets }, alter), { n1: [], n2: [] });
  const { stderr } = await backups.run("bank");
  assert.match(stderr, /^murmur bucket create bank --type register --writes agreed\nmurmur index create bank i a$/m);
  assert.match(stderr, /lacks the settings from the cluster file/);
});

test("a node that joined later does not count once the cluster has been set back", async () => {
  const backups = new Backups();
  const layout = layoutOf(["n1", "n2", "n3"], 3, MIRRORED.topology.old);
  const grown = after(MIRRORED, { kind: "plan", layout, dead: [] }, NEXT, NEXT, NEXT, NEXT, NEXT);
  backups.add(grown, { n3: [stored("users/a", 2, put("undone"))] });
  backups.add(MIRRORED, { n1: [stored("users/a", 1, put("1"))], n2: [] });
  assert.equal(await backups.values("users"), "a=1");
});

test("a record with damage in the name of its bucket does not pass for another bucket's", async () => {
  const backups = new Backups();
  const time = backups.add(SPLIT, { n1: [], n2: [] });
  const { value } = stored("users/a", 1, put("1"), partitionOf("n1"));
  backups.overwrite(time, "n1", { key: rowOf("usess/a", partitionOf("n1")), value });
  assert.match(await backups.failure("users"), /is damaged in each/);
});

test("damage of all replicas ends the export, which resumes within a row that has cleared cells", async () => {
  const backups = new Backups();
  const mark = new ClearMark([{ from: utf8("b"), to: utf8("e"), stamp: stampAt(5) }]);
  const last = stored("jobs/l/b", 1, put("1"), 1);
  const cells = [
    stored("jobs/k/a", 1, put("1".padEnd(300_000))),
    stored("jobs/k/b", 1, put("1")),
    stored("jobs/k/c", 6, put("6")),
    stored("jobs/m/b", 1, put("1")),
    last,
  ];
  const time = backups.add(MIRRORED, { n1: cells, n2: [ownRecord(rowOf("jobs/k"), mark.encode()), last] });
  const all = "k/a=1 k/c=6 m/b=1 l/b=1";
  assert.equal(await backups.values("jobs"), all);
  for (const node of ["n1", "n2"]) backups.overwrite(time, node, { key: last.key, value: new Uint8Array(40) });
  assert.match(await backups.failure("jobs", "--output", backups.output), /partition 1 is damaged in each.*n1, n2/);
  backups.overwrite(time, "n2", last);
  backups.add(MIRRORED, { n2: [] });
  const resume = ["--output", backups.output, "--resume"];
  assert.match(await backups.failure("jobs", ...resume), /another backup/);
  assert.match((await backups.run("jobs", ...resume, "--at", time)).stderr, /of n1 is damaged in 1 partition \(1\)/);
  assert.equal(inShort(readFileSync(backups.output, "utf8")), all);
});

test("a name means the generation of the backup's time, although dropped rows are still there", async () => {
  const backups = new Backups();
  const old = stored("users/a", 1, put("old"));
  const before = backups.add(MIRRORED, { n1: [old], n2: [] });
  const drops = { generations: new Map(["users", "ledger"].map((name) => [name, { step: 2 }])), closed: new Map() };
  const first = rowOf("ledger/x");
  backups.add(
    { ...MIRRORED, topology: { ...MIRRORED.topology, step: 2, drops } },
    {
      n1: [old, stored("users#2/b", 1, put("new"))],
      n2: [locked(rowOf("bank/a"), 5, first), ownRecord(first, agreedState(5, "new"))],
    },
  );
  assert.equal(await backups.values("users"), "b=new");
  assert.equal(await backups.values("users", "--at", before), "a=old");
  assert.equal(await backups.values("bank"), "a=old");
});

test("an empty bucket has the type of its line at the time of the backup, not that of its first line", async () => {
  const backups = new Backups();
  const file = backedUpFile(configOf({}));
  const ledger = { name: "ledger", settings: { ...file.defaults, type: "siblings" }, keys: ["type"] };
  const state = after(MIRRORED, {
    kind: "drop-bucket",
    name: "ledger",
    isAgreed: true,
    placement: 0,
    isDeclared: true,
  });
  backups.add(state, { n1: [], n2: [] }, { file: { ...file, buckets: [ledger] } });
  assert.match((await backups.run("ledger")).stderr, /bucket create ledger --type siblings/);
});
