/** `murmur config check` warns of settings that are valid and rarely meant. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { warningsOf } from "../../src/cli/config/warnings.js";
import { parseClusterFile } from "../../src/cluster-file/cluster-file.js";

/** The warnings about a cluster of nodes in these racks; an empty rack is left out. */
function warnings(racks: readonly string[], lines = "", hosts: readonly string[] = []): string[] {
  const nodes = racks.map((rack, index) => {
    const place = rack === "" ? "" : `, rack: ${rack}`;
    return `  - { id: n${index + 1}, host: ${hosts[index] ?? "127.0.0.1"}, bind: 127.0.0.1, http: ${100 + index}, peer: ${200 + index}${place} }\n`;
  });
  const config = parseClusterFile(`cluster: demo\n${lines}\nnodes:\n${nodes.join("")}`, "cluster.yaml");
  assert.ok(!Array.isArray(config), JSON.stringify(config));
  return warningsOf(config).map(({ keys, sentence }) => `${keys.join(", ")}: ${sentence}`);
}

test("usual clusters have no warnings", () => {
  for (const racks of [[""], ["", "", ""], ["a", "b", "c"]]) assert.deepEqual(warnings(racks), []);
  assert.deepEqual(warnings(["", "", ""], "consistency: { read: ONE, write: ALL }"), []);
  assert.deepEqual(warnings(["a", "a"], "replication: 1"), [], "there is nothing that racks could protect");
});

test("reads that may miss the latest write are told, each pair of levels once", () => {
  const three = ["", "", ""];
  const [all, ...others] = warnings(three, "consistency: { read: ONE, write: one }\nbuckets: { users: {} }");
  assert.match(all ?? "", /^defaults, buckets\.users: reads at ONE and writes at ONE of 3 replicas: a read may miss/);
  assert.deepEqual(others, []);
  const one = warnings(three, "buckets: { logs: { consistency: { write: ANY } }, users: {} }");
  assert.match(one.join("\n"), /^buckets\.logs: reads at QUORUM and writes at ANY of 3 replicas: [^\n]+$/);
});

test("counters, sets and maps that the ttl of the defaults does not reach are named", () => {
  const buckets = "buckets: { a: { type: counter }, b: { type: row, cells: map }, c: { type: set, ttl: 1h } }";
  assert.deepEqual(warnings([""], buckets), []);
  const told = warnings([""], `defaults: { ttl: 1s }\n${buckets}`);
  assert.match(told.join("\n"), /^buckets\.a, buckets\.b: the ttl of the defaults [^\n]+ do not expire[^\n]+$/);
});

test("racks that all nodes share are told, and a QUORUM that one node can stop", () => {
  assert.match(warnings(["a", "a", "b"]).join("\n"), /^nodes: 3 replicas have only 2 racks \(dc1\/a, dc1\/b\)[^\n]+$/);
  assert.match(warnings(["a", "a", "a"]).join("\n"), /^nodes: n1, n2, n3 are all in the rack dc1\/a, [^\n]+$/);
  assert.match(warnings(["", ""]).join("\n"), /^defaults: QUORUM of 2 replicas is both of them, [^\n]+$/);
});

test("nodes that share a host are told, unless they share a rack too", () => {
  const hosts = ["a", "a", "b", "c"].map((name) => `${name}.example`);
  const about = (racks: string[], lines = "") => warnings(racks, lines, hosts);
  assert.match(about(["", "", "", ""]).join("\n"), /^nodes: n1, n2 share the host a\.example but not a rack[^\n]+$/);
  assert.deepEqual(about(["a", "a", "b", "c"]), []);
  assert.deepEqual(about(["", "", "", ""], "replication: 1"), []);
});

test("local levels are counted by datacenter", () => {
  const places = ["east", "west"].flatMap((name) => ["a", "b", "c"].map((rack) => `${rack}, datacenter: ${name}`));
  const both = "{ east: 3, west: 3 }";
  const none = /^$/;
  const stale = /^.* with 3 of 6 replicas in a datacenter: a read may miss .*$/;
  for (const [replication, read, write, expected] of [
    [both, "LOCAL_QUORUM", "LOCAL_QUORUM", none],
    [both, "LOCAL_QUORUM", "EACH_QUORUM", none],
    [both, "LOCAL_ONE", "ALL", none],
    [both, "QUORUM", "EACH_QUORUM", none],
    [both, "LOCAL_QUORUM", "QUORUM", stale],
    [both, "QUORUM", "LOCAL_QUORUM", stale],
    [both, "LOCAL_ONE", "LOCAL_QUORUM", stale],
    ["{ east: 1, west: 1 }", "LOCAL_ONE", "LOCAL_ONE", none],
    ["6", "LOCAL_QUORUM", "LOCAL_QUORUM", none],
    ["3", "QUORUM", "QUORUM", none],
    ["3", "LOCAL_QUORUM", "LOCAL_QUORUM", /^.* or none; use `replication: { east: 3, west: 3 }`$/],
    ["{ east: 3 }", "LOCAL_QUORUM", "LOCAL_QUORUM", /^.* none in west, .* `replication: { east: 3, west: 3 }`$/],
  ] as const) {
    const lines = `replication: ${replication}\nconsistency: { read: ${read}, write: ${write} }`;
    assert.match(warnings(places, lines).join("\n"), expected, lines);
  }
  assert.deepEqual(warnings(["", "", "", ""], "consistency: { read: LOCAL_QUORUM }"), []);
});
