/**
 * A result for a colleague: one page of HTML that needs no other file, or its picture alone.
 */
import { countLines, FLOOR_TEXT, machineText, panelOf, settingLines, tableRows } from "./describe.js";
import { curveChart, escaped } from "./svg.js";
import type { Judged } from "./verdict.js";

const STYLE = `
  body { margin: 0; background: #f3f5f7; color: #1f2933; font: 15px/1.5 system-ui, "Segoe UI", Helvetica, Arial, sans-serif }
  main { max-width: 880px; margin: 0 auto; padding: 36px 20px 48px; overflow-wrap: anywhere }
  header p, .note, dt, thead th { color: #616e7c }
  header p { margin: 0 }
  h1 { margin: 6px 0 24px; font-size: 27px; line-height: 1.25; font-weight: 650 }
  h2 { margin: 0 0 10px; font-size: 16px }
  section { margin-top: 16px; padding: 18px 20px; background: #fff; border: 1px solid #e4e7eb; border-radius: 10px; overflow-x: auto }
  section.picture { padding: 6px }
  section.warnings { background: #fff8e6; border-color: #f0d48a }
  svg { display: block; min-width: 560px }
  ul { margin: 0; padding-left: 20px }
  table { width: 100%; border-collapse: collapse; font-variant-numeric: tabular-nums; white-space: pre }
  th, td { padding: 5px 0 5px 14px; text-align: right; font-weight: 400 }
  th:first-child { padding-left: 0; text-align: left }
  tbody tr { border-top: 1px solid #e4e7eb }
  .note { margin: 12px 0 0; font-size: 13px }
  dl { display: grid; grid-template-columns: max-content 1fr; gap: 4px 20px; margin: 0 }
  dd { margin: 0 }
  pre { margin: 0; white-space: pre-wrap; font: 14px ui-monospace, Menlo, Consolas, monospace }`;

const METHOD =
  "Requests are sent when they are due, whatever the answers do, and their time counts from then. " +
  `The floor is ${FLOOR_TEXT}. A percentile is shown if ten requests lie above it.`;
const SPREAD =
  "The spread has 99.8 % of the ratios that come from drawing the rounds again; a difference counts if 1 is outside of it.";

export function resultSvg(result: Judged): string {
  return curveChart({ title: "How long reads took", panels: [panelOf(result)], footer: machineText() });
}

/** `command`: the command line that measures it again. */
export function resultHtml(result: Judged, command: string): string {
  const { verdict, warnings, ratios } = result;
  const [head = [], ...rows] = tableRows(result);
  const cellsOf = ([name = "", ...cells]: readonly string[]) =>
    `<tr>${tag("th", name)}${head
      .slice(1)
      .map((_, column) => tag("td", cells[column] ?? ""))
      .join("")}</tr>`;
  const settings = settingLines(result).map(([subject, text]) => tag("dt", subject) + tag("dd", text));
  const counts = countLines(result).map((lines) => `<li>${lines.map(escaped).join("<br>")}</li>`);
  const warned = warnings.map((warning) => tag("li", warning)).join("");
  return `<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'">
${tag("title", `murmur bench: ${verdict.sentence}`)}
<style>${STYLE}
</style>
</head>
<body>
<main>
<header>${tag("p", `MurmurDB bench, ${machineText()}`)}${tag("h1", verdict.sentence)}</header>
${warned === "" ? "" : `<section class="warnings"><h2>Warnings</h2><ul>${warned}</ul></section>`}
<section class="picture">${resultSvg(result)}</section>
<section><h2>Latency</h2>
<table><thead><tr>${head.map((name) => tag("th", name)).join("")}</tr></thead>
<tbody>${rows.map(cellsOf).join("\n")}</tbody></table>
<p class="note">${escaped(ratios.size === 0 ? METHOD : `${METHOD} ${SPREAD}`)}</p></section>
<section><h2>Settings</h2><dl>${settings.join("\n")}</dl></section>
<section><h2>Requests</h2><ul>${counts.join("\n")}</ul></section>
<section><h2>To measure it again</h2>${tag("pre", command)}</section>
</main>
</body>
</html>
`;
}

function tag(name: string, text: string): string {
  return `<${name}>${escaped(text)}</${name}>`;
}
