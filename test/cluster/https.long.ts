/**
 * A running cluster is secured as docs/security.md says, while clients go on and a node crashes; then the command works
 * over https alone.
 */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { MurmurClient } from "../../src/client/client.js";
import { DETECTS_FAILURES } from "../patience.js";
import { eachOf, ProcessCluster, TYPED_BUCKETS } from "../process-cluster.js";

/** The lines that the page adds to cluster.yaml. Without the last three, the cluster takes nothing unsecured. */
function documentedLines(): string[] {
  const page = readFileSync(new URL("../../../docs/security.md", import.meta.url), "utf8");
  const [, block = ""] = /^## Secure a running cluster$.*?```yaml\n(.*?)\n *```/ms.exec(page) ?? [];
  return block.replace(/^ {3}/gm, "").split("\n");
}

/** The client writes these again and again. */
const KEYS = 500;

/** Writes until it is stopped. Returns the last value of each key; all writes were acknowledged. */
async function write(db: MurmurClient, prefix: string, stop: AbortSignal): Promise<Map<string, string>> {
  const values = new Map<string, string>();
  for (let count = 0; !stop.aborted; count++) {
    const key = `${prefix}-${count % KEYS}`;
    await db.bucket("users").put(key, `${count}`, { timeoutMs: 10_000 });
    values.set(key, `${count}`);
  }
  return values;
}

async function run(cluster: ProcessCluster, ...argv: string[]): Promise<string> {
  const { code, out, err } = await cluster.command(argv);
  assert.equal(code, 0, `${argv.join(" ")}: ${out}${err}`);
  return out;
}

/** Restarts one node after the other, while this client writes. Returns what it has written. */
async function restartAll(
  cluster: ProcessCluster,
  prefix: string,
  options: ConstructorParameters<typeof MurmurClient>[0],
): Promise<Map<string, string>> {
  const db = new MurmurClient(options);
  const stop = new AbortController();
  const writing = write(db, prefix, stop.signal);
  const restart = async () => {
    for (const id of cluster.ids) {
      await run(cluster, "ok-to-stop", id);
      await cluster.kill(id, id === "n2" ? "SIGKILL" : "SIGTERM");
      await cluster.start(id);
      await cluster.allSeeAll();
    }
  };
  await Promise.race([writing, restart()]);
  stop.abort();
  const values = await writing;
  assert.ok(values.size > 10);
  await db.close();
  return values;
}

async function eachNodeHas(cluster: ProcessCluster, values: ReadonlyMap<string, string>): Promise<void> {
  for (const id of cluster.ids) {
    await eachOf([...values], 16, async ([key, value]) => {
      assert.equal(String((await cluster.get(id, "users", key)).body), value, `${key} at ${id}`);
    });
  }
}

test("a cluster is secured without downtime, and then serves https alone", async () => {
  const cluster = await ProcessCluster.create({ nodes: 3, lines: TYPED_BUCKETS, pace: DETECTS_FAILURES });
  try {
    await cluster.startAll();
    const plain = cluster.ids.map((id) => cluster.url(id));
    const urls = plain.map((url) => url.replace("http:", "https:"));
    const lines = documentedLines();
    const token = (
      await run(cluster, "token", "create", "admin", "--role", "admin", "--file", join(cluster.folder, "tokens"))
    ).trim();
    cluster.writeFile(cluster.file, { lines: [...TYPED_BUCKETS, ...lines] });
    await run(cluster, "certs");
    const before = await restartAll(cluster, "plain", { nodes: plain });
    const ca = readFileSync(join(cluster.folder, "tls", "ca.crt"));
    cluster.useTls(ca, token);
    cluster.writeFile(cluster.file, { lines: [...TYPED_BUCKETS, ...lines.slice(0, -3)] });
    const after = await restartAll(cluster, "secure", { nodes: urls, ca, token });
    await eachNodeHas(cluster, new Map([...before, ...after]));

    const refused = new MurmurClient({ nodes: plain });
    await assert.rejects(refused.bucket("users").get("key-1"), /this node speaks https/);
    await refused.close();
    const status = await cluster.command(["status", "--json"]);
    const { nodes } = JSON.parse(status.out) as { nodes: { state: string; url: string }[] };
    assert.deepEqual(
      nodes.map(({ state, url }) => [state, url]),
      urls.map((url) => ["up", url]),
    );
    const records = '{"id":"ada","n":1}\n{"id":"eve","n":2}\n';
    const imported = await cluster.command(["import", "-", "--bucket", "people", "--key", "id"], records);
    assert.equal(imported.code, 0, imported.err);
    const exported = await cluster.command(["export", "people"]);
    assert.equal(exported.out.trim().split("\n").length, 2, exported.err);
    const health = await cluster.command(["health"]);
    assert.equal(health.code, 0, health.err);
    const bench = await cluster.command([
      "bench",
      "--rate",
      "50",
      "--seconds",
      "1",
      "--warm-up",
      "0",
      "--keys",
      "10",
      "--bucket",
      "load",
    ]);
    assert.equal(bench.code, 0, bench.err);
  } finally {
    await cluster.close();
  }
});
