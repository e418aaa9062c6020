/**
 * `murmur bucket clear`: deletes all keys of a bucket, or those with a prefix, by the client's `deleteAll`.
 */

import type { ClusterStatus } from "../../api/reports/reports.js";
import { KeysLeftError, WHOLE_BUCKET } from "../../client/buckets/delete-all.js";
import { type DeleteAllProgress, MurmurError } from "../../client/client.js";
import { BACKGROUND_TIMEOUT_MS } from "../../util/priority.js";
import { checkBucket } from "../arguments.js";
import { confirm } from "../confirm.js";
import { sayIfUnknown } from "../connection/bucket-names.js";
import { askJson, type Cluster, type ClusterOptions, openCluster } from "../connection/cluster.js";
import { levelOfAllWrites, wholeBucketLevel } from "../connection/default-level.js";
import { clientOf, commandFailureOf } from "../connection/library.js";
import { CommandFailure, EXIT, type ExitCode, usage } from "../exit.js";
import { counted, ProgressLine, printJson, say, shown } from "../output/terminal.js";

interface ClearOptions extends ClusterOptions {
  readonly prefix?: string;
  readonly yes?: boolean;
  readonly consistency?: string;
}

export async function clearBucket(bucket: string, options: ClearOptions): Promise<ExitCode> {
  const { prefix, consistency } = options;
  checkBucket(bucket);
  if (prefix === "") throw usage("--prefix is empty, and all keys would be deleted: leave it out if you mean that");
  const cluster = await openCluster(options);
  const status = await askJson<ClusterStatus>(cluster, "/v1/cluster");
  const which = prefix === undefined ? "all keys" : `the keys with the prefix ${shown(prefix)}`;
  if (!options.yes)
    await confirm(`Delete ${which} of the bucket ${bucket} in the cluster ${shown(status.cluster)}, for good?`);

  const deleted = await deleteKeys(cluster, bucket, options).catch((error) => {
    const isForAll = consistency === undefined && wholeBucketLevel(status, bucket, undefined) === "ALL";
    if (isForAll && error instanceof CommandFailure && error.exitCode === EXIT.levelNotMet) {
      const why =
        levelOfAllWrites(status, bucket) === "ALL"
          ? "a write of this bucket may be on only one"
          : "the bucket's consistency levels ask for that";
      say(`all replicas must answer, since ${why}; --consistency asks fewer`);
    }
    throw error;
  });
  if (options.json) printJson({ ok: true, deleted });
  else say(`${bucket}: ${counted(deleted, "key")} deleted`);
  if (deleted === 0) await sayIfUnknown(bucket, options);
  return EXIT.ok;
}

/** Returns how many keys are deleted, and shows the progress meanwhile. */
async function deleteKeys(cluster: Cluster, bucket: string, options: ClearOptions): Promise<number> {
  await using db = clientOf(cluster, Math.max(cluster.timeoutMs, BACKGROUND_TIMEOUT_MS));
  let done: DeleteAllProgress = { deleted: 0, share: 0 };
  const line = new ProgressLine(() => ({ share: done.share, text: `${counted(done.deleted, "key")} deleted` }));
  const selection = {
    prefix: options.prefix ?? "",
    [WHOLE_BUCKET]: options.prefix === undefined,
    consistency: options.consistency,
    onProgress: (progress: DeleteAllProgress) => {
      done = progress;
    },
  };
  try {
    const deleting = db.bucket(bucket).deleteAll(selection);
    return (await deleting.finally(() => line.end())).deleted;
  } catch (error) {
    if (error instanceof KeysLeftError) {
      const { left, example } = error;
      const what = `${bucket}: ${counted(done.deleted, "key")} deleted, but ${counted(left, "key")} still there`;
      const sentence = `${what}, such as ${shown(example)}; stop the clients that write there, and repeat the command`;
      throw new CommandFailure(EXIT.failure, sentence, { ok: false, deleted: done.deleted, left });
    }
    if (!(error instanceof MurmurError)) throw error;
    say(`${counted(done.deleted, "key")} deleted so far; the same command deletes the rest`);
    throw commandFailureOf(error);
  }
}
