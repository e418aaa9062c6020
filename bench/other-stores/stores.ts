/** MurmurDB, and the stores that it is compared with. */
import { benchCluster, pidsOf } from "../shared/cluster.js";
import { startCassandra } from "./cassandra.js";
import { EtcdCluster, etcdVersion } from "./etcd.js";
import { fetchedPackage } from "./fetched.js";
import { startRedisWithClient } from "./redis.js";
import { Missing, NODES, type Start } from "./store.js";

export const PEERS: ReadonlyMap<string, Start> = new Map([
  ["Cassandra", startCassandra],
  ["Redis", startRedisWithClient],
  ["etcd", startEtcd],
]);

const ABOUT = {
  group: "MurmurDB: one, or two of three replicas. It syncs each write to disk before it answers.",
  os: "MurmurDB, os: the same with `durability: os`. The operating system decides when writes reach the disk.",
} as const;

export function startMurmur(durability: "group" | "os"): Start {
  return async (keep) => {
    const cluster = await benchCluster(keep, { nodes: NODES, durability });
    return {
      about: ABOUT[durability],
      warmUpMs: 20_000,
      pids: pidsOf(cluster),
      access: { client: "murmurdb", folder: "", addresses: cluster.urls },
    };
  };
}

async function startEtcd(...[keep, say]: Parameters<Start>): ReturnType<Start> {
  const version = etcdVersion();
  if (version === undefined) throw new Missing("it is not installed (Debian: etcd-server)");
  const folder = await fetchedPackage("etcd3", "1.1.2", say);
  const cluster = keep(await EtcdCluster.start(NODES));
  await cluster.leaderPort();
  const addresses = cluster.ports.map((port) => `127.0.0.1:${port}`);
  return {
    about: `etcd ${version}: ONE is a serializable read, QUORUM a linearizable one. It syncs each write to disk on a majority.`,
    warmUpMs: 3_000,
    pids: cluster.pids,
    access: { client: "etcd3", folder, addresses },
  };
}
