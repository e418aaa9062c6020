/** A request about the layout waits for the responses of all nodes. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { ask } from "../../../src/core/cluster-log/questions.js";

test("a lost question is given up within half a minute, although peers may be silent for ten minutes", () => {
  const waitsMs: number[] = [];
  const call = (_to: string, _request: unknown, timeoutMs: number) => {
    waitsMs.push(timeoutMs);
    return () => {};
  };
  for (const silenceMs of [5000, 600_000]) ask({ call }, "n2", { kind: "join" }, silenceMs, () => {});
  assert.deepEqual(waitsMs, [5000, 30_000]);
});
