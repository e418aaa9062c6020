/**
 * The messages between a node and its thread for scripts. A request has copies of the script's keys, and the thread keeps
 * nothing. So a script that is stopped has changed nothing, and a request can be sent again to a new thread.
 */
import type { Content } from "../../../core/crdt/lattice.js";
import { contentBesideExpiry, lazyValueIn } from "../../../core/crdt/redis/redis-json.js";
import type { Value } from "../../../core/crdt/redis/redis-value.js";
import type { Invocation } from "./interpreter.js";

/** A string as it is, a collection as JSON, or undefined for a key without a value. */
export type SentValue = Value | Content | undefined;

export interface SentKey {
  readonly value: SentValue;
  /** See `Draft.isNew`. */
  readonly isNew: boolean;
}

export type ScriptMessage = readonly [channel: string, text: string];

export interface ScriptRequest extends Invocation {
  /** The value of each key, and the time by which it expires. */
  readonly values: ReadonlyMap<string, SentKey & { readonly nowMs: number }>;
  /** What TIME returns. */
  readonly nowUs: number;
  /** See `Outbox.receivers`. */
  readonly receivers: ReadonlyMap<string, number>;
  readonly valueBytesMax: number;
}

export interface ScriptResult {
  /** The reply in RESP. */
  readonly reply: string;
  readonly changed: ReadonlyMap<string, SentKey>;
  readonly messages: readonly ScriptMessage[];
  /** The derived keys that the request has lacked. If there are any, the run does not count. */
  readonly lacking: readonly string[];
  /** The first warning that the script has logged. */
  readonly warning: string | undefined;
}

/** The thread says `ready` or `missing` once, and then responds to the requests in their order. */
export type ThreadMessage =
  | { readonly kind: "ready" }
  | { readonly kind: "missing"; readonly reason: string }
  | { readonly kind: "done"; readonly result: ScriptResult }
  | { readonly kind: "refused"; readonly text: string };

export function toSent(value: Value | undefined): SentValue {
  return value === undefined || value.type === "string" ? value : contentBesideExpiry(value);
}

export function fromSent(sent: SentValue): Value | undefined {
  return sent === undefined || "entries" in sent ? sent : lazyValueIn(sent);
}
