/** A node as process 1 of a container, which ignores the signals that it sends to itself. */
import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { test } from "node:test";
import { eventually } from "../eventually.js";
import { MAIN_FILE, ProcessCluster } from "../process-cluster.js";

const AS_PROCESS_ONE = ["--pid", "--fork", "--kill-child"];
const canUnshare = spawnSync("unshare", [...AS_PROCESS_ONE, "true"]).status === 0;

test("a node that is process 1 ends although its archive hangs", {
  skip: !canUnshare && "a namespace of processes needs Linux and root",
}, async (context) => {
  const cluster = await ProcessCluster.create({ nodes: 1, lines: ["archive: { folder: ./archive }"] });
  context.after(() => cluster.close());
  await cluster.initArchive();
  const command = [process.execPath, MAIN_FILE, "node", "n1", "--config", cluster.file];
  const node = spawn("unshare", [...AS_PROCESS_ONE, ...command], { cwd: cluster.folder, stdio: "ignore" });
  context.after(() => node.kill("SIGKILL"));

  const folder = join(cluster.folder, "archive/test/n1");
  const names = () => (existsSync(folder) ? readdirSync(folder, { recursive: true, encoding: "utf8" }) : []);
  const firstFile = () => names().find((name) => /^\d[^/]*\/.*\.gz$/.test(name));
  await eventually(() => firstFile() !== undefined);
  // Opening a pipe that nobody reads blocks, as a lost mount does.
  const draft = join(folder, dirname(firstFile() as string), "unfinished");
  await eventually(() => spawnSync("mkfifo", [draft]).status === 0);
  process.kill(Number(readFileSync(`/proc/${node.pid}/task/${node.pid}/children`, "utf8")), "SIGTERM");
  await eventually(() => node.exitCode !== null || node.signalCode !== null, 60_000);
  assert.equal(node.exitCode, 137, "the node has met the hung folder, and has ended without an abort");
});
