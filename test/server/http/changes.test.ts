/** The route of a feed, before a store that holds its answers back. test/client/feed.test.ts has a real node. */

import assert from "node:assert/strict";
import { connect } from "node:net";
import { type TestContext, test } from "node:test";
import { EMPTY_CONTEXT } from "../../../src/core/crdt/causal-context.js";
import { VALUE_JSON } from "../../../src/core/crdt/redis/redis-value.js";
import type { ChangesOutcome, ChangesRequest } from "../../../src/core/feed/feed-api.js";
import { hashOfToken, tokenLine } from "../../../src/server/edge/tokens.js";
import { boundText } from "../../../src/server/http/feed/change-json.js";
import { utf8 } from "../../../src/util/bytes.js";
import { eventually } from "../../eventually.js";
import { type Changes, NOW_MS, startEdge } from "./harness.js";

const PATH = "/v1/buckets/users/changes";
const EMPTY: ChangesOutcome = { ok: true, changes: [], next: "next", markMs: NOW_MS - 40, hasMore: false };

/** An edge whose store answers a request for changes only when the test says so, or the edge ends the waiting. */
async function startWithFeed(context: TestContext, changes?: Changes) {
  const edge = await startEdge(changes);
  context.after(() => edge.stop());
  const waiting = new Map<ChangesRequest, (outcome: ChangesOutcome) => void>();
  edge.store.featuresInEffect = new Map([["users", { feed: { number: 1, sinceMs: 0 }, indexes: [] }]]);
  edge.store.changes = (request, done) => {
    const answer = (outcome: ChangesOutcome) => void (waiting.delete(request) && done(outcome));
    waiting.set(request, answer);
    return () => answer(EMPTY);
  };
  const answerWith = async (outcome: ChangesOutcome) => {
    await eventually(() => waiting.size > 0);
    for (const answer of waiting.values()) answer(outcome);
  };
  return { edge, waiting, answerWith };
}

test("readers that wait are no requests under way, and a stop answers them at once", async (context) => {
  const { edge, waiting } = await startWithFeed(context, { limits: { requestsPendingMax: 2, drainMsMax: 600_000 } });
  const answers = Array.from({ length: 5 }, () => edge.ask("GET", `${PATH}?after=c&wait=60s`));
  await eventually(() => waiting.size === 5);
  assert.equal((await edge.ask("GET", "/v1/buckets/users/keys/ada")).status, 404);
  assert.match((await edge.ask("GET", "/metrics")).body.toString(), /^murmur_requests_admitted 0$/m);
  await edge.stop();
  const page = { changes: [], next: "next", hasMore: false, markAt: "2023-11-14T22:13:19.960Z", lagMs: 40 };
  for (const { json } of await Promise.all(answers)) assert.deepEqual(json, page);
});

test("a reader that leaves does not go on waiting in the node", async (context) => {
  const { edge, waiting } = await startWithFeed(context);
  const socket = connect(edge.server.port, "127.0.0.1");
  socket.write(`GET ${PATH}?after=c&wait=60s HTTP/1.1\r\nHost: localhost\r\n\r\n`);
  await eventually(() => waiting.size === 1);
  socket.destroy();
  await eventually(() => waiting.size === 0);
});

test("a token that is revoked while its request waits gets no changes", async (context) => {
  const token = `murmur_${"a".repeat(43)}`;
  const grants = [{ role: "read", buckets: ["users"] }] as const;
  const tokens = [tokenLine({ id: "shop", hash: hashOfToken(token), grants, expiresAtMs: undefined })];
  const { edge, waiting, answerWith } = await startWithFeed(context, { tokens });
  const answer = edge.ask("GET", `${PATH}?after=c&wait=60s`, { headers: { authorization: `Bearer ${token}` } });
  await eventually(() => waiting.size === 1);
  edge.store.tokens().revoke("shop", () => {});
  await answerWith(EMPTY);
  assert.equal((await answer).status, 401);
});

test("mistakes and refusals have their codes, and say what helps", async (context) => {
  const { edge, answerWith } = await startWithFeed(context);
  for (const [target, status, detail] of [
    [`${PATH}?wait=61s`, 400, /^wait takes a duration such as 20s, up to 60s/],
    [`${PATH}?limit=0`, 400, /^limit takes a number from 1 on/],
    [`${PATH}?after=`, 400, /^after is empty/],
    [`${PATH}?key=a&prefix=a`, 400, /not both/],
    [`${PATH}?since=now`, 400, /a feed takes after, wait/],
    ["/v1/buckets/carts/changes", 409, /murmur bucket set carts --feed on/],
  ] as const) {
    const { json } = await edge.ask("GET", target);
    assert.equal(json.status, status, target);
    assert.match(String(json.detail), detail);
  }
  for (const [kind, status] of [
    ["cursor-expired", 410],
    ["bad-cursor", 400],
    ["too-many-readers", 503],
  ] as const) {
    const answer = edge.ask("GET", `${PATH}?after=c`);
    await answerWith({ ok: false, refusal: { kind, detail: "why" } });
    assert.equal((await answer).status, status);
  }
});

test("the bounds of a cleared range are texts, also behind a prefix", async (context) => {
  const behind = (prefix: string) => Buffer.concat([utf8(prefix), Uint8Array.of(0xff)]);
  const bounds = ["ab", "a\ud7ff", "a\u{10ffff}", "\u{10ffff}", ""].map((prefix) => boundText(behind(prefix)));
  assert.deepEqual(bounds, ["ac", "a\ue000", "b", undefined, undefined]);
  const { edge, answerWith } = await startWithFeed(context);
  const answer = edge.ask("GET", `${PATH}?after=c`);
  await answerWith({ ...EMPTY, changes: [{ kind: "clear", key: utf8("k"), from: utf8(""), to: behind("2026") }] });
  assert.deepEqual((await answer).json.changes, [{ kind: "clear", key: "k", to: "2027" }]);
});

test("a change tells when a key of Redis' clients expires, which has that time inside its value", async (context) => {
  const { edge, answerWith } = await startWithFeed(context);
  const expiresAtMs = NOW_MS + 600_000;
  const value = utf8(`{"type":"string","entries":["v"],"expiresAtMs":${expiresAtMs}}`);
  const view = { contents: [{ contentType: VALUE_JSON, value }], context: EMPTY_CONTEXT };
  const answer = edge.ask("GET", `${PATH}?after=c`);
  await answerWith({ ...EMPTY, changes: [{ kind: "state", key: utf8("k"), sort: undefined, view }] });
  const { changes } = (await answer).json as { changes: { expiresAt?: string }[] };
  assert.equal(changes[0]?.expiresAt, new Date(expiresAtMs).toISOString());
});
