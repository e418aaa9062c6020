/**
 * Finds the code in README.md and docs/ that is run as a test: each code block below a line `<!-- sample: NAME -->`.
 *
 * `node dist/test/samples.js FOLDER [PAGE]` writes each sample to a file with its name.
 */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { manualPages } from "./names-below.js";

const ROOT = join(import.meta.dirname, "../../");
const SAMPLE = /^<!-- sample: (\S+) -->\n```\w*\n(.*?)^```$/gms;

/** All code blocks. */
const FENCE = /^```\w*\n(.*?)^```$/gms;
/** Code that readers can run: it imports the package. */
const IMPORT = /from ['"]murmurdb/;

/** Its samples need the optional peers, and buckets of their own: .ci/peers runs them. */
export const OF_PEERS = join("docs", "documents.md");
/** Its sample needs the interpreter, which is an optional peer too. */
const OF_SCRIPTS = join("docs", "redis.md");
/** Their programs build on each other, in a cluster of their own: walkthroughs.long.ts runs them. */
export const WALKTHROUGHS = ["tutorial.md", "data-modelling.md", "regions.md"].map((name) => join("docs", name));
const PAGES = ["README.md", ...manualPages().map((name) => join("docs", name))];
const OF_SAMPLES = PAGES.filter((page) => ![OF_PEERS, OF_SCRIPTS, ...WALKTHROUGHS].includes(page));

/** The samples by name. Throws if code that imports the package is not marked as a sample. */
export function samples(pages = OF_SAMPLES): Map<string, string> {
  const found = new Map<string, string>();
  for (const page of pages) {
    const text = readFileSync(join(ROOT, page), "utf8");
    for (const [, name, code] of text.matchAll(SAMPLE)) {
      // Several pages may have the same sample, if it is identical.
      if ((found.get(name as string) ?? code) !== code) throw new Error(`${page}: another page has another ${name}`);
      found.set(name as string, code as string);
    }
    const known = new Set(found.values());
    for (const [, code] of text.matchAll(FENCE)) {
      if (known.has(code as string) || !IMPORT.test(code as string)) continue;
      throw new Error(`${page}: code that imports murmurdb needs the line <!-- sample: NAME.mjs --> above it`);
    }
  }
  return found;
}

if (import.meta.main) {
  const [folder, page] = process.argv.slice(2) as [string, string?];
  for (const [name, code] of samples(page === undefined ? undefined : [page])) writeFileSync(join(folder, name), code);
}
