/** CI can be split: its shards have each long test once, and take about the same time. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { parse } from "yaml";
import { filesOfShard, shardNamed } from "./times.js";

test("each file is in one shard, and the shards are even", () => {
  const times = Object.fromEntries(Array.from({ length: 100 }, (_, index) => [`file ${index}`, 3 * index]));
  const names = [...Object.keys(times), "a new file"];
  const atOnce = (name: string) => (name.endsWith("0") ? 1 : 3);
  const shards = [1, 2, 3].map((number) => filesOfShard(names, { number, count: 3 }, atOnce, times));
  assert.deepEqual(shards.flat().sort(), names.toSorted());

  const [first = 0, second = 0, third = 0] = shards.map((files) =>
    files.reduce((sum, name) => sum + (times[name] ?? 30) / atOnce(name), 0),
  );
  assert.ok(Math.abs(second - third) < 10, `${second} and ${third}`);
  assert.ok(first < second, "the first shard has the short tests too");
});

test("a shard is a number of a count", () => {
  assert.deepEqual(shardNamed("2/3"), { number: 2, count: 3 });
  for (const text of ["", "2", "0/3", "4/3", "1/0", "a/b", "1/2/3"]) assert.equal(shardNamed(text), undefined, text);
});

test("the workflow runs all shards", () => {
  const { strategy, steps } = parse(readFileSync(new URL("../../.github/workflows/test.yml", import.meta.url), "utf8"))
    .jobs.all;
  const count = Number(/--shard .*\/(\d+)$/.exec(steps.at(-1).run)?.[1]);
  assert.deepEqual(
    strategy.matrix.shard,
    Array.from({ length: count }, (_, index) => index + 1),
  );
});
