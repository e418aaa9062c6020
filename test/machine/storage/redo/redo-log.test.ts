/** Each step of the redo log, on a real store. A kill is a copy of the files as they are. */
import assert from "node:assert/strict";
import fs, { existsSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { basename, join } from "node:path";
import { after, afterEach, describe, mock, test } from "node:test";
import { copyChanges, withBackup } from "../../../../src/backup/backup-entries.js";
import { bucketSizesIn } from "../../../../src/backup/bucket-sizes.js";
import type { Durability } from "../../../../src/core/config/cluster.js";
import { DEFAULT_LIMITS } from "../../../../src/core/config/limits.js";
import type { Write } from "../../../../src/core/ports.js";
import { encodeRecord, encodeStorageKey, orderedToken } from "../../../../src/core/replica/storage-keys.js";
import { WalEngine } from "../../../../src/machine/storage/engine.js";
import { inspectStore } from "../../../../src/machine/storage/inspect.js";
import { type Connection, connectReader } from "../../../../src/machine/storage/open.js";
import { newGate } from "../../../../src/machine/storage/read-ahead/gate.js";
import { redoBytesMax } from "../../../../src/machine/storage/redo/open-transaction.js";
import { openStorage, type SqliteStorage } from "../../../../src/machine/storage/storage.js";
import { Table } from "../../../../src/machine/storage/table.js";
import { upgradeStore } from "../../../../src/machine/storage/upgrade.js";
import { NO_BYTES } from "../../../../src/util/bytes.js";
import { tokenOf } from "../../../../src/util/hash.js";
import { redoRecordsOf } from "../../../cluster/torture/log-files.js";
import { eventually } from "../../../eventually.js";
import { barrier, commit, put, remove, text } from "../storage-harness.js";
import {
  close,
  filesOf,
  headerOf,
  type LeftFiles,
  makeTemporaryDirectory,
  TIGHT_LIMITS,
  writeFiles,
} from "../storage-real.js";

const LARGE = "x".repeat(20_000);
const LINUX = { skip: process.platform !== "linux" && "the names of descriptors need /proc" };
const root = makeTemporaryDirectory();
after(() => rmSync(root, { recursive: true }));

const openStores = new Set<Store>();
afterEach(async () => {
  mock.restoreAll();
  syncBuiltinESMExports();
  for (const store of openStores) await store.close();
});

let directories = 0;
const newDirectory = () => join(root, `${++directories}`);

class Store {
  readonly storage: SqliteStorage;
  readonly warnings: string[] = [];
  readonly file: string;

  constructor(
    readonly dir = newDirectory(),
    { durability = "group" as Durability, limits = DEFAULT_LIMITS, bootId = "first boot" } = {},
  ) {
    const log = { info() {}, warn: (sentence: string) => void this.warnings.push(sentence) };
    this.storage = openStorage({ dir, durability, limits, bootId, log });
    this.file = join(dir, "store.db");
    openStores.add(this);
  }

  async write(...batch: Write[]) {
    const outcome = commit(this.storage, batch);
    await barrier(this.storage);
    return outcome.error;
  }

  /** Writes each key in a group of its own. */
  async fill(keys: string): Promise<this> {
    for (const key of keys) assert.equal(await this.write(put(key, "1")), undefined);
    return this;
  }

  keys(): string {
    return keysIn(this.storage.scan(text("a"), text("~"), 1000));
  }

  /** What a program finds that knows only SQLite. */
  keysInSqlite(): string {
    using reader = connectReader(this.file);
    return keysIn(new Table(reader).scan(text("a"), text("~"), 1000, Infinity));
  }

  /** The connection that writes, for failures that only SQLite can have. */
  get writer(): Connection {
    return (this.storage as unknown as { engine: { files: { writer: Connection } } }).engine.files.writer;
  }

  async close(): Promise<void> {
    openStores.delete(this);
    await close(this.storage);
  }
}

function keysIn(entries: readonly { key: Uint8Array }[]): string {
  return entries.map(({ key }) => Buffer.from(key).toString()).join("");
}

function leave(files: LeftFiles, dir = newDirectory()): string {
  writeFiles(dir, files);
  return dir;
}

interface Timer {
  readonly delayMs: number;
  readonly fire: () => void;
}

/** The timer that lets SQLite commit does not fire during such a test, however slow the machine is. */
function withoutTimers(name: string, body: (timers: readonly Timer[]) => Promise<void>, options = {}): void {
  test(name, options, (context) => {
    const timers: Timer[] = [];
    context.mock.method(globalThis, "setTimeout", (fire: () => void, delayMs: number) => {
      timers.push({ delayMs, fire });
      return { unref: () => ({}) };
    });
    return body(timers);
  });
}

/** Records the appends and the finished syncs, each with the suffix of its file. `holds` keeps a sync from ending. */
function recordCalls(holds = (_suffix: string) => false): { calls: string[]; release(): void } {
  const calls: string[] = [];
  const held: (() => void)[] = [];
  const suffixOf = (file: number) => basename(fs.readlinkSync(`/proc/self/fd/${file}`)).replace("store.db", "");
  const { fdatasync, fdatasyncSync, writeSync } = fs;
  mock.method(fs, "writeSync", (file: number, bytes: Buffer, ...place: [number, number, number]) => {
    if (suffixOf(file) === "-redo") calls.push(place[2] === 0 ? "header" : bytes.some(Boolean) ? "append" : "erase");
    return writeSync(file, bytes, ...place);
  });
  mock.method(fs, "fdatasyncSync", (file: number) => {
    calls.push(`sync${suffixOf(file)}`);
    fdatasyncSync(file);
  });
  mock.method(fs, "fdatasync", (file: number, onDone: fs.NoParamCallback) => {
    const suffix = suffixOf(file);
    const sync = () =>
      fdatasync(file, (error) => {
        calls.push(`sync${suffix}`);
        onDone(error);
      });
    if (holds(suffix)) held.push(sync);
    else sync();
  });
  syncBuiltinESMExports();
  return { calls, release: () => held.splice(0).map((sync) => sync()) };
}

function recordAt(key: string, state?: string): Write {
  const parts = { placement: 0, token: orderedToken(tokenOf(text(key))), bucket: "b", key: text(key), sort: NO_BYTES };
  const storageKey = encodeStorageKey(parts);
  return { key: storageKey, value: state === undefined ? undefined : encodeRecord(storageKey, text(state)) };
}

describe("a commit", () => {
  withoutTimers("is in the log before SQLite has it, and a start replays it", async () => {
    const store = await new Store().fill("abc");
    await store.write(remove("b"));
    assert.deepEqual([store.keys(), store.keysInSqlite()], ["ac", ""]);
    const next = new Store(leave(filesOf(store.dir)));
    assert.deepEqual([next.keys(), next.keysInSqlite(), next.warnings], ["ac", "ac", []]);
  });

  withoutTimers(
    "is synced before it is acknowledged, and the header and the mark before the first append",
    async () => {
      const store = new Store();
      const { calls } = recordCalls();
      await store.fill("ab");
      assert.deepEqual(calls, ["header", "sync-redo", "sync-wal", "append", "sync-redo", "append", "sync-redo"]);
      using reader = connectReader(store.file);
      assert.deepEqual([reader.pragma("user_version", { simple: true }), store.storage.format], [1009, 9]);
    },
    LINUX,
  );

  withoutTimers(
    "with mustSync syncs SQLite's log with all earlier groups, also under durability os",
    async () => {
      const store = await new Store(newDirectory(), { durability: "os" }).fill("a");
      const { calls } = recordCalls();
      await store.fill("b");
      await store.write({ ...put("c", "1"), mustSync: true });
      assert.deepEqual([calls, store.keysInSqlite()], [["append", "sync-wal"], "abc"]);
    },
    LINUX,
  );

  withoutTimers("with a large value skips the log, and no replay puts an earlier value over it", async () => {
    const store = await new Store().fill("ab");
    await store.write(put("a", LARGE));
    assert.equal(store.keysInSqlite(), "ab");
    assert.ok(statSync(`${store.file}-redo`).size < LARGE.length);
    await store.fill("c");
    const next = new Store(leave(filesOf(store.dir)));
    assert.deepEqual([next.keys(), next.storage.durable(text("a"))?.length], ["abc", LARGE.length]);
  });

  withoutTimers(
    "that skips the log is not read before its sync",
    async () => {
      const store = await new Store().fill("a");
      const { release } = recordCalls(() => true);
      const written = store.write(put("b", LARGE));
      await new Promise(setImmediate).then(() => new Promise(setImmediate));
      const seen = [store.keysInSqlite(), store.keys(), store.storage.durable(text("b"))];
      release();
      await written;
      assert.deepEqual([seen, store.keys()], [["ab", "a", undefined], "ab"]);
    },
    LINUX,
  );

  withoutTimers("is not replayed onto a store that has lost an earlier one which skipped the log", async () => {
    const store = await new Store(newDirectory(), { durability: "os" }).fill("a");
    const { database, log } = filesOf(store.dir);
    await store.write(put("b", LARGE));
    await store.fill("c");
    const next = new Store(leave({ ...filesOf(store.dir), database, log }), { bootId: "second boot" });
    assert.deepEqual([next.keys(), next.warnings], ["a", []]);
  });

  withoutTimers("reaches SQLite within a second", async (timers) => {
    const store = await new Store().fill("a");
    for (const { delayMs, fire } of [...timers]) if (delayMs < 1000) fire();
    assert.equal(store.keysInSqlite(), "a");
  });

  withoutTimers("reaches SQLite when the transaction has many rows", async () => {
    const store = new Store();
    for (const key of "ab") await store.write(...Array.from({ length: 1024 }, (_, at) => put(`${key}${at}`, "1")));
    assert.match(store.keysInSqlite(), /^a0/);
  });

  withoutTimers("reaches SQLite at once while a hold wants the file current", async () => {
    const store = await new Store().fill("a");
    let isHeld = true;
    assert.deepEqual([store.storage.keepFileCurrent(() => isHeld), store.keysInSqlite()], [true, "a"]);
    await store.fill("b");
    isHeld = false;
    await store.fill("c");
    assert.equal(store.keysInSqlite(), "ab");
  });
});

describe("the file of the log", () => {
  const pageOf = (key: string) => put(key, "v".repeat(4000));
  const limits = { ...DEFAULT_LIMITS, walBytesMax: 8 * 1024 * 1024 };

  withoutTimers("stays within its two halves, and has all that SQLite lacks", async () => {
    const store = new Store(newDirectory(), { limits: TIGHT_LIMITS });
    for (let number = 0; number < 100; number++) await store.write(pageOf("a"), put("b", `${number}`));
    assert.ok(statSync(`${store.file}-redo`).size <= redoBytesMax(TIGHT_LIMITS.walBytesMax));
    const next = new Store(leave(filesOf(store.dir)));
    assert.deepEqual([next.storage.durable(text("b")), next.warnings], [Buffer.from("99"), []]);
  });

  withoutTimers(
    "is not written over before SQLite has committed those groups, and its log is synced",
    async () => {
      const store = await new Store(newDirectory(), { durability: "os", limits }).fill("a");
      const { database, log } = filesOf(store.dir);
      const { release } = recordCalls((suffix) => suffix === "-wal");
      const firstNumber = () => redoRecordsOf(filesOf(store.dir).redo)[1]?.number;
      const batch = Array.from({ length: 60 }, (_, at) => ({ ...pageOf(""), key: text(`!${at}`.padEnd(3000)) }));
      try {
        for (let groups = 0; groups < 3; groups++) await store.write(...batch);
        assert.equal(store.keysInSqlite(), "a");
        for (let groups = 0; groups < 3; groups++) await store.write(...batch);
        assert.equal(firstNumber(), 1);
        // A power cut takes all that SQLite has written since.
        assert.equal(new Store(leave({ ...filesOf(store.dir), database, log })).keys(), "a");
      } finally {
        mock.restoreAll();
        syncBuiltinESMExports();
        release();
      }
      for (let groups = 0; groups < 1000 && firstNumber() === 1; groups++) await store.write(...batch);
      assert.notEqual(firstNumber(), 1);
    },
    LINUX,
  );

  withoutTimers("counts toward the room that a store needs, and so does the open transaction", async () => {
    const engine = new WalEngine(newDirectory(), { durability: "os", limits, gate: newGate() });
    const neededBytes = () => {
      const { databaseBytes, logBytes, growthBytes } = engine.sizes();
      return databaseBytes + logBytes + growthBytes;
    };
    const before = neededBytes();
    const batch = Array.from({ length: 10 }, (_, at) => put(`${at}`, ""));
    engine.write(batch, () => {});
    const grownBytes = neededBytes() - before;
    await new Promise<void>((resolve) => engine.close(resolve));
    assert.ok(before >= 2 * limits.walBytesMax + redoBytesMax(limits.walBytesMax));
    assert.equal(grownBytes, 10 * 4096);
  });

  withoutTimers("is gone after an orderly stop, and so is the mark", async () => {
    const store = await new Store().fill("ab");
    await store.close();
    assert.deepEqual([readdirSync(store.dir), headerOf(store.dir).format], [["lock.db", "store.db"], 9]);
    using reader = connectReader(store.file);
    assert.equal(reader.prepare("SELECT count(*) FROM rows").pluck().get(), 2);
  });

  withoutTimers("is folded by upgrade-store", async () => {
    const dir = leave(filesOf((await new Store().fill("ab")).dir));
    assert.deepEqual([upgradeStore(dir).isLogFolded, headerOf(dir).format], [true, 9]);
    assert.deepEqual([existsSync(join(dir, "store.db-redo")), new Store(dir).keys()], [false, "ab"]);
  });

  withoutTimers("is ignored beside a store that does not need it", async () => {
    const { redo } = filesOf((await new Store().fill("ab")).dir);
    const other = await new Store().fill("c");
    await other.close();
    writeFileSync(`${other.file}-redo`, redo);
    const next = await new Store(other.dir).fill("d");
    assert.deepEqual([new Store(leave(filesOf(next.dir))).keys(), next.warnings], ["cd", []]);
  });
});

describe("a log that a killed process has left", () => {
  /** Kills a store with three groups in its own directory, so that its files keep their identity. */
  async function restart(
    spoil: (redo: Buffer) => Buffer | undefined,
    durability: Durability = "group",
    bootId?: string,
  ) {
    const store = await new Store(newDirectory(), { durability }).fill("abc");
    const [files, identity] = [filesOf(store.dir), store.storage.identity()];
    await store.close();
    const next = new Store(leave({ ...files, redo: spoil(files.redo) }, store.dir), { bootId });
    return { next, found: [next.keys(), next.storage.identity() === identity, next.warnings.length] };
  }

  const flipping =
    (number: number, back = 5) =>
    (redo: Buffer) => {
      const at = (redoRecordsOf(redo)[number]?.end ?? 0) - back;
      redo[at] = (redo[at] as number) ^ 1;
      return redo;
    };

  withoutTimers("loses only a torn end, and the store keeps its identity", async () => {
    assert.deepEqual((await restart((redo) => redo)).found, ["abc", true, 0]);
    for (let back = 1; back <= 28; back++) {
      assert.deepEqual((await restart((redo) => redo.subarray(0, -back))).found, ["ab", true, 0], `${back} cut off`);
    }
    assert.deepEqual((await restart(flipping(3))).found, ["ab", true, 0]);
  });

  withoutTimers("makes the store a copy if it is missing, foreign or damaged", async () => {
    const foreign = filesOf((await new Store().fill("xyz")).dir).redo;
    for (const [spoil, keys, sentence] of [
      [() => undefined, "", /the redo log is missing/],
      [() => foreign, "", /belongs to another store/],
      [flipping(0), "abc", /is damaged/],
      [flipping(2), "a", /has a gap or a damaged record/],
    ] as const) {
      const { next, found } = await restart(spoil);
      assert.deepEqual(found, [keys, false, 1]);
      assert.match(next.warnings.join(), sentence);
      assert.equal(existsSync(`${next.file}-redo.unusable`), !sentence.source.includes("missing"));

      const identity = next.storage.identity();
      await next.fill("d");
      assert.equal(new Store(leave(filesOf(next.dir))).keys(), `${keys}d`);
      await next.close();
      assert.equal(new Store(next.dir).storage.identity(), identity);
    }
  });

  withoutTimers("may have holes only if it was not synced, and the machine has booted since", async () => {
    assert.deepEqual((await restart(flipping(2), "os", "second boot")).found, ["a", true, 0]);
    assert.deepEqual((await restart(flipping(2), "os", "first boot")).found, ["a", false, 1]);
    assert.deepEqual((await restart(flipping(2), "group", "second boot")).found, ["a", false, 1]);
  });

  withoutTimers("gives nothing from behind a hole to a later replay", async () => {
    const { next } = await restart(flipping(2), "os", "second boot");
    await next.fill("d");
    assert.equal(new Store(leave(filesOf(next.dir))).keys(), "ad");
  });

  withoutTimers("is not used if the store's position is damaged", async () => {
    const store = await new Store().fill("a");
    await store.write(put("a", LARGE));
    store.writer.exec(
      "UPDATE rows SET value = unhex(hex(substr(value, 1, 8)) || printf('%024d', 0)) WHERE key = 'redo'",
    );
    store.writer.exec("COMMIT");
    const next = new Store(leave(filesOf(store.dir)));
    assert.equal(next.storage.durable(text("a"))?.length, LARGE.length);
    assert.match(next.warnings.join(), /its position in the store is damaged/);
  });

  withoutTimers("is read from memory while a damaged page refuses it, and a rebuild takes it over", async () => {
    const keys = Array.from({ length: 200 }, (_, at) => `k${at}`);
    const first = new Store();
    await first.write(...keys.map((key) => put(key, "v".repeat(200))));
    await first.close();
    const store = await new Store(first.dir).fill("z");
    await store.write(put("k50", "new"));
    const files = filesOf(store.dir);
    for (let at = 0; at < files.database.length; at += 4096) {
      const page = files.database.subarray(at, at + 4096);
      if (page[0] === 0x0a && page.includes("k50")) page.fill(0xff);
    }

    const next = new Store(leave(files));
    const shown = () => ["z", "k50"].map((key) => Buffer.from(next.storage.durable(text(key)) ?? []).toString());
    assert.deepEqual([shown(), (await next.write(put("y", "1")))?.isDamage], [["1", "new"], true]);
    assert.throws(() => upgradeStore(leave(files)), /the redo log cannot be written .*start the node/);
    await new Promise((resolve) => {
      next.storage.rebuild(resolve);
      next.storage.release();
    });
    assert.deepEqual([shown(), await next.write(put("y", "1")), next.warnings], [["1", "new"], undefined, []]);
  });
});

describe("a failure", () => {
  withoutTimers(
    "of a statement loses no earlier group, and its own group never returns",
    async () => {
      const store = await new Store().fill("ab");
      store.storage.setFull(true);
      const { calls } = recordCalls();
      const error = await store.write(put("a", "2"), put("c", "v".repeat(8000)));
      assert.deepEqual(
        [error?.kind, store.keys(), calls],
        ["full", "ab", ["append", "sync-redo", "erase", "sync-redo"]],
      );
      const next = new Store(leave(filesOf(store.dir)));
      assert.deepEqual([next.keys(), next.storage.durable(text("a")), next.warnings], ["ab", Buffer.from("1"), []]);
    },
    LINUX,
  );

  test("of SQLite's commit is hidden from reads, and refuses writes until a commit succeeds", async () => {
    const store = await new Store().fill("b");
    store.storage.keepFileCurrent(() => false);
    await store.write(put("a", "1"), remove("b"), put("c", "1"));
    const failing = Object.assign(new Error("database or disk is full"), { code: "SQLITE_FULL" });
    const statements = Object.getPrototypeOf(store.writer.prepare("SELECT 1"));
    const { run } = statements;
    mock.method(statements, "run", function (this: { source: string }, ...values: unknown[]) {
      if (this.source === "COMMIT") throw failing;
      return run.apply(this, values);
    });

    assert.equal(
      store.storage.keepFileCurrent(() => false),
      false,
    );
    const key = text("a");
    store.storage.prefetch([key]);
    assert.deepEqual([store.keys(), store.storage.latest(key)?.length, store.keysInSqlite()], ["ac", 1, "b"]);
    assert.equal((await store.write(put("d", "1")))?.kind, "full");
    const left = leave(filesOf(store.dir));

    mock.restoreAll();
    await eventually(() => store.keysInSqlite() === "ac");
    assert.deepEqual([(await store.fill("e")).keys(), new Store(left).keys()], ["ace", "ac"]);
  });

  withoutTimers("that rolls the transaction back during a read loses nothing", async () => {
    const store = await new Store().fill("ab");
    store.writer.exec("ROLLBACK");
    assert.equal(store.keys(), "ab");
    await store.fill("cd");
    store.writer.exec("ROLLBACK");
    await store.fill("e");
    await store.close();
    assert.equal(new Store(store.dir).keys(), "abcde");
  });

  withoutTimers("that rolls the transaction back while it reads several keys shows no old value", async () => {
    const store = await new Store().fill("ab");
    const { getSmall } = Table.prototype;
    mock.method(Table.prototype, "getSmall", function (this: Table, keys: Uint8Array[]) {
      store.writer.exec("ROLLBACK");
      return getSmall.call(this, keys);
    });
    const key = text("a");
    store.storage.prefetch([key]);
    assert.deepEqual(store.storage.latest(key), Buffer.from("1"));
  });

  withoutTimers("to keep a damaged log aside does not keep the store from opening", async () => {
    const files = filesOf((await new Store().fill("a")).dir);
    mock.method(fs, "copyFileSync", () => assert.fail("the disk is full"));
    syncBuiltinESMExports();
    assert.match(new Store(leave({ ...files, redo: Buffer.from("no log") })).warnings.join(), /is damaged/);
  });

  withoutTimers("of an append lets SQLite take the group, and the half record is no damage", async () => {
    const store = await new Store().fill("a");
    const { writeSync } = fs;
    mock.method(fs, "writeSync", (file: number, bytes: Buffer, from: number, length: number, at: number) => {
      if (from === 0) return writeSync(file, bytes, from, length - 1, at);
      throw Object.assign(new Error("ENOSPC: no space left on device, write"), { code: "ENOSPC" });
    });
    syncBuiltinESMExports();
    await store.fill("b");
    mock.restoreAll();
    syncBuiltinESMExports();
    await store.fill("c");
    const next = new Store(leave(filesOf(store.dir)));
    assert.deepEqual([store.keysInSqlite(), next.keys(), next.warnings], ["ab", "abc", []]);
  });
});

describe("the tools", () => {
  withoutTimers("see the writes that are only in the log, of a running node and of a killed one", async () => {
    const store = new Store();
    await store.write(...["kept", "changed", "gone"].map((key) => recordAt(key, "old")));
    const full = join(root, "full.db");
    copyChanges(store.file, () => ({ files: [], target: full }));
    store.storage.keepFileCurrent(() => false);
    const changes = [recordAt("changed", "newer"), recordAt("gone"), recordAt("added", "new"), recordAt("kept", "old")];
    await store.write(...changes);
    const present = changes.filter(({ value }) => value !== undefined);
    const bytes = present.reduce((sum, { key, value }) => sum + key.length + (value?.length ?? 0), 0);
    const hasAll = (storage: Pick<SqliteStorage, "durable">) =>
      changes.every(({ key, value }) => storage.durable(key)?.join() === value?.join());

    for (const dir of [store.dir, leave(filesOf(store.dir))]) {
      const [file, target] = [join(dir, "store.db"), `${dir}.increment.db`];
      const redo = readFileSync(`${file}-redo`);
      const { written, gone } = copyChanges(file, () => ({ files: [full], target }));
      assert.deepEqual([written, gone, withBackup([full, target], hasAll)], [2, 1, true]);
      assert.deepEqual([withBackup([file], hasAll), inspectStore(dir, hasAll)], [true, { kind: "read", result: true }]);
      assert.deepEqual(bucketSizesIn(file), [{ bucket: "b", rows: 3, bytes }]);
      assert.deepEqual(readFileSync(`${file}-redo`), redo);
    }
  });

  withoutTimers("are told of a log that is missing", async () => {
    const dir = leave({ ...filesOf((await new Store().fill("a")).dir), redo: undefined });
    copyChanges(join(dir, "store.db"), ({ fault }) => {
      assert.match(fault ?? "", /is missing/);
      return { files: [], target: join(dir, "backup.db") };
    });
  });
});
