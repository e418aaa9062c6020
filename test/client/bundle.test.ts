/** The client works in a bundle: bundlers find all that it loads, because it is named in import statements. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { test } from "node:test";

const CLIENT = join(import.meta.dirname, "../../src/client/client.js");
const IMPORT = /^(?:import|export|\}) .*\bfrom "(.+)";$|\bimport\("(.+?)"\)/gm;
/** What bundlers do not follow, or what has another meaning in a CommonJS bundle. */
const UNSEEN = /\bcreateRequire\b|\bimport\.meta\b|\brequire\(|\bimport\((?!")/;

test("the client loads nothing by a name that bundlers do not see, and little in all", () => {
  const files = new Set<string>();
  const packages = new Set<string>();
  const visit = (file: string) => {
    if (files.has(file)) return;
    files.add(file);
    const code = readFileSync(file, "utf8").replace(/\/\*.*?\*\//gs, "");
    assert.doesNotMatch(code, UNSEEN, file);
    for (const [, from, name = from as string] of code.matchAll(IMPORT)) {
      if (name.startsWith(".")) visit(join(dirname(file), name));
      else if (!name.startsWith("node:")) packages.add(name);
    }
  };
  visit(CLIENT);
  assert.ok(files.size > 20);
  assert.deepEqual([...packages], ["murmurhash3js"]);
});
