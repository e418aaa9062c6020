/** The operator of a simulated cluster, who changes its layout. An order that does not fit the moment has no effect. */
import { awaited } from "../cluster-log/next-command.js";
import type { NodeId } from "../ports.js";
import type { LaggingLog } from "./lagging-log.js";
import type { LayoutOrder } from "./script/script.js";
import type { SimCluster } from "./sim-cluster.js";
import { layoutFor } from "./topologies.js";

export class Operator {
  constructor(
    private readonly cluster: SimCluster,
    private readonly log: LaggingLog,
  ) {}

  order(order: LayoutOrder): void {
    const { cluster, log } = this;
    if (order.kind === "cancel") return log.propose(order);
    const members = order.members.map((index) => cluster.ids[index] as NodeId);
    const layout = layoutFor(cluster.config, log.state.topology.old, { ...order, members });
    log.propose({ kind: "plan", layout, dead: [] });
  }

  /** Why the last change is not over; undefined if it is, and all who left have handed over their rows. */
  whyUnsettled(): string | undefined {
    const { state, isKnown } = this.log;
    const { phase, leaving } = state.topology;
    if (phase === "stable" && leaving.length === 0) return isKnown ? undefined : "a node has not learnt the last step";
    const waits = awaited(state, this.log.reports()).map(({ node, why }) => `${node} ${why}`);
    return `the change of the layout stays in the phase ${phase}: ${waits.join(", ")}`;
  }
}
