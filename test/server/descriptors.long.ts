/** A node that may open only few files keeps enough of them for itself. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { createInterface } from "node:readline";
import { test } from "node:test";
import { connectionsWithin } from "../../src/machine/system/file-descriptors.js";
import { murmur } from "../cli/harness.js";
import { Deadline, eventually } from "../eventually.js";
import { MAIN_FILE, ProcessCluster } from "../process-cluster.js";

const FILES = 400;
const VALUE = Buffer.alloc(100_000, "x");

test("clients get the file descriptors that the node does not need itself", () => {
  const limits = (files: string) =>
    `Max processes             96356      96356     processes\nMax open files    ${files}`;
  assert.equal(connectionsWithin(10_000, limits("1024                 524288               files")), 768);
  assert.equal(connectionsWithin(10_000, limits("300                  300                  files")), 150);
  assert.equal(connectionsWithin(100, limits("1024                 524288               files")), 100);
  assert.equal(connectionsWithin(10_000, limits("unlimited            unlimited            files")), 10_000);
  assert.equal(connectionsWithin(10_000, ""), 10_000);
});

test("a node with very many idle connections can still run a checkpoint", async (context) => {
  if (process.platform !== "linux") return context.skip("only Linux tells a process what it may open");
  const cluster = await ProcessCluster.create({
    nodes: 1,
    lines: ["limits: { walBytesMax: 1048576, headersDeadlineMs: 60000 }"],
  });
  const argv = [MAIN_FILE, "node", "n1", "--config", cluster.file, "--json"];
  const limited = `ulimit -n ${FILES}; exec "$0" "$@"`;
  const child = spawn("sh", ["-c", limited, process.execPath, ...argv], { stdio: ["ignore", "pipe", "ignore"] });
  const ended = once(child, "close");
  const idle: Socket[] = [];
  try {
    await once(createInterface({ input: child.stdout }), "line");
    const put = (index: number) => cluster.put("n1", "b", `key ${index}`, VALUE);
    assert.equal((await put(0)).status, 204);
    const { port, hostname } = new URL(cluster.url("n1"));
    let isFull = false;
    for (const deadline = new Deadline(); !isFull; deadline.check()) {
      const socket = connect(Number(port), hostname).on("close", () => (isFull = true));
      idle.push(socket.resume());
      // One after the other: a connection beyond the kernel's queue looks open to its client, but is not.
      await once(socket, "connect");
      socket.on("error", () => {});
    }
    for (let index = 1; index <= 30; index++) assert.equal((await put(index)).status, 204);
  } finally {
    for (const socket of idle) socket.destroy();
    child.kill("SIGKILL");
    await ended;
    await cluster.close();
  }
});

test("commands go on beside a node without a free connection, and its log names the cause", async (context) => {
  if (process.platform !== "linux") return context.skip("only Linux tells a process what it may open");
  const cluster = await ProcessCluster.create({ nodes: 2, lines: ["limits: { headersDeadlineMs: 60000 }"] });
  const argv = [MAIN_FILE, "node", "n1", "--config", cluster.file, "--json"];
  const child = spawn("sh", ["-c", 'ulimit -n 256; exec "$0" "$@"', process.execPath, ...argv]);
  const ended = once(child, "close");
  let log = "";
  child.stderr.on("data", (text) => (log += text));
  const idle: Socket[] = [];
  const run = (...words: string[]) => murmur([...words, "--config", cluster.file]);
  try {
    await Promise.all([cluster.start("n2"), once(createInterface({ input: child.stdout }), "line")]);
    const { port, hostname } = new URL(cluster.url("n1"));
    for (let count = 0; count < 128; count++) {
      idle.push(connect(Number(port), hostname).on("error", () => {}));
      await once(idle.at(-1) as Socket, "connect");
    }

    assert.equal((await run("put", "users", "ada", "1")).code, 0);
    assert.match((await run("status")).stdout, /^n1 is out of connections \(128 are open.*2 of 2 nodes up/s);
    const { stderr } = await murmur(["get", "users", "ada", "--node", cluster.url("n1")]);
    assert.match(stderr, /128 connections are open \(ulimit -n\), so n1 takes no more/);
    await eventually(() => /connections are refused: .* raise the limit on open files/.test(log));
    assert.match(log, /allows only 128 connections of clients, not 10000/);
  } finally {
    for (const socket of idle) socket.destroy();
    child.kill("SIGKILL");
    await ended;
    await cluster.close();
  }
});
