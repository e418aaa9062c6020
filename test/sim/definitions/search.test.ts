/** The search of search.ts. `MURMUR_SEARCH_EVENTS=6` goes deeper. test/sim/mutants/definition-mutants.ts tests the search. */
import { test } from "node:test";
import { BEGINNINGS, search } from "./search.js";

/** Each further event costs about five times as much. The loss by an old file takes five events. */
const eventsFrom = (name: string) => Number(process.env.MURMUR_SEARCH_EVENTS ?? (name.includes("emptied") ? 5 : 4));

for (const [name, begin] of Object.entries(BEGINNINGS)) {
  test(`no order of events loses a row or stops a node, from ${name}`, (context) => {
    context.diagnostic(`${search(begin(), eventsFrom(name))} states within ${eventsFrom(name)} events`);
  });
}
