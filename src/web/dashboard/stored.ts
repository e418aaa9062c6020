/**
 * How much the cluster stores, and in which buckets.
 */
import type { ClusterStatus } from "#built/api/reports/reports.js";
import type { ClusterSizes } from "#built/api/reports/survey-reports.js";
import { bytesText, counted, list } from "../../util/words.js";
import { h, html, type VNode } from "../lib/preact.js";
import { linkTo, Section } from "../parts/shell.js";
import { useReport } from "./api.js";
import { MissingNodes, whenLoaded } from "./texts.js";

const EVERY_MS = 3000;
const BUCKETS_SHOWN = 6;
const NAMED_MAX = 6;

export function Stored({ cluster }: { readonly cluster: ClusterStatus }): VNode {
  const report = useReport<ClusterSizes>("v1/cluster/sizes", EVERY_MS);
  return h(
    Section,
    { title: "Stored", note: "all replicas together, with tombstones" },
    whenLoaded(report, (sizes) => drawSizes(sizes, cluster.storedBuckets ?? [])),
    h(MissingNodes, { missing: report.value?.missing ?? [] }),
  );
}

function drawSizes({ buckets, estimated, counting }: ClusterSizes, storedBuckets: readonly string[]): VNode {
  const pending = html`<p class="quiet small lacking">Still counting at ${list(counting, NAMED_MAX)}…</p>`;
  if (buckets.length === 0 && !estimated)
    return counting.length > 0 ? pending : html`<p class="quiet">Nothing is stored.</p>`;

  const records = (count: number) => counted(estimated ? Number(count.toPrecision(2)) : count, "record");
  const total = (figure: "rows" | "bytes") => buckets.reduce((sum, size) => sum + size[figure], 0);
  const items = buckets.slice(0, BUCKETS_SHOWN).map(
    ({ bucket, rows, bytes }) => html`<li>
      <a class="mono key" href=${linkTo("keys", bucket)}>${bucket}</a>
      <span class="num quiet">${records(rows)}</span> <b class="num">${bytesText(bytes)}</b>
      <div class="share" style=${{ width: `${(100 * bytes) / total("bytes")}%` }} />
    </li>`,
  );
  // A sample may miss a small bucket.
  const names = new Set([...buckets.map(({ bucket }) => bucket), ...(estimated ? storedBuckets : [])]);
  const others = [...names].slice(items.length);

  return html`<p>${estimated && "About "}<b class="num">${bytesText(total("bytes"))}</b> in ${records(total("rows"))}.</p>
    <ol class="stored" aria-label="Largest buckets">${items}</ol>
    ${others.length > 0 && html`<p class="quiet small lacking key">Also: <a href=${linkTo("keys")}>${list(others, NAMED_MAX)}</a>.</p>`}
    ${counting.length > 0 && pending}`;
}
