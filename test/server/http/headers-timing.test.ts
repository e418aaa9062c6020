import assert from "node:assert/strict";
import { test } from "node:test";
import { parseServerTiming } from "../../../src/client/values/values.js";
import { addTiming } from "../../../src/server/http/headers.js";

test("Server-Timing has its times in their shortest form, and the client reads them", () => {
  for (const ms of [0, 0.01, 0.1, 0.29, 1, 1.05, 10.5, 1999.99]) {
    const headers: string[] = [];
    addTiming(headers, [
      { node: "n1", askedMs: 0, respondedMs: ms + 0.001, role: "self", state: "same" },
      { node: "n2", askedMs: 2.5, respondedMs: undefined, role: "hint", state: "pending", hintFor: "n3" },
    ]);
    assert.equal(headers[1], `n1;dur=${ms};desc="self same", n2;start=2.5;desc="hint pending";for=n3`);
    assert.deepEqual(parseServerTiming(headers[1]), [
      { node: "n1", askedMs: 0, ms, role: "self", state: "same" },
      { node: "n2", askedMs: 2.5, ms: undefined, role: "hint", state: "pending" },
    ]);
  }
});
