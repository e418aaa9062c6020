/** Rules for the source code that the linter cannot check. Each failure names the file. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { test } from "node:test";
import { LIMITS } from "../src/core/config/limits.js";
import { namesBelow } from "./names-below.js";

const root = join(import.meta.dirname, "../../");

function filesBelow(folder: string): string[] {
  return namesBelow(join(root, folder))
    .filter((name) => name.endsWith(".ts"))
    .map((name) => `${folder}/${name}`)
    .sort();
}

const sources = filesBelow("src");
const everything = [...sources, ...filesBelow("test"), ...filesBelow("bench")];
const textOf = (file: string) => readFileSync(join(root, file), "utf8");

function offendersOf(files: readonly string[], pattern: RegExp): string[] {
  return files.filter((file) => pattern.test(textOf(file)) && !file.endsWith("tidy.test.ts"));
}

test("every source file opens with a comment", () => {
  const silent = sources.filter(
    (file) =>
      !textOf(file)
        .replace(/^#!.*\n/, "")
        .startsWith("/**\n"),
  );
  assert.deepEqual(silent, []);
});

test("folders are not too deep", () => {
  const deep = sources.filter((file) => file.split("/").length > 5);
  assert.deepEqual(deep, [], "folders are three deep");
});

test("machine/ and sim/ implement the same ports", () => {
  for (const port of ["clock", "random", "transport", "storage", "meter"]) {
    for (const body of ["machine", "sim"]) {
      const file = new RegExp(`^src/${body}/(${port}/|system/)?${port}\\.ts$`);
      assert.notEqual(
        sources.find((each) => file.test(each)),
        undefined,
        `${body}/${port}.ts`,
      );
    }
  }
});

test("every limit has a unit, a reason, a default within its range, and code that applies it", () => {
  const users = sources
    .filter((file) => !/^src\/core\/config\/(core-)?limits\.ts$/.test(file))
    .map(textOf)
    .join("\n");
  for (const [name, { value, least, most, reason }] of Object.entries(LIMITS)) {
    assert.match(
      name,
      /(Buckets|Bytes|Ids|Ms|Rows|Ranges|Blocks|Threads|Tokens|Items|Keys|Peers|Factor|connections|siblings(Warn)?|Listeners|Leaves|Percent|Pending|Tombstones|Updates)(Max|Min)?$/,
      `${name}: the unit comes last, but for Max and Min`,
    );
    assert.ok(least <= value && value <= most, `${name}: the default lies outside its own range`);
    assert.ok(reason.length > 20, `${name}: a reason is a sentence`);
    assert.match(users, new RegExp(`\\b${name}\\b`), `${name}: no code applies this limit`);
  }
});

test("no callback in the core has a default, which would hide that its wiring was forgotten", () => {
  const core = sources.filter((file) => file.startsWith("src/core/"));
  assert.deepEqual(offendersOf(core, /\) => [\w[\] ]+ = \([\w, ]*\) =>|\bon[A-Z]\w*\?[(:]/), []);
});

test("nothing is left for later, and nothing is switched off", () => {
  assert.deepEqual(offendersOf(everything, /TODO|FIXME|XXX|@ts-ignore|@ts-expect-error/), []);
  assert.deepEqual(offendersOf(everything, /biome-ignore(?! lint\/complexity\/noExcessiveCognitiveComplexity:)/), []);
  assert.deepEqual(offendersOf(everything, /\b(test|it|describe)\.(only|todo)\(/), []);
});

/**
 * The functions that may exceed the linter's limit on cognitive complexity, by the first name in their line. Each has a
 * comment that exempts it alone, which the linter refuses once the function is simple enough. This list only shrinks.
 */
const TOO_COMPLEX: readonly string[] = [
  "bench/archive/archive.ts: rows",
  "src/api/query.ts: parseQuery",
  "src/cli/connection/cluster.ts: ask",
  "src/cli/export/export.ts: exportBucket",
  "src/cli/export/field-table.ts: cells",
  "src/cli/stores/backup.ts: backup",
  "src/core/cluster-log/next-command.ts: awaited",
  "src/core/crdt/packed/packed-merge.ts: walkBoth",
  "src/server/layout/bucket-creation.ts: creation",
  "src/sim/checkers/index-entries.ts: wrongEntryAt",
  "test/cluster/torture/torturer.ts: disturb",
  "test/core/coordinator/ids.test.ts: test",
  "test/server/http/openapi.test.ts: property",
];

test("no further function is exempt from the limit on complexity", () => {
  const exempt = offendersOf(everything, /biome-ignore/).flatMap((file) =>
    [...textOf(file).matchAll(/biome-ignore.*\s+(.*)/g)].map(([, line]) => `${file}: ${line?.match(/\w+(?=\(|:| =)/)}`),
  );
  assert.deepEqual(exempt.sort(), TOO_COMPLEX, "simplify a new function, and take a simplified one off the list");
});

/** The torture runs by the clock, because its faults last for a time. The other two are the tools of all tests. */
const KEEPS_TIME = /^test\/(cluster\/torture\/|eventually\.ts|run\.ts)/;
const tests = everything.filter((file) => file.startsWith("test/") && !KEEPS_TIME.test(file));

test("no test sleeps", () => {
  assert.deepEqual(offendersOf(tests, /setTimeout[^;]*from "node:timers\/promises"|setTimeout\(\s*resolve/), []);
});

test("no loop of a test waits without a deadline", () => {
  // A loop that does not count its rounds, with the lines that are indented below it and the condition of a `do`.
  const loop = /^( *)(?:for \(.* of .*\) )?(?:while \(|do |for \([^;\n]*; ?;).*(?:\n+\1 .*)*(?:\n\1\} while .*)?/gm;
  const waits = /\bawait\b|\.(step|run)\(/;
  // A load in the background ends when its test says so.
  const ends = /deadline|performance\.now\(\)|^ *while \(!(this\.)?is(Over|Stopped)\)/;
  // The program of the upgrades runs in a project of its own, where it cannot import the helpers.
  const endless = tests
    .filter((file) => file !== "test/cluster/upgrade/program.ts")
    .flatMap((file) =>
      (textOf(file).match(loop) ?? [])
        .filter((text) => waits.test(text) && !ends.test(text))
        .map((text) => `${file}: ${text.trim().split("\n")[0]}`),
    );
  assert.deepEqual(endless, [], "use `eventually` or `Deadline` of test/eventually.ts");
});

test("each wrapped library is imported by one module", () => {
  const wrapped = {
    murmurhash3js: "src/util/hash.ts",
    "prom-client": "src/machine/system/meter.ts",
    pino: "src/machine/system/log.ts",
    "@peculiar/x509": "src/cli/setup/certificates.ts",
  };
  for (const [library, home] of Object.entries(wrapped)) {
    assert.deepEqual(offendersOf(sources, new RegExp(`(from |import\\()"${library}"`)), [home]);
  }
});

test("the lock files name no registry", () => {
  assert.doesNotMatch(textOf("package-lock.json"), /"resolved"/);
  assert.doesNotMatch(textOf("docs/.vitepress/package-lock.json"), /"resolved"/);
});

test("ignored files are not imported, and committed files are small", (context) => {
  const listed = spawnSync("git", ["ls-files", "-z"], { cwd: root, encoding: "utf8" });
  if (listed.status !== 0) {
    assert.ok(process.env.MURMUR_REQUIRE_ALL !== "1", "this is not a git checkout");
    return context.skip("not a git checkout");
  }
  const files = listed.stdout.split("\0").filter((file) => file !== "" && existsSync(join(root, file)));
  const large = files.filter((file) => readFileSync(join(root, file)).length > 300_000);
  assert.deepEqual(large, []);
  assert.deepEqual(
    files.filter((file) => dirname(file).startsWith("dist")),
    [],
  );
});

test("every export is imported by another file", () => {
  const words = everything.map((file) => [file, new Set(textOf(file).match(/\w+/g))] as const);
  const unused: string[] = [];
  for (const file of sources.filter((each) => each !== "src/index.ts")) {
    for (const [, name] of textOf(file).matchAll(/^export (?:abstract )?(?:class|function|const) (\w+)/gm)) {
      if (!words.some(([other, all]) => other !== file && all.has(name as string))) unused.push(`${file}: ${name}`);
    }
  }
  assert.deepEqual(unused, []);
});

test("each run of fast-check is awaited, because a test that does not wait for it may pass whatever it finds", () => {
  assert.deepEqual(offendersOf(everything, /(?<!await )\bfc\.(assert|sample|check)\(/), []);
});
