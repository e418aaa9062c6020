/**
 * A bench run tiny: that it runs, closes what it opens, and says what it found in
 * the one shape that table and picture are made of. No timing.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { BENCHES } from "../../bench/benches.js";
import { type Cell, chartText, circumstances, type Result, type Table, tableText } from "../../bench/shared/report.js";
import { setLimitsFromTest } from "../../bench/shared/test-limits.js";
import { DETECTS_FAILURES_SLOWLY } from "../patience.js";

const OPTIONS = { quick: true, tiny: true } as const;
export const MEASURED = circumstances(OPTIONS);

/** The benches are dealt out to so many files, so that each file stays far below its time limit. */
const SHARDS = 4;
/** run.long.ts runs this bench, with a profile. */
export const REDIS = "redis";
/** These benches fail if a single request does. So no-failed-request.long.ts runs them, with no other test beside it. */
export const NO_FAILED_REQUEST = ["many-nodes", "sessions"];
/** `mild-faults` runs the code of this bench, and cli/bench.long.ts its fault. */
const TAIL = "tail";

/** From now on, the benches of this process outlast the stalls of a busy machine. Some of them kill nodes. */
export function makeBenchesPatient(): void {
  setLimitsFromTest(DETECTS_FAILURES_SLOWLY);
}

/** Declares a test for each bench of a shard. Shards count from 1. */
export function testBenches(shard: number): void {
  makeBenchesPatient();
  const elsewhere = [REDIS, TAIL, ...NO_FAILED_REQUEST];
  const dealt = [...BENCHES.keys()].filter((name) => !elsewhere.includes(name));
  const names = dealt.filter((_, index) => index % SHARDS === shard - 1);
  for (const name of names) test(`bench ${name}`, () => assertRuns(name));
}

/** Runs a bench tiny and looks at what it says. */
export async function assertRuns(name: string): Promise<void> {
  const load = BENCHES.get(name)?.load;
  assert.ok(load !== undefined, `there is no bench ${name}`);
  const result = await (await load()).run(OPTIONS);
  assert.equal(result.name, name);
  assert.equal(result.command, `npm run bench -- ${name}`);
  assert.ok(result.hasFailed !== true, tableText(result, MEASURED));
  assertShape(result);
}

function assertShape(result: Result): void {
  for (const table of [result, ...(result.more ?? [])]) assertTable(table);
  const lines = tableText(result, MEASURED).split("\n");
  assert.deepEqual([lines[0], lines[1]?.includes(process.version)], [result.title, true]);
  const picture = chartText(result, MEASURED);
  const curves = (result.timeline ?? result).panels?.flatMap((panel): readonly object[] => panel.curves);
  const [mark, count] =
    curves === undefined ? ['<rect class="bar', result.rows.length] : ['<path class="curve', curves.length];
  assert.equal(picture.split(mark).length - 1, count, "a bar for each row, or every curve");
  assert.doesNotMatch(picture, /NaN|Infinity|undefined/);
}

function assertTable({ columns, rows }: Table): void {
  const names = columns.map((column) => column.name);
  assert.equal(new Set(names).size, names.length, "columns are told apart by their names");
  assert.ok(rows.length > 0);
  for (const row of rows) {
    for (const [name, cell] of Object.entries(row)) {
      assert.ok(names.includes(name), `${name} is no column`);
      assert.ok(isSound(cell), `${name} holds ${JSON.stringify(cell)}`);
    }
  }
}

/** A measure is a number above zero, and its median lies between its least and its most. */
function isSound(cell: Cell): boolean {
  if (typeof cell === "number") return Number.isFinite(cell);
  if (typeof cell !== "object") return true;
  return cell.least > 0 && cell.least <= cell.median && cell.median <= cell.most && Number.isFinite(cell.most);
}
