/** The parts of `murmur shell` that need no process. shell.long.ts has the whole. */

import assert from "node:assert/strict";
import { mkdirSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { PassThrough } from "node:stream";
import { test } from "node:test";
import type { ClusterStatus } from "../../src/api/reports/reports.js";
import { buildProgram } from "../../src/cli/program.js";
import { complete } from "../../src/cli/shell/completion.js";
import { HISTORY_LINES_MAX, History } from "../../src/cli/shell/history.js";
import { onWholeLines } from "../../src/cli/shell/line-separators.js";
import { applySettings, type Settings } from "../../src/cli/shell/settings.js";
import { isUnfinished, wordsOf } from "../../src/cli/shell/words.js";
import { shellWord } from "../../src/util/words.js";
import { eventually } from "../eventually.js";
import { temporaryFolder } from "./harness.js";

test("a line has the words that Bash would find, and JSON keeps its quotes", () => {
  const odd = ["", "it's", "a\tb\n", "é\u001b!'", "$HOME", "{x", "a|b", "#", "\\", "😀"];
  assert.deepEqual(wordsOf(odd.map(shellWord).join(" ")), odd);
  assert.deepEqual(wordsOf('npx murmur put a\\ b "c \\"d" #fff # why', false), ["put", "a b", 'c "d', "#fff"]);
  assert.deepEqual(wordsOf('{"a": ["} \\""]} tags=["x"]'), ['{"a": ["} \\""]}', 'tags=["x"]']);
  for (const line of ["get a 'b", "delete a b > log", "get a b;", 'put a b {"c": 1', "get a \\", "get a $'\\377'"]) {
    assert.throws(() => wordsOf(line), { exitCode: 2 }, line);
  }
});

test("a command goes on in the next line while a quote, a brace or a backslash is open", () => {
  for (const text of ["put a b {", 'put a b [{"c": "]"},\n1', "put a b 'c", 'put a b "c\n', "get a \\", "put a;b {"])
    assert.ok(isUnfinished(text), text);
  for (const text of ["get a b # it's", "get a b;", "put a b c{", "get a \\\n"]) assert.ok(!isUnfinished(text), text);
  assert.deepEqual(wordsOf("put \\\n  a\\\nb 'c\nd' \"e\\\nf\" {\n}", false), ["put", "ab", "c\nd", "ef", "{\n}"]);
});

test("on Windows, paths keep their backslashes", () => {
  const paths = ["C:\\data\\users.csv", ".\\out\\new.json", "\\\\host\\share", "D:\\backups\\"];
  assert.deepEqual(wordsOf(paths.join(" "), true), paths);
  const quoted = String.raw`"\\host\my files\$a" 'it'\''s' "a \"b\"" {"c": "\\"}`;
  assert.deepEqual(wordsOf(quoted, true), ["\\\\host\\my files\\$a", "it's", 'a "b"', '{"c": "\\\\"}']);
  assert.throws(() => wordsOf("get a \\", true), /ends with a backslash/);
  assert.deepEqual(wordsOf("get a \\\n  b", true), ["get", "a", "b"]);
});

test("Tab completes commands, options, their values, buckets, indexes, nodes and files", async () => {
  const report = {
    buckets: [{ bucket: "users", indexes: [{ name: "byEmail" }] }],
    storedBuckets: ["carts", "users"],
    nodes: [{ node: "n1", host: "a", http: 8101 }],
  } as unknown as ClusterStatus;
  const folder = temporaryFolder();
  mkdirSync(join(folder, "my files"));
  writeFileSync(join(folder, "my files", "it's.csv"), "");
  const [typed, files] = [shellWord(folder), process.platform === "win32" ? 'my" "files' : "my\\ files"];
  const program = buildProgram({ exitCode: 0, json: false });
  for (const [line, expected] of Object.entries({
    consi: ["consistency "],
    "consistency Q": ["QUORUM "],
    "bucket cl": ["clear "],
    "bucket clear u": ["users "],
    "map set ": ["carts", "users"],
    "get --timeout 1s c": ["carts "],
    "get users ": [],
    "get users ada --hed": ["--hedge "],
    "get users ada --consistency O": ["ONE "],
    "find users ": ["byEmail "],
    "find carts ": [],
    "index drop users b": ["byEmail "],
    "layout remove n2 ": ["n1 "],
    "status --node ": ["http://a:8101 "],
    "bench --fault s": ["stall "],
    [`backup ${typed}/m`]: [`${typed}/${files}/`],
    [`import ${typed}/${files}/"it'"`]: [`${typed}/${files}/"it'"s.csv `],
    [`put a b --file ${typed}/x`]: [],
  })) {
    assert.deepEqual((await complete(program, async () => [report], line))[0], expected, line);
  }
});

test("a setting is left out where the line says something else, or where the command would refuse it", async () => {
  const optionsOf = (line: string, settings: Settings) =>
    buildProgram({ exitCode: 0, json: false }, (command) => {
      applySettings(command, settings);
      throw command.opts();
    })
      .parseAsync(wordsOf(line), { from: "user" })
      .catch((options) => options);
  const all = { consistency: "ONE", hedge: "p95", trace: true };
  assert.deepEqual(await optionsOf("get a b --consistency ALL", all), { ...all, consistency: "ALL" });
  assert.deepEqual(await optionsOf("get a b --replicas", all), { replicas: true });
  assert.deepEqual(await optionsOf("delete a b c", all), { consistency: "ONE" });
  assert.deepEqual(await optionsOf("get a b", { consistency: "ANY" }), {});
  assert.deepEqual(await optionsOf("put a b c", { consistency: "ANY" }), { consistency: "ANY" });
  assert.deepEqual(await optionsOf("bucket set a", all), {});
  assert.deepEqual(await optionsOf("get a b --config c", { node: "n" }), { config: "c" });
  assert.match((await optionsOf("restore dir", { node: "n" })).message, /add --config/);
});

test("the history is private and bounded, and gets no secrets", () => {
  const path = join(temporaryFolder(), "history");
  const history = new History(path, "sesame");
  const secrets = [`put a b murmur_${"x".repeat(43)}`, "put a b sesame", "status --node http://a:b@c", " put a b c"];
  for (const line of ["status --token-file t", ...secrets, ""]) history.add(line);
  assert.deepEqual(history.read(), ["status --token-file t"]);
  if (process.platform !== "win32") assert.equal(statSync(path).mode & 0o077, 0);
  writeFileSync(path, "old\n".repeat(HISTORY_LINES_MAX));
  history.add("new");
  assert.deepEqual([history.read()[0], history.read().length], ["new", HISTORY_LINES_MAX]);
});

for (const terminal of [true, false]) {
  test(`a pasted line keeps Unicode's line separators, if the output is ${terminal ? "a" : "no"} terminal`, async () => {
    const input = new PassThrough() as unknown as NodeJS.ReadStream;
    const editor = createInterface({ input, output: new PassThrough(), terminal });
    const lines: string[] = [];
    onWholeLines(editor, input, (line) => lines.push(line));
    input.push("put b sep 'one\u2028two\u2029'\nget b sep\n");
    await eventually(() => lines.includes("get b sep"));
    editor.close();
    assert.deepEqual(lines, ["put b sep 'one\u2028two\u2029'", "get b sep"]);
  });
}
