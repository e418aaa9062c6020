/** What surrounds a bench: the choice of rows, the profile, and the end by a signal. */

import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { profiled } from "../../bench/profile/profile.js";
import { CONNECTIONS } from "../../bench/redis/redis-benchmark.js";
import { lastRelease } from "../../bench/release/builds.js";
import { closingAfter, temporaryFolder } from "../../bench/shared/closing.js";
import { benchCluster } from "../../bench/shared/cluster.js";
import { run as runSize } from "../../bench/size/size.js";
import { DEFAULT_LIMITS } from "../../src/core/config/limits.js";
import { eventually } from "../eventually.js";
import { assertRuns, makeBenchesPatient, REDIS } from "./shape.js";

const RUN = join(import.meta.dirname, "../../bench/run.js");
const skip = spawnSync("redis-benchmark", ["--version"]).status === 0 ? false : "redis-benchmark is not installed";

makeBenchesPatient();

test("in a test, the nodes of a bench wait for a replica that is later than production allows", () =>
  closingAfter(async (keep) => {
    const cluster = await benchCluster(keep, { nodes: 2, replication: 2 });
    await cluster.slow("n2", { percent: 100, delayMs: DEFAULT_LIMITS.requestDeadlineMs + 200 });
    const response = await fetch(`${cluster.node("n1").url}/v1/buckets/values/keys/late?consistency=ALL`, {
      method: "PUT",
      body: "value",
    });
    assert.ok(response.ok, await response.text());
  }));

test("a comparison has only the chosen rows, with the last release as one more store", async () => {
  const choice = { rows: ["warm-write"], stores: ["release"], rounds: 2 };
  const { command, columns, rows } = await runSize({ quick: true, tiny: true, choice });
  assert.equal(command, "npm run bench -- size --rows warm-write --stores release --rounds 2");
  assert.deepEqual(
    [rows.map(({ row }) => row), columns.at(-1)?.name],
    [["warm-write, 200 keys"], `of ${lastRelease().name}`],
  );
});

test("bench redis, with a profile for each command", { skip }, async () => {
  const { tables } = await profiled(() => assertRuns(REDIS));
  const parts = tables.find(({ title }) => title.startsWith("Profile of INCR:"))?.rows.map(({ part }) => part);
  for (const part of ["SQLite", "system calls", "core/coordinator"]) assert.ok(parts?.includes(part), `${parts}`);
});

test("Ctrl-C ends a bench while it only computes", async () => {
  const bench = `
    import { closingAfter, interruptWith } from "${new URL("../../bench/shared/closing.js", import.meta.url)}";
    interruptWith(() => {});
    await closingAfter(async () => {});
    console.error("computing");
    for (;;);`;
  const child = spawn(process.execPath, ["--input-type=module", "--eval", bench]);
  await once(child.stderr, "data");
  child.kill("SIGINT");
  assert.deepEqual(await once(child, "exit"), [null, "SIGINT"]);
});

test("a bench that is killed leaves no process and no folder behind", { skip }, () =>
  closingAfter(async (keep) => {
    const { path } = keep(temporaryFolder());
    const bench = spawn(process.execPath, [RUN, REDIS], { env: { ...process.env, TMPDIR: path } });
    keep({ close: async () => void bench.kill("SIGKILL") });
    await once(bench.stderr, "data");
    // The bench starts a client right after that line, and sleeps until that runs. When the client has connected and
    // the bench sleeps again, it has told its cleanup process of it.
    const hasClient = () => descendantsOf(bench.pid as number).some(isConnectedClient);
    await eventually(() => hasClient() && statOf(bench.pid as number).includes(") S "));
    const processes = descendantsOf(bench.pid as number);
    assert.ok(processes.length >= 6, "three nodes and three servers of Redis run");
    bench.kill("SIGKILL");
    await eventually(() => readdirSync(path).length === 0 && !processes.some(isRunning));
  }),
);

function descendantsOf(pid: number): number[] {
  const children = readFileSync(`/proc/${pid}/task/${pid}/children`, "utf8").split(" ").filter(Boolean).map(Number);
  return children.flatMap((child) => [child, ...descendantsOf(child)]);
}

function isConnectedClient(pid: number): boolean {
  return statOf(pid).includes("(redis-benchmark)") && readdirSync(`/proc/${pid}/fd`).length > CONNECTIONS;
}

/** A process that has ended stays listed, in the state Z, until its new parent has collected it. */
function isRunning(pid: number): boolean {
  return /\) [^Z] /.test(statOf(pid));
}

function statOf(pid: number): string {
  try {
    return readFileSync(`/proc/${pid}/stat`, "utf8");
  } catch {
    return "";
  }
}
