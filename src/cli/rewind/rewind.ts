/**
 * `murmur bucket rewind`: makes a bucket equal to its backup, by ordinary writes of the records that differ.
 *
 * A first pass only compares. So the question has the numbers, and a damaged backup is refused before the first write.
 */
import type { ClusterStatus } from "../../api/reports/reports.js";
import { DEFAULT_LIMITS } from "../../core/config/limits.js";
import { confirm } from "../confirm.js";
import { askJson, openCluster } from "../connection/cluster.js";
import { refuseIfTooOld } from "../connection/library.js";
import { CommandFailure, EXIT, type ExitCode, failure, onStopSignals } from "../exit.js";
import { shareBefore } from "../export/from-cluster.js";
import { inOneLine } from "../output/one-line.js";
import { counted, grouped, ProgressLine, print, printJson, say, shown } from "../output/terminal.js";
import { differencesOf, differencesText } from "./differences.js";
import type { Comparison, LiveBucket } from "./live-bucket.js";
import { itemKeyOf } from "./live-table.js";
import { checkOptions, type RewindOptions, rewindCommand } from "./options.js";
import { Past } from "./past.js";
import { bucketTarget, type Target, tableTarget } from "./target.js";
import { Undo } from "./undo.js";
import { addressText, bytesOfRecord, differing, inBatches, type OnSpared, type PastRecord, walkOf } from "./walk.js";
import { riskOfWriters } from "./writers.js";

const BATCH_READS = 1000;
/** The writes of an agreed bucket take long, and all those of a batch must meet one deadline. */
const BATCH_WRITES = 250;
/** If the differences take more memory, the second pass walks through the whole bucket again. */
const KEPT_BYTES_MAX = 16 * 1024 * 1024;
const FAILURES_SHOWN_MAX = 20;
const WRITTEN_MEANWHILE = "it was written during the rewind: stop the bucket's writers, or spare them with --until";

export async function rewindBucket(name: string, options: RewindOptions): Promise<ExitCode> {
  checkOptions(name, options);
  const cluster = await openCluster(options);
  const status = await askJson<ClusterStatus>(cluster, "/v1/cluster");
  refuseIfTooOld(status);

  using past = await Past.open(name, options);
  // An exit removes the temporary files of `--as-of`, which the signal itself would leave behind.
  using _signals = onStopSignals(() => process.exit(EXIT.failure));
  const { source, table } = past;
  const other = past.otherCluster(status);
  if (other !== undefined && options.into === undefined)
    throw failure(`${other}: ${past.isLimited ? "leave out --until, and " : ""}add --into ${name} if you mean that`);
  if (other === undefined && past.lacksId)
    say("warning: the backup is too old to have a cluster id, so only the clusters' names were compared");

  const target = await (table === undefined
    ? bucketTarget(cluster, status, options.into ?? name, source, options)
    : tableTarget(cluster, status, options.into, source, table, options));
  await new Rewind(name, options, past, target, status).run();
  return EXIT.ok;
}

class Rewind {
  private readonly counts = { create: 0, update: 0, delete: 0, equal: 0 };
  /** The records that `--until` leaves because they were written since, by the texts of their addresses. */
  private readonly left = new Map<string, object>();
  private readonly failed = new Set<string>();
  /** The largest present value that the rewind would replace or delete. */
  private largest = { bytes: 0, place: "" };

  constructor(
    private readonly name: string,
    private readonly options: RewindOptions,
    private readonly past: Past,
    private readonly target: Target,
    private readonly status: ClusterStatus,
  ) {}

  async run(): Promise<void> {
    const { name, options, past, target } = this;
    const differences = await this.compare();
    this.saySummary();
    const isDone = differences?.length === 0 && target.live !== undefined;
    if (options.dryRun || isDone) return this.end("nothing was changed");
    this.requireStoppedWriters();

    const same = { ...options, ...past.times };
    const undo = this.needsUndo()
      ? new Undo(target.name, past, this.status, options, rewindCommand(name, same))
      : undefined;
    undo?.requireCandidate();
    if (undo !== undefined) this.requireWritableValues();
    const subject = `${past.table === undefined ? "bucket" : "table"} ${target.name}`;
    const question = `Make these changes to the ${subject} of the cluster ${shown(this.status.cluster)}?`;
    if (!options.yes) await confirm(question, "changed");

    const undoCommand = await undo?.checkedCommand();
    if (undoCommand !== undefined) say(`to undo the rewind: ${undoCommand}`);
    say(`after an interruption: ${rewindCommand(name, { ...same, resume: past.isLimited, undo: false })}`);

    const live = await target.open();
    await this.correct(live, differences).finally(() => live.close());
    if (!past.isLimited) await this.lookForWriters(live);
    this.end(`${target.name} is rewound`, { failed: this.failed.size, undo: undoCommand });
  }

  /** Counts the differences, and returns them unless they are too many. */
  private async compare(): Promise<PastRecord[] | undefined> {
    const { live, name } = this.target;
    const requireNothing = ({ damaged = [] }: PastRecord) => {
      if (live === undefined && damaged.length > 0)
        throw failure(`${name} was dropped after the end of the mistake: name a later end, or leave out --until`);
    };
    const batches = (onPassed: OnSpared) => {
      const count = (spared: PastRecord) => {
        requireNothing(spared);
        this.counts.equal++;
        onPassed(spared);
      };
      return inBatches(this.past.isLimited ? this.past.mistakes(name, count) : this.walk(live, count), BATCH_READS);
    };

    const kept: PastRecord[] = [];
    let bytes = 0;
    await withProgress("compared", batches, async (batch, line) => {
      const comparisons: AsyncIterable<Comparison> | Comparison[] =
        live?.compare(batch) ?? batch.map((each) => ({ ...each, present: [], corrections: each.past }));
      for await (const comparison of comparisons) {
        requireNothing(comparison);
        if (!this.note(comparison, line)) continue;
        const { address, past, damaged } = comparison;
        bytes += bytesOfRecord(comparison);
        if (bytes <= KEPT_BYTES_MAX) kept.push({ address, past, damaged });
      }
    });
    return bytes <= KEPT_BYTES_MAX ? kept : undefined;
  }

  /** Counts a record, and lists it in a dry run. Returns whether it is to be corrected. */
  private note(record: Comparison, line: ProgressLine): boolean {
    const { past, present, corrections, isChangedSince } = record;
    const last = corrections.at(-1);
    const change = !last ? "equal" : last === "delete" ? last : present.length === 0 ? "create" : "update";
    if (isChangedSince) this.leave(record, line);
    else this.counts[change]++;
    if (change === "equal") return false;

    if (this.options.dryRun) {
      const verb = isChangedSince ? "leave" : change;
      const differences = differencesOf(present, past);
      const { text, json } = this.placeOf(record);
      line.clear();
      if (this.options.json) printJson({ change: verb, ...json, differences });
      else print(`${verb} ${text}: ${differencesText(differences)}`);
    }
    if (isChangedSince) return false;

    const bytes = Math.max(0, ...present.map((content) => ("value" in content ? content.value.length : 0)));
    if (bytes > this.largest.bytes) this.largest = { bytes, place: this.placeOf(record).text };
    return true;
  }

  private saySummary(): void {
    const { options, past, counts, left } = this;
    // A prefix without keys does not mean that the bucket was empty.
    const isWhole = options.prefix === undefined && !past.isLimited;
    past.source.sayFindings(isWhole ? counts.create + counts.update + counts.equal : 1);
    const changes = (["create", "update", "delete"] as const).map((each) => `${grouped(counts[each])} to ${each}`);
    if (past.isLimited) changes.push(`${grouped(left.size)} to leave`);
    say(
      `${this.target.name}: ${changes.join(", ")}, ${grouped(counts.equal)} ${past.isLimited ? "not affected" : "equal"}`,
    );
    if (!past.isLimited || counts.create + counts.update + counts.delete === 0) return;

    const { asOf, until } = past.times;
    if (until !== undefined) say(`all writes between ${asOf} and ${until} are undone, the good ones too`);
    say("a transaction may be split, because each record is corrected or left by itself");
    const { mayLose, sentence } = riskOfWriters(past, this.target);
    say(mayLose ? `${sentence}, so the writers must be stopped (--writers-stopped)` : sentence);
  }

  private requireStoppedWriters(): void {
    const { options, past, target } = this;
    const { mayLose, sentence } = riskOfWriters(past, target);
    if (!past.isLimited || !mayLose || options.writersStopped) return;
    const remedy = `stop the writers of ${target.name}, and then add --writers-stopped`;
    throw failure(`nothing was changed, because ${sentence}: ${remedy}`);
  }

  /** Nothing is at risk in a bucket without values, or in a copy that is only completed. */
  private needsUndo(): boolean {
    const { options, counts } = this;
    if (!options.undo || this.target.live === undefined) return false;
    const isCopy = (options.into ?? this.name) !== this.name;
    return this.past.isLimited || counts.update + counts.delete + (isCopy ? 0 : counts.equal) > 0;
  }

  /** A collection of Redis' clients can grow beyond what one write may have, and the undo writes it at once. */
  private requireWritableValues(): void {
    const { bytes, place } = this.largest;
    const { valueBytesMax = DEFAULT_LIMITS.valueBytesMax } = this.status;
    if (bytes <= valueBytesMax || this.past.table !== undefined) return;
    const size = `it has ${grouped(bytes)} bytes, and valueBytesMax is ${grouped(valueBytesMax)}`;
    const remedy = "raise that limit, or do without an undo with --no-undo";
    throw failure(`nothing was changed, because the undo could not write ${place} again: ${size}; ${remedy}`);
  }

  private correct(live: LiveBucket, differences: PastRecord[] | undefined): Promise<void> {
    const batches = (onPassed: OnSpared) => inBatches(differences ?? this.walk(live, onPassed), BATCH_WRITES);
    return withProgress("rewound", batches, async (batch, line) => {
      for (const { record, reason, wasWritten } of await live.correct(batch)) {
        if (reason === undefined) this.leave(record, line, wasWritten);
        else this.fail(record, reason, line);
      }
    });
  }

  /** A writer may have changed or added any record since the comparison, and only another one can tell. */
  private lookForWriters(live: LiveBucket): Promise<void> {
    const batches = (onPassed: OnSpared) => inBatches(this.walk(live, onPassed), BATCH_READS);
    return withProgress("checked", batches, async (batch, line) => {
      for await (const record of live.compare(batch))
        if (record.corrections.length > 0) this.fail(record, WRITTEN_MEANWHILE, line);
    });
  }

  /** How a record is named in a line, and in JSON. */
  private placeOf(record: Comparison): { readonly text: string; readonly json: object } {
    const { table } = this.past;
    if (table === undefined) return { text: addressText(record.address), json: record.address };
    const key = itemKeyOf(table, record);
    const text = Object.values(key).map(({ S, N, B }) => shown(S ?? N ?? B ?? ""));
    return { text: text.join(" "), json: { table: this.target.name, key } };
  }

  private leave(record: Comparison, line: ProgressLine, wasWritten = false): void {
    const what = wasWritten
      ? "its correction was written, and it has changed since"
      : "left, because it has changed since";
    const { text: place, json } = this.placeOf(record);
    if (!this.left.has(place) && !this.options.dryRun) line.interject(`${place}: ${what}`);
    this.left.set(place, wasWritten ? { ...json, corrected: true } : json);
  }

  private fail(record: Comparison, reason: string, line: ProgressLine): void {
    const place = this.placeOf(record).text;
    if (this.failed.has(place)) return;
    if (this.failed.add(place).size <= FAILURES_SHOWN_MAX) line.interject(`${place}: ${inOneLine(reason)}`);
  }

  private end(sentence: string, outcome: object = {}): void {
    const { options, past, counts, left, failed } = this;
    const { changedSettings } = this.target;
    const exceptions = options.dryRun ? 0 : left.size + failed.size;
    const report = {
      ok: exceptions === 0,
      ...counts,
      ...outcome,
      ...(past.isLimited && { left: [...left.values()] }),
      ...(changedSettings.length > 0 && { changedSettings }),
    };
    if (exceptions === 0) return options.json ? printJson(report) : say(sentence);
    const { name } = this.target;
    throw new CommandFailure(EXIT.failure, `${name} is rewound except for ${counted(exceptions, "record")}`, report);
  }

  /** The records that may need a correction. With `--until` the others are skipped, and `onSpared` hears of none. */
  private walk(live: LiveBucket | undefined, onSpared: OnSpared): AsyncIterable<PastRecord> {
    const { past, options } = this;
    const { name } = this.target;
    if (past.isLimited) return past.mistakes(name);
    return differing(
      past.records(name),
      live && walkOf(live.reader.entryPages(undefined, options.prefix), name),
      onSpared,
    );
  }
}

/** `batches` calls its argument for each record that it leaves out, so that the line moves while nothing differs. */
async function withProgress(
  verb: string,
  batches: (onPassed: OnSpared) => AsyncIterable<PastRecord[]>,
  work: (batch: PastRecord[], line: ProgressLine) => Promise<void>,
): Promise<void> {
  let records = 0;
  let lastKey: string | undefined;
  using line = new ProgressLine(() => ({
    share: lastKey === undefined ? 0 : shareBefore(lastKey),
    text: `${counted(records, "record")} ${verb}`,
  }));
  const onPassed = ({ address }: PastRecord) => {
    records++;
    lastKey = address.key ?? lastKey;
  };
  for await (const batch of batches(onPassed)) {
    await work(batch, line);
    batch.forEach(onPassed);
  }
}
