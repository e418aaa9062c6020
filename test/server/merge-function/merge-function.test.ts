/** Merge functions of users: their arguments and results, and that no function can block a node. */

import assert from "node:assert/strict";
import { existsSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, test } from "node:test";
import { DEFAULT_LIMITS, type Limits } from "../../../src/core/config/limits.js";
import type { Content } from "../../../src/core/crdt/lattice.js";
import { PromMeter } from "../../../src/machine/system/meter.js";
import { contentOf, siblingsOf } from "../../../src/server/merge-function/contract.js";
import { type MergeRefusal, Mergers } from "../../../src/server/merge-function/runner.js";
import { utf8 } from "../../../src/util/bytes.js";
import { eventually } from "../../eventually.js";
import { configOf } from "../http/harness.js";

const folder = mkdtempSync(join(tmpdir(), "murmur-merge-"));
after(() => rmSync(folder, { recursive: true }));

/** A long time limit, for tests that must not time out on a busy machine. */
const PATIENT = { mergeMsMax: 20_000 };

interface Opened {
  readonly refusal: string | undefined;
  readonly warnings: string[];
  readonly file: string;
  merge(contents: readonly Content[]): Promise<Content | undefined>;
  counted(result: string): number;
  close(): void;
}

async function open(name: string, text: string, limits: Partial<Limits> = PATIENT): Promise<Opened> {
  const file = join(folder, name);
  writeFileSync(file, text);
  const { defaults } = configOf({});
  const meter = new PromMeter();
  const warnings: string[] = [];
  const log = { info: () => {}, warn: (sentence: string) => void warnings.push(sentence) };
  const config = { buckets: new Map(), defaults: { ...defaults, mergeFile: file } };
  const mergers = new Mergers(config, { limits: { ...DEFAULT_LIMITS, ...limits }, meter, log });
  const [refusal] = await new Promise<readonly MergeRefusal[]>((resolve) => mergers.open(resolve));
  const merge = (contents: readonly Content[]) =>
    new Promise<Content | undefined>((resolve) => mergers.merge("b", "ada", contents, resolve));
  const counted = (result: string) =>
    meter.readings("murmur_user_merges_total").find(({ labels }) => labels.result === result)?.value ?? 0;
  return { refusal: refusal?.sentence, warnings, file, merge, counted, close: () => mergers.close() };
}

const json = (value: unknown): Content => ({ contentType: "application/json", value: utf8(JSON.stringify(value)) });
const TWO = [json([1]), json([2])];

function textOf(content: Content | undefined): string | undefined {
  return content === undefined ? undefined : Buffer.from(content.value).toString();
}

test("a merge function gets parsed values and the name of the key, and may be asynchronous", async () => {
  const opened = await open(
    "tell.js",
    "export default async (siblings, { bucket, key }) => ({ bucket, key, all: siblings.map(({ value }) => value).flat() });",
  );
  assert.equal(opened.refusal, undefined);
  assert.equal(textOf(await opened.merge(TWO)), '{"bucket":"b","key":"ada","all":[1,2]}');
  const many = await Promise.all(Array.from({ length: 20 }, () => opened.merge(TWO)));
  assert.equal(new Set(many.map(textOf)).size, 1);
  assert.deepEqual([opened.counted("merged"), opened.counted("failed")], [21, 0]);
  opened.close();
});

test("a merge keeps the digits of numbers, and fails if they are not certain or if it spreads bytes", async () => {
  const opened = await open(
    "digits.js",
    `export default (siblings) => {
      const [a, b] = siblings.map(({ value }) => value);
      return Array.isArray(a) ? [...new Set([...a, ...b])] : { ...a, ...b };
    }`,
  );
  const merged = async (contentType: string, ...texts: string[]) =>
    textOf(await opened.merge(texts.map((text) => ({ contentType, value: utf8(text) }))));
  assert.equal(
    await merged(
      "application/json",
      '{"id":1726275868403174267,"x":0.12345678901234567891}',
      '{"next":1726275868403174268}',
    ),
    '{"id":1726275868403174267,"x":0.12345678901234567891,"next":1726275868403174268}',
  );
  const union = await merged("application/json", "[1726275868403174267]", "[1726275868403174268,1726275868403174267]");
  assert.equal(union, "[1726275868403174267,1726275868403174268]");
  assert.equal(opened.warnings.length, 0);

  assert.equal(await merged("application/ld+json", '{"a":1}', '{"bb":2}'), undefined);
  assert.match(opened.warnings[0] as string, /the content type application\/ld\+json was read as bytes/);
  assert.equal(await merged("application/json", "[0.12345678901234567891]", "[0.12345678901234567892]"), undefined);
  opened.close();
});

test("a merge function gets each unsafe integer as a BigInt, and its unsafe numbers stay numbers", async () => {
  const opened = await open(
    "types.js",
    "export default ([{ value }]) => [...value, ...value.map((each) => typeof each)]",
  );
  const sibling = { contentType: "application/json", value: utf8("[1000000000000000000,1e18]") };
  assert.equal(textOf(await opened.merge([sibling, sibling])), '[1000000000000000000,1e+18,"bigint","number"]');
  opened.close();
});

test("large siblings with long fractions keep their digits within the default memory", async () => {
  const opened = await open("first.js", "export default ([{ value }]) => value");
  const series = (start: number) => Array.from({ length: 45_000 }, (_, at) => (start + at / 70_001).toPrecision(19));
  const texts = [20, 21, 22].map((start) => `[${series(start).filter((digits) => !digits.endsWith("0"))}]`);
  const merged = await opened.merge(texts.map((text) => ({ contentType: "application/json", value: utf8(text) })));
  assert.ok(textOf(merged) === texts[0], opened.warnings.join());
  opened.close();
});

test("values are parsed by their content types, and the returned value is encoded by the same rules", () => {
  const bytes = Uint8Array.of(1, 2);
  const contents = [
    json({ a: 1 }),
    { contentType: "text/css", value: utf8("b") },
    { contentType: "x/y", value: bytes },
  ];
  assert.deepEqual(
    siblingsOf(contents).map(({ value }) => value),
    [{ a: 1 }, "b", bytes],
  );
  assert.ok(siblingsOf([{ contentType: "application/json", value: utf8("{") }])[0]?.value instanceof Uint8Array);
  const same = [json(1), json(2)];
  const texts = [contents[1] as Content, contents[1] as Content];
  const table: [returned: unknown, siblings: readonly Content[], expected: string][] = [
    [{ a: 2 }, same, 'application/json {"a":2}'],
    ["text", same, 'application/json "text"'],
    ["text", texts, "text/css text"],
    [{ a: 2 }, texts, 'application/json {"a":2}'],
    ["text", contents, "text/plain; charset=utf-8 text"],
    [bytes, contents, "application/octet-stream \u0001\u0002"],
    [null, same, "application/json null"],
    [{ contentType: "a/b", value: "text" }, same, "a/b text"],
    [{ contentType: "a/b", value: { c: 1 } }, same, 'a/b {"c":1}'],
    [{ contentType: "a/b", value: 1, more: 2 }, same, 'application/json {"contentType":"a/b","value":1,"more":2}'],
    [undefined, same, "it returned undefined, which is no value"],
    [() => 1, same, "it returned function, which is no value"],
    [1n, same, "application/json 1"],
    [[Number.NaN], same, "it returned what JSON cannot say: of NaN only null would be left"],
    [[new (class Cart {})()], same, "it returned what JSON cannot say: of this Cart only {} would be left"],
    [new Set(["a"]), same, "it returned what JSON cannot say: of this Set only {} would be left"],
    [
      { contentType: "a\r\nb", value: "text" },
      same,
      'it returned the contentType "a\\r\\nb", which is not printable ASCII',
    ],
  ];
  for (const [returned, siblings, expected] of table) {
    const content = contentOf(returned, siblings);
    assert.equal(typeof content === "string" ? content : `${content.contentType} ${textOf(content)}`, expected);
  }
});

test("a file without a merge function is refused at the start, and the error says where and why", async () => {
  const table: [name: string, text: string, expected: RegExp][] = [
    [
      "syntax.js",
      "export default (siblings) => {\n  const = 3;\n};\n",
      /syntax\.js:2: SyntaxError: Unexpected token '='$/,
    ],
    [
      "throws.js",
      "export default () => 1;\n\nnowhere.to.go();\n",
      /throws\.js:3: ReferenceError: nowhere is not defined$/,
    ],
    [
      "none.js",
      "export const merge = () => 1;\n",
      /none\.js:1: expected a default export that is a function, .* found none$/,
    ],
    [
      "deep.js",
      'import "./syntax.js";\nexport default () => 1;\n',
      /\/syntax\.js:2: SyntaxError: Unexpected token '='$/,
    ],
    ["five.js", "export default 5;\n", /five\.js:1: expected a default export .* found a number$/],
    [
      "import.js",
      'import "./is-not-there.js";\nexport default () => 1;\n',
      /import\.js: Error: Cannot find module .*is-not-there/,
    ],
    ["exit.js", "process.exit(1);\n", /exit\.js: its thread ended$/],
  ];
  for (const [name, text, expected] of table) {
    const opened = await open(name, text);
    assert.match(opened.refusal ?? "", expected);
    assert.ok(opened.refusal?.startsWith(folder));
    assert.equal(await opened.merge(TWO), undefined);
    opened.close();
  }
});

test("if a function throws, or returns nothing or too much, the siblings stay, and the log says where it failed", async () => {
  const text = `export default (siblings) => {
  const [{ value: [kind] }] = siblings;
  if (kind === 1) throw new RangeError("not mine");
  if (kind === 2) return undefined;
  return "x".repeat(kind);
};
`;
  const opened = await open("throws-later.js", text, { ...PATIENT, valueBytesMax: 100 });
  for (const kind of [1, 2, 1000]) assert.equal(await opened.merge([json([kind]), json([0])]), undefined);
  assert.deepEqual([opened.counted("failed"), opened.counted("merged")], [3, 0]);
  assert.equal(opened.warnings.length, 1, "not one for each read");
  assert.match(opened.warnings[0] ?? "", /throws-later\.js:3: RangeError: not mine$/);
  assert.equal((await opened.merge([json([50]), json([0])]))?.value.length, 52);
  opened.close();
});

test("a function that takes too much time or memory is ended and started again, and other calls do not wait too long", async () => {
  const text = `export default ([{ value: [kind] }]) => {
  while (kind === 1);
  const hoard = [];
  while (kind === 2) hoard.push(new Array(100_000).fill({}));
  return "done";
};
`;
  const opened = await open("hangs.js", text, { mergeMsMax: 400, mergeHeapBytesMax: 8 * 1024 * 1024 });
  const merged = async (): Promise<void> => {
    // Until the next thread has started, there is no merged value.
    await eventually(async () => (await opened.merge([json([0]), json([0])])) !== undefined);
  };
  await merged();
  const hanging = opened.merge([json([1]), json([0])]);
  const waiting = opened.merge(TWO);
  assert.deepEqual(await Promise.all([hanging, waiting]), [undefined, undefined]);
  assert.deepEqual([opened.counted("timeout")], [1]);
  assert.match(opened.warnings[0] ?? "", /hangs\.js: no answer in 400 ms \(mergeMsMax\); its thread is ended$/);
  await merged();
  const before = opened.counted("failed") + opened.counted("timeout");
  assert.equal(await opened.merge([json([2]), json([0])]), undefined);
  assert.equal(opened.counted("failed") + opened.counted("timeout"), before + 1);
  await merged();
  opened.close();
  assert.equal(await opened.merge(TWO), undefined);
});

test("the time that a busy node takes to hand over large siblings does not count as the function's", async (context) => {
  const mergeMsMax = 1000;
  const opened = await open("quick.js", "export default ([first]) => first", { mergeMsMax });
  context.after(() => opened.close());
  const sibling = { contentType: "application/octet-stream", value: new Uint8Array(1_000_000) };
  const merging = opened.merge([sibling, sibling]);
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, mergeMsMax + 1);
  assert.equal((await merging)?.value.length, sibling.value.length, opened.warnings.join());
});

test("large siblings reach the function without further passes of the node's event loop", async (context) => {
  const mark = join(folder, "reached");
  const opened = await open(
    "marks.js",
    `import { writeFileSync } from "node:fs";
    export default ([first]) => (writeFileSync(${JSON.stringify(mark)}, ""), first);`,
  );
  context.after(() => opened.close());
  const sibling = { contentType: "application/octet-stream", value: new Uint8Array(1_000_000) };
  const merging = opened.merge([sibling, sibling]);
  const untilMs = performance.now() + PATIENT.mergeMsMax;
  while (!existsSync(mark) && performance.now() < untilMs)
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 10);
  assert.ok(existsSync(mark));
  assert.equal((await merging)?.value.length, sibling.value.length, opened.warnings.join());
});

test("calls wait for the time of the function, and not for that of the way to it", async (context) => {
  const mergeMsMax = 600;
  const text = `export default ([{ value: [workMs] }]) => {
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, workMs);
    return process.pid;
  };`;
  const opened = await open("waits.js", text, { mergeMsMax });
  context.after(() => opened.close());
  const taking = (ms: number) => opened.merge([json([ms]), json([0])]);
  const pid = Number(textOf(await taking(0)));

  // A stopped process takes nothing from its pipe.
  process.kill(pid, "SIGSTOP");
  const delayed = [taking(0), taking(0)];
  setTimeout(() => process.kill(pid, "SIGCONT"), mergeMsMax + 1);
  assert.deepEqual((await Promise.all(delayed)).map(textOf), [`${pid}`, `${pid}`]);

  const slow = await Promise.all([1, 2, 3].map(() => taking(mergeMsMax / 2 + 10)));
  assert.equal(slow[2], undefined);
});

test("the queue is limited, and calls that wait when the node stops get no merged value", async () => {
  const never = "export default () => new Promise(() => {});";
  const opened = await open("never.js", never, { ...PATIENT, mergesPendingMax: 2 });
  const waiting = Array.from({ length: 5 }, () => opened.merge(TWO));
  assert.equal(opened.counted("busy"), 2, "one runs, and two wait");
  opened.close();
  assert.deepEqual(await Promise.all(waiting), new Array(5).fill(undefined));
  assert.equal(opened.counted("busy"), 5);
});
