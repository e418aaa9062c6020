/**
 * `murmur export`: writes the content of a bucket, as lines that `murmur import` reads.
 *
 * Keys come page by page in the order of their tokens, so an export can continue after any page, and within a wide
 * row after any page of its cells. It is not a snapshot: each key is read when its page comes, and a key that is
 * deleted before that is missing.
 */
import { EXACT_BUCKET, REDIS_BUCKET } from "../../core/config/cluster.js";
import type { ClusterStatus } from "../../server/http/reports/reports.js";
import { utf8 } from "../../util/bytes.js";
import { tokenOf } from "../../util/hash.js";
import { partitionPath } from "../../util/network.js";
import { checkBucket } from "../arguments.js";
import { bucketSettingsIn, sayIfUnknown } from "../connection/bucket-names.js";
import { askJson, type Cluster, type ClusterOptions, openCluster } from "../connection/cluster.js";
import { type KeyPage, PatientRequests } from "../connection/patient-requests.js";
import { CommandFailure, EXIT, type ExitCode, onStopSignals, usage } from "../exit.js";
import { counted, grouped, ProgressLine, say, shown, span } from "../output/terminal.js";
import { COLUMNS, COLUMNS_WITH_KEY64, type Column, csvLine, ndjsonLine, type Write } from "./exported.js";
import { type Output, OutputFile, Stdout } from "./output.js";
import { type ExportPosition, keysFrom, type NextCell, positionOfText, textOfPosition } from "./position.js";

interface ExportOptions extends ClusterOptions {
  readonly output?: string;
  readonly format?: string;
  readonly resume?: boolean;
  readonly after?: string;
  readonly consistency?: string;
}

/** How many keys of a row bucket are listed at the same time. */
const ROWS_AT_ONCE = 16;

export async function exportBucket(bucket: string, options: ExportOptions): Promise<ExitCode> {
  checkBucket(bucket);
  const { output: path, resume = false, after } = options;
  if (resume && path === undefined)
    throw usage("--resume goes on with the file of --output; for stdout there is --after");
  if (after !== undefined && path !== undefined) throw usage("--after is for stdout; a file goes on with --resume");
  const format = options.format ?? (/\.csv(\.gz)?$/i.test(path ?? "") ? "csv" : "ndjson");
  const cluster = await openCluster(options);
  const status = await askJson<ClusterStatus>(cluster, "/v1/cluster");
  const settings = bucketSettingsIn(status, bucket);
  const output =
    path === undefined
      ? new Stdout({ after, records: 0 })
      : new OutputFile(path, { cluster: status.cluster, bucket, format }, resume);
  const isOfRedis = settings.type === "redis" || bucket === REDIS_BUCKET || bucket === EXACT_BUCKET;
  const columns = isOfRedis ? COLUMNS_WITH_KEY64 : COLUMNS;
  const reader = new BucketReader(cluster, bucket, settings, options.consistency);
  const run = new ExportRun(reader, output, bucket, format === "csv" ? columns : undefined);
  const line = new ProgressLine(() => run.progressState(line.elapsedMs));
  const offSignals = onStopSignals(
    () => run.stop(),
    () => process.exit(EXIT.failure),
  );
  try {
    await run.finish();
  } catch (error) {
    line.end();
    const resumeHint = output.resumeHint();
    if (error instanceof CommandFailure && resumeHint !== undefined) say(resumeHint);
    throw error;
  } finally {
    line.end();
    offSignals();
  }
  if (run.records === 0) await sayIfUnknown(bucket, options);
  say(
    `${counted(run.records, "record")} exported in ${span(line.elapsedMs)}${path === undefined ? "" : ` to ${path}`}`,
  );
  return EXIT.ok;
}

class ExportRun {
  records: number;
  /** The lines that are not written yet. */
  private text = "";
  private share = 0;
  private isStopping = false;

  constructor(
    private readonly reader: BucketReader,
    private readonly output: Output,
    private readonly bucket: string,
    /** The columns of a CSV file, or undefined for lines of JSON. */
    private readonly columns: readonly Column[] | undefined,
  ) {
    this.records = output.begin.records;
  }

  stop(): void {
    this.isStopping = true;
  }

  async finish(): Promise<void> {
    const { bucket, columns } = this;
    let position = positionOfText(this.output.begin.after);
    if (columns !== undefined && this.output.begin.after === undefined)
      await this.output.write(`${columns.join(",")}\n`, this.output.begin);
    let page = this.reader.keys(position.page);
    for (;;) {
      const { keys: listed, keys64 = [], next } = await page;
      const keys = keysFrom(listed, position.cell);
      if (keys64.length > 0 && columns?.includes("key64") === false) {
        throw usage(`${bucket} has keys that are not text, and its CSV has no column for them; use --format ndjson`);
      }
      // The next page is requested while the values of this one are read. If it fails, the error is thrown in the next
      // round.
      if (next !== null) page = this.reader.keys(next);
      page.catch(() => {});
      for await (const item of this.reader.writes(keys, keys64, position.cell)) {
        if ("nextCell" in item) await this.flush({ page: position.page, cell: item.nextCell });
        else this.add(item);
      }
      const last = keys.at(-1);
      if (last !== undefined) this.share = shareBefore(last);
      if (next === null) break;
      // A page may be shorter than in the earlier run, and end before the cell at which that run has stopped.
      position = { page: next, cell: last === undefined ? position.cell : undefined };
      await this.flush(position);
    }
    await this.output.write(this.text, { after: undefined, records: this.records });
    this.output.finish();
  }

  private add(write: Write): void {
    const { bucket, columns } = this;
    this.text += `${columns === undefined ? ndjsonLine(bucket, write) : csvLine(bucket, write, columns)}\n`;
    this.records++;
  }

  /** Writes the lines that have been added, and notes that the export goes on at this position. */
  private async flush(position: ExportPosition): Promise<void> {
    await this.output.write(this.text, { after: textOfPosition(position), records: this.records });
    this.text = "";
    if (this.isStopping) throw new CommandFailure(EXIT.failure, "stopped before the end");
  }

  progressState(elapsedMs: number): { readonly share: number; readonly text: string } {
    const perSecond = ((this.records - this.output.begin.records) / elapsedMs) * 1000;
    return { share: this.share, text: `${grouped(this.records)} records, ${grouped(perSecond)}/s` };
  }
}

/** The share of all keys that comes before this one. It is an estimate, because tokens are spread evenly. */
function shareBefore(key: string): number {
  return Number(BigInt.asUintN(64, tokenOf(utf8(key)) + 2n ** 63n)) / 2 ** 64;
}

interface Address {
  readonly bucket: string;
  /** The key if it is text. Otherwise `key64` has it. */
  readonly key?: string;
  readonly key64?: string;
  readonly sort?: string;
}

interface Value {
  readonly value: string;
  readonly contentType: string;
  readonly expiresAt?: string;
  readonly op?: string;
}

interface ReadResult extends Partial<Value> {
  readonly status: number;
  readonly siblings?: readonly Value[];
  readonly code?: string;
  readonly detail?: string;
}

/** Reads a bucket page by page. */
class BucketReader {
  private readonly requests: PatientRequests;
  private readonly hasCells: boolean;
  private readonly isAdded: boolean;

  constructor(
    cluster: Cluster,
    private readonly bucket: string,
    { type, cells }: ClusterStatus["defaults"],
    private readonly level: string | undefined,
  ) {
    this.requests = new PatientRequests(cluster);
    this.hasCells = type === "row";
    this.isAdded = ["counter", "set"].includes(this.hasCells ? (cells ?? "") : type);
  }

  keys(after: string | undefined): Promise<KeyPage> {
    return this.requests.keys(this.bucket, after, this.level);
  }

  /** The writes of these keys, without those before the cell `begin`. Between two pages of a row it names the next cell. */
  async *writes(
    keys: readonly string[],
    keys64: readonly string[],
    begin: NextCell | undefined,
  ): AsyncGenerator<Write | { readonly nextCell: NextCell }> {
    const { bucket } = this;
    yield* this.read(keys64.map((key64) => ({ bucket, key64 })));
    if (!this.hasCells) yield* this.read(keys.map((key) => ({ bucket, key })));
    for (let first = 0; first < keys.length && this.hasCells; first += ROWS_AT_ONCE) {
      const some = keys.slice(first, first + ROWS_AT_ONCE);
      const pages = await Promise.all(some.map((key) => this.cells(key, key === begin?.key ? begin.sort : undefined)));
      for (const [index, key] of some.entries()) {
        let page = pages[index] as Awaited<ReturnType<BucketReader["cells"]>>;
        for (;;) {
          yield* this.read(page.cells.map(({ sort }) => ({ bucket, key, sort })));
          if (page.next === null) break;
          yield { nextCell: { key, sort: page.next } };
          page = await this.cells(key, page.next);
        }
      }
    }
  }

  private cells(key: string, from: string | undefined) {
    const path = partitionPath(this.bucket, key);
    const request = (limit: string) => ({ method: "GET", path, query: { limit, from, r: this.level } }) as const;
    return this.requests.ask<{ cells: readonly { sort: string }[]; next: string | null }>(request, "rangeItemsMax");
  }

  private async *read(addresses: readonly Address[]): AsyncGenerator<Write> {
    let left = addresses;
    while (left.length > 0) {
      const body = (reads: readonly Address[]) =>
        Buffer.from(JSON.stringify({ reads, r: this.level, merge: "never", details: true }));
      const { results } = await this.requests.ask<{ results: readonly ReadResult[] }>(
        (limit) => ({
          method: "POST",
          path: "/v1/batch",
          isRepeatable: true,
          headers: { "Content-Type": "application/json" },
          body: body(left.slice(0, Number(limit))),
        }),
        "batchItemsMax",
      );
      const again: Address[] = [];
      for (const [index, result] of results.entries()) {
        const address = left[index] as Address;
        // Values that did not fit into the answer, and keys whose owners were too slow, are read with the next ones.
        if (result.status === 413 || result.status >= 500) again.push(address);
        else yield* writesOf(address, result, this.isAdded);
      }
      if (again.length === results.length) {
        const { code, detail } = results[0] as ReadResult;
        throw new CommandFailure(EXIT.levelNotMet, `${code}: ${detail}`);
      }
      left = [...again, ...left.slice(results.length)];
    }
  }
}

function* writesOf({ key = "", key64, sort }: Address, result: ReadResult, isAdded: boolean): Generator<Write> {
  if (result.status === 404) return;
  if (result.status >= 400)
    throw new CommandFailure(EXIT.failure, `${shown(key64 ?? key)}: ${result.code}: ${result.detail}`);
  const values = result.status === 300 ? (result.siblings ?? []) : [result as Value];
  for (const { value, contentType, expiresAt, op } of values) {
    const bytes = Buffer.from(value, "base64");
    // A counter or set is exported as a change of an empty one: `{"value":5}` becomes `{"add":5}`.
    const change = isAdded ? bytes.toString().replace('{"value":', '{"add":') : op;
    yield {
      key,
      key64,
      sort,
      content: change === undefined ? { value: bytes, contentType, expiresAt } : { op: change },
    };
  }
}
