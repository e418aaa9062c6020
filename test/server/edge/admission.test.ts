/** Admission control: which requests an overloaded node accepts, and how fast it refuses the others. */

import assert from "node:assert/strict";
import { once } from "node:events";
import { connect } from "node:net";
import { describe, test } from "node:test";
import {
  Admission,
  BEAT_MS,
  PENDING_LEAST,
  Refusals,
  type RequestKind,
  type Sender,
} from "../../../src/server/edge/admission.js";
import { holdMsOf, requestKindOf } from "../../../src/server/http/server/http-exchange.js";
import { eventually } from "../../eventually.js";
import { startEdge } from "../http/harness.js";

const LIMITS = { admissionWaitMs: 100, refusalHoldMsMax: 500, requestDeadlineMs: 2000, requestsPendingMax: 1000 };
const ANYONE = { socket: {}, bucketName: "b" };

/** A node that finishes `perBeat` requests in each beat, as long as it has any. */
class Served {
  readonly admission = new Admission(LIMITS);
  /** How many more requests it could have served. */
  idle = 0;
  private credit = 0;

  constructor(private readonly perBeat: number) {}

  /** Sends it the `offered` requests in each beat. Returns how many were accepted, by kind. */
  run(
    beats: number,
    offered: Partial<Record<RequestKind, number>>,
    busyShare = 1,
    senderOf = (_work: RequestKind, _turn: number): Sender => ANYONE,
  ): Record<RequestKind, number> {
    const taken = { write: 0, read: 0, many: 0 };
    for (let beat = 0; beat < beats; beat++) {
      // The kinds arrive in turn.
      const most = Math.max(...Object.values(offered));
      for (let turn = 0; turn < most; turn++) {
        for (const work of ["many", "read", "write"] as const) {
          if (turn < (offered[work] ?? 0) && this.admission.enter(work, senderOf(work, turn))) taken[work]++;
        }
      }
      this.credit += this.perBeat;
      for (; this.credit >= 1; this.credit--) {
        if (this.admission.pending > 0) this.admission.leave();
        else this.idle++;
      }
      this.admission.beat(BEAT_MS, busyShare);
    }
    return taken;
  }
}

describe("admission control", () => {
  test("accepts everything while the node keeps up, even if its event loop is always busy", () => {
    const node = new Served(40);
    assert.deepEqual(node.run(100, { write: 10, read: 20, many: 10 }), { write: 1000, read: 2000, many: 1000 });
  });

  for (const factor of [1.5, 3, 10]) {
    test(`at ${factor} times its capacity, the node has as many pending requests as it finishes in time, and is never idle`, () => {
      const perBeat = 40;
      const node = new Served(perBeat);
      node.run(200, { write: factor * perBeat });
      assert.equal(node.idle, 0);
      const waitMs = (node.admission.pending / perBeat) * BEAT_MS;
      assert.ok(waitMs > LIMITS.admissionWaitMs / 2 && waitMs < 1.5 * LIMITS.admissionWaitMs, `${waitMs} ms`);
    });
  }

  test("treats all kinds alike, if one connection sends as many of each", () => {
    const node = new Served(60);
    const all = { write: 30, read: 30, many: 30 };
    node.run(200, all);
    const taken = node.run(100, all);
    assert.ok(
      Object.values(taken).every((count) => count > 1800 && count < 2200),
      JSON.stringify(taken),
    );
  });

  const light = { socket: {}, bucketName: "b" };
  const many = Array.from({ length: 900 }, () => ({ socket: {}, bucketName: "b" }));
  const floods = {
    "one connection": () => ANYONE,
    "900 connections": (turn: number) => many[turn] as Sender,
  };
  for (const [name, floodSender] of Object.entries(floods)) {
    test(`a flood of writes from ${name} gets none of another caller's reads refused`, () => {
      const node = new Served(40);
      const senderOf = (work: RequestKind, turn: number) => (work === "write" ? floodSender(turn) : light);
      node.run(200, { write: 900, read: 4 }, 1, senderOf);
      const taken = node.run(100, { write: 900, read: 4 }, 1, senderOf);
      assert.equal(taken.read, 400);
      assert.ok(taken.write < 4000, `${taken.write} writes`);
    });
  }

  test("light senders together cannot overload the node", () => {
    const node = new Served(40);
    const senderOf = (work: RequestKind, turn: number) => (work === "write" ? ANYONE : (many[turn] as Sender));
    node.run(1500, { write: 500, read: 100 }, 1, senderOf);
    assert.ok(
      (node.admission.pending / 40) * BEAT_MS < 2 * LIMITS.admissionWaitMs,
      `${node.admission.pending} pending`,
    );
  });

  test("large requests that wait in the queue neither make the node seem slow, nor keep small ones out", () => {
    const node = new Served(40);
    for (let request = 0; request < 500; request++) node.admission.enter("many", ANYONE);
    for (let count = 0; count < 500; count++) node.admission.move("working", "queued");
    for (let beat = 0; beat < 100; beat++) node.admission.beat(BEAT_MS, 1);
    for (let request = 0; request < 200; request++) assert.ok(node.admission.enter("read", ANYONE));
  });

  test("accepts everything while the event loop is not busy, however long requests take", () => {
    const node = new Served(1);
    assert.equal(node.run(500, { read: 10 }, 0.5).read, 5000);
  });

  test("accepts everything after a pause in the middle of its work, and the burst that follows it", () => {
    const node = new Served(20);
    node.run(100, { read: 10 }, 0.5);
    for (let request = 0; request < 20; request++) node.admission.enter("read", ANYONE);
    node.admission.beat(1000, 1);
    assert.equal(node.run(4, { read: 10 }).read + node.run(1, { read: 150 }).read, 190);
    assert.equal(node.run(100, { read: 10 }).read, 1000);
  });

  test("accepts more while few requests are pending, however long they take", () => {
    const node = new Served(0);
    node.run(500, { write: 10 });
    while (node.admission.pending > 0) node.admission.leave();
    node.run(10, {});
    const few = node.run(10, { write: 6 });
    assert.equal(few.write, 60);
    assert.ok(few.write < PENDING_LEAST);
  });

  test("accepts everything again after an overload, once the node keeps up", () => {
    const node = new Served(40);
    node.run(200, { read: 400 });
    node.run(50, { read: 30 });
    assert.equal(node.run(100, { read: 30 }).read, 3000);
  });

  test("knows the kind of a request by its method and path", () => {
    const expected = [
      ["GET", "/v1/buckets/b/keys/a", "read"],
      ["HEAD", "/v1/buckets/b/keys64/YQ?r=ONE", "read"],
      ["PUT", "/v1/buckets/b/keys/a", "write"],
      ["DELETE", "/v1/buckets/b/keys/a", "write"],
      ["POST", "/v1/buckets/b/keys/a", "write"],
      ["GET", "/v1/buckets/b/keys?limit=5", "many"],
      ["POST", "/v1/batch", "many"],
      ["GET", "/v1/cluster", undefined],
      ["GET", "/health/ready", undefined],
      ["GET", "/metrics", undefined],
      ["GET", "/v1/buckets/b/", "many"],
      ["DELETE", "/v1/buckets/b", undefined],
    ] as const;
    for (const [method, target, work] of expected)
      assert.equal(requestKindOf(method, target), work, `${method} ${target}`);
  });
});

test("a node with many pending requests begins none for a client that has left", async () => {
  const many = PENDING_LEAST / 2;
  const edge = await startEdge();
  try {
    const held: Array<() => void> = [];
    edge.store.held = held;
    const ask = (key: string) => edge.ask("GET", `/v1/buckets/b/keys/${key}`);
    const asked = Array.from({ length: many }, () => ask("held"));
    await eventually(() => held.length === many);
    for (let request = 0; request < 20; request++) {
      const socket = connect(edge.server.port, "127.0.0.1");
      socket.write("GET /v1/buckets/b/keys/left HTTP/1.1\r\nHost: localhost\r\n\r\n", () => socket.destroy());
      await once(socket, "close");
    }
    asked.push(ask("stayed"));
    await eventually(() => held.length > many);
    const keys = edge.store.reads.slice(many).map(({ key }) => Buffer.from(key).toString());
    assert.deepEqual(keys, ["stayed"]);
    for (const answer of held) answer();
    edge.store.held = undefined;
    await Promise.all(asked);
    const { body } = await edge.ask("GET", "/metrics");
    assert.match(body.toString(), /murmur_requests_admitted\S* 0\n/);
  } finally {
    await edge.stop();
  }
});

describe("refusals", () => {
  /**
   * Refuses `each` requests in each beat while `served` others are answered. Returns after how many beats each was
   * refused.
   */
  function refusedIn(beats: number, each: number, served: number, limits = LIMITS): number[] {
    const refusals = new Refusals(limits);
    const refused: number[] = [];
    let now = 0;
    for (; now < beats; now++) {
      const since = now;
      refusals.beat(now * BEAT_MS, served);
      for (let count = 0; count < each; count++) refusals.add(now * BEAT_MS, 500, () => refused.push(now - since));
    }
    refusals.close();
    return refused;
  }

  test("are sent at once while as many requests are served", () => {
    assert.deepEqual(refusedIn(10, 20, 20), new Array(200).fill(0));
  });

  test("are sent no faster than answers, and each after half a second at the latest", () => {
    const refused = refusedIn(100, 22, 20);
    const held = refused.filter((beats) => beats > 0);
    assert.ok(held.length > 1000 && refused.length === 2200);
    const many = refusedIn(200, 200, 20, { ...LIMITS, requestsPendingMax: 100_000 });
    assert.equal(Math.max(...many), 500 / BEAT_MS);
    assert.equal(many.length, 40_000);
  });

  test("are sent at once when too many are delayed already", () => {
    const refused = refusedIn(20, 200, 20, { ...LIMITS, requestsPendingMax: 100 });
    assert.ok(refused.filter((beats) => beats === 0).length > 3000);
    assert.equal(refused.length, 4000);
  });

  test("are delayed for half of the request's timeout at most, and not at all if it has a large body", () => {
    const key = "/v1/buckets/b/keys/k";
    assert.equal(holdMsOf(key, {}, LIMITS), 500);
    assert.equal(holdMsOf(`${key}?r=ONE&timeout=300ms`, { "content-length": "100" }, LIMITS), 150);
    assert.equal(holdMsOf(`${key}?timeout=10s`, {}, LIMITS), 500);
    assert.equal(holdMsOf(`${key}?timeout=soon`, {}, LIMITS), 0);
    assert.equal(holdMsOf("/v1/batch", {}, LIMITS), 0);
    assert.equal(holdMsOf(key, { "content-length": "100000" }, LIMITS), 0);
    assert.equal(holdMsOf(key, { "transfer-encoding": "chunked" }, LIMITS), 0);
  });
});

test("a node that was busy without any pending request takes a burst", () => {
  const admission = new Admission({ admissionWaitMs: 100 });
  for (let beat = 0; beat < 100; beat++) admission.beat(BEAT_MS, 1);
  for (let request = 0; request < 10 * PENDING_LEAST; request++) assert.ok(admission.enter("write", ANYONE));
});
