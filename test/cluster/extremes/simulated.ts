/** Runs simulated nodes with the settings of a cluster file. Their virtual time reaches timers that a real test cannot. */
import type { ClusterConfig } from "../../../src/core/config/cluster.js";
import { EMPTY_CONTEXT } from "../../../src/core/crdt/causal-context.js";
import type { Op } from "../../../src/core/crdt/operation.js";
import { SimCluster } from "../../../src/sim/sim-cluster.js";
import { utf8 } from "../../../src/util/bytes.js";
import { SeededRandom } from "../../../src/util/seeded-random.js";
import { SEED } from "../../seed.js";
import { clusterFile } from "./cluster.js";
import { configOf, type Extreme, extremes, grouped, naming, sampled, withSettings } from "./settings.js";

const PUT: Op = { kind: "put", contentType: "a", value: utf8("v"), expiresAtMs: undefined };
const OPS: Readonly<Record<string, Op>> = {
  register: PUT,
  siblings: PUT,
  row: PUT,
  counter: { kind: "add", by: 1 },
  set: { kind: "edit-set", add: ["e"], remove: [] },
};
/** Each node's death is noticed in this time, unless the limits say otherwise. */
const PAUSE_MS = 2000;

/** A small file, because it is parsed often. */
export const FILE = { ...clusterFile([1, 2, 3, 4, 5, 6]), buckets: { coalesced: { type: "counter" } } };

/** Runs `ofEach` extremes of each setting that the simulator has, up to `size` in one cluster. Returns the number of clusters. */
export function simulateAll(size: number, ofEach: number): number {
  const isSimulated = ([[steps]]: Extreme) => /^(limits|hedge|consistency|replication)$/.test(steps[0] as string);
  const groups = grouped(FILE, sampled(new SeededRandom(SEED), extremes().filter(isSimulated), ofEach), size);
  for (const lines of groups) naming(lines, () => simulate(SEED, configOf(withSettings(FILE, lines)) as ClusterConfig));
  return groups.length;
}

/** Requests may fail under extreme limits. It throws if a node does. */
function simulate(seed: number, { limits, defaults, partitions, buckets }: ClusterConfig): void {
  const { replication, hedge, consistency } = defaults;
  const coalesceMs = buckets.get("coalesced")?.coalesceMs;
  const types = Object.keys(OPS);
  const cluster = new SimCluster({ seed, limits, partitions, replication, types, coalesceMs, bucket: { hedge } });
  const timeoutMs = Math.min(limits.requestDeadlineMs, PAUSE_MS);
  const askAll = (at: string) => {
    const member = cluster.member(at);
    for (const [bucket, op] of Object.entries(OPS)) {
      const address = { bucket, key: utf8("k"), sort: bucket === "row" ? utf8("s") : undefined };
      const write = { ...address, op, context: EMPTY_CONTEXT, level: consistency.write, timeoutMs };
      const read = { ...address, level: consistency.read, timeoutMs, hedge, readRepair: true };
      const removal = { ...write, key: utf8("d"), op: { kind: "delete" } } as const;
      member.write(write, () =>
        member.read(read, () => member.batch({ reads: [read], writes: [write, removal] }, () => {})),
      );
      member.list({ ...read, after: undefined, keysMax: 1 }, () => {});
      if (bucket === "row") member.range({ ...read, from: undefined, to: undefined, cellsMax: 1 }, () => {});
    }
    cluster.run(PAUSE_MS);
  };
  cluster.startAll(PAUSE_MS);
  askAll("n1");
  cluster.crash("n3");
  askAll("n2");
  askAll("n1");
  cluster.start("n3");
  cluster.member("n1").repair({ isCheck: false, bucket: undefined });
  askAll("n3");
}
