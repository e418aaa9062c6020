/** Random steps of an operator, careful or careless, and the data that must be there afterwards; see operator.ts. */

import assert from "node:assert/strict";
import { test } from "node:test";
import type { SimClusterOptions } from "../../../src/sim/sim-cluster.js";
import { Operator } from "./operator.js";

/** One for each shape. */
const SEEDS = 6;
const STEPS = 50;

const SHAPES: readonly Omit<SimClusterOptions, "seed">[] = [
  { nodes: 3, replication: 3 },
  { nodes: 3, replication: 2 },
  { nodes: 3, replication: 3, newCluster: true },
  { nodes: 5, replication: 3 },
  { nodes: 4, replication: 1 },
  {
    nodes: 5,
    replication: { a: 2, b: 1 },
    place: (index) => ({ datacenter: index < 3 ? "a" : "b", rack: `r${index}` }),
  },
];

for (const [what, isCareful, firstSeed] of [
  ["nothing is lost and no loss is reported while enough disks have their data", true, 300],
  ["a loss with too many disks is reported", false, 360],
] as const) {
  test(`whatever an operator does, ${what}`, () => {
    for (let seed = firstSeed; seed < firstSeed + SEEDS; seed++) {
      const shape = SHAPES[seed % SHAPES.length];
      const newCluster = isCareful && shape?.newCluster === true;
      const operator = new Operator({ seed, durability: isCareful ? "os" : "group", ...shape, newCluster }, isCareful);
      try {
        for (let step = 0; step < STEPS; step++) operator.step();
        operator.finish();
      } catch (error) {
        assert.fail(`seed ${seed}: ${(error as Error).message}\n${operator.log.join("\n")}`);
      }
    }
  });
}
