/** What the command does for Windows, as far as any system can show it. wine.long.ts runs the Windows build of Node.js. */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { batchLine } from "../../src/cli/lock/windows.js";
import { windowsWord } from "../../src/cli/output/windows-word.js";
import { Forked, within } from "../../src/testing/processes.js";
import { FakeNode, murmur, temporaryFolder } from "./harness.js";

test("a process that is stopped by closing its channel is seen to end, with its last line", async () => {
  const file = join(temporaryFolder(), "child.cjs");
  writeFileSync(file, 'process.on("disconnect", () => console.error("stopped")).send("ready");');
  const child = new Forked(file, []);
  await child.firstMessage((message) => message === "ready");
  const { platform } = process;
  Object.defineProperty(process, "platform", { value: "win32" });
  try {
    child.terminate();
  } finally {
    Object.defineProperty(process, "platform", { value: platform });
  }
  assert.equal(await within(60_000, child.ended, () => "no end was seen"), "exit code 0");
  assert.equal(child.lastLines, "stopped");
});

test("printed words have double quotes where all shells of Windows read those alike", () => {
  const quoted = {
    ada: "ada",
    "C:\\My data\\cluster.yaml": '"C:\\My data\\cluster.yaml"',
    "it's a&b": `"it's a&b"`,
    "a,b": '"a,b"',
    "$x'; ls": "'$x''; ls'",
    "”’; ls": "'”’’; ls'",
    "C:\\data\\": "'C:\\data\\'",
    "\t’; ls": "$'\\t\\342\\200\\231; ls'",
  };
  assert.deepEqual(Object.keys(quoted).map(windowsWord), Object.values(quoted));
});

test("a batch file gets its words as they are, or is not run", () => {
  assert.equal(
    batchLine("C:\\Program Files\\npm.cmd", ["run", "a&b", "", "my dir\\"]),
    '"C:\\Program Files\\npm.cmd" run "a&b" "" "my dir\\\\"',
  );
  for (const word of ["%PATH%", 'a"b', "a\nb"]) {
    assert.throws(() => batchLine("npm.cmd", [word]), { exitCode: 2, message: /put the command into a script/ });
  }
});

test("put warns of JSON whose quotes a shell has taken", async (context) => {
  const node = await FakeNode.start();
  context.after(() => node.stop());
  const warns = async (...words: string[]) => {
    const { code, stderr } = await murmur(["put", "users", "ada", ...words, "--node", node.url]);
    assert.equal(code, 0);
    assert.equal(String(node.keys.get("users/ada")?.value), words[0]);
    return stderr.includes("looks like JSON");
  };
  for (const value of ["{name:Ada}", "'{name:Ada}'", "[a,b]"]) assert.equal(await warns(value), true, value);
  for (const value of ['{"name":"Ada"}', "[1,2]", "[draft]", "Ada"]) assert.equal(await warns(value), false, value);
  assert.equal(await warns("{name:Ada}", "--content-type", "text/plain"), false);
});
