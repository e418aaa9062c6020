/**
 * The response of a node's `/health/ready`, and why a node is not ready.
 */
import { type Cluster, jsonOf } from "./cluster.js";

/** The body of `/health/ready`. */
interface ReadinessBody {
  readonly ready?: boolean;
  readonly draining?: boolean;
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
  const { ready = false, draining, code, waitsFor, disk } = readiness;
  const reason = draining || code === "draining" ? "it is stopping" : waitsFor;
  return { isReady: ready, reason, disk };
}
