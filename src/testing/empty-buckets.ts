/**
 * Empties all buckets of a test cluster, and keeps their definitions.
 *
 * Each bucket is dropped and made again. Deletes would leave its idempotency keys and fencing tokens, and the next test
 * might use the same ones.
 */
import type { BucketReport, BucketsReport } from "../api/reports/bucket-reports.js";
import type { ClusterStatus } from "../api/reports/reports.js";
import { CHANGEABLE } from "../core/config/bucket-overrides.js";
import { ask, complaintsUntilFeedsAreOn, complaintsUntilIndexed, type Operator } from "./layout-changes.js";
import { untilNone } from "./processes.js";

/** The bucket with the definitions of DynamoDB's tables. No report marks it. */
const CATALOG = /^dynamodb\.[0-9a-f]{12}$/;
const INDEX_PREFIX = "indexes.";

/** `urls` are the addresses of all members, which must be up. */
export async function emptyBuckets(operator: Operator, urls: readonly string[]): Promise<void> {
  const buckets = await allBuckets(operator);
  const status = await ask<ClusterStatus>(operator, "GET", "/v1/cluster");
  for (const bucket of buckets) {
    const table = status.buckets.find((each) => each.bucket === bucket.bucket)?.table;
    if (table !== undefined) await emptyTable(operator, table);
    else if (!CATALOG.test(bucket.bucket)) await renew(operator, bucket);
  }

  const withFeed = buckets.flatMap(({ bucket, settings }) => (settings.feed === undefined ? [] : bucket));
  const missing = async () => {
    const ofFeeds = urls.map((url) => complaintsUntilFeedsAreOn({ ...operator, url }, withFeed));
    return (await Promise.all([...ofFeeds, complaintsUntilIndexed(operator)])).flat();
  };
  await untilNone(operator.timeoutMs, missing, operator.lastLines);
}

async function allBuckets(operator: Operator): Promise<readonly BucketReport[]> {
  let buckets: readonly BucketReport[] = [];
  const missing = async () => {
    const report = await ask<BucketsReport>(operator, "GET", "/v1/buckets");
    buckets = report.buckets;
    return report.complete ? [] : ["a member has not named its buckets"];
  };
  await untilNone(operator.timeoutMs, missing, operator.lastLines);
  return buckets;
}

async function renew(operator: Operator, { bucket, origin, settings }: BucketReport): Promise<void> {
  await ask(operator, "DELETE", `/v1/buckets/${bucket}`);

  const creation = new URLSearchParams({ name: bucket });
  const overrides = new URLSearchParams();
  const features: string[] = [];
  for (const [name, setting] of Object.entries(settings)) {
    const { value, insteadOf = value } = setting;
    if (setting.origin === "default" || setting.origin === "file") continue;
    if (name === "feed") features.push(`/v1/feeds/${bucket}`);
    else if (name.startsWith(INDEX_PREFIX))
      features.push(`/v1/indexes/${bucket}/${name.slice(INDEX_PREFIX.length)}?fields=${encodeURIComponent(value)}`);
    else creation.set(name, insteadOf);
    if (setting.origin === "set" && CHANGEABLE.some((each) => each === name)) overrides.set(name, value);
  }

  // Only a bucket of the cluster file goes on after its drop.
  if (origin !== "file") await ask(operator, "POST", `/v1/buckets?${creation}`);
  if (overrides.size > 0) await ask(operator, "PUT", `/v1/settings/${bucket}?${overrides}`);
  for (const path of features) await ask(operator, "PUT", path);
}

/** A drop would delete the table too, so its items are deleted through DynamoDB's API. */
async function emptyTable({ url, token, timeoutMs }: Operator, TableName: string): Promise<void> {
  async function call<Response>(operation: string, input: object): Promise<Response> {
    const response = await fetch(url, {
      method: "POST",
      headers: { "x-amz-target": `DynamoDB_20120810.${operation}`, "x-amz-security-token": token ?? "" },
      body: JSON.stringify({ TableName, ...input }),
      signal: AbortSignal.timeout(timeoutMs),
    });
    if (!response.ok) throw new Error(`the table ${TableName} cannot be emptied: ${await response.text()}`);
    return (await response.json()) as Response;
  }

  const { Table } = await call<{ Table: { KeySchema: { AttributeName: string }[] } }>("DescribeTable", {});
  type Page = { readonly Items: readonly Record<string, unknown>[]; readonly LastEvaluatedKey?: object };
  let ExclusiveStartKey: object | undefined;
  do {
    const page = await call<Page>("Scan", { ConsistentRead: true, ExclusiveStartKey });
    for (const item of page.Items) {
      const Key = Object.fromEntries(Table.KeySchema.map(({ AttributeName }) => [AttributeName, item[AttributeName]]));
      await call("DeleteItem", { Key });
    }
    ExclusiveStartKey = page.LastEvaluatedKey;
  } while (ExclusiveStartKey !== undefined);
}
