/** The progress line of an import follows the stored records, however far ahead the file has been read. */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { gzipSync } from "node:zlib";
import { Forecast } from "../../src/cli/import/forecast.js";
import { recordsOf } from "../../src/cli/import/records.js";
import { openSource } from "../../src/cli/import/source.js";
import { temporaryFolder } from "./harness.js";

const OPTIONS = { key: ["id"], separator: ":", sort: undefined, value: undefined, type: "register", hasCells: false };
const IDS = Array.from({ length: 1000 }, (_, at) => 1000 + at);
const UNEVEN = `id,note\n${IDS.map((id) => `${id},${id < 1200 ? "x".repeat(100) : ""}\n`).join("")}`;

/** The forecast for a file of which so many records have been read, after an earlier run that stored `resumed`. */
async function forecastOf(content: string | Buffer, read: number, resumed = 0): Promise<Forecast> {
  const file = join(temporaryFolder(), "records");
  writeFileSync(file, content);
  const { unit, records } = recordsOf(await openSource(file, undefined), OPTIONS);
  const forecast = new Forecast(unit, { records: resumed, failed: 0 });
  await forecast.measure(() => openSource(file, undefined), new AbortController().signal);
  let count = 0;
  for await (const _ of forecast.counting(records)) if (++count === read) break;
  return forecast;
}

test("a quarter of the records is a quarter of the import", async () => {
  const array = JSON.stringify(IDS.map((id) => ({ id })));
  for (const content of [UNEVEN, gzipSync(UNEVEN), Buffer.from(`\ufeff${UNEVEN}`, "utf16le"), array]) {
    for (const read of [300, 900, Infinity]) {
      const { share = 0 } = (await forecastOf(content, read)).stateAt({ records: 240, failed: 10 }, 1000);
      assert.equal(Math.round(share * 100), 25);
    }
  }
});

test("the time that is left goes by the pace of this run", async () => {
  const forecast = await forecastOf(UNEVEN, Infinity, 500);
  assert.equal(forecast.stateAt({ records: 500, failed: 0 }, 1000).text, "500 records, 0/s");
  assert.match(forecast.stateAt({ records: 600, failed: 0 }, 10_000).text, /^600 records, 10\/s, 40 s left$/);
});
