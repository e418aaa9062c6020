/** Query and Scan, on tables and on indexes. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { KeyType } from "../../../../src/server/dynamodb/tables/table.js";
import type { Item } from "../../../../src/server/dynamodb/values/value.js";
import { globalIndex, SimTable, TableName } from "./sim-table.js";

const LONG = "x".repeat(1023);
const PK = { name: "pk", type: "S" } as const;
const SK = { name: "sk", type: "N" } as const;
const ASCENDING: Record<KeyType, string[]> = {
  S: ["a", "a\0", "ab", `${LONG}a`, `${LONG}b`, `${LONG}c`, "\uffff", "😀"],
  N: ["-10", "-1.5", "-1", "0", "0.001", "9", `${"9".repeat(37)}8`, "9".repeat(38)],
  B: ["00", "0000", "00ff", "01", "7f", "f8", "ff", "ff".repeat(1024)].map((hex) =>
    Buffer.from(hex, "hex").toString("base64"),
  ),
};

const upTo = (length: number): number[] => Array.from({ length }, (_, n) => n);
const numbersIn = (pages: Item[][]): number[] => pages.flat().map(({ sk }) => Number(sk?.N));
const keyOf = (pk: string, sk: number): Item => ({ pk: { S: pk }, sk: { N: `${sk}` } });
const where = (KeyConditionExpression: string, ...values: object[]) => ({
  KeyConditionExpression,
  ExpressionAttributeValues: Object.fromEntries(values.map((value, at) => [`:${at}`, value])),
});

for (const [type, texts] of Object.entries(ASCENDING) as [KeyType, string[]][]) {
  test(`a table and an index order and bound sort keys alike: ${type}`, async () => {
    const sortKey = { name: "a.b[], -c", type };
    const table = new SimTable({ sortKey, indexes: [globalIndex("same", [PK], [sortKey])] });
    const [pk, other] = ["a", "b"].map((end) => ({ S: `${LONG}${LONG}-${end}` })) as [object, object];
    const value = (at: number) => ({ [type]: texts[at] });
    await table.put(...texts.flatMap((_, at) => [pk, other].map((pk) => ({ pk, [sortKey.name]: value(at) }))));
    const cases: [condition: string, operands: number[], from: number, to: number][] = [
      ["#s = :1", [4], 4, 5],
      ["#s < :1", [4], 0, 4],
      ["#s <= :1", [0], 0, 1],
      ["#s > :1", [0], 1, 8],
      ["#s >= :1", [7], 7, 8],
      ["#s BETWEEN :1 AND :2", [2, 4], 2, 5],
    ];
    if (type !== "N") cases.push(["begins_with(#s, :1)", [0], 0, 3]);
    for (const [condition, operands, from, to] of cases) {
      const request = {
        ...where(`pk = :0 AND ${condition}`, pk, ...operands.map(value)),
        Limit: 3,
        ExpressionAttributeNames: { "#s": sortKey.name },
      };
      for (const IndexName of [undefined, "same"]) {
        for (const ScanIndexForward of [true, false]) {
          const pages = await table.pages("Query", { ...request, IndexName, ScanIndexForward });
          const found = pages.flat().map((item) => item[sortKey.name]?.[type]);
          assert.deepEqual(
            ScanIndexForward ? found : found.reverse(),
            texts.slice(from, to),
            `${condition} ${IndexName}`,
          );
        }
      }
    }
  });
}

test("segments have each item once, and a page goes on behind an item that was deleted", async () => {
  const table = new SimTable({ sortKey: SK, indexes: [globalIndex("byPk", [PK])] }, 3, { listKeysMax: 3 });
  await table.put(...upTo(30).map((n) => keyOf(`k${n % 9}`, n)));
  for (const IndexName of [undefined, "byPk"]) {
    const all = numbersIn(await table.pages("Scan", { IndexName }));
    assert.deepEqual(
      all.toSorted((a, b) => a - b),
      upTo(30),
    );
    const segments = upTo(3).map((Segment) => table.pages("Scan", { IndexName, Segment, TotalSegments: 3, Limit: 4 }));
    assert.deepEqual(numbersIn((await Promise.all(segments)).flat()), all);
    const Key = (await table.send("Scan", { IndexName, Limit: 2 })).LastEvaluatedKey as Item;
    await table.send("DeleteItem", { Key });
    assert.deepEqual(numbersIn(await table.pages("Scan", { IndexName, ExclusiveStartKey: Key })), all.slice(2));
    const foreign = await table.send("Scan", { IndexName, ExclusiveStartKey: Key, Segment: 2, TotalSegments: 3 });
    assert.match(foreign.message ?? "", /correct Segment/);
    await table.put(Key);
  }
});

test("large items end a page before the filter, and leave keys of a batch unprocessed", async () => {
  const table = new SimTable({ sortKey: SK }, 1, { batchAnswerBytesMax: 2 ** 20 });
  const Keys = upTo(4).map((n) => keyOf("k", n));
  await table.put(...Keys.map((key) => ({ ...key, body: { S: "x".repeat(400_000) } })));
  for (const [operation, request] of [
    ["Scan", {}],
    ["Query", where("pk = :0", { S: "k" })],
  ] as const) {
    const page = await table.send(operation, { ...request, FilterExpression: "attribute_exists(absent)" });
    assert.deepEqual(page, { Items: [], Count: 0, ScannedCount: 3, LastEvaluatedKey: Keys[2] });
  }
  const found: Item[][] = [];
  for (
    let RequestItems: object = { [TableName]: { Keys, ProjectionExpression: "pk, sk" } };
    TableName in RequestItems;
  ) {
    const { Responses, UnprocessedKeys } = await table.send("BatchGetItem", { RequestItems });
    found.push(Object.values(Responses as object)[0]);
    RequestItems = UnprocessedKeys as object;
  }
  assert.ok(found.length > 1);
  assert.deepEqual(found.flat(), Keys);
});

test("an index with several attributes is added to a full table, and leaves out items that do not fit it", async () => {
  const table = new SimTable({ sortKey: SK });
  const items = upTo(6).map((n) => ({ ...keyOf("k", n), a: { S: "a" }, b: { N: `${n % 2}` } }));
  const odd = [{ S: "" }, { N: "1" }].map((a, at) => ({ ...keyOf("odd", at), a, b: { N: "1" } }));
  await table.put(...items.map((item) => ({ ...item, extra: { BOOL: true } })), ...odd);
  const index = globalIndex("many", [PK, { name: "a", type: "S" }], [{ name: "b", type: "N" }, SK]);
  table.addIndex({ ...index, projection: { type: "KEYS_ONLY", attributes: [] } });
  const request = {
    IndexName: "many",
    ...where("pk = :0 AND a = :1 AND b = :2 AND sk > :2", { S: "k" }, { S: "a" }, { N: "1" }),
  };
  assert.deepEqual(await table.pages("Query", { ...request, Limit: 1 }), [[items[3]], [items[5]], []]);
  assert.deepEqual(numbersIn(await table.pages("Scan", { IndexName: "many" })), [0, 2, 4, 1, 3, 5]);
  assert.deepEqual(await table.send("UpdateItem", { Key: keyOf("odd", 1), UpdateExpression: "SET c = b" }), {});
  for (const [operation, wrong, message] of [
    ["PutItem", { Item: odd[0] }, /empty string value. IndexName: many/],
    ["PutItem", { Item: odd[1] }, /Type mismatch for Index Key a/],
    ["UpdateItem", { Key: keyOf("k", 1), UpdateExpression: "SET a = b" }, /Type mismatch for Index Key a/],
    ["Query", { ...request, ExclusiveStartKey: keyOf("k", 3) }, /starting key is invalid/],
    ["Query", { ...request, ExclusiveStartKey: items[1] }, /range key predicate/],
    ["Query", { ...request, ExclusiveStartKey: { ...items[3], a: { S: "b" } } }, /outside query boundaries/],
    ["Query", { ...request, ProjectionExpression: "extra" }, /does not project \[extra\]/],
    ["Query", { ...request, FilterExpression: "b = :2" }, /Primary key attribute: b/],
  ] as const) {
    assert.match((await table.send(operation, wrong)).message ?? "", message);
  }
});

test("a Query of a global index refuses a filter on an attribute that is not projected", async () => {
  const projection = { type: "INCLUDE", attributes: ["shown"] } as const;
  const index = { ...globalIndex("global", [PK], [{ name: "due", type: "N" }]), projection };
  const table = new SimTable({
    sortKey: SK,
    indexes: [index, { ...globalIndex("local", [PK], [...index.sortKey]), projection, isGlobal: false }],
  });
  await table.put({ ...keyOf("k", 1), due: { N: "1" }, shown: { N: "1" }, paid: { BOOL: true } });
  const query = (IndexName: string, FilterExpression: string) =>
    table.send("Query", { IndexName, ...where("pk = :0", { S: "k" }), FilterExpression });
  assert.match(
    (await query("global", "attribute_exists(paid) OR size(cart.goods) > shown OR paid = shown")).message ?? "",
    /Secondary index global does not project one or more filter attributes: \[paid, cart\]/,
  );
  assert.equal((await query("global", "shown = sk")).Count, 1);
  assert.equal((await query("local", "attribute_exists(paid)")).Count, 1);
  assert.equal(
    (await table.send("Scan", { IndexName: "global", FilterExpression: "attribute_exists(paid)" })).Count,
    0,
  );
});

const KEYS_ONLY = { type: "KEYS_ONLY", attributes: [] } as const;
const BY_SENT = { ...globalIndex("bySent", [PK], [{ name: "sent", type: "N" }]), projection: KEYS_ONLY };
const mailOf = (pk: string, n: number, bytes: number): Item => ({
  body: { S: "x".repeat(bytes) },
  ...keyOf(pk, n),
  sent: { N: `${n}` },
});

test("a page of a local index counts its entries, and each item that it fetches in whole units", async () => {
  const table = new SimTable({ sortKey: SK, indexes: [{ ...BY_SENT, isGlobal: false }] });
  await table.put(...upTo(4).flatMap((n) => [mailOf("large", n, 400_000), mailOf("small", n, 300)]));
  for (const [pk, more, count, ofTable] of [
    ["large", { ProjectionExpression: "sk" }, 4, 0],
    ["large", { ProjectionExpression: "sk, absent" }, 3, 3 * 98],
    ["small", { Select: "ALL_ATTRIBUTES" }, 4, 4],
    ["small", { FilterExpression: "attribute_exists(body)", ConsistentRead: false }, 4, 2],
    ["empty", { ProjectionExpression: "body" }, 0, 0],
  ] as const) {
    const request = { IndexName: "bySent", ConsistentRead: true, ReturnConsumedCapacity: "INDEXES", ...more };
    const { Count, ConsumedCapacity } = await table.send("Query", { ...request, ...where("pk = :0", { S: pk }) });
    const ofIndex = request.ConsistentRead ? 1 : 0.5;
    assert.equal(Count, count);
    assert.deepEqual(ConsumedCapacity, {
      TableName,
      CapacityUnits: ofTable + ofIndex,
      Table: { CapacityUnits: ofTable },
      LocalSecondaryIndexes: { bySent: { CapacityUnits: ofIndex } },
    });
  }
});

test("neither the upkeep nor a Query of an index parses an attribute that it leaves out", async (context) => {
  const table = new SimTable({
    sortKey: SK,
    indexes: [BY_SENT, { ...BY_SENT, name: "local", storedName: "local", isGlobal: false }],
  });
  const parse = context.mock.method(JSON, "parse");
  await table.put(mailOf("k", 1, 2000));
  for (const IndexName of ["bySent", "local"]) {
    const { Items } = await table.send("Query", { IndexName, ...where("pk = :0", { S: "k" }) });
    assert.deepEqual(Items, [{ ...keyOf("k", 1), sent: { N: "1" } }]);
  }
  assert.equal(
    parse.mock.calls.filter((call) => call.arguments[0].includes("xxx")).length,
    1,
    "only the put's request",
  );
});
