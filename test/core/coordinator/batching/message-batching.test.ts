/** Message batching, on a clock and a network made of arrays. */
import assert from "node:assert/strict";
import { beforeEach, test } from "node:test";
import * as fc from "fast-check";
import { GroupingClock, MessageBatcher } from "../../../../src/core/coordinator/batching/message-batching.js";
import type { Reply, Request } from "../../../../src/core/rpc/messages.js";
import { SimClock } from "../../../../src/sim/clock.js";

interface Sent {
  readonly to: string;
  readonly request: Request;
  readonly timeoutMs: number;
  readonly onReply: (reply: Reply | undefined) => void;
  recalled: number;
}

let nowMs: number;
let sent: Sent[];
let queue: (() => void)[];
beforeEach(() => {
  nowMs = 0;
  sent = [];
  queue = [];
});

const LIMITS = { peerBatchItemsMax: 3, peerBatchBytesMax: 1000, batchAnswerBytesMax: 1000 };

function batcherOf(limits: Partial<typeof LIMITS> = {}, onFull = () => {}): MessageBatcher {
  return new MessageBatcher({
    onFull,
    call(to, request, timeoutMs, onReply) {
      const message: Sent = { to, request, timeoutMs, onReply: onReply as Sent["onReply"], recalled: 0 };
      sent.push(message);
      return () => {
        message.recalled++;
      };
    },
    clock: {
      nowMs: () => nowMs,
      after(_delayMs, fn) {
        queue.push(fn);
        return () => {};
      },
    },
    limits: { ...LIMITS, ...limits },
    later: (step) => queue.push(step),
  });
}

/** The steps that are still to be run in this turn. */
function endTurn(): void {
  for (let next = queue.shift(); next !== undefined; next = queue.shift()) next();
}

function ask(batcher: MessageBatcher, to: string, record: number, responses: unknown[], timeoutMs = 100): () => void {
  return batcher.call(to, { kind: "read", storageKeys: [Uint8Array.of(record)] }, timeoutMs, (reply) => {
    responses.push([
      record,
      reply?.kind === "read-reply" ? reply.responses.map(({ state }) => state?.[0]) : reply?.kind,
    ]);
  });
}

function recordsOf(message: Sent): number[] {
  assert.ok(message.request.kind === "read");
  return message.request.storageKeys.map((storageKey) => storageKey[0] as number);
}

/** A reply for the first `count` records of a message. The state of each record is its own number. */
function reply(message: Sent, count = 3): Reply {
  const responses = recordsOf(message)
    .slice(0, count)
    .map((record) => ({ status: "found", isReady: true, state: Uint8Array.of(record) }) as const);
  return { kind: "read-reply", responses };
}

test("calls of one turn to one node are one message, bounded in items", () => {
  const batcher = batcherOf();
  const responses = [] as unknown[];
  for (const record of [1, 2, 3, 4]) ask(batcher, "n1", record, responses);
  ask(batcher, "n2", 5, responses);
  assert.equal(sent.length, 0);
  endTurn();
  assert.deepEqual(
    sent.map((message) => [message.to, recordsOf(message)]),
    [
      ["n1", [1, 2, 3]],
      ["n1", [4]],
      ["n2", [5]],
    ],
  );
  for (const message of sent.toReversed()) message.onReply(reply(message));
  assert.deepEqual(
    responses,
    [5, 4, 1, 2, 3].map((record) => [record, [record]]),
  );
});

test("messages are bounded in bytes, but one item always fits", () => {
  const batcher = batcherOf({ peerBatchItemsMax: 100, peerBatchBytesMax: 10 });
  const sizes = [4, 4, 4, 50, 1];
  for (const size of sizes) batcher.call("n1", { kind: "read", storageKeys: [new Uint8Array(size)] }, 100, () => {});
  endTurn();
  const shipped = sent.map(
    ({ request }) => request.kind === "read" && request.storageKeys.map((storageKey) => storageKey.length),
  );
  assert.deepEqual(shipped, [[4, 4], [4], [50], [1]]);
});

test("only requests of the same kind share a message, and requests with several items are sent as they are", () => {
  const batcher = batcherOf();
  const entry = { storageKey: Uint8Array.of(1), state: Uint8Array.of(1), createdAtUs: 0 };
  batcher.call("n1", { kind: "merge", cause: "write", entries: [entry] }, 100, () => {});
  batcher.call("n1", { kind: "merge", cause: "read-repair", entries: [entry] }, 100, () => {});
  batcher.call("n1", { kind: "merge", cause: "write", entries: [entry] }, 100, () => {});
  for (const keysMax of [5, 5, 6]) {
    batcher.call("n1", { kind: "scan", bucket: "b", keysMax, positions: [Uint8Array.of(1)] }, 100, () => {});
  }
  batcher.call("n1", { kind: "ping", actor: 1n, boundUs: 1, gossip: new Uint8Array(0) }, 100, () => {});
  batcher.call("n1", { kind: "read", storageKeys: [Uint8Array.of(1), Uint8Array.of(2)] }, 100, () => {});
  assert.deepEqual(
    sent.map(({ request }) => request.kind),
    ["ping", "read"],
  );
  endTurn();
  const counts = sent.map(({ request }) => {
    if (request.kind === "merge") return `${request.cause} ${request.entries.length}`;
    return request.kind === "scan" ? `scan ${request.positions.length}` : request.kind;
  });
  assert.deepEqual(counts, ["ping", "read", "write 2", "read-repair 1", "scan 2", "scan 1"]);
});

test("items that a reply leaves out are asked for again, within the time that is left", () => {
  const batcher = batcherOf();
  const responses = [] as unknown[];
  for (const record of [1, 2, 3]) ask(batcher, "n1", record, responses);
  endTurn();
  nowMs = 40;
  (sent[0] as Sent).onReply(reply(sent[0] as Sent, 1));
  endTurn();
  assert.deepEqual(responses, [[1, [1]]]);
  const again = sent[1] as Sent;
  assert.deepEqual([recordsOf(again), again.timeoutMs], [[2, 3], 60]);
  again.onReply(reply(again));
  assert.deepEqual(responses.slice(1), [
    [2, [2]],
    [3, [3]],
  ]);
});

test("silence, a refusal and an empty reply reach every caller", () => {
  const replies: (Reply | undefined)[] = [
    undefined,
    { kind: "refused", reason: "wrong-layout" },
    { kind: "read-reply", responses: [] },
  ];
  for (const [index, each] of replies.entries()) {
    const batcher = batcherOf();
    const responses = [] as unknown[];
    for (const record of [1, 2]) ask(batcher, "n1", record, responses);
    endTurn();
    (sent[index] as Sent).onReply(each);
    const expected = each?.kind === "read-reply" ? [] : each?.kind;
    assert.deepEqual(responses, [
      [1, expected],
      [2, expected],
    ]);
  }
  endTurn();
  assert.equal(sent.length, 3);
});

test("after `stop`, items that a reply leaves out are not asked for again", () => {
  const batcher = batcherOf();
  const responses = [] as unknown[];
  for (const record of [1, 2]) ask(batcher, "n1", record, responses);
  endTurn();
  batcher.stop();
  (sent[0] as Sent).onReply(reply(sent[0] as Sent, 1));
  endTurn();
  assert.equal(sent.length, 1);
  assert.deepEqual(responses, [
    [1, [1]],
    [2, undefined],
  ]);
});

test("items that were cancelled, or have no time left, are not asked for again", () => {
  const batcher = batcherOf();
  const responses = [] as unknown[];
  const recalls = [1, 2, 3].map((record) => ask(batcher, "n1", record, responses, record === 3 ? 10 : 100));
  endTurn();
  recalls[1]?.();
  nowMs = 10;
  (sent[0] as Sent).onReply(reply(sent[0] as Sent, 1));
  endTurn();
  assert.equal(sent.length, 1);
  assert.deepEqual(responses, [
    [1, [1]],
    [2, undefined],
    [3, undefined],
  ]);
});

test("no more is read from one node than there is room for, and `onFull` comes when all calls have ended", () => {
  let fullCalls = 0;
  const batcher = batcherOf({ batchAnswerBytesMax: 1 }, () => void fullCalls++);
  const responses = [] as unknown[];
  for (const record of [1, 2, 3]) for (const to of ["n1", "n2"]) ask(batcher, to, record, responses);
  endTurn();
  const [first, second] = sent as [Sent, Sent];
  first.onReply(reply(first, 2));
  endTurn();
  const last = sent[2] as Sent;
  assert.deepEqual([last.to, recordsOf(last)], ["n1", [3]]);
  second.onReply({ kind: "read-reply", responses: [{ status: "found", isReady: true, state: new Uint8Array(3) }] });
  endTurn();
  assert.deepEqual([sent.length, fullCalls], [3, 0]);
  last.onReply(reply(last));
  assert.deepEqual([responses.length, fullCalls], [6, 1]);
});

test("a message is cancelled once, when none of its answers is wanted any more", () => {
  const batcher = batcherOf();
  const responses = [] as unknown[];
  const recalls = [1, 2, 3].map((record) => ask(batcher, "n1", record, responses));
  endTurn();
  recalls[0]?.();
  recalls[0]?.();
  recalls[1]?.();
  assert.equal(sent[0]?.recalled, 0);
  recalls[2]?.();
  recalls[2]?.();
  assert.equal(sent[0]?.recalled, 1);
});

test("every caller gets exactly one reply, whatever the replies leave out", async () => {
  await fc.assert(
    fc.property(
      fc.array(fc.tuple(fc.constantFrom("n1", "n2"), fc.nat({ max: 9 }))),
      fc.func(fc.nat({ max: 3 })),
      (asked, upTo) => {
        sent = [];
        queue = [];
        const batcher = batcherOf();
        const responses = [] as unknown[];
        for (const [to, record] of asked) ask(batcher, to, record, responses);
        endTurn();
        for (let next = 0; next < sent.length; next++) {
          const message = sent[next] as Sent;
          const count = upTo(next);
          message.onReply(count === 0 ? undefined : reply(message, count));
          endTurn();
        }
        assert.equal(responses.length, asked.length);
      },
    ),
  );
});

test("timers of one turn for the same moment are one timer, and cancelled ones do not run", () => {
  const world = new SimClock();
  const clock = new GroupingClock(world, (step) => queue.push(step));
  const ran: string[] = [];
  let cancelThird = () => {};
  clock.after(5, () => {
    ran.push(`first at ${world.nowMs()}`);
    cancelThird();
  });
  const cancelSecond = clock.after(5, () => ran.push("second"));
  cancelThird = clock.after(5, () => ran.push("third"));
  clock.after(5, () => ran.push("fourth"));
  clock.after(6, () => ran.push("later"));
  cancelSecond();
  endTurn();
  assert.ok(world.step());
  assert.deepEqual(ran, ["first at 5", "fourth"]);
  assert.ok(world.step());
  assert.deepEqual(ran.slice(2), ["later"]);
  assert.ok(!world.step());
});

test("if all timers of a group are cancelled, the shared one is cancelled too", () => {
  const world = new SimClock();
  const clock = new GroupingClock(world, (step) => queue.push(step));
  const cancels = [clock.after(5, assert.fail), clock.after(5, assert.fail)];
  for (const cancel of cancels) cancel();
  assert.ok(!world.step());
});

test("time stands still within a turn, and moves on in the next", () => {
  const world = new SimClock();
  const clock = new GroupingClock(world, (step) => queue.push(step));
  assert.equal(clock.nowMs(), 0);
  world.runUntil(7);
  assert.equal(clock.nowMs(), 0);
  endTurn();
  assert.equal(clock.nowMs(), 7);
});
