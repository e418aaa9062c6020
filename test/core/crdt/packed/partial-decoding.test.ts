/** Partial decoding of large states: it gives the bytes of whole decoding, avoids it, and refuses the same bytes. */

import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import * as fc from "fast-check";
import { DEFAULT_LIMITS } from "../../../../src/core/config/limits.js";
import { EMPTY_CONTEXT } from "../../../../src/core/crdt/causal-context.js";
import { withIds } from "../../../../src/core/crdt/idempotency/idempotency.js";
import type { Lattice } from "../../../../src/core/crdt/lattice.js";
import { type FieldMap, map, packedMap } from "../../../../src/core/crdt/map.js";
import { MAP_DEPTH_MAX, maps } from "../../../../src/core/crdt/map-fields.js";
import {
  BODY_BYTES,
  type EditMap,
  type EditSet,
  ID_BYTES,
  type Op,
  type StampedChange,
} from "../../../../src/core/crdt/operation.js";
import { IndexBuilder } from "../../../../src/core/crdt/packed/packed-index.js";
import { PackedState } from "../../../../src/core/crdt/packed/packed-state.js";
import { PACKED_BYTES_MIN, StateInBytes } from "../../../../src/core/crdt/packed/partial-decoding.js";
import { redis } from "../../../../src/core/crdt/redis/redis.js";
import type { AnyEdit } from "../../../../src/core/crdt/redis/redis-dependent-edits.js";
import type { Collection } from "../../../../src/core/crdt/redis/redis-value.js";
import { latticeNamed } from "../../../../src/core/crdt/registry.js";
import { set } from "../../../../src/core/crdt/set.js";
import { equalBytes, MalformedBytes } from "../../../../src/util/bytes.js";
import { SEED } from "../../../seed.js";
import { at, changeOf } from "../arbitraries.js";
import { alwaysPacked, checkChangeInBytes, checkMergeInBytes } from "./partial-decoding.js";

const NAMES = Array.from({ length: 300 }, (_, index) => `name ${String(index).padStart(3, "0")}`);
const NOTHING: EditMap = { kind: "edit-map", set: [], counters: [], sets: [], maps: [], remove: [] };
const DELETE: Op = { kind: "delete" };

const elements = (add: readonly string[], remove: readonly string[] = []): EditSet => ({
  kind: "edit-set",
  add,
  remove,
});
const fields = (edit: Partial<EditMap>): EditMap => ({ ...NOTHING, ...edit });
const registers = (names: readonly string[], json = "1") => fields({ set: names.map((name) => [name, json]) });
const count = (...names: string[]) => fields({ counters: names.map((name) => [name, { kind: "add", by: 1 }]) });
const edits = (...all: AnyEdit[]): Op => ({ kind: "edit-redis", nowMs: 0, edits: all });
const expire = (atMs: number | undefined): AnyEdit => ({ kind: "expire", atMs, when: "always" });

interface Subject {
  readonly name: string;
  readonly lattice: Lattice<unknown>;
  /** These make a large state. The first adds "oldest", which so has the earliest stamp. */
  readonly grow: readonly Op[];
  /** Each changes a few of many entries, or removes many. */
  readonly changes: readonly Op[];
}

function redisSubject(type: Collection): Subject {
  const textOf = (index: number) => (type === "set" ? "" : String((index % 7) / (type === "zset" ? 3 : 1)));
  const put = (...names: string[]): AnyEdit => ({
    kind: "put",
    type,
    entries: names.map((name, index) => [name, textOf(index)]),
  });
  const remove = (...names: string[]): AnyEdit => ({
    kind: "remove",
    type,
    entries: names.map((name) => [name, undefined]),
  });
  const add = (name: string): AnyEdit => (type === "set" ? put(name) : { kind: "add", type, name, by: "3" });
  const ranges: AnyEdit[] = [
    { kind: "remove-range", by: "RANK", min: "0", max: "2" },
    { kind: "remove-range", by: "BYSCORE", min: "(1", max: "1.5" },
    { kind: "put-scores", entries: [["name 010", "Infinity"]] },
    { kind: "put-scores", entries: [["name 011", "3e-9"]] },
    { kind: "add", type: "zset", name: "name 012", by: "1e+21" },
  ];
  return {
    name: type,
    lattice: redis as Lattice<unknown>,
    grow: [edits(put("oldest")), edits(put(...NAMES), expire(5000)), edits(add("name 020"))],
    changes: [
      edits(put("a first one", "name 100", "zuletzt \xff")),
      edits(add("name 020"), add("name 021"), add("new"), add("name 021")),
      edits(remove("name 000", "name 077", "nobody has it"), add("name 077")),
      edits(remove("oldest")),
      edits(expire(9000)),
      edits(expire(undefined)),
      edits(add("name 030"), ...ranges, put("name 000"), ...ranges),
      edits({ kind: "add", type: "string", name: "", by: "1" }),
      edits(remove(...NAMES, "oldest"), put("again")),
      edits({ kind: "delete" }, add("name 020")),
      { kind: "put", contentType: "text/plain", value: Buffer.from("a string"), expiresAtMs: undefined },
      DELETE,
    ],
  };
}

const SUBJECTS: readonly Subject[] = [
  {
    name: "a set",
    lattice: set as Lattice<unknown>,
    grow: [elements(["oldest"]), elements(NAMES), elements(["of the second, ä € 😀"])],
    changes: [
      elements(["a first one"]),
      elements(["name 100a", "name 100"]),
      elements(["zuletzt ä"]),
      elements([], ["name 000", "name 077", "name 299"]),
      elements([], ["oldest"]),
      elements(["name 001"], ["name 002", "nobody has it"]),
      DELETE,
    ],
  },
  {
    name: "a map",
    lattice: map as Lattice<unknown>,
    grow: [
      registers(["oldest"]),
      registers(NAMES, '"ä"'),
      count("counted"),
      fields({ sets: [["many", elements(NAMES.slice(0, 150))]] }),
      fields({
        maps: [
          [
            "within",
            {
              ...registers(NAMES.slice(0, 150)),
              counters: count("inner").counters,
              sets: [["deep", elements(NAMES.slice(0, 150))]],
            },
          ],
        ],
      }),
    ],
    changes: [
      registers(["a first one", "name 100", "zuletzt ä"], '"other"'),
      count("counted"),
      count("new"),
      fields({ sets: [["many", elements(["one more"], ["name 003"])]] }),
      fields({ maps: [["within", { ...registers(["name 004"]), sets: [["deep", elements(["x"], ["name 000"])]] }]] }),
      fields({ remove: ["oldest"] }),
      fields({ remove: ["name 005", "many", "counted", "nobody has it"] }),
      fields({ maps: [["within", fields({ remove: ["deep", "inner"] })]], remove: ["many"] }),
      fields({ remove: ["within"], set: [["name 006", "2"]] }),
      registers(["many"]),
      DELETE,
    ],
  },
  {
    name: "a map of counters",
    lattice: map as Lattice<unknown>,
    grow: [
      count("oldest", ...NAMES.slice(0, 60)),
      count(...NAMES.slice(30, 90)),
      fields({ maps: [["within", count(...NAMES.slice(0, 60))]] }),
    ],
    changes: [
      count("name 001", "name 040", "new"),
      DELETE,
      fields({ remove: [...NAMES.slice(0, 50), "within"] }),
      fields({ maps: [["within", fields({ remove: NAMES.slice(0, 40) })]] }),
      fields({ maps: [["within", count("name 000", "name 020")]] }),
      registers(["name 001", "a register"]),
    ],
  },
  ...(["hash", "set", "zset"] as const).map(redisSubject),
];

/** A state that two owners have changed alternately. */
function grown({ lattice, grow }: Subject): unknown {
  return grow.reduce<unknown>(
    (state, op, index) => lattice.mutate(state, changeOf(op, at(200 * (index + 1), BigInt(2 + (index % 2))))),
    lattice.bottom,
  );
}

/** The bytes of the largest state that was decoded whole since the call. */
function watchDecoding(context: TestContext, lattice: Lattice<unknown>): () => number {
  const { mock } = context.mock.method(lattice, "decode");
  return () => Math.max(0, ...mock.calls.map((call) => call.arguments[0].length));
}

/** What any index of the same bytes must have, whichever entries it takes as its samples. */
function indexFactsOf(decode: () => unknown) {
  try {
    const state = decode();
    if (!(state instanceof PackedState)) return "small";
    const { offsets, irregular, size, categories, earliestAt } = state.index;
    const categoryAt = (index: number) => {
      const { traits, lifeActor, lifeUs } = state.skim(index);
      return `${traits} ${lifeActor} ${lifeUs}`;
    };
    for (const [category, index] of categories) assert.equal(categoryAt(index), category);
    const leastUs = earliestAt < 0 ? undefined : state.skim(earliestAt).leastUs;
    return { offsets: offsets.join(), irregular, size, categories: [...categories.keys()].sort(), leastUs };
  } catch (error) {
    if (error instanceof MalformedBytes) return "malformed";
    throw error;
  }
}

const idOf = (number: number) => ({ id: Buffer.alloc(ID_BYTES, number), body: Buffer.alloc(BODY_BYTES) });

for (const subject of SUBJECTS.filter(({ lattice }) => lattice.name !== "redis")) {
  const whole = withIds(subject.lattice);
  const packed = latticeNamed(whole.name) as Lattice<unknown>;
  const before = grown(subject);
  const ops = fc.array(fc.constantFrom(...subject.changes), { minLength: 2, maxLength: 6 });

  test(`${subject.name}: changes that are made together give the bytes of one after the other`, async () => {
    const size = packed.entriesSize?.(before) ?? 0;
    const property = fc.property(ops, fc.boolean(), fc.nat(150), (all, hasIds, spareBytes) => {
      const limits = { ...DEFAULT_LIMITS, stateBytesMax: size + spareBytes };
      const [first, ...others] = all.map((op, index) => ({
        ...changeOf(op, at(5000 + index, 2n)),
        id: hasIds ? idOf(index % 4) : undefined,
      }));
      const changes = [first as StampedChange, ...others] as const;
      const together = StateInBytes.of(packed, whole.encode(before)).changeAll(changes, limits);
      let state = before;
      for (const change of changes) {
        const refusal = whole.refusal(state, change, limits);
        if (refusal !== undefined) return assert.equal("kind" in together && together.kind, refusal.kind);
        state = whole.mutate(state, change);
      }
      assert.ok("after" in together && equalBytes(together.after.bytes, whole.encode(state)));
      assert.deepEqual(together.seen, whole.seenBy(state, changes.at(-1) as StampedChange));
    });
    await fc.assert(property, { seed: SEED, numRuns: 100 });
  });

  test(`${subject.name}: changes with ids that two replicas have made merge without decoding the whole state`, async (context) => {
    const madeAt = (actor: bigint, all: readonly Op[], skipped: number) =>
      all.reduce((state, op, index) => {
        const change = {
          ...changeOf(op, at(5000 + 10 * index + ((index + Number(actor)) % 2), actor)),
          id: idOf(index),
        };
        return index === skipped ? state : whole.mutate(state, change);
      }, before);
    const largestDecoded = watchDecoding(context, subject.lattice);
    const property = fc.property(ops, fc.nat(6), (all, skipped) => {
      const [ours, theirs] = [madeAt(2n, all, -1), madeAt(3n, all, skipped)];
      const merged = packed.merge(packed.decode(whole.encode(ours)), packed.decode(whole.encode(theirs)));
      assert.ok(equalBytes(packed.encode(merged), whole.encode(whole.merge(ours, theirs))));
    });
    await fc.assert(property, { seed: SEED, numRuns: 40 });
    assert.ok(largestDecoded() < whole.encode(before).length / 2, `${largestDecoded()} bytes`);
  });
}

for (const subject of SUBJECTS) {
  const { name, lattice, changes } = subject;
  const before = grown(subject);
  const bytes = lattice.encode(before);

  test(`${name}: a change, also by a new owner, and its merge do not decode the whole state`, (context) => {
    const stored = latticeNamed(lattice.name) as Lattice<unknown>;
    const largestDecoded = watchDecoding(context, lattice);
    for (const [index, op] of changes.entries()) {
      const change = changeOf(op, at(5000, BigInt(1 + (index % 2))));
      const state = stored.decode(bytes);
      assert.deepEqual(stored.refusal(state, change, DEFAULT_LIMITS), lattice.refusal(before, change, DEFAULT_LIMITS));
      const after = stored.encode(stored.mutate(state, change));
      assert.ok(equalBytes(after, lattice.encode(lattice.mutate(before, change))), `change ${index}`);
      const newer = stored.decode(after);
      assert.ok(equalBytes(stored.encode(stored.merge(state, newer)), after), `merge ${index}`);
      assert.equal(stored.merge(newer, state), newer, `stale ${index}`);
      stored.viewInParts?.(newer, 1);
      stored.isDead(newer, 1);
    }
    assert.ok(largestDecoded() < bytes.length / 4, `${largestDecoded()} of ${bytes.length} bytes`);
  });

  test(`${name}: three owners that change and merge at random get the bytes of whole decoding`, async () => {
    const change = fc.record({
      op: fc.constantFrom(...changes, ...changes.slice(0, 6), ...subject.grow),
      /** The owner from which the client has read its context. */
      readAt: fc.option(fc.nat(2)),
      nowMs: fc.constantFrom(0, 0, 0, 0, 0, 6000),
      stateBytesMax: fc.constantFrom(2000, 1e6, 1e6, 1e6),
    });
    const steps = fc.array(fc.tuple(fc.nat(2), fc.oneof(change, fc.nat(2))), { maxLength: 12, size: "max" });
    const property = fc.property(fc.boolean(), steps, (isThirdEmpty, all) => {
      const states = [before, before, isThirdEmpty ? lattice.bottom : before];
      for (const [index, [owner, step]] of all.entries()) {
        const own = states[owner];
        if (typeof step === "number") {
          checkMergeInBytes(lattice, own, states[step]);
          states[owner] = lattice.merge(own, states[step]);
          continue;
        }
        const { op, readAt, nowMs, stateBytesMax } = step;
        const context = readAt === null ? EMPTY_CONTEXT : lattice.view(states[readAt], 0).context;
        const stamp = at(5000 + 1000 * index, BigInt(owner === 2 ? 1 : 2 + owner));
        const made = { op: "nowMs" in op ? { ...op, nowMs } : op, stamp, context };
        checkChangeInBytes(lattice, own, made, { ...DEFAULT_LIMITS, stateBytesMax });
        states[owner] = lattice.mutate(own, made);
      }
    });
    await fc.assert(property, { seed: SEED, numRuns: 25 });
  });

  test(`${name}: an index that reuses an earlier one is the same as a new one, and refuses the same bytes`, async () => {
    const packed = alwaysPacked(lattice);
    const step = fc.record({
      op: fc.constantFrom(...changes, ...changes.slice(0, 6)),
      actor: fc.constantFrom(1n, 2n, 2n, 3n, 3n),
      damage: fc.tuple(fc.nat(), fc.nat(255)),
    });
    const property = fc.property(fc.array(step, { maxLength: 6, size: "max" }), (steps) => {
      let whole = before;
      let earlier = packed.decode(bytes);
      for (const [index, { op, actor, damage }] of steps.entries()) {
        whole = lattice.mutate(whole, changeOf(op, at(5000 + 1000 * index, actor)));
        const after = lattice.encode(whole);
        const broken = Buffer.from(after).fill(damage[1], damage[0] % after.length, (damage[0] % after.length) + 1);
        for (const each of [broken, after]) {
          const reused = indexFactsOf(() => packed.decodeLike?.(each, earlier));
          assert.deepEqual(
            reused,
            indexFactsOf(() => packed.decode(each)),
          );
        }
        earlier = packed.decodeLike?.(after, earlier);
      }
    });
    await fc.assert(property, { seed: SEED, numRuns: 60 });
  });

  test(`${name}: the index after a small change skims few entries`, (context) => {
    const stored = latticeNamed(lattice.name) as Lattice<unknown>;
    const earlier = stored.decode(bytes);
    const after = lattice.encode(lattice.mutate(before, changeOf(changes[0] as Op, at(5000, 2n))));
    const { mock } = context.mock.method(IndexBuilder.prototype, "addPlain");
    const size = stored.entriesSize?.(stored.decodeLike?.(after, earlier));
    assert.ok(mock.callCount() > 0 && mock.callCount() < 10, `${mock.callCount()} entries were skimmed`);
    assert.equal(size, stored.entriesSize?.(stored.decode(after)));
  });

  test(`${name}: damaged bytes are refused exactly if whole decoding refuses them`, async () => {
    const packed = alwaysPacked(lattice);
    const few = subject.changes.slice(0, 6).concat(subject.grow.slice(2, 3));
    const small = lattice.encode(
      few.reduce(
        (state, op, index) => lattice.mutate(state, changeOf(op, at(99 * index + 1, BigInt(1 + (index % 2))))),
        lattice.bottom,
      ),
    );
    const accepts = (decoding: Lattice<unknown>, broken: Uint8Array) => {
      try {
        decoding.decode(broken);
        return true;
      } catch (error) {
        assert.ok(error instanceof MalformedBytes, `${error}`);
        return false;
      }
    };
    const byte = fc.oneof(fc.nat(255), fc.nat(4), fc.constantFrom(0x2d, 0x2e, 0x30, 0x80, 0xa0, 0xe0, 0xed, 0xf4));
    const damages = fc.array(fc.tuple(fc.nat(small.length - 1), byte), { minLength: 1, maxLength: 2 });
    const end = fc.oneof({ weight: 9, arbitrary: fc.constant(small.length) }, fc.nat(small.length));
    const property = fc.property(damages, end, (all, length) => {
      const broken = Buffer.from(small.subarray(0, length));
      for (const [position, value] of all) broken[position] = value;
      assert.equal(accepts(packed, broken), accepts(lattice, broken));
    });
    await fc.assert(property, { seed: SEED, numRuns: 2000 });
  });
}

test("a map forgets ids, and merges with one that has not, without decoding the whole state", (context) => {
  const whole = withIds(map);
  const packed = withIds(packedMap(PACKED_BYTES_MIN));
  const within = (edit: EditMap) => fields({ maps: [["within", edit]] });
  const ops = [
    count("a"),
    registers(NAMES),
    within(registers(NAMES)),
    count("a"),
    within(count("b")),
    count("a"),
    within(count("b")),
  ];
  const largestDecoded = watchDecoding(context, map as Lattice<unknown>);
  for (const edited of [ops, ops.slice(1, 3)]) {
    const before = edited.reduce((state, op, index) => {
      const id = { id: Buffer.alloc(ID_BYTES, index), body: Buffer.alloc(BODY_BYTES) };
      return whole.mutate(state, { ...changeOf(op, at(100 * (index + 1), BigInt(1 + (index % 2)))), id });
    }, whole.bottom);
    const state = packed.decode(whole.encode(before));
    for (const upToUs of [50, 100, 400, 600, 700]) {
      assert.ok(equalBytes(packed.forgettable(state, upToUs), whole.forgettable(before, upToUs)), `up to ${upToUs}`);
      const expected = whole.encode(whole.forget(before, upToUs));
      assert.ok(equalBytes(packed.encode(packed.forget(state, upToUs)), expected), `forgotten up to ${upToUs}`);
      assert.ok(equalBytes(packed.encode(packed.merge(state, packed.decode(expected))), expected), `merge ${upToUs}`);
    }
  }
  assert.ok(largestDecoded() <= PACKED_BYTES_MIN, `${largestDecoded()} bytes`);
});

test("counters that are reset already are not decoded for a removal, nor for its merge", (context) => {
  const packed = packedMap(PACKED_BYTES_MIN);
  const first = map.mutate(map.bottom, changeOf(count(...NAMES), at(100, 1n)));
  const before = map.mutate(first, changeOf(count(...NAMES.slice(100)), at(200, 2n)));
  const { mock } = context.mock.method(maps, "read");
  for (const op of [DELETE, fields({ remove: NAMES })]) {
    const change = { op, stamp: at(300, 1n), context: before.context };
    const observed = map.removeObserved?.(before, change) as FieldMap;
    const expected = map.mutate(observed, change);
    const older = packed.decode(map.encode(before));
    const state = packed.decode(map.encode(observed));
    assert.equal(packed.merge(state, older), state);
    assert.ok(equalBytes(packed.encode(packed.merge(older, state)), map.encode(observed)));
    assert.equal(packed.refusal(state, change, DEFAULT_LIMITS), undefined);
    const after = packed.mutate(state, change);
    assert.ok(equalBytes(packed.encode(after), map.encode(expected)));
    assert.deepEqual(packed.seenBy(after, change), map.seenBy(expected, change));
    assert.equal(packed.merge(older, after), after);
  }
  const decoded = mock.calls.reduce((sum, { result }) => sum + (result?.length ?? 0), 0);
  assert.ok(decoded < 10, `${decoded} fields were decoded`);
});

test("a delete, and its merge, do not decode counters that have one pending increment", (context) => {
  const packed = packedMap(PACKED_BYTES_MIN);
  const id = { id: Buffer.alloc(ID_BYTES), body: Buffer.alloc(BODY_BYTES) };
  const before = map.mutate(map.bottom, { ...changeOf(count(...NAMES), at(100, 1n)), id });
  const change = { op: DELETE, stamp: at(300, 1n), context: before.context };
  const { mock } = context.mock.method(maps, "read");
  const state = packed.decode(map.encode(before));
  assert.equal(packed.removeObserved?.(state, change), state);
  const merged = packed.merge(state, packed.mutate(state, change));
  assert.ok(equalBytes(packed.encode(merged), map.encode(map.mutate(before, change))));
  assert.ok(mock.callCount() < 10, `${mock.callCount()} fields were decoded`);
});

test("entries that are out of order, repeated, or not as many as announced are refused", () => {
  const head = `040100000000000000010000000000000001${"01"}${"0005"}${"00"}`;
  const element = (name: string, dot: string) => `02${name}01${dot}`;
  const decode = (entries: string) => alwaysPacked(set).decode(Buffer.from(head + entries, "hex"));
  const more = [element("61", "0002"), element("63", "0003")] as const;
  const first = element("62", "0000");
  const last = element("64", "0001");
  assert.equal(alwaysPacked(set).entriesSize?.(decode(`03${first}${more[1]}${last}`)), 33);
  for (const entries of [
    `03${first}${more[0]}${last}`,
    `03${more[1]}${first}${last}`,
    `03${first}${last}${more[1]}`,
    `03${first}${element("62", "0003")}${last}`,
    `03${first}${last}${last}`,
    `03${first}${last}`,
    `01${first}${last}`,
  ]) {
    assert.throws(() => decode(entries), MalformedBytes, entries);
  }
});

test("endless maps within maps are refused before they exhaust the stack", () => {
  const packed = alwaysPacked(map);
  const head = `0501${"0000000000000001".repeat(2)}01000000`;
  const ours = packed.decode(Buffer.from(`${head}010472610100000131`, "hex"));
  const deepest = Array.from({ length: MAP_DEPTH_MAX - 1 }).reduce<EditMap>(
    (inner) => fields({ maps: [["", inner]] }),
    fields({ sets: [["s", elements(["x"])]] }),
  );
  const changed = packed.decode(packed.encode(packed.mutate(ours, changeOf(deepest, at(2)))));
  assert.equal(packed.merge(changed, ours), changed);
  assert.throws(() => packed.decode(Buffer.from(head + "01026d".repeat(300_000), "hex")), MalformedBytes);
});
