/**
 * The screen of keys: a field to look one up, and what its address names: buckets, keys, the cells of a row, or a key.
 */

import type { Overview } from "#built/api/reports/survey-reports.js";
import type { CellPageResponse, CellResponse } from "#built/api/responses.js";
import { type ComponentChildren, h, html, useEffect, useState, type VNode } from "../lib/preact.js";
import { useHistoryState } from "../parts/hooks.js";
import { linkTo, Section } from "../parts/shell.js";
import { ask, filledPage, listKeys, queryOf } from "./api.js";
import { BucketLinks, bucketNames, settingsOf } from "./buckets.js";
import { CellChoice, type CellQuery } from "./cell-choice.js";
import { OpenCell, rowOrCellOf, rowPath } from "./cell-names.js";
import { Changes, useChanges } from "./changes.js";
import type { Expiring } from "./expiry.js";
import { Key } from "./key.js";
import { previewTable, readPreviews, shortValues, valuesIn } from "./key-previews.js";
import { Lookup } from "./lookup.js";
import { readTime, useReading } from "./reading.js";
import { type Column, table } from "./table.js";
import { keyText, whenLoaded } from "./texts.js";

export const PAGE_ITEMS = 60;
/** Each listed key costs a read of its whole value. */
const PAGE_KEYS = 20;

export function Keys({
  overview,
  address,
}: {
  readonly overview: Overview;
  readonly address: readonly string[];
}): VNode {
  const [bucket = "", key = "", sort] = address;
  const place = linkTo(...address);
  const { cluster } = overview;
  const hasFeed = settingsOf(cluster, bucket).feed === true;
  const only = key === "" ? undefined : key;
  const followed = useChanges(bucket, only, hasFeed);
  const [looks, setLooks] = useState(0);
  const round = useSlowly(followed.round) + looks;
  const resolve = async (inBucket: string, name: string) =>
    settingsOf(cluster, inBucket).type === "row" ? rowOrCellOf(inBucket, name) : [name];
  const lookup = h(Lookup, { screen: "keys", address, resolve, onAgain: () => setLooks(looks + 1) });
  const content = () => {
    if (bucket === "") {
      return html`<div class="stack">
        <p class="lead">Look up a key to see what each of its replicas holds, and how a read finds it.</p>
        ${h(BucketLinks, { screen: "keys", names: bucketNames(cluster) })}
      </div>`;
    }
    if (key === "") {
      const { indexes = [], type } = settingsOf(cluster, bucket);
      const links = indexes.map(({ name }) => html`<a href=${linkTo("buckets", bucket, name)}>find ${name}</a>`);
      const nav = links.length > 0 && html`<nav class="chips" aria-label="Indexes">${links}</nav>`;
      return [nav, h(KeyList, { key: place, overview, bucket, hasCells: type === "row", round })];
    }
    if (settingsOf(cluster, bucket).type === "row" && sort === undefined)
      return h(Cells, { key: place, overview, bucket, row: key, round });
    const cell = html`<p class="quiet key">
      The cell <span class="mono">${keyText(sort ?? "")}</span> of <a href=${linkTo("keys", bucket, key)}>this row</a>
    </p>`;
    return [sort !== undefined && cell, h(Key, { key: place, overview, name: { bucket, key, sort }, round })];
  };
  const unknown =
    bucket !== "" &&
    !bucketNames(cluster).includes(bucket) &&
    html`<p class="quiet key">No bucket <bdi class="mono">${bucket}</bdi> is known here. Check its spelling: a write would begin it, with the default settings.</p>`;
  const changes = hasFeed && h(Changes, { bucket, only, followed, nowMs: overview.at });
  return html`<div class="stack"><h1 class="hidden">Keys</h1>${lookup}${unknown}${content()}${changes}</div>`;
}

interface Pages {
  readonly actions: ComponentChildren;
  readonly content: ComponentChildren;
  /** Where the present page begins. */
  readonly start: string | undefined;
  /** Shows another page. Back leads from there to the present one. */
  goTo(start: string): void;
}

interface Listing<Page> {
  readonly overview: Overview;
  /** A new round loads the present page again. */
  readonly round: number;
  /** `start` is the `next` of the page before. */
  load(start: string | undefined): Promise<Page>;
  valuesOf(page: Page): readonly Expiring[];
  draw(page: Page): ComponentChildren;
}

/** Pages through a listing. */
export function usePages<Page extends { readonly next: string | null }>(listing: Listing<Page>): Pages {
  const { overview, load, draw } = listing;
  const [starts, setStarts] = useHistoryState<readonly string[]>("pages", []);
  const page = useReading<Page>(String(starts.length), () => load(starts.at(-1)), listing);
  const next = page.value?.next ?? null;
  const actions =
    (starts.length > 0 || next !== null) &&
    html`<button type="button" disabled=${starts.length === 0} onClick=${() => setStarts(starts.slice(0, -1))}>Back</button>
      <button type="button" disabled=${next === null} onClick=${() => setStarts([...starts, next as string])}>Next</button>`;
  const goTo = (start: string) => setStarts([...starts, start]);
  const content = html`${whenLoaded(page, draw)}
    <p class="actions quiet small lacking">
      ${page.atMs && html`<span>${readTime(page.atMs, overview.at)}</span>`}
      <button type="button" onClick=${page.again}>Read again</button>
    </p>`;
  return { actions, content, start: starts.at(-1), goTo };
}

/** A read may take longer than the time between two changes, and only its last request is shown. */
const RELOAD_MS = 1500;

/** Follows a number, but changes at most once in `RELOAD_MS`. */
function useSlowly(value: number): number {
  const [shown, setShown] = useState({ value, atMs: 0 });
  useEffect(() => {
    if (value === shown.value) return;
    const waitMs = Math.max(0, shown.atMs + RELOAD_MS - Date.now());
    const timer = setTimeout(() => setShown({ value, atMs: Date.now() }), waitMs);
    return () => clearTimeout(timer);
  }, [value, shown]);
  return shown.value;
}

export const moreMayFollow = () => html`<p class="quiet">Nothing on this page, but more may follow.</p>`;

const emptyPage = (next: string | null, atEnd: string) =>
  next === null ? html`<p class="quiet">${atEnd}</p>` : moreMayFollow();

const notShown = (keys: number) =>
  html`<p class="quiet">Not shown: ${keys} more of Redis' databases 1 to 15, or with names that are not text.</p>`;

interface KeyListProps {
  readonly overview: Overview;
  readonly bucket: string;
  readonly hasCells: boolean;
  readonly round: number;
}

function KeyList({ overview, bucket, hasCells, round }: KeyListProps): VNode {
  const { actions, content } = usePages({
    overview,
    round,
    load: async (after: string | undefined) => {
      const page = await listKeys(bucket, after, PAGE_KEYS);
      return { ...page, previews: await readPreviews(bucket, page.keys, hasCells) };
    },
    valuesOf: ({ previews }) => previews.flatMap(({ values }) => values),
    draw: ({ previews, keys64 = [], next }) =>
      previews.length + keys64.length === 0
        ? emptyPage(next, "No keys here. To write one, look it up.")
        : [previewTable(bucket, previews, hasCells), keys64.length > 0 && notShown(keys64.length)],
  });
  return h(Section, { title: "Keys", note: "in the order of their hashes", actions }, content);
}

interface CellsProps {
  readonly overview: Overview;
  readonly bucket: string;
  readonly row: string;
  readonly round: number;
}

function Cells({ overview, bucket, row: key, round }: CellsProps): VNode {
  const path = rowPath(bucket, key);
  const columns: Column<CellResponse>[] = [
    {
      title: "Cell",
      cell: ({ sort }) => html`<a class="mono key" href=${linkTo("keys", bucket, key, sort)}>${keyText(sort)}</a>`,
    },
    { title: "Value", cell: shortValues },
  ];
  const { actions, content, start, goTo } = usePages<CellPageResponse>({
    overview,
    round,
    load: (pageStart) => cellsAt(path, cellQueryOf(pageStart)),
    valuesOf: ({ cells }) => cells.flatMap(valuesIn),
    draw: ({ cells, next }) =>
      cells.length === 0
        ? emptyPage(next, "No cells here. To write one, open it by its sort key.")
        : table("Cells", cells, columns),
  });
  const query = cellQueryOf(start);
  const choice = h(CellChoice, { path, query, onChoice: (chosen: CellQuery) => goTo(JSON.stringify(chosen)) });
  const note = `in the ${query.reverse === undefined ? "" : "reverse "}order of their sort keys`;
  return h(Section, { title: "Cells", note, actions: [choice, actions] }, content, h(OpenCell, { bucket, row: key }));
}

/** The start of a page of cells is its whole query, so that going back also restores the prefix and the direction. */
function cellQueryOf(start: string | undefined): CellQuery {
  return JSON.parse(start ?? "{}");
}

async function cellsAt(path: string, query: CellQuery): Promise<CellPageResponse> {
  const bound = query.reverse === undefined ? "from" : "to";
  const { items: cells, next } = await filledPage(query[bound], PAGE_ITEMS, async (position, limit) => {
    const page = await ask<CellPageResponse>(path + queryOf({ ...query, [bound]: position, limit }));
    return { items: page.cells, next: page.next };
  });
  return { cells, next: next === null ? null : JSON.stringify({ ...query, [bound]: next }) };
}
