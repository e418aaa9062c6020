/**
 * The response of a node's `/health/ready`, and why a node is not ready.
 */
import { type Cluster, jsonOf } from "./cluster.js";

/** The body of `/health/ready`. Nodes of versions without `waitsFor` are ready as soon as they respond. */
interface ReadinessBody {
  readonly ready?: boolean;
  readonly draining?: boolean;
  readonly rebuilding?: number;
  readonly refusing?: string;
  readonly waitsFor?: string;
  readonly disk?: "low" | "full";
  /** A stopping node responds with a problem. */
  readonly code?: string;
}

export interface NodeReadiness {
  readonly isReady: boolean;
  /** Why the node is not ready, if it says so. */
  readonly reason: string | undefined;
  /** How full the node's disk is, or undefined while it has room. */
  readonly disk: ReadinessBody["disk"];
}

export async function askReadiness(node: Cluster): Promise<NodeReadiness> {
  const readiness = jsonOf(await node.ask({ method: "GET", path: "/health/ready" })) as ReadinessBody;
  const { ready = false, rebuilding = 0, refusing, disk } = readiness;
  if (ready && rebuilding === 0 && refusing === undefined) return { isReady: true, reason: undefined, disk };
  return { isReady: false, reason: reasonOf(readiness), disk };
}

function reasonOf({ draining, code, waitsFor, refusing, rebuilding = 0 }: ReadinessBody): string | undefined {
  if (draining || code === "draining") return "it is stopping";
  return waitsFor ?? refusing ?? (rebuilding > 0 ? `it is rebuilding ${rebuilding} partitions` : undefined);
}
