/** Validation is strictly serializable in all states of small scenes, and is not without any one of its rules. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { type Mistake, type Request, type Scene, ValidationModel } from "./validation-model.js";

function checking(checks: string, writes: string, kind: Request["kind"] = "validating"): Request {
  return { kind, writes, conditions: Object.fromEntries([...checks].map((key) => [key, "unchanged"])) };
}

const put = (writes: string): Request => ({ kind: "single", writes });
const read = (reads: string): Request => ({ kind: "read", reads });
const expiry = (key: string): Request => ({ ...checking(key, key, "expiry"), deletes: true });

const SCENES: Readonly<Record<string, Scene & { readonly shows: readonly Mistake[] }>> = {
  "write skew": {
    requests: [checking("a", "b"), checking("b", "a"), read("ab")],
    shows: ["validates-beside-locking", "first-key-is-free", "validation-passes-locks", "no-bar"],
  },
  "write skew beside an earlier release": {
    requests: [checking("a", "b"), checking("b", "ca", "locking"), read("a")],
    shows: ["first-key-is-free"],
  },
  "two readers of a key and its writer": {
    requests: [checking("c", "a"), checking("c", "b"), put("c"), read("a")],
    shows: ["first-lock-has-no-change"],
  },
  "a read-only transaction after a write of the checked key": {
    requests: [checking("c", "ab"), put("c"), read("ac")],
    shows: ["first-lock-has-no-change"],
  },
  "two checks that meet one lock after another": {
    requests: [checking("bc", "a"), checking("a", "b"), checking("", "cb", "locking")],
    shows: ["validation-passes-locks"],
  },
  "one check with a lock and one without": {
    requests: [{ ...checking("bc", "a"), locked: "b" }, put("c"), put("b"), read("a")],
    shows: ["first-lock-has-no-change"],
  },
  "two keys that are never absent together": {
    absent: "b",
    requests: [{ kind: "validating", writes: "a", conditions: { b: "absent", c: "absent" } }, put("b"), expiry("c")],
    shows: ["one-round"],
  },
  "the expiry of a checked and of a written key": {
    requests: [checking("bc", "ab"), expiry("b"), expiry("c"), read("a")],
    shows: ["expiry-passes-locks"],
  },
};

for (const [name, scene] of Object.entries(SCENES)) {
  test(`the model of validation: ${name}`, (context) => {
    const model = new ValidationModel(scene);
    assert.equal(model.violation(), undefined);
    context.diagnostic(`${model.visited.size} states`);
    const outcomes = new Set([...model.endings].map((ending) => ending.split(" ")[0]));
    assert.deepEqual([...outcomes].sort(), ["aborted", "done", "refused"]);
    for (const mistake of scene.shows) assert.ok(new ValidationModel(scene, mistake).violation(), mistake);
  });
}
