/**
 * How a kind of message is declared: its traits, and then its fields (fields.ts).
 *
 *     "word-count": message({ code: 60, lane: "small", work: "read", reply: "word-count-reply" }).of({ text }),
 *     "word-count-reply": message({ code: 61, lane: "small" }).of({ words: u32 }),
 *
 * A message with `work` is a request. A request without `reply` goes one way: see `Rpc.tell`.
 */

import type { Lane } from "../ports.js";
import { type Fields, type ObjectField, struct, type ValuesOf } from "./fields.js";

/** What a request is for. An overloaded node refuses the last of these first, and never the first (load-shedding.ts). */
export type Work = "control" | "write" | "read" | "repair" | "scan";

export interface MessageTraits {
  /** The first byte of the message. It never changes, and is never given to another kind. */
  readonly code: number;
  /** The message's lane (see lanes.ts), or a function that chooses it from the message and its size. */
  readonly lane: Lane | ((message: never, bytes: number) => Lane);
  readonly work?: Work | ((request: never) => Work);
  /** The kind of the reply, unless the request is refused. */
  readonly reply?: string;
  /** Set if the request waits for the receiver's disk. Circuit breakers count such requests apart from the others. */
  readonly writes?: true;
  /** Set if the request is served even when its sender has another layout, because it moves no records. */
  readonly isForAnyLayout?: true;
  /**
   * The name of the field that has the message's list of items. Requests that differ only in this list may be joined
   * (message-batching.ts). The list of their reply responds to the items in order, and may stop early when it is large
   * enough.
   */
  readonly items?: string;
}

type Declared<Given, Value> = Given & { readonly fields: ObjectField<Value> };
type WithItems<Given> = Given extends { items: infer Name extends string } ? Record<Name, unknown> : unknown;

export function message<const Given extends MessageTraits>(traits: Given) {
  const as = <Value>(fields: ObjectField<Value>): Declared<Given, Value> => ({ ...traits, fields });
  return {
    /** The message is a struct of these fields. */
    of: <Of extends Fields & WithItems<Given>>(fields: Of): Declared<Given, ValuesOf<Of>> => as(struct(fields)),
    /** The message is this struct or variant. */
    as,
  };
}
