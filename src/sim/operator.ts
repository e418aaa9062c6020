/**
 * The operator of a simulated cluster, who changes its layout. An order that the cluster cannot accept in its current
 * state is ignored.
 */
import { nodesOf } from "../core/cluster-log/next-command.js";
import type { ClusterState, Command } from "../core/cluster-log/state.js";
import type { NodeId } from "../core/ports.js";
import type { Layout } from "../core/ring/layout.js";
import { refusalOfReplication } from "../core/ring/placement.js";
import { layoutSpecOf } from "../core/ring/ring.js";
import { pick, type Random } from "../util/seeded-random.js";
import type { Faults } from "./faults.js";
import { whyNoLeader } from "./invariants.js";
import { LaggingLog } from "./lagging-log.js";
import { SimRandom } from "./random.js";
import type { LayoutOrder, Script } from "./script/script.js";
import type { SimCluster } from "./sim-cluster.js";
import { layoutFor } from "./topologies.js";

const CHECK_MS = 100;
/** The time after which an order that has had no effect is taken as lost. */
const ORDER_MS_MAX = 60_000;

export class Operator {
  private readonly random: Random;
  /** The stand-in for the cluster log; undefined if the nodes run the real one. */
  private readonly lagging: LaggingLog | undefined;
  private dead: NodeId | undefined;
  /** The nodes of the first layout, and of all plans so far. */
  private readonly planned: Set<NodeId>;

  constructor(
    private readonly cluster: SimCluster,
    { seed, shape }: Script,
    private readonly faults: Pick<Faults, "isAwake" | "killForGood" | "revive">,
  ) {
    this.random = new SimRandom(`${seed}/operator`);
    this.planned = new Set(cluster.members);
    const isAwake = (node: NodeId) => faults.isAwake(node);
    if (shape.hasLog !== true) this.lagging = new LaggingLog(cluster, this.random, shape.lagMsMax ?? 0, isAwake);
  }

  /** Gives the order to a random member, which checks it against its own, possibly stale, state. */
  order(order: LayoutOrder): void {
    const { cluster, lagging } = this;
    if (lagging !== undefined) {
      const command = this.commandOf(order, lagging.state);
      return command && lagging.propose(command);
    }
    const awake = cluster.members.filter((node) => this.faults.isAwake(node));
    const node = awake.length === 0 ? undefined : pick(this.random, awake);
    const clusterLog = node === undefined ? undefined : cluster.member(node).clusterLog;
    if (clusterLog?.state === undefined) return;
    const command = this.commandOf(order, clusterLog.state, node);
    if (command !== undefined) clusterLog.propose(command, clusterLog.state.revision, "operator", () => {});
  }

  /** Why the last change is not over; undefined if it is, and all who left have handed over their records. */
  whyUnsettled(): string | undefined {
    const { cluster, dead } = this;
    const leaderless = this.lagging === undefined ? whyNoLeader(cluster) : undefined;
    if (leaderless !== undefined) return leaderless;
    if (dead !== undefined) return `${dead} is not removed yet (phase ${cluster.topology.phase})`;
    const topology = this.lagging?.state.topology ?? cluster.topology;
    const { step: topologyVersion, phase, leaving } = topology;
    const concerned = nodesOf(topology);
    const behind = concerned.find((node) => {
      const known = cluster.member(node).ring.topology;
      return known.step !== topologyVersion || known.leaving.length > 0;
    });
    if (phase === "stable" && leaving.length === 0) return behind && `${behind} has not learnt that the change is over`;
    const reports = concerned.map((node) => `${node} ${JSON.stringify(cluster.member(node).progress())}`);
    return `the change of the layout stays in the phase ${phase} (step ${topologyVersion}, leaving: ${leaving}; ${reports.join(", ")})`;
  }

  /** The command for an order that the node `asked` takes; undefined if `murmur layout` would refuse it. */
  private commandOf(order: LayoutOrder, state: ClusterState, asked?: NodeId): Command | undefined {
    if (order.kind === "cancel") return order;
    if (this.dead !== undefined) return undefined;
    const { ids, config } = this.cluster;
    const { old, phase, leaving } = state.topology;
    if (order.kind === "add-again") return this.planWithFormerMembers(old);
    const members = order.members.map((index) => ids[index] as NodeId);
    if (!this.areEnoughForAdded(old, members)) return undefined;
    for (const node of members) this.planned.add(node);
    const layout = layoutFor(config, old, { ...order, members });
    // With fewer than three members the log has a single voter, so no node is killed.
    const mayDie = order.isForDead && phase === "stable" && leaving.length === 0 && old.members.length >= 3;
    const dead = old.members.find(({ id }) => id !== asked && !members.includes(id))?.id;
    if (!mayDie || dead === undefined || !this.faults.killForGood(dead)) return { kind: "plan", layout, dead: [] };
    this.dead = dead;
    this.awaitRemoval(dead, state.revision, this.cluster.clock.nowMs() + ORDER_MS_MAX);
    return { kind: "plan", layout, dead: [dead] };
  }

  /** A script knows only the first placement, and not those that regional-clients.ts adds. */
  private areEnoughForAdded({ placements }: Layout, ids: readonly NodeId[]): boolean {
    const members = layoutSpecOf(this.cluster.config).members.filter(({ id }) => ids.includes(id));
    return placements.slice(1).every(({ replication }) => refusalOfReplication(members, replication) === undefined);
  }

  private planWithFormerMembers(old: Layout): Command | undefined {
    if (this.planned.size === old.members.length) return undefined;
    return { kind: "plan", layout: layoutFor(this.cluster.config, old, { members: [...this.planned] }), dead: [] };
  }

  /** Brings the dead node back: with an empty disk if it was removed, otherwise with its own. */
  private awaitRemoval(dead: NodeId, revision: number, untilMs: number): void {
    const { cluster, lagging } = this;
    const running = cluster.ids.filter((node) => cluster.runs(node));
    const states = lagging ? [lagging.state] : running.flatMap((node) => cluster.member(node).clusterLog?.state ?? []);
    const isKept = (state: ClusterState) =>
      !state.topology.dead?.includes(dead) && (state.revision > revision || cluster.clock.nowMs() > untilMs);
    const isRemoved = states.every(({ topology }) => !nodesOf(topology).includes(dead));
    const stays = states.every((state) => isKept(state) && nodesOf(state.topology).includes(dead));
    if (running.length < cluster.ids.length - 1 || !(isRemoved || stays)) {
      return void cluster.clock.after(CHECK_MS, () => this.awaitRemoval(dead, revision, untilMs));
    }
    if (isRemoved) cluster.wipe(dead);
    if (lagging !== undefined) cluster.follow(lagging.state.topology, [dead]);
    this.dead = undefined;
    this.faults.revive(dead);
  }
}
