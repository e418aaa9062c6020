/**
 * The dashboard, which every node serves at `/`.
 */
import type { Overview } from "#built/api/reports/survey-reports.js";
import { h, html, render, useMemo, useState, type VNode } from "../lib/preact.js";
import { Head, remembered, type Screen, Shell } from "../parts/shell.js";
import { hasToken, setToken } from "./api.js";
import { Buckets } from "./buckets.js";
import { type Headline, headlineOf } from "./headline.js";
import { Indexes, IndexScreen } from "./indexes.js";
import { Keys } from "./keys.js";
import { Layout } from "./layout.js";
import { type Live, useConnection } from "./live.js";
import { Locks } from "./locks.js";
import { LostUpdates } from "./lost-updates.js";
import { type NodeView, nodeViews } from "./node-views.js";
import { Nodes } from "./nodes.js";
import { Now } from "./now.js";
import { RingScreen } from "./ring-screen.js";
import { SlowRequests } from "./slow.js";
import { withCode } from "./texts.js";
import { TokenForm } from "./token-form.js";

/** A node does not know of a playground. The playground's link to the dashboard names its port, which this tab keeps. */
function playgroundLinks(): { readonly name: string; readonly href: string }[] {
  const given = new URLSearchParams(location.search).get("playground") ?? undefined;
  const port = remembered("sessionStorage", "murmur-playground", given) ?? "";
  return /^\d{1,5}$/.test(port) ? [{ name: "Playground", href: `http://127.0.0.1:${port}/` }] : [];
}

const PLAYGROUND = playgroundLinks();

function Dashboard(): VNode {
  const [round, setRound] = useState(0);
  const { live, trouble } = useConnection(round);
  const nodes = useMemo(() => (live === undefined ? [] : nodeViews(live)), [live]);
  const useToken = (token: string) => {
    setToken(token);
    setRound(round + 1);
  };
  if (trouble?.status === 401) {
    return alone("Token", h(TokenForm, { refusal: hasToken() ? trouble : undefined, onToken: useToken }));
  }
  if (live === undefined) {
    const title = trouble === undefined ? "Listening…" : "Nothing can be shown.";
    return alone("Now", h(Head, { title }, trouble && withCode(`The reason: ${trouble.message}.`)));
  }
  const { cluster, self } = live.overview.cluster;
  const headline = trouble === undefined ? headlineOf(live, nodes) : lostHeadline(self);
  const end = html`
    <span class="hidden" role="status">${headline.title}</span>
    <span class="wide-only">as <b class="mono">${self}</b> sees it</span>
    ${hasToken() && html`<button type="button" class="plain" onClick=${() => useToken("")}>Forget token</button>`}
  `;
  const others = nodes.filter(({ id, state, member }) => id !== self && state === "up" && member.url !== undefined);
  const links = others
    .slice(0, 5)
    .map(({ id, member }) => html` <a href=${`${member.url}/${location.hash}`}>${id}</a>`);
  const notice =
    trouble && html`This page is not live: ${withCode(trouble.message)}. ${links.length > 0 && ["Try", links]}`;
  return h(Shell, {
    title: cluster,
    screens: screensOf(live, nodes, headline, trouble !== undefined),
    links: PLAYGROUND,
    end,
    secondRow: html`<a class="verdict ${headline.level}" href="#/">${headline.title}</a>`,
    notice,
  });
}

function screensOf(live: Live, nodes: readonly NodeView[], headline: Headline, isStale: boolean): Screen[] {
  const { overview } = live;
  return [
    { path: "", name: "Now", draw: () => h(Now, { live, nodes, headline, isStale }) },
    { path: "nodes", name: "Nodes", draw: () => h(Nodes, { live, nodes }) },
    { path: "keys", name: "Keys", draw: (address) => h(Keys, { overview, address }) },
    { path: "buckets", name: "Buckets", draw: (address) => bucketsScreen(overview, address) },
    { path: "slow", name: "Slow", draw: ([bucket]) => h(SlowRequests, { overview, bucket }) },
    { path: "lost", name: "Lost updates", draw: ([bucket]) => h(LostUpdates, { overview, bucket }) },
    { path: "locks", name: "Locks", draw: () => h(Locks, { overview }) },
    { path: "ring", name: "Ring", draw: (address) => h(RingScreen, { cluster: overview.cluster, address }) },
    { path: "layout", name: "Layout", draw: () => h(Layout, { nowMs: overview.at }) },
  ];
}

/** The buckets with their indexes, or the index that the address names. */
function bucketsScreen(overview: Overview, [bucket, name]: readonly string[]): VNode {
  if (bucket !== undefined && name !== undefined) return h(IndexScreen, { overview, bucket, name });
  return html`${h(Buckets, {})}${h(Indexes, {})}`;
}

/** One screen, and no word about the cluster. */
function alone(name: string, content: VNode): VNode {
  return h(Shell, { title: "MurmurDB", screens: [{ path: "", name, draw: () => content }] });
}

function lostHeadline(self: string): Headline {
  const text = `This page came from ${self}, and shows the last that it has told. The other nodes may be well.`;
  return { level: "error", title: `${self} does not answer.`, text, command: "murmur status", why: "asks all nodes" };
}

render(h(Dashboard, {}), document.body);
