/** The checker of registers: which writes a read must see, in several datacenters (R + W > N in each, and over all). */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { Level } from "../../src/core/config/limits.js";
import { contextUpTo, EMPTY_CONTEXT } from "../../src/core/crdt/causal-context.js";
import { Ownership } from "../../src/sim/checkers/ownership.js";
import { Checker, type OperationStart } from "../../src/sim/checkers/registers.js";
import { utf8 } from "../../src/util/bytes.js";

const OWNERS = new Map([
  ["dc1", 3],
  ["dc2", 3],
]);
const KEY = 1;

/** Whether the checker reports a read that sees no earlier write. */
function isWrong(wrote: readonly [Level, string], reads: readonly [Level, string]): boolean {
  const checker = new Checker(new Ownership({ dc1: 3, dc2: 3 }, undefined, () => OWNERS));
  const stale = { timeUs: 1, actor: 1n };
  const written = { timeUs: 2, actor: 1n };
  for (const [value, stamp, level, at] of [
    ["stale", stale, "ALL", "dc1"],
    ["written", written, ...wrote],
  ] as const) {
    const opStart = checker.begin(KEY, `put ${value}`, level, at);
    checker.onAttempt(KEY, value, undefined);
    checker.onWritten(opStart, value, contextUpTo(stamp), EMPTY_CONTEXT);
  }
  assert.deepEqual(checker.violations, []);
  const opStart = checker.begin(KEY, "read", ...reads);
  const contents = [{ contentType: "", value: utf8("stale"), expiresAtMs: undefined }];
  checker.onRead(opStart, { contents, context: contextUpTo(stale) }, true);
  return checker.violations.length > 0;
}

const TABLE: readonly (readonly [wrote: [Level, string], reads: [Level, string], mustSee: boolean])[] = [
  [["LOCAL_QUORUM", "dc1"], ["LOCAL_QUORUM", "dc1"], true],
  [["LOCAL_QUORUM", "dc1"], ["LOCAL_QUORUM", "dc2"], false],
  [["LOCAL_QUORUM", "dc1"], ["LOCAL_ONE", "dc1"], false],
  [["LOCAL_QUORUM", "dc1"], ["EACH_QUORUM", "dc2"], true],
  [["LOCAL_QUORUM", "dc1"], ["QUORUM", "dc1"], false],
  [["LOCAL_QUORUM", "dc1"], [5, "dc2"], true],
  [["EACH_QUORUM", "dc1"], ["LOCAL_QUORUM", "dc1"], true],
  [["EACH_QUORUM", "dc1"], ["LOCAL_QUORUM", "dc2"], true],
  [["EACH_QUORUM", "dc1"], ["LOCAL_ONE", "dc2"], false],
  [["EACH_QUORUM", "dc1"], ["QUORUM", "dc2"], true],
  [["QUORUM", "dc1"], ["LOCAL_QUORUM", "dc1"], false],
  [["QUORUM", "dc1"], ["QUORUM", "dc2"], true],
  [["ALL", "dc1"], ["LOCAL_ONE", "dc2"], true],
  [["LOCAL_ONE", "dc1"], ["ALL", "dc2"], true],
];

for (const [wrote, reads, mustSee] of TABLE) {
  test(`a read at ${reads.join(" in ")} ${mustSee ? "must" : "need not"} see a write at ${wrote.join(" in ")}`, () => {
    assert.equal(isWrong(wrote, reads), mustSee);
  });
}

test("a retry in another datacenter must be above what that one had before the call, and above nothing else", () => {
  const violationsOf = (retriedUs: number) => {
    const checker = new Checker(new Ownership({ dc1: 3, dc2: 3 }, undefined, () => OWNERS));
    const begin = (value: string, datacenter: string) => {
      checker.onAttempt(KEY, value, undefined);
      return checker.begin(KEY, `put ${value}`, "LOCAL_QUORUM", datacenter);
    };
    const end = (opStart: OperationStart, value: string, timeUs: number) =>
      checker.onWritten(opStart, value, contextUpTo({ timeUs, actor: 1n }), EMPTY_CONTEXT);

    end(begin("before, in dc2", "dc2"), "before, in dc2", 10);
    end(begin("before, in dc1", "dc1"), "before, in dc1", 30);
    const first = begin("retried", "dc1");
    end(begin("meanwhile", "dc2"), "meanwhile", 40);
    end(checker.repeated(begin("retried", "dc2"), first), "retried", retriedUs);
    return checker.violations.length;
  };
  assert.deepEqual([violationsOf(5), violationsOf(20)], [1, 0]);
});

test("a value that has expired by one clock does not come back in a later read by the same clock", () => {
  const checker = new Checker(new Ownership(3));
  const context = contextUpTo({ timeUs: 2, actor: 1n });
  const contents = [{ contentType: "", value: utf8("written"), expiresAtMs: undefined }];
  const opStart = checker.begin(KEY, "put", "QUORUM");
  checker.onAttempt(KEY, "written", 0);
  checker.onWritten(opStart, "written", context, EMPTY_CONTEXT);
  const overlapping = checker.begin(KEY, "range", "QUORUM");
  const gone = checker.begin(KEY, "read", "QUORUM");
  checker.onRead(gone, { contents: [], context }, true, "n1");
  checker.onRead(overlapping, { contents, context }, true, "n1");
  checker.onRead(checker.begin(KEY, "read", "QUORUM"), { contents, context }, true, "n2");
  assert.deepEqual(checker.violations, []);
  checker.onRead(checker.begin(KEY, "late", "QUORUM"), { contents, context }, true, "n1");
  assert.match(checker.violations.join(), /^late: read what had expired: written/);
});
