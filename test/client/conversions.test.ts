/** Pure functions of the client: values, contexts, replicas, errors, the ring. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { Contexts } from "../../src/client/buckets/contexts.js";
import { RingView } from "../../src/client/cluster/ring-view.js";
import { ordinaryResponse } from "../../src/client/connection/messages.js";
import * as errors from "../../src/client/errors.js";
import { failureOf } from "../../src/client/requests/attempt-failure.js";
import { decodeValue, encodeValue, parseServerTiming } from "../../src/client/values/values.js";
import { contextUpTo, encodeContextToken } from "../../src/core/crdt/causal-context.js";
import { partitionOf } from "../../src/core/ring/layout.js";
import { tokenOf } from "../../src/util/hash.js";

test("values are the same after encoding and decoding", async () => {
  const decoded = (value: unknown) => {
    const { bytes, contentType } = encodeValue(value);
    return decodeValue(bytes, contentType, false);
  };
  await fc.assert(
    fc.property(fc.jsonValue(), (value) => assert.deepEqual(decoded(value), JSON.parse(JSON.stringify(value)))),
  );
  await fc.assert(fc.property(fc.string({ unit: "grapheme" }), (text) => assert.equal(decoded(text), text)));
  await fc.assert(fc.property(fc.uint8Array(), (bytes) => assert.deepEqual(decoded(bytes), bytes)));
});

test("a value is decoded by its content type, or returned as bytes if it does not fit", () => {
  assert.deepEqual(encodeValue("{}", "application/json").bytes, Buffer.from("{}"));
  assert.equal(encodeValue({ a: 1 }, "application/vnd.a+json").contentType, "application/vnd.a+json");
  assert.equal(decodeValue(Buffer.from("é"), "TEXT/HTML; charset=utf-8", false), "é");
  assert.deepEqual(decodeValue(Buffer.from("[1]"), "application/json; charset=utf-8", false), [1]);
  const broken = decodeValue(Buffer.from("{"), "application/json", false) as Uint8Array;
  assert.deepEqual([broken.constructor, [...broken]], [Uint8Array, [0x7b]]);
});

test("Server-Timing is read into an entry for each replica", () => {
  assert.deepEqual(parseServerTiming('n1;dur=0.25;desc="self same", n3;start=1.5;desc="first pending"'), [
    { node: "n1", askedMs: 0, ms: 0.25, role: "self", state: "same" },
    { node: "n3", askedMs: 1.5, ms: undefined, role: "first", state: "pending" },
  ]);
  assert.deepEqual(parseServerTiming(undefined), []);
});

const owner = { bucket: "b", key: Buffer.from("a") };
const contextAt = (timeUs: number, actor = 1n) =>
  Buffer.from(encodeContextToken(owner, contextUpTo({ timeUs, actor }))).toString("base64url");

test("the highest context of a key is remembered, whatever the order of responses, and the least recently used key is dropped", () => {
  const contexts = new Contexts(2, () => "register");
  const seen = (key: string, timeUs: number) => contexts.onSeen({ bucket: "b", key }, contextAt(timeUs));
  const sent = (key: string, given?: string) => contexts.forWrite({ bucket: "b", key }, given);
  seen("a", 20);
  seen("a", 10);
  assert.equal(sent("a"), contextAt(20));
  assert.equal(sent("a", contextAt(30)), contextAt(30));
  assert.equal(sent("a", contextAt(5)), contextAt(20));
  assert.equal(sent("b", contextAt(5)), contextAt(5));
  assert.equal(
    contexts.forWrite({ bucket: "b", key: "a" }, undefined, true),
    undefined,
    "a write with a stamp of its own may be older than what was read",
  );
  seen("b", 1);
  seen("a", 20);
  seen("c", 1);
  assert.equal(sent("b"), undefined);
  assert.equal(sent("a"), contextAt(20));
});

test("every error response becomes an error of the right class, which says whether the write may have been applied", () => {
  const table: [
    status: number,
    body: unknown,
    isWrite: boolean,
    name: string,
    code: string,
    mayHaveApplied: boolean,
  ][] = [
    [503, { code: "unavailable" }, true, "UnavailableError", "unavailable", false],
    [503, { code: "clock-skew" }, true, "UnavailableError", "clock-skew", false],
    [503, { code: "overloaded" }, true, "OverloadedError", "overloaded", false],
    [503, { code: "failed", mayHaveApplied: true }, true, "FailedError", "failed", true],
    [503, { code: "failed", mayHaveApplied: true }, false, "FailedError", "failed", false],
    [504, { code: "timeout", mayHaveApplied: true }, true, "TimeoutError", "timeout", true],
    [507, { code: "disk-full", mayHaveApplied: true }, true, "FailedError", "disk-full", true],
    [400, { code: "bad-request" }, true, "BadRequestError", "bad-request", false],
    [413, { code: "too-large" }, true, "BadRequestError", "too-large", false],
    [404, "<html>", true, "BadRequestError", "status-404", true],
    [503, { code: "unavailable", message: "of another server" }, true, "MurmurError", "status-503", true],
    [404, { code: "not_found", detail: "Not found." }, true, "BadRequestError", "status-404", true],
    [500, { code: "internal", mayHaveApplied: false }, true, "MurmurError", "internal", true],
    [502, "<html>bad gateway", true, "MurmurError", "status-502", true],
    [502, "<html>bad gateway", false, "MurmurError", "status-502", false],
    [200, { code: "__proto__", mayHaveApplied: false }, false, "MurmurError", "__proto__", false],
  ];
  for (const [status, told, isWrite, name, code, mayHaveApplied] of table) {
    const body = Buffer.from(typeof told === "string" ? told : JSON.stringify(told));
    const failure = failureOf(ordinaryResponse(status, {}, body), isWrite, "http://n1");
    const error = errors.errorOf(failure);
    assert.deepEqual([error.name, error.code, error.mayHaveApplied], [name, code, mayHaveApplied]);
    assert.ok(error instanceof errors.MurmurError);
  }
});

test("an error has the fields of the node's response, and Retry-After in milliseconds", () => {
  const told = {
    code: "timeout",
    detail: "1 of 2",
    level: "QUORUM",
    required: 2,
    received: 1,
    alive: 3,
    mayHaveApplied: true,
  };
  const answer = ordinaryResponse(504, { "retry-after": "2" }, Buffer.from(JSON.stringify(told)));
  const failure = failureOf(answer, true, "http://n1");
  assert.equal(failure.retryAfterMs, 2000);
  const { message, level, required, received, alive, status, node } = errors.errorOf(failure);
  assert.deepEqual(
    [message, level, required, received, alive, status, node],
    ["timeout: 1 of 2", "QUORUM", 2, 1, 3, 504, "http://n1"],
  );
});

test("the ring finds the owners of a key by the placement of its bucket", () => {
  const layout = { digest: "d" };
  const nodes = ["n1", "n2", "n3"].map((node) => ({ node, host: "h", http: 1 }));
  const buckets = [{ bucket: "wide", type: "siblings", placement: 1 }];
  const cluster = { layout, nodes, buckets, defaults: { type: "register", placement: 0 } };
  const placements = [
    { replication: 1, owners: [["n1"], ["n2"]] },
    {
      replication: { dc1: 2, dc2: 1 },
      owners: [
        ["n1", "n2"],
        ["n3", "n1"],
      ],
    },
  ];
  const view = new RingView(cluster, { partitions: 2, layout, placements }, (id) => id.toUpperCase());
  for (const key of ["ada", "bob", "é", "hello", "x"]) {
    const partition = partitionOf(2, tokenOf(Buffer.from(key)));
    assert.deepEqual(view.replicasOf("any", key), [["N1"], ["N2"]][partition]);
    assert.deepEqual(
      view.replicasOf("wide", key),
      [
        ["N1", "N2"],
        ["N3", "N1"],
      ][partition],
    );
  }
  assert.deepEqual([view.typeOf("wide"), view.typeOf("any")], ["siblings", "register"]);
  const other = { partitions: 2, layout: { digest: "e" }, placements };
  assert.throws(() => new RingView(cluster, other, String), /changed between/);
  const few = { partitions: 2, layout, placements: placements.slice(1) };
  assert.throws(() => new RingView(cluster, few, String), /no placement/);
});
