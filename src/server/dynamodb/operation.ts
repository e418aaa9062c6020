/**
 * What an operation of DynamoDB's API is, and what it gets.
 */

import type { Edge } from "../edge/edge.js";
import type { Exchange } from "../edge/exchange.js";
import type { Table } from "./tables/table.js";

/** The JSON object of a request, which nothing has checked yet. */
export type Input = Readonly<Record<string, unknown>>;

/** The response: an object, or its JSON as text or as bytes. */
export type Output = object | string | Uint8Array;

/** One request. Its methods throw a `DynamoError`, or reject with one. */
export interface OperationCall {
  readonly edge: Edge;
  readonly exchange: Pick<Exchange, "reserve" | "asRequester" | "background" | "size">;
  /** When the request began, by `performance.now()`. */
  readonly startedMs: number;
  /** The length of the request's body. */
  readonly bodyBytes: number;
  /** The table with this name or ARN, if the request's token has the role for it. A cached table comes without a promise. */
  table(nameOrArn: string, role: "read" | "write"): Table | Promise<Table>;
  /** Refuses the request unless its token has this role for the table. For `why`, see `Access.rolesRefusal`. */
  requireRole(role: "read" | "write" | "admin", table: string, why?: string): void;
  /** The agreed `row` bucket whose key `tables` holds the definitions. It is known once `table` has returned a table. */
  readonly catalogBucket: string;
}

/** An operation checks its input, and throws a `DynamoError` to refuse it. Any other error gets the status 500. */
export type Operation = (input: Input, call: OperationCall) => Output | Promise<Output>;

/** Operations by their names in DynamoDB's API. */
export type Operations = Readonly<Record<string, Operation>>;
