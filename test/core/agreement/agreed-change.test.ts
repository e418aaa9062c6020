/** What a single read, put or delete makes of an agreed cell, as a table. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { judgeAll, type QueuedRequest, type Ruling, rulingOn } from "../../../src/core/agreement/agreed-change.js";
import { UNTOUCHED, written } from "../../../src/core/agreement/agreed-rules.js";
import { DEFAULT_LIMITS } from "../../../src/core/config/limits.js";
import type { Agreed } from "../../../src/core/crdt/agreement/agreed.js";
import { KnownChanges } from "../../../src/core/crdt/agreement/known-changes.js";
import type { Stamp } from "../../../src/core/crdt/stamp.js";
import { NO_BYTES, utf8 } from "../../../src/util/bytes.js";
import { idOf } from "./busy-cluster.js";

type Request = QueuedRequest["request"];

const at = (timeUs: number, actor = 1n): Stamp => ({ timeUs, actor });
const PUT = { kind: "put", contentType: "text/plain", value: utf8("a"), expiresAtMs: undefined } as const;
const DELETE = { kind: "delete" } as const;
const ABSENT = { kind: "absent" } as const;
const KNOWN_ID = idOf(1);
const NEW_ID = idOf(2);
const REUSED_ID = { ...KNOWN_ID, body: KNOWN_ID.body.map(() => 1) };

/** These cells have the version 50 and the fencing token 7, and know the id of the version 40. */
const VALUE: Agreed = {
  ...written(UNTOUCHED, PUT, at(50), 7),
  known: KnownChanges.of({ ...KNOWN_ID, version: at(40), untilMs: 60_000 }),
};
const DELETED = written(VALUE, DELETE, at(50), 7);
const LOCKED: Agreed = {
  ...VALUE,
  slot: { kind: "lock", attempt: at(55), first: NO_BYTES, since: at(55), patienceMs: 100, op: PUT, fence: 0 },
};

const PLAIN_PUT: Request = {
  storageKey: NO_BYTES,
  version: at(60),
  isRepeated: false,
  timeoutMs: 1000,
  op: PUT,
  condition: { kind: "always" },
  upTo: undefined,
  fence: undefined,
  id: undefined,
};

const TABLE: readonly [name: string, cell: Agreed, Partial<Request>, Ruling, response: string][] = [
  ["a first put", UNTOUCHED, { condition: ABSENT }, "write", "done 60, changed"],
  ["a put with the same token", VALUE, { fence: 7 }, "write", "done 60, changed"],
  ["a put without a token", VALUE, {}, "write", "done 60, changed"],
  ["the present change again", LOCKED, { version: at(50), condition: ABSENT }, "made", "done 50"],
  ["a replaced change again", LOCKED, { id: KNOWN_ID, fence: 6 }, "repeated", "done 40"],
  ["another change with a known id", LOCKED, { id: REUSED_ID }, "id-reused", "id-reused 50"],
  ["a put at a lock", LOCKED, { fence: 6, condition: ABSENT }, "locked", "locked 50"],
  ["a read at a lock", LOCKED, { op: undefined }, "no-change", "done 50"],
  ["a lower token", VALUE, { fence: 6, condition: ABSENT }, "fenced", "fenced 50"],
  ["a late put whose condition fails", VALUE, { version: at(45), condition: ABSENT }, "unmet", "unmet 50"],
  ["a read whose condition fails", VALUE, { op: undefined, version: at(50), condition: ABSENT }, "unmet", "unmet 50"],
  ["a delete of this version", VALUE, { op: DELETE, upTo: at(50) }, "write", "done 60, changed"],
  ["a delete of an earlier version", VALUE, { op: DELETE, upTo: at(49), id: NEW_ID }, "no-change", "done 50"],
  ["a delete of nothing", UNTOUCHED, { op: DELETE }, "no-change", "done 0"],
  ["a second delete", DELETED, { op: DELETE, fence: 7 }, "no-change", "done 50"],
  ["a second delete with a higher token", DELETED, { op: DELETE, fence: 8 }, "write", "done 60, changed"],
  ["a second delete with an id", DELETED, { op: DELETE, id: NEW_ID }, "write", "done 60, changed"],
  ["a late put", VALUE, { version: at(45) }, "overtaken", "overtaken 50"],
  ["a put of the same time", VALUE, { version: at(50, 2n) }, "overtaken", "overtaken 50"],
  ["a late put with an id", VALUE, { version: at(45), id: NEW_ID }, "overtaken", "done 51, changed"],
];

test("each request gets its ruling, and the status and version that follow from it", () => {
  for (const [name, cell, fields, ruling, expected] of TABLE) {
    const request = { ...PLAIN_PUT, ...fields };
    assert.equal(rulingOn(cell, request, request.id && cell.known.find(request.id)), ruling, name);

    const waiting = { request, reply: () => {}, untilMs: 1000, isSent: false };
    const { state, responses } = judgeAll(cell, [waiting], { ballot: at(70), nowMs: 1, limits: DEFAULT_LIMITS });
    const response = responses.get(waiting);
    assert.equal(`${response?.status} ${response?.version.timeUs}${state === cell ? "" : ", changed"}`, expected, name);
  }
});
