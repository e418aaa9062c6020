/** How the pages write the command, so that their advice can be pasted into a terminal. */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { delimiter, join } from "node:path";
import { test } from "node:test";
import { commandName } from "../../src/server/http/web-files.js";

test("the command needs npx, unless it is on a PATH that npm has not made", (context) => {
  const folder = mkdtempSync(join(tmpdir(), "murmur-path-"));
  context.after(() => rmSync(folder, { recursive: true }));
  const PATH = [join(folder, "none"), folder].join(delimiter);
  assert.equal(commandName({ PATH }), "npx murmur");
  writeFileSync(join(folder, "murmur"), "");
  assert.equal(commandName({ PATH }), "murmur");
  assert.equal(commandName({ PATH, npm_lifecycle_event: "start" }), "npx murmur");
});
