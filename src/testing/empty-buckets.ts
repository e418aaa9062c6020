/**
 * Empties all buckets of a test cluster, and keeps their definitions.
 *
 * Each bucket gets a new generation, as in a drop, by one command that keeps its definition. So no reader finds the bucket
 * or its feed missing. Deletes would leave idempotency keys and fencing tokens, which the next test might use again.
 */
import type { BucketReport, BucketsReport } from "../api/reports/bucket-reports.js";
import type { ClusterStatus } from "../api/reports/reports.js";
import { ask, complaintsUntilFeedsAreOn, complaintsUntilIndexed, type Operator } from "./layout-changes.js";
import { untilNone } from "./processes.js";

/** The bucket with the definitions of DynamoDB's tables. No report marks it. */
const CATALOG = /^dynamodb\.[0-9a-f]{12}$/;

/** `urls` are the addresses of all members, which must be up. */
export async function emptyBuckets(operator: Operator, urls: readonly string[]): Promise<void> {
  const buckets = await allBuckets(operator);
  const status = await ask<ClusterStatus>(operator, "GET", "/v1/cluster");
  for (const { bucket } of buckets) {
    const table = status.buckets.find((each) => each.bucket === bucket)?.table;
    if (table !== undefined) await emptyTable(operator, table);
    else if (!CATALOG.test(bucket)) await emptyBucket(operator, bucket);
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

async function emptyBucket(operator: Operator, bucket: string): Promise<void> {
  const missing = async () => {
    const refusal = await operator.empty(bucket);
    return refusal === undefined ? [] : [`the bucket ${bucket} cannot be emptied: ${refusal}`];
  };
  await untilNone(operator.timeoutMs, missing, operator.lastLines);
}

/** A drop would delete the table too, so its items are deleted through DynamoDB's API. */
async function emptyTable({ url, token, timeoutMs, request }: Operator, TableName: string): Promise<void> {
  async function call<Response>(operation: string, input: object): Promise<Response> {
    const { status, body } = await request({
      url,
      method: "POST",
      headers: { "x-amz-target": `DynamoDB_20120810.${operation}`, "x-amz-security-token": token ?? "" },
      body: JSON.stringify({ TableName, ...input }),
      timeoutMs,
    });
    if (status !== 200) throw new Error(`the table ${TableName} cannot be emptied: ${JSON.stringify(body)}`);
    return body as Response;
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
