/**
 * `murmur import --table`: stores the items of an export in a table of DynamoDB's API.
 *
 * Items are sent in rounds. No round has a key twice, so the later of two items wins. The import keeps no checkpoint,
 * because running it again stores the same items.
 */
import { own } from "../../../server/dynamodb/values/value.js";
import { countOf } from "../../arguments.js";
import { type ClusterOptions, openCluster } from "../../connection/cluster.js";
import { EXIT, type ExitCode, failure } from "../../exit.js";
import { inOneLine } from "../../output/one-line.js";
import { counted, grouped, ProgressLine, print, printJson } from "../../output/terminal.js";
import { CONCURRENCY_MAX, FAILED_AT_START_MAX, showFailure } from "../import.js";
import { RejectedFile } from "../rejected-file.js";
import { openSource } from "../source.js";
import { dataFilesAt } from "./files.js";
import { type ItemRecord, itemRecords, type Origin } from "./records.js";
import { BATCH_ITEMS_MAX, TableWriter } from "./writer.js";

interface TableImportOptions extends ClusterOptions {
  readonly table: string;
  readonly rejected?: string;
  readonly concurrency: string;
}

const ROUND_BYTES = 4 * 1024 * 1024;

export async function importTable(path: string, options: TableImportOptions): Promise<ExitCode> {
  const concurrency = countOf("--concurrency", options.concurrency, CONCURRENCY_MAX);
  const files = dataFilesAt(path);
  const writer = new TableWriter(await openCluster(options), options.table);
  const keyNames = await writer.keyNames();
  const rejectedFile = options.rejected === undefined ? undefined : new RejectedFile(options.rejected);
  const run = new TableImport(writer, keyNames, concurrency, rejectedFile);
  try {
    for (const file of files) await run.read(file);
    await run.sendRound();
  } finally {
    run.line.end();
    rejectedFile?.close();
  }
  const { stored: records, failed } = run;
  const seconds = Math.max(1, Math.round(run.line.elapsedMs)) / 1000;
  const perSecond = Math.round(records / seconds);
  if (options.json) printJson({ records, failed, seconds, perSecond });
  else print(`${run.totals()}, ${seconds.toFixed(1)} s, ${grouped(perSecond)}/s`);
  return failed > 0 ? EXIT.failure : EXIT.ok;
}

class TableImport {
  stored = 0;
  failed = 0;
  readonly line = new ProgressLine(() => this.writer.yielding.addTo({ share: undefined, text: this.totals() }));
  private readonly round = new Map<string, ItemRecord>();
  private roundBytes = 0;

  constructor(
    private readonly writer: TableWriter,
    private readonly keyNames: readonly string[],
    private readonly concurrency: number,
    private readonly rejectedFile: RejectedFile | undefined,
  ) {}

  totals(): string {
    return `${counted(this.stored, "item")}, ${grouped(this.failed)} failed`;
  }

  async read(file: string): Promise<void> {
    for await (const record of itemRecords(await openSource(file, "utf-8"))) {
      if ("trouble" in record) this.reject(record, record.trouble);
      else await this.add(record);
      if (this.stored > 0 || this.failed < FAILED_AT_START_MAX) continue;
      await this.sendRound();
      if (this.stored === 0) {
        throw failure(`the first ${this.failed} items have all failed; is this an export of that table?`);
      }
    }
  }

  async sendRound(): Promise<void> {
    const records = [...this.round.values()];
    this.round.clear();
    this.roundBytes = 0;
    const sending: Promise<void>[] = [];
    while (records.length > 0) sending.push(this.send(records.splice(0, BATCH_ITEMS_MAX)));
    // All batches end before a failure is thrown, because they write to the file of rejected items.
    for (const outcome of await Promise.allSettled(sending)) {
      if (outcome.status === "rejected") throw outcome.reason;
    }
  }

  private async add(record: ItemRecord): Promise<void> {
    const key = JSON.stringify(this.keyNames.map((name) => own(record.item, name)));
    if (this.round.has(key) || this.round.size >= this.concurrency || this.roundBytes >= ROUND_BYTES)
      await this.sendRound();
    this.round.set(key, record);
    this.roundBytes += record.raw.length;
  }

  private async send(batch: readonly ItemRecord[]): Promise<void> {
    const refusals = await this.writer.store(batch.map(({ item }) => item));
    for (const [index, refusal] of refusals.entries()) {
      if (refusal === undefined) this.stored++;
      else this.reject(batch[index] as ItemRecord, refusal);
    }
  }

  private reject({ file, place, raw }: Origin, reason: string): void {
    this.rejectedFile?.add({ place, raw, reason });
    showFailure(this.line, ++this.failed, `${file}:${place}: ${inOneLine(reason)}`, this.rejectedFile);
  }
}
