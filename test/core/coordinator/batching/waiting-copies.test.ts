/** The copies of writes that wait for no peer, on virtual time: when they wait, and what sends them. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { DEFAULT_HEDGE } from "../../../../src/core/config/cluster.js";
import type { Level } from "../../../../src/core/config/limits.js";
import type { WriteOutcome, WriteRequest } from "../../../../src/core/coordinator/requests.js";
import { EMPTY_CONTEXT } from "../../../../src/core/crdt/causal-context.js";
import { keyIn } from "../../../../src/core/replica/storage-keys.js";
import { SimCluster, type SimClusterOptions } from "../../../../src/sim/sim-cluster.js";
import { textOf, utf8, wordAt } from "../../../../src/util/bytes.js";
import { datacenters, messageIn } from "../datacenter-cluster.js";

const WAIT_MS_MAX = 3;

function putOf(key: string, level: Level = "ONE", value = key): WriteRequest {
  const op = { kind: "put", contentType: "text/plain", value: utf8(value), expiresAtMs: undefined } as const;
  return { bucket: "b", key: utf8(key), op, context: EMPTY_CONTEXT, level, timeoutMs: 1000 };
}

function clusterOf(options: Partial<SimClusterOptions> = {}): SimCluster {
  const cluster = new SimCluster({ seed: "copies", limits: { syncIntervalMs: 3_000_000 }, ...options });
  cluster.startAll();
  return cluster;
}

/** The node n1 as it writes to n2, whose replies are lost. */
class Writer {
  /** The keys of each merge that has left for n2, and "read" for each read. */
  readonly sent: string[] = [];
  readonly topologyVersions: number[] = [];
  readonly outcomes: WriteOutcome[] = [];

  constructor(readonly cluster = clusterOf()) {
    // The first stamp waits for the disk.
    cluster.write("n1", putOf("first", "ALL"));
    const { network } = cluster;
    const depart = network.depart.bind(network);
    network.depart = (from, to, frames) => {
      if (from.node === "n1" && to === "n2") for (const frame of frames) this.note(frame);
      if (from.node !== "n2") depart(from, to, frames);
    };
  }

  private note(frame: Uint8Array): void {
    const { message } = messageIn({ frame });
    if (message.kind === "read") this.sent.push("read");
    if (message.kind !== "merge" && message.kind !== "relay") return;
    this.sent.push(message.entries.map(({ storageKey }) => textOf(keyIn(storageKey))).join(" "));
    this.topologyVersions.push(wordAt(frame, 4));
  }

  /** Gives n1 these writes at one moment, and lets it begin them. */
  begin(...requests: readonly WriteRequest[]): void {
    for (const request of requests) this.cluster.member("n1").write(request, (outcome) => this.outcomes.push(outcome));
    this.cluster.run(0.01);
  }

  /** Leaves the copy of "a" without a reply, and those of "b" and "c" waiting. */
  hold(): this {
    for (const key of ["a", "b", "c"]) this.begin(putOf(key));
    assert.deepEqual(this.sent, ["a"]);
    return this;
  }
}

test("an idle peer gets a copy at once, and further ones together within 3 ms", () => {
  const { cluster, sent, outcomes } = new Writer().hold();
  cluster.run(WAIT_MS_MAX - 0.1);
  assert.deepEqual(sent, ["a", "b c"]);

  cluster.run(100);
  assert.deepEqual(
    outcomes.map(({ ok }) => ok),
    [true, true, true],
  );
  const read = { bucket: "b", key: utf8("c"), level: "ONE", timeoutMs: 1000, hedge: DEFAULT_HEDGE } as const;
  const outcome = cluster.read("n2", { ...read, readRepair: false });
  assert.deepEqual(outcome.ok && textOf(outcome.view?.contents[0]?.value as Uint8Array), "c");
});

test("a peer is idle again when its copies are answered or given up, and writes that come together leave at once", () => {
  const writer = new Writer().hold();
  writer.cluster.run(1010);
  writer.sent.length = 0;
  writer.begin(putOf("d"), putOf("e"));
  assert.deepEqual(writer.sent, ["d e"]);
});

test("a write that waits for a peer takes the waiting copies along, in the order of the writes", () => {
  const alone = new Writer().hold();
  alone.begin(putOf("d", "QUORUM"));
  assert.deepEqual(alone.sent, ["a", "b c", "d"]);

  const together = new Writer().hold();
  together.begin(putOf("d"), putOf("e", "QUORUM"), putOf("f"));
  assert.deepEqual(together.sent, ["a", "b c d e f"]);
});

test("a read does not overtake the waiting copies", () => {
  const { cluster, sent } = new Writer().hold();
  const read = { bucket: "b", key: utf8("c"), level: "ALL", timeoutMs: 1000, hedge: DEFAULT_HEDGE } as const;
  cluster.member("n1").read({ ...read, readRepair: true }, () => {});
  cluster.run(0.01);
  assert.deepEqual(sent, ["a", "b c", "read"]);
});

test("a stop sends the waiting copies", () => {
  const { cluster, sent } = new Writer().hold();
  cluster.member("n1").stop(() => {});
  cluster.run(0.01);
  assert.deepEqual(sent, ["a", "b c"]);
});

test("waiting copies leave with the topology version by which their replicas were chosen", () => {
  const { cluster, sent, topologyVersions } = new Writer().hold();
  const { topology } = cluster.member("n1").ring;
  cluster.follow({ ...topology, step: topology.step + 1 }, ["n1"]);
  cluster.run(0.01);
  assert.deepEqual(sent.slice(0, 2), ["a", "b c"]);
  assert.deepEqual(topologyVersions.slice(0, 2), [topology.step, topology.step]);
});

test("a full message and a large value do not wait", () => {
  const full = new Writer().hold();
  for (let index = 0; index < 30; index++) full.begin(putOf(`${index}`));
  assert.deepEqual(
    full.sent.map((keys) => keys.split(" ").length),
    [1, 32],
  );

  const large = new Writer().hold();
  large.begin(putOf("large", "ONE", "v".repeat(5000)));
  assert.deepEqual(large.sent, ["a", "b c", "large"]);
});

test("copies do not wait if the coordinator is no replica of their key", () => {
  const cluster = clusterOf({ nodes: 2, replication: 1 });
  const keys = Array.from({ length: 20 }, (_, index) => `${index}`).filter((key) => {
    const outcome = cluster.write("n1", putOf(key));
    return outcome.ok && outcome.replicas[0]?.node === "n2";
  });
  assert.ok(keys.length > 2);

  const writer = new Writer(cluster);
  for (const key of keys) writer.begin(putOf(key));
  assert.deepEqual(writer.sent, keys);
});

test("copies do not wait if the coordinator cannot store the write", () => {
  const writer = new Writer().hold();
  Object.assign(writer.cluster.storage("n1"), { claimRoom: () => false });
  writer.begin(putOf("d"));
  assert.deepEqual(writer.sent, ["a", "b c d"]);
});

test("copies for another datacenter do not wait", () => {
  const writer = new Writer(
    datacenters(2, "copies", { replication: { dc1: 3, dc2: 3 }, limits: { relayPeersMin: 4 } }),
  );
  for (const key of ["a", "b", "c"]) writer.begin(putOf(key));
  assert.deepEqual(writer.sent, ["a", "b", "c"]);
});

test("a peer that stays silent gets a hint for each copy that has waited", () => {
  const { cluster } = new Writer().hold();
  cluster.run(1100);
  const hints = cluster.member("n1").hints();
  assert.deepEqual(
    hints.map(({ node, hints }) => [node, hints]),
    [["n2", 3]],
  );
});
