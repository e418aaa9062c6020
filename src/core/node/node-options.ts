/**
 * What a process, or the simulator, gives a node when it creates one.
 */

import type { StateRecord } from "../cluster-log/records.js";
import type { ClusterConfig } from "../config/cluster.js";
import type { PeerVersions } from "../membership/cluster-version.js";
import type { PeerSettings } from "../membership/peer-settings.js";
import type { NodeId } from "../ports.js";
import type { CacheBounds } from "../replica/packed/collection-cache.js";
import type { Layout } from "../ring/layout.js";
import type { Topology } from "../ring/topology.js";
import type { PeerQuestion } from "./node-api.js";

export interface NodeOptions {
  readonly config: ClusterConfig;
  /** The layout with which the cluster was created. */
  readonly layout: Layout;
  /** The latest topology that this node has stored; undefined if the layout has never changed. */
  readonly topology?: Topology | undefined;
  readonly self: NodeId;
  /** `--new-cluster`: the cluster has never stored data, so its nodes need not sync before they are ready. */
  readonly newCluster: boolean;
  /** The settings that peers have reported; undefined if all nodes have the same ones. */
  readonly peerSettings?: PeerSettings | undefined;
  readonly peerVersions: PeerVersions;
  /** The node runs the cluster log, and has its topology from there. Without a log `Node.follow` hands one over. */
  readonly hasLog?: boolean | undefined;
  /** Replaces the bounds of the cache of collections, which the small sets of the simulator would never reach. */
  readonly cacheBounds?: CacheBounds | undefined;
  /** Replaces the size from which states are kept off the links between datacenters, for the same reason. */
  readonly largeBytesMin?: number | undefined;
  /** Called within a turn for each new state of the cluster log, before the node obeys it. */
  readonly onState: (record: StateRecord) => void;
  /** Called when the definitions in `peerSettings.own` have changed, so that the peers must be told. */
  readonly onRedefined: () => void;
  /** Called when the node cannot follow the cluster log, and must be stopped. */
  readonly onFatal: (message: string) => void;
  /** Returns what this node tells operators about its store, as JSON for its reports to the cluster log. */
  readonly storeFacts: () => string;
  /** Returns the response, as JSON, to a question that the dashboard has asked through a peer. */
  readonly respondToSurvey: (question: PeerQuestion) => string;
}
