/**
 * How many records an import has in all, and so how far it has come and how long the rest takes.
 *
 * The position in the file does not tell that, because buffers, gzip and sorting read far ahead of what is stored.
 */
import { grouped, type ProgressState, span } from "../output/terminal.js";
import type { Progress } from "./progress.js";
import type { ImportRecord } from "./records.js";
import type { Source } from "./source.js";

type Counts = Pick<Progress, "records" | "failed">;

const NEWLINE = 10;

export class Forecast {
  /** The size of the whole text. That of a pipe is never known. */
  private size: { readonly bytes: number; readonly lines: number } | undefined;
  private readonly read = { records: 0, bytes: 0, place: 0, isAll: false };

  /** `unit` is what the places of the records count, and `begin` is what earlier runs have done. */
  constructor(
    private readonly unit: string,
    private readonly begin: Counts,
  ) {}

  /** Reads the file beside the import, and much faster, because it parses nothing. */
  async measure(open: () => Promise<Source>, signal: AbortSignal): Promise<void> {
    const size = { bytes: 0, lines: 0 };
    try {
      for await (const chunk of (await open()).chunks) {
        if (signal.aborted) return;
        size.bytes += chunk.length;
        for (let at = chunk.indexOf(NEWLINE); at >= 0; at = chunk.indexOf(NEWLINE, at + 1)) size.lines++;
      }
      this.size = size;
    } catch {
      // The import meets the same damage, and reports it.
    }
  }

  async *counting(records: AsyncIterable<ImportRecord>): AsyncGenerator<ImportRecord> {
    const { read } = this;
    for await (const record of records) {
      read.records++;
      if (record.place !== read.place) read.bytes += record.raw.length + 1;
      read.place = record.place;
      yield record;
    }
    read.isAll = true;
  }

  /** The progress line. The rate, and with it the time, is that of this run only. */
  stateAt({ records, failed }: Counts, elapsedMs: number): ProgressState {
    const done = records + failed;
    const doneNow = done - this.begin.records - this.begin.failed;
    const total = this.total && Math.max(done, this.total);

    const perSecond = ((records - this.begin.records) / elapsedMs) * 1000;
    const left = total && doneNow > 0 ? `, ${span((elapsedMs * (total - done)) / doneNow)} left` : "";
    const failures = failed > 0 ? `, ${grouped(failed)} failed` : "";
    const text = `${grouped(records)} records, ${grouped(perSecond)}/s${left}${failures}`;
    return { share: total && done / total, text };
  }

  /** Lines foretell records better than bytes do, because records differ in size. */
  private get total(): number | undefined {
    const { read, size } = this;
    if (read.isAll) return read.records;
    if (size === undefined || read.records === 0) return undefined;
    const hasLines = this.unit === "line" && read.place <= size.lines;
    return read.records * (hasLines ? size.lines / read.place : size.bytes / read.bytes);
  }
}
