/** A token without the role `read` learns no stored value, through any protocol. */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { MurmurClient } from "../../src/client/client.js";
import { murmur, temporaryFolder } from "../cli/harness.js";
import { PATIENCE_MS } from "../patience.js";
import { startCluster } from "../patient-cluster.js";
import { tableNamed } from "./dynamodb/tables-harness.js";
import { RawClient } from "./redis/harness.js";

const MINIMAL = { return: "minimal" } as const;
const SECRET = 4_711_000;

test("a token that may only write", async (context) => {
  const cluster = await startCluster({
    nodes: 1,
    redis: true,
    buckets: { maps: { type: "map" }, sets: { type: "set" }, counts: { type: "counter" } },
    tokens: { admin: ["admin"], tracker: ["write", "read:other"] },
  });
  const { admin = "", tracker = "" } = cluster.tokens;
  const [app, db] = [admin, tracker].map(
    (token) => new MurmurClient({ nodes: cluster.urls, token, timeoutMs: PATIENCE_MS }),
  ) as [MurmurClient, MurmurClient];
  context.after(() => Promise.all([app.close(), db.close(), cluster.stop()]));
  const { url, redisUrl } = cluster.node("n1");
  const countOf = async (key: string) => (await app.bucket("counts").count(key)).value;
  await app.bucket("maps").editMap("ada", { set: { address: "Private Lane" }, counters: { visits: SECRET } });
  await app.bucket("counts").add("secret", SECRET);

  await context.test("changes with the client only if it asks for no value", async () => {
    const refusal = { code: "forbidden", mayHaveApplied: false, message: /role read:\w+, .* \{ return: 'minimal' \}/ };
    const counts = db.bucket("counts");
    const summed = db.bucket("counts", { coalesceMs: 1 });
    const writes = [
      { bucket: "plain", key: "beside", value: 1 },
      { bucket: "counts", key: "k", op: { add: 1 } },
    ];
    // After its first requests, the client sends frames.
    for (let round = 0; round < 20; round++) await assert.rejects(counts.add("k", 1), refusal);
    await assert.rejects(summed.add("k", 1), refusal);
    await assert.rejects(db.batch({ writes }), refusal);
    await assert.rejects(db.bucket("sets").addTo("k", "a"), refusal);
    await assert.rejects(db.bucket("maps").editMap("ada", { counters: { visits: 1 } }), refusal);
    assert.equal((await counts.addMany([["k", 1]]))[0]?.ok, false);
    assert.equal(await countOf("k"), 0);
    assert.equal(await app.bucket("plain").exists("beside"), false);

    const results = await Promise.all([
      counts.add("k", 1, MINIMAL),
      summed.add("k", 1, MINIMAL),
      db.session().bucket("counts").add("k", 1, MINIMAL),
      counts.addMany([["k", 1]], MINIMAL),
      db.batch({ writes, partial: false, ...MINIMAL }),
      db.bucket("maps").editMap("ada", { set: { seen: true } }, MINIMAL),
    ]);
    assert.doesNotMatch(JSON.stringify(results), /"value"|Private|"ok":false/);
    assert.equal(await countOf("k"), 5);
  });

  await context.test("finds no counter in an error", async () => {
    const by = Number.MAX_SAFE_INTEGER;
    const isSilent = ({ code, message }: { code: string; message: string }) =>
      code === "out-of-range" && !message.includes(String(SECRET));
    await assert.rejects(db.bucket("counts").add("secret", by, MINIMAL), isSilent);
    await assert.rejects(db.bucket("maps").editMap("ada", { counters: { visits: by } }, MINIMAL), isSilent);
  });

  await context.test("is told the way over HTTP and by the command, and can import", async () => {
    const headers = { authorization: `Bearer ${tracker}`, "content-type": "application/json" };
    const post = (query: string) =>
      fetch(`${url}/v1/buckets/counts/keys/c${query}`, { method: "POST", headers, body: '{"add":1}' });
    assert.match(await (await post("")).text(), /"status":403.*with return=minimal/);
    assert.equal((await post("?return=minimal")).status, 204);

    const folder = temporaryFolder();
    const [tokenFile, rows] = [join(folder, "token"), join(folder, "rows.ndjson")];
    writeFileSync(tokenFile, tracker, { mode: 0o600 });
    writeFileSync(rows, '{"id":"grace","born":1906}\n');
    const run = (...words: string[]) => murmur([...words, "--config", cluster.file, "--token-file", tokenFile]);
    assert.match((await run("add", "counts", "c", "1")).stderr, /with --return minimal/);
    const added = await run("add", "counts", "c", "1", "--return", "minimal");
    assert.deepEqual([added.code, added.stdout], [0, ""]);
    const imported = await run("import", rows, "--bucket", "maps", "--key", "id");
    assert.equal(imported.code, 0, imported.stderr);
    assert.equal(await countOf("c"), 2);
    assert.equal((await app.bucket("maps").fields("grace")).value.born, 1906);
  });

  await context.test("sends no Redis command that replies with a value", async () => {
    const [owner, client] = [await RawClient.to(+new URL(redisUrl).port), await RawClient.to(+new URL(redisUrl).port)];
    await owner.expect([`AUTH ${admin}`, "+OK"], ["SET n 7", "+OK"], ["HSET h f 7", 1], ["ZADD z 7 m", 1]);
    await client.ask(`AUTH ${tracker}`);
    const increments = [
      "INCR n",
      "DECR n",
      "INCRBY n 0",
      "DECRBY n 0",
      "HINCRBY h f 1",
      "ZINCRBY z 1 m",
      "ZADD z INCR 1 m",
    ];
    for (const command of increments) await client.expect([command, /^-NOPERM .* role read:.* return=minimal$/]);
    await client.expect(["GETSET n 1", /^-NOPERM .* use SET without GET$/], ["SET n 1 GET", /^-NOPERM/]);
    assert.match(String((await client.pipeline(["MULTI", "INCR n", "EXEC"])).at(-1)), /^-(EXECABORT|NOPERM)/);
    await owner.expect(["GET n", "7"], ["HGET h f", "7"], ["ZSCORE z m", "7"]);
    await client.expect(["SET n 1", "+OK"], ["HSET h g 1", 1], ["ZADD z 1 o", 1], ["DEL n", 1]);
    for (const { socket } of [owner, client]) socket.destroy();
  });

  await context.test("neither gets nor tests the values of a DynamoDB item", async () => {
    const send = async (token: string, operation: string, input: object) => {
      const headers = {
        authorization: `Bearer ${token}`,
        "content-type": "application/x-amz-json-1.0",
        "x-amz-target": `DynamoDB_20120810.${operation}`,
      };
      return (await fetch(url, { method: "POST", headers, body: JSON.stringify(input) })).text();
    };
    assert.match(await send(admin, "CreateTable", tableNamed("People")), /TableDescription/);
    const put = { TableName: "People", Item: { id: { S: "ada" }, pin: { S: "1234" } } };
    const ifNew = { ...put, ConditionExpression: "attribute_not_exists(id)" };
    assert.equal(await send(tracker, "PutItem", ifNew), "{}");
    assert.match(await send(tracker, "PutItem", ifNew), /ConditionalCheckFailed/);

    const guess = {
      ...put,
      ConditionExpression: "attribute_exists(id) AND NOT begins_with(pin, :guess)",
      ExpressionAttributeValues: { ":guess": { S: "1" } },
    };
    const refused: [string, object, RegExp][] = [
      ["PutItem", { ...put, ReturnValues: "ALL_OLD" }, /leave out ReturnValues/],
      ["PutItem", { ...ifNew, ReturnValuesOnConditionCheckFailure: "ALL_OLD" }, /leave out ReturnValuesOnCondition/],
      ["PutItem", guess, /use only attribute_exists/],
      ["PutItem", { ...put, Expected: { pin: { Value: { S: "1" } } } }, /use only attribute_exists/],
      ["TransactWriteItems", { TransactItems: [{ Put: guess }] }, /use only attribute_exists/],
    ];
    for (const [operation, input, remedy] of refused) {
      const text = await send(tracker, operation, input);
      assert.match(text, /AccessDenied/);
      assert.match(text, remedy);
    }
  });
});
