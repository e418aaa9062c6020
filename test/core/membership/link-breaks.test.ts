/** A link that keeps breaking is told from restarts, and from breaks that are far apart. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Flock } from "./simulated-members.js";

function started(): Flock {
  const flock = new Flock({ nodes: 3, seed: "breaks" });
  flock.startAll();
  flock.run(2000);
  return flock;
}

const isFlapping = (flock: Flock, of = "n3") => flock.of("n1").peers.reach.isFlapping(of);

function stall(flock: Flock): void {
  flock.stall("n3", true);
  flock.run(2500);
  flock.stall("n3", false);
}

function restart(flock: Flock, isAnnounced: boolean): void {
  if (isAnnounced) flock.of("n3").stop();
  flock.run(50);
  flock.crash("n3");
  flock.run(3000);
  flock.of("n1").peers.reach.onReconnected("n3");
  flock.start("n3");
}

const reset = (flock: Flock) => flock.of("n1").peers.reach.onReconnected("n3");

const CASES: readonly (readonly [string, (flock: Flock) => void, times: number, pauseMs: number, boolean])[] = [
  ["two stalls", stall, 2, 1000, false],
  ["three stalls", stall, 3, 1000, true],
  ["stalls 20 seconds apart", stall, 3, 20_000, true],
  ["stalls 40 seconds apart", stall, 4, 40_000, false],
  ["connections that are back at once", reset, 3, 2000, true],
  ["announced restarts", (flock) => restart(flock, true), 5, 2000, false],
  ["two crashes", (flock) => restart(flock, false), 2, 2000, false],
  ["three crashes", (flock) => restart(flock, false), 3, 2000, true],
];

for (const [name, fault, times, pauseMs, expected] of CASES) {
  test(`a link is ${expected ? "" : "not "}flapping after ${name}`, () => {
    const flock = started();
    for (let time = 0; time < times; time++) {
      flock.run(pauseMs);
      fault(flock);
    }
    flock.run(1500);
    assert.deepEqual([isFlapping(flock), isFlapping(flock, "n2")], [expected, false]);
  });
}

test("a flapping link stays so over a restart, is simply down after a while, and is sound once it has held", () => {
  const flock = started();
  for (let time = 0; time < 3; time++) {
    stall(flock);
    flock.run(1000);
  }
  restart(flock, true);
  flock.run(2000);
  assert.ok(isFlapping(flock));
  flock.crash("n3");
  flock.run(15_000);
  assert.ok(!isFlapping(flock));
  flock.start("n3");
  flock.run(20_000);
  assert.ok(isFlapping(flock));
  flock.run(15_000);
  assert.ok(!isFlapping(flock));
});
