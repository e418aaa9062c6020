/**
 * Keeps an import from counting twice. An import adds to a counter, which is wrong if the counter has that amount already.
 * So where the import cannot rule this out, it refuses its first count, unless the operator has given `--add`.
 */
import type { ClusterStatus } from "../../api/reports/reports.js";
import { DEFAULT_LIMITS } from "../../core/config/limits.js";
import { bucketSettingsIn } from "../connection/bucket-names.js";
import type { Cluster } from "../connection/cluster.js";
import { atLeastQuorum } from "../connection/default-level.js";
import { CommandFailure, failure } from "../exit.js";
import { BucketReader } from "../export/from-cluster.js";
import { needsIdempotencyKey } from "./batches.js";
import { type Checkpoint, canSaveCheckpoint, checkpointAgeMs } from "./progress.js";
import type { ImportRecord } from "./records.js";

interface Options {
  readonly bucket: string;
  readonly add?: boolean;
  readonly resume?: boolean;
}

interface Run {
  readonly statePath: string | undefined;
  /** The checkpoint that this run continues. */
  readonly found: Checkpoint | undefined;
}

const EXPORT =
  "an export has totals, which would be added to the present counts: import into an empty bucket, or restore with `murmur bucket rewind`";
const NO_CHECKPOINT =
  "without a checkpoint the import cannot tell whether it has run before: name a file that it can write with --state FILE";
const NOTHING_TO_RESUME =
  "there is no run to resume, so this import may be complete: leave out --resume if it is a new one";
const FORGOTTEN =
  "the checkpoint is over a day old, so the last records of the earlier run may count twice: clear the bucket, delete the checkpoint, and import again";

export class DoubleCounts {
  /** Why counts must not be added. A checkpoint keeps it, because a later run would see the keys of this one. */
  doubt: string | undefined;
  private readonly reader: BucketReader;

  constructor(
    cluster: Cluster,
    status: ClusterStatus,
    private readonly options: Options,
    private readonly run: Run,
  ) {
    const { bucket } = options;
    const level = atLeastQuorum(status, bucket, ["read"]);
    this.reader = new BucketReader(cluster, bucket, bucketSettingsIn(status, bucket), level);
  }

  /** Passes the records on, and throws at the first one that might count twice. */
  refusing(records: AsyncIterable<ImportRecord>): AsyncIterable<ImportRecord> {
    const { type } = this.reader;
    if (this.options.add || (type !== "counter" && type !== "map")) return records;

    const { found, statePath } = this.run;
    const isForgotten = found !== undefined && checkpointAgeMs(statePath as string) > DEFAULT_LIMITS.idKeptMs;
    this.doubt = found?.doubt ?? (isForgotten ? FORGOTTEN : undefined);
    return this.checked(records);
  }

  private async *checked(records: AsyncIterable<ImportRecord>): AsyncGenerator<ImportRecord> {
    const riskOfRun = this.riskOfRun();
    let isDecided = this.run.found !== undefined;
    for await (const record of records) {
      if ("write" in record) {
        const risk = "isExported" in record.write ? EXPORT : riskOfRun;
        // A map may have its first counter late in the file, when the bucket has keys of this import.
        if (risk !== undefined && !isDecided) this.doubt = await this.doubtOf(risk);
        isDecided ||= risk !== undefined;
        if (this.doubt !== undefined && needsIdempotencyKey(this.reader.type, record.write))
          throw failure(`no counter was changed, because ${this.doubt}; --add adds the counts anyway`);
      }
      yield record;
    }
  }

  /** Why a new run might repeat an earlier one unnoticed. */
  private riskOfRun(): string | undefined {
    const { statePath } = this.run;
    if (statePath === undefined || !canSaveCheckpoint(statePath)) return NO_CHECKPOINT;
    return this.options.resume ? NOTHING_TO_RESUME : undefined;
  }

  /** Nothing counts twice in an empty bucket. */
  private async doubtOf(risk: string): Promise<string | undefined> {
    const { bucket } = this.options;
    try {
      return (await this.reader.hasKeys()) ? `${bucket} has keys, and ${risk}` : undefined;
    } catch (error) {
      if (!(error instanceof CommandFailure)) throw error;
      return `${bucket} may have keys (its listing failed with "${error.message}"), and ${risk}`;
    }
  }
}
