/**
 * Pruned contexts: after changes by hundreds of incarnations, the context that clients get still fits into a header.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { DEFAULT_LIMITS } from "../../../src/core/config/limits.js";
import { type Context, EMPTY_CONTEXT, encodeContextToken } from "../../../src/core/crdt/causal-context.js";
import type { Op } from "../../../src/core/crdt/operation.js";
import { StateInBytes } from "../../../src/core/crdt/packed/partial-decoding.js";
import { type AnyLattice, latticeNamed } from "../../../src/core/crdt/registry.js";
import { utf8 } from "../../../src/util/bytes.js";
import { at, changeOf } from "./arbitraries.js";

const ADA = { bucket: "b", key: utf8("ada") };
const INCARNATIONS = 1000;
/** One fewer than allowed. */
const SIBLINGS = DEFAULT_LIMITS.siblingsMax - 1;

const put = (text: string): Op => ({ kind: "put", contentType: "", value: utf8(text), expiresAtMs: undefined });
const edit = (add: readonly string[], remove: readonly string[] = []): Op => ({ kind: "edit-set", add, remove });
const set = (name: string): Op => ({
  kind: "edit-map",
  set: [[name, "1"]],
  counters: [],
  sets: [],
  maps: [],
  remove: [],
});

/** One key. Its owner begins a new incarnation before each change. */
class Key {
  readonly lattice: AnyLattice;
  bytes: Uint8Array | undefined;
  private incarnation = 0;

  constructor(type: string) {
    this.lattice = latticeNamed(type) as AnyLattice;
  }

  change(op: Op, context: Context = EMPTY_CONTEXT): Context {
    const change = changeOf(op, at(++this.incarnation, BigInt(this.incarnation)), context);
    const changed = StateInBytes.of(this.lattice, this.bytes).change(change, DEFAULT_LIMITS);
    assert.ok("after" in changed, "kind" in changed ? changed.detail : "");
    this.bytes = changed.after.bytes;
    return this.checked(changed.seen);
  }

  get view(): { texts: string[]; context: Context } {
    const { contents, context } = this.lattice.view(this.lattice.decode(this.bytes as Uint8Array), 0);
    return { texts: contents.map(({ value }) => Buffer.from(value).toString()), context: this.checked(context) };
  }

  private checked(context: Context): Context {
    const { length } = encodeContextToken(ADA, context);
    assert.ok(length <= DEFAULT_LIMITS.contextBytesMax, `${length} bytes after ${this.incarnation} incarnations`);
    return context;
  }
}

test("siblings of old incarnations are replaced by a client that has read them, after hundreds of others", () => {
  const key = new Key("siblings");
  for (let count = 1; count < SIBLINGS; count++) key.change(put(`old ${count}`));
  let seen = key.change(put("new"));
  for (let count = SIBLINGS; count < INCARNATIONS; count++) seen = key.change(put("new"), seen);
  const { texts, context } = key.view;
  assert.equal(texts.length, SIBLINGS);
  key.change(put("unseen"));
  seen = key.change(put("decided"), context);
  assert.deepEqual(key.view.texts, ["unseen", "decided"]);
  key.change(put("next"), seen);
  assert.deepEqual(key.view.texts, ["unseen", "next"]);
  key.change({ kind: "delete" }, key.view.context);
  assert.deepEqual(key.view.texts, []);
});

test("an element of an old incarnation is removed by a client that has read it", () => {
  const key = new Key("set");
  key.change(edit(["old", "older"]));
  for (let count = 1; count < INCARNATIONS; count++) key.change(edit(["new"]));
  key.change(edit([], ["old"]), key.view.context);
  assert.deepEqual(key.view.texts, ['{"value":["new","older"]}']);
});

test("a field of an old incarnation is removed by a client that has read it, and counters continue", () => {
  const key = new Key("map");
  key.change(set("old"));
  for (let count = 1; count < INCARNATIONS; count++) key.change(set("new"));
  key.change({ ...(set("newer") as Extract<Op, { kind: "edit-map" }>), remove: ["old"] }, key.view.context);
  assert.deepEqual(key.view.texts, ['{"value":{"new":1,"newer":1}}']);
  const counter = new Key("counter");
  for (let count = 0; count < INCARNATIONS; count++) counter.change({ kind: "add", by: 1 });
  assert.deepEqual(counter.view.texts, [`{"value":${INCARNATIONS}}`]);
});

test("a set and a map can be read and changed even if too many incarnations have left something for one header", () => {
  const tags = new Key("set");
  for (let count = 0; count < INCARNATIONS; count++) tags.change(edit([`${count}`]));
  tags.change(edit([], ["0"]), tags.view.context);
  assert.doesNotMatch(tags.view.texts.join(), /"0"/);
  const fields = new Key("map");
  for (let count = 0; count < INCARNATIONS; count++) fields.change(set(`${count}`));
  fields.change({ ...(set("new") as Extract<Op, { kind: "edit-map" }>), remove: ["0"] }, fields.view.context);
  assert.doesNotMatch(fields.view.texts.join(), /"0"/);
});
