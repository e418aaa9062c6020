/** The checker of the torture must accept every history of a correct register, and refuse those of broken ones. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { below, happens, pick, SeededRandom } from "../../../src/util/seeded-random.js";
import { ABSENT, type Effect, judgeHistory, type Operation, type Verdict } from "./linearizability.js";

const NEVER = Number.POSITIVE_INFINITY;

/** An operation from `begin` to `end`. */
function at(begin: number, end: number, effect: Effect): Operation {
  return { begin, end, ...effect };
}

const HISTORIES: readonly [name: string, verdict: Verdict, history: readonly Operation[]][] = [
  ["nothing", "linearizable", []],
  ["a read of what was put", "linearizable", [at(1, 2, { sets: "a" }), at(3, 4, { had: "a" })]],
  ["a read of what is being put", "linearizable", [at(1, 9, { sets: "a" }), at(2, 3, { had: "a" })]],
  ["a stale read", "wrong", [at(1, 2, { sets: "a" }), at(3, 4, { had: ABSENT })]],
  [
    "new, then old, while it is being put",
    "wrong",
    [at(1, 9, { sets: "a" }), at(2, 3, { had: "a" }), at(4, 5, { had: ABSENT })],
  ],
  ["two creations", "wrong", [at(1, 5, { had: ABSENT, sets: "a" }), at(2, 6, { had: ABSENT, sets: "b" })]],
  [
    "two creations, with a deletion between",
    "linearizable",
    [at(1, 5, { had: ABSENT, sets: "a" }), at(2, 6, { had: ABSENT, sets: "b" }), at(1, 6, { sets: ABSENT })],
  ],
  [
    "two changes of one version",
    "wrong",
    [at(1, 2, { sets: "a" }), at(3, 6, { had: "a", sets: "b" }), at(4, 7, { had: "a", sets: "c" })],
  ],
  ["a refusal without a reason", "wrong", [at(1, 2, { sets: "a" }), at(3, 4, { hadNot: "a" })]],
  ["a refused creation", "linearizable", [at(1, 3, { hadNot: ABSENT }), at(2, 4, { sets: "a" })]],
  ["an unknown put that was made late", "linearizable", [at(1, NEVER, { sets: "a" }), at(8, 9, { had: "a" })]],
  ["an unknown put that was never made", "linearizable", [at(1, NEVER, { sets: "a" }), at(8, 9, { had: ABSENT })]],
  [
    "an unknown put that was undone",
    "wrong",
    [at(1, NEVER, { sets: "a" }), at(2, 3, { had: "a" }), at(4, 5, { had: ABSENT })],
  ],
  ["an unknown put that was read before it began", "wrong", [at(1, 2, { had: "a" }), at(3, NEVER, { sets: "a" })]],
];

for (const [name, verdict, history] of HISTORIES) {
  test(`${name}: ${verdict}`, () => assert.equal(judgeHistory(history), verdict));
}

/** The history of random operations on a real register. Some answers get lost. */
function drawn(seed: number, length: number): Operation[] {
  const random = new SeededRandom(seed);
  let value = ABSENT;
  return Array.from({ length }, (_, index) => {
    const moment = 10 * index;
    const begin = moment - below(random, 35);
    const end = moment + below(random, 35);
    const expected = happens(random, 0.7) ? value : "another";
    const kind = pick(random, ["read", "put", "delete", "set"]);
    if (kind === "read") return at(begin, end, { had: value });
    if (kind === "set" && expected !== value) return at(begin, end, { hadNot: expected });
    const condition = kind === "set" ? { had: expected } : {};
    const isLost = happens(random, 0.1);
    const sets = kind === "delete" ? ABSENT : `v${index}`;
    if (!isLost || happens(random, 0.5)) value = sets;
    return at(begin, isLost ? NEVER : end, { ...condition, sets });
  });
}

test("random histories of a real register are linearizable", () => {
  for (let seed = 1; seed <= 60; seed++) assert.equal(judgeHistory(drawn(seed, 40)), "linearizable", `seed ${seed}`);
});

test("a read of a value that was replaced long ago is found in any of them", () => {
  for (let seed = 1; seed <= 30; seed++) {
    const history = drawn(seed, 40);
    const old = history.find(({ sets, end }) => sets !== undefined && sets !== ABSENT && end < NEVER);
    const later = [at(500, 501, { sets: "new" }), at(502, 503, { had: "new" }), at(504, 505, { had: old?.sets })];
    assert.equal(judgeHistory([...history, ...later]), "wrong", `seed ${seed}`);
  }
});

test("a search that takes too long is not taken for a success", () => {
  assert.equal(judgeHistory(drawn(1, 40), 10), "undecided");
});
