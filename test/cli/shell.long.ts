/** `murmur shell` as a process: with piped lines, and in a pseudo-terminal. */
import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { shellWord } from "../../src/util/words.js";
import { eventually } from "../eventually.js";
import { startOneNode } from "../one-node.js";
import { FakeNode, MAIN, start, temporaryFolder } from "./harness.js";

const [CTRL_C, CTRL_D, CTRL_G, CTRL_R, UP] = ["\u0003", "\u0004", "\u0007", "\u0012", "\u001b[A"];
const hasScript = String(spawnSync("script", ["--version"]).stdout).includes("util-linux");

test("piped lines share a connection, go on after an error, and end with the code of the first", async (context) => {
  const node = await FakeNode.start();
  context.after(() => node.stop());
  node.buckets = [];
  const sockets = new Set<unknown>();
  node.instead = (_, response) => {
    sockets.add(response.socket);
    return false;
  };
  const shell = start(["shell", "--node", node.url]);
  const lines = ["put a k one", "put a k", "get a k", "consistency one", "hedge p95", "get a k", "exit", "put a k two"];
  shell.process.stdin?.write(`${lines.join("\r\n")}\n`);
  const { code, stdout, stderr } = await shell.ended;
  assert.deepEqual([code, stdout, sockets.size], [2, "one\none\n", 1], stderr);
  assert.match(stderr, /cannot read it.*\n\([\d.,]+ ms\)\nline 2 ended with exit code 2/);
  assert.deepEqual([node.last.query.get("r"), node.last.query.get("hedge")], ["ONE", "p95"]);
});

test("no line of a value runs as a command, also if the value is refused or has no end", async (context) => {
  const node = await FakeNode.start();
  context.after(() => node.stop());
  node.buckets = [];
  const shell = start(["shell", "--node", node.url]);
  const json = '{\n  "name": "Ada",\n\n  "tags": ["tea"]\n}';
  const refused = "put a;k 'one\ndelete users ada\n'";
  shell.process.stdin?.end(`put users ada ${json}\n${refused}\nget users \\\r\n ada\nput a k {\ndelete users ada\n`);
  const { code, stdout, stderr } = await shell.ended;
  assert.deepEqual([code, stdout, [...node.keys.keys()]], [2, `${json}\n`, ["users/ada"]], stderr);
  assert.deepEqual(stderr.match(/^line \d+/gm), ["line 6", "line 11"]);
  assert.match(stderr, /has not run: a \{ is not closed/);
});

test("a session lasts until it is switched off, and commands outside it say so", async (context) => {
  const node = await startOneNode("");
  context.after(() => node.stop());
  await node.db.createBucket("a");
  const folder = temporaryFolder();
  const shell = start(["shell", "--node", node.url], { TMPDIR: folder });
  const covered = ["session on", "put a k one", "put a l two", "bucket drop a --yes", "bucket create a", "get a k"];
  const outside = ["keys a", "get a k l", "delete a m n", "get a k --replicas"];
  shell.process.stdin?.end([...covered, ...outside, "session off", "keys a", "session on", "get a l"].join("\n"));
  const { stderr } = await shell.ended;
  assert.deepEqual(stderr.match(/^.*: reset/gm), ["a/k: reset"], stderr);
  assert.equal(stderr.match(/runs outside the session/g)?.length, outside.length, stderr);
  assert.deepEqual(readdirSync(folder), []);
});

test("in a terminal, lines are edited, searched and pasted, and Ctrl-C ends only a command", {
  skip: !hasScript,
}, async (context) => {
  const node = await FakeNode.start();
  context.after(() => node.stop());
  node.buckets = [{ bucket: "users", type: "register" }];
  node.instead = ({ path }) => path.endsWith("/hung");
  const history = join(temporaryFolder(), "history");
  const command = ["exec", process.execPath, MAIN, "shell", "--node", node.url].map(shellWord).join(" ");
  const env = { ...process.env, TERM: "xterm", MURMUR_HISTORY: history };
  const terminal = spawn("script", ["-qec", command, "/dev/null"], { env });
  context.after(() => terminal.kill());
  let screen = "";
  terminal.stdout.on("data", (text) => {
    screen += text;
  });
  const type = async (keys: string, expected: RegExp) => {
    screen = "";
    terminal.stdin.write(keys);
    await eventually(
      () => screen,
      (shown) => expected.test(shown),
    );
  };
  await type("", /\[default\]> /);
  await type("consistency ONE\r", /\[ONE\]> /);
  await type("pu", /pu/);
  await type("\t", /t /);
  await type("users ada\r", /end it with Ctrl-D/);
  await type(`Lovelace\r${CTRL_D}`, /\]> /);
  await type("get users hung --timeout 1h\r", /1h/);
  await eventually(() => node.last.path.endsWith("/hung"));
  await type(CTRL_C, /interrupted.*\[ONE\]> /s);
  await type(`abandoned${CTRL_C}`, /\^C.*\]> /s);
  await type("get users ada\r", /Lovelace.* ms\).*\]> /s);
  await type(`${UP}\r`, /Lovelace.* ms\).*\]> /s);
  await type(`${CTRL_R}users`, /\(search\) users: get users ada/);
  await type(CTRL_R, /\(search\) users: get users hung/);
  await type("x", /\(not found\) usersx: /);
  await type(CTRL_G, /\[ONE\]> /);
  await type(`${CTRL_R}get\r`, /Lovelace.* ms\).*\]> /s);
  await type("put users pasted {\r", /\.\.\. /);
  await type('\t"a": 1\r}\r', /stored 11 bytes of application\/json.*\]> /s);
  await type(`${UP}\r`, /Lovelace.* ms\).*\]> /s);
  await type(`put users dropped [\r1,\r${CTRL_C}`, /\^C.*\]> /s);
  await type("put users text\rdelete users ada\r", /end it with Ctrl-D/);
  await type(CTRL_D, /pasted lines is dropped.*\]> /s);
  assert.deepEqual([...node.keys.keys()], ["users/ada", "users/pasted", "users/text"]);
  terminal.stdin.write(CTRL_D);
  assert.deepEqual(await once(terminal, "exit"), [0, null]);
  assert.equal(
    readFileSync(history, "utf8"),
    "consistency ONE\nput users ada\nget users hung --timeout 1h\nget users ada\nput users text\n",
  );
});
