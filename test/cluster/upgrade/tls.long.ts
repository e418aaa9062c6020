/** A rolling upgrade of a cluster that requires TLS, for its peers and its clients. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { MAIN_FILE, ProcessCluster } from "../../process-cluster.js";
import { packageOf, RELEASES, type Release, reasonToSkip } from "./releases.js";

const release = RELEASES.at(-1) as Release;
const skip = reasonToSkip(release) ?? false;

const SECURITY = [
  "security:",
  "  tokensFile: ./tokens",
  '  tls: { ca: ./tls/ca.crt, cert: "./tls/{id}.crt", key: "./tls/{id}.key" }',
  "  plainPeers: false",
];

test("nodes of both releases connect over TLS", { skip }, async (context) => {
  const cluster = await ProcessCluster.create({ nodes: 2, partitions: 4 });
  context.after(() => cluster.close());
  const run = async (...words: string[]) => {
    const { code, out, err } = await cluster.command(words);
    assert.equal(code, 0, err);
    return out.trim();
  };
  const token = await run("token", "create", "admin", "--role", "admin", "--file", join(cluster.folder, "tokens"));
  cluster.writeFile(cluster.file, { partitions: 4, lines: SECURITY });
  await run("certs");
  cluster.useTls(readFileSync(join(cluster.folder, "tls", "ca.crt")), token);
  const launchWith = (processFile: string, id: string) => {
    cluster.node(id).launch = { ...cluster.node(id).launch, processFile };
  };
  for (const id of cluster.ids) launchWith(join(packageOf(release), "dist/src/cli/main.js"), id);
  await cluster.startAll();

  for (const upgraded of cluster.ids) {
    assert.equal(await cluster.kill(upgraded, "SIGTERM"), 0);
    launchWith(MAIN_FILE, upgraded);
    await cluster.startAll();
    for (const id of cluster.ids)
      assert.equal((await cluster.put(id, "users", id, upgraded, "?consistency=ALL")).status, 204);
    for (const id of cluster.ids) assert.equal(await run("get", "users", id, "--consistency", "ALL"), upgraded);
  }
});
