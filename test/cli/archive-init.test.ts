/** `murmur archive init`, which alone creates the root of an archive and its marker. */
import assert from "node:assert/strict";
import { readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { murmur, temporaryFolder } from "./harness.js";

function project(line: string) {
  const folder = temporaryFolder();
  const file = join(folder, "cluster.yaml");
  writeFileSync(file, `cluster: shop\nnodes: [{ id: n1, host: 127.0.0.1, http: 1, peer: 2 }]\n${line}`);
  return { folder, init: (...words: string[]) => murmur(["archive", "init", "--config", file, ...words]) };
}

test("the root and its marker are created, and a second run changes nothing", async () => {
  const { folder, init } = project("archive: { folder: volume/archive }");
  const root = join(folder, "volume", "archive");
  for (const created of [true, false]) {
    assert.deepEqual(JSON.parse((await init("--json")).stdout), { ok: true, folder: root, created });
    assert.deepEqual(readdirSync(root), [".murmur-archive"]);
  }
});

test("a cluster file without an archive is a mistake, except in a start script", async () => {
  const { init } = project("");
  const { code, stderr } = await init();
  assert.equal(code, 2);
  assert.match(stderr, /cluster\.yaml has no archive: add a line/);
  assert.equal((await init("--if-new")).code, 0);
});

test("a root that cannot be created is named, with the remedy", async () => {
  const { folder, init } = project("archive: { folder: volume/archive }");
  writeFileSync(join(folder, "volume"), "");
  const { code, stderr } = await init();
  assert.equal(code, 1);
  assert.match(stderr, /cannot be created in .*archive.* \(ENOTDIR.*mount its volume/);
});

test("with a folder for each datacenter, only the one that is named is created, and none may be left out", async () => {
  const { folder, init } = project("archive: { folder: { dc1: here, dc2: there } }");
  for (const words of [[], ["--datacenter", "dc3"]])
    assert.match((await init(...words)).stderr, /with --datacenter, one of dc1, dc2/);
  assert.equal((await init("--datacenter", "dc1")).code, 0);
  assert.deepEqual(readdirSync(folder).sort(), ["cluster.yaml", "here"]);

  const { stderr } = await project("archive: { folder: { dc2: there } }").init();
  assert.match(stderr, /archive\.folder: expected a folder for each datacenter, found none for dc1/);
});
