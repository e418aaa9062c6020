/**
 * A cluster's log without Raft: its decisions are those of production, and each node learns them late, by chance.
 *
 * The real log reaches a node within a round trip, so nodes at different steps seldom meet there. Here they often do.
 */
import { withDeclaredFeatures } from "../core/cluster-log/alter.js";
import {
  highestOldBallotUs,
  nextCommand,
  type ProgressReport,
  whyCancelWaits,
} from "../core/cluster-log/next-command.js";
import type { VoterId } from "../core/cluster-log/raft-types.js";
import { apply, type ClusterState, type Command, positionOf } from "../core/cluster-log/state.js";
import type { NodeId } from "../core/ports.js";
import { firstTopology } from "../core/ring/topology.js";
import { between, happens, type Random } from "../util/seeded-random.js";
import type { SimCluster } from "./sim-cluster.js";

const TICK_MS = 10;
/** The chance that a node learns a step at once. */
const PROMPT_CHANCE = 0.6;
const EMPTY_STATE: Omit<ClusterState, "topology"> = {
  logId: "",
  revision: 1,
  staged: undefined,
  change: undefined,
  departures: {},
  addresses: {},
  buckets: new Map(),
  history: [],
};

export class LaggingLog {
  state: ClusterState;
  /** When each node that is behind learns the latest state. */
  private readonly dueMs = new Map<NodeId, number>();

  /** `isAwake` tells whether a node runs and is not paused. */
  constructor(
    private readonly cluster: SimCluster,
    private readonly random: Random,
    private readonly lagMsMax: number,
    private readonly isAwake: (node: NodeId) => boolean,
  ) {
    this.state = { ...EMPTY_STATE, topology: withDeclaredFeatures(firstTopology(cluster.layout), cluster.config) };
    this.tick();
  }

  propose(command: Command): void {
    const { cluster, random, state } = this;
    const reports = this.reports();
    const nowUs = cluster.clock.wallMs() * 1000;
    if (command.kind === "cancel" && whyCancelWaits(state.topology, reports, nowUs, cluster.config.limits)) return;
    const aboveUs = highestOldBallotUs(state.topology, reports);
    const completed = command.kind === "cancel" ? { ...command, aboveUs } : command;
    this.state = apply(state, { ...completed, after: state.revision, by: "", atMs: cluster.clock.wallMs() }) ?? state;
    if (this.state === state) return;
    for (const node of cluster.ids) {
      const lagMs = happens(random, PROMPT_CHANCE) ? 0 : between(random, 0, this.lagMsMax);
      if (!this.dueMs.has(node)) this.dueMs.set(node, cluster.clock.nowMs() + lagMs);
    }
  }

  private tick(): void {
    const { cluster } = this;
    cluster.clock.after(TICK_MS, () => this.tick());
    for (const [node, dueMs] of this.dueMs) {
      if (dueMs > cluster.clock.nowMs() || !this.isAwake(node)) continue;
      this.dueMs.delete(node);
      cluster.follow(this.state.topology, [node]);
    }
    const { phase, leaving } = this.state.topology;
    if (phase === "stable" && leaving.length === 0) return;
    const command = nextCommand(this.state, this.reports());
    if (command !== undefined) this.propose(command);
  }

  /**
   * The reports of the nodes that are awake. A report is never older than a disk here, so each node keeps its voter id.
   */
  private reports(): Map<NodeId, ProgressReport> {
    const { cluster } = this;
    const rest = { address: undefined, position: positionOf(this.state), voters: [] };
    const reportOf = (node: NodeId) => ({
      ...cluster.member(node).progress(),
      ...rest,
      voterId: `${node}/0` as VoterId,
    });
    return new Map(cluster.ids.filter(this.isAwake).map((node) => [node, reportOf(node)]));
  }
}
