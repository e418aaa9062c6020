/**
 * The requests by which a watch reads its key: at the level of its feed, through outages, and within the limit of
 * watches.ts.
 */

import type { BatchResponse, ChangeResponse } from "../../api/responses.js";
import { type ErrorFacts, errorOf } from "../errors.js";
import { askAny, learnNow } from "../requests/cluster-call.js";
import type { ClientDeps } from "../shared.js";
import type { Consistency } from "../types/options.js";
import type { Sort } from "./backlog.js";
import { askForPage, isInListing, throughOutages } from "./pages.js";
import type { WatchOptions } from "./types.js";
import type { Following } from "./watches.js";

/** The state of a key or cell. `type` is that of its value, if that is a counter, set or map. */
export type State = ChangeResponse & { readonly type?: string | undefined };

const BATCH_CELLS_MAX = 200;

export class WatchReads {
  constructor(
    private readonly shared: ClientDeps,
    private readonly bucket: string,
    private readonly key: string,
    private readonly options: WatchOptions,
  ) {}

  hasCells(): Promise<boolean> {
    const { shared, bucket, options } = this;
    return this.patiently(async () => {
      if (!shared.knownNodes.knows(bucket)) await learnNow(shared, options);
      return shared.knownNodes.hasCells(bucket) === true;
    });
  }

  /** A reset and all cells of the row, page by page, with their siblings. */
  async *listing(): AsyncGenerator<State[], void, undefined> {
    const { shared, bucket, key } = this;
    const options = { ...this.options, key, merge: "never", follow: false } as const;
    let after = "start";
    do {
      const { changes, type, next } = await this.patiently(() => askForPage(shared, bucket, after, options));
      yield changes.map((change) => ({ ...change, type }));
      after = next;
    } while (isInListing(after));
  }

  /** The states of these cells in their order, batch by batch. */
  async *states(
    sorts: readonly Sort[],
    merge: WatchOptions["merge"],
    level: Following["level"],
  ): AsyncGenerator<State[], void, undefined> {
    let count = BATCH_CELLS_MAX;
    for (let first = 0; first < sorts.length;) {
      const some = sorts.slice(first, first + Math.min(count, this.shared.nodeLimits.batchItems));
      const states = await this.patiently(() => this.readFirst(some, merge, level()));
      yield states;
      first += states.length;
      count = Math.min(BATCH_CELLS_MAX, states.length === some.length ? 2 * count : Math.max(1, states.length));
    }
  }

  /** The same states, but those with siblings are read again, so that the bucket's merge function can make one value. */
  async merged(states: readonly State[], level: Following["level"]): Promise<State[]> {
    const bySort = new Map(states.map((state) => [state.sort, state]));
    const sorts = states.filter(({ siblings }) => siblings !== undefined).map(({ sort }) => sort);
    for await (const some of this.states(sorts, undefined, level))
      for (const state of some) bySort.set(state.sort, state);
    return [...bySort.values()];
  }

  /**
   * Reads these cells in one batch, and returns the states of those before the first failure. The list is empty if the
   * first cell fails, or if the node finds the batch too large. The caller then asks for fewer cells, until it asks for
   * only one, whose failure is thrown. Even one cell is read by a batch, because a GET does not tell when it expires.
   */
  private async readFirst(sorts: readonly Sort[], merge: WatchOptions["merge"], r: Consistency): Promise<State[]> {
    const { shared, bucket, key, options } = this;
    const batch = { reads: sorts.map((sort) => ({ bucket, key, sort })), r, merge, details: true };
    const body = (timeoutMs: number) => JSON.stringify({ ...batch, timeoutMs });
    const call = {
      method: "POST",
      path: () => "/v1/batch",
      body,
      fields: ["results"],
      isWrite: false,
      isForFeed: true,
    } as const;
    const response = await askAny(shared, call, options).catch((error) => {
      const areTooMany = sorts.length > shared.nodeLimits.batchItems || (sorts.length > 1 && error?.status === 413);
      if (!areTooMany) throw error;
    });
    if (!response) return [];
    const states: State[] = [];
    for (const [index, item] of (response.json as BatchResponse).results.entries()) {
      if (![200, 300, 404].includes(item.status)) {
        if (sorts.length > 1) break;
        throw errorOf({ ...(item as ErrorFacts), node: response.from.url });
      }
      states.push({ ...item, kind: item.status === 404 ? "delete" : "put", key, sort: sorts[index] });
    }
    return states;
  }

  private patiently<Result>(request: () => Promise<Result>): Promise<Result> {
    const { shared, bucket, options } = this;
    return throughOutages(shared, bucket, options, () => shared.watches.slots.run(request, options.signal));
  }
}
