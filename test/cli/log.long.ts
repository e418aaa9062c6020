/** The log of a real node: its story, as JSON, whatever reads it. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { createInterface } from "node:readline";
import { test } from "node:test";
import { Deadline } from "../eventually.js";
import { MAIN_FILE, ProcessCluster } from "../process-cluster.js";

test("each line is JSON with no field twice, from the first one with the version to the reason of a failure", async () => {
  const cluster = await ProcessCluster.create({ nodes: 1 });
  const run = async (id: string, stopAt: string) => {
    const node = spawn(process.execPath, [MAIN_FILE, "node", id, "--config", cluster.file], {
      stdio: ["ignore", "ignore", "pipe"],
    });
    const lines: string[] = [];
    for await (const line of createInterface({ input: node.stderr })) {
      lines.push(line);
      if (line.includes(stopAt)) node.kill();
    }
    for (const line of lines) {
      const names = [...line.matchAll(/"(\w+)":/g)].map(([, name]) => name);
      assert.equal(new Set(names).size, names.length, line);
    }
    return lines.map((line) => JSON.parse(line).msg as string);
  };
  try {
    const first = await run("n1", "ready at");
    assert.match(first[0] as string, /^MurmurDB \d+\.\d+\.\d+ starts node n1 of the cluster test$/);
    assert.equal(first[1], "the data directory is new");
    assert.equal(first.at(-1), "stopped");
    assert.equal((await run("n1", "ready at"))[1], "the last run was stopped in order");
    await cluster.start("n1");
    assert.match((await run("n1", "ready at")).at(-1) as string, /^n1 cannot start: /);
  } finally {
    await cluster.close();
  }
});

test("the log level is set while the node runs: requests are logged as long as it is debug", async () => {
  const cluster = await ProcessCluster.create({ nodes: 1 });
  const node = spawn(process.execPath, [MAIN_FILE, "node", "n1", "--config", cluster.file], {
    stdio: ["ignore", "ignore", "pipe"],
  });
  try {
    const lines = createInterface({ input: node.stderr })[Symbol.asyncIterator]();
    const next = async (isIt: (line: Record<string, unknown>) => boolean) => {
      for (const deadline = new Deadline(); ; deadline.check()) {
        const { value = "" } = await lines.next();
        const line = JSON.parse(value);
        if (isIt(line)) return line;
      }
    };
    const set = async (level: string) => (await cluster.command(["log-level", level])).out;
    await next(({ msg }) => String(msg).startsWith("ready at"));
    await cluster.put("n1", "users", "before", "kept");
    assert.equal(await set("debug"), "n1  debug\n");
    await cluster.put("n1", "users", "during", "kept");
    const logged = await next(({ method }) => method === "PUT");
    assert.deepEqual([logged.msg, logged.path, logged.status], ["request", KEY_DURING, 204]);
    assert.deepEqual([logged.level, logged.severity], [20, "debug"]);
    assert.equal(logged.timestamp, new Date(logged.time).toISOString());
    assert.equal(await set("info"), "n1  info\n");
    await cluster.put("n1", "users", "after", "kept");
    node.kill();
    await next(({ msg, method }) => {
      assert.notEqual(method, "PUT");
      return msg === "stopped";
    });
  } finally {
    node.kill();
    await cluster.close();
  }
});

const KEY_DURING = `/v1/buckets/users/keys64/${Buffer.from("during").toString("base64url")}`;

test("a node goes on serving while nothing reads its log, and says later what was dropped", async () => {
  const node = spawn(process.execPath, ["--input-type=module", "-e", FLOOD], { stdio: ["ignore", "pipe", "pipe"] });
  try {
    const [wrote] = (await node.stdout.take(1).toArray()) as Buffer[];
    assert.equal(String(wrote), "wrote all\n");
    const text = Buffer.concat((await node.stderr.toArray()) as Buffer[]).toString();
    assert.match(text, /"lines":\d+,"msg":"lines of this log were dropped, because nothing read it"/);
  } finally {
    node.kill();
  }
});

const LOG = new URL("../../src/machine/system/log.js", import.meta.url).href;
/** Writes 3 MiB of lines that nobody reads yet, then says so, and writes one more when they were read. */
const FLOOD = `
  const { openLog } = await import(${JSON.stringify(LOG)});
  const log = openLog("n1", "json");
  for (let line = 0; line < 3000; line++) log.info("x".repeat(1000));
  process.stdout.write("wrote all\\n");
  const timer = setInterval(() => {
    if (process.stderr.writableLength > 0) return;
    clearInterval(timer);
    log.info("the last line");
  }, 10);
`;
