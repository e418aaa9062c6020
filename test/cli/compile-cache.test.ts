/** Where the CLI and the nodes keep V8's compiled code, and where they must not. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { chmodSync, chownSync, mkdirSync, readdirSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { freePorts } from "../../src/testing/processes.js";
import { eventually } from "../eventually.js";
import { start, temporaryFolder } from "./harness.js";

const CACHE = ".cache/murmurdb";
const HAS_MODES = process.platform !== "win32";
const OTHER_USER = 12_345;

function environmentWith(home: string): Record<string, string> {
  return { HOME: home, USERPROFILE: home, NODE_COMPILE_CACHE: "" };
}

function filesIn(directory: string): number {
  return readdirSync(directory, { recursive: true, withFileTypes: true }).filter((entry) => entry.isFile()).length;
}

async function runCli(home: string, variables: Record<string, string> = {}): Promise<void> {
  const { code, stderr } = await start(["--version"], { ...environmentWith(home), ...variables }).ended;
  assert.deepEqual({ code, stderr }, { code: 0, stderr: "" });
}

test("the CLI keeps its compiled code in a private directory of its user's home", async () => {
  const home = temporaryFolder();
  await runCli(home);
  assert.ok(filesIn(join(home, CACHE)) > 10);
  if (HAS_MODES) assert.equal(statSync(join(home, CACHE)).mode & 0o777, 0o700);
});

test("the variables of Node.js move the cache, or disable it", async () => {
  const [home, other] = [temporaryFolder(), temporaryFolder()];
  await Promise.all([runCli(home, { NODE_COMPILE_CACHE: other }), runCli(home, { NODE_DISABLE_COMPILE_CACHE: "1" })]);
  assert.deepEqual(readdirSync(home), []);
  assert.ok(filesIn(other) > 10);
});

test("the CLI runs without a home, and makes none", async () => {
  const parent = temporaryFolder();
  await runCli(join(parent, "missing"));
  assert.deepEqual(readdirSync(parent), []);
});

for (const shared of [".", ".cache", CACHE]) {
  test(`there is no cache if others can write to ~/${shared}`, { skip: !HAS_MODES }, async () => {
    const home = temporaryFolder();
    mkdirSync(join(home, CACHE), { recursive: true, mode: 0o700 });
    chmodSync(join(home, shared), 0o777);
    await runCli(home);
    assert.equal(filesIn(home), 0);
  });
}

test("root leaves the home of another user alone, as under sudo", { skip: process.geteuid?.() !== 0 }, async () => {
  const home = temporaryFolder();
  chownSync(home, OTHER_USER, OTHER_USER);
  await runCli(home);
  assert.deepEqual(readdirSync(home), []);
});

test("a node that is killed has written its cache", async () => {
  const [home, folder] = [temporaryFolder(), temporaryFolder()];
  const [http, peer] = await freePorts(2);
  const nodes = [{ id: "n1", host: "127.0.0.1", http, peer }];
  writeFileSync(join(folder, "cluster.yaml"), JSON.stringify({ cluster: "cache", replication: 1, nodes }));
  const node = start(["node", "n1", "--new-cluster"], environmentWith(home), folder);
  try {
    await eventually(() => fetch(`http://127.0.0.1:${http}/health/serving`).then(Boolean, () => false));
  } finally {
    node.process.kill("SIGKILL");
    await node.ended;
  }
  assert.ok(filesIn(join(home, CACHE)) > 500);
});

test("an application that imports the package gets no cache", () => {
  const entry = JSON.stringify(new URL("../../src/index.js", import.meta.url));
  const program = `import(${entry}).then(() => console.log(require("node:module").getCompileCacheDir()))`;
  const env = { ...process.env, ...environmentWith(temporaryFolder()) };
  assert.equal(spawnSync(process.execPath, ["-e", program], { env, encoding: "utf8" }).stdout, "undefined\n");
});
