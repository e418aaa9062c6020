/** Which version of better-sqlite3 is loaded. The packages here are fakes; .ci/smoke runs the real ones. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { cpSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, test } from "node:test";
import { Worker } from "node:worker_threads";

const root = mkdtempSync(join(tmpdir(), "murmur-sqlite-"));
after(() => rmSync(root, { recursive: true, force: true }));

const NODE_API = { "Node.js 20": 9, "Node.js 22": 10 };
const PACKAGES = { 12: "better-sqlite3", 13: "better-sqlite3-13" };
/** As the real library does, it loads its binary with the first connection. */
const LIBRARY = `
  require.extensions[".node"] = require.extensions[".js"];
  module.exports = class { version = require("./any-name.node"); close() {} };`;
const BOTH = { 12: "module.exports = 12", 13: "module.exports = 13" };
const OLD_GLIBC = 'throw new Error("GLIBC_2.34 not found")';
const BINARY_13 = `new URL("node_modules/${PACKAGES[13]}/any-name.node", import.meta.url)`;

/** Runs `steps` in a project with these binaries, and returns the version that is loaded in the end. */
async function versionOn(node: keyof typeof NODE_API, binaries: Partial<typeof BOTH>, steps = ""): Promise<number> {
  const project = mkdtempSync(join(root, "project-"));
  for (const version of [12, 13] as const) {
    const binary = binaries[version];
    if (binary === undefined) continue;
    const folder = join(project, "node_modules", PACKAGES[version]);
    mkdirSync(folder, { recursive: true });
    for (const [name, text] of Object.entries({ "package.json": "{}", "index.js": LIBRARY, "any-name.node": binary }))
      writeFileSync(join(folder, name), text);
  }
  cpSync(new URL("../../../src/server/storage/sqlite-library.js", import.meta.url), join(project, "library.mjs"));
  const program = `
    import fs from "node:fs";
    import { parentPort, setEnvironmentData, Worker, workerData } from "node:worker_threads";
    Object.defineProperty(process.versions, "napi", { value: "${NODE_API[node]}" });
    const library = await import("./library.mjs");
    let answer = () => parentPort.postMessage(new (library.loadSqlite())().version);
    if (workerData === "first") {
      setEnvironmentData("murmurdb:sqlite", undefined);
      ${steps}
    }
    answer();`;
  writeFileSync(join(project, "program.mjs"), program);
  const [version] = await once(new Worker(join(project, "program.mjs"), { workerData: "first" }), "message");
  return version;
}

test("version 13 serves where it loads, and version 12 elsewhere", async () => {
  assert.equal(await versionOn("Node.js 22", BOTH), 13);
  assert.equal(await versionOn("Node.js 22", { ...BOTH, 13: OLD_GLIBC }), 12);
  assert.equal(await versionOn("Node.js 20", BOTH), 12);
});

test("where neither loads, the error has both reasons and the remedy", async () => {
  const message =
    /GLIBC_2.34 not found; better-sqlite3: it is not installed.*--ignore-scripts.*python3, make and g\+\+/;
  await assert.rejects(versionOn("Node.js 22", { 13: OLD_GLIBC }), message);
});

test("a thread loads the version of its node, even if the other one has been installed since", async () => {
  const steps = `
    library.loadSqlite();
    fs.writeFileSync(${BINARY_13}, "${BOTH[13]}");
    answer = () => new Worker(new URL(import.meta.url)).on("message", (version) => parentPort.postMessage(version));`;
  assert.equal(await versionOn("Node.js 22", { ...BOTH, 13: OLD_GLIBC }, steps), 12);
});

test("no thread starts after the binary of version 13 was removed", async () => {
  const steps = `library.loadSqlite(); fs.rmSync(${BINARY_13}); library.checkSameSqlite();`;
  await assert.rejects(versionOn("Node.js 22", BOTH, steps), /removed or installed anew/);
});
