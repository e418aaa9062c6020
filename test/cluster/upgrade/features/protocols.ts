/** The features that applications for Redis and for DynamoDB use. */
import assert from "node:assert/strict";
import { eventually } from "../../../eventually.js";
import { BY_COLOR, defined, RED_ITEMS, tableNamed } from "../../../server/dynamodb/tables-harness.js";
import { lua } from "../../../server/redis/harness.js";
import type { Feature } from "./door.js";

/** Keys are exact, unless their names say otherwise. */
export const REDIS = { keys: "exact", rules: [{ keys: "merged:*", bucket: "cache" }] } as const;
export const REDIS_BUCKETS = { cache: { type: "redis" } } as const;

/** Both kinds of keys take the same commands. */
const redisValues =
  (prefix: string): Feature =>
  async (door, name) => {
    const key = `${prefix}:${name}`;
    const expirySeconds = Math.floor(Date.now() / 1000) + 3600;
    await door.redis(
      [`SET ${key}:string hello EXAT ${expirySeconds}`, "+OK"],
      [`SET ${key}:deleted 1`, "+OK"],
      [`DEL ${key}:deleted`, 1],
      [`INCRBY ${key}:count 5`, 5],
      [`HSET ${key}:hash a 1 b 2`, 2],
      [`HDEL ${key}:hash a`, 1],
      [`EXPIREAT ${key}:hash ${expirySeconds}`, 1],
      [`SADD ${key}:set a b`, 2],
      [`SREM ${key}:set a`, 1],
      [`ZADD ${key}:ranks 2 a 1 b`, 2],
    );

    return (door) =>
      door.redis(
        [`MURMUR.LEVEL r=${prefix === "exact" ? "default" : "ALL"}`, /^[^-]/],
        [`GET ${key}:string`, "hello"],
        [`EXPIRETIME ${key}:string`, expirySeconds],
        [`GET ${key}:deleted`, null],
        [`GET ${key}:count`, "5"],
        [`HGET ${key}:hash a`, null],
        [`HGETALL ${key}:hash`, ["b", "2"]],
        [`EXPIRETIME ${key}:hash`, expirySeconds],
        [`SISMEMBER ${key}:set a`, 0],
        [`SMEMBERS ${key}:set`, ["b"]],
        [`ZRANGE ${key}:ranks 0 -1`, ["b", "a"]],
      );
  };

const redisTransactions: Feature = async (door, name) => {
  const [stock, sold] = [`exact:${name}:stock`, `exact:${name}:sold`];
  const sell = "redis.call('DECR', KEYS[1]) return redis.call('INCR', KEYS[2])";
  await door.redis(
    ["MULTI", "+OK"],
    [`SET ${stock} 10`, "+QUEUED"],
    [`SET ${sold} 0`, "+QUEUED"],
    ["EXEC", ["+OK", "+OK"]],
    [lua(sell, `2 ${stock} ${sold}`), 1],
  );
  return (door) => door.redis([`MGET ${stock} ${sold}`, ["9", "1"]]);
};

export const REDIS_FEATURES = { mergedKeys: redisValues("merged"), exactKeys: redisValues("exact"), redisTransactions };

export const dynamoTables: Feature = async (door, TableName) => {
  const itemOf = (id: string, color: string) => ({ id: { S: id }, color: { S: color } });
  const keyOf = (id: string) => ({ TableName, Key: { id: { S: id } } });
  const { TableDescription } = await door.dynamodb("CreateTable", tableNamed(TableName));
  const ResourceArn = TableDescription.TableArn;
  await door.dynamodb("PutItem", {
    TableName,
    Item: itemOf("a", "red"),
    ConditionExpression: "attribute_not_exists(id)",
  });
  const puts = ["b", "c"].map((id) => ({ PutRequest: { Item: itemOf(id, "blue") } }));
  await door.dynamodb("BatchWriteItem", { RequestItems: { [TableName]: puts } });
  await door.dynamodb("DeleteItem", keyOf("c"));
  const paint = {
    UpdateExpression: "SET color = :red",
    ExpressionAttributeValues: RED_ITEMS.ExpressionAttributeValues,
  };
  await door.dynamodb("UpdateItem", { ...keyOf("b"), ...paint });
  const TransactItems = ["d", "e"].map((id) => ({ Put: { TableName, Item: itemOf(id, "green") } }));
  await door.dynamodb("TransactWriteItems", { TransactItems, ClientRequestToken: TableName });
  await door.dynamodb("UpdateTable", {
    TableName,
    ...defined({ color: "S" }),
    GlobalSecondaryIndexUpdates: [{ Create: BY_COLOR }],
  });
  await door.dynamodb("UpdateTimeToLive", {
    TableName,
    TimeToLiveSpecification: { AttributeName: "until", Enabled: true },
  });
  await door.dynamodb("TagResource", { ResourceArn, Tags: ["kept", "removed"].map((Key) => ({ Key, Value: "1" })) });
  await door.dynamodb("UntagResource", { ResourceArn, TagKeys: ["removed"] });
  await door.dynamodb("CreateTable", tableNamed(`${TableName}-deleted`));
  await door.dynamodb("DeleteTable", { TableName: `${TableName}-deleted` });

  return async (door) => {
    await eventually(
      () => door.dynamodb("DescribeTable", { TableName }),
      ({ Table }) => Table.GlobalSecondaryIndexes?.[0].IndexStatus === "ACTIVE",
    );
    const idsOf = async (operation: string, more: object) =>
      (await door.dynamodb(operation, { TableName, ...more })).Items.map(
        ({ id }: { id: { S: string } }) => id.S,
      ).sort();
    assert.deepEqual(
      (await door.dynamodb("GetItem", { ...keyOf("b"), ConsistentRead: true })).Item,
      itemOf("b", "red"),
    );
    assert.deepEqual(await idsOf("Scan", { ConsistentRead: true }), ["a", "b", "d", "e"]);
    assert.deepEqual(await idsOf("Query", RED_ITEMS), ["a", "b"]);
    const { TimeToLiveDescription } = await door.dynamodb("DescribeTimeToLive", { TableName });
    assert.equal(TimeToLiveDescription.TimeToLiveStatus, "ENABLED");
    assert.deepEqual((await door.dynamodb("ListTagsOfResource", { ResourceArn })).Tags, [{ Key: "kept", Value: "1" }]);
    assert.ok(!(await door.dynamodb("ListTables", {})).TableNames.includes(`${TableName}-deleted`));
  };
};
