/**
 * The screen of buckets. The one thing to know of each is what becomes of two writes at once.
 */
import type { BucketReport, BucketsReport, SettingReport } from "#built/api/reports/bucket-reports.js";
import type { ClusterStatus } from "#built/api/reports/reports.js";
import { inDays } from "../../util/text.js";
import { h, html, type VNode } from "../lib/preact.js";
import { Command } from "../parts/controls.js";
import { Head, linkTo } from "../parts/shell.js";
import { useReport } from "./api.js";
import { LongList } from "./long-list.js";
import { type Column, table } from "./table.js";
import { whenLoaded } from "./texts.js";

/** Without a name, the row stands for all buckets that have no settings of their own. */
type Row = Pick<BucketReport, "settings"> & { readonly bucket?: string };

const BUCKETS_EVERY_MS = 3000;

const ORIGINS: Readonly<Record<SettingReport["origin"], string | undefined>> = {
  default: undefined,
  file: "cluster file",
  created: "at creation",
  set: "set later",
};

const TWO_WRITES: Readonly<Record<string, string>> = {
  register: "the later one stays",
  siblings: "both stay until somebody decides",
  counter: "both count",
  set: "both count",
  map: "both count, field by field",
  redis: "they are merged by the kind of value",
};

export function settingsOf({ buckets, defaults }: ClusterStatus, name: string): ClusterStatus["defaults"] {
  return buckets.find(({ bucket }) => bucket === name) ?? defaults;
}

/** The buckets that have settings, and those of which the asked node has records. */
export function bucketNames({ buckets, storedBuckets = [] }: ClusterStatus): string[] {
  return [...new Set([...buckets.map(({ bucket }) => bucket), ...storedBuckets])];
}

interface BucketLinksProps {
  readonly screen: "keys" | "slow" | "lost";
  readonly names: readonly string[];
  readonly chosen?: string | undefined;
}

/** Links to a screen for each of these buckets. Only the keys have no screen of all buckets. */
export function BucketLinks({ screen, names, chosen }: BucketLinksProps): VNode {
  const link = (name: string) => html`<a href=${linkTo(screen, name)} aria-current=${name === chosen}>${name}</a>`;
  const all = screen !== "keys" && html`<a href=${linkTo(screen)} aria-current=${chosen === undefined}>all</a>`;
  const draw = (shown: readonly string[]) =>
    html`<nav class="chips" aria-label="Buckets">${all}${shown.map(link)}</nav>`;
  return h(LongList<string>, {
    what: "buckets",
    items: names,
    nameOf: String,
    isFirst: (name) => name === chosen,
    draw,
  });
}

function twoWrites({ settings: { type, cells, writes } }: Row): string | undefined {
  if (writes !== undefined) return "the replicas agree on their order";
  return cells === undefined ? TWO_WRITES[type?.value ?? ""] : `in each cell, ${TWO_WRITES[cells.value]}`;
}

/** A value, and below it where it comes from, unless it is a default. */
function withOrigin(
  setting: SettingReport | undefined,
  text = setting && inDays(setting.value),
): VNode | string | undefined {
  const origin =
    setting?.insteadOf === undefined ? setting && ORIGINS[setting.origin] : `overrides ${inDays(setting.insteadOf)}`;
  return origin === undefined ? text : html`<div>${text}<div class="quiet small">${origin}</div></div>`;
}

function typeOf({ settings: { type, cells, writes } }: Row): VNode | string | undefined {
  const words = [type?.value, cells && `of ${cells.value}`, writes && `(${writes.value})`];
  return withOrigin(writes ?? type, words.filter(Boolean).join(" "));
}

function othersOf({ settings }: Row): (VNode | string | undefined)[] | undefined {
  const own = ["feed", "hedgeBudget", "coalesce", "clientStamps", "merge"].flatMap((name) => {
    const setting = settings[name];
    if (setting === undefined || (name === "hedgeBudget" && setting.origin === "default")) return [];
    return withOrigin(setting, `${name}: ${setting.value} `);
  });
  return own.length === 0 ? undefined : own;
}

const COLUMNS: readonly Column<Row>[] = [
  {
    title: "Bucket",
    cell: ({ bucket }) =>
      bucket === undefined
        ? html`<span class="quiet">undeclared</span>`
        : html`<a class="mono key" href=${linkTo("keys", bucket)}><b>${bucket}</b></a>`,
  },
  { title: "Two writes at once", cell: twoWrites },
  { title: "Type", cell: typeOf },
  { title: "Replicas", cell: ({ settings }) => withOrigin(settings.replication) },
  { title: "Reads", cell: ({ settings }) => withOrigin(settings.read) },
  { title: "Writes", cell: ({ settings }) => withOrigin(settings.write) },
  { title: "Hedging", cell: ({ settings }) => withOrigin(settings.hedge) },
  { title: "TTL", cell: ({ settings }) => withOrigin(settings.ttl) },
  { title: "Also", cell: othersOf },
];

export function Buckets(): VNode {
  const lead = "Two programs write the same key at once. What is left? Each bucket has its own answer.";
  const list = whenLoaded(useReport<BucketsReport>("v1/buckets", BUCKETS_EVERY_MS), ({ buckets, defaults }) =>
    h(LongList<BucketReport>, {
      what: "buckets",
      items: buckets,
      nameOf: ({ bucket }) => bucket,
      draw: (shown) => table("Buckets", [...shown, { settings: defaults }], COLUMNS),
    }),
  );
  return html`
    ${h(Head, { title: "Buckets" }, lead)}
    ${list}
    ${h(Command, { text: "murmur bucket create orders --type set", why: "adds one" })}
    ${h(Command, { text: "murmur bucket set orders --read ONE", why: "changes one; a setting without a note is the default" })}
  `;
}
