/**
 * The reports that the HTTP server asks of its process. What it asks of the node itself is in core/node/node-api.ts.
 */

import type * as reports from "../../api/reports/reports.js";
import type { SettingsReport } from "../../api/reports/settings-reports.js";
import type { ClusterLogApi } from "../../core/cluster-log/log-api.js";
import type { ReadRequest } from "../../core/coordinator/requests.js";
import type { Stamp } from "../../core/crdt/stamp.js";
import type { StoreSizes } from "../../core/replica/diagnostics/size-sampler.js";

/** The reports about a node that take more than one of its parts, or its process: see server/status.ts. */
export interface ReportSource {
  /** `known` is the `bucketsTag` of an earlier report, for a client that needs only what has changed since. */
  cluster(known?: string): reports.ClusterStatus;
  settings(): SettingsReport;
  ring(): reports.RingStatus;
  /** The cluster log (Raft), or undefined if this node keeps none. */
  clusterLog(): ClusterLogApi | undefined;
  owners(bucket: string, key: Uint8Array): reports.OwnersStatus;
  /** What each replica of a key holds. */
  replicas(
    request: Pick<ReadRequest, "bucket" | "key" | "sort" | "timeoutMs">,
    done: (replicas: reports.ReplicasReport["replicas"]) => void,
  ): void;
  /** The time of a stamp, and the node that has made it. */
  stamp(stamp: Stamp): reports.StampReport;
  latency(): reports.LatencyReport;
  /** The last lost updates of registers through this node, of one bucket or of all. */
  conflicts(bucket: string | undefined, itemsMax: number): reports.ConflictsReport;
  top(): reports.TopReport;
  /** How much this node stores of each bucket, or undefined while it counts. */
  sizes(): StoreSizes | undefined;
  /** What the node still waits for. It is ready if `waitsFor` is undefined. */
  readiness(): Omit<reports.ReadinessReport, "ready" | "draining">;
  /** Why most requests at a quorum would fail at this node, or undefined if they would not, even `without` these. */
  cutOff(without?: readonly string[]): string | undefined;
  slowDisk(): reports.SlowDisk | undefined;
  failingDisk(): reports.FailingDisk | undefined;
  /** By how many bytes the data of this node may still grow, or undefined if that is not known. */
  roomBytes(): number | undefined;
  /**
   * The function that stops this node's process in order, as SIGTERM does. It is undefined if no request may stop the
   * process.
   */
  stopper(): (() => void) | undefined;
}
