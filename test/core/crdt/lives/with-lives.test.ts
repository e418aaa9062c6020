/** The rules by which counters, sets and maps expire. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { DEFAULT_LIMITS } from "../../../../src/core/config/limits.js";
import { counter } from "../../../../src/core/crdt/counter.js";
import { hasLives } from "../../../../src/core/crdt/idempotency/idempotency.js";
import type { Lattice } from "../../../../src/core/crdt/lattice.js";
import { map } from "../../../../src/core/crdt/map.js";
import { NEVER_MS, type Op, type StampedChange } from "../../../../src/core/crdt/operation.js";
import { StateInBytes } from "../../../../src/core/crdt/packed/partial-decoding.js";
import { hasAllSeen } from "../../../../src/core/crdt/seen.js";
import { set } from "../../../../src/core/crdt/set.js";
import { strippedState } from "../../../../src/core/crdt/stripped.js";
import { ExpiringKey, elementOf, marking, TYPES, until } from "./expiring-key.js";

const DELETE: Op = { kind: "delete" };
const touch = (atMs: number): Op => ({ kind: "touch", expiry: until(atMs) });
const byBucket = (atMs: number) => ({ atMs, isDefault: true });
const removing = (mark: number): Op => ({ kind: "edit-set", add: [], remove: [elementOf(mark)] });

for (const type of TYPES) {
  const rule = (name: string, check: (key: ExpiringKey) => void) =>
    test(`${type}: ${name}`, () => check(new ExpiringKey(type)));

  rule("without an expiry it has the bytes of the plain lattice", (key) => {
    const plain = { counter, set, map }[type] as Lattice<unknown>;
    for (const expiry of [undefined, until(NEVER_MS)]) {
      const change = key.stamped(0, marking(type, 1, expiry));
      const bytes = key.lattice.encode(key.lattice.mutate(key.lattice.bottom, change));
      assert.deepEqual(bytes, plain.encode(plain.mutate(plain.bottom, change)));
      assert.ok(!hasLives(bytes));
    }
  });

  rule("the deadline only rises, and a change without one keeps it", (key) => {
    key.mark(0, 1, until(5000));
    key.mark(0, 2, until(3000));
    key.mark(0, 3);
    assert.equal(key.expiryAt(0), 5000);
    key.mark(0, 4, byBucket(6000));
    key.nowMs = 5999;
    assert.deepEqual([key.marksAt(0), key.expiryAt(0)], [[1, 2, 3, 4], 6000]);
    key.nowMs = 6000;
    assert.deepEqual(key.marksAt(0), []);
    assert.ok(key.lattice.isDead(key.states[0], 6000) && !key.lattice.isDead(key.states[0], 5999));
    assert.equal(key.lattice.deadFromMs?.(key.states[0]), 6000);
  });

  rule("a change of an expired key begins anew", (key) => {
    key.mark(0, 1, until(2000));
    key.nowMs = 2000;
    key.mark(0, 2, until(3000));
    assert.deepEqual(key.marksAt(0), [2]);
    key.nowMs = 3000;
    key.mark(0, 3);
    assert.deepEqual([key.marksAt(0), key.expiryAt(0)], [[3], undefined]);
  });

  rule("a replica that has missed an extension erases nothing", (key) => {
    key.mark(0, 1, until(2000));
    key.syncAll();
    key.mark(2, 2);
    key.change(0, touch(9000));
    key.nowMs = 3000;
    key.mark(2, 3, until(4000));
    assert.deepEqual(key.marksAt(2), [3]);
    key.mark(0, 4);
    key.syncAll();
    key.nowMs = 5000;
    assert.deepEqual([key.marksAt(1), key.expiryAt(1)], [[1, 2, 3, 4], 9000]);
    key.mark(2, 5);
    key.syncAll();
    assert.deepEqual(key.marksAt(0), [1, 2, 3, 4, 5]);
  });

  rule("a replica that never knew an expired life does not bring it back", (key) => {
    key.mark(0, 1, until(2000));
    key.nowMs = 3000;
    key.mark(1, 2, until(9000));
    key.syncAll();
    assert.deepEqual(key.marksAt(2), [2]);
  });

  rule("a stamp that is ahead ends no life early", (key) => {
    key.mark(0, 1, until(5000));
    key.mark(0, 2, until(5000), { aheadMs: 60_000 });
    key.mark(1, 3, until(5000), { aheadMs: 90_000 });
    key.syncAll();
    assert.deepEqual(key.marksAt(2), [1, 2, 3]);
  });

  rule("a permanent key refuses a named expiry, and ignores that of its bucket", (key) => {
    key.mark(0, 1);
    assert.equal(key.mark(0, 2, until(2000)), "permanent-key");
    assert.equal(key.change(0, touch(2000)), "permanent-key");
    key.mark(0, 3, byBucket(2000));
    key.nowMs = 9000;
    assert.deepEqual(key.marksAt(0), [1, 3]);
    assert.ok(!hasLives(key.lattice.encode(key.states[0])));
  });

  rule("a key that is created with and without an expiry at once is permanent", (key) => {
    key.mark(0, 1);
    key.mark(1, 2, until(2000));
    key.syncAll();
    key.nowMs = 9000;
    assert.deepEqual([key.marksAt(2), key.expiryAt(2)], [[1, 2], undefined]);
    key.mark(2, 3);
    assert.deepEqual(key.marksAt(2), [1, 2, 3]);
    key.change(2, DELETE);
    key.mark(2, 4, until(9500));
    assert.deepEqual([key.marksAt(2), key.expiryAt(2)], [[4], 9500]);
  });

  rule("a change that names no end makes the key permanent", (key) => {
    key.mark(0, 1, until(2000));
    key.mark(0, 2, until(NEVER_MS));
    key.nowMs = 9000;
    assert.deepEqual([key.marksAt(0), key.expiryAt(0)], [[1, 2], undefined]);
    assert.ok(!key.lattice.isDead(key.states[0], Number.MAX_SAFE_INTEGER));
  });

  rule("a delete ends the deadline", (key) => {
    key.mark(0, 1, until(9000));
    key.send(0, 1);
    key.change(0, DELETE);
    key.mark(0, 2, until(2000));
    key.syncAll();
    assert.deepEqual([key.marksAt(1), key.expiryAt(1)], [[2], 2000]);
    key.change(0, DELETE);
    key.mark(0, 3);
    assert.deepEqual([key.marksAt(0), key.expiryAt(0)], [[3], undefined]);
  });

  rule("a change beside a delete keeps its deadline, and a touch beside it brings nothing back", (key) => {
    key.mark(0, 1, until(5000));
    key.syncAll();
    key.change(0, DELETE);
    key.change(2, touch(8000));
    key.send(2, 0);
    assert.deepEqual(key.marksAt(0), []);
    key.mark(1, 2, until(9000));
    key.syncAll();
    assert.deepEqual([key.marksAt(0), key.expiryAt(0)], [[2], 9000]);
  });

  rule("a delete also removes an expired life that was extended elsewhere", (key) => {
    key.mark(0, 1, until(2000));
    key.syncAll();
    key.change(1, touch(9000));
    key.nowMs = 3000;
    key.change(0, DELETE);
    key.syncAll();
    assert.deepEqual(key.marksAt(2), []);
  });

  rule("a delete with a context removes what its client saw, and nothing of a later life", (key) => {
    key.mark(0, 1, until(2000));
    const context = key.contextAt(0);
    key.mark(1, 2, until(2000));
    key.syncAll();
    key.change(0, DELETE, { context });
    assert.deepEqual([key.marksAt(0), key.expiryAt(0)], [[2], 2000]);
    key.nowMs = 3000;
    const ofAbsent = key.contextAt(0);
    key.mark(0, 3, until(9000));
    for (const stale of [context, ofAbsent]) assert.equal(key.change(0, DELETE, { context: stale }), undefined);
    assert.deepEqual(key.marksAt(0), [3]);
  });

  rule("neither a touch nor a change whose deadline has passed creates a key", (key) => {
    assert.equal(key.change(0, touch(9000)), "expired");
    assert.equal(key.mark(0, 1, until(1000)), "expired");
    key.mark(0, 2, until(2000));
    key.nowMs = 2000;
    assert.equal(key.change(0, touch(9000)), "expired");
  });

  rule("a replay neither extends a key nor revives it", (key) => {
    const once = { idempotencyKey: "once" };
    key.mark(0, 1, until(2000), once);
    assert.equal(key.mark(0, 1, until(2500), once), undefined);
    assert.equal(key.expiryAt(0), 2000);
    key.nowMs = 3000;
    assert.equal(key.mark(0, 1, until(4000), once), undefined);
    assert.deepEqual(key.marksAt(0), []);
    assert.ok(!key.lattice.isDead(key.states[0], 3000), "the idempotency key outlives the value");
  });

  rule("a change that two replicas apply counts once, beside the changes of other lives", (key) => {
    key.mark(0, 1, until(5000), { idempotencyKey: "twice" });
    key.nowMs++;
    key.mark(1, 1, until(5000), { idempotencyKey: "twice" });
    key.nowMs++;
    key.mark(2, 2, until(5000));
    key.send(1, 2);
    key.send(0, 2);
    assert.deepEqual(key.marksAt(2), [1, 2]);
  });

  for (const isLast of [true, false]) {
    const place = isLast ? "after" : "before";
    rule(
      `a deleted change that is applied again ${place} a permanent one stays apart when ids are forgotten`,
      (key) => {
        key.mark(1, 1, until(5000), { idempotencyKey: "twice", aheadMs: isLast ? 1 : 0 });
        key.change(1, DELETE);
        for (const mark of isLast ? [2, 1] : [1, 2])
          key.mark(0, mark, undefined, { idempotencyKey: mark === 1 ? "twice" : "once" });
        key.syncAll();
        key.store(0, key.lattice.forget(key.states[0], 2_000_000));
        key.syncAll();
        assert.deepEqual(key.marksAt(2), [2]);
      },
    );
  }

  rule("lives do not pile up while no vote ends them", (key) => {
    const bytesAfter = (lives: number) => {
      for (let index = 0; index < lives; index++) {
        key.nowMs += 1000;
        key.mark(index % 2, 1, until(key.nowMs + 500));
        key.send(index % 2, 1 - (index % 2));
      }
      return key.bytesAt(0);
    };
    assert.ok(bytesAfter(20) * 1.1 > bytesAfter(200));
  });

  rule("a key that is deleted again and again keeps one life, and no deleted change returns", (key) => {
    for (let mark = 0; mark < 30; mark++) {
      key.mark(0, mark, until(9000));
      if (mark === 15) key.send(0, 1);
      key.change(0, DELETE);
    }
    assert.ok(key.bytesAt(0) < 200);
    key.mark(1, 40, until(9000));
    key.syncAll();
    assert.deepEqual(key.marksAt(2), [40]);
  });

  rule("a vote ends only expired lives, and an older copy does not bring them back", (key) => {
    const { lattice } = key;
    key.mark(0, 1, until(2000));
    key.send(0, 1);
    key.nowMs = 3000;
    key.mark(0, 2, until(9000));
    assert.equal(lattice.lives?.endBefore(key.states[0], 2_999_999), lattice.bottom);
    const before = key.bytesAt(0);
    key.store(0, lattice.merge(key.states[0], lattice.lives?.endBefore(key.states[0], 3_000_000)));
    key.syncAll();
    assert.ok(key.bytesAt(1) < before);
    assert.deepEqual([key.marksAt(1), lattice.lives?.startsUs(key.states[1])], [[2], [3_000_000]]);
  });

  rule("a stripped state has no values, and wins over the whole one", (key) => {
    const { lattice } = key;
    for (const mark of [1, 2, 3]) key.mark(0, mark, until(2000));
    const stripped = strippedState(lattice, lattice.encode(key.states[0])) as Uint8Array;
    assert.ok(stripped.length < 32);
    assert.deepEqual(lattice.encode(lattice.merge(key.states[0], lattice.decode(stripped))), stripped);
  });

  rule("a session finds its write in a key whose life has been removed since", (key) => {
    const { lattice } = key;
    const change = key.stamped(0, marking(type, 1, until(2000)));
    const after = lattice.mutate(lattice.bottom, change);
    const seen = lattice.seenBy(after, change);
    const { history } = lattice.view(lattice.merge(after, lattice.lives?.endAll?.(after)), 3000);
    assert.ok(history !== undefined && hasAllSeen(history, seen, false));
    key.mark(1, 2, until(2000));
    assert.ok(!hasAllSeen(key.contextAt(1), seen, false));
  });
}

test("a permanent counter adds up its increments although a life has one of them too", () => {
  const key = new ExpiringKey("counter");
  key.mark(1, 0, until(5000), { idempotencyKey: "0" });
  for (let mark = 0; mark < 50; mark++) key.mark(0, mark, undefined, { idempotencyKey: `${mark}` });
  key.syncAll();
  key.store(0, key.lattice.forget(key.states[0], 2_000_000));
  assert.equal(key.marksAt(0).length, 50);
  assert.ok(key.bytesAt(0) < 300, `${key.bytesAt(0)} bytes`);
});

test("removals of a set's elements leave nothing behind, whichever lives their contexts cover", () => {
  const key = new ExpiringKey("set");
  key.mark(0, 0);
  key.change(0, DELETE);
  const ofEarlier = key.contextAt(0);
  key.mark(0, 1, until(9000));
  const before = key.bytesAt(0);
  for (let mark = 2; mark < 30; mark++) {
    key.mark(0, mark);
    key.change(0, removing(mark), { context: ofEarlier });
    assert.deepEqual(key.marksAt(0), [1, mark]);
    key.change(0, removing(mark), { context: key.contextAt(0) });
  }
  assert.ok(key.bytesAt(0) < before + 16);
});

test("a replica that lacks a life still removes what the client has seen of it", () => {
  const key = new ExpiringKey("set");
  for (const mark of [1, 2]) key.mark(0, mark, until(9000));
  key.change(1, removing(1), { context: key.contextAt(0) });
  key.syncAll();
  assert.deepEqual([key.marksAt(2), key.expiryAt(2)], [[2], 9000]);
});

test("a large set that expires is read in parts", () => {
  const key = new ExpiringKey("set");
  for (let mark = 0; mark < 20; mark++) key.mark(0, mark, until(9000));
  const { collection } = key.lattice.viewInParts?.(key.states[0], key.nowMs) ?? {};
  assert.ok(collection !== undefined && "size" in collection);
  assert.deepEqual([collection.size(), collection.get(elementOf(7)), collection.expiresAtMs], [20, "", 9000]);
  assert.equal(key.lattice.viewInParts?.(key.states[0], 9000).collection, undefined);
});

for (const type of ["set", "map"] as const) {
  for (const nowMs of [1500, 2500]) {
    test(`${type}: edits that share a write of a large collection at ${nowMs} ms give what they give alone`, () => {
      const key = new ExpiringKey(type);
      const { lattice } = key;
      for (let mark = 0; mark < 20; mark++) key.mark(0, mark, until(2000));
      key.nowMs = nowMs;
      const ops = [marking(type, 30, until(4000)), marking(type, 31), marking(type, 32, until(3000))];
      assert.ok(lattice.partFor?.(key.states[0], ops) !== undefined);
      const changes = ops.map((op) => key.stamped(0, op)) as [StampedChange, ...StampedChange[]];
      const shared = StateInBytes.of(lattice, lattice.encode(key.states[0])).changeAll(changes, DEFAULT_LIMITS);
      assert.ok("after" in shared);
      assert.deepEqual(shared.after.bytes, lattice.encode(changes.reduce(lattice.mutate, key.states[0])));
    });
  }
}
