/** The client's tests again, with nodes that take requests in frames: both ways must give the same. */

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { test } from "node:test";
import { namesBelow } from "../names-below.js";

const RUN = join(import.meta.dirname, "../run.js");
/**
 * These tests use neither the fake cluster nor a real node, so a second run would do the same as the first. The tests
 * with real nodes do run again: they share a process with frame-gateway.ts, which makes all clients begin with frames.
 */
const WITHOUT_NODES = [
  "addresses",
  "autosave",
  "bundle",
  "call-queue",
  "connection",
  "conversions",
  "direct-reads",
  "documents/yjs-updates",
  "locks",
  "outbox",
  "retry-and-routing-rules",
  "seen-keys",
  "stalled-node",
  "values",
].map((name) => `${name}.test.ts`);

const files = namesBelow(new URL("../../../test/client/", import.meta.url))
  .filter((name) => name.endsWith(".test.ts") && !WITHOUT_NODES.includes(name))
  .map((name) => `client/${name}`);

test("the client's tests pass over frames", async () => {
  // Without the variable of this test run, node:test starts one of its own.
  const { NODE_TEST_CONTEXT: _, ...env } = process.env;
  const settings = { env: { ...env, MURMUR_TEST_FRAMES: "1" } };
  const tests = spawn(process.execPath, [RUN, ...files], { ...settings, stdio: ["ignore", "pipe", "inherit"] });
  let output = "";
  tests.stdout.setEncoding("utf8").on("data", (text: string) => {
    output += text;
  });
  const [code] = await once(tests, "close");
  assert.equal(code, 0, output.match(/^ *(not ok|✖)[\s\S]*?(?=^ *(ok|✔) )/gm)?.join("\n") ?? output.slice(-5000));
});
