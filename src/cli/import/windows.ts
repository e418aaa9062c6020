/**
 * Sorts the records of an import by the tokens of their keys, window by window.
 *
 * A node stores its records in the order of their tokens. A batch of neighbouring tokens therefore changes a few pages,
 * where a batch in the order of the file changes one page for each record.
 *
 * The sort is stable, so the writes of a key keep their order. Only the file decides where a window ends, so a resumed
 * import makes the same batches as the first run.
 */
import { tokenOf } from "../../util/hash.js";
import { type Batch, type BatchPlan, batchesOf } from "./batches.js";
import type { ImportRecord } from "./records.js";

/** Records that follow each other in the file. */
interface Window {
  readonly records: readonly ImportRecord[];
  /** The place of the first record after the window. */
  readonly next: number;
}

/** A smaller file is imported in a moment anyway. Pipes have the size 0, so their records are sent as they come. */
const SORTED_FILE_BYTES_MIN = 1024 * 1024;
const WINDOW_BATCHES_MAX = 512;
const WINDOW_BYTES_MAX = 32 * 1024 * 1024;
/** Windows begin small and grow by this factor, so that a mistake in the options shows at once. */
const GROWTH = 8;

/** The most records in a window of a new import; undefined if the file is not worth sorting. */
export function windowFor(fileBytes: number, batchRecords: number): number | undefined {
  return fileBytes < SORTED_FILE_BYTES_MIN ? undefined : WINDOW_BATCHES_MAX * batchRecords;
}

/** The batches of all windows from the place `begin` on. Only the last batch of a window names a place to resume at. */
export async function* sortedBatchesOf(
  records: AsyncIterable<ImportRecord>,
  plan: BatchPlan,
  windowRecordsMax: number,
  begin: number,
): AsyncGenerator<Batch> {
  for await (const window of oneAhead(windowsOf(records, plan.recordsMax, windowRecordsMax))) {
    if (window.next <= begin) continue;
    const ranked = window.records.map((record) => ({ record, rank: rankOf(record) }));
    const sorted = ranked.sort((a, b) => a.rank - b.rank).map(({ record }) => record);
    let left = sorted.length;
    for await (const batch of batchesOf(sorted, plan)) {
      left -= batch.records;
      yield { ...batch, next: left === 0 ? window.next : undefined };
    }
  }
}

/** Reads the next item while the caller works on the present one, so that the cluster does not wait for the file. */
async function* oneAhead<Item>(items: AsyncGenerator<Item>): AsyncGenerator<Item> {
  try {
    for (let present = await items.next(); !present.done;) {
      const upcoming = items.next();
      // A failure is thrown below, when the caller asks for that item.
      upcoming.catch(() => {});
      yield present.value;
      present = await upcoming;
    }
  } finally {
    await items.return(undefined);
  }
}

/** Cuts the records into windows, in the order of the file. The first window has `firstRecords` records. */
async function* windowsOf(
  records: AsyncIterable<ImportRecord>,
  firstRecords: number,
  recordsMax: number,
): AsyncGenerator<Window> {
  let open: ImportRecord[] = [];
  let bytes = 0;
  let wanted = firstRecords;
  for await (const record of records) {
    const isFull = open.length >= wanted || bytes >= WINDOW_BYTES_MAX;
    // A checkpoint names a place, so the records of one place stay together.
    if (isFull && record.place !== open.at(-1)?.place) {
      yield { records: open, next: record.place };
      open = [];
      bytes = 0;
      wanted = Math.min(recordsMax, wanted * GROWTH);
    }
    open.push(record);
    bytes += record.raw.length;
  }
  const last = open.at(-1);
  if (last !== undefined) yield { records: open, next: last.place + 1 };
}

/** Where a record sorts. A number is quicker to compare than a whole token, and neighbours stay neighbours. */
function rankOf(record: ImportRecord): number {
  if ("trouble" in record) return -(2 ** 52);
  const { key, key64 } = record.write;
  return Number(tokenOf(key64 === undefined ? Buffer.from(key) : Buffer.from(key64, "base64")) >> 12n);
}
