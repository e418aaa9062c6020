/**
 * `murmur export`: writes the content of a bucket, as lines that `murmur import` reads.
 */

import { EXACT_BUCKET, REDIS_BUCKET } from "../../core/config/cluster.js";
import { checkBucket, checkKey } from "../arguments.js";
import { bucketNamed } from "../connection/bucket-names.js";
import type { ClusterOptions } from "../connection/cluster.js";
import { CommandFailure, EXIT, type ExitCode, failure, onStopSignals, usage } from "../exit.js";
import { counted, grouped, ProgressLine, say, span } from "../output/terminal.js";
import type { AsOfOptions } from "../stores/as-of.js";
import { COLUMNS, COLUMNS_WITH_KEY64, csvLine, ndjsonLine, type Write } from "./exported.js";
import { FieldTable } from "./field-table.js";
import { ALL, allColumns, parseColumns } from "./fields.js";
import { clusterSource } from "./from-cluster.js";
import { type Output, OutputFile, Stdout } from "./output.js";
import type { ExportSource, PageEnd } from "./source.js";

interface ExportOptions extends ClusterOptions, AsOfOptions {
  readonly output?: string;
  readonly format?: string;
  readonly columns?: string;
  readonly to?: string;
  readonly resume?: boolean;
  readonly after?: string;
  readonly consistency?: string;
  readonly fromBackup?: readonly string[];
  readonly fromShelf?: boolean;
  readonly at?: string;
  readonly key?: string;
  readonly force?: boolean;
  readonly allowInconsistent?: boolean;
}

// biome-ignore lint/complexity/noExcessiveCognitiveComplexity: This function is older than the limit.
export async function exportBucket(name: string, options: ExportOptions): Promise<ExitCode> {
  const { output: path, resume = false, after, fromBackup } = options;
  if (resume && path === undefined)
    throw usage("--resume goes on with the file of --output; for stdout there is --after");
  if (after !== undefined && path !== undefined) throw usage("--after is for stdout; a file goes on with --resume");
  const isOfPast = (fromBackup ?? options.asOf) !== undefined;
  if (!isOfPast && (options.at ?? options.force) !== undefined)
    throw usage("--at and --force go with --from-backup DIR, and --force also with --as-of TIME");
  if (!isOfPast && options.allowInconsistent)
    throw usage("--allow-inconsistent goes with --from-backup DIR or --as-of TIME");
  if (!isOfPast && (options.archive ?? options.key) !== undefined)
    throw usage("--archive and --key go with --as-of TIME, and --key also with --from-backup DIR");
  if (!isOfPast && options.source !== undefined) throw usage("--source goes with --as-of TIME");
  if (isOfPast && options.consistency !== undefined) throw usage("--consistency is for the cluster, not for --as-of");
  if (options.key !== undefined) checkKey(options.key);
  if (options.columns !== undefined && options.format === "ndjson") throw usage("--columns writes CSV, not ndjson");
  if (options.to !== undefined && options.format === "ndjson") throw usage("--to writes a table, not ndjson");
  const columns = options.columns ?? (options.to && ALL);
  const named = columns === undefined ? undefined : parseColumns(columns);
  if (named?.includes(ALL) && after !== undefined)
    throw usage("--after: name the columns of the first part with --columns, because the fields may have changed");

  const bucket = !isOfPast && !options.fromShelf ? await bucketNamed(name, options) : name;
  checkBucket(bucket);
  const open = () => sourceOf(bucket, options);
  const all = named?.includes(ALL) ? await allColumns(await open()) : undefined;
  const table = named && new FieldTable(named, all, options.to);

  const source = await open();
  try {
    return await exportFrom(source, bucket, table, options);
  } finally {
    source.close?.();
  }
}

async function sourceOf(bucket: string, options: ExportOptions): Promise<ExportSource> {
  const { fromBackup, fromShelf } = options;
  if (fromShelf) return (await import("./from-shelf.js")).shelfSource(bucket, options);
  if ((fromBackup ?? options.asOf) === undefined) return clusterSource(bucket, options);
  return (await import("./from-backup.js")).backupSource(bucket, fromBackup ?? [], options);
}

async function exportFrom(
  source: ExportSource,
  bucket: string,
  table: FieldTable | undefined,
  options: ExportOptions,
): Promise<ExitCode> {
  const { output: path, resume = false, after, to: reader } = options;
  const columns = table?.all === undefined ? options.columns : JSON.stringify(table.names);
  const format = options.format ?? (/\.csv(\.gz)?$/i.test(path ?? "") ? "csv" : "ndjson");
  const output =
    path === undefined
      ? new Stdout({ after, records: 0 })
      : new OutputFile(
          path,
          { cluster: source.cluster, bucket, format, columns, reader, backup: source.backup },
          resume,
        );
  const run = new ExportRun(source, output, table ?? linesOf(format, bucket, source.type));
  const line = new ProgressLine(() => run.progressState(line.elapsedMs));
  try {
    using _signals = onStopSignals(() => run.stop());
    using _progress = line;
    await run.finish();
  } catch (error) {
    const resumeHint = output.resumeHint();
    if (error instanceof CommandFailure && resumeHint !== undefined) say(resumeHint);
    throw error;
  }
  if (run.records > 0) for (const notice of table?.notices() ?? []) say(notice);
  await source.saySettings(run.records);
  await source.sayFindings(run.records);
  say(
    `${counted(run.records, "record")} exported in ${span(line.elapsedMs)}${path === undefined ? "" : ` to ${path}`}`,
  );
  return EXIT.ok;
}

/** How records become lines, which are without their line breaks. */
interface Lines {
  header?(): string | undefined;
  lineOf(write: Write): string;
}

/** The forms that an import takes back. */
function linesOf(format: string, bucket: string, type: string): Lines {
  if (format !== "csv") return { lineOf: (write) => ndjsonLine(bucket, write) };
  const isOfRedis = type === "redis" || bucket === REDIS_BUCKET || bucket === EXACT_BUCKET;
  const columns = isOfRedis ? COLUMNS_WITH_KEY64 : COLUMNS;
  return {
    header: () => columns.join(","),
    lineOf(write) {
      if (write.key64 === undefined || isOfRedis) return csvLine(bucket, write, columns);
      throw usage(`${bucket} has keys that are not text, and its CSV has no column for them; use --format ndjson`);
    },
  };
}

class ExportRun {
  records: number;
  /** The lines that are not written yet. */
  private text = "";
  private share = 0;
  private isStopping = false;

  constructor(
    private readonly source: ExportSource,
    private readonly output: Output,
    private readonly lines: Lines,
  ) {
    this.records = output.begin.records;
  }

  stop(): void {
    this.isStopping = true;
  }

  async finish(): Promise<void> {
    const header = this.lines.header?.();
    const items = this.source.read(this.output.begin.after);
    if (header !== undefined && this.output.begin.after === undefined)
      await this.output.write(`${header}\n`, this.output.begin);
    for await (const item of items) {
      if ("share" in item) await this.flush(item);
      else this.add(item);
    }
    await this.output.write(this.text, { after: undefined, records: this.records });
    this.output.finish();
  }

  private add(write: Write): void {
    this.text += `${this.lines.lineOf(write)}\n`;
    this.records++;
  }

  /** Writes the lines that have been added, and notes that the export goes on at this position. */
  private async flush({ after, share }: PageEnd): Promise<void> {
    this.share = share;
    await this.output.write(this.text, { after, records: this.records });
    this.text = "";
    if (this.isStopping) throw failure("stopped before the end");
  }

  progressState(elapsedMs: number): { readonly share: number; readonly text: string } {
    const perSecond = ((this.records - this.output.begin.records) / elapsedMs) * 1000;
    return { share: this.share, text: `${grouped(this.records)} records, ${grouped(perSecond)}/s` };
  }
}
