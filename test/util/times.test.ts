/** The one reader of times, and the interfaces that use it. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { cutNamed } from "../../src/cli/stores/as-of.js";
import { parseToken } from "../../src/server/edge/tokens.js";
import { parseTimeMs } from "../../src/util/times.js";
import { murmur } from "../cli/harness.js";
import { startOneNode } from "../one-node.js";

const NO_TIMES = [
  "2035-03-04T12:00:00",
  "2035-03-04 12:00",
  "03/04/2035",
  "March 4, 2035",
  "2035-02-30",
  "2035-02-30T00:00:00Z",
  "2035-03-04T24:00:00Z",
  "2035-03-04T23:59:60Z",
  "2035-03-04T12:00:00+25:00",
  "2035-03",
  "never 1",
];

test("a time has its zone, or is a day in UTC", () => {
  const noonMs = Date.UTC(2035, 2, 4, 12);
  const table = {
    "2035-03-04T12:00Z": noonMs,
    "2035-03-04t12:00:00.250z": noonMs + 250,
    "2035-03-04T12:00:00.0019999999999Z": noonMs + 1,
    "2035-03-04 12:00:00 UTC": noonMs,
    "2035-03-04 13:00:00+01": noonMs,
    "2035-03-04T06:30-0530": noonMs,
    "2035-03-04T12-00-00Z": noonMs,
    "2035-03-04": Date.UTC(2035, 2, 4),
    "+010000-01-01T00:00:00.000Z": Date.UTC(10_000, 0),
  };
  for (const [text, atMs] of Object.entries(table)) assert.equal(parseTimeMs(text), atMs, text);
  for (const text of [...NO_TIMES, "12", ""]) assert.equal(parseTimeMs(text), undefined, text);
  assert.equal(parseTimeMs("2035-03-04", { takesDay: false }), undefined);
});

test("a node, a tokens file, an import and --as-of refuse the same texts", async (context) => {
  const node = await startOneNode("buckets: { visits: { type: counter } }");
  context.after(() => node.stop());
  const line = `app sha256:${"a".repeat(64)} read until:`;
  const imported = (expiresAt: string) => {
    const record = { bucket: "notes", key: "k", contentType: "text/plain", expiresAt, value: "v" };
    return murmur(["import", "-", "--bucket", "notes", "--node", node.url], `${JSON.stringify(record)}\n`);
  };
  const added = (expiresAt: string) =>
    fetch(`${node.url}/v1/buckets/visits/keys/k?timeout=30s&expiresAt=${encodeURIComponent(expiresAt)}`, {
      method: "POST",
      headers: { "content-type": "application/json" },
      body: '{"add":1}',
    });

  for (const text of NO_TIMES) {
    assert.equal(parseToken(line + text), undefined, text);
    assert.throws(() => cutNamed(text), /expected a time with its zone/, text);
    assert.match(await (await added(text)).text(), /expiresAt takes a time/, text);
    assert.match((await imported(text)).stderr, /expiresAt: expected a time/, text);
  }

  const day = new Date(Date.now() + 3 * 86_400_000).toISOString().slice(0, 10);
  assert.equal(parseToken(line + day)?.expiresAtMs, Date.parse(day));
  assert.equal((await added(day)).status, 200);
  assert.equal((await imported(`${day} 01:00 +01`)).code, 0);
  assert.deepEqual((await node.db.bucket("notes").get("k")).expiresAt, new Date(day));
});
