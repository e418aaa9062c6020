/**
 * Adds up the items of a table as a Scan returns them, and estimates the table's size from the first ones.
 *
 * Items come in the order of the tokens of their partition keys. So the first item collections are a random sample, and
 * the last token tells which fraction was scanned. No estimate is made while one collection dominates the sample.
 */
import { addressOfItem, keyAttributesOf, pick, projectedBy, tupleIn } from "../items/keys.js";
import { ALL_TOKENS, tokenOfCell } from "../items/sources.js";
import { areEqual } from "../values/compare.js";
import { itemBytes } from "../values/size.js";
import { type AttributeValue, type Item, own } from "../values/value.js";
import type { Table } from "./table.js";

/** A sample must be at least this many times as large as its largest collection, in both items and bytes. */
const SPREAD = 50;

export interface Sample {
  items: number;
  bytes: number;
}

/** By the name of an index, and under "" for the table. */
export type TableSizes = ReadonlyMap<string, Readonly<Sample>>;

export class Tally {
  private readonly all: Sample = { items: 0, bytes: 0 };
  private readonly sums: Map<string, Sample>;
  private collection: Sample = { items: 0, bytes: 0 };
  private readonly largest: Sample = { items: 0, bytes: 0 };
  /** The key of the last item. */
  private last: Item | undefined;

  constructor(readonly table: Table) {
    this.sums = new Map(table.indexes.map(({ name }) => [name, { items: 0, bytes: 0 }])).set("", this.all);
  }

  get meanBytes(): number {
    return this.all.bytes / Math.max(1, this.all.items);
  }

  add(item: Item | undefined): void {
    if (item === undefined) return;
    const { table, largest } = this;
    const { name } = table.partitionKey;
    if (!areEqual(own(item, name) as AttributeValue, own(this.last, name))) this.collection = { items: 0, bytes: 0 };
    this.last = pick(
      item,
      keyAttributesOf(table).map((key) => key.name),
    );
    const bytes = itemBytes(item);
    for (const sum of [this.all, this.collection]) addTo(sum, bytes);
    largest.items = Math.max(largest.items, this.collection.items);
    largest.bytes = Math.max(largest.bytes, this.collection.bytes);
    for (const index of table.indexes) {
      const entry = tupleIn(index, item) && projectedBy(table, index, item);
      if (entry) addTo(this.sums.get(index.name) as Sample, entry === item ? bytes : itemBytes(entry));
    }
  }

  /** Whether the rest of the table need not be read. */
  isEnough({ items, bytes }: Sample): boolean {
    return (this.all.items >= items || this.all.bytes >= bytes) && this.isSpread;
  }

  /** The sizes of the whole table, unless the items so far are not a fair sample. */
  estimate(): TableSizes | undefined {
    if (this.last === undefined || !this.isSpread) return undefined;
    return this.scaledBy(Number(ALL_TOKENS.to) / Number(tokenOfCell(addressOfItem(this.table, this.last)) + 1n));
  }

  scaledBy(factor: number): TableSizes {
    const scaled = ({ items, bytes }: Sample) => ({
      items: Math.round(factor * items),
      bytes: Math.round(factor * bytes),
    });
    return new Map(Array.from(this.sums, ([name, sum]) => [name, scaled(sum)]));
  }

  private get isSpread(): boolean {
    const { all, largest } = this;
    return all.items >= SPREAD * largest.items && all.bytes >= SPREAD * largest.bytes;
  }
}

function addTo(sum: Sample, bytes: number): void {
  sum.items++;
  sum.bytes += bytes;
}
