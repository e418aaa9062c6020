/** The models of siblings, counters, sets, maps and rows: what a read must, may and must not return. */

import assert from "node:assert/strict";
import { test } from "node:test";
import type { Level } from "../../src/core/config/limits.js";
import { type Context, contextUpTo, EMPTY_CONTEXT } from "../../src/core/crdt/causal-context.js";
import { cellOf, typedCellOf } from "../../src/sim/cells.js";
import { type Models, modelsOf } from "../../src/sim/checkers/all-models.js";
import { Checks } from "../../src/sim/checkers/checks.js";
import type { Attempt, ClientOperation } from "../../src/sim/checkers/model.js";
import { Ownership } from "../../src/sim/checkers/ownership.js";
import { Checker } from "../../src/sim/checkers/registers.js";
import { RowChecker } from "../../src/sim/checkers/row-checker.js";
import type { FieldEdit, UpdatedType, UpdateRequest } from "../../src/sim/script/script.js";
import { utf8 } from "../../src/util/bytes.js";

/** Any context; the models do not look at what it covers. */
const SEEN = contextUpTo({ timeUs: 1, actor: 1n });

type IntendedChange = Partial<UpdateRequest> & Pick<UpdateRequest, "kind"> & { readonly operationId?: string };

interface Reading {
  readonly level?: Level;
  /** Whether replicas that were behind were repaired. */
  readonly readRepair?: boolean;
  readonly client?: number;
  readonly context?: Context;
}

/** Clients of one key, which get the responses that a test chooses. */
class Clients {
  readonly violations: string[] = [];
  nowMs = 0;
  /** The datacenter of the coordinator. */
  datacenter: string | undefined;
  private readonly noted = new Set<string>();
  private readonly models: Models;
  private count = 0;

  constructor(
    private readonly type: UpdatedType,
    private readonly owners = new Ownership(3),
  ) {
    this.models = modelsOf({
      ownership: owners,
      violations: this.violations,
      noted: this.noted,
      nowMs: () => this.nowMs,
      checks: new Checks(),
      clocksOffMs: () => 10,
      latestStampMs: (atMs) => atMs + 10,
      idKeptMs: 3000,
      writeAgeMsMax: 1000,
    });
  }

  change(change: IntendedChange, level: Level = "QUORUM"): Attempt {
    const { client = 0 } = change;
    const asked = this.operationOf(level, client, change.operationId);
    const request = { client, node: 0, retries: 0, key: 1, level, deadlineMs: 1, readRepair: true, isAware: false };
    return this.models[this.type].change(asked, { ...request, type: this.type, ...change });
  }

  acknowledged(change: IntendedChange, level?: Level): void {
    this.change(change, level).onAcknowledged(SEEN, undefined);
  }

  /** The violations in a read with this response. */
  read(
    texts: readonly string[],
    { level = "QUORUM", client = 0, context = SEEN, readRepair = true }: Reading = {},
  ): string[] {
    const onView = this.models[this.type].read(this.operationOf(level, client), readRepair);
    onView({ contents: texts.map((text) => ({ contentType: "", value: utf8(text) })), context });
    return this.violations.splice(0).map((violation) => violation.replace(/^.*?: /, ""));
  }

  private operationOf(level: Level, client: number, operationId = ""): ClientOperation {
    const parts = this.owners.partsOf(1, level, this.datacenter);
    const firstParts = this.owners.partsOf(1, level === "LOCAL_QUORUM" ? level : "QUORUM", this.datacenter);
    return { name: `${++this.count}`, operationId, key: 1, client, parts, firstParts };
  }
}

test("a sibling stays until a write that has read it is tried, and does not come back after such a write", () => {
  const clients = new Clients("siblings");
  clients.acknowledged({ kind: "put" });
  clients.acknowledged({ kind: "put", client: 1 });
  assert.deepEqual(clients.read(["value 2"]), ["lost a sibling: value 1"]);
  assert.deepEqual(clients.read(["value 1", "value 2"]), []);
  const aware = clients.change({ kind: "put", isAware: true });
  assert.deepEqual(clients.read([]), [], "it may have replaced both");
  aware.onAcknowledged(SEEN, undefined);
  assert.deepEqual(clients.read(["value 1", "value 5"]), ["read what had been replaced: value 1"]);
  assert.deepEqual(clients.read(["value 5", "value 9"]), ["read what nobody wrote: value 9"]);
});

test("a refused write replaces nothing and is never read", () => {
  const clients = new Clients("siblings");
  clients.acknowledged({ kind: "put" });
  clients.read(["value 1"]);
  clients.change({ kind: "put", isAware: true }).onRefused();
  assert.deepEqual(clients.read([]), ["lost a sibling: value 1"]);
  assert.deepEqual(clients.read(["value 1", "value 3"]), ["read what nobody wrote: value 3"]);
});

test("a delete without a context may have removed any value from before its end", () => {
  const clients = new Clients("siblings");
  const blind = clients.change({ kind: "delete" });
  clients.acknowledged({ kind: "put" });
  blind.onAcknowledged(SEEN, undefined);
  clients.acknowledged({ kind: "put" });
  assert.deepEqual(clients.read(["value 2"]), ["lost a sibling: value 3"]);
  assert.deepEqual(clients.read(["value 3"]), []);
});

test("a delete without a context may have removed a value that a refused write was to replace", () => {
  const clients = new Clients("siblings");
  clients.acknowledged({ kind: "put" });
  clients.read(["value 1"]);
  const aware = clients.change({ kind: "put", isAware: true });
  clients.acknowledged({ kind: "delete", client: 1 });
  aware.onRefused();
  assert.deepEqual(clients.read([]), []);
});

test("a client that has read nothing deletes without a context", () => {
  const clients = new Clients("siblings");
  clients.read([], { context: EMPTY_CONTEXT });
  clients.change({ kind: "delete", isAware: true });
  clients.acknowledged({ kind: "put" });
  assert.deepEqual(clients.read([]), []);
});

test("a read need not see a write whose owners it need not meet", () => {
  const clients = new Clients("siblings");
  clients.acknowledged({ kind: "put" }, "ONE");
  assert.deepEqual(clients.read([]), []);
  assert.deepEqual(clients.read([], { level: "ALL" }), ["lost a sibling: value 1"]);
  clients.read(["value 1"]);
  assert.deepEqual(clients.read([]), ["lost a sibling: value 1"], "the read has repaired the replicas");
});

test("a counter has all acknowledged additions and may have those with unknown outcomes, increments and decrements separately", () => {
  const clients = new Clients("counter");
  clients.acknowledged({ kind: "add", by: 5 });
  assert.deepEqual(clients.read(['{"value":4}']), ["counts 4, less than was acknowledged: 5"]);
  assert.deepEqual(clients.read(['{"value":6}']), ["counts 6, more than was added: 5"]);
  clients.change({ kind: "add", by: 2 });
  clients.change({ kind: "add", by: -3 });
  for (const value of [2, 4, 5, 7]) assert.deepEqual(clients.read([`{"value":${value}}`]), []);
  assert.deepEqual(clients.read(['{"value":1}']), ["counts 1, less than was acknowledged: 2"]);
  clients.change({ kind: "add", by: 100 }).onRefused();
  assert.deepEqual(clients.read(['{"value":8}']), ["counts 8, more than was added: 7"]);
});

test("an addition with an id counts once, however often it is tried", () => {
  const clients = new Clients("counter");
  const intended = { kind: "add", by: 5, isNamed: true, operationId: "one" } as const;
  clients.change(intended);
  clients.change(intended).onRefused();
  clients.acknowledged(intended);
  assert.deepEqual(clients.read([]), ["counts 0, less than was acknowledged: 5"]);
  assert.deepEqual(clients.read(['{"value":10}']), ["counts 10, more than was added: 5"]);
});

test("a counter without decrements does not go back", () => {
  const clients = new Clients("counter");
  clients.change({ kind: "add", by: 2 });
  assert.deepEqual(clients.read(['{"value":2}']), []);
  assert.deepEqual(clients.read([]), ["went back to 0 from 2"]);
});

test("a counter's delete removes all additions that it had to meet, and may remove concurrent ones", () => {
  const clients = new Clients("counter");
  clients.acknowledged({ kind: "add", by: 5 });
  const reset = clients.change({ kind: "delete" });
  clients.acknowledged({ kind: "add", by: 2 });
  for (const value of [0, 2, 5, 7]) assert.deepEqual(clients.read([`{"value":${value}}`]), []);
  reset.onAcknowledged(SEEN, undefined);
  clients.acknowledged({ kind: "add", by: 1 });
  assert.deepEqual(clients.read(['{"value":0}']), ["counts 0, less than was acknowledged: 1"]);
  assert.deepEqual(clients.read(['{"value":4}']), ["counts 4, more than was added: 3"]);
});

test("an element is there unless a removal may have seen it, and gone after a removal that had to see it", () => {
  const clients = new Clients("set");
  clients.acknowledged({ kind: "edit-set", add: ["a"] });
  assert.deepEqual(clients.read([]), ["lost an element: a"]);
  clients.read(['{"value":["a"]}']);
  const remove = clients.change({ kind: "edit-set", remove: ["a"], isAware: true });
  assert.deepEqual(clients.read([], { client: 1 }), [], "it may have been removed");
  remove.onAcknowledged(SEEN, undefined);
  assert.deepEqual(clients.read(['{"value":["a"]}'], { client: 1 }), ["read what had been removed: a"]);
  assert.deepEqual(clients.read(['{"value":["b"]}'], { client: 1 }), ["read what nobody added: b"]);
});

test("an add wins over a removal that cannot have seen it", () => {
  const clients = new Clients("set");
  clients.acknowledged({ kind: "edit-set", add: ["a"] });
  clients.read(['{"value":["a"]}']);
  clients.acknowledged({ kind: "edit-set", add: ["a"], client: 1 });
  clients.acknowledged({ kind: "edit-set", remove: ["a"], isAware: true });
  assert.deepEqual(clients.read([]), ["lost an element: a"]);
  assert.deepEqual(clients.read(['{"value":["a"]}']), []);
});

test("the answer to an addition at ONE is the value at one owner, which may not have heard of a delete", () => {
  const clients = new Clients("counter");
  clients.acknowledged({ kind: "add", by: 5 });
  clients.acknowledged({ kind: "delete" });
  for (const [value, wrong] of [
    [6, []],
    [8, ["answers 8, not from 1 to 7"]],
  ] as const) {
    const contents = [{ contentType: "application/json", value: utf8(`{"value":${value}}`) }];
    clients.change({ kind: "add", by: 1 }, "ONE").onAcknowledged(SEEN, { contents, context: SEEN });
    assert.deepEqual(
      clients.violations.splice(0).map((violation) => violation.replace(/^.*?: /, "")),
      wrong,
    );
  }
});

test("a map's field stays until a removal may have seen it, and at QUORUM shows the later of two values", () => {
  const clients = new Clients("map");
  const set = { kind: "edit-map", fields: [{ kind: "set", field: "a" }] } as const;
  clients.acknowledged({ ...set, operationId: "one" });
  assert.deepEqual(clients.read([]), ["lost a field: a one"]);
  assert.deepEqual(clients.read(['{"value":{"a":"two"}}']), ["read what nobody set: a two"]);
  clients.acknowledged({ ...set, operationId: "two" });
  assert.deepEqual(clients.read(['{"value":{"a":"one"}}']), ["a field went back: a one after two"]);
  clients.acknowledged({ ...set, operationId: "three" }, "ALL");
  const removal = clients.change({ kind: "edit-map", fields: [{ kind: "remove", field: "a" }] });
  assert.deepEqual(clients.read([]), [], "it may have been removed");
  removal.onAcknowledged(SEEN, undefined);
  assert.deepEqual(clients.read(['{"value":{"a":"three"}}']), ["read what was gone: a three"]);
});

test("a value is gone if the owner that set the next one must have had it", () => {
  const clients = new Clients("map");
  const set = { kind: "edit-map", fields: [{ kind: "set", field: "a" }] } as const;
  clients.acknowledged({ ...set, operationId: "one" }, "ALL");
  clients.acknowledged({ ...set, operationId: "two" });
  assert.deepEqual(clients.read(['{"value":{"a":"one"}}']), ["read what was gone: a one"]);
});

test("a field outlives a removal that cannot have seen it", () => {
  const clients = new Clients("map");
  const edit = (fields: readonly FieldEdit[], client = 0) =>
    ({ kind: "edit-map", client, fields, operationId: "v" }) as const;
  clients.acknowledged(edit([{ kind: "put-in", field: "m/s", element: "x" }]));
  const shown = '{"value":{"m":{"s":["x"]}}}';
  assert.deepEqual(clients.read([shown]), []);
  clients.acknowledged(edit([{ kind: "put-in", field: "m/s", element: "x" }], 1));
  clients.acknowledged({ ...edit([{ kind: "remove", field: "m" }]), isAware: true });
  assert.deepEqual(clients.read([]), ["lost a field: m/s x"]);
  assert.deepEqual(clients.read([shown]), []);
});

test("a read never has half an edit of a map, and the map's counters follow the rules of counters", () => {
  const clients = new Clients("map");
  const fields = [
    ...["p", "in/p"].map((field) => ({ kind: "set", field }) as const),
    { kind: "add", field: "m/n", by: 5 } as const,
  ];
  clients.acknowledged({ kind: "edit-map", fields, operationId: "v" });
  assert.deepEqual(clients.read(['{"value":{"p":"v","m":{"n":5}}}']), [
    "read half an edit: v beside nothing",
    "lost a field: in/p v",
  ]);
  assert.deepEqual(clients.read(['{"value":{"p":"v","in":{"p":"v"},"m":{"n":4}}}']), [
    "counts 4, less than was acknowledged: 5",
    "went back to 4 from 5",
  ]);
  assert.deepEqual(clients.read(['{"value":{"p":"v","in":{"p":"v"},"m":{"n":5}}}']), []);
});

/** A row of three cells, in the order of their sort keys 0, 1 and 2. */
class RowClients {
  readonly checker = new Checker(new Ownership(3));
  private readonly rows: RowChecker;
  private readonly models: Models;
  private timeUs = 0;

  constructor(readonly cells = [0, 1, 2].map((cell) => cellOf(0, cell)) as [number, number, number]) {
    const rest = { kind: "put", client: 0, node: 0, retries: 0, level: "QUORUM", deadlineMs: 1 } as const;
    const operationOf = (key: number) => ({ ...rest, key, isAware: false, readRepair: true, ttlMs: undefined });
    const steps = this.cells.map((key) => ({ atMs: 0, deed: { operation: operationOf(key) } }));
    const { violations, ownership: owners } = this.checker;
    this.models = modelsOf({
      ownership: owners,
      violations,
      noted: new Set(),
      nowMs: () => 0,
      checks: new Checks(),
      clocksOffMs: () => 0,
      latestStampMs: (atMs) => atMs,
      idKeptMs: 3000,
      writeAgeMsMax: 1000,
    });
    this.rows = new RowChecker({ steps }, this.checker, this.models, new Set());
  }

  add(cell: number, by: number): void {
    const request = { client: 0, node: 0, retries: 0, key: cell, level: "QUORUM", deadlineMs: 1 } as const;
    const parts = this.checker.ownership.partsOf(cell, "QUORUM", undefined);
    const asked = { name: "add", operationId: "add", key: cell, client: 0, parts, firstParts: parts };
    const change = { ...request, type: "counter", kind: "add", by, isAware: false, readRepair: true } as const;
    this.models.counter.change(asked, change).onAcknowledged(SEEN, undefined);
  }

  change(cell: number, value: string | undefined): void {
    const opStart = this.checker.begin(cell, value === undefined ? "delete" : "put", "QUORUM");
    const context = contextUpTo({ timeUs: ++this.timeUs, actor: 1n });
    if (value === undefined) this.checker.onVanish(cell, 0).stamp = { timeUs: this.timeUs, actor: 1n };
    else this.checker.onAttempt(cell, value, undefined);
    this.checker.onWritten(opStart, value, context, EMPTY_CONTEXT);
  }

  /** The violations in a range with these cells, each with its value and the time of its write. */
  range(cells: readonly (readonly [string, string, number])[], next?: string): string[] {
    const rest = {
      key: this.cells[0],
      client: 0,
      level: "QUORUM",
      cellsMax: 2,
      readRepair: true,
      datacenter: undefined,
    } as const;
    const onPage = this.rows.begin({ ...rest, name: "range", from: undefined, to: undefined });
    const found = cells.map(([sort, value, timeUs]) => {
      const contents = [{ contentType: "", value: utf8(value) }];
      return { sort: utf8(sort), view: { contents, context: contextUpTo({ timeUs, actor: 1n }) } };
    });
    const end = { next: next === undefined ? undefined : utf8(next), replicas: [], repaired: [] };
    onPage({ ok: true, cells: found, ...end }, undefined);
    return this.checker.violations.splice(0).map((violation) => violation.replace(/ \(.*/, ""));
  }
}

test("a range has every acknowledged cell, in order, unless a later delete may have removed it", () => {
  const clients = new RowClients();
  const [first, second] = clients.cells;
  clients.change(first, "one");
  clients.change(second, "two");
  assert.deepEqual(clients.range([["1", "two", 2]]), [`range cell ${first}: passed over what was held`]);
  assert.deepEqual(
    clients.range([
      ["1", "two", 2],
      ["0", "one", 1],
    ]),
    ["range: cells out of order: 0"],
  );
  assert.deepEqual(clients.range([["0", "one", 1]]), [`range cell ${second}: passed over what was held`]);
  assert.deepEqual(clients.range([["0", "one", 1]], "0 "), [], "the page ends before it");
  clients.change(first, undefined);
  assert.deepEqual(clients.range([["1", "two", 2]]), []);
  assert.deepEqual(
    clients.range([
      ["0", "one", 1],
      ["1", "two", 2],
    ]),
    [`range cell ${first}: read less than was held`],
  );
  clients.change(first, "three");
  assert.deepEqual(clients.range([["1", "two", 2]]), [`range cell ${first}: passed over what was held`]);
});

test("a range of counters has all acknowledged additions, and a missing cell counts as 0", () => {
  const clients = new RowClients([0, 1, 2].map((cell) => typedCellOf("counter", cell)) as [number, number, number]);
  const [first, second] = clients.cells;
  clients.add(first, 2);
  clients.add(second, 3);
  const both = (one: number, other: number) =>
    clients.range([
      ["0", `{"value":${one}}`, 1],
      ["1", `{"value":${other}}`, 1],
    ]);
  assert.deepEqual(both(2, 3), []);
  assert.deepEqual(both(2, 4), [`range cell ${second}: counts 4, more than was added: 3`]);
  const tooLittle = `range cell ${second}: counts 0, less than was acknowledged: 3`;
  assert.equal(clients.range([["0", '{"value":2}', 1]])[0], tooLittle);
  assert.deepEqual(clients.range([["0", '{"value":2}', 1]], "0 "), [], "the page ends before it");
});

test("a sibling with an id is one value, however often it is tried", () => {
  const clients = new Clients("siblings");
  const intended = { kind: "put", isNamed: true, operationId: "one" } as const;
  clients.change(intended);
  clients.change(intended).onRefused();
  clients.acknowledged(intended);
  assert.deepEqual(clients.read([]), ["lost a sibling: value one"]);
  assert.deepEqual(clients.read(["value one", "value one"]), ["read one value twice: value one"]);
});

test("an expiring sibling is there until the earliest clock, and gone after the latest", () => {
  const clients = new Clients("siblings");
  clients.acknowledged({ kind: "put", ttlMs: 100 });
  clients.nowMs = 89;
  assert.deepEqual(clients.read([]), ["lost a sibling: value 1"]);
  for (const nowMs of [90, 110]) {
    clients.nowMs = nowMs;
    for (const told of [[], ["value 1"]]) assert.deepEqual(clients.read(told), []);
  }
  clients.nowMs = 111;
  assert.deepEqual(clients.read(["value 1"]), ["read what had expired: value 1"]);
});

test("an element that was read and removed does not come back when its add is retried with the same id", () => {
  const clients = new Clients("set");
  const intended = { kind: "edit-set", add: ["a"], isNamed: true, operationId: "one", client: 1 } as const;
  clients.change(intended);
  clients.read(['{"value":["a"]}']);
  clients.acknowledged({ kind: "edit-set", remove: ["a"], isAware: true });
  clients.acknowledged(intended);
  assert.deepEqual(clients.read(['{"value":["a"]}'], { client: 2 }), ["read what had been removed: a"]);
  assert.deepEqual(clients.read([]), []);
});

test("a retried change with an id may be answered by an owner that knows of its removal", () => {
  for (const isNamed of [true, false]) {
    const clients = new Clients("set");
    const adding = clients.change({ kind: "edit-set", add: ["a"], isNamed, operationId: "one" });
    const without = (): string[] => {
      adding.onAcknowledged(SEEN, { contents: [], context: SEEN });
      return clients.violations.splice(0);
    };
    assert.deepEqual(without(), ["1: answers without a"]);
    clients.change({ kind: "delete", client: 1 });
    assert.deepEqual(without(), isNamed ? [] : ["1: answers without a"]);
  }
  for (const isNamed of [true, false]) {
    const clients = new Clients("map");
    const fields = [{ kind: "set", field: "a" }] as const;
    const setting = clients.change({ kind: "edit-map", fields, isNamed, operationId: "one" });
    const responded = (value: string): string[] => {
      setting.onAcknowledged(SEEN, { contents: [{ contentType: "", value: utf8(value) }], context: SEEN });
      return clients.violations.splice(0);
    };
    assert.deepEqual(responded('{"value":{}}'), ["1: answers without what it set: a one"]);
    clients.change({ kind: "edit-map", fields, operationId: "two", client: 1 });
    assert.deepEqual(responded('{"value":{"a":"two"}}'), isNamed ? [] : ["1: answers without what it set: a one"]);
  }
});

/** Three owners in each of two datacenters. */
function twoDatacenters(): Ownership {
  const owners = { east: 3, west: 3 };
  return new Ownership(owners, undefined, () => new Map(Object.entries(owners)));
}

test("a replaced sibling with an id may be read where it has another stamp, until both stamps have met", () => {
  for (const isNamed of [true, false]) {
    const clients = new Clients("siblings", twoDatacenters());
    clients.change({ kind: "put", isNamed, operationId: "1" });
    clients.datacenter = "east";
    clients.read(["value 1"], { level: "LOCAL_QUORUM" });
    for (const [datacenter, replacing] of [
      ["west", "3"],
      ["east", "5"],
    ] as const) {
      clients.datacenter = datacenter;
      clients.acknowledged({ kind: "put", isAware: true }, "LOCAL_QUORUM");
      const found = clients.read(["value 1", `value ${replacing}`], { level: "LOCAL_QUORUM", client: 1 });
      const isAllowed = isNamed && datacenter === "west";
      assert.deepEqual(found, isAllowed ? [] : ["read what had been replaced: value 1"]);
    }
    const atAll = clients.read(["value 1", "value 5"], { level: "ALL", client: 1 });
    assert.deepEqual(atAll, ["read what had been replaced: value 1"]);
  }
});

test("a replaced sibling with an id that one owner had shown may be read from owners that have not met that one", () => {
  const clients = new Clients("siblings");
  clients.change({ kind: "put", isNamed: true, operationId: "1" });
  clients.read(["value 1"], { readRepair: false });
  clients.acknowledged({ kind: "put", isAware: true });
  assert.deepEqual(clients.read(["value 1", "value 3"], { client: 1 }), []);
  const atAll = clients.read(["value 1", "value 3"], { level: "ALL", client: 1 });
  assert.deepEqual(atAll, ["read what had been replaced: value 1"]);
});

test("a value that was written twice under one id may be replaced under only one stamp after its id is forgotten", () => {
  const replaced = ["read what had been replaced: value a"];
  for (const [readMs, atMs, wrong] of [
    [0, 2000, replaced],
    [0, 3000, []],
    [2500, 3000, replaced],
  ] as const) {
    const clients = new Clients("siblings");
    clients.change({ kind: "put", isNamed: true, operationId: "a" });
    clients.acknowledged({ kind: "put", isNamed: true, operationId: "a" });
    clients.nowMs = readMs;
    clients.read(["value a"]);
    clients.nowMs = atMs;
    clients.acknowledged({ kind: "put", isAware: true });
    assert.deepEqual(clients.read(["value a", "value 4"]), wrong);
  }
});

test("a removed element with an id may be read where it has another stamp, until both stamps have met", () => {
  for (const isNamed of [true, false]) {
    const clients = new Clients("set", twoDatacenters());
    clients.datacenter = "east";
    clients.acknowledged({ kind: "edit-set", add: ["a"], isNamed, operationId: "1" }, "LOCAL_QUORUM");
    clients.read(['{"value":["a"]}'], { level: "LOCAL_QUORUM" });
    clients.datacenter = "west";
    clients.acknowledged({ kind: "edit-set", remove: ["a"], isAware: true }, "LOCAL_QUORUM");
    const found = clients.read(['{"value":["a"]}'], { level: "LOCAL_QUORUM", client: 1 });
    assert.deepEqual(found, isNamed ? [] : ["read what had been removed: a"]);
    const atAll = clients.read(['{"value":["a"]}'], { level: "ALL", client: 1 });
    assert.deepEqual(atAll, ["read what had been removed: a"]);
  }
});

test("a field's value with an id replaces an earlier one that its client had read, and else hides it", () => {
  for (const isAware of [true, false]) {
    const clients = new Clients("map");
    const set = (operationId: string) =>
      ({ kind: "edit-map", isNamed: true, operationId, fields: [{ kind: "set", field: "a" }] }) as const;
    clients.acknowledged(set("one"));
    clients.read(['{"value":{"a":"one"}}']);
    clients.acknowledged({ ...set("two"), isAware });
    const found = clients.read(['{"value":{"a":"one"}}'], { client: 1 });
    assert.deepEqual(found, [isAware ? "read what was gone: a one" : "a field went back: a one after two"]);
  }
});

test("of two values that are set at ONE the later one is shown, unless the clocks differ by more than their distance", () => {
  const set = { kind: "edit-map", fields: [{ kind: "set", field: "a" }] } as const;
  const wentBack = ["a field went back: a one after two"];
  for (const [distanceMs, wrong] of [
    [20, []],
    [21, wentBack],
  ] as const) {
    const clients = new Clients("map");
    clients.acknowledged({ ...set, operationId: "one" }, "ONE");
    clients.nowMs = distanceMs;
    clients.acknowledged({ ...set, operationId: "two" }, "ONE");
    assert.deepEqual(clients.read(['{"value":{"a":"one"}}'], { level: "ALL" }), wrong);
  }
});

test("reads of elements and fields are monotonic, also after changes with unknown outcomes", () => {
  const sets = new Clients("set");
  sets.change({ kind: "edit-set", add: ["a"] });
  assert.deepEqual(sets.read(['{"value":["a"]}']), []);
  assert.deepEqual(sets.read([], { readRepair: false }), ["lost an element: a"]);
  sets.change({ kind: "delete" });
  assert.deepEqual(sets.read([]), []);
  assert.deepEqual(sets.read(['{"value":["a"]}']), ["read what had been removed: a"]);

  const maps = new Clients("map");
  for (const operationId of ["one", "two"]) {
    maps.change({ kind: "edit-map", fields: [{ kind: "set", field: "a" }], operationId });
    assert.deepEqual(maps.read([`{"value":{"a":"${operationId}"}}`]), []);
  }
  assert.deepEqual(maps.read(['{"value":{"a":"one"}}']), ["a field went back: a one after two"]);
});

test("a delete of siblings without a context removes what was acknowledged, unless its level is below a majority", () => {
  for (const [level, wrong] of [
    ["QUORUM", ["read what had been replaced: value 1"]],
    ["ONE", []],
  ] as const) {
    const clients = new Clients("siblings");
    clients.acknowledged({ kind: "put" });
    clients.acknowledged({ kind: "delete" }, level);
    assert.deepEqual(clients.read(["value 1"], { level: "ALL" }), wrong);
  }
});

test("a counter's delete with a context removes what its read had counted", () => {
  const clients = new Clients("counter");
  clients.acknowledged({ kind: "add", by: 5 });
  clients.read(['{"value":5}']);
  clients.acknowledged({ kind: "delete", isAware: true });
  assert.deepEqual(clients.read(['{"value":5}']), ["counts 5, more than was added: 0"]);
});

test("a retried removal with an id removes what came before its first try, and may leave the rest", () => {
  const clients = new Clients("set");
  const removal = { kind: "delete", isNamed: true, operationId: "one" } as const;
  clients.acknowledged({ kind: "edit-set", add: ["before"] });
  clients.change(removal);
  clients.acknowledged({ kind: "edit-set", add: ["between"] });
  clients.acknowledged(removal);
  assert.deepEqual(clients.read(['{"value":["before","between"]}']), ["read what had been removed: before"]);
});

test("while the replication changes, ONE must still meet ALL", () => {
  const owners = new Ownership(2);
  owners.isNumberOpen = true;
  const meets = (write: Level, read: Level) =>
    owners.mustMeet(1, owners.partsOf(1, write, undefined), owners.partsOf(1, read, undefined));
  assert.deepEqual([meets("ALL", "ONE"), meets("ONE", "ALL"), meets("QUORUM", "ONE")], [true, true, false]);
});

test("the result of a change at QUORUM must show what was acknowledged before, and one at ONE need not", () => {
  const cases = {
    counter: [{ kind: "add", by: 5 }, { kind: "add", by: 1 }, "1"],
    set: [{ kind: "edit-set", add: ["a"] }, { kind: "edit-set", add: ["b"] }, '["b"]'],
    map: [
      { kind: "edit-map", fields: [{ kind: "put-in", field: "s", element: "a" }] },
      { kind: "edit-map", fields: [{ kind: "put-in", field: "s", element: "b" }] },
      '{"s":["b"]}',
    ],
  } as const;
  for (const [type, [first, second, stale]] of Object.entries(cases)) {
    const violationsAt = (level: Level) => {
      const clients = new Clients(type as UpdatedType);
      clients.acknowledged(first);
      const contents = [{ contentType: "", value: utf8(`{"value":${stale}}`) }];
      clients.change(second, level).onAcknowledged(SEEN, { contents, context: SEEN });
      return clients.violations.length;
    };
    assert.deepEqual([violationsAt("QUORUM"), violationsAt("ONE")], [1, 0], type);
  }
});
