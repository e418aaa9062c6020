/** The lock file keeps every version of npm from building SQLite, which build.mjs does where it is needed. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";

const checkout = new URL("../../", import.meta.url);

test("after npm has saved the lock file, it again says that SQLite has nothing to build", (context) => {
  const clone = mkdtempSync(join(tmpdir(), "murmur-lock-file-"));
  context.after(() => rmSync(clone, { recursive: true }));
  for (const name of ["scripts/build.mjs", "tsconfig.json"]) cpSync(new URL(name, checkout), join(clone, name));
  const committed = readFileSync(new URL("package-lock.json", checkout), "utf8");
  const saved = JSON.parse(committed, (field, value) => (field === "gypfile" ? undefined : value));
  saved.packages["node_modules/better-sqlite3"].hasInstallScript = true;
  const file = join(clone, "package-lock.json");
  writeFileSync(file, JSON.stringify(saved));

  const env = { ...process.env, npm_lifecycle_event: "dependencies" };
  execFileSync(process.execPath, ["scripts/build.mjs"], { cwd: clone, env });

  assert.equal(readFileSync(file, "utf8"), committed);
  const { hasInstallScript, gypfile } = JSON.parse(committed).packages["node_modules/better-sqlite3"];
  assert.deepEqual({ hasInstallScript, gypfile }, { hasInstallScript: undefined, gypfile: false });
});
