/** The wire and the tables of DynamoDB's API. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { crc32 } from "node:zlib";
import { loadClusterFile } from "../../../src/cluster-file/cluster-file.js";
import { Retries } from "../../../src/server/dynamodb/retries.js";
import { scopeOf } from "../../../src/server/dynamodb/slow-scope.js";
import type { TableCache } from "../../../src/server/dynamodb/tables/cache.js";
import { Admission } from "../../../src/server/edge/admission.js";
import type { TestNode } from "../../../src/testing/test-node.js";
import { writeTokens } from "../../../src/testing/tokens.js";
import { murmur } from "../../cli/harness.js";
import { callsIn } from "../../cli/shell-calls.js";
import { eventually } from "../../eventually.js";
import { startCluster } from "../../patient-cluster.js";
import { startEdge } from "../http/harness.js";
import { folderFor, nodeFor } from "../redis/harness.js";
import { BY_COLOR, defined, keySchema, RawDynamo, RED_ITEMS, tableNamed, WITH_INDEX } from "./tables-harness.js";

const TableName = "Orders";
const Key = { id: { S: "a" } };
const signedBy = (keyId: string) => ({
  authorization: `AWS4-HMAC-SHA256 Credential=${keyId}/20260101/eu-west-1/dynamodb/aws4_request, Signature=0`,
});

const STREAM = { StreamSpecification: { StreamEnabled: true, StreamViewType: "KEYS_ONLY" } };
const NOTHING_DECLARED = [undefined, undefined, "DISABLED", undefined];
const recovery = (PointInTimeRecoveryEnabled: boolean) => ({
  TableName,
  PointInTimeRecoverySpecification: { PointInTimeRecoveryEnabled, RecoveryPeriodInDays: 7 },
});

/** What a node says of the stream, the encryption and the recovery of the table. */
async function declaredAt(db: RawDynamo): Promise<unknown[]> {
  const { StreamSpecification, SSEDescription } = (await db.ok("DescribeTable", { TableName })).Table;
  const { ContinuousBackupsDescription: backups } = await db.ok("DescribeContinuousBackups", { TableName });
  const { PointInTimeRecoveryStatus: status, RecoveryPeriodInDays: days } = backups.PointInTimeRecoveryDescription;
  return [StreamSpecification?.StreamViewType, SSEDescription?.KMSMasterKeyArn, status, days];
}

async function bucketsAt(url: string, headers = {}): Promise<{ bucket: string; table?: string }[]> {
  return ((await (await fetch(`${url}/v1/cluster`, { headers })).json()) as { buckets: [] }).buckets;
}

test("refusals have DynamoDB's form, whichever part of the server makes them", async (context) => {
  const edge = await startEdge({ node: { admin: 0 }, limits: { requestsPendingMax: 1 } });
  context.after(() => edge.stop());
  const url = `http://127.0.0.1:${edge.server.port}`;
  const db = new RawDynamo(url);
  const { response, json } = await db.send("ExecuteStatement");
  assert.match(`${response.status} ${json.__type} ${json.message}`, /^400 .*#UnknownOperationException .*PartiQL/);
  assert.equal(response.headers.get("content-type"), "application/x-amz-json-1.0");
  assert.equal(response.headers.get("x-amz-crc32"), String(crc32(JSON.stringify(json))));
  assert.match(await db.result("constructor"), /^UnknownOperation/);
  for (const body of ["", "{", "[]", "null"]) assert.match(await db.result("GetItem", body), /^Serialization/);
  assert.match(await db.result("PutItem", " ".repeat(2 ** 23 + 1)), /^Validation.*the limit is 8388608/);
  assert.match(await db.result("DeleteTable", { TableName }), /^AccessDenied.*nodes\[\].admin/);
  assert.match(await db.result("UpdateContinuousBackups", recovery(true)), /^Validation.*standIn: true/);
  const standIn = await startEdge({ node: { admin: 0 }, isStandIn: true });
  context.after(() => standIn.stop());
  const atStandIn = new RawDynamo(`http://127.0.0.1:${standIn.server.port}`);
  assert.match(await atStandIn.result("UpdateContinuousBackups", recovery(true)), /^AccessDenied.*nodes\[\].admin/);
  const page = new RawDynamo(url, { origin: "https://other.example" });
  assert.match(await page.result("DescribeLimits"), /^AccessDenied.*allowedOrigins/);
  assert.equal(await db.result("DescribeLimits"), "ok", "no refused request is still counted");
  assert.doesNotMatch(await edge.meter.text(), /constructor/);
});

test("a definition that DynamoDB refuses, or that asks for a missing feature, is refused", async (context) => {
  const edge = await startEdge();
  context.after(() => edge.stop());
  const db = new RawDynamo(`http://127.0.0.1:${edge.server.port}`);
  const indexed = (...all: object[]) => ({ ...WITH_INDEX, GlobalSecondaryIndexes: all });
  const cases: [object, RegExp][] = [
    [defined({ other: "S" }), /not defined in AttributeDefinitions/],
    [defined({ id: "S", other: "S" }), /does not exactly match/],
    [{ KeySchema: keySchema("id", "b", "c") }, /KeySchemaElement.*less than or equal to 2/],
    [{ BillingMode: "PROVISIONED" }, /must both be specified/],
    [{ LocalSecondaryIndexes: [BY_COLOR] }, /does not have a range key/],
    [indexed(BY_COLOR, BY_COLOR), /Duplicate index name/],
    [indexed(...Array(21).fill(BY_COLOR)), /limit of 20/],
    [indexed({ ...BY_COLOR, Projection: { ProjectionType: "INCLUDE" } }), /NonKeyAttributes is not specified/],
    [{ StreamSpecification: { StreamEnabled: true } }, /StreamSpecification.*--feed on.*standIn: true/],
    [{ SSESpecification: { Enabled: true } }, /does not encrypt.*standIn: true/],
    [{ ResourcePolicy: "{}" }, /not support ResourcePolicy/],
  ];
  for (const [more, message] of cases)
    assert.match(await db.result("CreateTable", tableNamed(TableName, more)), message);
  assert.match(await db.result("UpdateTable", { TableName, ...STREAM }), /^Validation.*standIn: true/);
  assert.match(await db.result("UpdateContinuousBackups", recovery(true)), /^Validation.*murmur backup.*standIn: true/);
  assert.deepEqual(await db.ok("ListBackups"), { BackupSummaries: [] });
});

test("a stand-in keeps and describes a stream, encryption and recovery, and uses none", async (context) => {
  const { url, warnings } = await nodeFor(context, "dynamodb: { standIn: true }");
  const db = new RawDynamo(url);
  const create = (more: object) => db.result("CreateTable", tableNamed(TableName, more));
  assert.match(await create({ StreamSpecification: { StreamEnabled: true } }), /StreamViewType is required/);
  assert.equal(await create({ ...STREAM, SSESpecification: { Enabled: true, KMSMasterKeyId: "k1" } }), "ok");
  await db.ok("UpdateContinuousBackups", recovery(true));
  await db.ok("UpdateTable", { TableName, DeletionProtectionEnabled: false });
  assert.deepEqual(await declaredAt(db), ["KEYS_ONLY", "arn:aws:kms:us-east-1:123456789012:key/k1", "ENABLED", 7]);
  assert.match(await db.result("UpdateTable", { TableName, ...STREAM }), /already has an enabled stream/);
  const { LatestStreamArn: StreamArn } = (await db.ok("DescribeTable", { TableName })).Table;
  assert.match(StreamArn, /:table\/Orders\/stream\/\d{4}-[\d-]+T[\d:.]+$/);
  const streams = new RawDynamo(url, { "x-amz-target": "DynamoDBStreams_20120810.DescribeStream" });
  assert.match(await streams.result("", { StreamArn }), /^UnknownOperation.*DescribeStream.*no Streams/);
  for (const name of ["RestoreTableToPointInTime", "RestoreTableFromBackup", "CreateBackup"])
    assert.match(await db.result(name, { TableName }), new RegExp(`^UnknownOperation.*${name}.*murmur backup`));
  const off = { StreamSpecification: { StreamEnabled: false, StreamViewType: "" }, SSESpecification: {} };
  await db.ok("UpdateTable", { TableName, ...off });
  await db.ok("UpdateContinuousBackups", recovery(false));
  assert.deepEqual(await declaredAt(db), NOTHING_DECLARED);
  assert.match(await db.result("UpdateContinuousBackups", { ...recovery(true), TableName: "Other" }), /^TableNotFound/);
  assert.equal(warnings.filter((line) => /standIn.*no effect/.test(line)).length, 1);
});

test("a table is created, changed and deleted, and a new one of its name is empty", async (context) => {
  const { url } = await nodeFor(context);
  const db = new RawDynamo(url);
  assert.deepEqual(await db.ok("ListTables"), { TableNames: [] });
  const longest = "z".repeat(255);
  await db.ok("CreateTable", tableNamed(longest, { StreamSpecification: { StreamEnabled: false } }));
  const settings = { DeletionProtectionEnabled: true, Tags: [{ Key: "old", Value: "" }] };
  const { TableArn: ResourceArn } = (await db.ok("CreateTable", tableNamed(TableName, settings))).TableDescription;
  assert.deepEqual(await db.ok("ListTables", { Limit: 1 }), {
    TableNames: [TableName],
    LastEvaluatedTableName: TableName,
  });
  assert.deepEqual(await db.ok("ListTables", { ExclusiveStartTableName: TableName }), { TableNames: [longest] });
  const Tags = ["a", "b", "__proto__"].map((Key) => ({ Key, Value: "shop, (west)" }));
  await Promise.all(Tags.map((tag) => db.ok("TagResource", { ResourceArn, Tags: [tag] })));
  await db.ok("UntagResource", { ResourceArn, TagKeys: ["old"] });
  assert.deepEqual(new Set((await db.ok("ListTagsOfResource", { ResourceArn })).Tags), new Set(Tags));

  await db.ok("PutItem", { TableName: ResourceArn, Item: { ...Key, color: { S: "red" } } });
  const alter = (update: object) =>
    db.ok("UpdateTable", { TableName, ...defined({ color: "S" }), GlobalSecondaryIndexUpdates: [update] });
  const described = async () => (await db.ok("DescribeTable", { TableName })).Table;
  await alter({ Create: BY_COLOR });
  await eventually(described, (table) => table.GlobalSecondaryIndexes[0].IndexStatus === "ACTIVE");
  assert.equal((await db.ok("Query", { TableName, ...RED_ITEMS })).Count, 1);
  await alter({ Delete: BY_COLOR });
  assert.deepEqual((await described()).AttributeDefinitions, defined({ id: "S" }).AttributeDefinitions);
  await db.ok("PutItem", { TableName, Item: { ...Key, color: { N: "1" } } });

  assert.match(await db.result("DeleteTable", { TableName }), /protected against deletion/);
  await db.ok("UpdateTable", { TableName, DeletionProtectionEnabled: false });
  await db.ok("DeleteTable", { TableName });
  assert.match(await db.result("GetItem", { TableName, Key }), /^ResourceNotFound/);
  await db.ok("CreateTable", tableNamed(TableName));
  assert.deepEqual(await db.ok("GetItem", { TableName, Key }), {});

  const retrying = new RawDynamo(url, { "amz-sdk-invocation-id": "one" });
  const add = async (N: string) => {
    const AttributeUpdates = { n: { Action: "ADD", Value: { N } } };
    return (await retrying.ok("UpdateItem", { TableName, Key, AttributeUpdates, ReturnValues: "ALL_NEW" })).Attributes.n
      .N;
  };
  assert.deepEqual(
    [...(await Promise.all([add("1"), add("1")])), await add("1"), await add("2")],
    ["1", "1", "1", "3"],
  );
});

test("the bucket of a table takes no native writes, and commands find it by the table's name", async (context) => {
  const { url } = await nodeFor(context);
  const db = new RawDynamo(url);
  const run = (...words: string[]) => murmur([...words, "--node", url]);
  await run("put", "dynamodb", "tables", "mine");
  for (const name of [TableName, "dynamodb"]) await db.ok("CreateTable", tableNamed(name));
  assert.equal((await run("keys", "dynamodb")).stdout, "tables\n");
  await run("bucket", "set", TableName, "--feed", "on");
  await db.ok("PutItem", { TableName, Item: Key });
  for (const command of ["export", "changes"]) assert.match((await run(command, TableName)).stdout, /"S":"a"/, command);
  // A page of the export ends at a sort key that is longer than those of other buckets.
  await db.ok(
    "CreateTable",
    tableNamed("Files", { KeySchema: keySchema("id", "part"), ...defined({ id: "S", part: "B" }) }),
  );
  for (const byte of [1, 2, 3, 4]) {
    const part = { B: Buffer.alloc(1024, byte).toString("base64") };
    await db.ok("PutItem", { TableName: "Files", Item: { ...Key, part, body: { S: "x".repeat(400_000) } } });
  }
  assert.equal((await run("export", "Files")).stdout.match(/"part"/g)?.length, 4);
  await db.ok("DeleteTable", { TableName: "Files" });
  const buckets = await bucketsAt(url);
  const bucket = buckets.find(({ table }) => table === TableName)?.bucket as string;
  const catalog = buckets.find((each) => each.bucket.startsWith("dynamodb.") && !each.table)?.bucket;
  const writes = JSON.stringify({ writes: [{ bucket, key: "a", sort: "-", delete: true }] });
  for (const [method, path, body = null] of [
    ["PUT", `buckets/${bucket}/keys/a?sort=-`, "{}"],
    ["DELETE", `buckets/${catalog}/keys/tables?sort=Orders`],
    ["DELETE", `buckets/${bucket}/partitions/a`],
    ["POST", "batch", writes],
    ["POST", "transaction", writes],
    ["PUT", `indexes/${bucket}/mine?fields=a`],
    ["PUT", `settings/${bucket}?ttl=1s`],
    ["DELETE", `buckets/${catalog}`],
  ] as [string, string, string?][]) {
    const response = await fetch(`${url}/v1/${path}`, {
      method,
      body,
      headers: { "content-type": "application/json" },
    });
    assert.match(`${response.status} ${await response.text()}`, /^409 .*DynamoDB/, path);
  }
  await db.ok("UpdateTable", { TableName, DeletionProtectionEnabled: true });
  const refused = await run("bucket", "drop", bucket, "--yes");
  assert.match(refused.stderr, /which has deletion protection: first disable it/);
  assert.notEqual(refused.code, 0);
  await db.ok("UpdateTable", { TableName, DeletionProtectionEnabled: false });
  assert.equal((await run("bucket", "drop", bucket, "--yes")).code, 0);
  assert.deepEqual((await db.ok("ListTables")).TableNames, ["dynamodb"]);
  assert.match(await db.result("GetItem", { TableName, Key }), /^ResourceNotFound/);
});

test("a token comes as the session token or the access key id, and its roles name tables", async (context) => {
  const { file, tokens } = writeTokens(folderFor(context), {
    ops: ["admin"],
    reader: ["read:Orders"],
    writer: ["write"],
  });
  const { url } = await nodeFor(context, `security: { tokensFile: ${file} }\ndynamodb: { standIn: true }`);
  const ops = new RawDynamo(url, signedBy(tokens.ops as string));
  const [reader, writer] = [tokens.reader, tokens.writer].map(
    (token = "") => new RawDynamo(url, { ...signedBy("any"), "x-amz-security-token": token }),
  ) as [RawDynamo, RawDynamo];
  assert.match(await new RawDynamo(url).result("ListTables"), /^UnrecognizedClient.*AWS_SESSION_TOKEN/);
  assert.match(
    await new RawDynamo(url, signedBy("murmur_x")).result("ListTables"),
    /^UnrecognizedClient.*no such token/,
  );
  assert.match(await writer.result("CreateTable", tableNamed(TableName)), /^AccessDenied.*admin:Orders/);
  assert.match((await ops.ok("CreateTable", tableNamed(TableName))).TableDescription.TableArn, /:eu-west-1:/);
  await ops.ok("CreateTable", tableNamed("Secrets"));
  await writer.ok("DescribeTable", { TableName });
  assert.match(await writer.result("UpdateContinuousBackups", recovery(true)), /^AccessDenied.*admin:Orders/);
  await writer.ok("PutItem", { TableName, Item: Key });
  assert.deepEqual(await reader.ok("GetItem", { TableName, Key }), { Item: Key });
  assert.deepEqual(await reader.ok("ListTables"), { TableNames: [TableName] });
  assert.match(await reader.result("DeleteItem", { TableName, Key }), /^AccessDenied.*write:Orders/);
  for (const operation of ["DescribeTable", "Scan"]) {
    assert.match(await reader.result(operation, { TableName: "Secrets" }), /^AccessDenied/);
  }
  for (const { bucket, table } of await bucketsAt(url, { authorization: `Bearer ${tokens.ops}` })) {
    const headers = { authorization: `Bearer ${tokens.reader}` };
    const { status } = await fetch(`${url}/v1/buckets/${bucket}/keys`, { headers });
    assert.equal(status, table === TableName ? 200 : 403);
  }
});

test("an overloaded node throttles requests for items, and still describes itself", async (context) => {
  const edge = await startEdge();
  context.after(() => edge.stop());
  context.mock.method(Admission.prototype, "enter", () => false);
  const db = new RawDynamo(`http://127.0.0.1:${edge.server.port}`);
  for (const operation of ["GetItem", "PutItem", "Scan"]) assert.match(await db.result(operation), /^Throttling/);
  await db.ok("DescribeLimits");
});

test("a slow request names the items that it was about, whatever else it holds", () => {
  const table = { bucket: "b", partitionKey: { name: "id", type: "S" } };
  const tables = { cached: (name: string) => (name === TableName ? table : undefined) } as TableCache;
  for (const input of [
    { TableName, Key },
    { RequestItems: { Orders: { Keys: [Key, {}, null] }, Other: 1 } },
    { RequestItems: { Orders: [{ PutRequest: { Item: Key } }] } },
    { TransactItems: [{ Update: { TableName, Key } }, { Put: { TableName: 1 } }] },
  ]) {
    const scope = scopeOf("Any", input, tables);
    assert.deepEqual("keys" in scope && scope.keys.map(({ key }) => Buffer.from(key).toString()), ["a"]);
  }
});

test("while requests need no token, other credentials count as none", async (context) => {
  const edge = await startEdge({ tokens: [], security: { anonymous: true } });
  context.after(() => edge.stop());
  await new RawDynamo(`http://127.0.0.1:${edge.server.port}`, signedBy("dummy")).ok("DescribeLimits");
});

test("the memory of retries forgets failures, old answers, and what exceeds its bytes", async () => {
  const retries = new Retries();
  const ask = (key: string, answer: string) => retries.once(key, async () => answer);
  await assert.rejects(retries.once("a", () => Promise.reject(new Error("failed"))));
  await ask("a", "first");
  retries.age(60_000);
  assert.equal(await ask("a", "second"), "first");
  retries.age(60_000);
  assert.equal(await ask("a", "third"), "third");
  for (let index = 0; index < 10; index++) await ask(String(index), "x".repeat(2 ** 20));
  assert.equal(await ask("a", "fourth"), "fourth");
});

test("a table outlasts a move and a restore, and its items expire without any request", async (context) => {
  const cluster = await startCluster({ nodes: 1, partitions: 2, durability: "os", dynamodb: { standIn: true } });
  context.after(() => cluster.stop());
  const first = new RawDynamo(cluster.urls[0] as string);
  const kept = { ...Key, color: { S: "red" } };
  await first.ok(
    "CreateTable",
    tableNamed(TableName, { ...WITH_INDEX, ...STREAM, SSESpecification: { Enabled: true } }),
  );
  await first.ok("UpdateContinuousBackups", recovery(true));
  await first.ok("PutItem", { TableName, Item: kept });
  await first.ok("UpdateTimeToLive", { TableName, TimeToLiveSpecification: { AttributeName: "ends", Enabled: true } });
  const db = new RawDynamo((await cluster.add()).url);
  await cluster.remove("n1");
  const ends = { N: String(Math.floor(Date.now() / 1000) + 1) };
  await db.ok("PutItem", { TableName, Item: { ...kept, id: { S: "due" }, ends } });
  const backups = folderFor(context);
  const run = (...words: string[]) => murmur([...words, "--config", cluster.file]);
  assert.equal((await run("backup", backups)).code, 0);
  const awsCalls = (said: string) =>
    callsIn(said.match(/^aws .*/gm)?.join("\n") ?? "", "aws", { AWS_ENDPOINT_URL_DYNAMODB: cluster.urls[0] as string });
  const definition = async () => {
    const { KeySchema, AttributeDefinitions, GlobalSecondaryIndexes } = (await db.ok("DescribeTable", { TableName }))
      .Table;
    const [{ IndexName, KeySchema: indexKeys, Projection }] = GlobalSecondaryIndexes;
    const timeToLive = await db.ok("DescribeTimeToLive", { TableName });
    return {
      KeySchema,
      AttributeDefinitions,
      IndexName,
      indexKeys,
      Projection,
      timeToLive,
      declared: await declaredAt(db),
    };
  };
  const [original, ofCluster] = [await definition(), awsCalls((await run("export", TableName)).stderr)];
  await db.ok("DeleteTable", { TableName });
  const { stdout, stderr } = await run("export", TableName, "--from-backup", backups);
  assert.match(stdout, /"S":"a"/);
  assert.deepEqual(awsCalls(stderr), ofCluster);
  for (const [, command = "", ...words] of ofCluster) {
    const operation = command.replace(/(?:^|-)(\w)/g, (_, letter: string) => letter.toUpperCase());
    await db.ok(operation, JSON.parse(words.at(-1) as string));
  }
  assert.deepEqual(await definition(), original);
  await cluster.kill("n2");
  assert.equal((await run("restore", backups, "--replace")).code, 0);
  (cluster.node("n2") as TestNode).launch = { config: { ...loadClusterFile(cluster.file), isStandIn: undefined } };
  await cluster.start();
  await eventually(
    () => run("keys", TableName),
    ({ stdout }) => stdout === "a\n",
  );
  const found = await eventually(
    () => db.send("Query", { TableName, ...RED_ITEMS }),
    ({ response }) => response.ok,
  );
  assert.deepEqual(found.json.Items, [kept]);
  assert.equal(original.declared[2], "ENABLED");
  assert.deepEqual(await declaredAt(db), NOTHING_DECLARED, "a node that is no stand-in promises no backup");
});
