/**
 * The export of nodes whose disks take no writes, as after their files were deleted.
 *
 * An ordinary page may need writes: a read repair, or the consensus that an agreed value has expired. So the export asks
 * for pages that write nothing, from the same number of replicas: at once if its node has lost its files, and otherwise
 * when a page has failed beside such a disk. Such a page may have half of a transaction, so an agreed bucket gets none
 * while a majority of each key's replicas can still agree.
 */

import type { ClusterStatus } from "../../api/reports/reports.js";
import { type Replication, replicationFactor } from "../../core/config/cluster.js";
import { askJson, Cluster, urlOf } from "../connection/cluster.js";
import { ignoreFailure } from "../exit.js";
import { say, shown } from "../output/terminal.js";

/** The address that a node names may not be reachable from here. */
const REPORT_TIMEOUT_MS = 2000;

export class Rescue {
  isNeeded = false;

  constructor(
    private readonly cluster: Cluster,
    private readonly status: ClusterStatus,
    private readonly bucket: ClusterStatus["defaults"],
  ) {
    if (status.failingDisk?.state === "deleted" && !this.canAgreeWithout(1)) this.begin([shown(status.self)]);
  }

  /** Looks for such disks after a page has failed. */
  readonly onOutage = async (): Promise<void> => {
    if (this.isNeeded) return;
    const { nodes = [], self } = this.status;
    const others = nodes.filter(({ node, state }) => state === "up" && node !== self);
    const asked = [this.cluster, ...others.map((node) => new Cluster([urlOf(node)], REPORT_TIMEOUT_MS))];
    const reports = await Promise.all(
      asked.map((each) => askJson<ClusterStatus>(each, "/v1/cluster").catch(ignoreFailure)),
    );
    const failing = reports.flatMap((report) =>
      report?.cluster === this.status.cluster && takesNoWrites(report) ? shown(report.self) : [],
    );
    const voting = reports.filter((report) => report?.cluster === this.status.cluster && canVote(report));
    if (failing.length > 0 && !this.canAgreeWithout(nodes.length - voting.length)) this.begin(failing);
  };

  private canAgreeWithout(lostNodes: number): boolean {
    const { writes, replication = 1 } = this.bucket;
    return writes === "agreed" && 2 * lostNodes < replicationFactor(replication as Replication);
  }

  private begin(failing: readonly string[]): void {
    this.isNeeded = true;
    const ids = [...new Set(failing)].sort().join(", ");
    say(`no write is stored at ${ids}, so the export goes on without read repair and without consensus`);
  }
}

function takesNoWrites({ disk, slowDisk, failingDisk }: ClusterStatus): boolean {
  return failingDisk !== undefined || disk === "full" || slowDisk?.state === "hung";
}

/** A node with a new disk stores writes, but takes no part in consensus until it is ready. */
function canVote(report: ClusterStatus): boolean {
  return !takesNoWrites(report) && report.waitsFor === undefined;
}
