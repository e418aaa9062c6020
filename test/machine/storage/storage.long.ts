/** The storage in processes that are killed at each step, or whose files cannot grow. */
import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import { readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { after, test } from "node:test";
import { Deadline } from "../../eventually.js";
import { assertWhole, brokenStore, open } from "./storage-broken.js";
import { close, makeTemporaryDirectory } from "./storage-real.js";

const CHILD = join(import.meta.dirname, "storage-child.js");
const root = makeTemporaryDirectory();
after(() => rmSync(root, { recursive: true }));

test("a store with the mark stays complete and keeps its identity, at whatever step the copying process is killed", async () => {
  const dir = join(root, "killed");
  const name = await brokenStore(dir);
  const left = new Set<string>();
  let steps = 1;
  for (const deadline = new Deadline(); ; steps++) {
    deadline.check();
    const { signal, stderr } = spawnSync(process.execPath, [CHILD, "killed", dir, `${steps}`], { encoding: "utf8" });
    assert.equal(stderr, "");
    if (signal === null) break;
    left.add(readdirSync(dir).join());
    const storage = open(dir);
    assertWhole(storage);
    assert.equal(storage.identity(), name);
    await close(storage);
    assert.equal(await brokenStore(dir), name);
  }
  assert.ok(steps > 9 && left.size > 4, `killed before ${steps} steps, which left ${left.size} kinds of folders`);
});

// As with a used-up quota, whose error differs from that of a full disk. The two sizes are below and above the limit
// of the log.
for (const blocks of [400, 1600]) {
  test(`files that cannot grow beyond ${blocks} blocks fail commits, and the rows stay readable`, async () => {
    const limited = `ulimit -f ${blocks}; exec "$0" "$@"`;
    const child = spawn("sh", ["-c", limited, process.execPath, CHILD, "no-room", join(root, `${blocks}`)], {
      stdio: ["ignore", "pipe", "inherit"],
    });
    const lines: string[] = [];
    for await (const line of createInterface({ input: child.stdout })) lines.push(line);
    assert.equal(lines.at(-1), "full true");
  });
}

test("a checkpoint makes room for a commit that the WAL cannot take, and the stop folds the redo log", () => {
  const dir = join(root, "recovers");
  const limited = ["-c", 'ulimit -f 400; exec "$0" "$@"', process.execPath, CHILD, "recovers", dir];
  const { stdout, stderr } = spawnSync("sh", limited, { encoding: "utf8", timeout: 120_000 });
  assert.deepEqual([stdout, stderr, readdirSync(dir)], ["recovered\n", "", ["lock.db", "store.db"]]);
});
