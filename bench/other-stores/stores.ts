/** MurmurDB, and the stores that it is compared with. */
import type { ClusterOptions } from "../../src/testing/start-cluster.js";
import type { Build } from "../release/builds.js";
import type { Keep } from "../shared/closing.js";
import { benchCluster, NODE_WARM_UP_MS, pidsOf } from "../shared/cluster.js";
import { startCassandra } from "./cassandra.js";
import { EtcdCluster, etcdVersion } from "./etcd.js";
import { fetchedPackage } from "./fetched.js";
import { startRedisWithClient } from "./redis.js";
import { Missing, NODES, type Start, type Store } from "./store.js";

export const PEERS: ReadonlyMap<string, Start> = new Map([
  ["Cassandra", startCassandra],
  ["Redis", startRedisWithClient],
  ["etcd", startEtcd],
]);

const ABOUT = {
  os: "MurmurDB: one, or two of three replicas. With `durability: os`, the operating system decides when writes reach the disk.",
  group: "write-synced: a cluster of MurmurDB that syncs each write to disk before it answers, at QUORUM.",
} as const;

export interface Setup {
  readonly durability: "group" | "os";
  readonly hasTokens?: boolean;
  readonly buckets?: ClusterOptions["buckets"];
}

export async function startMurmur(keep: Keep, build: Build, { durability, hasTokens, buckets }: Setup): Promise<Store> {
  const tokens = hasTokens ? { bench: ["read:values", "write:values"] } : undefined;
  const cluster = await benchCluster(keep, { nodes: NODES, durability, tokens, buckets }, build);
  return {
    about: ABOUT[durability],
    warmUpMs: NODE_WARM_UP_MS,
    pids: pidsOf(cluster),
    access: { client: "murmurdb", folder: build.folder, addresses: cluster.urls, token: cluster.tokens.bench },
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
