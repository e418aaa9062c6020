/** SIGHUP ends the nodes of a terminal that is closed, and no others. SIGUSR1 does nothing. */
import assert from "node:assert/strict";
import { type ChildProcess, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { closeSync, existsSync, openSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { eventually } from "../eventually.js";
import { ProcessCluster } from "../process-cluster.js";
import { MAIN } from "./harness.js";

const POSIX = { skip: process.platform === "win32" };
const hasScript = process.platform === "linux" && spawnSync("script", ["--version"]).status === 0;
const TERMINAL = { skip: !hasScript && "a terminal needs the program script of util-linux" };

/** Waits until the node that `begin` starts is ready. `words` are the arguments of Node.js. */
async function run(context: TestContext, command: string, begin: (words: string[], log: string) => ChildProcess) {
  const cluster = await ProcessCluster.create({ nodes: 1 });
  const log = join(cluster.folder, "log");
  const child = begin([MAIN, ...command.split(" "), "--config", cluster.file], log);
  const isListening = () => fetch(`${cluster.url("n1")}/health/live`).then(Boolean, () => false);
  context.after(async () => {
    child.kill("SIGKILL");
    await eventually(async () => !(await isListening()));
    await cluster.close();
  });
  await eventually(async () => (await fetch(`${cluster.url("n1")}/health/ready`).catch(() => undefined))?.ok === true);
  return { cluster, child, log, isListening };
}

for (const command of ["node n1", "up"]) {
  test(`murmur ${command} goes on after SIGHUP when its output goes to a file`, POSIX, async (context) => {
    const { cluster, child, log } = await run(context, command, (words, file) => {
      const output = openSync(file, "w");
      context.after(() => closeSync(output));
      return spawn(process.execPath, words, { stdio: ["ignore", output, output], detached: true });
    });
    // A logout signals the whole group of processes.
    process.kill(-(child.pid as number), "SIGHUP");
    for (let round = 0; round < 20; round++) assert.equal((await cluster.put("n1", "users", "ada", "1")).status, 204);
    assert.doesNotMatch(readFileSync(log, "utf8"), /stopping/);

    child.kill("SIGTERM");
    assert.deepEqual(await once(child, "exit"), [0, null]);
  });

  test(`closing the terminal of murmur ${command} ends the node`, TERMINAL, async (context) => {
    const { child, isListening } = await run(context, command, (words) => {
      const line = [process.execPath, ...words].map((word) => `'${word}'`).join(" ");
      return spawn("script", ["--command", `exec ${line}`, "/dev/null"], { stdio: ["pipe", "ignore", "ignore"] });
    });
    child.kill("SIGKILL");
    await eventually(async () => !(await isListening()));
  });
}

test("murmur up stops its nodes at SIGHUP when a program reads its output", POSIX, async (context) => {
  const { child, isListening } = await run(context, "up", (words) => spawn(process.execPath, words));
  child.kill("SIGHUP");
  assert.deepEqual([await once(child, "exit"), await isListening()], [[0, null], false]);
});

test("a node whose terminal has closed ends with the exit code 0", TERMINAL, async (context) => {
  const { child, log } = await run(context, "node n1", (words, file) => {
    const line = [process.execPath, ...words].map((word) => `'${word}'`).join(" ");
    // The shell outlives its terminal, passes the signal on, and notes how the node has ended.
    const shell = `trap 'kill -HUP $node' HUP; ${line} & node=$!; wait $node; wait $node; echo "code $?" > '${file}'`;
    return spawn("script", ["--command", shell, "/dev/null"], { stdio: ["pipe", "ignore", "ignore"] });
  });
  child.kill("SIGKILL");
  await eventually(async () => existsSync(log) && readFileSync(log, "utf8") !== "");
  assert.equal(readFileSync(log, "utf8"), "code 0\n");
});

test("SIGUSR1 opens no debugger, and the node goes on", POSIX, async (context) => {
  const { cluster, child, log } = await run(context, "node n1", (words, file) => {
    const output = openSync(file, "w");
    context.after(() => closeSync(output));
    return spawn(process.execPath, ["--inspect-port=0", ...words], { stdio: ["ignore", output, output] });
  });
  child.kill("SIGUSR1");
  for (let round = 0; round < 20; round++) assert.equal((await cluster.put("n1", "users", "ada", "1")).status, 204);
  child.kill("SIGTERM");
  assert.deepEqual(await once(child, "exit"), [0, null]);
  assert.doesNotMatch(readFileSync(log, "utf8"), /debugger|inspector/i);
});
