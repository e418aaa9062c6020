/**
 * `murmur lesson`: a lesson in the terminal. test/web/playground.long.ts runs all lessons.
 */
import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { test } from "node:test";
import { pageText } from "../pages.js";
import { murmur, start, temporaryFolder } from "./harness.js";

test("a lesson takes guesses, shows its requests, and leaves nothing behind", async () => {
  const folder = temporaryFolder();
  const running = start(["lesson", "clocks"], { TMPDIR: folder });
  // A right guess, one that is no option, a wrong one; then the input ends.
  running.process.stdin?.end("1\n7\n1\n");
  const { code, stdout, stderr } = await running.ended;
  assert.equal(code, 0, stderr);
  assert.match(stdout, /PUT \/v1\/buckets\/prices\/keys\/tea\?stamp=\d+ {2}4 {2}-> {2}204\n/);
  assert.deepEqual(stdout.match(/^(As you|Not as|It was).*$/gm), [
    "As you have guessed: 3.",
    "Not as you have guessed, but: yes, the cluster lists it.",
    "It was: 4.",
  ]);
  assert.match(stderr, /a guess is a number from 1 to 3/);
  assert.match(stdout, /Next: murmur lesson once\n$/);
  assert.deepEqual(readdirSync(folder), []);
});

test("the read repair of docs/concepts.md happens as that page shows it", async () => {
  const [, name = "", lines = ""] =
    /murmur lesson (\w+).*?```text\n(.*?)\n```/s.exec(pageText("docs/concepts.md")) ?? [];
  const running = start(["lesson", name]);
  running.process.stdin?.end();
  const { code, stdout, stderr } = await running.ended;
  assert.equal(code, 0, stderr);
  const shown = lines.split("\n").map((line) => line.trim());
  const printed = stdout.split("\n").map((line) => line.trim());
  assert.deepEqual(
    printed.filter((line) => shown.includes(line)),
    shown,
  );
});

test("the lesson about the ring prints the rows of the table, and what has moved", async () => {
  const running = start(["lesson", "ring"]);
  running.process.stdin?.end();
  const { code, stdout, stderr } = await running.ended;
  assert.equal(code, 0, stderr);
  assert.match(stdout, /^ +\d+ {2}n\d, n\d, n\d +<- zoe$/m);
  assert.match(stdout, /★ n6 stores 32 partitions, and had 0\n/);
  assert.match(stdout, /^ +\d+ {2}.*n6.* moved from n[1-5] {2}<- zoe/m);
});

test("without a name the lessons are listed, and a wrong name is corrected", async () => {
  assert.match((await murmur(["lesson"])).stdout, /^quorums +How many must answer\?/);
  assert.equal(JSON.parse((await murmur(["lesson", "--json"])).stdout).length, 14);
  const { code, stderr } = await murmur(["lesson", "quorum"]);
  assert.deepEqual([code, stderr], [2, 'murmur: there is no lesson "quorum"; did you mean quorums?\n']);
});
