/** Nodes and test clusters in the watch mode of Node.js, and beside other senders of messages. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { test } from "node:test";
import { COMMAND_MS_MAX } from "../patience.js";

const PROGRAM = join(import.meta.dirname, "watched-program.js");
/** Threads report their modules only in later versions of Node.js, so this preload does it in all. */
const CHATTER = `for (const message of [{ "watch:import": [] }, { type: "metrics" }, { kind: "trace" }, "hello"]) {
  require("node:worker_threads").parentPort?.postMessage(message);
  process.send?.(message);
}`;

for (const [watched, flags] of [
  ["test cluster", ["--test", "--watch"]],
  ["node in the application", ["--watch"]],
] as const) {
  test(`a ${watched} works under node ${flags.join(" ")}`, async (context) => {
    const folder = mkdtempSync(join(tmpdir(), "murmur-watch-"));
    writeFileSync(join(folder, "chatter.cjs"), CHATTER);
    const preload = `--require=${join(folder, "chatter.cjs")}`;
    const { NODE_TEST_CONTEXT: _context, ...inherited } = process.env;
    const env = { ...inherited, WATCHED: watched, NODE_OPTIONS: preload, MURMUR_TEST_NODE_FLAGS: preload };
    const child = spawn(process.execPath, [...flags, "--test-reporter=tap", PROGRAM], {
      cwd: folder,
      env,
      stdio: ["ignore", "pipe", "inherit"],
      timeout: COMMAND_MS_MAX,
    });
    const exited = once(child, "exit");
    context.after(async () => {
      child.kill();
      await exited;
      rmSync(folder, { recursive: true });
    });

    let output = "";
    for await (const line of createInterface({ input: child.stdout })) {
      output += `${line}\n`;
      // The details of a test's result end with this line.
      if (line === "  ...") break;
    }
    assert.match(output, /^ok 1 - watched$/m);
  });
}
