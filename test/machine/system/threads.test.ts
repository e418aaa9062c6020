/** A thread runs the code that was there when the node was loaded, or its owner hears why not. */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { pathToFileURL } from "node:url";
import { ThreadFile } from "../../../src/machine/system/threads.js";

/** The messages of a thread, and then the reason of its end. */
function run(thread: ThreadFile): Promise<string> {
  const heard: string[] = [];
  return new Promise((resolve) => {
    thread.start<string>(
      {},
      { onMessage: (text) => heard.push(text), onEnd: (reason) => resolve([...heard, reason].join("; ")) },
    );
  });
}

test("a thread starts only from the file that was there at first", async (context) => {
  const folder = mkdtempSync(join(tmpdir(), "murmur-threads-"));
  context.after(() => rmSync(folder, { recursive: true }));
  const file = join(folder, "worker.cjs");
  const code = 'require("node:worker_threads").parentPort.postMessage("first"); throw new Error("broken");';
  writeFileSync(file, code);
  const thread = new ThreadFile(pathToFileURL(file), (message) => typeof message === "string");
  rmSync(file);
  assert.match(await run(thread), /^the thread cannot start: the files of the package murmurdb cannot be read$/);
  writeFileSync(file, code.replace("first", "second"));
  assert.match(await run(thread), /^the thread cannot start: another release/);
  writeFileSync(file, code);
  assert.equal(await run(thread), "first; broken");
});
