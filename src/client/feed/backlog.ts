/**
 * What one watch has yet to read: the cells that have changed or expired since its caller last asked. It has their names
 * and no values, so a slow caller gets the latest states.
 */
import type { ChangeResponse } from "../../api/responses.js";
import { compareBytes, utf8 } from "../../util/bytes.js";

/** The sort key of a cell, or undefined for the one value of a key that is no row. */
export type Sort = string | undefined;

export interface Work {
  /** Whether all that is watched has to be read, because it is not known what has changed. */
  readonly isAll: boolean;
  /** The cleared ranges. They are yielded first, because the cells that survive them are among `sorts`, now or later. */
  readonly clears: readonly ChangeResponse[];
  readonly sorts: readonly Sort[];
}

/** The watch of a row that is behind by more cells and ranges than this begins again. */
export const BACKLOG_MAX = 50_000;
/** The expiries of a row are looked through at most once in this time. */
const EXPIRY_STEP_MS = 100;
/** The longest pause before a value is read again that a node still returns after its time, because clocks differ. */
const OVERDUE_PAUSE_MS_MAX = 1000;

/** All times are those of the nodes, in milliseconds since 1970. */
export class Backlog {
  /** When the expiries have to be looked through next. */
  dueAtMs = Number.POSITIVE_INFINITY;
  private isAll = false;
  private readonly clears = new Map<string, ChangeResponse>();
  private readonly sorts = new Set<Sort>();
  private readonly expiries = new Map<Sort, number>();

  addAll(): void {
    this.isAll = true;
    this.clears.clear();
    this.sorts.clear();
  }

  add(change: ChangeResponse): void {
    if (this.isAll) return;
    if (change.kind === "clear") this.clears.set(JSON.stringify([change.from, change.to]), change);
    else this.sorts.add(change.sort);
    if (this.clears.size + this.sorts.size > BACKLOG_MAX) this.addAll();
  }

  /** Notes when a state that has been read will change by itself, which is when the first of its values expires. */
  onRead(state: ChangeResponse, nowMs: number): void {
    const endsMs = (state.siblings ?? [state]).flatMap(({ expiresAt }) => (expiresAt ? Date.parse(expiresAt) : []));
    if (endsMs.length === 0) return void this.expiries.delete(state.sort);
    const endMs = Math.min(...endsMs);
    const atMs = endMs > nowMs ? endMs : nowMs + Math.min(nowMs - endMs + EXPIRY_STEP_MS, OVERDUE_PAUSE_MS_MAX);
    this.expiries.set(state.sort, atMs);
    this.dueAtMs = Math.min(this.dueAtMs, atMs);
  }

  /** Removes and returns what is to be done now, if there is anything. */
  take(nowMs: number): Work | undefined {
    const { isAll } = this;
    const clears = [...this.clears.values()];
    if (isAll) this.expiries.clear();
    if (clears.length > 0) this.forgetExpiriesIn(clears);
    if (nowMs >= this.dueAtMs) this.addExpired(nowMs);
    const sorts = [...this.sorts];
    this.isAll = false;
    this.clears.clear();
    this.sorts.clear();
    return isAll || clears.length > 0 || sorts.length > 0 ? { isAll, clears, sorts } : undefined;
  }

  private forgetExpiriesIn(clears: readonly ChangeResponse[]): void {
    const ranges = clears.map(({ from = "", to }) => ({ from: utf8(from), to: to === undefined ? to : utf8(to) }));
    for (const sort of this.expiries.keys()) {
      const bytes = utf8(sort ?? "");
      const isCleared = ranges.some(
        ({ from, to }) => compareBytes(from, bytes) <= 0 && (to === undefined || compareBytes(bytes, to) < 0),
      );
      if (isCleared) this.expiries.delete(sort);
    }
  }

  private addExpired(nowMs: number): void {
    let nextMs = Number.POSITIVE_INFINITY;
    for (const [sort, atMs] of this.expiries) {
      if (atMs <= nowMs) this.sorts.add(sort);
      else nextMs = Math.min(nextMs, atMs);
    }
    this.dueAtMs = Math.max(nextMs, nowMs + EXPIRY_STEP_MS);
  }
}
