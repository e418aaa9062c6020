/** A limit with a plain alias can be given under either name, and only its released name reaches a node. */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, test } from "node:test";
import type { ClusterConfig } from "../../../src/core/config/cluster.js";
import { LIMIT_ALIASES } from "../../../src/core/config/limit-aliases.js";
import { DEFAULT_LIMITS, LIMITS } from "../../../src/core/config/limits.js";
import { sharedSettingsOf } from "../../../src/core/membership/shared-settings.js";
import { mistakeLine, parseClusterFile } from "../../../src/server/cluster-file/cluster-file.js";
import { type StartOptions, type StartOutcome, startNode } from "../../../src/server/start.js";
import { writeClusterFile } from "../../../src/testing/options.js";

const folder = mkdtempSync(join(tmpdir(), "murmur-aliases-"));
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

test("no alias is the name of a limit, no limit has two, and each limit with a private word has one", () => {
  const released: string[] = Object.values(LIMIT_ALIASES);
  assert.deepEqual(
    Object.keys(LIMIT_ALIASES).filter((alias) => alias in LIMITS),
    [],
  );
  assert.equal(new Set(released).size, released.length);
  const isPrivate = (name: string) => /^(carrier|gather|heal|mend|mint|overwrite|reap|salvage|upkeep)[A-Z]/.test(name);
  assert.deepEqual(
    Object.keys(LIMITS).filter((name) => isPrivate(name) && !released.includes(name)),
    [],
  );
});

test("a cluster file sets a limit by its alias, by its released name, or by both with one value", () => {
  for (const [alias, released] of Object.entries(LIMIT_ALIASES)) {
    const value = DEFAULT_LIMITS[released] + 1;
    for (const names of [[alias], [released], [alias, released]]) {
      const { limits } = configOf(names.map((name) => `${name}: ${value}`).join(", "));
      assert.deepEqual(limits, { ...DEFAULT_LIMITS, [released]: value }, names.join());
    }
  }
});

test("peers hear only the released name", () => {
  const { node } = sharedSettingsOf(configOf("writeAgeMsMax: 20000000"));
  assert.equal(node.get("limits.carrierAgeMaxMs"), "20000000");
  assert.equal(node.has("limits.writeAgeMsMax"), false);
});

test("both names with different values are a mistake, even if one value is the default", () => {
  assert.deepEqual(mistakesOf("upkeepLagMs: 10, backgroundLagMs: 20"), [
    "cluster.yaml:3:45: limits.backgroundLagMs: expected one value, found 20 here and 10 for upkeepLagMs, which is an " +
      "older name of the same limit; keep only one of them",
  ]);
});

test("an alias has the range and the rules of its limit, and a mistake names it as the file does", () => {
  assert.match(mistakesOf("backgroundBusyPercent: 101").join(), /backgroundBusyPercent: expected .* from 1 to 100,/);
  for (const name of ["writeAgeMsMax", "carrierAgeMaxMs"]) {
    const atItself = new RegExp(`^cluster.yaml:3:\\d+: limits.${name}: expected at least 10800000, hintAgeMsMax,`);
    assert.match(mistakesOf(`${name}: 60000`).join(), atItself);
  }
  assert.equal(configOf("writeAgeMsMax: 20000000, hintAgeMsMax: 20000000").limits.hintAgeMsMax, 20_000_000);
  assert.match(mistakesOf("backgroundLagMS: 5").join(), /did you mean backgroundLagMs\?/);
});

test("the options of a test cluster take an alias, and reject two values", () => {
  const write = (limits: { lostUpdatesMax?: number; overwriteItemsMax?: number }) =>
    writeClusterFile(folder, [{ id: "n1" }], [8101, 9101], { limits }).config;
  assert.equal(write({ lostUpdatesMax: 5 }).limits.overwriteItemsMax, 5);
  assert.throws(() => write({ lostUpdatesMax: 5, overwriteItemsMax: 6 }), /limits.lostUpdatesMax: expected one value/);
});

test("an embedded node takes an alias, and reports the released name", async () => {
  const config = configOf("");
  const outcome = await start({ ...config, limits: { ...config.limits, lostUpdatesMax: 5 } });
  assert.ok(outcome.ok, JSON.stringify(outcome));
  try {
    const settings = await (await fetch(`${outcome.running.httpUrl}/v1/settings`)).text();
    assert.match(settings, /"limits.overwriteItemsMax": ?"5"/);
    assert.doesNotMatch(settings, /lostUpdatesMax/);
  } finally {
    await new Promise<void>((resolve) => outcome.running.stop(resolve));
  }
});

test("an embedded node does not start if an alias contradicts a limit that its configuration has changed", async () => {
  const config = configOf("overwriteItemsMax: 6");
  const outcome = await start({ ...config, limits: { ...config.limits, lostUpdatesMax: 5 } });
  assert.ok(!outcome.ok);
  assert.match(outcome.message, /^limits.lostUpdatesMax: expected one value, found 5 here and 6 for overwriteItemsMax/);
});
