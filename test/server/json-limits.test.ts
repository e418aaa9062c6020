/** JSON that would stall a node: requests are refused before they are parsed, and stored values are never built whole. */
import assert from "node:assert/strict";
import { after, before, type TestContext, test } from "node:test";
import { parseFields } from "../../src/core/config/index-definition.js";
import { LIMITS } from "../../src/core/config/limits.js";
import { VALUE_JSON, valueIn } from "../../src/core/crdt/redis/redis-value.js";
import { jsonFor } from "../../src/core/indexes/terms.js";
import { tuplesOf } from "../../src/core/indexes/tuples.js";
import { BODY_BYTES_MAX } from "../../src/server/dynamodb/wire.js";
import { DYNAMODB_ITEMS, HTTP_ITEMS, HTTP_OPERATION, jsonExcess } from "../../src/server/edge/json-limits.js";
import { hashOfToken, newToken, ROLES, type Role, tokenLine } from "../../src/server/edge/tokens.js";
import { responseText } from "../../src/server/http/json-values.js";
import { RawDynamo } from "./dynamodb/tables-harness.js";
import { startEdge, type TestEdge } from "./http/harness.js";

// The role `backup` cannot be given for single buckets.
const BUCKET_ROLES = ROLES.filter((role) => role !== "backup");
const TOKENS = new Map<Role, string>(BUCKET_ROLES.map((role) => [role, newToken()]));
const nested = (levels: number) => `${"[".repeat(levels)}${"]".repeat(levels)}`;
const listOf = (count: number, json: string) => `[${`${json},`.repeat(count - 1)}${json}]`;
const DEEP = nested(100_000);

let edge: TestEdge;
before(async () => {
  const tokens = [...TOKENS].map(([role, token]) =>
    tokenLine({ id: role, hash: hashOfToken(token), grants: [{ role, buckets: ["users", "tags"] }] }),
  );
  edge = await startEdge({ tokens });
});
after(() => edge.stop());

const bearer = (role: Role) => ({ authorization: `Bearer ${TOKENS.get(role)}` });

async function send(role: Role, method: string, path: string, body: string): Promise<string> {
  const headers = { ...bearer(role), "content-type": "application/json" };
  const answer = await edge.ask(method, path, { headers, body });
  return answer.status < 400 ? String(answer.status) : `${answer.status} ${answer.json.detail}`;
}

function dynamo(role: Role): RawDynamo {
  return new RawDynamo(`http://127.0.0.1:${edge.server.port}`, bearer(role));
}

/** Returns a check that `JSON.parse` has got no large text since now. */
function watchParsing(context: TestContext): () => void {
  const { mock } = context.mock.method(JSON, "parse");
  return () => assert.ok(mock.calls.every(({ arguments: [text] }) => text.length < 10_000));
}

test("a token that no body could entitle is refused before a large body is parsed", async (context) => {
  const checkUnparsed = watchParsing(context);
  const body = `{"RequestItems":${DEEP}}`;
  for (const path of ["/v1/batch", "/v1/transaction"]) {
    assert.match(await send("metrics", "POST", path, body), /^403 .* lacks the role read or write for any bucket;/);
  }
  for (const [operation, entitled] of [
    ["GetItem", ["read", "admin"]],
    ["Scan", ["read", "admin"]],
    ["PutItem", ["write", "admin"]],
    ["BatchWriteItem", ["write", "admin"]],
    ["TransactWriteItems", ["read", "write", "admin"]],
    ["CreateTable", ["admin"]],
    ["ListTables", BUCKET_ROLES],
  ] as [string, readonly Role[]][]) {
    for (const role of BUCKET_ROLES) {
      const expected = entitled.includes(role) ? /^ValidationException: .* deeper than 100 levels/ : /^AccessDenied/;
      assert.match(await dynamo(role).result(operation, body), expected, `${operation} with ${role}`);
    }
  }
  checkUnparsed();
});

test("a request that is too deep or too dense is refused unparsed", async (context) => {
  const checkUnparsed = watchParsing(context);
  for (const path of ["/v1/batch", "/v1/transaction", "/v1/buckets/tags/keys/a"]) {
    assert.match(await send("write", "POST", path, DEEP), /^413 the body is nested deeper than 100 levels/);
  }
  const reads = `{"reads":${listOf(200_001, "{}")}}`;
  assert.match(await send("read", "POST", "/v1/batch", reads), /^413 .* more than 200000 entries/);
  const checks = `{"checks":${listOf(1000, listOf(500, "{}"))}}`;
  assert.match(await send("read", "POST", "/v1/transaction", checks), /^413 .* more than 500000 JSON values/);
  for (const [operation, json, expected] of [
    ["BatchWriteItem", listOf(500_001, "{}"), /^ValidationException: .* more than 500000 entries/],
    ["BatchWriteItem", listOf(9, listOf(500_000, "0")), /^ValidationException: .* more than 4200000 JSON values/],
    ["ListTables", listOf(2, listOf(25_000, "{}")), /^ValidationException: .* more than 50000 JSON values/],
  ] as const) {
    assert.match(await dynamo("write").result(operation, `{"RequestItems":${json}}`), expected);
  }
  checkUnparsed();
});

test("brackets in strings and in opaque values meet no limit", async () => {
  const writes = [{ bucket: "users", key: "a", json: `\\"${DEEP}\\` }];
  assert.equal(await send("write", "POST", "/v1/batch", JSON.stringify({ writes })), "200");
  assert.equal(await send("write", "PUT", "/v1/buckets/users/keys/b", DEEP), "204");
});

test("the densest valid requests lie within the limits", () => {
  const op = `{"set":{"a":${listOf(2_000_000, "0")}}}`;
  assert.equal(jsonExcess(Buffer.from(op), HTTP_OPERATION), undefined);
  assert.equal(jsonExcess(Buffer.from(`{"writes":[{"bucket":"m","key":"a","op":${op}}]}`), HTTP_ITEMS), undefined);
  const write = JSON.stringify(Object.fromEntries(Array.from({ length: 20 }, (_, at) => [`field${at}`, null])));
  assert.equal(
    jsonExcess(Buffer.from(`{"writes":${listOf(LIMITS.batchItemsMax.most, write)}}`), HTTP_ITEMS),
    undefined,
  );
  // Each of these lists of lists has two values in eight bytes, and reaches the deepest level of an item.
  const tower = `${'{"L":['.repeat(31)}${"]}".repeat(31)}`;
  const towers = listOf(Math.floor(BODY_BYTES_MAX / 25 / (tower.length + 1)) - 1, tower);
  const batch = `{"RequestItems":{"T":${listOf(25, `{"PutRequest":{"Item":{"a":{"L":${towers}}}}}`)}}}`;
  assert.equal(jsonExcess(Buffer.from(batch), DYNAMODB_ITEMS), undefined);
});

test("a stored value of any depth is indexed, shown and read as a Redis value without being built", (context) => {
  const checkUnparsed = watchParsing(context);
  const value = Buffer.from(`{"deep":${DEEP},"a":{"b":7},"items":[{"sku":{"id":"x"}},{"sku":{"id":{"c":1}}}]}`);
  const content = { contentType: "application/json", value, expiresAtMs: undefined };
  for (const [field, expected] of [
    ["a.b", [[7]]],
    ["items[].sku.id", [["x"]]],
    ["items[]", "not-scalar"],
    ["deep", "not-scalar"],
    ["deep.a", "missing-field"],
  ] as const) {
    const parsedFields = parseFields([field]);
    assert.deepEqual(tuplesOf(parsedFields, jsonFor([{ parsedFields }], content)), expected, field);
  }

  const shown = { contentType: "application/json", value: value.toString("base64") };
  assert.equal(responseText(shown, "json"), JSON.stringify(shown));

  const hash = Buffer.from(`{"type":"hash","entries":[["a",{"base64":"/w=="}]],"other":${DEEP}}`);
  assert.equal(valueIn({ ...content, contentType: VALUE_JSON, value: hash })?.entries.get("a"), "\xff");
  checkUnparsed();
});
