/** Backups on files alone: each gives back the rows of its time, whatever was damaged, interrupted or deleted since. */
import assert from "node:assert/strict";
import { chownSync, existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, test } from "node:test";
import { type CopyCounts, copyChanges, copyState } from "../../src/backup/backup-entries.js";
import {
  type Backup,
  backupAt,
  backupsIn,
  filesOf,
  NewBackup,
  type NodeBackup,
} from "../../src/backup/backup-folder.js";
import { encodeRecord, encodeStorageKey, keyIn } from "../../src/core/replica/storage-keys.js";
import { connect, connectReader, writeStore } from "../../src/machine/storage/open.js";
import { Table } from "../../src/machine/storage/table.js";
import { NO_BYTES } from "../../src/util/bytes.js";
import { below, happens, SeededRandom } from "../../src/util/seeded-random.js";

const folder = mkdtempSync(join(tmpdir(), "murmur-backup-"));
after(() => rmSync(folder, { recursive: true }));

const BEGIN_MS = Date.UTC(2026, 11, 20);
const DAY_MS = 24 * 60 * 60 * 1000;

/** A store with rows by key, and the folder of its backups. */
class Stored {
  readonly dir: string;
  readonly store: string;
  private days = 0;

  constructor(name: string, rows: Readonly<Record<string, string>>) {
    this.dir = join(folder, name);
    this.store = join(folder, `${name}.db`);
    writeStore(this.store, "DELETE", () => {});
    this.write(rows);
  }

  /** Undefined deletes a row. */
  write(rows: Readonly<Record<string, string | undefined>>): void {
    const to = connect(this.store);
    to.pragma("synchronous = OFF");
    const put = to.prepare("REPLACE INTO rows VALUES (?, ?)");
    const remove = to.prepare("DELETE FROM rows WHERE key = ?");
    to.exec("BEGIN");
    for (const [key, value] of Object.entries(rows)) {
      const row = rowOf(key);
      if (value === undefined) remove.run(row);
      else put.run(row, encodeRecord(row, Buffer.from(value)));
    }
    to.exec("COMMIT");
    to.close();
  }

  /** Appends to a stored value, so that its digest is wrong. */
  damage(key: string): void {
    const to = connect(this.store);
    to.prepare("UPDATE rows SET value = CAST(value || 'x' AS BLOB) WHERE key = ?").run(rowOf(key));
    to.close();
  }

  /** Makes the backup of the next day. */
  backUp(): CopyCounts & { readonly time: string } {
    const backup = new NewBackup(this.dir, "test", BEGIN_MS + DAY_MS * this.days++);
    const { chain, earlier, target } = backup.plan("n1");
    const copied = copyChanges(this.store, () => ({ files: earlier, target }));
    backup.add("n1", { ...copied, bytes: 0, chain });
    return { ...copied, time: backup.finish().time };
  }

  restored(at?: string): Record<string, string> {
    const { nodes } = backupAt(backupsIn(this.dir), "n1", at) as Backup;
    const target = join(folder, "restored.db");
    rmSync(target, { force: true });
    copyState(filesOf(this.dir, "n1", nodes.n1 as NodeBackup), target);
    const reader = connectReader(target);
    const rows = new Table(reader).scan(Uint8Array.of(0), Uint8Array.of(0xff), 1e6, Number.POSITIVE_INFINITY);
    reader.close();
    return Object.fromEntries(rows.map(({ key, value }) => [String(keyIn(key)), String(value.subarray(16))]));
  }
}

function rowOf(key: string): Uint8Array {
  return encodeStorageKey({
    placement: 0,
    token: BigInt(key.length),
    bucket: "b",
    key: Buffer.from(key),
    sort: NO_BYTES,
  });
}

test("a backup that waits for its turn has the rows of its snapshot, though the store drops them meanwhile", () => {
  const stored = new Stored("waiting", { moved: "away" });
  const node = connect(stored.store);
  node.pragma("journal_mode = WAL");
  const target = join(folder, "waiting-backup.db");
  const { written } = copyChanges(stored.store, () => {
    node.exec("DELETE FROM rows");
    return { files: [], target };
  });
  assert.deepEqual([written, node.prepare("SELECT key FROM rows").all()], [1, []]);
  node.close();
});

test("each of many backups gives back exactly the rows of its time, and has only those that changed", () => {
  const random = new SeededRandom("backups");
  const rows: Record<string, string> = {};
  const stored = new Stored("many", {});
  const states: [time: string, rows: Record<string, string>][] = [];
  for (let day = 0; day < 10; day++) {
    const changes: Record<string, string | undefined> = {};
    for (let change = 0; change < 5; change++) {
      changes[`key ${below(random, 20)}`] = happens(random, 0.3) ? undefined : `${day} ${change}`;
    }
    for (const [key, value] of Object.entries(changes)) {
      if (value === undefined) delete rows[key];
      else rows[key] = value;
    }
    stored.write(changes);
    const { time, written, gone } = stored.backUp();
    // The eighth increment has all changes since the full backup, so that a restore reads few files.
    if (day !== 8) assert.ok(written + gone <= 5, `${time}: ${written} + ${gone}`);
    states.push([time, { ...rows }]);
  }
  for (const [time, state] of states) assert.deepEqual(stored.restored(time), state, time);
  assert.deepEqual(stored.restored(), rows);
  assert.equal(backupsIn(stored.dir).at(-1)?.nodes.n1?.chain.length, 3);
});

test("a time is the end of the day, hour or minute that it names", () => {
  const backups = ["2026-12-20T13-57-29Z", "2026-12-20T18-00-00Z", "2026-12-21T00-00-00Z"].map(
    (time) => ({ time, nodes: { n1: {} } }) as unknown as Backup,
  );
  const at = (text?: string) => backupAt(backups, "n1", text)?.time;
  assert.deepEqual(
    [at("2026-12-20"), at("2026-12-20T13"), at("2026-12-20T13-56"), at()],
    [backups[1]?.time, backups[0]?.time, undefined, backups[2]?.time],
  );
});

test("a damaged row is named and left out; what an earlier backup has of it stays", () => {
  const stored = new Stored("damaged", { a: "1", bb: "2", ccc: "3" });
  stored.damage("bb");
  const { damaged, firstDamaged, written } = stored.backUp();
  assert.deepEqual([damaged, firstDamaged, written], [1, [{ bucket: "b", key: btoa("bb") }], 2]);
  assert.deepEqual(stored.restored(), { a: "1", ccc: "3" });
  stored.write({ a: "new", bb: "2" });
  assert.equal(stored.backUp().damaged, 0);
  stored.write({ bb: "newer" });
  stored.damage("bb");
  assert.equal(stored.backUp().damaged, 1);
  assert.deepEqual(stored.restored(), { a: "new", bb: "2", ccc: "3" });
});

test("rows on a page that cannot be read do not count as deleted", () => {
  const rows = Object.fromEntries(Array.from({ length: 60 }, (_, index) => ["k".repeat(index + 1), "v".repeat(900)]));
  const stored = new Stored("pages", rows);
  stored.backUp();
  const bytes = readFileSync(stored.store);
  const pageBytes = bytes.readUInt16BE(16);
  const page = Math.floor(bytes.indexOf(rowOf("k".repeat(30))) / pageBytes);
  writeFileSync(stored.store, bytes.fill(0xff, page * pageBytes, (page + 1) * pageBytes));
  const { gaps, gone, rows: found } = stored.backUp();
  assert.ok(gaps > 0 && found < 60, `${gaps} gaps, ${found} rows`);
  assert.equal(gone, 0);
  assert.deepEqual(stored.restored(), rows);
});

test("an interrupted backup harms no other, and one whose earlier files are gone is a full one", () => {
  const stored = new Stored("interrupted", { a: "1" });
  const { time } = stored.backUp();
  mkdirSync(join(stored.dir, "unfinished"));
  writeFileSync(join(stored.dir, "unfinished", "n1.db"), "half a file");
  assert.deepEqual(stored.restored(), { a: "1" });
  assert.equal(stored.backUp().written, 0);
  assert.ok(!existsSync(join(stored.dir, "unfinished")));
  rmSync(join(stored.dir, time), { recursive: true });
  assert.equal(stored.backUp().written, 1);
  assert.deepEqual(stored.restored(), { a: "1" });
});

test("backups of two clusters, or two at the same time, do not share a folder", () => {
  const { dir } = new Stored("shared", {});
  const first = new NewBackup(dir, "test", BEGIN_MS);
  assert.throws(() => new NewBackup(dir, "test", BEGIN_MS), { code: "SQLITE_BUSY" });
  first.add("n1", { rows: 0, written: 0, gone: 0, damaged: 0, bytes: 0, chain: [] });
  first.finish();
  assert.throws(() => new NewBackup(dir, "other", BEGIN_MS), /has backups of the cluster test/);
});

test("a backup that root makes by hand belongs to the owner of the directory, whose timer must read it", {
  skip: process.getuid?.() !== 0 && "only root can give a file away",
}, () => {
  const stored = new Stored("by-root", { a: "1" });
  mkdirSync(stored.dir);
  chownSync(stored.dir, 1234, 5678);

  const { time } = stored.backUp();
  for (const name of ["", "backup.json", "n1.db"]) {
    const { uid, gid } = statSync(join(stored.dir, time, name));
    assert.deepEqual([uid, gid], [1234, 5678], name);
  }
  assert.equal(statSync(join(stored.dir, time)).mode & 0o777, 0o700);
});

test("root gives away only the files of its backup", {
  skip: process.getuid?.() !== 0 && "only root can give a file away",
}, () => {
  const stored = new Stored("by-root-only", { a: "1" });
  mkdirSync(stored.dir);
  chownSync(stored.dir, 1234, 5678);
  stored.backUp();

  const backup = new NewBackup(stored.dir, "test", BEGIN_MS);
  for (const name of ["n1.db", "other"]) writeFileSync(join(stored.dir, "unfinished", name), "");
  for (const [node, part] of Object.entries(backupsIn(stored.dir)[0]?.nodes ?? {})) backup.add(node, part);
  const { time } = backup.finish();
  const ownerOf = (name: string) => statSync(join(stored.dir, time, name)).uid;
  assert.deepEqual(["n1.db", "other"].map(ownerOf), [1234, 0]);
});
