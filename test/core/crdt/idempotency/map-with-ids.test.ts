/** Maps with changes that have ids, compared with a slow model in which each change counts once. */
import assert from "node:assert/strict";
import { withIds } from "../../../../src/core/crdt/idempotency/idempotency.js";
import { map } from "../../../../src/core/crdt/map.js";
import type { EditMap } from "../../../../src/core/crdt/operation.js";
import { textOf } from "../../../../src/util/bytes.js";
import { below, between, happens, type Random, SeededRandom } from "../../../../src/util/seeded-random.js";
import { testHistories } from "../histories.js";
import { changeName, idOf, joinSets, nameOf, pairsIn, type SetFacts } from "../named-facts.js";

/** Each edit has one id. They are so few that two replicas often apply the same one. */
const EDITS = 32;
/** A register, a counter, a set, and a map with these three. */
const FIELDS = ["r", "n", "s", "m"];

const maps = withIds(map);

function someEdit(random: Random, isWithin = false): EditMap {
  const isChanged = () => happens(random, 0.4);
  const set: EditMap["set"] = isChanged() ? [["r", String(below(random, 4))]] : [];
  const counters: EditMap["counters"] = isChanged() ? [["n", { kind: "add", by: between(random, -3, 5) }]] : [];
  const chosen = ["a", "b", "c"].filter(() => happens(random, 0.5));
  const [add, remove] = happens(random, 0.6) ? [chosen, []] : [[], chosen];
  const sets: EditMap["sets"] = isChanged() ? [["s", { kind: "edit-set", add, remove }]] : [];
  const within: EditMap["maps"] = !isWithin && isChanged() ? [["m", someEdit(random, true)]] : [];
  const changed = [...set, ...counters, ...sets, ...within].map(([name]) => name);
  const removed = FIELDS.filter((name) => !changed.includes(name) && happens(random, 0.1));
  return { kind: "edit-map", set, counters, sets, maps: within, remove: removed };
}

/**
 * An edit of a map as an edit of a set. Its elements are the path and the value of a field, such as `m.n=3`. A path in
 * `replace` or `remove` that ends with a dot or an equals sign stands for all elements that begin with it.
 */
interface Parts {
  readonly add: readonly string[];
  readonly replace: readonly string[];
  readonly remove: readonly string[];
}

function partsOf({ set, counters, sets, maps, remove }: EditMap, at = ""): Parts {
  const within = maps.map(([name, inner]) => partsOf(inner, `${at}${name}.`));
  const elements = (list: "add" | "remove") =>
    sets.flatMap(([name, edit]) => edit[list].map((text) => `${at}${name}=${text}`));
  const values = [...set, ...counters.map(([name, { by }]) => [name, by] as const)];
  return {
    add: [
      ...values.map(([name, value]) => `${at}${name}=${value}`),
      ...elements("add"),
      ...within.flatMap(({ add }) => add),
    ],
    replace: [...set.map(([name]) => `${at}${name}=`), ...elements("add"), ...within.flatMap(({ replace }) => replace)],
    remove: [
      ...remove.flatMap((name) => [`${at}${name}=`, `${at}${name}.`]),
      ...elements("remove"),
      ...within.flatMap(({ remove }) => remove),
    ],
  };
}

const split = (seen: string) => seen.split("/") as [copy: string, part: string];
const isCount = (seen: string) => split(seen)[1].includes("n=");
const isAmong = (places: readonly string[]) => (seen: string) => {
  const [, part] = split(seen);
  return places.some((place) => (/[.=]$/.test(place) ? part.startsWith(place) : part === place));
};

/** The present fields by their paths. A register shows the value that was set last. */
function fieldsIn(facts: SetFacts): Record<string, unknown> {
  // A change has the time of its first copy.
  const madeAt = new Map<string, string>();
  for (const [copy, { change }] of [...facts.copies].sort().reverse()) madeAt.set(change, copy);
  const left = [...new Set(pairsIn(facts))].map(split);
  left.sort(([a], [b]) => ((madeAt.get(a) as string) < (madeAt.get(b) as string) ? -1 : 1));
  const fields: Record<string, unknown> = {};
  for (const [, part] of left) {
    const [place, value] = part.split("=") as [string, string];
    if (place.endsWith("r")) fields[place] = Number(value);
    else if (place.endsWith("n")) fields[place] = Number(fields[place] ?? 0) + Number(value);
    else fields[place] = [...new Set([...((fields[place] as string[]) ?? []), value])].sort();
  }
  return fields;
}

function fieldsOf(state: typeof maps.bottom): Record<string, unknown> {
  const [content] = maps.view(state, 0).contents;
  const { m, ...fields } = content === undefined ? {} : JSON.parse(textOf(content.value) as string).value;
  const within = Object.entries(m ?? {}).map(([name, value]) => [`m.${name}`, value]);
  return { ...fields, ...Object.fromEntries(within) };
}

testHistories<typeof maps.bottom, SetFacts>(maps, {
  op: (random) => someEdit(new SeededRandom(below(random, EDITS))),
  id: (random, op) => (happens(random, 0.5) ? idOf(JSON.stringify(op), op) : undefined),
  oracle: {
    nothing: { copies: new Map(), seen: new Set(), taken: new Set() },
    join: joinSets,
    change(facts, change, client) {
      const name = changeName(change);
      if (facts.copies.values().some((copy) => copy.change === name)) return facts;
      const { add, replace, remove } = partsOf(change.op as EditMap);
      const copy = nameOf(change.stamp);
      // An edit with an id may be applied again, late: it replaces nothing that its client has not seen.
      const isReplaced = (each: string) => change.id === undefined || client?.seen.has(each) === true;
      // Of a sum, only the part that its owner knows can be removed. A pending increment can go even if its owner lacks it.
      const isPending = (each: string) => {
        const [at] = split(each);
        return client?.copies.get(at)?.change !== at;
      };
      const isTaken = (each: string) => !isCount(each) || isPending(each) || facts.seen.has(each);
      const removed = [...(client ?? facts).seen].filter(isTaken);
      return {
        copies: new Map([...facts.copies, [copy, { change: name, add }]]),
        seen: new Set([...facts.seen, ...add.map((part) => `${copy}/${part}`)]),
        taken: new Set([
          ...facts.taken,
          ...[...facts.seen].filter(isAmong(replace)).filter(isReplaced),
          ...removed.filter(isAmong(remove)),
        ]),
      };
    },
    seenBy(after, _change, client) {
      if (client === undefined) return after;
      // A client that has seen one copy of a change has seen its first known copy.
      const firstOf = new Map(
        [...after.copies]
          .sort()
          .reverse()
          .map(([copy, { change }]) => [change, copy]),
      );
      const firsts = [...client.seen].map((each) => {
        const slash = each.indexOf("/");
        const change = after.copies.get(each.slice(0, slash))?.change;
        return `${(change && firstOf.get(change)) ?? each.slice(0, slash)}${each.slice(slash)}`;
      });
      return joinSets(after, { ...client, seen: new Set([...client.seen, ...firsts]) });
    },
    check: (state, facts) => assert.deepEqual(fieldsOf(state), fieldsIn(facts)),
  },
});
