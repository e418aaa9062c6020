/**
 * A table of DynamoDB's API as the target of a rewind. Its bucket is read like any other, but only that API may write it.
 */
import type { ClusterStatus } from "../../api/reports/reports.js";
import { EXPRESSION_BYTES_MAX } from "../../server/dynamodb/expressions/reader.js";
import { type Definition, keyOf } from "../../server/dynamodb/tables/definition.js";
import { creationOf } from "../../server/dynamodb/tables/description.js";
import { inertRequestsOf } from "../../server/dynamodb/tables/stand-in.js";
import { type Item, own } from "../../server/dynamodb/values/value.js";
import { setBucket } from "../bucket/set.js";
import type { Cluster } from "../connection/cluster.js";
import { failure } from "../exit.js";
import type { Put } from "../export/exported.js";
import { TableWriter } from "../import/dynamodb/writer.js";
import { say } from "../output/terminal.js";
import type { Content } from "./corrections.js";
import { type Comparison, LiveBucket } from "./live-bucket.js";
import type { RewindOptions } from "./options.js";

const WRITES_AT_ONCE = 25;

export class LiveTable extends LiveBucket {
  private readonly writer: TableWriter;

  constructor(
    cluster: Cluster,
    status: ClusterStatus,
    bucket: string,
    options: RewindOptions,
    private readonly past: Definition,
  ) {
    super(cluster, status, bucket, options);
    this.writer = new TableWriter(cluster.withNormalPriority(), this.settings.table as string);
  }

  /** The settings that decide which items are found, as they were and as they are. Refuses a table with other keys. */
  async settingsThenAndNow(): Promise<[then: Record<string, string>, now: Record<string, string>]> {
    const { past, writer } = this;
    const { Table, message } = await writer.call("DescribeTable", {});
    if (Table === undefined) throw failure(`${this.settings.table}: ${message}`);
    const types = new Map(Table.AttributeDefinitions.map((each) => [each.AttributeName, each.AttributeType]));
    const key = Table.KeySchema.map(({ AttributeName: name }) => `${name} (${types.get(name)})`).join(", ");
    const pastKey = keyOf(past)
      .map(({ name, type }) => `${name} (${type})`)
      .join(", ");
    if (key !== pastKey)
      throw failure(
        `${this.settings.table} has the key ${key}, but the backup has ${pastKey}: name a new table with --into`,
      );

    const { TimeToLiveDescription } = await writer.call("DescribeTimeToLive", {});
    const settings = (attribute = "none", indexes: readonly string[] = []) => ({
      "time to live": attribute,
      "global indexes": indexes.toSorted().join(", ") || "none",
    });
    const pastIndexes = past.indexes.flatMap(({ name, isGlobal }) => (isGlobal ? name : []));
    const indexes = Table.GlobalSecondaryIndexes?.map(({ IndexName }) => IndexName);
    return [settings(past.timeToLive?.attribute, pastIndexes), settings(TimeToLiveDescription?.AttributeName, indexes)];
  }

  protected override kept(comparison: Comparison): Comparison {
    return comparison;
  }

  protected override async write(records: readonly Comparison[]): Promise<(string | undefined)[]> {
    const refusals: (string | undefined)[] = [];
    for (let first = 0; first < records.length; first += WRITES_AT_ONCE) {
      const some = records.slice(first, first + WRITES_AT_ONCE);
      refusals.push(...(await Promise.all(some.map((each) => this.writeItem(each)))));
    }
    return refusals;
  }

  /** That API has no versions, so the write's condition is that each known attribute is still as it was read. */
  private async writeItem(record: Comparison): Promise<string | undefined> {
    const [now, then] = [itemIn(record.present), itemIn(record.past)];
    const keyNames = keyOf(this.past).map(({ name }) => name);
    const names = new Set([...keyNames, ...Object.keys(now ?? {}), ...Object.keys(then ?? {})]);
    const expectations = [...names].slice(0, EXPRESSION_BYTES_MAX).map((name) => {
      const Value = own(now, name);
      return [name, Value === undefined ? { Exists: false } : { Value }];
    });
    const Expected = Object.fromEntries(expectations);
    const { error, message } = await (then === undefined
      ? this.writer.call("DeleteItem", { Key: itemKeyOf(this.past, record), Expected })
      : this.writer.call("PutItem", { Item: then, Expected }));
    return error && (message ?? error);
  }
}

/** Creates a table like that of the backup, under the name `name`. */
export async function createTable(
  cluster: Cluster,
  name: string,
  past: Definition,
  hasFeed: boolean,
  options: RewindOptions,
): Promise<void> {
  const writer = new TableWriter(cluster, name);
  const { error, message } = await writer.call("CreateTable", creationOf(past));
  // A request whose response was lost may have created the table.
  if (error !== undefined && error !== "ResourceInUseException") throw failure(`${name} cannot be created: ${message}`);

  const TimeToLiveSpecification = { Enabled: true, AttributeName: past.timeToLive?.attribute };
  const requests = inertRequestsOf(past);
  if (past.timeToLive !== undefined) requests.unshift(["update-time-to-live", { TimeToLiveSpecification }]);
  for (const [command, request] of requests) {
    const operation = command.replace(/(?:^|-)(\w)/g, (_, letter: string) => letter.toUpperCase());
    const { error, message } = await writer.call(operation, request);
    if (error !== undefined)
      say(`warning: ${name} lacks a setting of that time, because ${operation} fails: ${message}`);
  }
  if (hasFeed) await setBucket(name, { config: options.config, node: options.node, feed: "on" } as object);
}

/** The key of the record's item. Its stored key is encoded for ordering, which makes numbers and bytes unreadable. */
export function itemKeyOf(table: Definition, { present, past, damaged = [] }: Comparison): Item {
  const item = itemIn([...past, ...present, ...damaged]);
  return Object.fromEntries(keyOf(table).map(({ name }) => [name, own(item, name) ?? {}]));
}

function itemIn([content]: readonly Content[]): Item | undefined {
  return content && JSON.parse((content as Put).value.toString());
}
