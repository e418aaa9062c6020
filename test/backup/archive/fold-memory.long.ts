/** The memory of a fold does not grow with the archive. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { mkdtempDisposableSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { promisify } from "node:util";
import { SORTED_BYTES } from "../../../src/backup/archive/fold.js";
import { connect } from "../../../src/machine/storage/open.js";

const VALUE_BYTES = 800;
const MIB = 1024 * 1024;

/** Runs code in a new process. That inherits the peak of this one, which therefore must not write the archive. */
async function outputOf(code: string): Promise<string> {
  const module = JSON.stringify(import.meta.resolve("../../../bench/archive/fold.js"));
  const words = ["--input-type=module", "--eval", `import { foldArchive, writeArchive } from ${module}; ${code}`];
  return (await promisify(execFile)(process.execPath, words)).stdout;
}

test("a fold of ten times the size that it sorts at once needs memory for only a few such batches", async (context) => {
  using folder = mkdtempDisposableSync(join(tmpdir(), "murmur-fold-"));
  const root = JSON.stringify(folder.path);
  const records = Math.ceil((10 * SORTED_BYTES) / VALUE_BYTES);
  await outputOf(`writeArchive(${root}, ${records}, (count) => String(count).padEnd(${VALUE_BYTES}));`);

  const output = await outputOf(`
    const before = process.memoryUsage.rss();
    const increment = await foldArchive(${root});
    console.log(JSON.stringify({ increment, before, peak: 1024 * process.resourceUsage().maxRSS }));`);
  const { increment, before, peak } = JSON.parse(output);
  const growth = `the process grew from ${Math.round(before / MIB)} to ${Math.round(peak / MIB)} MiB`;
  context.diagnostic(growth);
  assert.ok(peak - before < 6 * SORTED_BYTES, growth);

  const folded = connect(increment);
  const rows = folded.prepare("SELECT count(*) FROM rows").pluck().get();
  folded.close();
  assert.equal(rows, records + 1, "the records and the mark");
});
