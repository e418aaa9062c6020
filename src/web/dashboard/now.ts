/**
 * The first screen: whether all is well, and what the nodes have done in the last minutes.
 */
import type { ClusterConflicts, ClusterTop } from "#built/api/reports/survey-reports.js";
import { counted, grouped } from "../../util/words.js";
import { h, html, useState, type VNode } from "../lib/preact.js";
import { Command } from "../parts/controls.js";
import { linkTo, Section } from "../parts/shell.js";
import { useReport } from "./api.js";
import { Copies } from "./copies.js";
import type { Headline } from "./headline.js";
import type { Live } from "./live.js";
import { type NodeView, sumOf } from "./node-views.js";
import { Stored } from "./stored.js";
import { KeyLink, MissingNodes, whenLoaded, withCode } from "./texts.js";
import { Times } from "./times.js";
import { Waves } from "./waves.js";

const EVERY_MS = 5000;
const HOT_KEYS = 5;
const CONFLICTS_MAX = 100;

interface NowProps {
  readonly live: Live;
  readonly nodes: readonly NodeView[];
  readonly headline: Headline;
  /** The node does not respond any more. */
  readonly isStale: boolean;
}

export function Now({ live: { overview, limit }, nodes, headline, isStale }: NowProps): VNode {
  const [picked, setPicked] = useState<string | undefined>(undefined);
  const { title, text, effects, command, why } = headline;
  const further = isStale ? [] : overview.findings.slice(1);
  const hasFigures = limit === undefined;
  const lacking = overview.missing.filter((missing) => missing.why !== "down");
  // While all replicas are up and no node is picked, their picture says nothing.
  const needsCopies = picked !== undefined || nodes.some(({ member }) => member.state === "down");
  return html`
    <header class="head">
      <h1>${title.split(/(?<=\.) /).map((sentence) => html`<span>${sentence}</span> `)}</h1>
      <p class="lead">${withCode(text)}</p>
      ${effects && html`<ul class="findings" aria-label="Whom it affects">${effects.map((each) => html`<li>${withCode(each)}</li>`)}</ul>`}
      ${command && h(Command, { text: command, why })}
      ${
        further.length > 0 &&
        html`<ul class="findings" aria-label="Also wrong">
          ${further.map(({ level, sentence, effects = [] }) => html`<li class=${level}>${withCode([sentence, ...effects].join(" "))}</li>`)}
        </ul>`
      }
    </header>
    <section aria-label="Nodes">${h(Waves, { nodes, picked, onPick: setPicked })}${h(MissingNodes, { missing: lacking })}</section>
    <div class="two">
      ${needsCopies && h(Copies, { cluster: overview.cluster, picked })}
      ${hasFigures && h(Stored, { cluster: overview.cluster })}
      ${hasFigures && h(Section, { title: "Time to answer" }, h(Times, { nodes }))}
    </div>
    <div class="three">${h(HotKeys, {})}${hasFigures && h(Healed, { nodes })}${h(Lost, {})}</div>
  `;
}

function HotKeys(): VNode {
  const top = useReport<ClusterTop>("v1/cluster/top", EVERY_MS);
  const draw = ({ keys }: ClusterTop) => {
    const hot = keys.slice(0, HOT_KEYS).filter((each) => each.readsPerSecond + each.writesPerSecond >= 0.5);
    if (hot.length === 0) return html`<p class="quiet">No key stands out.</p>`;
    return html`<ol class="hot">
      ${hot.map(
        (name) => html`<li>
          ${h(KeyLink, { name })}<span class="num quiet">${grouped(name.readsPerSecond + name.writesPerSecond)}/s</span>
        </li>`,
      )}
    </ol>`;
  };
  return h(
    Section,
    { title: "Hot keys" },
    whenLoaded(top, draw),
    h(MissingNodes, { missing: top.value?.missing ?? [] }),
  );
}

function Healed({ nodes }: { readonly nodes: readonly NodeView[] }): VNode {
  const seconds = nodes.flatMap((node) => node.seconds);
  const total = (figure: "readRepairs" | "hedges" | "hedgesWon" | "failed") =>
    Math.round(sumOf(seconds, (second) => second[figure]));
  const figures = [
    ["Requests that failed", total("failed")],
    ["Read repairs", total("readRepairs")],
    ["Hedged reads", total("hedges")],
    ["The hedge was quicker", total("hedgesWon")],
  ] as const;
  const rows = figures.map(
    ([name, value]) => html`<li><span class="quiet">${name}</span><b class="num">${grouped(value)}</b></li>`,
  );
  return h(Section, { title: "In the last 3 minutes" }, html`<ul class="hot">${rows}</ul>`);
}

function Lost(): VNode {
  const report = useReport<ClusterConflicts>(`v1/cluster/conflicts?limit=${CONFLICTS_MAX}`, EVERY_MS);
  const draw = ({ conflicts }: ClusterConflicts) => {
    // Most programs overwrite without reading, and mean to.
    const lost = conflicts.filter(({ kind }) => kind !== "blind").length;
    const blind = conflicts.length - lost;
    if (conflicts.length === 0)
      return html`<p class="quiet">None. No write has replaced a value that it had not read.</p>`;
    const sentences = [
      conflicts.length === CONFLICTS_MAX && `Of ${CONFLICTS_MAX} recent entries:`,
      lost > 0 ? `${counted(lost, "write was", "writes were")} lost to another at the same time.` : "None is known.",
      blind > 0 && `${counted(blind, "value was", "values were")} overwritten without a read, as by any plain put.`,
    ];
    return html`<p class="quiet">${sentences.filter(Boolean).join(" ")} <a href=${linkTo("lost")}>Which ones?</a></p>`;
  };
  return h(
    Section,
    { title: "Lost updates" },
    whenLoaded(report, draw),
    h(MissingNodes, { missing: report.value?.missing ?? [] }),
  );
}
