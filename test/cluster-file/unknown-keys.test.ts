/** A cluster file with the habits of Cassandra and Riak is refused with our names, at every level. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { parseClusterFile } from "../../src/cluster-file/cluster-file.js";
import { SEE_COMPARISON } from "../../src/util/foreign-settings.js";

function sentenceOf(line: string, ofNode = ""): string {
  const text = `cluster: c\nnodes: [{ id: n1, host: 127.0.0.1, http: 1, peer: 2, ${ofNode} }]\n${line}`;
  const mistakes = parseClusterFile(text, "cluster.yaml");
  assert.ok(Array.isArray(mistakes), line);
  return mistakes[0]?.sentence ?? "";
}

function remedyOf(line: string, ofNode = ""): string {
  return sentenceOf(line, ofNode)
    .replace(/^.*?; /, "")
    .replace(new RegExp(`[.;]? ${SEE_COMPARISON}$`), "");
}

function assertRemedies(cases: readonly (readonly [line: string, remedy: string])[]): void {
  for (const [line, remedy] of cases) assert.equal(remedyOf(line), remedy, line);
}

test("another store's name for a setting points to ours, and to its place", () => {
  assertRemedies([
    ["replication_factor: 1", "did you mean replication?"],
    ["N: 1", "did you mean replication?"],
    ["r: default", "did you mean read under consistency?"],
    ["cluster_name: c", "did you mean cluster?"],
    ["speculative_retry: 99p", "did you mean hedge?"],
    ["vnodes: 8", "did you mean partitions? It counts those of the whole ring, not of one node"],
    ["buckets.default.allow_mult: true", "did you mean type in a bucket under buckets?"],
    ["listen_address: a", "did you mean host in each entry of nodes?"],
    ["max_hint_window: 3h", "did you mean hintAgeMsMax under limits?"],
    ["consistency: { w: 1 }", "did you mean write?"],
    ["consistency: { n: 1 }", "did you mean replication at the top of the file, or in a bucket under buckets?"],
    ["defaults: { n_val: 1 }", "did you mean replication?"],
    ["buckets: { b: { dw: 1 } }", "did you mean write under consistency?"],
    ["buckets: { b: { write: agreed } }", "did you mean write under consistency, or writes?"],
    ["buckets: { b: { consistent: true } }", "did you mean writes?"],
    ["buckets: { b: { default_time_to_live: 60 } }", "did you mean ttl?"],
    ["buckets: { b: { props: { n_val: 1 } } }", "write its settings directly in the bucket"],
    ["security: { authenticator: a }", "did you mean tokensFile?"],
    [
      "gc_grace_seconds: 1",
      "there is no such setting, because a tombstone is removed when all replicas have it; remove it",
    ],
  ]);
  assert.match(remedyOf("", "port: 9042"), /did you mean http\? The port for other nodes is peer$/);
  assert.match(remedyOf("", "name: a"), /did you mean id\?$/);
  assert.match(remedyOf("", "dc: east"), /did you mean datacenter\?$/);
  assert.match(remedyOf("", "num_tokens: 16"), /did you mean partitions at the top of the file\?/);
});

test("the advice for another store's setting names our key and the comparison, and no value", () => {
  for (const [key, values, ours] of [
    ["pw", [3, 0, "all"], "write under consistency"],
    ["rw", [1], "write under consistency"],
    ["pr", [3], "read under consistency"],
    ["write_consistency", ["EACH_QUORUM"], "write under consistency"],
    ["consistency_level", ["ALL"], "consistency"],
    ["default_time_to_live", [31_536_000, 0], "ttl"],
    ["allow_mult", [true, false], "type"],
    ["last_write_wins", [true, false], "type"],
    ["consistent", [true, false], "writes"],
  ] as const) {
    const advice = `expected a known key, found "${key}"; did you mean ${ours}? ${SEE_COMPARISON}`;
    for (const value of values) assert.equal(sentenceOf(`buckets: { b: { ${key}: ${value} } }`), advice);
  }
});

test("a merge key is to be written out, because its removal would lose settings", () => {
  for (const line of [
    "buckets: { a: &common { ttl: 1h }, b: { <<: *common, feed: true } }",
    "limits: { <<: { valueBytesMax: 1000 } }",
    "buckets: { <<: { a: { ttl: 1h } } }",
    "<<: { partitions: 8 }",
  ]) {
    assert.match(sentenceOf(line), /merge keys are not supported: write out the settings/, line);
  }
});

test("a key of another section is told its place, and only an unknown one is to be removed", () => {
  assertRemedies([
    ["rack: r1", "it belongs in each entry of nodes"],
    ["valueBytesMax: 1", "it belongs under limits"],
    ["buckets: { b: { partitions: 8 } }", "it belongs at the top of the file"],
    ["consistency: { writes: ONE }", "did you mean write?"],
    ["constructor: 1", "remove it"],
  ]);
});

test("another store's form of a value points to ours", () => {
  assertRemedies([
    ["replication: { class: SimpleStrategy, replication_factor: 1 }", "it needs no class"],
    ["replication: { class: NetworkTopologyStrategy, dc1: 1 }", "it needs no class"],
    ["replication: { replication_factor: 1 }", "write the number directly after replication"],
    ["replication: { dc1: 1, r: 1 }", "did you mean read under consistency, beside replication?"],
    ["hedge: false", "write hedge: { after: never }"],
    ["hedge: MIN(99p,50ms)", 'write hedge: { after: "min(p99,50ms)" }'],
    ["hedge: { after: 99PERCENTILE }", "did you mean p99?"],
    ["consistency: { read: SERIAL }", "a bucket with `writes: agreed` is linearizable at QUORUM"],
    ["defaults: { ttl: 86400 }", "if these are seconds, write 86400s"],
  ]);
});
