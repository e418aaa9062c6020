/** Changes with an id: each counts once, whichever owners applied it, and however their states are merged. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { DEFAULT_LIMITS } from "../../../../src/core/config/limits.js";
import { contextUpTo, EMPTY_CONTEXT } from "../../../../src/core/crdt/causal-context.js";
import { counter } from "../../../../src/core/crdt/counter.js";
import { type LatticeWithIds, withIds } from "../../../../src/core/crdt/idempotency/idempotency.js";
import { map } from "../../../../src/core/crdt/map.js";
import type { ChangeId, EditMap, Op, StampedChange } from "../../../../src/core/crdt/operation.js";
import { register } from "../../../../src/core/crdt/register.js";
import { set } from "../../../../src/core/crdt/set.js";
import { siblings } from "../../../../src/core/crdt/siblings.js";
import type { Stamp } from "../../../../src/core/crdt/stamp.js";
import { compareBytes, MalformedBytes, textOf, utf8 } from "../../../../src/util/bytes.js";
import { below, between, happens, type Random, SeededRandom } from "../../../../src/util/seeded-random.js";
import { at, RUNS } from "../arbitraries.js";
import { type Oracle, testHistories } from "../histories.js";
import { changeName, idOf, joinSets, nameOf, pairsIn, type SetFacts, textOfOp } from "../named-facts.js";

const DELETE: Op = { kind: "delete" };
const add = (by: number): Op => ({ kind: "add", by });
const put = (text: string): Op => ({ kind: "put", contentType: "", value: utf8(text), expiresAtMs: undefined });

/** Half of the changes have an id, of which there are few. So two replicas often apply the same change. */
function someId(random: Random, op: Op): ChangeId | undefined {
  return happens(random, 0.5) ? idOf(`id ${below(random, 4)}`, op) : undefined;
}

/**
 * The copies of each change, one for each replica that applied it, by their stamps; and the copies that a later change
 * removed.
 */
interface Facts {
  readonly copies: ReadonlyMap<string, { readonly change: string; readonly op: Op }>;
  readonly taken: ReadonlySet<string>;
}

/** The changes of which no copy was removed. */
function changesLeft({ copies, taken }: Facts): [string, Op][] {
  const gone = new Set([...copies].flatMap(([copy, { change }]) => (taken.has(copy) ? change : [])));
  const left = new Map([...copies.values()].map(({ change, op }) => [change, op]));
  return [...left].filter(([change, op]) => !gone.has(change) && op.kind !== "delete");
}

const leftOf = (facts: Facts) => changesLeft(facts).map(([, op]) => op);

/** The first known copy of each change of which any copy was seen. */
function firstCopiesSeen(copies: ReadonlyMap<string, { readonly change: string }>, hasSeen: (copy: string) => boolean) {
  const seen = new Set([...copies].flatMap(([copy, { change }]) => (hasSeen(copy) ? change : [])));
  const firsts = new Map([...copies].sort(([a], [b]) => (a < b ? 1 : -1)).map(([copy, { change }]) => [change, copy]));
  return [...firsts].flatMap(([change, copy]) => (seen.has(change) ? copy : []));
}

function join(a: Facts, b: Facts): Facts {
  return { copies: new Map([...a.copies, ...b.copies]), taken: new Set([...a.taken, ...b.taken]) };
}

function oracle<State>(check: (state: State, left: readonly Op[]) => void): Oracle<State, Facts> {
  return {
    nothing: { copies: new Map(), taken: new Set() },
    join,
    change(facts, change, seen) {
      const name = changeName(change);
      if (facts.copies.values().some((copy) => copy.change === name)) return facts;
      const { op, stamp } = change;
      const takes = op.kind === "add" ? undefined : op.kind === "delete" ? (seen ?? facts) : seen;
      const taken = new Set([...facts.taken, ...(takes?.copies.keys() ?? []), ...(takes?.taken ?? [])]);
      return { copies: new Map([...facts.copies, [nameOf(stamp), { change: name, op }]]), taken };
    },
    seenBy(after, change, seen) {
      const name = changeName(change);
      const [first] = [...after.copies].filter(([, copy]) => copy.change === name).sort(([a], [b]) => (a < b ? -1 : 1));
      const copies = new Map([...(seen?.copies ?? []), ...(first === undefined ? [] : [first])]);
      const hasSeen = (copy: string) => copies.has(copy) || seen?.taken.has(copy) === true;
      // The replica knows the first copy of a change that the client has seen as another copy.
      const own: Facts = {
        copies,
        taken: new Set([...(seen?.taken ?? []), ...firstCopiesSeen(after.copies, hasSeen)]),
      };
      const shown = new Set([...after.copies].flatMap(([copy, { change }]) => (hasSeen(copy) ? change : [])));
      // A retry of a known change does not add the client's context to the state, but the client keeps it.
      return changesLeft(after).every(([left]) => shown.has(left)) ? join(after, own) : own;
    },
    check: (state, facts) => check(state, leftOf(facts)),
  };
}

const counters = withIds(counter);
type Counters = typeof counters.bottom;

const shown = (state: Counters) => {
  const [content] = counters.view(state, 0).contents;
  return content === undefined ? undefined : (JSON.parse(textOf(content.value) ?? "") as { value: number }).value;
};

const sumOf = (ops: readonly Op[]) =>
  ops.length === 0 ? undefined : ops.reduce((sum, op) => sum + (op.kind === "add" ? op.by : 0), 0);

const countersOracle = oracle<Counters>((state, left) => assert.equal(shown(state), sumOf(left)));

testHistories(counters, {
  op: (random) => (happens(random, 0.15) ? DELETE : add(between(random, -3, 5))),
  id: someId,
  oracle: {
    ...countersOracle,
    change(facts, change, seen) {
      if (seen === undefined) return countersOracle.change(facts, change, undefined);
      // The delete of a counter removes what its client has seen and its owner knows.
      const copies = new Map([...facts.copies].filter(([copy]) => seen.copies.has(copy)));
      return countersOracle.change(facts, change, { copies, taken: new Set() });
    },
    seenBy(after, change, seen) {
      return change.op.kind === "add" ? after : countersOracle.seenBy(after, change, seen);
    },
  },
});

const carts = withIds(siblings);
const textsOf = (state: typeof carts.bottom) =>
  carts
    .view(state, 0)
    .contents.map(({ value }) => textOf(value))
    .sort();

testHistories(carts, {
  op: (random) => (happens(random, 0.15) ? DELETE : put(`v${below(random, 4)}`)),
  id: someId,
  oracle: oracle<typeof carts.bottom>((state, left) =>
    assert.deepEqual(textsOf(state), left.map((op) => (op.kind === "put" ? textOf(op.value) : "")).sort()),
  ),
  failedOnce: [
    // Replies to retries did not keep what their clients had read.
    [329329259, 26],
    [15282, 12],
    [102500, 11],
    // A client learnt that a value that it had seen has an earlier stamp too, but not in the model.
    [5007423, 39],
  ],
});

const sets = withIds(set);
const ELEMENTS = ["a", "b", "c"];

const presentIn = (facts: SetFacts) => [...new Set(pairsIn(facts).map((pair) => pair.split("/")[1]))].sort();
const seenOf = ({ seen }: SetFacts, elements: readonly string[]) =>
  [...seen].filter((each) => elements.includes(each.split("/")[1] as string));

testHistories<typeof sets.bottom, SetFacts>(sets, {
  op: someEdit,
  id: someId,
  oracle: {
    nothing: { copies: new Map(), seen: new Set(), taken: new Set() },
    join: joinSets,
    change(facts, change, client) {
      const name = changeName(change);
      if (facts.copies.values().some((copy) => copy.change === name)) return facts;
      const { op, stamp } = change;
      const { add, remove } = op.kind === "edit-set" ? op : { add: [], remove: ELEMENTS };
      const seenByClient = op.kind === "delete" ? (client?.seen ?? []) : [];
      // An add with an id may be applied again, late: it replaces nothing that its client has not seen.
      const isReplaced = (each: string) => change.id === undefined || client?.seen.has(each) === true;
      return {
        copies: new Map([...facts.copies, [nameOf(stamp), { change: name, add }]]),
        seen: new Set([...facts.seen, ...seenByClient, ...add.map((element) => `${nameOf(stamp)}/${element}`)]),
        taken: new Set([...facts.taken, ...seenOf(facts, add).filter(isReplaced), ...seenOf(client ?? facts, remove)]),
      };
    },
    seenBy(after, change, client) {
      const seenCopies = new Set([...(client?.seen ?? [])].map((each) => each.split("/")[0] as string));
      const firsts = firstCopiesSeen(after.copies, (copy) => seenCopies.has(copy));
      const firstsSeen = firsts.flatMap((copy) => (after.copies.get(copy)?.add ?? []).map((each) => `${copy}/${each}`));
      const own: SetFacts = {
        copies: new Map(client?.copies),
        seen: new Set([...(client?.seen ?? []), ...firstsSeen]),
        taken: new Set(client?.taken),
      };
      // The reply to an edit has the whole set.
      if (change.op.kind === "edit-set") return joinSets(after, own);
      const left = new Set(pairsIn(after));
      const unseen = [...after.copies].some(([copy, { change, add }]) =>
        add.some((element) => left.has(`${change}/${element}`) && !own.seen.has(`${copy}/${element}`)),
      );
      return unseen ? own : joinSets(after, own);
    },
    check(state, facts) {
      const [content] = sets.view(state, 0).contents;
      const shown = content === undefined ? [] : (JSON.parse(textOf(content.value) ?? "") as { value: string[] }).value;
      assert.deepEqual(shown, presentIn(facts));
    },
  },
});

/** Adds or removes some elements. */
function someEdit(random: Random): Op {
  if (happens(random, 0.1)) return DELETE;
  const chosen = ELEMENTS.filter(() => happens(random, 0.5));
  return happens(random, 0.6)
    ? { kind: "edit-set", add: chosen, remove: [] }
    : { kind: "edit-set", add: [], remove: chosen };
}

const maps = withIds(map);
const NO_FIELDS: EditMap = { kind: "edit-map", set: [], counters: [], sets: [], maps: [], remove: [] };

/** Changes fields of every kind, also in a map within the map, and sometimes removes one. */
function someFields(random: Random): Op {
  if (happens(random, 0.1)) return DELETE;
  if (happens(random, 0.2)) return { ...NO_FIELDS, remove: [happens(random, 0.5) ? "f" : "m"] };
  const inner: EditMap = {
    ...NO_FIELDS,
    counters: [["c", { kind: "add", by: between(random, -3, 5) }]],
    set: [["r", String(below(random, 3))]],
  };
  const sets: EditMap["sets"] = [["s", { kind: "edit-set", add: [ELEMENTS[below(random, 3)] as string], remove: [] }]];
  const counters: EditMap["counters"] = [["f", { kind: "add", by: between(random, -3, 5) }]];
  return { ...NO_FIELDS, counters, sets, maps: [["m", inner]] };
}

const fieldsOf = (state: typeof maps.bottom) => {
  const [content] = maps.view(state, 0).contents;
  return content === undefined ? undefined : (JSON.parse(textOf(content.value) ?? "") as { value: unknown }).value;
};

test("counters in maps count a change with an id once, at any depth, and keep it when the id is forgotten", () => {
  const deep: EditMap = { ...NO_FIELDS, counters: [["n", { kind: "add", by: 3 }]] };
  const edit: EditMap = { ...NO_FIELDS, counters: [["n", { kind: "add", by: 1 }]], maps: [["m", deep]] };
  const here = maps.mutate(maps.bottom, changeOf(edit, at(1, 1n), "a"));
  const there = maps.mutate(maps.bottom, changeOf(edit, at(2, 2n), "a"));
  const both = maps.merge(there, here);
  assert.deepEqual(fieldsOf(both), { m: { n: 3 }, n: 1 });
  const more = maps.mutate(both, changeOf(edit, at(3, 2n), "b"));
  const plain = maps.mutate(more, changeOf(edit, at(4, 1n)));
  assert.deepEqual(fieldsOf(plain), { m: { n: 9 }, n: 3 });
  const forgotten = maps.forget(plain, 3);
  assert.deepEqual(fieldsOf(forgotten), { m: { n: 9 }, n: 3 });
  assert.deepEqual(fieldsOf(maps.merge(forgotten, more)), { m: { n: 9 }, n: 3 });
  assert.ok(maps.encode(forgotten).length < maps.encode(plain).length);
  assert.notDeepEqual(maps.forgettable(plain, 3), maps.forgettable(more, 2));
  const removed = maps.mutate(there, changeOf({ ...NO_FIELDS, remove: ["n"] }, at(5, 2n)));
  assert.deepEqual(fieldsOf(maps.merge(here, removed)), { m: { n: 3 } });
});

/** States of three owners in one history, so that no two changes have the same stamp. */
function statesOf<State>(lattice: LatticeWithIds<State>, seed: number, op: (random: Random) => Op): State[] {
  const random = new SeededRandom(seed);
  const owners: State[] = [lattice.bottom, lattice.bottom, lattice.bottom];
  const states: State[] = [lattice.bottom];
  for (let timeUs = 1; timeUs <= 20; timeUs++) {
    const owner = below(random, owners.length);
    const state = owners[owner] as State;
    const change = op(random);
    const { context } = lattice.view(states[below(random, states.length)] as State, 0);
    owners[owner] = happens(random, 0.3)
      ? lattice.merge(state, states[below(random, states.length)] as State)
      : lattice.mutate(state, { op: change, stamp: at(timeUs, BigInt(owner)), context, id: someId(random, change) });
    states.push(owners[owner] as State);
  }
  return states;
}

function lawsHold<State>(lattice: LatticeWithIds<State>, op: (random: Random) => Op): void {
  const { merge, bottom, encode, decode } = lattice;
  const bytes = (state: State) => (state === bottom ? new Uint8Array(0) : encode(state));
  const same = (a: State, b: State) => compareBytes(bytes(a), bytes(b)) === 0;
  const seeds = fc.integer({ min: 0, max: 2 ** 31 });
  test(`${lattice.name} with ids: the states of one history obey the laws of a join and have canonical bytes`, async () => {
    await fc.assert(
      fc.property(seeds, fc.nat(), fc.nat(), fc.nat(), (seed, i, j, k) => {
        const states = statesOf(lattice, seed, op);
        const [a, b, c] = [i, j, k].map((index) => states[index % states.length] as State) as [State, State, State];
        const join = merge(a, b);
        assert.ok(same(merge(join, c), merge(a, merge(b, c))), "associative");
        assert.ok(same(join, merge(b, a)), "commutative");
        assert.equal(merge(join, b), join);
        assert.equal(merge(join, a), join);
        if (same(join, a)) assert.equal(join, a);
        assert.ok(join === bottom || same(decode(encode(join)), join), "canonical");
      }),
      { numRuns: RUNS },
    );
  });
}

const registers = withIds(register);
lawsHold(counters, (random) => (happens(random, 0.15) ? DELETE : add(between(random, -3, 5))));
lawsHold(carts, (random) => (happens(random, 0.15) ? DELETE : put(`v${below(random, 4)}`)));
lawsHold(sets, someEdit);
lawsHold(maps, someFields);
lawsHold(registers, (random) => (happens(random, 0.15) ? DELETE : put(`v${below(random, 4)}`)));

const changeOf = (op: Op, stamp: Stamp, name?: string): StampedChange => ({
  op,
  stamp,
  context: EMPTY_CONTEXT,
  id: name === undefined ? undefined : idOf(name, op),
});
const refusalOf = (state: Counters, change: StampedChange, keptIdsMax = DEFAULT_LIMITS.keptIdsMax) =>
  counters.refusal(state, change, { ...DEFAULT_LIMITS, keptIdsMax })?.kind;

interface Sequence {
  readonly lattice: LatticeWithIds<unknown>;
  readonly ops: readonly Op[];
  readonly shown: string;
}

const withActor = (change: StampedChange, actor: bigint): StampedChange => ({
  ...change,
  stamp: { ...change.stamp, actor },
});

function jsonOf(lattice: LatticeWithIds<unknown>, state: unknown): string | undefined {
  const [content] = lattice.view(state, 0).contents;
  return content === undefined ? undefined : textOf(content.value);
}

test("a state without ids is that of the inner lattice, and has the same bytes", () => {
  const plain = counter.mutate(counter.bottom, changeOf(add(3), at(1)));
  const state = counters.mutate(counters.bottom, changeOf(add(3), at(1)));
  assert.deepEqual(state, plain);
  assert.deepEqual(counters.encode(state), counter.encode(plain));
});

test("a retry of an increment changes nothing, and gets the reply of the first attempt", () => {
  const once = counters.mutate(counters.bottom, changeOf(add(3), at(1), "a"));
  const again = changeOf(add(3), at(9, 2n), "a");
  assert.equal(counters.mutate(once, again), once);
  assert.equal(refusalOf(once, again), undefined);
  const cart = carts.mutate(carts.bottom, changeOf(put("x"), at(1), "a"));
  assert.deepEqual(carts.seenBy(cart, changeOf(put("x"), at(9), "a")), contextUpTo(at(1)));
});

test("the reply to a retry keeps the client's context, so its next write replaces what it had read", () => {
  // Two owners: `here` knows the change already, and `there` has a later value that only the client has read.
  const here = carts.mutate(carts.bottom, changeOf(put("first"), at(2), "a"));
  const there = carts.mutate(here, changeOf(put("other"), at(5, 1n)));
  const read = { context: carts.view(there, 0).context };
  const again = { ...changeOf(put("first"), at(7), "a"), ...read };
  assert.equal(carts.mutate(here, again), here);
  const context = carts.seenBy(here, again);
  assert.deepEqual(context, read.context);
  const next = carts.mutate(here, { ...changeOf(put("next"), at(10)), context });
  assert.deepEqual(textsOf(carts.merge(next, there)), ["next"]);
  assert.deepEqual(textsOf(carts.merge(there, next)), ["next"]);

  const edit: Op = { kind: "edit-set", add: ["x"], remove: [] };
  const emptied = sets.mutate(sets.bottom, changeOf(DELETE, at(2), "a"));
  const added = sets.mutate(emptied, changeOf(edit, at(5, 1n)));
  const shownSet = sets.view(added, 0).context;
  const deletedAgain = { ...changeOf(DELETE, at(7), "a"), context: shownSet };
  assert.deepEqual(sets.seenBy(emptied, deletedAgain), shownSet);
});

test("an increment that two owners applied counts once, and a delete at one of them removes it", () => {
  const here = counters.mutate(counters.bottom, changeOf(add(3), at(1, 1n), "a"));
  const there = counters.mutate(counters.bottom, changeOf(add(3), at(2, 2n), "a"));
  assert.equal(shown(counters.merge(here, there)), 3);
  const deleted = counters.mutate(there, changeOf(DELETE, at(3, 2n)));
  assert.equal(shown(counters.merge(here, deleted)), undefined);
  assert.equal(shown(counters.merge(deleted, here)), undefined);
});

test("changes with ids that two owners applied in opposite orders do not remove each other", () => {
  const addX: Op = { kind: "edit-set", add: ["x"], remove: [] };
  const setF = (json: string): Op => ({ ...NO_FIELDS, set: [["f", json]] });
  const sequences = [
    { lattice: sets, ops: [addX, addX], shown: '["x"]' },
    { lattice: maps, ops: [setF("1"), setF("2")], shown: '{"f":2}' },
    { lattice: maps, ops: [0, 0].map(() => ({ ...NO_FIELDS, sets: [["s", addX]] }) as Op), shown: '{"s":["x"]}' },
  ] as const;
  for (const { lattice, ops, shown } of sequences as readonly Sequence[]) {
    const [a, b] = ops as [Op, Op];
    const made = (actor: bigint, first: StampedChange, second: StampedChange) =>
      [first, second].reduce<unknown>(
        (state, change) => lattice.mutate(state, withActor(change, actor)),
        lattice.bottom,
      );
    const here = made(1n, changeOf(a, at(1), "a"), changeOf(b, at(4), "b"));
    const there = made(2n, changeOf(b, at(2), "b"), changeOf(a, at(3), "a"));
    assert.equal(jsonOf(lattice, lattice.merge(here, there)), `{"value":${shown}}`);
    assert.equal(jsonOf(lattice, lattice.merge(there, here)), `{"value":${shown}}`);
  }
});

test("a change with an id replaces what its client has seen and what is as old as forgotten ids, so states do not grow", () => {
  let state = sets.bottom;
  let context = EMPTY_CONTEXT;
  const addX: Op = { kind: "edit-set", add: ["x"], remove: [] };
  const sizes = Array.from({ length: 50 }, (_, count) => {
    const change = { ...changeOf(addX, at(count + 1), `${count}`), context };
    state = sets.mutate(state, change);
    context = sets.seenBy(state, change);
    return sets.encode(sets.forget(state, count + 1)).length;
  });
  assert.equal(new Set(sizes.slice(1)).size, 1, `${sizes}`);
  const plain = sets.mutate(state, changeOf(addX, at(51)));
  const blind = sets.mutate(plain, changeOf(addX, at(52), "blind"));
  assert.ok(sets.encode(sets.forget(blind, 52)).length > (sizes.at(-1) as number));
  const next = sets.mutate(sets.forget(blind, 52), changeOf(addX, at(53), "next"));
  assert.equal(sets.encode(sets.forget(next, 53)).length, sizes.at(-1));
});

test("a write between two attempts of a change with an id stays, with and without a context", () => {
  const addX: Op = { kind: "edit-set", add: ["x"], remove: [] };
  const setF = (json: string): Op => ({ ...NO_FIELDS, set: [["f", json]] });
  const within = (edit: EditMap): Op => ({ ...NO_FIELDS, maps: [["m", edit]] });
  const sequences = [
    { lattice: sets, ops: [addX, addX], shown: '["x"]' },
    { lattice: maps, ops: [setF("1"), setF("2")], shown: '{"f":2}' },
    { lattice: maps, ops: [setF("1"), setF("2")].map((op) => within(op as EditMap)), shown: '{"m":{"f":2}}' },
    { lattice: maps, ops: [0, 0].map(() => ({ ...NO_FIELDS, sets: [["s", addX]] }) as Op), shown: '{"s":["x"]}' },
  ] as const;
  for (const { lattice, ops, shown } of sequences as readonly Sequence[]) {
    assert.ok(ops.every((op) => lattice.isRepeatable(op, EMPTY_CONTEXT)));
    const [first, between] = ops as [Op, Op];
    const begun = lattice.mutate(lattice.bottom, changeOf(first, at(1)));
    const { context } = lattice.view(begun, 0);
    for (const seen of [EMPTY_CONTEXT, context]) {
      const there = lattice.mutate(begun, { ...changeOf(first, at(2, 2n), "a"), context: seen });
      const acknowledged = lattice.mutate(begun, changeOf(between, at(3)));
      const here = lattice.mutate(acknowledged, { ...changeOf(first, at(4), "a"), context: seen });
      for (const state of [lattice.merge(here, there), lattice.merge(there, here)]) {
        // The client of this delete has seen the change with the id, but not the write in between.
        const removed = lattice.mutate(state, { ...changeOf(DELETE, at(5)), context: lattice.view(there, 0).context });
        for (const each of [state, removed]) assert.equal(jsonOf(lattice, each), `{"value":${shown}}`);
      }
    }
  }
});

test("a merge does not search the state for changes that only one owner has applied", () => {
  let renamings = 0;
  const rename: typeof set.rename = (state, renaming) => {
    renamings++;
    return set.rename?.(state, renaming) ?? state;
  };
  const watched = withIds({ ...set, rename });
  const edit: Op = { kind: "edit-set", add: ["x"], remove: [] };
  const made = (actor: bigint) =>
    Array.from({ length: 20 }, (_, index) => changeOf(edit, at(1 + index, actor), `${actor} ${index}`)).reduce(
      watched.mutate,
      watched.bottom,
    );
  const here = made(1n);
  const there = made(2n);
  assert.equal(watched.forgettableUs(watched.merge(here, there), 0, 38), 1);
  assert.equal(renamings, 0);
  watched.merge(here, watched.mutate(there, changeOf(edit, at(30, 2n), "1 3")));
  assert.equal(renamings, 2);
});

test("another operation with the same id is refused, and so are more ids than a key may have", () => {
  const once = counters.mutate(counters.bottom, changeOf(add(3), at(1), "a"));
  assert.equal(refusalOf(once, changeOf(add(4), at(2), "a")), "id-reused");
  assert.equal(refusalOf(once, changeOf(add(3), at(2), "b"), 0.5), "too-many-ids");
  assert.equal(refusalOf(once, changeOf(add(3), at(2), "a"), 0.5), undefined);
  assert.equal(refusalOf(once, changeOf(add(3), at(2)), 0.5), undefined);
});

test("a deleted key is not dead while it has ids", () => {
  const deleted = carts.mutate(carts.bottom, changeOf(DELETE, at(1), "a"));
  assert.ok(!carts.isDead(deleted, 0));
  assert.equal(carts.forgettableUs(deleted, 1, 10), 1);
  assert.ok(carts.isDead(carts.forget(deleted, 1), 0));
});

test("an id among the latest is kept although an older one has the same time", () => {
  const made = [1n, 2n].map((actor) => counters.mutate(counters.bottom, changeOf(add(1), at(5, actor), `${actor}`)));
  assert.equal(counters.forgettableUs(made.reduce(counters.merge), 0, 1), 0);
});

test("a write whose own stamp is as old as forgotten ids leaves a valid state", () => {
  const lattice = withIds(register);
  const forgotten = lattice.forget(lattice.mutate(lattice.bottom, changeOf(put("new"), at(9), "a")), 9);
  const after = lattice.mutate(forgotten, changeOf(put("old"), at(3), "b"));
  assert.deepEqual(lattice.encode(after), lattice.encode(forgotten));
});

test("ids are forgotten when they are old, or when there are too many", () => {
  let state: Counters = counters.bottom;
  for (let count = 1; count <= 5; count++) state = counters.mutate(state, changeOf(add(1), at(count), `${count}`));
  assert.equal(counters.forgettableUs(state, 0, 5), 0);
  assert.equal(counters.forgettableUs(state, 0, 3), 2);
  assert.equal(counters.forgettableUs(state, 4, 5), 4);
  assert.equal(counters.forgettableUs(state, 1000, 5), 5, "no later than the last of them");
  const forgotten = counters.forget(state, 4);
  assert.equal(shown(forgotten), 5);
  assert.equal(counters.forgettableUs(forgotten, 4, 5), 0);
  assert.equal(shown(counters.mutate(forgotten, changeOf(add(1), at(9), "1"))), 6, "after its time it counts again");
  assert.equal(counters.mutate(forgotten, changeOf(add(1), at(9), "5")), forgotten);
});

test("owners that have forgotten ids merge with owners that have not, whatever changed in the meantime", async () => {
  const random = fc.integer({ min: 0, max: 2 ** 31 });
  await fc.assert(
    fc.property(random, random, (seed, later) => {
      const states = statesOf(counters, seed, (random) =>
        happens(random, 0.15) ? DELETE : add(between(random, -3, 5)),
      );
      const agreed = states.reduce(counters.merge, counters.bottom);
      // After they agreed, each owner has made more changes on top of the agreed state.
      const goOn = (owner: bigint, first: Counters) => {
        const chance = new SeededRandom(later + Number(owner));
        let state = first;
        for (let step = 1; step <= below(chance, 4); step++) {
          const op = happens(chance, 0.3) ? DELETE : add(between(chance, -3, 5));
          const id = idOf(`late ${below(chance, 3)}`, op);
          state = counters.mutate(state, {
            op,
            stamp: at(100 + 10 * step + Number(owner), owner),
            context: EMPTY_CONTEXT,
            id,
          });
        }
        return state;
      };
      const forgotten = counters.forget(agreed, 20);
      const plainly = counters.merge(goOn(1n, agreed), goOn(2n, agreed));
      const mixed = [
        counters.merge(goOn(1n, forgotten), goOn(2n, agreed)),
        counters.merge(goOn(1n, agreed), goOn(2n, forgotten)),
        counters.merge(counters.merge(goOn(1n, agreed), goOn(2n, agreed)), forgotten),
        counters.forget(plainly, 20),
      ];
      for (const state of mixed) {
        assert.equal(shown(state), shown(plainly));
        assert.ok(
          state === counters.bottom ||
            compareBytes(counters.encode(state), counters.encode(mixed[0] as Counters)) === 0,
        );
      }
    }),
    { numRuns: RUNS },
  );
});

test("a removal while owners forget ids is effective at all of them", () => {
  const edit = (parts: Partial<EditMap>): EditMap => ({ ...NO_FIELDS, ...parts });
  for (const by of [1, -1]) {
    const plus = edit({ counters: [["a", { kind: "add", by }]] });
    const removals: readonly (readonly [EditMap, Op])[] = [
      [plus, edit({ remove: ["a"] })],
      [edit({ maps: [["m", plus]] }), edit({ remove: ["m"] })],
      [edit({ maps: [["m", plus]] }), edit({ maps: [["m", edit({ remove: ["a"] })]] })],
      [edit({ maps: [["m", plus]] }), DELETE],
    ];
    for (const [op, removal] of removals) {
      let agreed = maps.bottom;
      const contexts = [1, 2, 3].map((count) => {
        agreed = maps.mutate(agreed, changeOf(op, at(count, BigInt(count)), `${count}`));
        return maps.view(agreed, 0).context;
      });
      const [, ofTwo, context = EMPTY_CONTEXT] = contexts;
      const partly = maps.removeObserved?.(agreed, { op: removal, context: ofTwo ?? EMPTY_CONTEXT });
      assert.equal(partly, undefined, "it saw two of three, which may just be put together");
      const change = { ...changeOf(removal, at(9, 9n)), context };
      const removed = maps.mutate(agreed, change);
      const forgotten = maps.forget(agreed, 3);
      const ways = [
        maps.merge(forgotten, removed),
        maps.merge(removed, forgotten),
        maps.forget(removed, 3),
        maps.mutate(forgotten, change),
      ];
      for (const state of ways) {
        assert.deepEqual(maps.view(state, 0).contents, [], textOfOp(removal));
        assert.equal(compareBytes(maps.encode(state), maps.encode(ways[0] as typeof state)), 0);
      }
    }
  }
});

test("the encoding of a state with ids never changes", () => {
  const hex = (state: Counters) => Buffer.from(counters.encode(state)).toString("hex");
  const named = counters.mutate(counters.bottom, changeOf(add(3), at(5, 9n), "a"));
  const both = counters.merge(named, counters.mutate(counters.bottom, changeOf(add(3), at(7, 8n), "a")));
  assert.equal(
    hex(named),
    // The floor; one id with its table of stamps, its name and its one stamp.
    "070000000000000000" +
      "01" +
      "01" +
      "0000000000000009" +
      "0000000000000005" +
      "49db9b041c5281c51c5281c51c5281c5ad60f62beecc0be4" +
      "01" +
      "0000" +
      // A counter with one pending increment: another table, a vector, no dots, the increment.
      "08" +
      "01" +
      "0000000000000009" +
      "0000000000000005" +
      "01" +
      "0000" +
      "00" +
      "01" +
      "0000" +
      "0000000000000003",
  );
  assert.equal(
    hex(counters.forget(both, 6)),
    "0700000000000000060008020000000000000008000000000000000900000000000000050200020100000101000000000000000003",
  );
});

test("bytes that no state with ids can have are malformed", () => {
  const once = counters.mutate(counters.bottom, changeOf(add(3), at(1), "a"));
  const sound = counters.encode(once);
  for (let length = 0; length < sound.length; length++) {
    assert.throws(() => counters.decode(sound.subarray(0, length)), MalformedBytes, String(length));
  }
  const none = Uint8Array.from([
    7,
    0,
    0,
    0,
    0,
    0,
    0,
    0,
    0,
    0,
    ...counter.encode(counter.mutate(counter.bottom, changeOf(add(1), at(1)))),
  ]);
  assert.throws(() => counters.decode(none), MalformedBytes);
});
