/** Numbers as the sort keys of an import: the warning, and `--pad-sort`. */
import assert from "node:assert/strict";
import { statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { paddingOf, SortOrder } from "../../src/cli/import/numeric-sort.js";
import { type OneNode, startOneNode } from "../one-node.js";
import { murmur, temporaryFolder } from "./harness.js";

let node: OneNode;
before(async () => {
  node = await startOneNode("buckets: { trips: { type: row } }");
});
after(() => node.stop());

function fileOf(name: string, text: string): string {
  const file = join(temporaryFolder(), name);
  writeFileSync(file, text);
  return file;
}

const csvOf = (trip: string, stops: readonly unknown[]) =>
  `trip,stop\n${stops.map((stop) => `${trip},${stop}\n`).join("")}`;
const run = (file: string, flags: string, input = "") =>
  murmur(["import", file, ...`--bucket trips --key trip ${flags}`.split(" "), "--node", node.url], input);
const sortsOf = async (trip: string) => (await node.db.bucket("trips").range(trip)).cells.map(({ sort }) => sort);

test("what a sort key becomes with three digits", () => {
  const cases = [
    ["7", { kind: "padded", sort: "007" }],
    ["0", { kind: "padded", sort: "000" }],
    ["999", { kind: "padded", sort: "999" }],
    ["00012", { kind: "padded", sort: "012" }],
    ["1.250", { kind: "padded", sort: "001.250" }],
    ["1000.5", { kind: "too-wide", digits: 4 }],
    ["-1", { kind: "negative" }],
    ...["", "1,5", "1e3", "+1", ".5", "7a"].map((text) => [text, { kind: "no-number" }] as const),
  ] as const;
  for (const [text, padding] of cases) assert.deepEqual(paddingOf(text, 3), padding, text);
  assert.deepEqual(paddingOf("1,5", 3, ","), { kind: "padded", sort: "001,5" });
  assert.deepEqual(paddingOf("1.234", 3, ","), { kind: "no-number" });
});

test("the warning names two numbers that are out of order, if there are any", () => {
  const cases = [
    ["1 2 9 10", "10 comes before 9"],
    ["9.5 10.25", "10.25 comes before 9.5"],
    ["-1 -2", "-1 comes before -2"],
    ["007 010 9 8 n/a 6", "010 comes before 6"],
    ["1 5 9", undefined],
    ["1.5 1.25 2", undefined],
    ["009 010 100", undefined],
    ["-1 0 1", undefined],
    ["9 10 a1 ff 3e", undefined],
  ] as const;
  for (const [sorts, pair] of cases) {
    const order = new SortOrder();
    for (const sort of sorts.split(" ")) order.see(sort);
    assert.equal(/\S+ comes before \S+(?=\. )/.exec(order.notices().join())?.[0], pair, sorts);
  }
});

test("each format and source gets the warning, and with --pad-sort the order of numbers", async () => {
  const stops = [10, 9, 1.5];
  const objectsOf = (trip: string) => stops.map((stop) => JSON.stringify({ trip, stop }));
  const sources: Record<string, (trip: string, flags: string) => ReturnType<typeof run>> = {
    csv: (trip, flags) => run(fileOf("a.csv", csvOf(trip, stops)), flags),
    typed: (trip, flags) => run("-", `--types auto ${flags}`, csvOf(trip, stops)),
    dump: (trip, flags) => run(fileOf("a.csv", csvOf(trip, stops)), `--from cqlsh ${flags}`),
    lines: (trip, flags) => run("-", flags, objectsOf(trip).join("\n")),
    array: (trip, flags) => run(fileOf("a.json", `[${objectsOf(trip)}]`), flags),
  };
  for (const [name, load] of Object.entries(sources)) {
    const plain = await load(name, "--sort stop");
    assert.equal(plain.code, 0, plain.stderr);
    assert.match(plain.stderr, /warning: .* 10 comes before 9\. .* --pad-sort 2\b/, name);
    assert.deepEqual(await sortsOf(name), ["1.5", "10", "9"]);

    const padded = await load(`${name}-padded`, "--sort stop --pad-sort 3");
    assert.equal(padded.code, 0, padded.stderr);
    assert.doesNotMatch(padded.stderr, /warning/);
    assert.deepEqual(await sortsOf(`${name}-padded`), ["001.5", "009", "010"]);
  }
  const { value } = await node.db.bucket("trips").get("lines-padded", { sort: "009" });
  assert.deepEqual(value, { trip: "lines-padded", stop: 9 });
});

test("a file with a wider number is refused whole, and other misfits are rejected alone", async () => {
  const refused = await run(fileOf("a.csv", csvOf("wide", [1, 100, 12345, 1000])), "--sort stop --pad-sort 2");
  assert.equal(refused.code, 2);
  assert.match(refused.stderr, /12345 needs --pad-sort 5 or more; nothing is stored/);
  assert.deepEqual(await sortsOf("wide"), []);

  const { code, stderr } = await run("-", "--sort stop --pad-sort 2", csvOf("piped", [1, 100, -1, "x"]));
  assert.equal(code, 1);
  assert.match(stderr, /:3: .*needs --pad-sort 3.*\n.*:4: .*is negative.*\n.*:5: .*is not a number/);
  assert.deepEqual(await sortsOf("piped"), ["01"]);
  assert.match((await run("-", "--pad-sort 2")).stderr, /goes with --sort/);
  assert.match((await run("-", "--sort stop --pad-sort 0")).stderr, /from 1 to 64/);
});

test("an import resumes only with the padding that it began with, and warns of all its records", async () => {
  const file = fileOf("a.csv", csvOf("resumed", [10, 8, 9]));
  const { size: fileBytes, mtimeMs } = statSync(file);
  const identity = {
    cluster: "test",
    bucket: "trips",
    keyField: "trip",
    fileBytes,
    fileChangedMs: Math.floor(mtimeMs),
  };
  const interrupt = (...padding: object[]) => {
    const shape = JSON.stringify([":", "stop", null, null, null, null, ...padding]);
    const progress = { name: "import-1", place: { line: 4 }, records: 2, failed: 0 };
    writeFileSync(`${file}.murmur-import`, JSON.stringify({ ...identity, shape, ...progress }));
  };

  interrupt();
  assert.match((await run(file, "--sort stop --pad-sort 2 --resume")).stderr, /has another .*--pad-sort/);
  assert.match((await run(file, "--sort stop --resume")).stderr, /10 comes before 8/);
  interrupt({ padSort: 2 });
  for (const flags of ["", " --pad-sort 3"]) assert.equal((await run(file, `--sort stop --resume${flags}`)).code, 2);
  assert.equal((await run(file, "--sort stop --pad-sort 2 --resume")).code, 0);
  assert.deepEqual(await sortsOf("resumed"), ["09", "9"]);
});
