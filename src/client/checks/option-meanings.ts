/**
 * What one of our names asks for, if it is given to a call that does not take it. option-checks.ts decides by this
 * meaning whether the call may ignore it. A name without a meaning changes no result.
 */
import { instantTextOf } from "../../util/json-spelling.js";

const NAMES = {
  level: "consistency",
  readLevel: "r",
  writeLevel: "w",
  absence: "ifAbsent",
  condition: "version versions ifVersion ifExists checks",
  fence: "fence",
  expiry: "ttl expiresAt",
  stamp: "stamp",
  context: "context",
  idempotency: "idempotencyKey",
  contentType: "contentType",
  schema: "schema",
  action: "delete op",
  merging: "merge",
  siblings: "single",
  cell: "sort",
  order: "reverse",
  prefix: "prefix",
  filter: "equal pattern",
  key: "key key64",
  start: "from",
  cursor: "after",
  end: "to",
  limit: "limit pageSize",
  /** The fields of results that tell where a listing goes on. */
  next: "next cursor",
  /** The fields of results that may be meant to select what is listed or deleted. */
  selection: "keys keys64 items kind",
  wait: "waitMs wait",
  datacenter: "datacenter",
  setting: "type cells writes replication coalesce clientStamps indexes feed",
} as const;

export type Meaning = keyof typeof NAMES;

const BY_NAME: ReadonlyMap<string, Meaning> = new Map(
  Object.entries(NAMES).flatMap(([meaning, names]) => names.split(" ").map((name) => [name, meaning as Meaning])),
);

/** The fields of results, which programs pass on as options, and the options of the calls that are not on data. */
export const FURTHER_NAMES: readonly string[] = [
  ...BY_NAME.keys(),
  ..."found values siblings replicas plain ok error failed deleted lagMs receivers unreached".split(" "),
  ..."changed drain".split(" "),
];

/** Undefined if this value asks for nothing, or for nothing on which a result can depend. */
export function meaningOf(name: string, value: unknown): Meaning | undefined {
  // With `true` the caller asks only for retries, whose lack shows as an error.
  if (value === false || (name === "idempotencyKey" && value === true)) return undefined;
  if (name === "merge" && value === "never") return "siblings";
  // The token of a client is a string, and that of a lock is meant as a fence.
  if (name === "token") return typeof value === "number" ? "fence" : undefined;
  if (name === "sort" && isOrder(value)) return "order";
  // These are the lists of a page and of a batch, too.
  if (Array.isArray(value) && name === "cells") return "selection";
  return Array.isArray(value) && name === "writes" ? undefined : BY_NAME.get(name);
}

/** Many libraries take an order as `sort`. */
function isOrder(value: unknown): boolean {
  if (typeof value === "object") return instantTextOf(value) === undefined;
  return /^(-1|(asc|desc)(ending)?)$/i.test(String(value));
}
