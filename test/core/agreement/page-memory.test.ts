/** The pages of ids that a proposer keeps in memory, and their times. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { UNTOUCHED } from "../../../src/core/agreement/agreed-rules.js";
import { IdPages } from "../../../src/core/agreement/id-pages.js";
import { cutOf } from "../../../src/core/agreement/page-cut.js";
import { PageIndex } from "../../../src/core/agreement/page-index.js";
import { DEFAULT_LIMITS } from "../../../src/core/config/limits.js";
import { type Agreed, agreed } from "../../../src/core/crdt/agreement/agreed.js";
import { neededUntilMs, pageName } from "../../../src/core/crdt/agreement/id-page.js";
import { KnownChanges } from "../../../src/core/crdt/agreement/known-changes.js";
import { encodeStorageKey } from "../../../src/core/replica/storage-keys.js";
import type { Reply, Request } from "../../../src/core/rpc/messages.js";
import { SimMeter } from "../../../src/sim/meter.js";
import { NO_BYTES } from "../../../src/util/bytes.js";
import { ringOf } from "../../sim/walks/walk-node.js";
import { idOf } from "./busy-cluster.js";

const limits = { ...DEFAULT_LIMITS, pageIdsMin: 100 };
const version = { timeUs: 1, actor: 1n };
const changes = Array.from({ length: 200 }, (_, serial) => ({ ...idOf(serial), version, untilMs: limits.idKeptMs }));
const BUSY: Agreed = { ...UNTOUCHED, known: KnownChanges.from(changes) };
const CUT = cutOf(BUSY, 0, limits);
const storageKeyOf = (key: number) =>
  encodeStorageKey({ placement: 0, token: 0n, bucket: "b", key: Uint8Array.of(key), sort: NO_BYTES });

test("the pages in memory are bounded, and go when their time is over", () => {
  let nowMs = 0;
  const clock = { nowMs: () => nowMs, nowUs: () => nowMs * 1000 };
  const call = (_to: string, { kind }: Request, _timeoutMs: number, onReply: (reply: Reply) => void) =>
    onReply(
      kind === "read"
        ? { kind: "read-reply", responses: [{ status: "found", isReady: true, state: agreed.encode(CUT.page) }] }
        : { kind: "merge-reply", results: [{ status: "ok", isReady: true, stamp: undefined }] },
    );
  const node = { self: "n1", ring: ringOf(["n1"]), meter: new SimMeter(), isConnected: () => true };
  const pages = new IdPages({ ...node, limits, call, clock, hybridClock: clock, entryAges: clock } as never, 500);
  for (let key = 0; key < 10; key++) pages.onDecided(storageKeyOf(key), BUSY);
  assert.deepEqual(
    [0, 9].map((key) => pages.shrunk(storageKeyOf(key), BUSY).known.count),
    [100, 200],
  );
  for (let key = 10; key < 20; key++) pages.load(storageKeyOf(key), CUT.name, 1, assert.ok);
  assert.ok(pages.weight <= 500);
  assert.deepEqual(
    [0, 19].map((key) => pages.hasAll(storageKeyOf(key), CUT.name)),
    [false, true],
  );
  nowMs = 31_000;
  pages.onDecided(storageKeyOf(0), UNTOUCHED);
  assert.deepEqual([pages.weight, pages.indexOf(storageKeyOf(19))], [0, undefined]);
});

test("a page is missed again when the clock is set back", () => {
  const index = new PageIndex();
  assert.deepEqual([index.missing(CUT.name, 40_000).length, index.missing(CUT.name, 0).length], [0, 1]);
  index.add(CUT.name, CUT.page);
  assert.equal(index.missing(CUT.name, 0).length, 0);
  index.dropExpired(40_000);
  assert.equal(index.missing(CUT.name, 0).length, 1);
});

test("a page lives as long as those that it names, but takes no time from a wrong clock", () => {
  const pages = Buffer.concat([1e12, ...Array(32).fill(50_000)].map((untilMs) => pageName(untilMs, version)));
  const { name, page } = cutOf({ ...BUSY, pages }, 0, limits);
  assert.deepEqual([neededUntilMs(name), agreed.deadFromMs?.(page)], [50_000, 50_000]);
});
