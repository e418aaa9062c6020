/** The hook by which entries that follow from records are committed with them. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { writeStamp } from "../../../src/core/crdt/stamp.js";
import type { StorageError, World, Write } from "../../../src/core/ports.js";
import { agreementKeyOf } from "../../../src/core/replica/agreement/acceptor.js";
import { DerivedWrites, type RecordChange, stateInRecord } from "../../../src/core/replica/derived.js";
import { encodeRecord, encodeStorageKey, ownKey, ownRecord } from "../../../src/core/replica/storage-keys.js";
import { Turn } from "../../../src/core/turn.js";
import { SimClock } from "../../../src/sim/clock.js";
import { SimDisk } from "../../../src/sim/disk.js";
import { SimStorage } from "../../../src/sim/storage.js";
import { NO_BYTES, textOf, utf8, Writer } from "../../../src/util/bytes.js";

const DERIVED_KEY = ownKey("derived");
const storageKeyIn = (bucket: string) =>
  encodeStorageKey({ placement: 0, token: 1n, bucket, key: utf8("k"), sort: NO_BYTES });
const STORAGE_KEY = storageKeyIn("watched");
const put = (key: Uint8Array, state: string): Write => ownRecord(key, utf8(state));

function agreement(ballotUs: number, state: string): Write {
  const writer = new Writer().u8(1);
  writeStamp(writer, { timeUs: ballotUs, actor: 1n });
  return ownRecord(agreementKeyOf(STORAGE_KEY), writer.raw(utf8(state)).finish());
}

function setUp() {
  const clock = new SimClock();
  const storage = new SimStorage({ clock: clock.nodeClock({}), disk: new SimDisk(false), commitMs: 1 });
  const turn = new Turn({ storage, transport: { release() {} } } as unknown as World);
  const derived = new DerivedWrites(turn.world.storage);
  const seen: string[] = [];
  const shown = (state: Uint8Array | undefined) => (state === undefined ? "nothing" : textOf(state));
  derived.add({
    concerns: (bucket) => bucket === "watched",
    derive(change: RecordChange, batch: Write[]) {
      assert.deepEqual([...change.storageKey], [...STORAGE_KEY]);
      seen.push(`${change.isAccepted ? "accepted" : "row"}: ${shown(change.before())} to ${shown(change.after)}`);
      batch.push({ key: DERIVED_KEY, value: change.after });
    },
    onCommitted: (error: StorageError | undefined) => void seen.push(error?.kind ?? "committed"),
  });
  const commit = (...batch: Write[]) => {
    turn.run(() => derived.storage.commit(batch, () => seen.push("answered")));
    clock.runUntil(clock.nowMs() + 5);
    return seen.splice(0);
  };
  return { storage, commit };
}

test("a deriver sees the old and the new state of its buckets' rows, and its writes are committed with them", () => {
  const { storage, commit } = setUp();
  assert.deepEqual(commit(put(storageKeyIn("other"), "a"), put(ownKey("own"), "a")), ["answered"]);
  assert.deepEqual(commit(put(STORAGE_KEY, "a")), ["row: nothing to a", "committed", "answered"]);
  assert.deepEqual(commit(put(STORAGE_KEY, "b")), ["row: a to b", "committed", "answered"]);
  assert.equal(textOf(storage.durable(DERIVED_KEY) as Uint8Array), "b");
  assert.deepEqual(commit({ key: STORAGE_KEY, value: undefined }), ["row: b to nothing", "committed", "answered"]);
});

test("a damaged record counts as no state", () => {
  const { commit } = setUp();
  commit({ key: STORAGE_KEY, value: encodeRecord(storageKeyIn("other"), utf8("a")) });
  assert.equal(commit(put(STORAGE_KEY, "b"))[0], "row: nothing to b");
});

test("a deriver sees accepted states, but no promises", () => {
  const { commit } = setUp();
  assert.deepEqual(commit(agreement(1, "")), ["answered"]);
  assert.equal(commit(agreement(2, "a"))[0], "accepted: nothing to a");
  assert.deepEqual(commit(agreement(3, "a")), ["answered"]);
  const { key, value } = agreement(3, "a");
  assert.equal(textOf(stateInRecord(key, value as Uint8Array) as Uint8Array), "a");
  assert.equal(commit({ key, value: undefined })[0], "accepted: a to nothing");
});
