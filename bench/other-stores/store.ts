/** What the bench knows of a store: three nodes with three replicas, each node a process on this machine. */
import type { Keep } from "../shared/closing.js";

export const NODES = 3;

export interface Store {
  /** Its version, and what it does at `ONE` and `QUORUM`. */
  readonly about: string;
  readonly pids: readonly (number | undefined)[];
  readonly access: Access;
  /** The data of each node, for benches that look at the files. */
  readonly folders?: readonly string[];
  /** See `Contender`. */
  readonly warmUpMs: number;
  readonly hasSlowSpells?: boolean;
}

/** How a load generator reaches a store. */
export interface Access {
  readonly client: "murmurdb" | "cassandra-driver" | "redis" | "etcd3";
  /** The folder where the npm package of that name is installed, or that of a build of MurmurDB. */
  readonly folder: string;
  readonly addresses: readonly string[];
  /** The access token, if the nodes need one. */
  readonly token?: string | undefined;
  /** Cassandra's coordinators and its driver ask another node after this time. Without it, both keep their defaults. */
  readonly speculatesAfterMs?: number;
}

/** Starts a store, and keeps each of its processes as soon as it runs. */
export type Start = (keep: Keep, say: (text: string) => void) => Promise<Store>;

/** A store cannot run here. That is no failure: the bench goes on without it. */
export class Missing extends Error {
  override readonly name = "Missing";
}
