/** What happens when the binary of better-sqlite3 does not load, or has gone. The package here is a fake. */
import assert from "node:assert/strict";
import { cpSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, test } from "node:test";
import { pathToFileURL } from "node:url";

type Library = typeof import("../../../src/machine/storage/sqlite-library.js");

const root = mkdtempSync(join(tmpdir(), "murmur-sqlite-"));
after(() => rmSync(root, { recursive: true, force: true }));

/** As the real library does, it loads its binary with the first connection. */
const INDEX = `
  const Module = require("node:module");
  const file = require.resolve("./any-name.node");
  module.exports = class {
    constructor() {
      new Function(require("node:fs").readFileSync(file, "utf8"))();
      require.cache[file] = new Module(file);
    }
    close() {}
  };`;

/** Our module in a project whose binary runs this code. */
async function installed(code: string): Promise<{ library: Library; binary: string }> {
  const project = mkdtempSync(join(root, "project-"));
  const folder = join(project, "node_modules", "better-sqlite3");
  mkdirSync(folder, { recursive: true });
  for (const [name, text] of Object.entries({ "package.json": "{}", "index.js": INDEX, "any-name.node": code }))
    writeFileSync(join(folder, name), text);
  const copy = join(project, "library.mjs");
  cpSync(new URL("../../../src/machine/storage/sqlite-library.js", import.meta.url), copy);
  return { library: await import(pathToFileURL(copy).href), binary: join(folder, "any-name.node") };
}

test("where the binary does not load, the error has the reason and the remedy", async () => {
  const { library } = await installed('throw new Error("GLIBC_2.34 not found")');
  assert.throws(library.loadSqlite, /GLIBC_2.34 not found.*python3, make and g\+\+.*npm run build-release/);
});

test("an unsupported version of Node.js is refused before the binary is loaded", async (context) => {
  const { library } = await installed('throw new Error("the binary was loaded")');
  const { node: own } = process.versions;
  const setVersion = (value: string) => Object.defineProperty(process.versions, "node", { value });
  context.after(() => setVersion(own));
  for (const version of ["20.19.0", "25.9.0"]) {
    setVersion(version);
    assert.throws(library.loadSqlite, { message: `Node.js ${version} is not supported; install Node.js 26 or later` });
  }
});

test("no thread starts after the binary was removed", async () => {
  const { library, binary } = await installed("");
  library.loadSqlite();
  library.checkSameSqlite();
  rmSync(binary);
  assert.throws(library.checkSameSqlite, /removed or installed anew/);
});
