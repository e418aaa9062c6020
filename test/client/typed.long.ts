/** Compiles the programs of programs/ against the declarations of the package, as a user's project would. */

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { test } from "node:test";

const cwd = join(import.meta.dirname, "../../../");

function compile(flags: string, ...programs: string[]): void {
  const words = `--ignoreConfig --noEmit --skipLibCheck --module nodenext --target esnext ${flags}`.split(" ");
  const files = programs.map((name) => `test/client/programs/${name}.mts`);
  const { status, stdout } = spawnSync("node_modules/.bin/tsc", [...words, ...files], { cwd, encoding: "utf8" });
  assert.equal(status, 0, stdout);
}

test("typed buckets accept right values and refuse wrong ones, and programs for the previous release compile", () => {
  compile("--strict --noUncheckedIndexedAccess --exactOptionalPropertyTypes", "typed", "levels", "released");
});

test("programs for the previous release also compile without strict checks", () => {
  compile("--strict false", "levels", "released");
});
