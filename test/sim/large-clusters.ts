/**
 * Simulated clusters of 50 to 100 nodes, of which every second one changes its layout. Each takes many seconds, so two
 * run unless MURMUR_LARGE_SEEDS asks for more.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { drawScript } from "../../src/sim/script/draw.js";
import { LAYOUT_SEEDS_FROM } from "../../src/sim/script/draw-layouts.js";
import { simulate } from "../../src/sim/simulation.js";

const SEEDS = Number(process.env.MURMUR_LARGE_SEEDS ?? 2);

/** Declares the tests of the odd seeds, or of the even ones, which change the layout. */
export function testLargeClusters({ changesLayout }: { readonly changesLayout: boolean }): void {
  for (let count = changesLayout ? 2 : 1; count <= SEEDS; count += 2) {
    const seed = changesLayout ? LAYOUT_SEEDS_FROM + count : count;
    const nodes = count % 10 === 9 ? 100 : 50;
    test(`seed ${seed} passes with ${nodes} nodes`, () => {
      const { ok, failure } = simulate(drawScript(seed, { nodes, partitions: 64 }));
      assert.ok(ok, failure);
    });
  }
}
