/** `--session-file`, at a real node and at fake ones that are behind. */
import assert from "node:assert/strict";
import { existsSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { after, before, test } from "node:test";
import { ALL_REPLICAS_TEXT } from "../../src/core/crdt/seen.js";
import { type OneNode, startOneNode } from "../one-node.js";
import { FakeNode, murmur, reply, temporaryFolder } from "./harness.js";

let node: OneNode;
before(async () => {
  const types = ["counter", "set", "map", "row", "siblings"].map((type) => `${type}: { type: ${type} }`);
  node = await startOneNode(`buckets: { ${types.join(", ")}, agreed: { writes: agreed } }`);
});
after(() => node.stop());

const newFile = () => join(temporaryFolder(), "session");
const run = (line: string, file: string, url = node.url) =>
  murmur([...line.split(" "), "--session-file", file, "--node", url]);

test("each command on one key or cell keeps what it has seen in the file", async () => {
  for (const value of ["a", "b"]) await murmur(["put", "siblings", "k", value, "--node", node.url]);
  const lines = [
    ["put plain k one", "get plain k", "delete plain k", "get plain k", "put row k one --sort 1", "get row k --sort 1"],
    ["add counter k 2", "set add set k a b", "set remove set k a", "set has set k b", "set size set k"],
    ["map set map k a=1", "map add map k n=1 --return minimal", "map field map k a", "resolve siblings k --pick 1"],
  ].flat();
  for (const [index, line] of lines.entries()) {
    const file = newFile();
    const { code, stderr } = await run(line, file);
    assert.equal(code, index === 3 ? 3 : 0, `${line}: ${stderr}`);
    assert.match(readFileSync(file, "utf8"), /^[\w-]{30,}$/, line);
    assert.deepEqual(readdirSync(dirname(file)), ["session"]);
  }
});

test("commands and the client continue each other's sessions, and a reset is said once", async () => {
  const file = newFile();
  const recreate = async () => {
    await node.db.dropBucket("gone");
    await node.db.createBucket("gone", { type: "set" });
  };
  await node.db.createBucket("gone", { type: "set" });
  await run("set add gone a x", file);
  const session = node.db.session(readFileSync(file, "utf8"));
  for (const key of ["b", "c", "d"]) await session.bucket("gone").addTo(key, "x");
  await recreate();
  assert.equal((await session.bucket("gone").get("a")).reset, true);
  writeFileSync(file, `${session.token()}\n`);
  for (const line of ["get gone b --json", "set size gone c --json", "delete gone d --json"]) {
    const [first, second] = [await run(line, file), await run(line, file)];
    assert.deepEqual([JSON.parse(first.stdout).reset, JSON.parse(second.stdout).reset], [true, undefined], line);
    assert.match(first.stderr, /^gone\/\w: reset: no replica has/);
  }
});

test("a file that cannot be used, and what a session does not cover, are refused before any write", async () => {
  const [file, damaged] = [newFile(), newFile()];
  writeFileSync(damaged, "my notes");
  for (const [line, path, refusal] of [
    ["put plain never v", damaged, /has no valid token.*delete this one/],
    ["put plain never v", dirname(file), /it is not a file/],
    ["put plain never v", join(file, "below"), /cannot be used \(ENOENT/],
    ["put plain never v --consistency ANY", file, /session: a session cannot write at ANY/],
    ["get agreed k", file, /session: .*needs no session/],
    ["get plain a b", file, /--session-file is about one key/],
    ["delete plain a b", file, /--session-file is about one key/],
    ["get plain a --replicas", file, /cannot be used with option '--session-file/],
    ["delete row k --cells", file, /cannot be used with option '--session-file/],
    ["keys plain", file, /unknown option '--session-file'/],
  ] as const) {
    const { code, stderr } = await run(line, path);
    assert.equal(code, 2, line);
    assert.match(stderr, refusal);
  }
  assert.deepEqual([readFileSync(damaged, "utf8"), existsSync(file)], ["my notes", false]);
  assert.equal(await node.db.bucket("plain").exists("never"), false);
});

test("a node that is behind ends the command with 4, and the session stays as it is", async (context) => {
  const fake = await FakeNode.start();
  context.after(() => fake.stop());
  const file = newFile();
  await run("put plain kept v", file);
  const token = readFileSync(file, "utf8");
  fake.instead = (_, response) => reply(response, 503, { code: "behind", detail: "missing: n2" });
  const ran = await run("get plain kept", file, fake.url);
  assert.deepEqual([ran.code, readFileSync(file, "utf8")], [4, token]);
  assert.match(ran.stderr, /behind: missing: n2/);
  assert.match(fake.last.query.get("seen") ?? "", /^[\w-]{10,}$/);
});

test("behind a proxy that removes Murmur-Seen, the next read asks all replicas", async (context) => {
  const proxy = await FakeNode.start();
  context.after(() => proxy.stop());
  proxy.instead = (_, response) => reply(response, 200, { v: 1 }, { "Murmur-Context": "AQ" });
  const file = newFile();
  for (const expected of ["", ALL_REPLICAS_TEXT]) {
    await run("get plain k", file, proxy.url);
    assert.equal(proxy.last.query.get("seen"), expected);
  }
});
