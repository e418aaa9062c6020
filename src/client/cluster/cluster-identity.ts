/**
 * What tells one cluster from another: its name, and an id that it gets when it is founded.
 */
import { badRequest } from "../errors.js";
import type { ClusterFacts } from "./ring-view.js";

export interface ClusterIdentity {
  readonly name: string;
  /** Empty at a node that does not have the cluster log yet. Undefined in a pin that gives only the name. */
  readonly id: string | undefined;
}

const NAME_AND_ID = /^([\w.-]+)(?:\/([0-9a-f]+))?$/;

/** The identity in a response of `/v1/cluster`; undefined if it has none that fits into a header. */
export function identityIn({ cluster: name, clusterId: id }: Partial<ClusterFacts> = {}): ClusterIdentity | undefined {
  return typeof name === "string" && NAME_AND_ID.test(identityText({ name, id })) ? { name, id } : undefined;
}

/** The form of the header `Murmur-Cluster`, and of the option `cluster`. */
export function identityText({ name, id }: ClusterIdentity): string {
  return id ? `${name}/${id}` : name;
}

export function isSameCluster(a: ClusterIdentity, b: ClusterIdentity): boolean {
  return a.name === b.name && (a.id === b.id || a.id === undefined || b.id === undefined);
}

/** Whether these are certainly two clusters. A node without an id may be of any cluster of its name. */
export function areOtherClusters(a: ClusterIdentity, b: ClusterIdentity): boolean {
  return a.name !== b.name || Boolean(a.id && b.id && a.id !== b.id);
}

export function checkedPin(cluster: string | undefined): ClusterIdentity | undefined {
  if (cluster === undefined) return undefined;
  const [, name, id] = (typeof cluster === "string" && NAME_AND_ID.exec(cluster)) || [];
  if (name !== undefined) return { name, id };
  throw badRequest(
    "cluster takes the name in cluster.yaml, such as 'shop', or NAME/ID with the clusterId of /v1/cluster",
  );
}
