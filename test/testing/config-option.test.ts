/** `startCluster({ config })`: what a test cluster takes from the cluster file of an application. */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { pathToFileURL } from "node:url";
import { loadClusterFile } from "../../src/cluster-file/cluster-file.js";
import { startCluster } from "../../src/testing/start-cluster.js";
import { TestCluster } from "../../src/testing/test-cluster.js";
import { temporaryFolder } from "../cli/harness.js";

const FILE = `cluster: shop
replication: { east: 1, west: 1 }
consistency: { read: ONE }
security: { secretFile: elsewhere }
nodes:
  - { id: a, host: 127.0.0.1, http: 1, peer: 2, datacenter: east }
  - { id: b, host: 127.0.0.1, http: 3, peer: 4, datacenter: west }
buckets:
  carts: { type: siblings, merge: merge.mjs, replication: { east: 1, west: 1 } }
  007: { ttl: 1h }
  plain:
  visits: { type: counter }
dynamodb: { standIn: true }
`;

function written(text: string): string {
  const folder = temporaryFolder();
  writeFileSync(join(folder, "merge.mjs"), "export default (values) => values[0];\n");
  writeFileSync(join(folder, "cluster.yaml"), text);
  return join(folder, "cluster.yaml");
}

test("a cluster gets the buckets of a file, but not its machines, and options take precedence", async (context) => {
  const path = written(FILE);
  const options = { config: pathToFileURL(path), nodes: 1, buckets: { visits: { type: "set" } } };
  const cluster = await TestCluster.create(options);
  context.after(() => cluster.stop());
  const config = loadClusterFile(cluster.file);
  assert.ok(!Array.isArray(config));
  assert.equal(config.buckets.get("carts")?.mergeFile, join(path, "../merge.mjs"));
  assert.equal(config.buckets.get("carts")?.replication, 1);
  assert.equal(config.buckets.get("007")?.ttlMs, 3_600_000);
  assert.equal(config.buckets.get("plain")?.consistency.read, "ONE");
  assert.equal(config.buckets.get("visits")?.type, "set");
  assert.equal(config.isStandIn, true);
  assert.equal(config.security.secretFile, undefined);
});

test("a mistake in the file is named with its line", async () => {
  const config = written(FILE.replace("counter", "countr"));
  await assert.rejects(startCluster({ config }), /cluster\.yaml:12:\d+: buckets\.visits\.type/);
  await assert.rejects(startCluster({ config: `${config}.gone` }), /expected a readable file/);
  await assert.rejects(startCluster({ config: {} as string }), /config: expected the path/);
});
