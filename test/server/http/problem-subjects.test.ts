/** Problems say in fields what they are about. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { ProblemSubject } from "../../../src/api/problem.js";
import { problemSubjectOf } from "../../../src/client/problem-subjects.js";
import { startEdge } from "./harness.js";

const KEY = "/v1/buckets/users/keys/ada";
const batchOf = (body: object) => ({ body: JSON.stringify(body), headers: { "content-type": "application/json" } });
const given = (subject: ProblemSubject) => JSON.parse(JSON.stringify(subject, ["parameter", "missing", "existing"]));

test("a refusal names its parameter, and what the node does not have", async (context) => {
  const edge = await startEdge();
  context.after(() => edge.stop());
  const cases = [
    ["PUT", `${KEY}?w=MOST`, {}, { parameter: "w" }],
    ["GET", `${KEY}?consistency=MOST`, {}, { parameter: "consistency" }],
    ["GET", "/v1/buckets/row/keys/ada", {}, { parameter: "sort" }],
    ["GET", "/v1/buckets/users/keys?after=x", {}, { parameter: "after" }],
    ["PUT", KEY, { headers: { "if-none-match": "*" } }, { parameter: "If-None-Match" }],
    ["POST", "/v1/batch", batchOf({ reads: [{ bucket: "row", key: "a" }] }), { parameter: "reads[0].sort" }],
    ["GET", "/v1/conflicts?limit=0", {}, { parameter: "limit" }],
    ["GET", `${KEY}?colour=red`, {}, { missing: "parameter", parameter: "colour" }],
    ["GET", "/v1/unheard-of", {}, { missing: "path" }],
  ] as const;
  for (const [method, target, sent, subject] of cases) {
    const { json } = await edge.ask(method, target, sent);
    assert.deepEqual(given(json), subject, target);
  }
  const { json } = await edge.ask("GET", "/v1/conflicts?colour=red");
  assert.deepEqual(given(json), { missing: "parameter", parameter: "colour" });
});

test("the words of a problem count only if it has no fields", () => {
  const detail = "w takes ONE, not MOST";
  assert.deepEqual(given(problemSubjectOf({ detail })), { parameter: "w" });
  assert.deepEqual(given(problemSubjectOf({ detail, missing: "bucket" })), { missing: "bucket" });
});
