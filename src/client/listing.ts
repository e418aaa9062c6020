/**
 * Lists: the keys of a bucket, and the cells of a key in a row bucket, page by page.
 */

import { partitionPath } from "../util/network.js";
import { checkKey, checkOptions, checkText } from "./arguments.js";
import { askAny } from "./cluster-call.js";
import { badRequest, MurmurError } from "./errors.js";
import type { Abort, Cell, CellPage, DeletedCells, KeyPage, KeysOptions, RangeOptions } from "./options.js";
import type { ClientParts } from "./shared.js";
import { type Base64Value, severalOf, siblingOf, singleOf } from "./values.js";

export async function listKeys(shared: ClientParts, bucket: string, options: KeysOptions): Promise<KeyPage> {
  const { limit, after, consistency } = options;
  if (limit !== undefined && !(Number.isSafeInteger(limit) && limit > 0)) {
    throw badRequest(`limit is a number of keys from 1 on, not ${limit}`);
  }
  if (after !== undefined) checkText(after, "after");
  const query = new URLSearchParams();
  if (limit !== undefined) query.set("limit", String(limit));
  if (after !== undefined) query.set("after", after);
  if (consistency !== undefined) query.set("r", String(consistency));
  const path = (timeoutMs: number) => `/v1/buckets/${bucket}/keys?${query}&timeout=${timeoutMs}ms`;
  const { json, from } = await askAny(shared, { method: "GET", path, isWrite: false }, options);
  const { keys, next } = json as { keys?: readonly string[]; next?: string | null };
  if (!Array.isArray(keys))
    throw new MurmurError({
      code: "bad-answer",
      detail: "the node did not answer with a page of keys",
      node: from.url,
    });
  return { keys, next: next ?? undefined };
}

/** Requests the next page when the caller has read the last one to its end. */
export async function* eachKey(
  shared: ClientParts,
  bucket: string,
  options: KeysOptions,
): AsyncGenerator<string, void, undefined> {
  let after = options.after;
  do {
    const page = await listKeys(shared, bucket, after === undefined ? options : { ...options, after });
    yield* untilAborted(page.keys, options.signal);
    after = page.next;
  } while (after !== undefined);
}

/** The items of a page. After the caller has aborted, the next step throws the reason of the signal. */
function* untilAborted<Item>(items: readonly Item[], signal: Abort | undefined): Generator<Item, void, undefined> {
  for (const item of items) {
    yield item;
    if (signal?.aborted) throw signal.reason;
  }
}

/** A cell in the answer of a node. With several values, `siblings` has them all. */
type CellAnswer = Base64Value & {
  readonly sort: string;
  readonly context: string;
  readonly siblings?: readonly Base64Value[];
};

export async function rangeOf<Value>(
  shared: ClientParts,
  bucket: string,
  key: string,
  options: RangeOptions,
): Promise<CellPage<Value>> {
  const path = pathFor("r", bucket, key, options);
  const owners = shared.fleet.ownersOf(bucket, key);
  const { json, from } = await askAny(shared, { method: "GET", path, isWrite: false, owners }, options);
  const { cells, next } = json as { cells?: readonly CellAnswer[]; next?: string | null };
  if (!Array.isArray(cells))
    throw new MurmurError({
      code: "bad-answer",
      detail: "the node did not answer with a page of cells",
      node: from.url,
    });
  for (const { sort, context } of cells as readonly CellAnswer[])
    shared.contexts.onSeen({ bucket, key, sort }, context);
  return { cells: cells.map(cellOf<Value>), next: next ?? undefined };
}

export async function deleteCells(
  shared: ClientParts,
  bucket: string,
  key: string,
  options: RangeOptions,
): Promise<DeletedCells> {
  checkOptions("deleteCells", options, () => true);
  const unset = ["from", "to"].find((bound) => bound in options);
  if (unset !== undefined && options.from === undefined && options.to === undefined) {
    throw badRequest(
      `deleteCells: ${unset} is undefined, and all cells would be deleted: leave it out if you mean that`,
    );
  }
  const path = pathFor("w", bucket, key, options);
  const owners = shared.fleet.ownersOf(bucket, key);
  const { json, from } = await askAny(shared, { method: "DELETE", path, isWrite: true, owners }, options);
  const { deleted, next } = json as { deleted?: number; next?: string | null };
  if (typeof deleted === "number") return { deleted, next: next ?? undefined };
  throw new MurmurError({
    code: "bad-answer",
    detail: "the node did not answer how many cells it deleted",
    mayHaveApplied: true,
    node: from.url,
  });
}

function pathFor(levelName: "r" | "w", bucket: string, key: string, options: RangeOptions) {
  checkKey(key);
  const { from, to, limit, consistency } = options;
  if (limit !== undefined && !(Number.isSafeInteger(limit) && limit > 0)) {
    throw badRequest(`limit is a number of cells from 1 on, not ${limit}`);
  }
  if (from !== undefined) checkText(from, "from");
  if (to !== undefined) checkText(to, "to");
  const query = new URLSearchParams();
  if (from !== undefined) query.set("from", from);
  if (to !== undefined) query.set("to", to);
  if (limit !== undefined) query.set("limit", String(limit));
  if (consistency !== undefined) query.set(levelName, String(consistency));
  // URLSearchParams writes a space as "+", as forms do. Nodes read only "%20" as a space.
  const text = String(query).replaceAll("+", "%20");
  return (timeoutMs: number) => `${partitionPath(bucket, key)}?${text}&timeout=${timeoutMs}ms`;
}

/** Requests the next page when the caller has read the last one to its end. */
export async function* eachCell<Value>(
  shared: ClientParts,
  bucket: string,
  key: string,
  options: RangeOptions,
): AsyncGenerator<Cell<Value>, void, undefined> {
  let from = options.from;
  do {
    const page = await rangeOf<Value>(shared, bucket, key, from === undefined ? options : { ...options, from });
    yield* untilAborted(page.cells, options.signal);
    from = page.next;
  } while (from !== undefined);
}

function cellOf<Value>({ sort, context, siblings, ...value }: CellAnswer): Cell<Value> {
  return { sort, ...(siblings ? severalOf(siblings.map(siblingOf<Value>)) : singleOf<Value>(value)), context };
}
