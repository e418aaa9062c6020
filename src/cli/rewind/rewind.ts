/**
 * `murmur bucket rewind`: makes a bucket equal to its backup, by ordinary writes of the records that differ.
 *
 * A first pass only compares. So the question has the numbers, and a damaged backup is refused before the first write.
 */
import type { ClusterStatus } from "../../api/reports/reports.js";
import { textOf } from "../../util/bytes.js";
import { checkBucket } from "../arguments.js";
import { confirm } from "../bucket/clear.js";
import { askJson, type Cluster, type ClusterOptions, openCluster } from "../connection/cluster.js";
import { CommandFailure, EXIT, type ExitCode, failure, onStopSignals, usage } from "../exit.js";
import { type BackupSource, backupSource } from "../export/from-backup.js";
import { type Address, shareBefore } from "../export/from-cluster.js";
import { Sender } from "../import/sender.js";
import { inOneLine } from "../output/one-line.js";
import {
  commandLine,
  counted,
  grouped,
  ProgressLine,
  print,
  printJson,
  say,
  shown,
  type WordedOptions,
} from "../output/terminal.js";
import { cut } from "../output/width.js";
import { type AsOfOptions, instantText } from "../stores/as-of.js";
import { type Comparison, LiveBucket } from "./live-bucket.js";
import { creationOf, runCommands } from "./settings.js";
import { archivedPresent, freshBackup } from "./undo.js";
import { backedUpRecords, bytesOfRecord, inBatches, listedRecords, type PastRecord, union } from "./walk.js";

interface RewindOptions extends ClusterOptions, AsOfOptions {
  readonly fromBackup: string;
  readonly at?: string;
  readonly into?: string;
  readonly prefix?: string;
  readonly dryRun?: boolean;
  readonly undo: boolean;
  readonly yes?: boolean;
  readonly consistency?: string;
  readonly tokenFile?: string;
  readonly ca?: string;
}

const BATCH_READS = 1000;
/** The writes of an agreed bucket take long, and all those of a batch must meet one deadline. */
const BATCH_WRITES = 250;
/** If the differences take more memory, the second pass walks through the whole bucket again. */
const KEPT_BYTES_MAX = 16 * 1024 * 1024;
const FAILURES_SHOWN_MAX = 20;
const VALUE_COLUMNS = 60;

export async function rewindBucket(name: string, options: RewindOptions): Promise<ExitCode> {
  for (const bucket of [name, options.into ?? name]) checkBucket(bucket);
  if (options.prefix === "")
    throw usage("--prefix is empty, and all keys would be rewound: leave it out if you mean that");
  const cluster = await openCluster(options);
  const status = await askJson<ClusterStatus>(cluster, "/v1/cluster");

  const source = await backupSource(name, options.fromBackup, { ...options, archive: options.asOf && options.archive });
  // An exit removes the temporary files of `--as-of`, which the signal itself would leave behind.
  const offSignals = onStopSignals(() => process.exit(EXIT.failure));
  try {
    if (source.cluster !== status.cluster && options.into === undefined)
      throw failure(
        `the backup is of the cluster ${shown(source.cluster)}, not ${shown(status.cluster)}: add --into ${name} if you mean that`,
      );
    await new Rewind(name, options, source, cluster).run(status);
    return EXIT.ok;
  } finally {
    offSignals();
    source.close();
  }
}

class Rewind {
  private readonly counts = { create: 0, update: 0, delete: 0, equal: 0 };
  private readonly target: string;

  constructor(
    private readonly name: string,
    private readonly options: RewindOptions,
    private readonly source: BackupSource,
    private readonly cluster: Cluster,
  ) {
    this.target = options.into ?? name;
  }

  async run(status: ClusterStatus): Promise<void> {
    const { options, source, cluster, target, counts } = this;
    const pastMs = Math.max(...source.coverage.members.map(({ timeMs }) => timeMs));
    // The time is spelt out, because a later run may find a newer backup.
    const same = { ...(source.asOf ? { "as-of": source.asOf } : { at: instantText(pastMs) }), into: options.into };
    const fresh = freshBackup(options.fromBackup, status, pastMs);
    const live = new LiveBucket(cluster, status, target, options.consistency);
    const creation = await creationOf(cluster, live, source, options);

    const differences = await this.compare(creation.length === 0 ? live : undefined);
    // A prefix without keys does not mean that the bucket was empty.
    source.sayFindings(options.prefix === undefined ? counts.create + counts.update + counts.equal : 1);
    const changes = (["create", "update", "delete"] as const).map(
      (change) => `${grouped(counts[change])} to ${change}`,
    );
    say(`${target}: ${changes.join(", ")}, ${grouped(counts.equal)} equal`);
    if (options.dryRun || (differences?.length === 0 && creation.length === 0))
      return options.json ? printJson({ ok: true, ...counts }) : say("nothing was changed");

    // Nothing is at risk in a bucket without values, or in a copy that is only completed.
    const needsUndo = options.undo && counts.update + counts.delete + (target === this.name ? counts.equal : 0) > 0;
    const isArchived = needsUndo && status.archive !== undefined && source.cluster === status.cluster;
    if (needsUndo && !isArchived && fresh === undefined) this.demandBackup(same);
    const question = `Make these changes to the bucket ${target} of the cluster ${shown(status.cluster)}?`;
    if (!options.yes) await confirm(question, "changed");

    const archived = isArchived ? await archivedPresent(options.fromBackup, target, options.archive) : undefined;
    const undo = needsUndo ? this.command(target, archived ?? fresh ?? this.demandBackup(same)) : undefined;
    if (undo !== undefined) say(`to undo the rewind: ${undo}`);
    say(`after an interruption: ${this.command(this.name, { ...same, "no-undo": true })}`);

    await runCommands(creation);
    const failed = await this.correct(differences);
    const report = { ok: failed === 0, ...counts, failed, undo };
    if (failed > 0)
      throw new CommandFailure(EXIT.failure, `${target} is rewound except for ${counted(failed, "record")}`, report);
    if (options.json) printJson(report);
    else say(`${target} is rewound`);
  }

  /** Counts the differences, and returns them unless they are too many. */
  private async compare(live: LiveBucket | undefined): Promise<PastRecord[] | undefined> {
    const kept: PastRecord[] = [];
    let bytes = 0;
    await withProgress("compared", inBatches(this.walk(live), BATCH_READS), async (batch, line) => {
      const comparisons =
        live?.compare(batch) ?? batch.map((each) => ({ ...each, present: [], corrections: each.past }));
      for await (const comparison of comparisons) {
        const {
          address,
          past,
          present,
          corrections: [first],
        } = comparison;
        const change = !first ? "equal" : first === "delete" ? first : present.length === 0 ? "create" : "update";
        this.counts[change]++;
        if (change === "equal") continue;

        bytes += bytesOfRecord(comparison);
        if (bytes <= KEPT_BYTES_MAX) kept.push({ address, past });
        if (!this.options.dryRun) continue;
        line.clear();
        if (this.options.json) printJson({ change, ...address });
        else print(`${change} ${addressText(address)}: ${preview(present)} -> ${preview(past)}`);
      }
    });
    return bytes <= KEPT_BYTES_MAX ? kept : undefined;
  }

  /** Returns the number of records that still differ. */
  private async correct(differences: PastRecord[] | undefined): Promise<number> {
    const { cluster, target, options } = this;
    const live = new LiveBucket(cluster, await askJson(cluster, "/v1/cluster"), target, options.consistency);
    const sender = new Sender(cluster, live.level, new AbortController().signal);
    let failed = 0;
    await withProgress("rewound", inBatches(differences ?? this.walk(live), BATCH_WRITES), async (batch, line) => {
      for (const [address, reason] of await live.correct(batch, sender))
        if (++failed <= FAILURES_SHOWN_MAX) line.interject(`${addressText(address)}: ${inOneLine(reason)}`);
    }).finally(() => sender.close());
    return failed;
  }

  private walk(live: LiveBucket | undefined): AsyncIterable<PastRecord> {
    const backedUp = backedUpRecords(this.source, this.target, this.options.prefix);
    return live === undefined ? backedUp : union(backedUp, listedRecords(live.reader, this.options.prefix));
  }

  private demandBackup(same: WordedOptions): never {
    const backup = commandLine("backup", [this.options.fromBackup], { config: this.options.config });
    const sentence = "nothing was changed, because no fresh backup could undo the rewind (--no-undo does without)";
    const remedy = "run the first command on each host, and then the second";
    throw failure(`${sentence}; ${remedy}:\n${backup}\n${this.command(this.name, same)}`);
  }

  private command(bucket: string, own: WordedOptions): string {
    const { fromBackup, archive, prefix, consistency, config, node, tokenFile, ca } = this.options;
    const kept = { archive, prefix, consistency, config, node, "token-file": tokenFile, ca };
    return commandLine("bucket rewind", [bucket], { "from-backup": fromBackup, ...own, ...kept });
  }
}

async function withProgress(
  verb: string,
  batches: AsyncIterable<PastRecord[]>,
  work: (batch: PastRecord[], line: ProgressLine) => Promise<void>,
): Promise<void> {
  let records = 0;
  let lastKey: string | undefined;
  const line = new ProgressLine(() => ({
    share: lastKey === undefined ? 0 : shareBefore(lastKey),
    text: `${counted(records, "record")} ${verb}`,
  }));
  try {
    for await (const batch of batches) {
      await work(batch, line);
      records += batch.length;
      lastKey = batch.at(-1)?.address.key ?? lastKey;
    }
  } finally {
    line.end();
  }
}

function addressText({ key, key64, sort }: Address): string {
  return `${shown(key ?? `base64url:${key64}`)}${sort === undefined ? "" : ` ${shown(sort)}`}`;
}

function preview(contents: Comparison["present"]): string {
  const texts = contents.map((content) => {
    const text = "op" in content ? content.op : (textOf(content.value) ?? counted(content.value.length, "byte"));
    const expiry = "op" in content || content.expiresAt === undefined ? "" : ` until ${content.expiresAt}`;
    return cut(inOneLine(text), VALUE_COLUMNS) + expiry;
  });
  return contents.length === 0 ? "(none)" : texts.join(" | ");
}
