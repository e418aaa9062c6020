/** Printed commands that a user pastes into a shell, and keys that go through a pipe and back. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { createInterface } from "node:readline";
import { Readable } from "node:stream";
import { test } from "node:test";
import { withDashedKey } from "../../src/cli/options.js";
import {
  bytesLine,
  inOneLine,
  jsonLine,
  keyBeforeZero,
  keyLine,
  sortLine,
  textOfLine,
  textOfWord,
  valueLine,
  visible,
  wordFor,
} from "../../src/cli/output/one-line.js";
import { commandLine } from "../../src/cli/output/terminal.js";
import { blocksOf, cut, width } from "../../src/cli/output/width.js";
import { buildProgram } from "../../src/cli/program.js";
import { shellWord } from "../../src/util/words.js";
import { POSIX } from "../posix.js";

const STRANGE = [
  "plain-1.2_3",
  "größe",
  "",
  "a b",
  "x;reboot",
  "$(reboot)`reboot`",
  "a'b\"c\\d",
  "=ls",
  "~",
  "*?[a]{b,c}",
  "!!",
  "#",
  "a\tb",
  "line\nbreak\r",
  "'\u0007!\\t1'",
  "\u001b[31mred",
  "\u009b31m",
  "a\u20282\u202e\ufeff",
  "👨‍👩‍👧é",
  '"quoted"',
  '"',
];

test("a word for a shell is quoted only if it has to be", () => {
  const words = ["ada", "a=b", "x;reboot", "it's", "a\tb", "a\u0001'7", "", "=ls", "ä\u00a0b"];
  assert.deepEqual(words.map(shellWord), [
    "ada",
    "a=b",
    "'x;reboot'",
    "'it'\\''s'",
    "$'a\\tb'",
    "$'a\\001\\0477'",
    "''",
    "'=ls'",
    "$'ä\\302\\240b'",
  ]);
});

test("bash reads back each quoted word as it was", POSIX, (context) => {
  const script = `printf '%s\\0' ${STRANGE.map(shellWord).join(" ")}`;
  const { stdout, error } = spawnSync("bash", ["--norc", "-c", script], { encoding: "utf8" });
  if (error !== undefined) return context.skip("no bash");
  assert.deepEqual(stdout.split("\0").slice(0, -1), STRANGE);
});

test("a printed command has its options, and arguments that begin with a dash stay arguments", () => {
  const options = { pick: "N", context: "Y29u", sort: "a b", trace: true, json: false, node: undefined };
  const rest = "--pick N --context Y29u --sort 'a b' --trace";
  // Windows has double quotes.
  const line = (...words: string[]) => commandLine("resolve", words, options).replace(/^npx /, "").replaceAll('"', "'");
  assert.equal(line("carts", "x;y"), `murmur resolve carts 'x;y' ${rest}`);
  assert.equal(line("carts", "-x"), `murmur resolve ${rest} -- carts -x`);
  const program = buildProgram({ exitCode: 0, json: false });
  const resolve = program.commands.find((each) => each.name() === "resolve");
  resolve?.action(() => {});
  program.parse(["resolve", "--pick", "1", "--sort", "-s", "--", "carts", "--node"], { from: "user" });
  assert.deepEqual([resolve?.args, resolve?.opts()], [["carts", "--node"], { pick: "1", sort: "-s" }]);
});

test("every key is printed as one line, and read back from it", async () => {
  const keys = STRANGE.filter((key) => key !== "");
  const lines: string[] = [];
  const input = Readable.from([`${keys.map(keyLine).join("\n")}\n`]);
  for await (const line of createInterface({ input })) lines.push(line);
  assert.deepEqual(lines.map(textOfLine), keys);
  assert.deepEqual(['"half', 'a "b"', '"a" b', '"\\u0061"'].map(textOfLine), ['"half', 'a "b"', '"a" b', "a"]);
  assert.deepEqual(["\u009b31m", "a\u2028b", '"a"'].map(inOneLine), ['"\\u009b31m"', '"a\\u2028b"', '"a"']);
});

const DASHED = ["-", "--", "-h", "-x", "-rf", "-5", "-NxYz_12", "--Ab9", "--help", "--json", "--node=x y", "--dry-run"];
const KEYS = [...STRANGE.filter((key) => key !== ""), ...DASHED, "\0", "a\0b", '"a\\tb"', '"\\u0061"', "base64:AA=="];

test("every key, as it is printed, is read back as an argument", () => {
  for (const write of [keyLine, keyBeforeZero, sortLine, wordFor]) {
    assert.deepEqual(KEYS.map(write).map(textOfWord), KEYS, write.name);
  }
  assert.deepEqual(KEYS.map(keyLine).map(textOfLine), KEYS);
  const ordinary = ["ada", "two words", "-NxYz_12", "größe", "a/b", "it's", "-5"];
  assert.deepEqual(ordinary.map(keyLine), ordinary);
  assert.deepEqual(['"quoted"', '"half'].map(textOfWord), ['"quoted"', '"half'], "what a user typed stays as it is");
});

test("a command takes every printed key as its KEY, and no misspelt option", async () => {
  const program = buildProgram({ exitCode: 0, json: false });
  const got: string[] = [];
  for (const name of ["put", "owners"]) {
    program.commands
      .find((each) => each.name() === name)
      ?.action((_bucket: string, key: string) => {
        got.push(key);
      });
  }
  for (const key of KEYS) {
    for (const words of [
      ["put", "users", keyLine(key), "x"],
      ["owners", "users", keyLine(key), "--json"],
    ]) {
      await program.parseAsync([...withDashedKey(program, words)], { from: "user" });
    }
  }
  assert.deepEqual(
    got,
    KEYS.flatMap((key) => [key, key]),
  );
  const mistakes = [
    "delete users --dry-run",
    "delete users -n ada",
    "delete users ada -x7",
    "keys users -x",
    "get --jsn",
  ];
  for (const line of mistakes) assert.deepEqual(withDashedKey(program, line.split(" ")), line.split(" "));
});

test("no two values are written alike, and ordinary ones as they are", () => {
  const texts = [...KEYS, "", '"hello"', '{"a":"b\\n"}', "x\ny", '"x\\ny"', "AQ==", "base64:AQ==", "(2 siblings)"];
  const lines = [...texts.map(valueLine), bytesLine(Buffer.from([1])), "(2 siblings)"];
  assert.equal(new Set(lines).size, new Set(texts).size + 2);
  assert.deepEqual(texts.map(valueLine).map(textOfWord), texts);
  for (const line of lines) assert.doesNotMatch(line, /[\p{Cc}\u2028]/u);
  const ordinary = ["", '"hello"', '{"a":"b\\n"}', "AQ==", "größe"];
  assert.deepEqual(ordinary.map(valueLine), ordinary);
});

test("a terminal gets no control characters but tabs and line breaks", () => {
  assert.equal(visible("a\tb\r\nc\n\u001b]0;x\u0007\u009b1m\rd"), "a\tb\r\nc\n\\u001b]0;x\\u0007\\u009b1m\\u000dd");
  const value = { key: "\u009b31m\u007f" };
  assert.doesNotMatch(jsonLine(value), /\p{Cc}/u);
  assert.deepEqual(JSON.parse(jsonLine(value)), value);
});

test("the width of a text counts what a reader sees, and cutting keeps within it", () => {
  assert.deepEqual(["ada", "größe", "日本", "👨‍👩‍👧", "\u001b[31mred\u001b[39m"].map(width), [3, 5, 4, 2, 3]);
  assert.deepEqual(["❤️", "𠮷", "a\u200bb"].map(width), [2, 2, 2]);
  for (const text of ["x".repeat(50), "日本".repeat(20), "👨‍👩‍👧".repeat(9)]) assert.ok(width(cut(text, 11)) <= 11);
  assert.deepEqual(blocksOf([4, 30, 30], 0), [[0, 1, 2]], "a pipe gets all columns side by side");
  assert.deepEqual(blocksOf([4, 30, 30, 30], 0, 80), [
    [0, 1, 2],
    [0, 3],
  ]);
  assert.deepEqual(blocksOf([90, 4], 0, 80), [[0], [1]]);
});
