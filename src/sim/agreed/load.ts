/**
 * What the kinds of clients of the agreed bucket have in common.
 */
import { DEFAULT_HEDGE } from "../../core/config/cluster.js";
import type { ReadRequest } from "../../core/coordinator/requests.js";
import { lastStampOf } from "../../core/crdt/causal-context.js";
import type { View } from "../../core/crdt/lattice.js";
import type { Put } from "../../core/crdt/operation.js";
import type { NodeId } from "../../core/ports.js";
import type { Condition } from "../../core/rpc/agreement-messages.js";
import { textOf, utf8 } from "../../util/bytes.js";
import { AGREED_BUCKET } from "../cells.js";

/** One kind of clients, with keys of its own. */
export interface AgreedLoad {
  readonly keys: readonly string[];
  /** Begins one client. */
  begin(node: NodeId): void;
  /** Reads and checks all keys while virtual time passes. Returns why that has failed, if it has. */
  whyUnreadable(node: NodeId, timeoutMs: number): string | undefined;
}

export const TIMEOUT_MS = 1000;

export function cellNamed(key: string): Pick<ReadRequest, "bucket" | "key"> {
  return { bucket: AGREED_BUCKET, key: utf8(key) };
}

export function requestFor(key: string, timeoutMs = TIMEOUT_MS): ReadRequest {
  return { ...cellNamed(key), level: "QUORUM", timeoutMs, hedge: DEFAULT_HEDGE, readRepair: true };
}

export function putOf(text: string, expiresAtMs?: number): Put {
  return { kind: "put", contentType: "", value: utf8(text), expiresAtMs };
}

export function textIn({ contents: [content] }: View): string {
  return content === undefined ? "" : (textOf(content.value) ?? "");
}

/** The condition that a key is still as a read has found it. */
export function unchangedSince(view: View): Condition {
  const version = view.contents.length === 0 ? undefined : lastStampOf(view.context);
  return version === undefined ? { kind: "absent" } : { kind: "versions", versions: [version] };
}
