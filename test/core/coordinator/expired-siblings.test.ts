/** Siblings that expire make room for others, in a key whose writers never read. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { EMPTY_CONTEXT } from "../../../src/core/crdt/causal-context.js";
import { ALL_RECORDS } from "../../../src/core/replica/storage-keys.js";
import { SimCluster } from "../../../src/sim/sim-cluster.js";
import { utf8 } from "../../../src/util/bytes.js";

const MINUTE_MS = 60_000;

/** Writes four siblings, one a minute, where three are allowed. Returns the outcomes, and what is stored then. */
function writeFour(ttlMs: number): { results: string[]; stored: string } {
  const cluster = new SimCluster({ seed: "expiry", bucket: { type: "siblings" }, limits: { siblingsMax: 3 } });
  cluster.startAll();
  const results = ["a", "b", "c", "d"].map((text) => {
    const expiresAtMs = cluster.clock.wallMs() + ttlMs;
    const op = { kind: "put", contentType: "", value: utf8(`<${text}>`), expiresAtMs } as const;
    const request = { bucket: "b", key: utf8("ada"), op, context: EMPTY_CONTEXT };
    const outcome = cluster.write("n1", { ...request, level: "ALL", timeoutMs: 2000 });
    cluster.run(MINUTE_MS);
    return outcome.ok ? "ok" : outcome.failure.kind;
  });
  const records = cluster.storage("n2").scan(ALL_RECORDS.from, ALL_RECORDS.to, 10);
  const texts = records.flatMap(({ value }) => Buffer.from(value).toString("latin1").match(/<.>/g) ?? []);
  return { results, stored: texts.join("") };
}

test("expired values do not count toward the limit of siblings, and the next write drops them", () => {
  assert.deepEqual(writeFour(1000), { results: ["ok", "ok", "ok", "ok"], stored: "<d>" });
});

test("values that have not expired count, and stay", () => {
  const { results, stored } = writeFour(10 * MINUTE_MS);
  assert.deepEqual(results, ["ok", "ok", "ok", "too-many-siblings"]);
  assert.equal(stored, "<a><b><c>");
});
