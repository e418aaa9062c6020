/** The corrections of random maps, parsed and applied as a node does it. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { OpBody } from "../../src/cli/export/exported.js";
import { correctionsOf, isHalfCorrected } from "../../src/cli/rewind/corrections.js";
import { DEFAULT_LIMITS } from "../../src/core/config/limits.js";
import { EMPTY_CONTEXT } from "../../src/core/crdt/causal-context.js";
import { type FieldMap, map } from "../../src/core/crdt/map.js";
import { editJson } from "../../src/core/crdt/map-fields.js";
import { opOf } from "../../src/server/http/operations.js";
import { utf8 } from "../../src/util/bytes.js";
import { happens, pick, type Random, SeededRandom } from "../../src/util/seeded-random.js";

const SEEDS = 120;
/** Few names and values make fields meet. Some names are also the names of an edit's parts. */
const NAMES = ["a", "remove", "maps", 'é"'];
const VALUES = [1, "one", null, {}, { remove: ["a"] }];
const COUNTS = [0, 1, -7, Number.MAX_SAFE_INTEGER, -Number.MAX_SAFE_INTEGER];
const ELEMENTS = [["x"], ["y"], ["x", "y"]];

type Part = "set" | "counters" | "sets" | "maps";
type Edit = { [Name in Part]?: Record<string, unknown> };

/** The edit that makes a random map. Its fields often have the same kind as those of `like`, or the same content. */
function randomMap(random: Random, depth: number, like: Edit = {}): Edit {
  const parts: Part[] = depth > 1 ? ["set", "counters", "sets", "maps", "maps"] : ["set", "counters", "sets"];
  const edit: Edit = {};
  for (const name of NAMES) {
    if (Object.keys(edit).length > 0 && happens(random, 0.25)) continue;
    const formerPart = parts.find((part) => like[part]?.[name] !== undefined);
    const part = formerPart !== undefined && happens(random, 0.75) ? formerPart : pick(random, parts);
    const former = like[part]?.[name];
    const draw = {
      set: () => pick(random, VALUES),
      counters: () => pick(random, COUNTS),
      sets: () => ({ add: pick(random, ELEMENTS) }),
      maps: () => randomMap(random, depth - 1, former as Edit | undefined),
    }[part];
    edit[part] = { ...edit[part], [name]: former !== undefined && happens(random, 0.3) ? former : draw() };
  }
  return edit;
}

/** A map at one replica. */
class StoredMap {
  private state: FieldMap = map.bottom;
  private timeUs = 0;

  constructor(edit: Edit) {
    this.apply(JSON.stringify(edit));
  }

  get contents(): OpBody[] {
    return map.view(this.state, 0).contents.map(() => ({ op: editJson(this.state.store) }));
  }

  get context() {
    return map.view(this.state, 0).context;
  }

  /** An increment with an id is stored in another way than one without. */
  apply(json: string, context = EMPTY_CONTEXT, hasId = false, limits = DEFAULT_LIMITS): void {
    const op = opOf("edit-map", JSON.parse(json), "", DEFAULT_LIMITS);
    const stamp = { timeUs: ++this.timeUs, actor: 1n };
    const id = hasId ? { id: utf8(`${this.timeUs}`), body: utf8(json) } : undefined;
    const refusal = map.refusal?.(this.state, { op, stamp, context, id }, limits);
    if (refusal !== undefined) throw new Error(refusal.detail);
    this.state = map.mutate(this.state, { op, stamp, context, id });
  }
}

/** Corrects a map, and checks that `--resume` would take it up after each write but the last. Returns their number. */
function rewind(stored: StoredMap, past: OpBody[], message: string, limits = DEFAULT_LIMITS): number {
  const { contents: damaged, context } = stored;
  const corrections = correctionsOf("map", damaged, past) as OpBody[];
  for (const [index, { op }] of corrections.entries()) {
    assert.equal(isHalfCorrected("map", stored.contents, damaged, past), index > 0, message);
    stored.apply(op, context, op.includes('"counters"'), limits);
  }
  assert.deepEqual(stored.contents, past, message);
  return corrections.length;
}

test("the corrections of a map give exactly the past map, which is half corrected after the removal", () => {
  let halves = 0;
  for (let seed = 0; seed < SEEDS; seed++) {
    const random = new SeededRandom(seed);
    const past = randomMap(random, 3);
    const damaged = new StoredMap(randomMap(random, 3, past));
    if (rewind(damaged, new StoredMap(past).contents, `seed ${seed}`) > 1) halves++;
  }
  assert.ok(halves > SEEDS / 2, `only ${halves} maps needed both a removal and an addition`);
});

test("a map that has no space for the differences of its counters does not lose a set", () => {
  const counters = (count: number) => Object.fromEntries(Array.from({ length: 100 }, (_, index) => [index, count]));
  const past = new StoredMap({ counters: counters(1), sets: { tags: { add: ["a"] } } }).contents;
  const stored = new StoredMap({ sets: { tags: { add: ["a", "b"] } } });
  stored.apply(JSON.stringify({ counters: counters(3) }), EMPTY_CONTEXT, true);

  assert.throws(() => rewind(stored, past, "", { ...DEFAULT_LIMITS, stateBytesMax: 3000 }), /stateBytesMax/);
  assert.deepEqual(JSON.parse(stored.contents[0]?.op ?? ""), { counters: counters(3), sets: { tags: { add: ["a"] } } });
});
