/** The pages in docs/ that list things of the code are complete, and list nothing that is gone. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { parse, parseDocument } from "yaml";
import * as client from "../src/client/client.js";
import { parseClusterFile } from "../src/cluster-file/cluster-file.js";
import { clusterShape } from "../src/cluster-file/schema.js";
import { METRICS, type Metric } from "../src/machine/system/metrics.js";
import { manualPages, namesBelow } from "./names-below.js";
import { pageText, ROOT, renewed, TABLES } from "./pages.js";
import { settings } from "./reference/settings.js";

for (const page of Object.keys(TABLES)) {
  test(`${page} has the tables that the code makes`, () => {
    const text = pageText(page);
    assert.equal(text, renewed(page, text), `${page}: \`npm run build && node dist/test/pages.js\` writes it anew`);
  });
}

test("docs/README.md leads to every page", () => {
  const index = pageText("docs/README.md");
  const pages = manualPages().filter((name) => name !== "README.md");
  const missing = pages.filter((name) => !index.includes(`](${name})`));
  assert.deepEqual(missing, []);
});

test("docs/reference/client.md has each method of a bucket, and each class that the client exports", () => {
  const headings = pageText("docs/reference/client.md").match(/(?<=^##+ ).*/gm) as string[];
  const declared =
    /^export interface Bucket<[^\n]*\{$.*?^\}/ms.exec(pageText("src/client/types/bucket-types.ts"))?.[0] ?? "";
  const methods = [...declared.matchAll(/^ {2}(\w+)[<(]/gm)].map(([, name]) => `bucket.${name}`);
  assert.ok(methods.includes("bucket.get"));
  const missing = [...methods, ...Object.keys(client)].filter((name) => !headings.includes(name));
  assert.deepEqual(missing, []);
});

test("docs/reference/client.md shows a method with the options that it inherits, and without helper types", () => {
  const page = pageText("docs/reference/client.md");
  const optionsOf = (method: string): string[] => {
    const section = page.split(/\n###? /).find((each) => each.startsWith(`${method}\n`)) ?? "";
    const named = section.match(/(?<=^- \[?`|^(Also|Options:).* `|^(Also|Options:) `)\w+/gm) ?? [];
    const base = section.includes("all [common options]")
      ? "Common options"
      : /everything from \[(.*?)\]/.exec(section)?.[1];
    return [...named, ...(base === undefined ? [] : optionsOf(base))].sort();
  };
  const missing = ["ttl", "fence", "sort", "timeoutMs", "consistency"].filter(
    (name) => !optionsOf("bucket.put").includes(name),
  );
  assert.deepEqual(missing, []);
  assert.deepEqual(
    optionsOf("bucket.getMany"),
    optionsOf("bucket.get").filter((name) => name !== "sort" && name !== "written"),
  );
  assert.deepEqual(optionsOf("bucket.exists"), optionsOf("bucket.get"));
  assert.deepEqual(optionsOf("db.publish"), ["signal", "timeoutMs"]);
  assert.ok(optionsOf("new MurmurClient").includes("onlyGivenNodes"));
  assert.match(page, /### SessionBucket\n[^#]*\[get\]\(#bucketget\)/);
  assert.ok(optionsOf("db.bucket").includes("schema"));
  assert.equal(page.match(/^### (\w+Options|Single\w*|WithValue|Abort)$/gm), null);
});

test("a default that docs/reference/configuration.md names is what a file without that key gets", () => {
  const text =
    "{ cluster: demo, nodes: [{ id: n1, host: 127.0.0.1, http: 1, peer: 2 }], buckets: { NAME: {} }, archive: { folder: archive } }";
  const effectOf = (file: string): unknown => {
    const config = parseClusterFile(file, "cluster.yaml");
    assert.ok(!Array.isArray(config), file);
    // A file may write out what is the default anyway: that is noted, but changes nothing.
    return { ...config, writtenKeys: undefined };
  };
  // Only a bucket of rows has cells, and only a rule has a database.
  const literal = settings().filter(
    ({ key, fallback }) => /^(`[^`]+`|\d+)$/.test(fallback) && !/\.(cells|db)$/.test(key),
  );
  assert.ok(literal.length >= 10);
  for (const { key, fallback } of literal) {
    const file = parseDocument(text);
    file.setIn(key.replace("[]", ".0").split("."), parse(fallback.replaceAll("`", "")));
    assert.deepEqual(effectOf(String(file)), effectOf(text), key);
  }
  const { defaults, buckets } = clusterShape.shape;
  assert.equal(defaults, buckets.unwrap().unwrap().valueType, "defaults has the keys of a bucket");
});

/** A call of the port Meter, with its labels if they are written out. */
const METERED =
  /\.(count|gauge|time)\(\s*"(murmur_\w+)"(?:,\s*(?!\{)[^{},()]+)?(?:,\s*\{([^{}]*)\})?(?:,[^{}();]*)?,?\s*\)/g;
const KINDS = { count: "counter", gauge: "gauge", time: "histogram" } as const;

test("the table of metrics has each metric that the code uses, with its kind and labels, and no others", () => {
  const sources = namesBelow(new URL("src/", ROOT))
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
