/**
 * Which parts of a backup have the records of a partition.
 *
 * The newest topology among the parts names the replicas, as after a restore. The parts of former replicas are left
 * out: they may have values whose tombstones the others have collected since.
 */
import type { ClusterState } from "../../core/cluster-log/state.js";
import { DEFAULT_LIMITS } from "../../core/config/limits.js";
import type { NodeId } from "../../core/ports.js";
import { type Layout, replicasIn } from "../../core/ring/layout.js";
import { firstTopology, layoutForReads, PHASES, type Topology } from "../../core/ring/topology.js";
import { BackupError } from "../backup-folder.js";
import { isRefused, newestPart, type Part } from "../backup-parts.js";
import type { OpenPart } from "./part.js";

export interface Cover {
  /** The nodes that served reads. */
  readonly replicas: readonly NodeId[];
  /** The parts that have all that a replica has. Without one the partition is not covered. */
  readonly whole: readonly OpenPart[];
  /** The parts whose records are merged. A replica that was rebuilding is among them, since it took writes. */
  readonly merged: readonly OpenPart[];
  /** The parts among `whole` whose stores were no old copies. */
  readonly ready: readonly OpenPart[];
}

export class Coverage {
  readonly state: ClusterState | undefined;
  readonly partitions: number;
  /** The parts of the nodes that were members. */
  readonly members: readonly OpenPart[];
  /** The layout by which the cluster served reads. */
  readonly layout: Layout;
  /** The least time for which the cluster kept its tombstones. */
  readonly writeAgeMsMax: number;
  private readonly topology: Topology;
  private readonly copies: readonly OpenPart[];

  /** What the newest manifest has noted of the cluster file. Backups of earlier releases have nothing. */
  get file(): OpenPart["file"] {
    return this.members.toSorted((a, b) => b.timeMs - a.timeMs).find((part) => part.file !== undefined)?.file;
  }

  constructor(private readonly all: readonly OpenPart[]) {
    const parts = all.map(({ part }) => part);
    const state = newestPart(parts)?.record.state;
    const topology = state?.topology ?? parts.map(topologyOf).find((each) => each !== undefined);
    if (topology === undefined)
      throw new BackupError("no node's backup has a layout that can be read: choose an earlier one with --at");
    this.state = state;
    this.topology = topology;
    this.partitions = topology.old.partitions;
    const ids = [...topology.old.members, ...(topology.new?.members ?? [])].map(({ id }) => id);
    this.members = all.filter(
      ({ part }) => ids.includes(part.node) && !(state !== undefined && isRefused(part, state)),
    );
    this.layout = layoutForReads(topology);
    this.copies = this.members.filter((each) => each.wasCopy(this.members));
    const agesMs = this.members.flatMap(({ file }) => file?.carrierAgeMaxMs ?? []);
    this.writeAgeMsMax = agesMs.length === 0 ? DEFAULT_LIMITS.writeAgeMsMax : Math.min(...agesMs);
  }

  of(placement: number, partition: number): Cover {
    const owns = (node: NodeId, layout: Layout | undefined) =>
      layout !== undefined && replicasIn(layout, placement, partition).includes(node);
    const takesWrites = (node: NodeId, topology: Topology | undefined) =>
      topology !== undefined && PHASES[topology.phase].writes.some((side) => owns(node, topology[side]));
    const current = this.members.filter(
      ({ part }) => takesWrites(part.node, this.topology) && takesWrites(part.node, topologyOf(part)),
    );
    const whole = current.filter((each) => each.wasReady(placement, partition));
    const merged = current.filter((each) => whole.includes(each) || owns(each.part.node, each.part.layout));
    const replicas = replicasIn(this.layout, placement, partition);
    const ready = whole.filter((each) => !this.copies.includes(each));
    // Whoever insists on a partition that is not covered gets all that is left of it.
    return { replicas, whole, ready, merged: whole.length === 0 ? this.all : merged };
  }
}

function topologyOf({ record, layout }: Part): Topology | undefined {
  return record?.state.topology ?? (layout && firstTopology(layout));
}
