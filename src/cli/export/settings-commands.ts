/**
 * The commands that give a bucket or a table its settings again. The lines of an export have only the values.
 *
 * Each command succeeds if it finds nothing to do, so the same ones serve a dropped bucket, one that the cluster file
 * keeps, and another cluster. Settings in which the bucket follows its cluster are left out, so that it goes on doing so.
 */

import type { BucketReport } from "../../api/reports/bucket-reports.js";
import { CHANGEABLE, NO_TTL } from "../../core/config/bucket-overrides.js";
import type { Definition } from "../../server/dynamodb/tables/definition.js";
import { creationOf } from "../../server/dynamodb/tables/description.js";
import { inertRequestsOf } from "../../server/dynamodb/tables/stand-in.js";
import type { ClusterOptions } from "../connection/cluster.js";
import { commandLine, say, shellWord, type WordedOptions } from "../output/terminal.js";

type Settings = BucketReport["settings"];

export interface BucketSettings {
  readonly settings: Settings;
  readonly defaults: Settings;
  /** The path of the merge function. A running cluster tells only that there is one. */
  readonly mergeFile?: string | undefined;
}

const INDEX_PREFIX = "indexes.";
/** Without an endpoint, the AWS CLI would create the table at Amazon. So the shell refuses the command. */
const AWS_ENDPOINT = `--endpoint-url "\${AWS_ENDPOINT_URL_DYNAMODB:?}"`;

export type BucketCommand = readonly [name: string, words: readonly string[], options: WordedOptions];

export function bucketCommands(
  bucket: string,
  { settings, defaults }: BucketSettings,
  { config, node }: ClusterOptions,
): BucketCommand[] {
  const agreed = settings.writes !== undefined;
  // An override is set again after the creation. So a reset, and a program that creates the bucket, find what they did before.
  const created = (name: string): string | undefined => settings[name]?.insteadOf ?? settings[name]?.value;
  const unlessInherited = (name: string): string | undefined => {
    const isOwn = name !== "replication" && ["file", "created"].includes(settings[name]?.origin ?? "");
    return isOwn || created(name) !== defaults[name]?.value ? created(name) : undefined;
  };
  const creation = {
    type: created("type"),
    cells: created("cells"),
    writes: created("writes"),
    replication: unlessInherited("replication"),
    read: agreed ? undefined : unlessInherited("read"),
    write: agreed ? undefined : unlessInherited("write"),
    hedge: unlessInherited("hedge"),
    "hedge-budget": unlessInherited("hedgeBudget"),
    ttl: created("ttl") === NO_TTL ? undefined : created("ttl"),
    coalesce: created("coalesce"),
    "client-stamps": settings.clientStamps !== undefined,
    feed: settings.feed !== undefined,
  };
  const commands: BucketCommand[] = [["bucket create", [bucket], { ...creation, config, node }]];
  const overrides = CHANGEABLE.filter((name) => settings[name]?.insteadOf !== undefined).map((name) => [
    name === "hedgeBudget" ? "hedge-budget" : name,
    settings[name]?.value,
  ]);
  if (overrides.length > 0) commands.push(["bucket set", [bucket], { ...Object.fromEntries(overrides), config, node }]);
  for (const [key, { value }] of Object.entries(settings)) {
    if (key.startsWith(INDEX_PREFIX))
      commands.push(["index create", [bucket, key.slice(INDEX_PREFIX.length), value], { config, node }]);
  }
  return commands;
}

export function sayBucketCommands(bucket: string, known: BucketSettings, options: ClusterOptions): void {
  say(`before an import into a dropped bucket or another cluster, these commands give ${bucket} its settings:`);
  for (const command of bucketCommands(bucket, known, options)) say(commandLine(...command));
  sayMergeFunction(bucket, known);
  sayDroppedStamps(bucket, known);
}

export function sayDroppedStamps(bucket: string, { settings }: BucketSettings): void {
  if (settings.clientStamps === undefined) return;
  say(
    `warning: ${bucket} has clientStamps, but an export has no timestamps: imported values get the time of the import, ` +
      "and win over every write with an earlier stamp; the restore of a backup keeps the timestamps",
  );
}

export function sayMergeFunction(bucket: string, { settings, mergeFile }: BucketSettings): void {
  if (settings.merge === undefined) return;
  const line = mergeFile === undefined ? "the same `merge`" : `\`merge: ${JSON.stringify(mergeFile)}\``;
  say(`no command sets its merge function: ${bucket} needs an entry in cluster.yaml with its type and ${line}`);
}

/** A table gets a new bucket, and its typed indexes, only from DynamoDB's API. */
export function sayTableCommands(table: Definition, hasFeed: boolean, { config, node }: ClusterOptions): void {
  const { name: TableName, timeToLive } = table;
  const aws = (command: string, input: object): string =>
    `aws dynamodb ${command} ${AWS_ENDPOINT} --cli-input-json ${shellWord(JSON.stringify(input))}`;
  say(`before an import with --table where ${TableName} is missing, these commands create the table:`);
  say(aws("create-table", creationOf(table)));
  if (timeToLive !== undefined) {
    const TimeToLiveSpecification = { Enabled: true, AttributeName: timeToLive.attribute };
    say(aws("update-time-to-live", { TableName, TimeToLiveSpecification }));
  }
  // These are commands of their own, so that a cluster which is no stand-in still gets the table.
  for (const [command, input] of inertRequestsOf(table)) say(aws(command, input));
  if (hasFeed) say(commandLine("bucket set", [TableName], { feed: "on", config, node }));
}

/** The values are exported all the same, so this is no failure. */
export function sayUnknownSettings(name: string, reason: string): void {
  say(`warning: the commands that give ${name} its settings cannot be shown: ${reason}`);
}
