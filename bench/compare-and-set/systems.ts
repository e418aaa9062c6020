/** The stores of the benches of agreed keys: three processes each, with their data on the same disk, and their clients. */
import { EtcdCluster, etcdVersion } from "../other-stores/etcd.js";
import { Missing, NODES } from "../other-stores/store.js";
import { type Build, clientIn } from "../release/builds.js";
import type { Keep } from "../shared/closing.js";
import { benchCluster, NODE_WARM_UP_MS, pidsOf } from "../shared/cluster.js";
import { patiently } from "../shared/findings.js";
import type { Contender } from "../shared/rounds.js";
import { timeoutFromTest } from "../shared/test-limits.js";
import { type Client, etcdClient, murmurClient } from "./client.js";
import { EtcdConnection } from "./etcd-connection.js";

export interface System extends Contender {
  readonly about: string;
  /** They stay connected from round to round, as those of an application would. */
  readonly clients: readonly Client[];
  /** What only MurmurDB has. */
  readonly murmur?: {
    /** The same clients, for a bucket that is not agreed. */
    readonly ordinaryClients: readonly Client[];
    /** Delays each message between the nodes. */
    delay(delayMs: number): Promise<unknown>;
  };
}

export async function murmurSystem(keep: Keep, build: Build, clients: number): Promise<System> {
  const buckets = { agreed: { type: "register", writes: "agreed" } } as const;
  const cluster = await benchCluster(keep, { nodes: NODES, buckets }, build);
  const MurmurClient = await clientIn(build);
  const options = { nodes: cluster.urls, timeoutMs: timeoutFromTest() };
  // Calls through one instance could take turns within it, and the nodes would see no contention.
  const all = Array.from({ length: clients }, () => keep(new MurmurClient(options)));
  // With its first call, a client learns the layout and the clock of the cluster.
  for (const db of all) await patiently(() => db.bucket("agreed").get("none"));
  return {
    name: build.name,
    about: "MurmurDB: each client is a MurmurClient of its own, of the same build as the nodes and with its defaults.",
    pids: pidsOf(cluster),
    warmUpMs: NODE_WARM_UP_MS,
    clients: all.map((db) => murmurClient(db, "agreed")),
    murmur: {
      ordinaryClients: all.map((db) => murmurClient(db, "values")),
      delay: (delayMs) => Promise.all(cluster.nodes.map(({ id }) => cluster.slow(id, { percent: 100, delayMs }))),
    },
  };
}

export async function etcdSystem(keep: Keep, clients: number): Promise<System> {
  const version = etcdVersion();
  if (version === undefined) throw new Missing("it is not installed (Debian: etcd-server)");
  const cluster = keep(await EtcdCluster.start(NODES));
  const port = await cluster.leaderPort();
  const open = async () => etcdClient(keep(await EtcdConnection.open(port)));
  return {
    name: "etcd",
    about: `etcd ${version}, with its defaults: transactions over gRPC, all sent to the leader by a client that does less than a library would.`,
    pids: cluster.pids,
    warmUpMs: 3_000,
    clients: await Promise.all(Array.from({ length: clients }, open)),
  };
}
