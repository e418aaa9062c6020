/** The same random commands go to redis-server and to the nodes of a cluster in turn. MURMUR_REDIS_COMMANDS says how many. */
import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { type TestContext, test } from "node:test";
import { freePorts } from "../../../src/testing/processes.js";
import { PATIENCE_MS } from "../../patience.js";
import { startCluster } from "../../patient-cluster.js";
import { SEED } from "../../seed.js";
import { folderFor, RawClient, type Shown } from "./harness.js";
import { ordered, randomCommands } from "./random-commands.js";

const COMMANDS = Number(process.env.MURMUR_REDIS_COMMANDS ?? 3000);
/** Several streams at once hide the time of round trips. */
const STREAMS = Number(process.env.MURMUR_REDIS_STREAMS ?? 10);

const skip = spawnSync("redis-server", ["--version"]).status === 0 ? false : "redis-server is not installed";
if (skip) assert.ok(process.env.MURMUR_REQUIRE_ALL !== "1", skip);

async function startRedis(context: TestContext): Promise<number> {
  const [port] = (await freePorts(1)) as [number];
  const server = spawn("redis-server", [
    "--bind",
    "127.0.0.1",
    "--port",
    `${port}`,
    "--save",
    "",
    "--dir",
    folderFor(context),
  ]);
  context.after(() => server.kill("SIGKILL") && once(server, "exit"));
  for await (const line of createInterface(server.stdout)) if (line.includes("Ready to accept")) return port;
  throw new Error("redis-server has not started");
}

/** One command after the other, on keys of this stream. Every other stream speaks RESP3. */
async function compare(stream: number, redisPort: number, ports: readonly number[]): Promise<void> {
  const redis = await RawClient.to(redisPort);
  const nodes = await Promise.all(ports.map((port) => RawClient.to(port)));
  // Each connection greets at once, because a node closes one that stays silent.
  await Promise.all([redis, ...nodes].map((client) => client.ask(`HELLO ${2 + (stream % 2)}`)));
  const recent: string[] = [];
  let sent = 0;
  for (const commands of randomCommands(SEED + stream, `/${stream}`)) {
    const answersOf = async (client: RawClient) => {
      const replies = await client.pipeline(commands);
      const last = replies.at(-1) as Shown;
      if (commands.length === 1) return ordered(commands[0] as string[], last);
      return Array.isArray(last)
        ? last.map((reply, index) => ordered(commands[index + 1] as string[], reply))
        : replies;
    };
    const [expected, found] = await Promise.all([redis, nodes[sent % nodes.length] as RawClient].map(answersOf));
    recent.push(`${JSON.stringify(commands)} ${JSON.stringify(expected)}`);
    if (recent.length > 20) recent.shift();
    assert.deepEqual(found, expected, `${recent.join("\n")}\nbut command ${sent} gave ${JSON.stringify(found)}`);
    sent += commands.length;
    if (sent >= COMMANDS / STREAMS) break;
  }
}

test("a cluster answers as redis-server does", { skip }, async (context) => {
  const redisPort = await startRedis(context);
  const cluster = await startCluster({
    limits: { scriptMsMax: PATIENCE_MS },
    buckets: { exact: { writes: "agreed" } },
    redis: { rules: [{ keys: "x:*", bucket: "exact" }] },
  });
  context.after(() => cluster.stop());
  const ports = cluster.urls.map((url) => Number(new URL(url).port));
  await Promise.all(Array.from({ length: STREAMS }, (_, stream) => compare(stream, redisPort, ports)));
});
