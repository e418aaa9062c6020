/**
 * The messages between a test cluster and the processes of its nodes, over IPC. A node confirms each command by its
 * number when the command is in effect.
 */
import type { ClusterConfig } from "../core/config/cluster.js";
import type { NodeId } from "../core/ports.js";
import { hasTag, type IsOwn } from "../machine/system/own-messages.js";
import type { Faults } from "./fault-transport.js";
import type { JsonRequest, JsonResponse } from "./json-request.js";

/** The first message to a node's process. */
export interface StartMessage {
  readonly config: ClusterConfig;
  /** An access token, if the nodes need one. */
  readonly token?: string | undefined;
  readonly id: NodeId;
  readonly dataDir: string;
  readonly faults: Faults;
  /** See `StartOptions` of server/start.ts. */
  readonly wallOffsetMs?: number;
  readonly bootId?: string;
}

/** What a node says of another one, or of itself. */
export interface View {
  readonly node: NodeId;
  readonly state: "up" | "down";
  /** How many of the node's partitions are not ready yet; undefined while that is unknown. */
  readonly rebuilding?: number;
  /** How long the node has left pings without a reply, in milliseconds. */
  readonly unansweredMs?: number;
}

export type Command =
  | { readonly kind: "fault"; readonly faults: Faults }
  /** Asks for the views of this node. */
  | { readonly kind: "look" }
  | { readonly kind: "request"; readonly request: JsonRequest }
  /** Empties a bucket in the whole cluster. */
  | { readonly kind: "empty"; readonly bucket: string }
  /** Finishes all requests and ends the process. This end is the confirmation. */
  | { readonly kind: "drain" };

export type Numbered = Command & { readonly number: number };

/** The first message is `ready` or `failed`. Each later one confirms a command. */
export type NodeMessage =
  { readonly kind: "ready" } | { readonly kind: "failed"; readonly message: string } | Confirmation;

export interface Confirmation {
  readonly kind: "done";
  readonly number: number;
  readonly views?: readonly View[];
  readonly response?: JsonResponse;
  /** Why the command was not carried out. */
  readonly refusal?: string | undefined;
}

/** Knows the messages with which `murmur node` ends its start: see cli/run/startup-report.ts. */
export const isStartupReport: IsOwn = hasTag("type", ["started", "ready", "failed"]);
