/** Writes, batches and transactions: under contention, after failures, and with what they report. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { failureBeforeSending } from "../../../../src/core/coordinator/requests.js";
import { addressOfKey } from "../../../../src/server/dynamodb/items/keys.js";
import type { KeyType } from "../../../../src/server/dynamodb/tables/table.js";
import type { Edge } from "../../../../src/server/edge/edge.js";
import { textOf } from "../../../../src/util/bytes.js";
import { globalIndex, SimTable, TableName } from "./sim-table.js";

const upTo = (length: number): number[] => Array.from({ length }, (_, n) => n);
const keyOf = (pk: string) => ({ pk: { S: pk } });
const add = (pk: string, by = 1, ConditionExpression?: string) => ({
  TableName,
  Key: keyOf(pk),
  UpdateExpression: "ADD n :by",
  ConditionExpression,
  ExpressionAttributeValues: { ":by": { N: `${by}` } },
});
const countOf = async (table: SimTable, pk: string) =>
  Number((await table.send("GetItem", { Key: keyOf(pk) })).Item?.n?.N);
const batchOf = (...items: object[]) => ({
  RequestItems: { [TableName]: items.map((Item) => ({ PutRequest: { Item } })) },
});

/** The next write or transaction of the first node is made, but the node does not learn that. */
function loseNextOutcome({ edges }: SimTable, method: "write" | "transact"): void {
  const { node } = edges[0] as Edge;
  const real = node[method].bind(node);
  const failure = { ...failureBeforeSending("timeout", "QUORUM", "no answer"), mayHaveApplied: true };
  const losing = (request: never, done: (outcome: object) => void) => {
    Object.assign(node, { [method]: real });
    real(request, () => done({ ok: false, failure }));
  };
  Object.assign(node, { [method]: losing });
}

test("stored keys keep their form", () => {
  const stored = (type: KeyType, pk: string, sk = pk) => {
    const table = {
      name: "",
      bucket: "",
      partitionKey: { name: "pk", type },
      sortKey: { name: "sk", type },
      indexes: [],
    };
    const { key, sort } = addressOfKey(table, { pk: { [type]: pk }, sk: { [type]: sk } });
    return `${textOf(key)} ${textOf(sort)}`;
  };
  assert.deepEqual(
    [stored("N", "120"), stored("N", "-0.5"), stored("B", "AP8=")],
    ["120 250212", "-0.5 05004~", "00ff 00ff"],
  );
  assert.match(stored("S", "é".repeat(480), "é"), /^[0-9a-f]{64}={896} é$/);
  assert.throws(() => stored("S", "\ud800"), /surrogate/);
  assert.throws(() => stored("S", "é".repeat(513)), /1024 bytes/);
  assert.throws(() => stored("S", "é".repeat(1025), "a"), /2048 bytes/);
});

test("fifty writers of one item share their writes, and each gets its own result", async () => {
  const table = new SimTable({}, 3);
  const answers = await Promise.all(
    upTo(50).map((n) => table.send("UpdateItem", { ...add("a"), ReturnValues: "UPDATED_NEW" }, n % 3)),
  );
  assert.deepEqual(
    answers.map(({ Attributes }) => Number(Attributes?.n?.N) - 1).sort((a, b) => a - b),
    upTo(50),
  );
  assert.ok(table.cluster.meter("n1").sum("murmur_writes_total", { result: "ok" }) < 10);
  const claims = await Promise.all(
    upTo(9).map((n) => table.send("UpdateItem", add("b", 1, "attribute_not_exists(n)"), n % 3)),
  );
  assert.equal(claims.filter(({ error }) => error === "ConditionalCheckFailedException").length, 8);
});

test("a plain put that shares a write does not hide the item from a condition", async () => {
  const table = new SimTable();
  await table.put(keyOf("a"));
  const Put = { TableName, Item: keyOf("a") };
  const answers = await Promise.all([
    table.send("TransactWriteItems", { TransactItems: [{ Put }, { Update: add("b", 1, "attribute_exists(n)") }] }),
    table.send("TransactWriteItems", {
      TransactItems: [{ Update: add("a", 1, "attribute_exists(pk)") }, { Update: add("b") }],
    }),
  ]);
  assert.deepEqual(
    answers.map(({ error }) => error),
    ["TransactionCanceledException", undefined],
  );
});

test("transactions through all nodes take no more than there is, and a cancelled one changes nothing", async () => {
  const table = new SimTable({}, 3);
  await table.send("UpdateItem", add("stock", -10));
  const TransactItems = [{ Update: add("sold") }, { Update: add("stock", 1, "n < :by") }];
  const answers = await Promise.all(
    upTo(30).map((n) => table.send("TransactWriteItems", { TransactItems, ClientRequestToken: `${n}` }, n % 3)),
  );
  assert.equal(answers.filter(({ message }) => message?.endsWith("[None, ConditionalCheckFailed]")).length, 19);
  const gets = ["sold", "stock", "none"].map((pk) => ({
    Get: { TableName, Key: keyOf(pk), ProjectionExpression: "n" },
  }));
  const { Responses } = await table.send("TransactGetItems", { TransactItems: gets });
  assert.deepEqual(Responses, [{ Item: { n: { N: "11" } } }, { Item: { n: { N: "1" } } }, {}]);
});

test("an item that a transaction only checks must not change before the commit", async () => {
  const table = new SimTable({}, 3);
  const unless = (other: string, own: string) => ({
    TransactItems: [
      { ConditionCheck: { TableName, Key: keyOf(other), ConditionExpression: "attribute_not_exists(n)" } },
      { Update: add(own) },
    ],
  });
  const answers = await Promise.all(
    [unless("a", "b"), unless("b", "a")].map((request, at) => table.send("TransactWriteItems", request, at)),
  );
  assert.deepEqual(
    answers.flatMap(({ error }) => error ?? []),
    ["TransactionCanceledException"],
  );
});

test("an unknown outcome is no failed condition, and is not evaluated again", async () => {
  const table = new SimTable();
  loseNextOutcome(table, "write");
  const answers = await Promise.all(
    upTo(2).map(() => table.send("UpdateItem", add("a", 1, "attribute_not_exists(n)"))),
  );
  assert.deepEqual(
    answers.map(({ error }) => error),
    ["InternalServerError", "InternalServerError"],
  );
  assert.equal(await countOf(table, "a"), 1);
});

test("a token makes a transaction count once, through any node", async () => {
  const table = new SimTable({}, 3);
  const send = (Item: object, at: number) =>
    table.send(
      "TransactWriteItems",
      {
        ClientRequestToken: "t",
        TransactItems: [{ Update: add("a", 1, "attribute_not_exists(n)") }, { Put: { TableName, Item } }],
      },
      at,
    );
  loseNextOutcome(table, "transact");
  assert.equal((await send({ ...keyOf("b"), n: { N: "1" } }, 0)).error, "InternalServerError");
  assert.deepEqual(await send({ n: { N: "1" }, ...keyOf("b") }, 1), {});
  assert.equal((await send(keyOf("b"), 2)).error, "IdempotentParameterMismatchException");
  assert.equal(await countOf(table, "a"), 1);
});

test("a token has room beside 100 items, and is free again after ten minutes", async () => {
  const table = new SimTable();
  const send = (count: number) =>
    table.send("TransactWriteItems", {
      ClientRequestToken: "t",
      TransactItems: upTo(count).map((n) => ({ Update: add(`${n}`) })),
    });
  assert.deepEqual(await send(1), {});
  table.cluster.run(601_000);
  assert.deepEqual(await send(100), {});
  assert.equal(await countOf(table, "0"), 2);
});

test("a batch is checked as a whole, and returns what has failed", async () => {
  const table = new SimTable({}, 1, { valueBytesMax: 100 });
  const refused = await table.send("BatchWriteItem", batchOf(keyOf("a"), keyOf("b".repeat(100))));
  assert.match(refused.message ?? "", /valueBytesMax is 100/);
  assert.deepEqual(await table.pages("Scan"), [[]]);
  loseNextOutcome(table, "write");
  assert.deepEqual(
    (await table.send("BatchWriteItem", batchOf(keyOf("a"), keyOf("b")))).UnprocessedItems,
    batchOf(keyOf("a")).RequestItems,
  );
  assert.deepEqual([table.edges[0]?.pending, table.edges[0]?.readBudget.usedBytes], [0, 0]);
});

test("an item has 400 KB as DynamoDB counts them, however large its JSON is", async () => {
  const table = new SimTable();
  const itemOf = (length: number, element: object) => ({ ...keyOf("a"), l: { L: Array(length).fill(element) } });
  const largest = itemOf(400 * 1024 - 7, { S: "" });
  await table.put(largest);
  assert.equal((await table.pages("Scan"))[0]?.[0]?.l?.L?.length, largest.l.L.length);
  assert.match((await table.send("UpdateItem", add("a"))).message ?? "", /maximum allowed size$/);
  const zeros = await table.send("PutItem", { Item: itemOf(32_000, { N: "1E125" }) });
  assert.match(zeros.message ?? "", /its JSON has \d+ bytes.*stateBytesMax is 4194304/);
});

test("a transaction has 4 MB as DynamoDB counts them, in puts and in updates", async () => {
  const table = new SimTable({}, 1, { batchAnswerBytesMax: 2 ** 21 });
  const bytes = { B: Buffer.alloc(400_000).toString("base64") };
  const put = (pk: string) => ({ Put: { TableName, Item: { ...keyOf(pk), bytes } } });
  const update = (pk: string) => ({ Update: add(pk) });
  await table.put(put("10").Put.Item);
  for (const write of [put, update]) {
    const send = (count: number) =>
      table.send("TransactWriteItems", { TransactItems: upTo(count).map((n) => write(`${n}`)) });
    assert.deepEqual(await send(10), {});
    assert.equal((await send(11)).message, "Transaction request cannot be larger than 4 MB");
  }
  assert.deepEqual(await Promise.all(["0", "9", "10"].map((pk) => countOf(table, pk))), [1, 1, Number.NaN]);
});

test("without a majority only reads that need not be consistent succeed", async () => {
  const table = new SimTable({}, 3);
  const Key = keyOf("a");
  await table.put(Key);
  table.cluster.run(1000);
  for (const id of ["n2", "n3"]) table.cluster.crash(id);
  table.cluster.run(10_000);
  assert.deepEqual(await table.send("GetItem", { Key }), { Item: Key });
  assert.deepEqual(await table.pages("Scan"), [[Key]]);
  for (const operation of ["GetItem", "Scan", "DeleteItem", "BatchWriteItem"]) {
    assert.equal(
      (await table.send(operation, { Key, ConsistentRead: true, ...batchOf(Key) })).error,
      "ServiceUnavailable",
    );
  }
});

test("a write that waits while its table is deleted is refused", async () => {
  const table = new SimTable();
  const answer = table.send("PutItem", { Item: keyOf("a") });
  ((table.edges[0] as Edge).config.buckets as Map<string, unknown>).clear();
  assert.equal((await answer).error, "ResourceNotFoundException");
});

test("a write that returns stored values needs the role read too", async () => {
  const table = new SimTable();
  for (const member of ["Nothing", "ReturnValues", "ReturnValuesOnConditionCheckFailure"]) {
    await table.send("DeleteItem", { Key: keyOf("a"), [member]: "ALL_OLD" });
  }
  assert.equal(table.roles.join(" "), "write write read write read");
});

test("capacity follows the larger item, and what changes in each index", async () => {
  const index = globalIndex("byN", [{ name: "n", type: "N" }]);
  const table = new SimTable({ indexes: [{ ...index, projection: { type: "KEYS_ONLY", attributes: [] } }] });
  const Key = keyOf("a");
  const Item = { ...Key, n: { N: "1" } };
  for (const [operation, request, CapacityUnits] of [
    ["PutItem", { Item: { ...Item, body: { S: "x".repeat(4096) } } }, 5 + 1],
    ["GetItem", { Key, ProjectionExpression: "n" }, 1],
    ["Scan", { IndexName: "byN" }, 0.5],
    ["PutItem", { Item }, 5],
    ["UpdateItem", add("a"), 1 + 2],
    ["DeleteItem", { Key }, 1 + 1],
  ] as const) {
    const { ConsumedCapacity } = await table.send(operation, { ...request, ReturnConsumedCapacity: "TOTAL" });
    assert.deepEqual(ConsumedCapacity, { TableName, CapacityUnits }, operation);
  }
});

test("an update that only removes creates no item, alone or in a transaction", async () => {
  const table = new SimTable({});
  const Key = keyOf("gone");
  await table.put({ ...Key, user: { S: "ann" } });
  await table.send("DeleteItem", { Key });
  const phone = { ":phone": { SS: ["phone"] } };
  for (const update of [
    { UpdateExpression: "REMOVE lockedBy" },
    { UpdateExpression: "REMOVE cart.coupon, tags[0]" },
    { UpdateExpression: "DELETE devices :phone", ExpressionAttributeValues: phone },
  ]) {
    for (const ReturnValues of ["ALL_NEW", "UPDATED_NEW", "UPDATED_OLD"])
      assert.deepEqual(await table.send("UpdateItem", { Key, ...update, ReturnValues }), {});
    const TransactItems = [{ Update: { TableName, Key, ...update } }, { Update: add("other") }];
    assert.deepEqual(await table.send("TransactWriteItems", { TransactItems }), {});
    assert.deepEqual(await table.send("GetItem", { Key }), {});
  }
  assert.equal(await countOf(table, "other"), 3);
  const adding = { UpdateExpression: "REMOVE lockedBy ADD devices :phone", ExpressionAttributeValues: phone };
  await table.send("UpdateItem", { Key, ...adding });
  assert.deepEqual((await table.send("GetItem", { Key })).Item, { ...Key, devices: phone[":phone"] });
});
