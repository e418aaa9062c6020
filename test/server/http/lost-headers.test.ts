/** Requests of earlier clients whose headers a wrapper of node:http has renamed to 0, 1, 2. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { startEdge } from "./harness.js";

const ADA = "/v1/buckets/users/keys/ada";
const LOST = { 0: "Host", 1: "127.0.0.1", 2: "If-None-Match", 3: "*" };
const WITH_TYPE = { ...LOST, "Content-Type": "application/json" };
const CAUSE = /names 0, 1, 2.*OpenTelemetry.*upgrade the client/;

test("a request that has lost its headers is refused, and changes nothing", async (context) => {
  const edge = await startEdge();
  context.after(() => edge.stop());
  const writes = (bucket: string): string => JSON.stringify({ writes: [{ bucket, key: "ada", json: 1 }] });
  const answers = [
    await edge.ask("GET", ADA, { headers: LOST }),
    await edge.ask("PUT", ADA, { headers: LOST, body: "1" }),
    await edge.ask("POST", ADA, { headers: LOST, body: "{}" }),
    await edge.ask("DELETE", ADA, { headers: LOST }),
    await edge.ask("DELETE", "/v1/buckets/users", { headers: LOST }),
    await edge.ask("POST", "/v1/batch", { headers: LOST, body: writes("users") }),
    await edge.ask("POST", "/v1/batch", { headers: WITH_TYPE, body: writes("users") }),
    await edge.ask("POST", "/v1/transaction", { headers: LOST, body: writes("locks") }),
    await edge.ask("POST", "/v1/transaction", { headers: WITH_TYPE, body: writes("locks") }),
  ];
  for (const { status, json } of answers) {
    assert.equal(status, 400);
    assert.match(String(json.detail), CAUSE);
  }
  assert.deepEqual(edge.store.writes, []);
});

test("the refusal names the cause also where the token is among the lost headers", async (context) => {
  const edge = await startEdge({ tokens: [] });
  context.after(() => edge.stop());
  assert.match(String((await edge.ask("PUT", ADA, { headers: LOST, body: "1" })).json.detail), CAUSE);
});
