/**
 * A result for the terminal: settings, sentence, table, curves, counts and warnings.
 */
import { visible } from "../output/one-line.js";
import { paint, table } from "../output/terminal.js";
import { countLines, distributions, FLOOR_TEXT, settingLines, tableRows } from "./describe.js";
import { decadesOf, place, powersOf, tickText } from "./svg.js";
import type { BenchResult } from "./verdict.js";

/** The rows of the curves: each has about half of the reads above it that the one before has. */
const PERCENTS = [50, 80, 90, 95, 98, 99, 99.5, 99.8, 99.9, 99.95, 99.98, 99.99];
const PLOT_CELLS = 60;
const LABEL_CELLS = 8;
const MARKS = { floor: ["·", "dim"], reference: ["○", "yellow"], subject: ["●", "cyan"] } as const;

export function resultText(result: BenchResult): string {
  const rows = tableRows(result);
  const right = [...(rows[0] ?? []).keys()].slice(1);
  const blocks = [
    settingLines(result).map(([subject, text]) => `${`${subject}:`.padEnd(9)}${visible(text)}`),
    [paint("bold", result.verdict.sentence)],
    [
      table(
        rows.map((row) => row.map(visible)),
        right,
      ),
    ],
    plotLines(result),
    ...countLines(result).map((lines) => lines.map(visible)),
    [`floor: ${FLOOR_TEXT}`, ...result.warnings.map((warning) => `${paint("yellow", "warning:")} ${warning}`)],
  ];
  return blocks.flatMap((lines) => (lines.length === 0 ? [] : lines.join("\n"))).join("\n\n");
}

/** The percentiles of each side as marks over a logarithmic axis. */
function plotLines(result: BenchResult): string[] {
  const curves = distributions(result);
  const rows = PERCENTS.map((percent) => ({
    percent,
    times: curves.map(({ reads }) => reads.quantile(percent / 100)),
  }));
  const known = rows.filter(({ times }) => times.some((ms) => ms !== undefined));
  if (known.length === 0) return [];
  const decades = decadesOf(known.flatMap(({ times }) => times.flatMap((ms) => ms ?? [])));
  const cellOf = (ms: number) => Math.round(place(ms, decades) * PLOT_CELLS);
  const marks = curves.map(({ kind }) => paint(MARKS[kind][1], MARKS[kind][0]));
  const lines = known.map(({ percent, times }) => {
    const cells = Array.from({ length: PLOT_CELLS + 1 }, () => " ");
    // Where two meet, the floor gives way.
    for (const [index, ms] of [...times.entries()].reverse())
      if (ms !== undefined) cells[cellOf(ms)] = marks[index] as string;
    return `${`p${percent}`.padEnd(LABEL_CELLS - 1)}│${cells.join("")}`.trimEnd();
  });
  const ticks = powersOf(decades);
  const axis = Array.from({ length: PLOT_CELLS + 1 }, (_, cell) =>
    ticks.some((ms) => cellOf(ms) === cell) ? "┬" : "─",
  );
  const numbers = ticks.reduce((line, ms) => line.padEnd(LABEL_CELLS + cellOf(ms)) + tickText(ms), "");
  const legend = curves.map(({ name }, index) => `${marks[index]} ${visible(name)}`).join("   ");
  return [...lines, `${"└".padStart(LABEL_CELLS)}${axis.join("")}`, `${numbers} ms`, " ".repeat(LABEL_CELLS) + legend];
}
