/** A cluster file with the habits of Cassandra and Riak is refused with our names, at every level. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { parseClusterFile } from "../../../src/server/cluster-file/cluster-file.js";

function sentenceOf(line: string, ofNode = ""): string {
  const text = `cluster: c\nnodes: [{ id: n1, host: 127.0.0.1, http: 1, peer: 2, ${ofNode} }]\n${line}`;
  const mistakes = parseClusterFile(text, "cluster.yaml");
  assert.ok(Array.isArray(mistakes), line);
  return mistakes[0]?.sentence ?? "";
}

function assertRemedies(cases: readonly (readonly [line: string, remedy: string])[]): void {
  for (const [line, remedy] of cases) assert.equal(sentenceOf(line).replace(/^.*?; /, ""), remedy, line);
}

test("another store's name for a setting points to ours, and to its place", () => {
  assertRemedies([
    ["replication_factor: 1", "did you mean replication?"],
    ["N: 1", "did you mean replication?"],
    ["r: default", "did you mean consistency: { read: QUORUM }?"],
    ["cluster_name: c", "did you mean cluster?"],
    ["speculative_retry: 99p", "did you mean hedge: { after: p99 }?"],
    ["vnodes: 8", "did you mean partitions? It counts those of the whole ring, not of one node"],
    ["buckets.default.allow_mult: true", "did you mean type: siblings in a bucket under buckets?"],
    ["listen_address: a", "did you mean host in each entry of nodes?"],
    ["max_hint_window: 3h", "did you mean hintAgeMsMax under limits?"],
    ["consistency: { w: 1 }", "did you mean write?"],
    ["consistency: { n: 1 }", "did you mean replication at the top of the file, or in a bucket under buckets?"],
    ["defaults: { n_val: 1 }", "did you mean replication?"],
    ["buckets: { b: { dw: 1 } }", "did you mean consistency: { write: QUORUM }?"],
    ["buckets: { b: { write: agreed } }", "did you mean consistency: { write: QUORUM }, or writes: agreed?"],
    ["buckets: { b: { consistent: true } }", "did you mean writes: agreed?"],
    ["buckets: { b: { default_time_to_live: 60 } }", "did you mean ttl: 86400s?"],
    ["buckets: { b: { props: { n_val: 1 } } }", "write its settings directly in the bucket"],
    ["security: { authenticator: a }", "did you mean tokensFile?"],
    [
      "gc_grace_seconds: 1",
      "there is no such setting, because a tombstone is removed when all replicas have it; remove it",
    ],
  ]);
  assert.match(sentenceOf("", "port: 9042"), /did you mean http\? The port for other nodes is peer$/);
  assert.match(sentenceOf("", "name: a"), /did you mean id\?$/);
  assert.match(sentenceOf("", "dc: east"), /did you mean datacenter\?$/);
  assert.match(sentenceOf("", "num_tokens: 16"), /did you mean partitions at the top of the file\?/);
});

test("the advice for another store's setting fits its value", () => {
  const needless = (reason: string) => `there is no such setting, because ${reason}; remove it`;
  const byType = needless(
    "a bucket's type alone decides: siblings keeps all concurrent writes, and register only the last",
  );
  assertRemedies([
    ["buckets: { b: { allow_mult: false } }", "did you mean type: register?"],
    ["buckets: { b: { allow_mult: {} } }", "did you mean type: siblings?"],
    ["buckets.default.allow_mult: 'false'", "did you mean type: register in a bucket under buckets?"],
    ["buckets: { b: { last_write_wins: true } }", "did you mean type: register?"],
    ["buckets: { b: { last_write_wins: false } }", byType],
    ["buckets: { b: { dvv_enabled: false } }", byType],
    ["buckets: { b: { consistent: false } }", needless("a bucket needs no consensus by default")],
    ["strong_consistency: off", needless("a bucket needs no consensus by default")],
    ["bitcask.expiry: off", needless("no value expires by default")],
    ["anti_entropy: passive", needless("no setting disables read repair or anti-entropy")],
    ["read_repair: true", needless("read repair is on already")],
    ["r: 1", "did you mean consistency: { read: 1 }?"],
    ["w: all", "did you mean consistency: { write: ALL }?"],
    ["pw: one", "did you mean consistency: { write: QUORUM }?"],
    ["pr: all", "did you mean consistency: { read: ALL }?"],
    ["pr: 0", needless("one consistency level of reads and one of writes say how many replicas are needed")],
  ]);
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
    ["replication: { class: SimpleStrategy, replication_factor: 1 }", "it needs no class: write replication: 1"],
    ["replication: { class: NetworkTopologyStrategy, dc1: 1 }", "it needs no class: write replication: { dc1: 1 }"],
    ["replication: { replication_factor: 1 }", "write replication: 1"],
    ["replication: { dc1: 1, r: 1 }", "write consistency: { read: 1 } beside replication"],
    ["hedge: false", "write hedge: { after: never }"],
    ["hedge: MIN(99p,50ms)", 'write hedge: { after: "min(p99,50ms)" }'],
    ["hedge: { after: 99PERCENTILE }", "did you mean p99?"],
    ["consistency: { read: SERIAL }", "a bucket with `writes: agreed` is linearizable at QUORUM"],
    ["defaults: { ttl: 86400 }", "if these are seconds, write 86400s"],
  ]);
});
