/**
 * The number of items and bytes in tables and their indexes. Nothing keeps these figures, so a node that is asked for them
 * reads the table in the background. A small sample would not do, because one item collection, a few large items or a
 * sparse index can decide them.
 *
 * DynamoDB renews these figures every six hours, so they may be late. Waiters and mappers describe a table often, above
 * all a new one, and most of those requests must not pay for a count.
 */
import { setTimeout as sleep } from "node:timers/promises";
import type { Edge } from "../../edge/edge.js";
import { Cells, itemIn } from "../items/cells.js";
import { ALL_TOKENS, listingSource } from "../items/sources.js";
import type { Definition } from "./definition.js";
import { type Sample, type TableSizes, Tally } from "./tally.js";

/** The age below which a table is not counted, and the shortest time between two counts. */
const FRESH_MS = 60_000;
/** A description waits so long for a count that has just begun, which runs at full speed meanwhile. */
const WAIT_MS = 2000;
/** After that, all counts together work for about one part in so many of the time. A table rests so many times as long as its count took. */
const PACE = 10;
const SAMPLE: Sample = { items: 100_000, bytes: 100 * 1024 * 1024 };
const BATCH_BYTES = 1024 * 1024;
const BATCH_ITEMS = { first: 25, max: 500 };

interface Count {
  readonly tally: Tally;
  /** The figures of the last count that has reached its end. */
  sizes: TableSizes | undefined;
  dueMs: number;
  waited?: Promise<void>;
}

export class Sizes {
  /** By the table's bucket. */
  private readonly counts = new Map<string, Count>();
  private running = 0;

  constructor(private readonly sample: Sample = SAMPLE) {}

  /** The sizes, or undefined if they are not known yet. */
  async of(edge: Edge, table: Definition): Promise<TableSizes | undefined> {
    for (const bucket of this.counts.keys()) if (!edge.config.buckets.has(bucket)) this.counts.delete(bucket);
    if (edge.wallMs() - table.createdMs < FRESH_MS) return undefined;
    let count = this.counts.get(table.bucket);
    if (count === undefined || count.dueMs < performance.now()) {
      count = { tally: new Tally(table), sizes: count?.sizes, dueMs: Number.POSITIVE_INFINITY };
      count.waited = Promise.race([this.run(edge, count), sleep(WAIT_MS, undefined, { ref: false })]);
      this.counts.set(table.bucket, count);
    }
    await count.waited;
    return count.sizes ?? count.tally.estimate();
  }

  /** If the table cannot be read now, it keeps its figures until the next count. */
  private async run(edge: Edge, count: Count): Promise<void> {
    const startedMs = performance.now();
    this.running++;
    count.sizes = (await this.read(edge, count.tally, startedMs + WAIT_MS).catch(() => undefined)) ?? count.sizes;
    this.running--;
    const endedMs = performance.now();
    count.dueMs = endedMs + Math.max(FRESH_MS, PACE * (endedMs - startedMs));
  }

  private async read(edge: Edge, tally: Tally, hurriesUntilMs: number): Promise<TableSizes | undefined> {
    const cells = new Cells(edge);
    const source = listingSource(cells, { table: tally.table, start: undefined, isConsistent: false }, ALL_TOKENS);
    for (let wanted = BATCH_ITEMS.first; !edge.draining;) {
      const begunMs = performance.now();
      const { views, hasMore } = await source(Math.min(wanted, edge.limits.listKeysMax));
      await Promise.all(views.map((view) => cells.slices.run(() => tally.add(itemIn(view)))));
      if (!hasMore) return tally.scaledBy(1);
      if (tally.isEnough(this.sample)) return tally.estimate();
      wanted = Math.min(BATCH_ITEMS.max, 2 * wanted, Math.ceil(BATCH_BYTES / tally.meanBytes));
      const endedMs = performance.now();
      const pauseMs = endedMs < hurriesUntilMs ? 0 : (endedMs - begunMs) * (PACE * this.running - 1);
      await sleep(pauseMs, undefined, { ref: false });
    }
    return undefined;
  }
}
