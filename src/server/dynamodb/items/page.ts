/**
 * One page of a Query or a Scan. It ends at the `Limit` or at 1 MB, both counted before the filter. The node's own pages
 * may be shorter, or even empty, so several of them make one.
 */
import { setImmediate as nextPass } from "node:timers/promises";
import type { View } from "../../../core/crdt/lattice.js";
import { parseMembers } from "../../../util/json-members.js";
import type { Edge } from "../../edge/edge.js";
import { Claim } from "../../edge/read-budget.js";
import { attributesIn, holds } from "../expressions/condition.js";
import { project, projectedNames } from "../expressions/projection.js";
import { itemBytes } from "../values/size.js";
import type { Item } from "../values/value.js";
import { capacityFor, inReadUnits } from "./capacity.js";
import { jsonIn } from "./cells.js";
import { throttled } from "./failures.js";
import { keyAttributesOf, namesProjectedBy, pick, projectedBy } from "./keys.js";
import type { Selection } from "./selection.js";

/** Reads the next cells, at most `count` of them. */
export type Source = (count: number) => Promise<{ readonly views: readonly View[]; readonly hasMore: boolean }>;

const PAGE_BYTES = 1024 * 1024;
/** The size of the items is unknown at first, so the first read asks for few, and later ones for this factor more at most. */
const FIRST_COUNT = 25;
const GROWTH = 8;
/** A page that has taken this share of `requestDeadlineMsMax` ends early, before its client gives up. */
const TIME_SHARE = 1 / 6;

/** Returns the JSON of the response. */
export async function readPage({ limits, readBudget }: Edge, selection: Selection, source: Source): Promise<string> {
  const page = new Page(selection);
  const startedMs = performance.now();
  const claim = new Claim(readBudget.open());
  try {
    for (;;) {
      const { views, hasMore } = await source(Math.min(page.wanted, limits.listKeysMax, limits.rangeItemsMax));
      for (const view of views) {
        page.add(view);
        if (page.isFull) return page.responseText(true);
      }
      if (!hasMore) return page.responseText(false);
      claim.hold(page.responseBytes);
      const timeShare = (performance.now() - startedMs) / limits.requestDeadlineMsMax;
      const lacksRoom = readBudget.usedBytes >= limits.readBytesPendingMax;
      // Only the key of an item can tell the client where to go on.
      if (page.scanned > 0 && (timeShare > TIME_SHARE || lacksRoom)) return page.responseText(true);
      if (timeShare > 1) throw throttled("The request has found no item within its time (requestDeadlineMsMax)");
      // A node that has all the data responds at once, and would serve nobody else meanwhile.
      await nextPass();
    }
  } finally {
    claim.account.close();
  }
}

/** Whether a local index with these attributes has to fetch each item from the table. */
function needsMoreThan(names: readonly string[], { request, filter, projection }: Selection): boolean {
  const needed = [...(filter ? attributesIn(filter) : []), ...(projection ? projectedNames(projection) : [])];
  return request.Select === "ALL_ATTRIBUTES" || needed.some((name) => !names.includes(name));
}

class Page {
  scanned = 0;
  responseBytes = 0;
  private count = 0;
  /** As DynamoDB counts them: the size of what the table or the index has of the items, and of those that were fetched. */
  private entryBytes = 0;
  private fetchedBytes = 0;
  private storedBytes = 0;
  private last: Item | undefined;
  private readonly items: string[] = [];
  private readonly limit: number;
  private readonly fetches: boolean;
  /** The attributes that the page needs, or undefined if it needs whole items. */
  private readonly names: readonly string[] | undefined;

  constructor(private readonly selection: Selection) {
    const { request, table, index } = selection;
    this.limit = request.Limit ?? Number.POSITIVE_INFINITY;
    const names = index && index.projection.type !== "ALL" ? namesProjectedBy(table, index) : undefined;
    this.fetches = names !== undefined && !index?.isGlobal && needsMoreThan(names, selection);
    this.names = this.fetches ? undefined : names;
  }

  private get bytes(): number {
    return this.fetches ? inReadUnits(this.entryBytes) + this.fetchedBytes : this.entryBytes;
  }

  get isFull(): boolean {
    return this.scanned >= this.limit || this.bytes >= PAGE_BYTES;
  }

  /** How many items to read next. */
  get wanted(): number {
    const { scanned, limit, bytes, storedBytes } = this;
    if (scanned === 0) return Math.min(limit, FIRST_COUNT);
    const factor = Math.min(GROWTH, (PAGE_BYTES - bytes) / bytes, PAGE_BYTES / storedBytes);
    return Math.min(limit - scanned, Math.ceil(scanned * factor));
  }

  add(view: View): void {
    const stored = view.contents[0]?.value;
    if (stored === undefined) return;
    const { request, table, index, filter, projection } = this.selection;
    const json = this.names ? undefined : jsonIn(view);
    const item = (this.names ? parseMembers(stored, this.names) : JSON.parse(json as string)) as Item;
    const entry = index === undefined ? item : projectedBy(table, index, item);
    const visible = this.fetches ? item : entry;
    const selected = projection !== undefined || request.Select === "ALL_ATTRIBUTES" ? visible : entry;
    this.scanned++;
    this.entryBytes += itemBytes(entry);
    if (this.fetches) this.fetchedBytes += inReadUnits(itemBytes(item));
    this.storedBytes += stored.length;
    this.last = item;
    if (filter !== undefined && !holds(filter, visible)) return;
    this.count++;
    if (request.Select === "COUNT") return;
    const shown = projection === undefined ? selected : project(projection, selected);
    const text = shown === item && json !== undefined ? json : JSON.stringify(shown);
    this.items.push(text);
    this.responseBytes += text.length;
  }

  responseText(isCut: boolean): string {
    const { request, table, index, isConsistent } = this.selection;
    const keyNames = keyAttributesOf(table, index).map(({ name }) => name);
    const capacity = capacityFor(request)?.addRead(table, this.entryBytes, isConsistent, index);
    if (this.fetchedBytes > 0) capacity?.addRead(table, this.fetchedBytes, isConsistent);
    const rest = JSON.stringify({
      Count: this.count,
      ScannedCount: this.scanned,
      LastEvaluatedKey: isCut ? pick(this.last as Item, keyNames) : undefined,
      ConsumedCapacity: capacity?.reports()[0],
    });
    return request.Select === "COUNT" ? rest : `{"Items":[${this.items.join(",")}],${rest.slice(1)}`;
  }
}
