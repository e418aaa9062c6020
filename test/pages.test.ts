/** The pages in docs/ that list things of the code are complete, and list nothing that is gone. */
import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { test } from "node:test";
import { z } from "zod";
import * as client from "../src/client/client.js";
import { clusterShape } from "../src/server/cluster-file/schema.js";
import { PROBLEMS } from "../src/server/http/problem.js";
import { METRICS, type Metric } from "../src/server/system/metrics.js";
import { pageText, ROOT, renewed, TABLES } from "./pages.js";
import { keysOf } from "./released-names.js";

for (const page of Object.keys(TABLES)) {
  test(`${page} has the tables that the code makes`, () => {
    const text = pageText(page);
    assert.equal(text, renewed(page, text), `${page}: \`npm run build && node dist/test/pages.js\` writes it anew`);
  });
}

test("docs/README.md leads to every page", () => {
  const index = pageText("docs/README.md");
  const pages = readdirSync(new URL("docs/", ROOT), { recursive: true, encoding: "utf8" }).filter(
    (name) => name.endsWith(".md") && name !== "README.md",
  );
  const missing = pages.filter((name) => !index.includes(`](${name}) |`));
  assert.deepEqual(missing, []);
});

test("docs/reference/client.md has each method of a bucket, and each class that the client exports", () => {
  const headings = pageText("docs/reference/client.md").match(/(?<=^##+ ).*/gm) as string[];
  const declared = /^export interface Bucket<[^\n]*\{$.*?^\}/ms.exec(pageText("src/client/bucket-types.ts"))?.[0] ?? "";
  const methods = [...declared.matchAll(/^ {2}(\w+)[<(]/gm)].map(([, name]) => `bucket.${name}`);
  assert.ok(methods.includes("bucket.get"));
  const missing = [...methods, ...Object.keys(client)].filter((name) => !headings.includes(name));
  assert.deepEqual(missing, []);
});

test("docs/reference/configuration.md has each key of a cluster file, and no others", () => {
  const named = [...pageText("docs/reference/configuration.md").matchAll(/^\| `([^`]+)` \| /gm)].map(
    ([, key]) => key as string,
  );
  const { defaults, ...others } = clusterShape.shape;
  assert.equal(defaults, others.buckets.unwrap().unwrap().valueType, "defaults has the keys of a bucket");
  assert.deepEqual(named.toSorted(), keysOf(z.object(others), "").toSorted());
});

test("docs/reference/http.md has each code of a problem with its status, and no others", () => {
  const told = [...pageText("docs/reference/http.md").matchAll(/^\| (\d{3}) \| (\S+) \| /gm)].map(
    ([, status, code]) => `${status} ${code}`,
  );
  const known = Object.entries(PROBLEMS).map(([code, { status }]) => `${status} ${code}`);
  assert.deepEqual(told.toSorted(), known.toSorted());
});

/** A call of the port Meter, with its labels if they are written out. */
const METERED =
  /\.(count|gauge|time)\(\s*"(murmur_\w+)"(?:,\s*(?!\{)[^{},()]+)?(?:,\s*\{([^{}]*)\})?(?:,[^{}();]*)?,?\s*\)/g;
const KINDS = { count: "counter", gauge: "gauge", time: "histogram" } as const;

test("the table of metrics has each metric that the code uses, with its kind and labels, and no others", () => {
  const sources = readdirSync(new URL("src/", ROOT), { recursive: true, encoding: "utf8" })
    .filter((name) => name.endsWith(".ts") && !/^(server\/system\/metrics\.ts$|sim\/|testing\/load\/|cli\/)/.test(name))
    .map((name) => pageText(`src/${name}`));
  const counted = sources.flatMap((text) => [...text.matchAll(/"(murmur_\w+)"/g)].map(([, name]) => name as string));
  assert.deepEqual([...new Set(counted)].toSorted(), Object.keys(METRICS).toSorted());
  const uses = sources.flatMap((text) => [...text.matchAll(METERED)]);
  assert.ok(uses.length > 55, `${uses.length} uses were understood`);
  for (const [use, method, name, literal] of uses) {
    const { kind, labels } = METRICS[name as string] as Metric;
    assert.equal(kind, KINDS[method as keyof typeof KINDS], use);
    if (literal === undefined) continue;
    const keys = literal.split(",").flatMap((part) => part.split(":", 1)[0]?.trim() || []);
    assert.deepEqual(keys.toSorted(), Object.keys(labels).toSorted(), use);
  }
});
