/**
 * A breadth-first search over all orders of the events that bear on a bucket's definition. In every state:
 *
 * - each node would start, and no replica takes a record of another definition than its own;
 * - only records that a drop has meant are deleted;
 * - a write that a majority has stored stays in service, unless a disk was wiped, the log was recovered, or the
 *   operator has chosen another definition that has records too;
 * - with equal files and all nodes up, the bucket comes to work, or each remedy that the refusal names makes it work.
 */
import assert from "node:assert/strict";
import { isSameDefinition } from "../../../src/core/replica/buckets/stored-buckets.js";
import { LINES, type Line, NAME, settingsOf } from "./node-view.js";
import { NODES, World } from "./world.js";

const WRITES_MAX = 2;
const DROPS_MAX = 2;
const DISASTERS_MAX = 1;

type Event = (world: World) => unknown;

const EVENTS = new Map<string, Event>([
  ["resume", (world) => world.stall(undefined)],
  ...NODES.flatMap((node): [string, Event][] => [
    ...LINES.map((line): [string, Event] => [`restart ${node} ${line}`, (world) => world.restart(node, line)]),
    ...LINES.map((line): [string, Event] => [`create ${node} ${line}`, (world) => world.order(node, line)]),
    ...(["stall", "deliver", "propose", "settle", "purge", "pull"] as const).map((name): [string, Event] => [
      `${name} ${node}`,
      (world) => world[name](node),
    ]),
    [`write ${node}`, (world) => world.writes < WRITES_MAX && world.write(node)],
    [`drop ${node}`, (world) => world.dropped.length < DROPS_MAX && world.order(node, "drop")],
    [`wipe ${node}`, (world) => world.disasters < DISASTERS_MAX && world.wipe(node)],
    [`recover ${node}`, (world) => world.disasters < DISASTERS_MAX && world.recover(node)],
  ]),
]);

function after(world: World, ...events: readonly string[]): World {
  const next = world.copy();
  for (const name of events) {
    (EVENTS.get(name) as Event)(next);
    next.shakeHands();
  }
  return next;
}

const begun = (line: Line, ...events: string[]) => after(new World(line).shakeHands(), ...events);

/** Release 0.5.0 has created the bucket with other settings than those of its records. */
function damaged(world: World, created: Line): World {
  world.commit(0, { kind: "bucket", name: NAME, settings: settingsOf(created) });
  world.promised = [];
  return world.shakeHands();
}

export const BEGINNINGS = {
  "no log": () => begun("none"),
  "an unused log": () => begun("none", "propose 0"),
  "a declared bucket": () => begun("siblings", "propose 0"),
  "a dropped bucket": () => begun("none", "propose 0", "create 0 none", "drop 0"),
  "an emptied bucket with keys that one node lacks": () =>
    begun("siblings", "propose 0", "drop 0", "stall 2", "write 0", "resume"),
  "a creation that one node has missed": () => begun("none", "propose 0", "stall 2", "create 0 siblings", "write 0"),
  "rows in the wrong placement": () => damaged(begun("fewer", "propose 0", "drop 0", "write 0"), "none"),
  "rows from before a creation": () => damaged(begun("none", "propose 0", "write 0"), "agreed"),
  "rows of a line that the log has overruled": () =>
    damaged(begun("siblings", "propose 0", "drop 0", "write 0"), "none"),
};

const UPKEEP = ["deliver", "propose", "settle", "purge", "pull"].flatMap((name) =>
  NODES.map((node) => `${name} ${node}`),
);
const working = new Set<string>();

function atRest(world: World): World {
  const next = after(world, ...UPKEEP);
  return next.key === world.key ? next : atRest(next);
}

function refusalsIn(world: World): string[] {
  return NODES.map((node) => world.view(node)).flatMap(
    ({ buckets, record }) => buckets.requestRefusal(record.bucket) ?? [],
  );
}

function works(world: World): boolean {
  const rested = atRest(world);
  return refusalsIn(rested.view(0).buckets.isVacant(NAME) ? after(rested, "create 0 none") : rested).length === 0;
}

function checkRemedies(world: World): void {
  if (world.cut !== undefined || !world.hasEqualFiles) return;
  const rested = atRest(world);
  if (working.has(rested.key)) return;
  if (!works(rested)) {
    assert.match(refusalsIn(rested).join(), /(set it back|remove it from the file).*murmur bucket drop/);
    const { record } = rested.view(
      NODES.find((node) => rested.view(node).live.definitions.misconfigured.has(NAME)) ?? 0,
    );
    const line = LINES.find((each) => isSameDefinition(begun(each).view(0).record, record));
    // A line may have taken the placement of an earlier one, and no line of the search has both settings.
    if (line)
      assert.ok(
        works(after(rested, ...NODES.map((node) => `restart ${node} ${line}`))),
        "the right line does not help",
      );
    const dropped = rested.copy();
    dropped.order(0, "drop");
    assert.ok(works(dropped.shakeHands()), "a drop does not help");
  }
  working.add(rested.key);
}

/** Returns the number of states. A violation throws, with the shortest order of events that leads to it. */
export function search(beginning: World, eventsMax: number): number {
  const seen = new Set([beginning.key]);
  let frontier = [{ world: beginning, path: "" }];
  for (let depth = 1; depth <= eventsMax; depth++) {
    frontier = frontier.flatMap(({ world, path }) =>
      [...EVENTS.keys()].flatMap((name) => {
        try {
          const next = after(world, name);
          if (seen.size === seen.add(next.key).size) return [];
          next.checkPromises();
          checkRemedies(next);
          return depth < eventsMax ? { world: next, path: `${path}${name}, ` } : [];
        } catch (error) {
          if (!(error instanceof assert.AssertionError)) throw error;
          return assert.fail(`${error.message}: ${path}${name}`);
        }
      }),
    );
  }
  return seen.size;
}
