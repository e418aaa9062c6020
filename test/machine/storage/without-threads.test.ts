/** A store whose threads cannot start, or end, goes on and says so. */
import assert from "node:assert/strict";
import { existsSync, mkdtempSync, rmSync } from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import threads from "node:worker_threads";
import { DEFAULT_LIMITS, KIB, MIB } from "../../../src/core/config/limits.js";
import { openStorage } from "../../../src/machine/storage/storage.js";
import { utf8 } from "../../../src/util/bytes.js";

/** `refused`: as at the limit of threads. `ending`: each thread ends without an error, and without a message. */
type Threads = "working" | "refused" | "ending";

function temporaryFolder(context: TestContext): string {
  const dir = mkdtempSync(join(tmpdir(), "murmur-threads-"));
  context.after(() => rmSync(dir, { recursive: true, force: true }));
  return dir;
}

function open(context: TestContext, kind: Threads) {
  const { Worker } = threads;
  const system = { threads: kind };
  threads.Worker = new Proxy(Worker, {
    construct(_, [file, options]) {
      if (system.threads === "refused") throw new Error("EAGAIN");
      return system.threads === "ending" ? new Worker("", { eval: true }) : new Worker(file, options);
    },
  });
  syncBuiltinESMExports();
  context.after(() => {
    threads.Worker = Worker;
    syncBuiltinESMExports();
  });
  const dir = temporaryFolder(context);
  const lines: string[] = [];
  const note = (sentence: string, facts?: object) => void lines.push(`${sentence} ${JSON.stringify(facts)}`);
  const limits = { ...DEFAULT_LIMITS, walBytesMax: MIB };
  const storage = openStorage({ dir, durability: "os", limits, log: { info: note, warn: note }, isLongLived: true });
  let keys = 0;
  const writeSeveralLogs = async () => {
    for (let count = 0; count < 25; count++) {
      const error = await new Promise((resolve) => {
        storage.commit([{ key: utf8(`key ${keys++}`), value: Buffer.alloc(200 * KIB) }], resolve);
        storage.release();
      });
      assert.equal(error, undefined);
      assert.ok(storage.walBytes() < 3 * MIB);
    }
  };
  const close = async () => {
    await new Promise<void>((resolve) => storage.close(resolve));
    assert.equal(existsSync(join(dir, "store.db-wal")), false, "a connection is still open");
  };
  return { system, storage, lines, writeSeveralLogs, close };
}

for (const [kind, reason] of [
  ["refused", "EAGAIN"],
  ["ending", "its thread ended"],
] as const) {
  test(`with threads that are ${kind}, checkpoints run on the event loop until one works`, async (context) => {
    const { system, lines, writeSeveralLogs, close } = open(context, kind);
    await writeSeveralLogs();
    system.threads = "working";
    await writeSeveralLogs();
    await close();
    const said = lines.filter((line) => line.startsWith("checkpoints"));
    assert.equal(said.length, 2, said.join("\n"));
    assert.match(said[0] as string, new RegExp(`have no thread.*${reason}`));
    assert.match(said[1] as string, /in their thread again/);
  });

  test(`with threads that are ${kind}, reads go on without reading ahead`, async (context) => {
    const { storage, lines, close } = open(context, kind);
    storage.ahead.onGet(utf8("slow"), 60_000);
    await new Promise<void>((resolve) => assert.ok(storage.readAhead([utf8("key")], resolve)));
    assert.equal(storage.isSlow(), false);
    await close();
    assert.match(lines.join("\n"), new RegExp(`reads ahead has failed.*${reason}`));
  });

  test(`with threads that are ${kind}, a rebuild fails with the reason, and can be repeated`, async (context) => {
    const { system, storage, lines, close } = open(context, kind);
    const rebuild = () =>
      new Promise((resolve) => {
        storage.rebuild(resolve);
        storage.release();
      });
    assert.equal(await rebuild(), undefined);
    assert.match(lines.join("\n"), new RegExp(`could not be copied.*${reason}`));
    system.threads = "working";
    assert.equal(await rebuild(), 0);
    await close();
  });
}
