/** A simulated cluster in the datacenters eu and us, to which buckets with any replication are added. */
import assert from "node:assert/strict";
import { type AddPlacement, hasPlacementFor, placementCommand } from "../../../src/core/cluster-log/placements.js";
import { type BucketConfig, DEFAULT_HEDGE, type Replication } from "../../../src/core/config/cluster.js";
import type { Level } from "../../../src/core/config/limits.js";
import { EMPTY_CONTEXT } from "../../../src/core/crdt/causal-context.js";
import type { NodeDeps } from "../../../src/core/node/wiring.js";
import type { SimCluster, SimClusterOptions } from "../../../src/sim/sim-cluster.js";
import { textOf, utf8 } from "../../../src/util/bytes.js";
import { founded, propose, stateOf } from "./logged-cluster.js";

export const EU = ["n1", "n2", "n3"];
export const US = ["n4", "n5"];

/** Further nodes are spares in the datacenters `spareIn`. */
export function regional(options: Partial<SimClusterOptions> = {}, spareIn: readonly string[] = []): SimCluster {
  const datacenters = ["eu", "eu", "eu", "us", "us", ...spareIn];
  return founded({
    nodes: datacenters.length,
    spares: spareIn.length,
    partitions: 4,
    replication: { eu: 3, us: 2 },
    place: (index) => ({ datacenter: datacenters[index] as string, rack: `r${index}` }),
    ...options,
  });
}

/** The private parts of a node, for situations that no sequence of faults brings about reliably. */
export function partsOf(cluster: SimCluster, id: string): NodeDeps {
  return Reflect.get(cluster.member(id), "deps");
}

export function addPlacement(cluster: SimCluster, replication: Replication, unused: number[] = []): void {
  const command = placementCommand(stateOf(cluster, "n1"), replication, unused);
  assert.equal(typeof command, "object", String(command));
  assert.equal(propose(cluster, "n1", command as AddPlacement).kind, "done");
}

export function create(cluster: SimCluster, name: string, changes: Partial<BucketConfig>): void {
  const settings = { ...cluster.config.defaults, ...changes };
  if (!hasPlacementFor(stateOf(cluster, "n1").topology, settings.replication))
    addPlacement(cluster, settings.replication);
  assert.equal(propose(cluster, "n1", { kind: "bucket", name, settings, isDisposable: true }).kind, "done");
  cluster.run(200);
}

/** Puts a value under a key of the same text. Returns "ok", or the kind of the failure. */
export function put(cluster: SimCluster, at: string, bucket: string, text: string, level: Level = "QUORUM"): string {
  const op = { kind: "put", contentType: "", value: utf8(text), expiresAtMs: undefined } as const;
  const outcome = cluster.write(at, { bucket, key: utf8(text), op, context: EMPTY_CONTEXT, level, timeoutMs: 1000 });
  return outcome.ok ? "ok" : outcome.failure.kind;
}

/** The value of a key, "" if it has none, or the kind of the failure. */
export function get(cluster: SimCluster, at: string, bucket: string, key: string, level: Level = "QUORUM"): string {
  const request = { bucket, key: utf8(key), level, timeoutMs: 1000, hedge: DEFAULT_HEDGE, readRepair: true };
  const outcome = cluster.read(at, request);
  return outcome.ok ? outcome.view.contents.map(({ value }) => textOf(value)).join() : outcome.failure.kind;
}
