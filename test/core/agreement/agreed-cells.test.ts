/** Requests for one cell that are decided together, with owners whose responses the tests give. */
import assert from "node:assert/strict";
import { beforeEach, test } from "node:test";
import { AgreedCells } from "../../../src/core/agreement/agreed-cells.js";
import { IdPages } from "../../../src/core/agreement/id-pages.js";
import { withLateMerges } from "../../../src/core/agreement/late-merges.js";
import { ResponseTimes } from "../../../src/core/agreement/response-times.js";
import { DEFAULT_LIMITS } from "../../../src/core/config/limits.js";
import { type Agreed, agreed } from "../../../src/core/crdt/agreement/agreed.js";
import { NO_CHANGES } from "../../../src/core/crdt/agreement/known-changes.js";
import type { Stamp } from "../../../src/core/crdt/stamp.js";
import type { AgreementResponse, Propose, ProposeReply } from "../../../src/core/rpc/agreement-messages.js";
import type { Merge, Reply, Request } from "../../../src/core/rpc/messages.js";
import type { RpcCall } from "../../../src/core/rpc/rpc.js";
import { utf8 } from "../../../src/util/bytes.js";
import { SeededRandom } from "../../../src/util/seeded-random.js";

const OWNERS = ["n1", "n2", "n3"];
const STORAGE_KEY = utf8("a row of one cell");
const at = (timeUs: number, actor = 1n): Stamp => ({ timeUs, actor });
const timeOf = (state: Uint8Array) => (agreed.decode(state) as Agreed).version.timeUs;
const OK: AgreementResponse = { status: "ok", above: undefined, state: undefined, isDecided: false };

let cells: AgreedCells;
let soon: (() => void)[];
let timers: { readonly dueMs: number; readonly fn: () => void }[];
let nowMs: number;
let lastUs: number;
let topology: { step: number; aboveUs: number };
/** The owners and versions of each message with decided states. */
let merged: [string, number[]][];
/** What was sent and still without a reply. */
let asked: { readonly request: Request; readonly onReply: (reply: Reply) => void }[];

beforeEach(() => {
  soon = [];
  timers = [];
  asked = [];
  merged = [];
  nowMs = 0;
  lastUs = 100;
  topology = { step: 1, aboveUs: 0 };
  const after = (delayMs: number, fn: () => void) => {
    assert.ok(delayMs >= 0, "as the clock of a process wants it");
    const timer = { dueMs: nowMs + delayMs, fn };
    timers.push(timer);
    return () => {
      timers = timers.filter((each) => each !== timer);
    };
  };
  const tick = (aboveUs: number, onStamp: (stamp: Stamp) => void) => {
    lastUs = Math.max(lastUs, aboveUs) + 1;
    onStamp(at(lastUs));
  };
  const call: RpcCall = (node, request, _timeoutMs, onReply) => {
    if (request.kind !== "merge") asked.push({ request, onReply: onReply as (reply: Reply) => void });
    else merged.push([node, (request as Merge).entries.map(({ state }) => timeOf(state))]);
    return () => {};
  };
  const clock = { nowMs: () => nowMs, wallMs: () => nowMs, wallUs: () => nowMs * 1000, after };
  const later = (step: () => void) => soon.push(step);
  const deps = {
    call: withLateMerges({ call, clock, limits: DEFAULT_LIMITS }),
    clock,
    random: new SeededRandom(1),
    meter: { count: () => {}, observe: () => {} } as never,
    limits: DEFAULT_LIMITS,
    hybridClock: { tick, observe: () => {}, latestSaneUs: () => Number.MAX_SAFE_INTEGER, nowMs: () => nowMs },
    entryAges: { isClockOff: false, nowUs: () => 0 },
    self: "n1",
    isAlive: () => true,
    lastProposers: { isOutbid: () => false, busyRivalOf: () => undefined },
    isConnected: () => true,
    ring: {
      topologyVersion: 1,
      topology,
      partitions: 1,
      writeReplicaSetsOf: () => [OWNERS],
      datacenterOf: () => "dc1",
    },
    topologyVersionOf: () => 1,
    replicaLag: {
      proposersInOrder: (nodes: string[]) => nodes,
      lags: () => false,
      isSuspect: () => false,
      areAllLateIn: () => false,
    },
    // These tests give the responses of separate rounds. combined-round.test.ts has the others.
    clusterVersion: { has: () => false },
    roundTripMsTo: () => 0,
    responseTimes: new ResponseTimes(() => 0),
    later,
  };
  cells = new AgreedCells({ ...deps, idPages: new IdPages(deps) });
});

function settled(): void {
  for (let step = soon.shift(); step !== undefined; step = soon.shift()) step();
}

function passUntil(timeMs: number): void {
  nowMs = timeMs;
  const due = timers.filter(({ dueMs }) => dueMs <= timeMs);
  timers = timers.filter(({ dueMs }) => dueMs > timeMs);
  for (const { fn } of due) fn();
}

/** The owners respond to all that was sent, each the same. Returns what they were asked. */
function respond(reply: Partial<AgreementResponse>): Request {
  settled();
  const open = asked.splice(0);
  assert.equal(open.length, OWNERS.length);
  for (const { onReply } of open) onReply({ kind: "agreement-reply", responses: [{ ...OK, ...reply }] });
  settled();
  return (open[0] as { request: Request }).request;
}

function acceptedIn(request: Request): Agreed {
  assert.ok(request.kind === "accept");
  return agreed.decode(request.proposals[0]?.state as Uint8Array) as Agreed;
}

interface Asked {
  reply?: ProposeReply;
}

function put(value: string, timeUs: number, more: Partial<Propose> = {}): Asked {
  const asks: Asked = {};
  const op = { kind: "put", contentType: "", value: utf8(value), expiresAtMs: undefined } as const;
  const open = { upTo: undefined, fence: undefined, id: undefined, isRepeated: false, timeoutMs: 500 };
  const request = {
    ...open,
    op,
    condition: { kind: "always" } as const,
    storageKey: STORAGE_KEY,
    version: at(timeUs),
    ...more,
  };
  cells.propose(request, (reply) => {
    asks.reply = reply;
  });
  return asks;
}

const idOf = (serial: number) => ({ id: new Uint8Array(16).fill(serial), body: new Uint8Array(8) });
const endOf = ({ reply }: Asked) => [reply?.status, reply?.version?.timeUs];

test("requests that wait for the same cell are decided in one step, each with its own outcome", () => {
  const first = put("a", 1);
  settled();
  const created = put("b", 30, { condition: { kind: "absent" } });
  const fenced = put("c", 10, { fence: 7, id: idOf(1) });
  const stale = put("d", 20, { fence: 6 });
  const last = put("e", 40, { id: idOf(2), condition: { kind: "versions", versions: [at(10)] } });
  const same = put("f", 50, { condition: { kind: "versions", versions: [at(10)] } });
  assert.equal(respond({}).kind, "prepare");
  respond({});
  assert.deepEqual(endOf(first), ["done", 1]);
  assert.equal(last.reply, undefined);
  const { value, version, fence, known } = acceptedIn(respond({}));
  assert.deepEqual([Buffer.from(value).toString(), version, fence], ["e", at(40), 7]);
  assert.deepEqual(
    [...known].map(({ id, version }) => [id[0], version.timeUs]),
    [
      [1, 10],
      [2, 40],
    ],
  );
  assert.deepEqual([created, fenced, stale, last, same].map(endOf), [
    ["unmet", 10],
    ["done", 10],
    ["fenced", 10],
    ["done", 40],
    ["unmet", 40],
  ]);
});

test("a state that a majority has accepted gets into the rows, though its proposer went away", () => {
  const content = { tombstone: false, contentType: "", value: utf8("a"), fence: 0, known: NO_CHANGES };
  const state = agreed.encode({ ...content, stamp: at(5), version: at(4) });
  const read = put("", 0, { op: undefined });
  assert.equal(respond({ state }).kind, "prepare");
  assert.deepEqual(endOf(read), ["done", 4]);
  passUntil(100);
  settled();
  assert.deepEqual(
    merged.map(([node]) => node),
    OWNERS,
  );
});

test("a state from before the last move may only have been copied to a majority, so a read confirms it first", () => {
  topology.aboveUs = 5;
  const content = { tombstone: false, contentType: "", value: utf8("a"), fence: 0, known: NO_CHANGES };
  const read = put("", 0, { op: undefined });
  respond({ state: agreed.encode({ ...content, stamp: at(5), version: at(4) }) });
  assert.equal(read.reply, undefined);
  assert.equal(respond({}).kind, "accept");
  assert.deepEqual(endOf(read), ["done", 4]);
});

test("two versions never have the same time, which is their fencing token", () => {
  const asks = [put("a", 10, { version: at(10, 1n) }), put("b", 10, { version: at(10, 2n) })];
  settled();
  while (asks.some(({ reply }) => reply === undefined)) respond({});
  assert.deepEqual(asks.map(endOf), [
    ["done", 10],
    ["overtaken", 10],
  ]);
});

test("requests whose deadlines all passed while the process stood still have their answers", () => {
  const first = put("a", 1);
  settled();
  const asks = [first, put("b", 2, { timeoutMs: 510 }), put("c", 3, { timeoutMs: 520 })];
  respond({});
  respond({});
  settled();
  passUntil(600);
  passUntil(600);
  assert.deepEqual(asks.map(endOf), [
    ["done", 1],
    ["timeout", undefined],
    ["timeout", undefined],
  ]);
});

function beginTwo(): { asks: readonly Asked[]; sent: Agreed } {
  const asks = [put("a", 10), put("b", 20, { condition: { kind: "present" } }), put("c", 30, { id: idOf(3) })];
  respond({});
  settled();
  const sent = acceptedIn((asked.splice(0)[0] as { request: Request }).request);
  // Nobody responds, and the next try begins.
  passUntil(DEFAULT_LIMITS.updateRetryAfterMs);
  return { asks, sent };
}

test("a second attempt that finds the state of the first confirms it, and gives all of its answers", () => {
  const { asks, sent } = beginTwo();
  respond({ state: agreed.encode(sent) });
  const confirmed = acceptedIn(respond({}));
  assert.deepEqual({ ...confirmed, stamp: sent.stamp }, sent);
  assert.deepEqual(asks.map(endOf), [
    ["done", 10],
    ["done", 20],
    ["done", 30],
  ]);
});

test("a second attempt that finds a later version knows only the changes with an id", () => {
  const { asks, sent } = beginTwo();
  const other = { ...sent, stamp: at(lastUs - 1, 2n), version: at(40, 2n) };
  respond({ state: agreed.encode(other), isDecided: true });
  respond({});
  assert.deepEqual(
    asks.map(({ reply }) => reply?.status),
    ["unknown", "unknown", "done"],
  );
});

test("a write that was sent with a new version may have been made", () => {
  put("a", 20);
  respond({});
  respond({});
  const overtaken = put("b", 10, { id: idOf(1) });
  settled();
  passUntil(500);
  assert.deepEqual([overtaken.reply?.status, overtaken.reply?.mayHaveApplied], ["timeout", true]);
});

test("each request is answered at its own deadline, and the others go on", () => {
  const short = put("a", 10, { timeoutMs: 5 });
  const long = put("b", 20);
  respond({});
  settled();
  passUntil(5);
  assert.deepEqual([short.reply?.status, short.reply?.mayHaveApplied, long.reply], ["timeout", true, undefined]);
  assert.equal(acceptedIn(respond({})).version.timeUs, 20);
  assert.deepEqual(endOf(long), ["done", 20]);
});

test("the promises for large cells are not kept in memory", () => {
  const value = "x".repeat(2 ** 20);
  for (let cell = 0; cell < 17; cell++) {
    put(value, 10, { storageKey: utf8(`the row of cell ${cell}`) });
    respond({});
    respond({});
  }
  for (const [cell, first] of [
    [16, "accept"],
    [0, "prepare"],
  ] as const) {
    put("a", 1000, { storageKey: utf8(`the row of cell ${cell}`) });
    assert.equal(respond({}).kind, first);
    if (first === "prepare") respond({});
  }
});

test("changes with large values do not wait without limit", () => {
  const op = { kind: "put", contentType: "", value: new Uint8Array(2 ** 20), expiresAtMs: undefined } as const;
  const asks = Array.from({ length: 65 }, (_, index) => put("", 10 + index, { op }));
  assert.ok(asks.every(({ reply }) => reply === undefined));
  assert.equal(put("a", 100).reply?.status, "failed");
});

test("decided states leave together a moment later, and of each cell only the last", () => {
  for (const [version, storageKey] of [
    [10, STORAGE_KEY],
    [20, STORAGE_KEY],
    [30, utf8("other")],
  ] as const) {
    put("a", version, { storageKey });
    if (version !== 20) respond({});
    respond({});
  }
  assert.deepEqual(merged, []);
  passUntil(20);
  settled();
  assert.deepEqual(
    merged,
    OWNERS.map((owner) => [owner, [20, 30]]),
  );
});

test("no condition is refused by the remembered state alone, because another proposer may have changed it", () => {
  for (const timeUs of [1, 2]) {
    const made = put("a", timeUs);
    if (respond({}).kind === "prepare") respond({});
    assert.equal(made.reply?.status, "done");
  }
  const created = put("b", 3, { condition: { kind: "absent" } });
  settled();
  assert.equal(created.reply, undefined);
  assert.equal(respond({}).kind, "prepare");
});
