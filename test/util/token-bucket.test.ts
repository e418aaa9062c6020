import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { TokenBucket } from "../../src/util/token-bucket.js";

test("a bucket allows extra requests from its savings, then only the given percentage", () => {
  const budget = new TokenBucket(3);
  const spent = () => Array.from({ length: 10 }, () => budget.spend()).filter(Boolean).length;
  assert.equal(spent(), 3);
  for (let count = 0; count < 6; count++) budget.earn(20);
  assert.equal(spent(), 1);
  for (let count = 0; count < 1000; count++) budget.earn(20);
  assert.equal(spent(), 3);
});

test("even if every request wants an extra one, only the percentage and the savings are allowed", async () => {
  const percent = fc.double({ min: 0, max: 100, noNaN: true });
  await fc.assert(
    fc.property(fc.integer({ min: 1, max: 500 }), percent, fc.integer({ min: 1, max: 5000 }), (bank, budget, reads) => {
      const tokens = new TokenBucket(bank);
      let hedges = 0;
      for (let read = 0; read < reads; read++) {
        tokens.earn(budget);
        if (tokens.spend()) hedges++;
      }
      assert.ok(hedges <= (reads * budget) / 100 + bank + 1e-6);
      // A bucket for one token has no room for the fraction beyond it.
      if (bank > 1) assert.ok(hedges >= Math.min(reads, Math.floor((reads * budget) / 100)) - 1);
    }),
  );
});

test("quiet times save no more tokens than the limit", () => {
  const tokens = new TokenBucket(3);
  for (let read = 0; read < 1000; read++) tokens.earn(50);
  assert.deepEqual([tokens.spend(), tokens.spend(), tokens.spend(), tokens.spend()], [true, true, true, false]);
  tokens.earn(50);
  assert.equal(tokens.spend(), false);
  tokens.earn(50);
  assert.equal(tokens.spend(), true);
});

test("an empty bucket lends as many tokens as it can save, and gives none before the debt is paid", () => {
  const bucket = new TokenBucket(2);
  assert.deepEqual(
    Array.from({ length: 5 }, () => bucket.borrow()),
    [true, true, true, true, false],
  );
  bucket.earn(200);
  assert.equal(bucket.spend(), false);
  bucket.earn(100);
  assert.equal(bucket.spend(), true);
  assert.equal(new TokenBucket(0).borrow(), false);
});
