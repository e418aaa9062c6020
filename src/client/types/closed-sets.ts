/**
 * The words of each closed set. Options and results have them beside `(string & {})`, so editors offer the words, and a
 * text from a setting or from a later release compiles too. To have a misspelling refused, write `'map' satisfies BucketType`.
 * Calls refuse a misspelt consistency level by themselves: see level-spelling.ts.
 */
import type { ProblemCode } from "../../api/problem-codes.js";

/** The named consistency levels. */
export type ConsistencyLevel =
  "ANY" | "ONE" | "TWO" | "THREE" | "QUORUM" | "ALL" | "LOCAL_ONE" | "LOCAL_QUORUM" | "EACH_QUORUM";

/** The types that the cells of a row may have. */
export type CellType = "register" | "siblings" | "counter" | "set" | "map";

/** The types of buckets. */
export type BucketType = CellType | "row" | "redis";

/** The values of a bucket's setting `writes`. */
export type WritesMode = "agreed";

/** The parts that a replica may have in a request. */
export type ReplicaRole = "first" | "hedge" | "self" | "late";

/** What the response of a replica may show. */
export type ReplicaState = "same" | "behind" | "failed" | "pending";

/**
 * The codes of errors: those of nodes, of the client, and of documents. The response of a proxy has one such as
 * `status-502`.
 */
export type ErrorCode = ProblemCode | ClientCode | DocumentCode;

type ClientCode =
  "connection" | "closed" | "bad-answer" | "siblings" | "locked" | "lock-lost" | "keys-left" | "other-cluster";
type DocumentCode = "faulty-update" | "incomplete-document" | "not-a-document" | "wrong-buckets";
