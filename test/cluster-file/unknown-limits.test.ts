/** A name that is no limit is refused, without advice that would change another limit or lose this one. */
import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, test } from "node:test";
import { mistakeLine, parseClusterFile } from "../../src/cluster-file/cluster-file.js";
import type { ClusterConfig } from "../../src/core/config/cluster.js";
import { LIMITS } from "../../src/core/config/limits.js";
import { type StartOptions, type StartOutcome, startNode } from "../../src/server/start.js";
import { writeClusterFile } from "../../src/testing/options.js";

const folder = mkdtempSync(join(tmpdir(), "murmur-limits-"));
after(() => rmSync(folder, { recursive: true }));

const ONE_NODE = "cluster: demo\nnodes: [{ id: n1, host: 127.0.0.1, http: 8101, peer: 9101 }]\n";
const SILENT = { debug() {}, info() {}, warn() {}, error() {} };

function configOf(limits: string): ClusterConfig {
  const config = parseClusterFile(`${ONE_NODE}limits: { ${limits} }`, "cluster.yaml");
  assert.ok(!Array.isArray(config), JSON.stringify(config));
  return config;
}

function mistakesOf(limits: string): string[] {
  const mistakes = parseClusterFile(`${ONE_NODE}limits: { ${limits} }`, "cluster.yaml");
  assert.ok(Array.isArray(mistakes));
  return mistakes.map(mistakeLine);
}

function start(config: StartOptions["config"]): Promise<StartOutcome> {
  const nodes = config.nodes.map((node) => ({ ...node, http: 0, peer: 0 }));
  const options = {
    config: { ...config, nodes },
    id: "n1",
    dataDir: join(folder, "n1"),
    newCluster: true,
    log: SILENT,
  };
  return new Promise((resolve) => startNode(options, resolve));
}

const changelog = readFileSync(new URL("../../../CHANGELOG.md", import.meta.url), "utf8");
const table = changelog.split("### Renamed limits")[1]?.split("\n#")[0] ?? "";
const RENAMED = [...table.matchAll(/^\| `(\w+)` \| `(\w+)` \|$/gm)].map(([, old, present]) => ({ old, present }));

test("the changelog's table leads from each old name to a limit", () => {
  assert.equal(RENAMED.length, 19);
  for (const { old = "", present = "" } of RENAMED) assert.ok(present in LIMITS && !(old in LIMITS), old);
});

test("an old name in the cluster file is refused with the way to that table, and with no other advice", () => {
  for (const { old } of RENAMED) {
    const mistakes = mistakesOf(`${old}: 1000`);
    assert.equal(mistakes.length, 1);
    assert.match(mistakes.join(), new RegExp(`^cluster.yaml:3:\\d+: .*"${old}".*"Renamed limits" in CHANGELOG.md`));
    assert.doesNotMatch(mistakes.join(), /did you mean|remove/);
  }
});

test("a test cluster and an embedded node refuse an old name too", async () => {
  const limits = { keyBytesMax: 100, reapRowsMax: 5 };
  assert.throws(() => writeClusterFile(folder, [{ id: "n1" }], [8101, 9101], { limits }), /Renamed limits/);

  const config = configOf("");
  const outcome = await start({ ...config, limits: { ...config.limits, ...limits } });
  assert.ok(!outcome.ok);
  assert.match(outcome.message, /"reapRowsMax".*Renamed limits/);
});
