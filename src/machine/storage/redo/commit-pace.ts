/**
 * Decides when SQLite's open transaction is committed. A commit holds the event loop while it writes each changed page,
 * and SQLite does not tell how many there are. So their number is estimated from the pages for a row in the last commit.
 */
import type { Write } from "../../../core/ports.js";

/** A commit of so many pages takes about ten milliseconds. With half as many, batches of ten are a tenth slower. */
const PAGES_MAX = 2048;
/** On a small disk the WAL has a lower limit, which one commit must not fill. */
const SHARE_OF_WAL = 1 / 4;
/** Limits the error of the estimate when the writes begin to scatter, and the time of a replay. */
const ROWS_FOR_A_PAGE_MAX = 4;
/** A copy of store.db alone is promised every write after a second. The rest is for a late timer. */
const OPEN_MS_MAX = 800;

export class CommitPace {
  /** The rows in the open transaction. A row counts once more for each page that its value fills. */
  private rows = 0;
  private rowsMax: number;
  private readonly pagesMax: number;

  constructor(
    private readonly pageBytes: number,
    walBytesMax: number,
  ) {
    this.pagesMax = Math.min(PAGES_MAX, Math.ceil((walBytesMax * SHARE_OF_WAL) / pageBytes));
    this.rowsMax = this.pagesMax / 2;
  }

  get isDue(): boolean {
    return this.rows >= this.rowsMax;
  }

  /** What the open transaction may add to the WAL, if each row lies on a page of its own. */
  get openBytes(): number {
    return this.rows * this.pageBytes;
  }

  /** How long a new transaction may stay open. */
  openMs(): number {
    return scattered(OPEN_MS_MAX);
  }

  onStaged(writes: readonly Write[]): void {
    for (const { value } of writes) this.rows += 1 + Math.floor((value?.length ?? 0) / this.pageBytes);
  }

  onCommitted(pages: number): void {
    const rowsForAPage = Math.min(ROWS_FOR_A_PAGE_MAX, this.rows / Math.max(1, pages));
    // A few rows say little, because every commit writes some pages that have none of them.
    const least = this.isDue ? 0 : this.pagesMax / 2;
    this.rowsMax = Math.max(1, least, scattered(this.pagesMax * rowsForAPage));
    this.rows = 0;
  }
}

/** The replicas of a key get the same writes. If they committed at the same moment, no hedge could avoid that pause. */
function scattered(limit: number): number {
  return limit * (1 - Math.random() / 4);
}
