/** The tables of a comparison, made of the rounds of its arms. */
import { merged } from "../../src/testing/load/report.js";
import { THIS_BUILD } from "../release/builds.js";
import type { Cell, Row, Table } from "./report.js";
import type { Arm } from "./rounds.js";
import { ratioSpread, spreadOf } from "./spread.js";

function ratesOf({ rounds }: Arm): number[] {
  return rounds.map(({ answers, seconds }) => answers / seconds);
}

/** There is no ratio to an arm that has had a round without an answer. */
export function ratioOf(arm: Arm, reference: Arm): Cell {
  return ratesOf(reference).includes(0) ? undefined : ratioSpread(ratesOf(arm), ratesOf(reference));
}

/** The rate of this build in each row, and its ratio to that of each other store. */
export function ratioTable(title: string, arms: readonly Arm[]): Table {
  const rowOf = (ours: Arm): Row => {
    const others = arms.filter((arm) => arm.row === ours.row && arm !== ours);
    const ratios = others.map((arm) => [`of ${arm.store.name}`, ratioOf(ours, arm)]);
    return { row: ours.row, "calls/s": spreadOf(ratesOf(ours)), ...Object.fromEntries(ratios) };
  };
  return tableOf(title, arms.filter(({ store }) => store.name === THIS_BUILD.name).map(rowOf));
}

/** The figures of each arm, with further cells from `more`. */
export function detailTable<Each extends Arm>(arms: readonly Each[], more: (arm: Each) => Row = () => ({})): Table {
  const rowOf = (arm: Each): Row => ({
    row: arm.row,
    store: arm.store.name,
    "calls/s": spreadOf(ratesOf(arm)),
    "p50 ms": quantileOf(arm, 0.5),
    "p99 ms": quantileOf(arm, 0.99),
    ...more(arm),
    "client us": perAnswer(arm.rounds, ({ cpuMicros }) => cpuMicros),
    "servers us": perAnswer(arm.rounds, ({ serversMicros }) => serversMicros),
  });
  return tableOf("Each store (us: CPU time for a call, of the clients and of all nodes)", arms.map(rowOf));
}

/** The rates of the single rounds in their order, which shows a drift. */
export function samplesOf(arms: readonly Arm[]): object[] {
  return arms.map((arm) => ({ row: arm.row, store: arm.store.name, perSecond: ratesOf(arm) }));
}

export function quantileOf({ rounds }: Arm, share: number): number | undefined {
  return merged(rounds.map(({ tookMs }) => tookMs)).quantile(share);
}

export function perAnswer<Report extends { readonly answers: number }>(
  reports: readonly Report[],
  amountOf: (report: Report) => number | undefined,
  unit = 1,
): Cell {
  const amount = reports.reduce((sum, report) => sum + (amountOf(report) ?? Number.NaN), 0);
  const each = amount / reports.reduce((sum, { answers }) => sum + answers, 0) / unit;
  return Number.isFinite(each) ? each : undefined;
}

/** The columns are those that the rows have. Those with texts are the labels. */
export function tableOf(title: string, rows: readonly Row[]): Table {
  const names = [...new Set(rows.flatMap((row) => Object.keys(row)))];
  return { title, columns: names.map((name) => ({ name, isLabel: typeof rows[0]?.[name] === "string" })), rows };
}
