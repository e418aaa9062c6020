/** A node in this process, started as a program does that embeds it. */

import assert from "node:assert/strict";
import { existsSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, test } from "node:test";
import { MurmurClient } from "../../src/client/client.js";
import { parseClusterFile } from "../../src/cluster-file/cluster-file.js";
import type { ClusterConfig } from "../../src/core/config/cluster.js";
import { type RunningNode, type StartOutcome, startNode } from "../../src/server/start.js";
import { freePorts } from "../../src/testing/processes.js";
import { Deadline } from "../eventually.js";
import { PATIENT, withPace } from "../patience.js";

const folder = mkdtempSync(join(tmpdir(), "murmur-start-"));
after(() => rmSync(folder, { recursive: true }));

/** A cluster of one node with the address `host`, and its data in a directory of that name. */
async function configOf(name: string, host: string, more = ""): Promise<ClusterConfig> {
  const [http, peer] = await freePorts(2);
  // It listens on IPv4, because not every machine has IPv6.
  const node = `{ id: n1, host: "${host}", bind: 127.0.0.1, http: ${http}, peer: ${peer} }`;
  const text = `cluster: test\npartitions: 1\ndurability: os\nnodes:\n  - ${node}\n${more}`;
  const config = parseClusterFile(withPace(text, PATIENT), join(folder, "cluster.yaml")) as ClusterConfig;
  return { ...config, data: join(folder, name) };
}

/** Its data is in a directory of its name below that of the cluster. */
function start(config: ClusterConfig, id: string, wallOffsetMs = 0): Promise<StartOutcome> {
  const log = { info: () => {}, warn: () => {} };
  const options = { config, id, dataDir: join(config.data, id), newCluster: false, log, wallOffsetMs };
  return new Promise((resolve) => startNode(options, resolve));
}

async function started(config: ClusterConfig, wallOffsetMs = 0): Promise<RunningNode> {
  const outcome = await start(config, "n1", wallOffsetMs);
  assert.ok(outcome.ok, JSON.stringify(outcome));
  return outcome.running;
}

const stopped = (node: RunningNode) => new Promise<void>((resolve) => node.stop(resolve));

test("the URL of a node with an IPv6 address is valid", async () => {
  const config = await configOf("ipv6", "::1");
  const node = await started(config);
  await stopped(node);
  assert.equal(node.httpUrl, `http://[::1]:${config.nodes[0]?.http}`);
});

test("a node without its tokens file says so before it opens its store", async () => {
  const security = `security: { tokensFile: ./no-tokens }\n`;
  const config = await configOf("tokens", "127.0.0.1", security);
  const outcome = await start(config, "n1");
  assert.ok(!outcome.ok);
  assert.match(
    outcome.message,
    /^security.tokensFile: there is no tokens file \S+no-tokens; copy it from another node/,
  );
  assert.ok(!existsSync(config.data));
});

test("a key that was written while the clock was ahead can be written after the clock was set back", async () => {
  const config = await configOf("clock", "127.0.0.1", "buckets: { carts: { type: siblings } }\n");
  const ahead = await started(config, 60 * 60_000);
  const db = new MurmurClient({ nodes: [ahead.httpUrl] });
  const users = db.bucket("users");
  const carts = db.bucket("carts");
  await users.put("ada", "ahead");
  for (const item of ["book", "pen"]) await carts.put("ada", item);
  await stopped(ahead);
  const node = await started(config);
  const { context } = await users.get("ada");
  await users.put("ada", "later", { context });
  const { writes } = await db.batch({ writes: [{ bucket: "users", key: "ada", value: "last", context }] });
  assert.deepEqual([writes[0]?.ok, (await users.get("ada")).value], [true, "last"]);
  const { siblings, context: seen } = await carts.get("ada");
  await carts.put("ada", "both", { context: seen });
  assert.deepEqual([siblings.length, (await carts.get("ada")).value], [2, "both"]);
  await db.close();
  await stopped(node);
});

test("a file that gives a bucket with rows another type costs only the requests for that bucket", async () => {
  const first = await started(await configOf("typed", "127.0.0.1"));
  const put = await fetch(`${first.httpUrl}/v1/buckets/users/keys/ada`, { method: "PUT", body: "lovelace" });
  assert.equal(put.status, 204);
  await stopped(first);
  const second = await started(await configOf("typed", "127.0.0.1", "buckets: { users: { type: siblings } }\n"));
  const refused = await fetch(`${second.httpUrl}/v1/buckets/users/keys/ada`);
  const other = await fetch(`${second.httpUrl}/v1/buckets/other/keys/ada`, { method: "PUT", body: "lovelace" });
  const problem = await refused.text();
  await stopped(second);
  assert.deepEqual([refused.status, other.status], [503, 204]);
  assert.match(problem, /bucket users was stored as register .* says siblings .*: set it back/);
});

test("a node that the others refuse stops completely", async () => {
  const ports = await freePorts(4);
  const nodes = ["n1", "n2"].map(
    (id, index) => `{ id: ${id}, host: 127.0.0.1, http: ${ports[2 * index]}, peer: ${ports[2 * index + 1]} }`,
  );
  const configWith = (more: string) => {
    const text = `cluster: test\npartitions: 1\nreplication: 2\ndurability: os\nnodes: [${nodes}]\n${more}`;
    return {
      ...(parseClusterFile(text, join(folder, "cluster.yaml")) as ClusterConfig),
      data: join(folder, "refused"),
    };
  };
  const first = await started(configWith("defaults: { type: map }\nlimits: { startSettleMs: 1 }\n"));
  const second = await start(configWith("defaults: { type: siblings }\nlimits: { handshakeVerdictMs: 10 }\n"), "n2");
  await stopped(first);
  assert.ok(!second.ok);
  assert.match(second.message, /refuses this node: defaults\.type is siblings here and map there;/);
  await assert.rejects(fetch(`http://127.0.0.1:${ports[2]}/health/live`));
});

test("a node that the others refuse answers no client", async () => {
  const ports = await freePorts(4);
  const nodes = ["n1", "n2"].map(
    (id, index) => `{ id: ${id}, host: 127.0.0.1, http: ${ports[2 * index]}, peer: ${ports[2 * index + 1]} }`,
  );
  // With one replica a node has all its data at once.
  const configWith = (secret: string, startSettleMs: number) => {
    const limits = `{ startSettleMs: ${startSettleMs}, handshakeVerdictMs: 1000 }`;
    writeFileSync(join(folder, secret), secret.repeat(64), { mode: 0o600 });
    const text = `cluster: test\npartitions: 2\nreplication: 1\nnodes: [${nodes}]\nlimits: ${limits}\n`;
    const config = parseClusterFile(`${text}security: { secretFile: ${secret} }`, join(folder, "cluster.yaml"));
    return { ...(config as ClusterConfig), data: join(folder, "unready") };
  };
  const first = await started(configWith("a", 200));
  let outcome: StartOutcome | undefined;
  // It waits for the answer of its peer, however busy the machine is.
  void start(configWith("b", 60_000), "n2").then((each) => {
    outcome = each;
  });
  const reasons = new Set<string>();
  for (const deadline = new Deadline(); outcome === undefined; deadline.check()) {
    const answer = await fetch(`http://127.0.0.1:${ports[2]}/health/ready`).catch(() => undefined);
    const body = (await answer?.json().catch(() => undefined)) as { waitsFor?: string } | undefined;
    if (answer !== undefined) reasons.add(`${answer.status} ${body?.waitsFor}`);
  }
  await stopped(first);
  assert.match((outcome as StartOutcome & { ok: false }).message, /n1 refuses this node: secret/);
  assert.deepEqual([...reasons], []);
});

test("a cluster file with another cluster's name cannot open this data directory", async () => {
  const config = await configOf("named", "127.0.0.1");
  await stopped(await started(config));
  const outcome = await start({ ...config, cluster: "staging" }, "n1");
  assert.match(
    outcome.ok ? "" : outcome.message,
    /the store belongs to the cluster test, not to staging: write the name test into cluster.yaml again/,
  );
  await stopped(await started(config));
});
