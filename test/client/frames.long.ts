/** The client's tests again, with nodes that take requests in frames: both ways must give the same. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { test } from "node:test";
import { fileURLToPath } from "node:url";

const RUN = fileURLToPath(new URL("../run.js", import.meta.url));

test("the client's tests pass over frames", async () => {
  // Without the variable of this test run, node:test starts one of its own.
  const { NODE_TEST_CONTEXT: _, ...env } = process.env;
  const settings = { env: { ...env, MURMUR_TEST_FRAMES: "1" } };
  const tests = spawn(process.execPath, [RUN, "client/"], { ...settings, stdio: ["ignore", "pipe", "inherit"] });
  let output = "";
  tests.stdout.setEncoding("utf8").on("data", (text: string) => {
    output += text;
  });
  const [code] = await once(tests, "close");
  assert.equal(code, 0, output.match(/^(not ok|✖)[\s\S]*?(?=^(ok|✔) )/gm)?.join("\n") ?? output.slice(-5000));
});
