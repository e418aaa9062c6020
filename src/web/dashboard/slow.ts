/**
 * The screen of slow requests, with the replicas that each has waited for.
 */
import type { SlowReport, SlowRequest } from "#built/api/reports/slow-reports.js";
import type { Overview } from "#built/api/reports/survey-reports.js";
import { counted, grouped, silenceText } from "../../util/words.js";
import { type ComponentChildren, h, html, type VNode } from "../lib/preact.js";
import { Command } from "../parts/controls.js";
import { Head } from "../parts/shell.js";
import { queryOf, useReport } from "./api.js";
import { BucketLinks, bucketNames } from "./buckets.js";
import { type Column, table } from "./table.js";
import { ago, KeyLink, keyText, MissingNodes, whenLoaded } from "./texts.js";

const EVERY_MS = 3000;
const LEAD = "The latest ones of all nodes, each with the replicas that were late for it.";

interface SlowProps {
  readonly overview: Overview;
  readonly bucket: string | undefined;
}

export function SlowRequests({ overview, bucket }: SlowProps): VNode {
  const report = useReport<SlowReport>(`v1/cluster/slow${queryOf({ bucket })}`, EVERY_MS);
  const columns: Column<SlowRequest>[] = [
    { title: "Request", cell: subjectOf },
    { title: "Took", isNumber: true, cell: ({ ms }) => msText(ms) },
    { title: "Waited for", cell: waitsOf },
    { title: "Result", cell: ({ result }) => (result === "left" ? "the client left" : result) },
    { title: "Through", cell: ({ node, protocol }) => html`<div class="one-line">${node}, ${protocol}</div>` },
    {
      title: "Ended",
      cell: ({ at }) => html`<div class="one-line">${ago(at, Math.max(overview.at, Date.parse(at)))}</div>`,
    },
    { title: "Caller", cell: callerOf },
  ];
  const draw = ({ requests, thresholdMs, skipped, missing }: SlowReport) => html`
    ${requests.length === 0 ? html`<p>None is known.</p>` : table("Slow requests", requests, columns)}
    <p class="quiet small lacking">
      A request is slow from ${msText(thresholdMs)} on (<code>slowRequestMs</code>).
      ${skipped > 0 && ` The nodes have skipped ${counted(skipped, "request")}, because too many came at once.`}
    </p>
    ${h(MissingNodes, { missing })}
  `;
  const names = bucketNames(overview.cluster);
  return html`
    ${h(Head, { title: "Slow requests" }, LEAD)}
    <div class="stack">
      ${names.length > 1 && h(BucketLinks, { screen: "slow", names, chosen: bucket })}
      <div>${whenLoaded(report, draw)}</div>
    </div>
    ${h(Command, { text: "murmur slow", why: "lists them in a terminal, and finds one by its id" })}
  `;
}

function msText(ms: number): string {
  return `${grouped(Math.round(ms))}\u00a0ms`;
}

function subjectOf({ operation, level, buckets, key, keys }: SlowRequest): VNode {
  return html`${operation} ${nameOf(buckets, key)}${keys > 1 && ` (${counted(keys, "key")})`}${level && ` at ${level}`}`;
}

function nameOf(buckets: readonly string[], key: string | undefined): VNode {
  const [bucket = ""] = buckets;
  if (key === undefined) return html`<span class="mono key">${buckets.join(", ")}</span>`;
  // The link of a key that was shortened, or is no text, would lead to another key.
  if (/…$|\ufffd/.test(key)) return html`<span class="mono key">${bucket}/${keyText(key)}</span>`;
  return h(KeyLink, { name: { bucket, key } });
}

function waitsOf({ waitedFor, queuedMs, result }: SlowRequest): ComponentChildren {
  const forReplicas = waitedFor.map(
    ({ node, ms, answered }) =>
      html`<div class="one-line"><b class="mono">${node}</b>: ${msText(ms)}${!answered && `, ${silenceText(result)}`}</div>`,
  );
  if (queuedMs === undefined) return forReplicas.length === 0 ? undefined : forReplicas;
  return [html`<div class="one-line">the queue: ${msText(queuedMs)}</div>`, ...forReplicas];
}

function callerOf({ requestId, traceparent, clientName, client }: SlowRequest): ComponentChildren {
  const names = [requestId, traceparent?.split("-")[1] ?? traceparent, clientName].flatMap((name) => name ?? []);
  if (names.length === 0) return client;
  return names.map((name) => html`<div class="mono key" title=${client}>${keyText(name)}</div>`);
}
