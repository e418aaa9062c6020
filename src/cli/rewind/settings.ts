/**
 * The settings of the bucket that a rewind writes. A missing bucket gets those of the backup; another keeps its own.
 */
import type { BucketsReport } from "../../api/reports/bucket-reports.js";
import { publicNameOf } from "../../core/ring/generations.js";
import { settingsInBackup } from "../../server/storage/merged-backup/settings.js";
import { createBucket } from "../bucket/create.js";
import { setBucket } from "../bucket/set.js";
import { askJson, type Cluster, type ClusterOptions } from "../connection/cluster.js";
import { failure } from "../exit.js";
import type { BackupSource } from "../export/from-backup.js";
import { type BucketCommand, bucketCommands, sayMergeFunction } from "../export/settings-commands.js";
import { createIndex } from "../indexes/indexes.js";
import { commandLine, say } from "../output/terminal.js";
import type { LiveBucket } from "./live-bucket.js";
import { listedRecords } from "./walk.js";

/** The commands that create the bucket, or none if it exists. Refuses a bucket that cannot take the backup's values. */
export async function creationOf(
  cluster: Cluster,
  live: LiveBucket,
  source: BackupSource,
  options: ClusterOptions,
): Promise<BucketCommand[]> {
  const { bucket, coverage } = source;
  const { name } = live;
  if (live.settings.table ?? coverage.state?.buckets.get(publicNameOf(bucket.storedName))?.settings.dynamodb)
    throw failure("a table of DynamoDB's API cannot be rewound: use export --from-backup, and then import --table");

  const past = settingsInBackup(bucket, coverage);
  const commands = bucketCommands(name, past, options);
  const { buckets, defaults } = await askJson<BucketsReport>(cluster, "/v1/buckets");
  const settings = buckets.find((each) => each.bucket === name)?.settings;
  if (settings === undefined && (await hasNoKeys(live))) {
    say(`${name} does not exist, so the rewind begins with:`);
    for (const command of commands) say(`  ${commandLine(...command)}`);
    if (!past.isCertain) say("warning: the backup lacks the settings from the cluster file of its time");
    sayMergeFunction(name, past);
    return commands;
  }

  const [type, pastType] = [live.settings, bucket.kind].map(({ type, cells }) => (cells ? `row of ${cells}` : type));
  if (type !== pastType)
    throw failure(`${name} has the type ${type}, but the backup has ${pastType}: name a new bucket with --into`);
  const kept = bucketCommands(name, { settings: settings ?? defaults, defaults }, options).map((each) =>
    commandLine(...each),
  );
  const lost = commands.map((each) => commandLine(...each)).filter((line) => !kept.includes(line));
  if (lost.length > 0)
    say([`${name} keeps its present settings; in the backup it had those of:`, ...lost].join("\n  "));
  return [];
}

/** The list of buckets may be incomplete, so only a listing of keys can tell. */
async function hasNoKeys({ reader }: LiveBucket): Promise<boolean> {
  const first = listedRecords(reader).next();
  return first.then(
    ({ done = false }) => done,
    (error) => error.data?.code === "bucket-dropped" || Promise.reject(error),
  );
}

export async function runCommands(commands: readonly BucketCommand[]): Promise<void> {
  for (const [name, [bucket = "", index = "", ...fields], flags] of commands) {
    const options: object = { ...flags, hedgeBudget: flags["hedge-budget"], clientStamps: flags["client-stamps"] };
    if (name === "index create") await createIndex(bucket, index, fields, { ...options, wait: false });
    else await (name === "bucket create" ? createBucket : setBucket)(bucket, options);
  }
}
