/**
 * Fills a page of a feed with its changes, and lets each clear be followed by its *survivors*: the cells that are in its
 * range nevertheless. They may have been delivered before the clear, which has removed them.
 *
 * A cursor has room for the survivors of one range. So a page ends with the first clear whose survivors do not all fit.
 */

import { compareBytes, equalBytes } from "../../util/bytes.js";
import type { RequestTime } from "../../util/request-time.js";
import type { Level } from "../config/limits.js";
import type { CoordinatorDeps } from "../coordinator/deps.js";
import type { Failed } from "../coordinator/requests.js";
import { range } from "../coordinator/rows/range.js";
import type { View } from "../crdt/lattice.js";
import { BEHIND_ALL_SORTS, type SortRange } from "../crdt/rows/clear-mark.js";
import type { ChangesRequest, FeedChange } from "./feed-api.js";
import type { Cursor } from "./feed-cursor.js";
import type { Changed } from "./feed-page.js";

type Survivors = NonNullable<Cursor["survivors"]>;
type StateChange = Extract<FeedChange, { kind: "state" }>;

export interface FillRequest extends Pick<ChangesRequest, "bucket" | "limit" | "hedge" | "allowance"> {
  readonly level: Level;
  /** The time for all reads. */
  readonly time: RequestTime;
}

type SurvivorsOutcome =
  { readonly ok: true; readonly cells: readonly StateChange[]; readonly rest: Survivors | undefined } | Failed;

export interface Filled {
  readonly changes: readonly FeedChange[];
  /** How many of the changed keys, cells and ranges are on the page. They are the first ones. */
  readonly count: number;
  /** What is left of the last clear's range. */
  readonly survivors: Survivors | undefined;
}

const RANGES_AT_ONCE_MAX = 32;

/** Reads the first cells of a cleared range, at most `limit`. */
export function readSurvivors(
  deps: CoordinatorDeps,
  { bucket, level, limit, hedge, time, allowance }: FillRequest,
  { key, range: { from, to } }: Survivors,
  done: (outcome: SurvivorsOutcome) => void,
): void {
  const bounds = { key, from: from.length > 0 ? from : undefined, to: endOf(to) };
  const how = { level, timeoutMs: time.remainingMs, hedge, allowance, readRepair: true } as const;
  range(deps, { bucket, ...bounds, cellsMax: limit, ...how }, (outcome) => {
    if (!outcome.ok) return done(outcome);
    const cells = outcome.cells.map(({ sort, view }): StateChange => ({ kind: "state", key, sort, view }));
    done({ ok: true, cells, rest: outcome.next && { key, range: { from: outcome.next, to } } });
  });
}

export class PageFiller {
  private readonly states: FeedChange[] = [];
  /** The clears and their survivors. These were read after the states, and come after them so that no cell goes back. */
  private readonly clears: FeedChange[] = [];
  private count = 0;
  private valueBytes = 0;
  /** The first survivors of the next clears. */
  private readonly readAhead = new Map<Changed, SurvivorsOutcome>();
  private rangesAtOnce = 1;

  constructor(
    private readonly deps: CoordinatorDeps,
    private readonly request: FillRequest,
    private readonly changed: readonly Changed[],
    private readonly done: (filled: Filled) => void,
  ) {}

  /** Adds the next changes, and calls `done` when no more are left or fit. */
  fill(): void {
    for (let next = this.changed[this.count]; next !== undefined && this.room > 0; next = this.changed[this.count]) {
      if (next.cleared !== undefined) return this.addClear(next, next.cleared);
      const { key, sort, view } = next;
      this.add(this.states, { kind: "state", key, sort: sort.length > 0 ? sort : undefined, view: view as View });
      this.count++;
    }
    this.end(undefined);
  }

  /** For how many further changes the page has room. */
  private get room(): number {
    if (this.valueBytes >= this.deps.limits.batchAnswerBytesMax) return 0;
    return this.request.limit - this.states.length - this.clears.length;
  }

  private addClear(changed: Changed, cleared: SortRange): void {
    const outcome = this.readAhead.get(changed);
    if (outcome === undefined) {
      return this.clears.length > 0 && this.request.time.isMostlyOver ? this.end(undefined) : this.readNextRanges();
    }
    const { key } = changed;
    this.clears.push({ kind: "clear", key, from: cleared.from, to: endOf(cleared.to) });
    this.count++;
    this.addSurvivors({ key, range: cleared }, outcome);
  }

  private addSurvivors(asked: Survivors, outcome: SurvivorsOutcome): void {
    // The reader meets the failure with its next request, if it lasts.
    if (!outcome.ok) return this.end(asked);
    for (const cell of outcome.cells) {
      if (this.room === 0) return this.end({ ...asked, range: { ...asked.range, from: cell.sort as Uint8Array } });
      this.add(this.clears, cell);
    }
    const { rest } = outcome;
    if (rest === undefined) return this.fill();
    if (this.room === 0 || this.request.time.isMostlyOver) return this.end(rest);
    readSurvivors(this.deps, { ...this.request, limit: this.room }, rest, (more) => this.addSurvivors(rest, more));
  }

  /** Reads ever more ranges at a time, since the first one may fill the page, or all may be empty. They share the room. */
  private readNextRanges(): void {
    const ranges = new Map<Changed, Survivors>();
    for (const changed of this.changed.slice(this.count, this.count + this.room)) {
      if (changed.cleared === undefined) continue;
      const survivors = { key: changed.key, range: changed.cleared };
      // If a cell were read twice at the same time, its older state could come second.
      if (ranges.size >= this.rangesAtOnce || ranges.values().some((other) => overlap(other, survivors))) break;
      ranges.set(changed, survivors);
    }
    this.rangesAtOnce = Math.min(2 * this.rangesAtOnce, RANGES_AT_ONCE_MAX);
    this.readAhead.clear();
    const request = { ...this.request, limit: Math.ceil(this.room / ranges.size) };
    for (const [changed, survivors] of ranges) {
      readSurvivors(this.deps, request, survivors, (outcome) => {
        if (this.readAhead.set(changed, outcome).size === ranges.size) this.fill();
      });
    }
  }

  private add(changes: FeedChange[], change: StateChange): void {
    changes.push(change);
    for (const { value } of change.view.contents) this.valueBytes += value.length;
  }

  private end(survivors: Survivors | undefined): void {
    this.done({ changes: [...this.states, ...this.clears], count: this.count, survivors });
  }
}

function endOf(to: Uint8Array): Uint8Array | undefined {
  return equalBytes(to, BEHIND_ALL_SORTS) ? undefined : to;
}

function overlap({ key, range: a }: Survivors, { key: otherKey, range: b }: Survivors): boolean {
  return equalBytes(key, otherKey) && compareBytes(a.from, b.to) < 0 && compareBytes(b.from, a.to) < 0;
}
