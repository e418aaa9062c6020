/**
 * The operator of a simulated cluster, who changes its layout. An order that does not fit the moment has no effect.
 */
import { nodesOf } from "../cluster-log/next-command.js";
import type { Command } from "../cluster-log/state.js";
import type { NodeId } from "../ports.js";
import type { Topology } from "../ring/topology.js";
import { pick, type Random } from "../util/seeded-random.js";
import { LaggingLog } from "./lagging-log.js";
import { SimRandom } from "./random.js";
import type { LayoutOrder, Script } from "./script/script.js";
import type { SimCluster } from "./sim-cluster.js";
import { layoutFor } from "./topologies.js";

export class Operator {
  private readonly random: Random;
  /** Undefined: the nodes run the real log. */
  private readonly lagging: LaggingLog | undefined;

  /** `isAwake`: the node runs, and is not paused. */
  constructor(
    private readonly cluster: SimCluster,
    { seed, shape }: Script,
    private readonly isAwake: (node: NodeId) => boolean,
  ) {
    this.random = new SimRandom(`${seed}/operator`);
    if (shape.hasLog !== true) this.lagging = new LaggingLog(cluster, this.random, shape.lagMsMax ?? 0, isAwake);
  }

  /** Gives the order to any member, which decides by what it knows. */
  order(order: LayoutOrder): void {
    const { cluster, lagging } = this;
    if (lagging !== undefined) return lagging.propose(this.commandOf(order, lagging.state.topology));
    const awake = cluster.members.filter(this.isAwake);
    const log = awake.length === 0 ? undefined : cluster.member(pick(this.random, awake)).log;
    if (log?.state === undefined) return;
    log.propose(this.commandOf(order, log.state.topology), log.state.revision, "operator", () => {});
  }

  /** Why the last change is not over; undefined if it is, and all who left have handed over their rows. */
  whyUnsettled(): string | undefined {
    const { cluster } = this;
    const topology = this.lagging?.state.topology ?? cluster.topology;
    const { step, phase, leaving } = topology;
    const concerned = nodesOf(topology);
    const behind = concerned.find((node) => {
      const known = cluster.member(node).ring.topology;
      return known.step !== step || known.leaving.length > 0;
    });
    if (phase === "stable" && leaving.length === 0) return behind && `${behind} has not learnt that the change is over`;
    const reports = concerned.map((node) => `${node} ${JSON.stringify(cluster.member(node).progress())}`);
    return `the change of the layout stays in the phase ${phase} (step ${step}, leaving: ${leaving}; ${reports.join(", ")})`;
  }

  private commandOf(order: LayoutOrder, { old }: Topology): Command {
    if (order.kind === "cancel") return order;
    const { ids, config } = this.cluster;
    const members = order.members.map((index) => ids[index] as NodeId);
    return { kind: "plan", layout: layoutFor(config, old, { ...order, members }), dead: [] };
  }
}
