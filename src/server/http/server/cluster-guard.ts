/**
 * Refuses requests that are meant for another cluster: `Murmur-Cluster: NAME` or `NAME/ID`. Unlike `Expect`, proxies
 * pass this header on.
 */
import type { IncomingHttpHeaders } from "node:http";
import { Problem } from "../../../api/problem.js";
import { clusterIdOf } from "../../../core/cluster-log/founding.js";
import type { ClusterState } from "../../../core/cluster-log/state.js";

/** This does not name the node's cluster, because the token of the request has not been checked yet. */
const OTHER_CLUSTER = new Problem(
  "expectation-failed",
  "this node is not known to be of the cluster that Murmur-Cluster names; /v1/cluster tells its cluster and clusterId",
);

export class ClusterGuard {
  private lastState: ClusterState | undefined;
  /** Undefined while the node has no cluster log. It may then belong to a new cluster of the same name. */
  private nameWithId: string | undefined;

  constructor(
    private readonly name: string,
    private readonly state: () => ClusterState | undefined,
  ) {}

  refusal({ "murmur-cluster": named }: IncomingHttpHeaders): Problem | undefined {
    if (!named || named === this.name) return undefined;

    const state = this.state();
    if (state !== this.lastState) this.nameWithId = state && `${this.name}/${clusterIdOf(state)}`;
    this.lastState = state;
    return named === this.nameWithId ? undefined : OTHER_CLUSTER;
  }
}
