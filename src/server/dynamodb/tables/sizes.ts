/**
 * The number of items and bytes in tables and their indexes. Nothing counts them, so they are estimated: items lie in the
 * order of their tokens, and the first ones show how densely. Small tables get exact figures.
 *
 * DynamoDB renews these figures every six hours, so programs do not rely on them. Waiters and mappers describe a table
 * often, above all a new one, and most of those requests must not pay for a sample.
 */
import type { ListOutcome } from "../../../core/coordinator/list.js";
import type { Edge } from "../../edge/edge.js";
import { Cells, itemIn } from "../items/cells.js";
import { projectedBy, tupleIn } from "../items/keys.js";
import { itemBytes } from "../values/size.js";
import type { Item } from "../values/value.js";
import type { Definition } from "./definition.js";

const AGE_MS_MAX = 60_000;
const LISTED_MAX = 1000;
const SAMPLED_MAX = 50;
const TOKENS = 2 ** 64;

/** By the name of an index, and under "" for the table. */
export type TableSizes = ReadonlyMap<string, { readonly items: number; readonly bytes: number }>;

export class Sizes {
  private readonly known = new Map<string, { atMs: number; sizes: Promise<TableSizes | undefined> }>();

  /** The sizes, or undefined if the table is new or cannot be read now. */
  async of(edge: Edge, table: Definition): Promise<TableSizes | undefined> {
    const atMs = edge.wallMs();
    for (const [bucket, each] of this.known) if (Math.abs(atMs - each.atMs) > AGE_MS_MAX) this.known.delete(bucket);
    if (atMs - table.createdMs < AGE_MS_MAX) return undefined;
    const entry = this.known.get(table.bucket) ?? { atMs, sizes: estimate(edge, table).catch(() => undefined) };
    this.known.set(table.bucket, entry);
    return entry.sizes;
  }
}

async function estimate(edge: Edge, table: Definition): Promise<TableSizes> {
  const { bucket } = table;
  const cells = new Cells(edge);
  const { keys, sorts, next } = await cells.page<ListOutcome>(bucket, false, (options, done) =>
    edge.reads.list({ ...options, after: undefined, keysMax: LISTED_MAX, isOfCells: true }, done),
  );
  const stride = Math.ceil(keys.length / SAMPLED_MAX);
  const chosen = keys.flatMap((key, at) => (at % stride === 0 ? { bucket, key, sort: sorts?.[at] as Uint8Array } : []));
  const sample = (await cells.readMany(chosen, () => false)).flatMap<Item>(
    (read) => (read.ok && itemIn(read.view)) || [],
  );
  const listedShare = next === undefined ? 1 : (Number(next.token) + 1) / TOKENS;
  const weight = keys.length / listedShare / Math.max(1, sample.length);
  const sizeOf = (items: readonly Item[]) => ({
    items: Math.round(weight * items.length),
    bytes: Math.round(weight * items.reduce((sum, item) => sum + itemBytes(item), 0)),
  });
  const sizes = new Map([["", sizeOf(sample)]]);
  for (const index of table.indexes) {
    sizes.set(
      index.name,
      sizeOf(sample.flatMap<Item>((item) => (tupleIn(index, item) ? projectedBy(table, index, item) : []))),
    );
  }
  return sizes;
}
