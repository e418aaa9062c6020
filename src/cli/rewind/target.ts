/**
 * The bucket or table that a rewind writes. A missing one gets the settings of the backup; another keeps its own.
 */
import type { BucketReport, BucketsReport } from "../../api/reports/bucket-reports.js";
import type { ClusterStatus } from "../../api/reports/reports.js";
import { settingsInBackup } from "../../backup/merged-backup/settings.js";
import type { Definition } from "../../server/dynamodb/tables/definition.js";
import { checkBucket } from "../arguments.js";
import { createBucket } from "../bucket/create.js";
import { setBucket } from "../bucket/set.js";
import { askJson, type Cluster } from "../connection/cluster.js";
import { CommandFailure, failure } from "../exit.js";
import type { BackupSource } from "../export/from-backup.js";
import { type BucketCommand, bucketCommands, sayMergeFunction } from "../export/settings-commands.js";
import { createIndex } from "../indexes/indexes.js";
import { inOneLine } from "../output/one-line.js";
import { commandLine, say } from "../output/terminal.js";
import { LiveBucket } from "./live-bucket.js";
import { createTable, LiveTable } from "./live-table.js";
import type { RewindOptions } from "./options.js";

export interface Target {
  /** The name of the bucket or table, as commands take it. */
  readonly name: string;
  /** Undefined if it does not exist. */
  readonly live: LiveBucket | undefined;
  readonly changedSettings: readonly ChangedSetting[];
  readonly hasClientStamps?: boolean;
  /** Creates it if it does not exist. */
  open(): Promise<LiveBucket>;
}

interface ChangedSetting {
  readonly setting: string;
  readonly present: string;
  readonly past: string;
}

type Values = Readonly<Record<string, string>>;

/** Refuses a bucket that cannot take the backup's values. */
export async function bucketTarget(
  cluster: Cluster,
  status: ClusterStatus,
  name: string,
  source: BackupSource,
  options: RewindOptions,
): Promise<Target> {
  checkBucket(name);
  const { bucket, coverage } = source;
  const live = new LiveBucket(cluster, status, name, options);
  if (live.settings.table !== undefined)
    throw failure(`${name} holds a table, but the backup has an ordinary bucket: name a new bucket with --into`);

  const past = settingsInBackup(bucket, coverage);
  const commands = bucketCommands(name, past, options);
  const { buckets, defaults } = await askJson<BucketsReport>(cluster, "/v1/buckets");
  const settings = buckets.find((each) => each.bucket === name)?.settings;
  if (settings === undefined && (await hasNoKeys(live))) {
    say(`${name} does not exist, so the rewind begins with:`);
    for (const command of commands) say(`  ${commandLine(...command)}`);
    if (!past.isCertain) say("warning: the backup lacks the settings from the cluster file of its time");
    sayMergeFunction(name, past);
    const open = async () => {
      await runCommands(commands);
      return new LiveBucket(cluster, await askJson(cluster, "/v1/cluster"), name, options);
    };
    return { name, live: undefined, changedSettings: [], hasClientStamps: "clientStamps" in past.settings, open };
  }

  const [type, pastType] = [live.settings, bucket.kind].map(({ type, cells }) => (cells ? `row of ${cells}` : type));
  if (type !== pastType)
    throw failure(`${name} has the type ${type}, but the backup has ${pastType}: name a new bucket with --into`);
  const [then, now] = [valuesOf(past.settings), valuesOf(settings ?? defaults)];
  // A backup that lacks the settings from its cluster file still knows the feed and the indexes.
  const isKnown = (key: string) => past.isCertain || key in then || /^(feed|indexes\.)/.test(key);
  const changedSettings = changesBetween(then, now).filter(({ setting }) => isKnown(setting));
  sayChanges(name, changedSettings);

  const kept = bucketCommands(name, { settings: settings ?? defaults, defaults }, options).map((each) =>
    commandLine(...each),
  );
  const lost = commands.map((each) => commandLine(...each)).filter((line) => !kept.includes(line));
  if (lost.length > 0) say([`in the backup, ${name} had the settings of:`, ...lost].join("\n  "));
  return { name, live, changedSettings, hasClientStamps: "clientStamps" in now, open: async () => live };
}

/** `given` is the name of a table or of its bucket. Without it, the table is the one that the backup has. */
export async function tableTarget(
  cluster: Cluster,
  status: ClusterStatus,
  given: string | undefined,
  source: BackupSource,
  past: Definition,
  options: RewindOptions,
): Promise<Target> {
  const name = given ?? past.name;
  const liveIn = (status: ClusterStatus) => {
    const found = status.buckets.find(
      ({ bucket, table }) => table === name || (table !== undefined && bucket === name),
    );
    return found && new LiveTable(cluster, status, found.bucket, options, past);
  };
  const live = liveIn(status);
  if (live !== undefined) {
    const changedSettings = changesBetween(...(await live.settingsThenAndNow()));
    sayChanges(name, changedSettings);
    return { name, live, changedSettings, open: async () => live };
  }

  if (given !== undefined && status.buckets.some(({ bucket }) => bucket === given))
    throw failure(`${name} is an ordinary bucket, but the backup has a table: name a new table with --into`);
  say(`the table ${name} does not exist, so the rewind begins by creating it`);
  const open = async () => {
    const hasFeed = settingsInBackup(source.bucket, source.coverage).settings.feed !== undefined;
    await createTable(cluster, name, past, hasFeed, options);
    const created = liveIn(await askJson(cluster, "/v1/cluster"));
    if (created === undefined) throw failure(`the table ${name} is still being created: run the rewind again`);
    return created;
  };
  return { name, live, changedSettings: [], open };
}

function valuesOf(settings: BucketReport["settings"]): Values {
  return Object.fromEntries(Object.entries(settings).map(([key, { value }]) => [key, value]));
}

function changesBetween(then: Values, now: Values): ChangedSetting[] {
  return Object.keys({ ...then, ...now })
    .map((setting) => ({ setting, present: now[setting] ?? "none", past: then[setting] ?? "none" }))
    .filter(({ present, past }) => present !== past);
}

function sayChanges(name: string, changes: readonly ChangedSetting[]): void {
  const lines = changes.map(({ setting, present, past }) => inOneLine(`${setting} is ${present}, and was ${past}`));
  if (lines.length > 0) say([`${name} keeps its present settings, which differ:`, ...lines].join("\n  "));
}

/** The list of buckets may be incomplete, so only a listing of keys can tell. */
async function hasNoKeys({ reader }: LiveBucket): Promise<boolean> {
  try {
    return !(await reader.hasKeys());
  } catch (error) {
    if (!(error instanceof CommandFailure) || (error.data as { code?: string })?.code !== "bucket-dropped") throw error;
    return true;
  }
}

async function runCommands(commands: readonly BucketCommand[]): Promise<void> {
  for (const [name, [bucket = "", index = "", ...fields], flags] of commands) {
    const options: object = { ...flags, hedgeBudget: flags["hedge-budget"], clientStamps: flags["client-stamps"] };
    if (name === "index create") await createIndex(bucket, index, fields, { ...options, wait: false });
    else await (name === "bucket create" ? createBucket : setBucket)(bucket, options);
  }
}
