/**
 * A result for a colleague: one page of HTML that needs no other file, or its picture alone. The page has the styles,
 * the fonts and the chart of the other web pages (src/web).
 */
import { type WebFile, webFile } from "../../server/http/web-files.js";
import { type ComponentChildren, h, html, type VNode } from "../../web/lib/preact.js";
import { Logo } from "../../web/parts/marks.js";
import { Tail } from "../../web/parts/tail.js";
import { countLines, FLOOR_TEXT, machineText, panelOf, settingLines, tableRows } from "./describe.js";
import { markupOf } from "./markup.js";
import { subjectOf } from "./settings.js";
import { curveChart, escaped } from "./svg.js";
import type { BenchResult } from "./verdict.js";

/** The page has no script that could measure its width. So it has the chart in two sizes, and its styles choose. */
const CHART_SIZES = { "wide-only": { widthPx: 1036, heightPx: 400 }, "narrow-only": { widthPx: 420, heightPx: 300 } };

const METHOD =
  "Requests are sent when they are due, whatever the answers do, and their time counts from then. " +
  `The floor is ${FLOOR_TEXT}. A percentile is shown if ten requests lie above it.`;
const SPREAD =
  "The confidence interval has 99.8 % of the ratios that come from drawing the rounds again; a difference counts if 1 is outside of it.";

export function resultSvg(result: BenchResult): string {
  return curveChart({
    title: `How long ${subjectOf(result.settings)}s took`,
    panels: [panelOf(result)],
    footer: machineText(),
  });
}

/** The result as one page of HTML. `command` is the command line that measures it again. */
export function resultHtml(result: BenchResult, command: string): string {
  return `<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'; font-src data:">
<title>murmur bench: ${escaped(result.verdict.sentence)}</title>
<style>${styles()}</style>
</head>
<body>${markupOf(bodyOf(result, command))}</body>
</html>
`;
}

function styles(): string {
  const read = (path: string) => (webFile(`/web/${path}`) as WebFile).body;
  const embedded = (_: string, font: string) => `url("data:font/woff2;base64,${read(font).toString("base64")}")`;
  return `${read("parts/style.css")}${read("bench/style.css")}`.replace(
    /url\("\.\.\/(lib\/[\w-]+\.woff2)"\)/g,
    embedded,
  );
}

function bodyOf(result: BenchResult, command: string): VNode {
  const { verdict, warnings, ratios } = result;
  const { title, curves } = panelOf(result);
  const charts = Object.entries(CHART_SIZES).map(
    ([name, size]) => html`<div class=${name}>${h(Tail, { curves, ...size })}</div>`,
  );
  const settings = settingLines(result).map(([subject, text]) => html`<dt>${subject}</dt><dd>${text}</dd>`);
  const counts = countLines(result).map((lines) => html`<li>${lines.map((line) => html`<p>${line}</p>`)}</li>`);
  const method = html`<p class="quiet small">${ratios.size === 0 ? METHOD : `${METHOD} ${SPREAD}`}</p>`;
  const warned = warnings.map((warning) => html`<li>${warning}</li>`);
  return html`
    <header class="bar">
      <span class="brand">${h(Logo, {})}<span>murmur bench</span></span><span class="end">${machineText()}</span>
    </header>
    <main>
      <header class="head">
        <h1>${verdict.sentence}</h1>
        <p class="lead">${title}.</p>
        ${warned.length > 0 && html`<ul class="warnings" aria-label="Warnings">${warned}</ul>`}
      </header>
      ${section(`How long ${subjectOf(result.settings)}s took`, charts, "the share that took longer than a time; further left is better")}
      ${section("Latency", [tableOf(tableRows(result)), method])}
      <div class="two">
        ${section("Settings", html`<dl>${settings}</dl>`)}${section("Requests", html`<ul class="requests">${counts}</ul>`)}
      </div>
      ${section("To measure it again", html`<span class="command"><code>${command}</code></span>`)}
    </main>
  `;
}

function section(title: string, content: ComponentChildren, note?: string): VNode {
  return html`<section>
    <div class="section-head"><h2>${title}</h2>${note && html`<span class="quiet small">${note}</span>`}</div>
    ${content}
  </section>`;
}

function tableOf([head = [], ...rows]: readonly (readonly string[])[]): VNode {
  const [unit, ...titles] = head;
  const rowOf = ([name, ...cells]: readonly string[]) =>
    html`<tr><th scope="row">${name}</th>${titles.map((_, column) => html`<td class="right">${cells[column]}</td>`)}</tr>`;
  return html`<div class="scrolls" tabindex="0">
    <table class="table">
      <thead><tr><th>${unit}</th>${titles.map((name) => html`<th class="right">${name}</th>`)}</tr></thead>
      <tbody>${rows.map(rowOf)}</tbody>
    </table>
  </div>`;
}
