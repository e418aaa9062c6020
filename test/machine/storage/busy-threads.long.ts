/** A node inside an application that takes all threads of the pool. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { closeSync, openSync, rmSync } from "node:fs";
import { open } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import { parseClusterFile } from "../../../src/cluster-file/cluster-file.js";
import { type StartOutcome, startNode } from "../../../src/server/start.js";
import { freePorts } from "../../../src/testing/processes.js";
import { eventually } from "../../eventually.js";
import { statusAt } from "../../failing-disks.js";
import { PATIENT, withPace } from "../../patience.js";
import { makeTemporaryDirectory } from "./storage-real.js";

const THREADS = Number(process.env.UV_THREADPOOL_SIZE ?? 4);

test("an embedded node names the busy pool, and not its disk", {
  skip: process.platform === "win32",
}, async (context) => {
  const folder = makeTemporaryDirectory();
  const [http, peer] = await freePorts(2);
  const text = `cluster: one\npartitions: 4\nnodes: [{ id: n1, host: 127.0.0.1, http: ${http}, peer: ${peer} }]\n`;
  const config = parseClusterFile(withPace(text, PATIENT), join(folder, "cluster.yaml"));
  assert.ok(!Array.isArray(config));
  const lines: string[] = [];
  const log = { info() {}, warn: (sentence: string) => void lines.push(sentence) };
  const options = { config, id: "n1", dataDir: join(folder, "n1"), newCluster: true, log };
  const outcome = await new Promise<StartOutcome>((resolve) => startNode(options, resolve));
  assert.ok(outcome.ok);
  const { running } = outcome;
  context.after(async () => {
    await new Promise<void>((resolve) => running.stop(resolve));
    rmSync(folder, { recursive: true });
  });
  await new Promise<void>((resolve) => running.onReady(resolve));
  const put = () => fetch(`${running.httpUrl}/v1/buckets/users/keys/ada`, { method: "PUT", body: "x" });

  // Opening a named pipe for reading holds a thread until the pipe has a writer.
  const pipe = join(folder, "pipe");
  execFileSync("mkfifo", [pipe]);
  const readers = Array.from({ length: THREADS }, () => open(pipe, "r"));
  const waiting = put();
  try {
    await eventually(() => lines.some((line) => /UV_THREADPOOL_SIZE|^the disk (is slow|hangs)/.test(line)));
    assert.equal((await statusAt(running.httpUrl)).slowDisk, undefined);
  } finally {
    const writer = openSync(pipe, "r+");
    for (const reader of readers) await (await reader).close();
    closeSync(writer);
  }
  await waiting;
  assert.equal((await put()).status, 204);
});
