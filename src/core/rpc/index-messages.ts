/**
 * The messages of queries by a secondary index (core/indexes/find.ts). A *place* is a term followed by a storage key:
 * see core/indexes/index-entries.ts.
 */
import { message } from "./declaration.js";
import { omits, omitted } from "./far-fields.js";
import { bool, bytes, bytesOrNone, list, optional, struct, type TypeOf, text, u32, u53, variant } from "./fields.js";

const hit = struct({
  place: bytes,
  /** The record's state, as a read would get it from a ready replica. It is undefined if only a read can tell. */
  state: bytesOrNone,
});

const indexPage = {
  /** One bit for each partition in which the node is ready. It is undefined if that is all in which reads ask it. */
  ready: optional(bytes),
  hits: list(hit),
  /** The last place that the node has looked at, or undefined if no entries follow. */
  last: bytesOrNone,
  /** How many entries were read, expired ones included. */
  entriesSeen: u32,
  omitted,
};

export const INDEX_MESSAGES = {
  /** Asks for the first entries with `from` <= place < `to`, or for the last ones. */
  find: message({ code: 93, lane: "small", work: "read", reply: "find-reply" }).of({
    bucket: text,
    /** The number of the index. */
    index: u32,
    from: bytes,
    to: bytes,
    isReverse: bool,
    hitsMax: u32,
    /** The coordinator's clock, which alone decides what has expired, in milliseconds since 1970. */
    nowMs: u53,
    /** The coordinator's topology version, by which it will understand `ready`. */
    step: u32,
    omits,
  }),
  "find-reply": message({ code: 94, lane: "small" }).as(
    variant("status", {
      ok: indexPage,
      /** The node has not built the index yet, or has not heard of it. */
      building: {},
      /** Entries are damaged, or the node may lack accepted states of an agreed bucket. */
      unable: {},
    }),
  ),
};

export type Hit = TypeOf<typeof hit>;
export type IndexPage = Extract<TypeOf<(typeof INDEX_MESSAGES)["find-reply"]["fields"]>, { status: "ok" }>;
