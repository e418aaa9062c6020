/**
 * `murmur ring` and `murmur owners`: which nodes store each partition, and which store a key.
 */
import type { OwnersStatus, RingStatus } from "../../api/reports/reports.js";
import { ownersPath } from "../../util/network.js";
import { replicaCountsText } from "../../util/words.js";
import { checkBucket, checkKey } from "../arguments.js";
import { askJson, type ClusterOptions, openCluster } from "../connection/cluster.js";
import { EXIT, type ExitCode, usage } from "../exit.js";
import { bar, counted, grouped, paint, print, printJson, shown, table } from "../output/terminal.js";
import { layoutText } from "./layout-text.js";

const BAR_CELLS = 30;

export async function ring(options: ClusterOptions & { readonly partition?: string }): Promise<ExitCode> {
  const ring = await askJson<RingStatus>(await openCluster(options), "/v1/ring");
  if (options.partition !== undefined) return onePartition(ring, options.partition, options.json === true);
  if (options.json) {
    printJson(ring);
    return EXIT.ok;
  }
  print(`${counted(ring.partitions, "partition")}, ${layoutText(ring.layout)}`);
  for (const { replication, owners: replicas } of ring.placements) {
    const loads = loadsOf(replicas);
    const most = Math.max(...loads.map(({ owned }) => owned));
    const mean = loads.reduce((sum, { owned }) => sum + owned, 0) / loads.length;
    print(
      `\nreplication ${replicaCountsText(replication)}: the fullest node has ${(most / mean).toFixed(3)} times the mean`,
    );
    const rows = loads.map(({ node, owned, first }) => {
      return [
        `  ${node}`,
        grouped(owned),
        bar(owned / most, BAR_CELLS).padEnd(BAR_CELLS),
        `first for ${grouped(first)}`,
      ];
    });
    print(table(rows, [1]));
  }
  return EXIT.ok;
}

/** How many partitions each node owns, and of how many it is the first replica. */
function loadsOf(replicas: readonly (readonly string[])[]): { node: string; owned: number; first: number }[] {
  const loads = new Map<string, { node: string; owned: number; first: number }>();
  for (const nodes of replicas) {
    for (const [index, node] of nodes.entries()) {
      const load = loads.getOrInsert(node, { node, owned: 0, first: 0 });
      load.owned++;
      if (index === 0) load.first++;
    }
  }
  return [...loads.values()].sort((a, b) => a.node.localeCompare(b.node, "en", { numeric: true }));
}

function onePartition(ring: RingStatus, option: string, json: boolean): ExitCode {
  const partition = /^\d+$/.test(option) ? Number(option) : -1;
  if (partition < 0 || partition >= ring.partitions) {
    throw usage(`--partition: expected a number from 0 to ${ring.partitions - 1}, found ${JSON.stringify(option)}`);
  }
  const placements = ring.placements.map(({ replication, owners: replicas }) => ({
    replication,
    owners: replicas[partition] ?? [],
  }));
  if (json) printJson({ partition, placements });
  else {
    const rows = placements.map(({ replication, owners: replicas }) => [
      `replication ${replicaCountsText(replication)}:`,
      replicas.join(", "),
    ]);
    print(`partition ${partition}, replicas in the order of preference\n${table(rows)}`);
  }
  return EXIT.ok;
}

export async function replicas(bucket: string, key: string, options: ClusterOptions): Promise<ExitCode> {
  checkBucket(bucket);
  checkKey(key);
  const found = await askJson<OwnersStatus>(await openCluster(options), ownersPath(bucket, key));
  if (options.json) {
    printJson(found);
    return EXIT.ok;
  }
  print(`${bucket}/${shown(key)}: token ${found.token}, partition ${found.partition}`);
  const rows = found.owners.map(({ node, rack, datacenter, state }, index) => {
    const colour = state === "up" ? "green" : state === "down" ? "red" : "yellow";
    return [String(index + 1), node, rack, datacenter, paint(colour, state)];
  });
  print(table([["", "replica", "rack", "datacenter", "state"], ...rows]));
  return EXIT.ok;
}
