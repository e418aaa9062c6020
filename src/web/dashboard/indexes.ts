/**
 * Secondary indexes: their table on the screen of buckets, and the screen that queries one.
 */

import type { IndexesReport, IndexReport } from "#built/api/reports/index-reports.js";
import type { Overview } from "#built/api/reports/survey-reports.js";
import type { FoundResponse } from "#built/api/responses.js";
import { parametersOfTyped, type TypedQuery, wordThatIsNoText } from "../../util/field-words.js";
import { grouped } from "../../util/words.js";
import { h, html, useEffect, useState, type VNode } from "../lib/preact.js";
import { Command } from "../parts/controls.js";
import { Head, linkTo, Section } from "../parts/shell.js";
import { ask, filledPage, useReport } from "./api.js";
import { settingsOf } from "./buckets.js";
import { shortValues, valuesIn } from "./key-previews.js";
import { moreMayFollow, PAGE_ITEMS, usePages } from "./keys.js";
import { LongList } from "./long-list.js";
import { type Column, table } from "./table.js";
import { keyText, whenLoaded, withCode } from "./texts.js";

const STATUS_EVERY_MS = 2000;
const ABOUT_WORDS =
  'Numbers and quotes are read as in JSON: 17 is a number, and "17" is the text 17, without the quotes.';

/** A query as the form has it, and the place of its page. */
interface PageQuery extends TypedQuery {
  readonly isReverse: boolean;
  readonly after?: string | undefined;
}

const WHOLE_INDEX: PageQuery = { equal: [], isReverse: false };

function linkToKey(bucket: string, { key, key64, sort }: Pick<FoundResponse, "key" | "key64" | "sort">): VNode {
  if (key === undefined) return html`<span class="mono key">base64url:${key64}</span>`;
  const href = linkTo("keys", bucket, key, ...(sort === undefined ? [] : [sort]));
  return html`<a class="mono key" href=${href}>${keyText(key)}${sort !== undefined && html` / ${keyText(sort)}`}</a>`;
}

function stateOf({ state, progress, waitsFor = "" }: IndexReport) {
  if (state === "waiting") return withCode(`not in effect yet: ${waitsFor}`);
  return state === "built" ? "built" : `building, ${Math.floor(100 * progress)} %`;
}

function unindexedOf({ bucket, nodes }: IndexReport) {
  const count = grouped(nodes.reduce((sum, { unindexed }) => sum + unindexed, 0));
  const example = nodes.find((node) => node.unindexed > 0 && node.unindexedExample)?.unindexedExample;
  return example === undefined ? count : html`${count}, such as ${linkToKey(bucket, example)}`;
}

const COLUMNS: readonly Column<IndexReport>[] = [
  {
    title: "Index",
    cell: ({ bucket, name }) => html`<a class="mono key" href=${linkTo("buckets", bucket, name)}><b>${name}</b></a>`,
  },
  { title: "Bucket", cell: ({ bucket }) => html`<span class="mono key">${bucket}</span>` },
  { title: "Fields", cell: ({ fields }) => html`<span class="mono key">${fields.join(", ")}</span>` },
  { title: "State", cell: stateOf },
  { title: "Entries", cell: ({ nodes }) => grouped(nodes.reduce((sum, { entries }) => sum + entries, 0)) },
  { title: "Values without an entry", cell: unindexedOf },
];

export function Indexes(): VNode {
  const content = whenLoaded(useReport<IndexesReport>("v1/indexes", STATUS_EVERY_MS), ({ indexes, missing }) =>
    indexes.length === 0
      ? h(Command, { text: "murmur index create users byEmail email", why: "lets you find users by a field" })
      : [
          h(LongList<IndexReport>, {
            what: "indexes",
            items: indexes,
            nameOf: ({ bucket, name }) => `${bucket}/${name}`,
            isFirst: ({ state }) => state !== "built",
            draw: (shown) => table("Indexes", shown, COLUMNS),
          }),
          missing.length > 0 &&
            html`<p class="quiet">The figures lack ${missing.map(({ node }) => node).join(", ")}.</p>`,
        ],
  );
  return h(Section, { title: "Indexes", note: "each replica of a value counts" }, content);
}

interface IndexName {
  readonly bucket: string;
  readonly name: string;
}

interface IndexProps extends IndexName {
  readonly overview: Overview;
}

export function IndexScreen({ overview, bucket, name }: IndexProps): VNode {
  const fields = settingsOf(overview.cluster, bucket).indexes?.find((index) => index.name === name)?.fields;
  const link = html`<a class="mono key" href=${linkTo("keys", bucket)}>${bucket}</a>`;
  if (fields === undefined)
    return h(Head, { title: "No such index" }, html`The bucket ${link} has no index of this name.`);
  return html`<div class="stack">
    ${h(Head, { title: name }, html`This index finds the keys of ${link} by <span class="mono key">${fields.join(", ")}</span>.`)}
    ${h(Results, { key: JSON.stringify([bucket, name, fields]), overview, bucket, name, fields })}
  </div>`;
}

function Results({ overview, bucket, name, fields }: IndexProps & { readonly fields: readonly string[] }): VNode {
  const columns: Column<FoundResponse>[] = [
    { title: "Key", cell: (item) => linkToKey(bucket, item) },
    { title: "Value", cell: shortValues },
  ];
  const { actions, content, start, goTo } = usePages({
    overview,
    round: 0,
    load: (pageStart: string | undefined) => itemsAt({ bucket, name }, pageQueryOf(pageStart)),
    valuesOf: ({ items }) => items.flatMap(valuesIn),
    draw: (page) => (page.items.length === 0 ? nothingFound(page) : table("Matches", page.items, columns)),
  });
  const form = h(QueryForm, { fields, start, onQuery: (query: PageQuery) => goTo(JSON.stringify(query)) });
  return html`${form}${h(Section, { title: "Matches", note: "in the order of the index", actions }, content)}`;
}

function nothingFound({ query, next }: { readonly query: PageQuery; readonly next: string | null }): VNode {
  if (next !== null) return moreMayFollow();
  const word = wordThatIsNoText(query);
  const hint = word !== undefined && ` ${word} was read as JSON; the text is written "${word}", with the quotes.`;
  return html`<p class="quiet">Nothing ${query.after === undefined ? "" : "more "}matches.${hint}</p>`;
}

/** The start of a page is its whole query, so that going back also restores the form. */
function pageQueryOf(start: string | undefined): PageQuery {
  return start === undefined ? WHOLE_INDEX : JSON.parse(start);
}

async function itemsAt({ bucket, name }: IndexName, query: PageQuery) {
  const parameters = new URLSearchParams(parametersOfTyped(query));
  parameters.set("reverse", String(query.isReverse));
  const path = `v1/buckets/${encodeURIComponent(bucket)}/indexes/${encodeURIComponent(name)}`;
  const { items, next } = await filledPage<FoundResponse>(query.after, PAGE_ITEMS, (after, limit) => {
    parameters.set("limit", limit);
    if (after !== undefined) parameters.set("after", after);
    return ask(`${path}?${parameters}`);
  });
  return { query, items, next: next === null ? null : JSON.stringify({ ...query, after: next }) };
}

interface QueryFormProps {
  readonly fields: readonly string[];
  readonly start: string | undefined;
  readonly onQuery: (query: PageQuery) => void;
}

/** The fields are filled from the first one on. The bounds belong to the first field that is left empty. */
function QueryForm({ fields, start, onQuery }: QueryFormProps): VNode {
  const [draft, setDraft] = useState(pageQueryOf(start));
  useEffect(() => setDraft(pageQueryOf(start)), [start]);
  const names = fields.map((field) => field.replace(/^-/, ""));
  const firstEmpty = names.findIndex((_, at) => !draft.equal[at]);
  const fixed = firstEmpty < 0 ? names.length : firstEmpty;
  const input = (label: string, value: string | undefined, onText: (text: string) => void, isOff = false) =>
    html`<label><span class="quiet small key">${label}</span>
      <input value=${isOff ? "" : (value ?? "")} disabled=${isOff} spellcheck=${false} autocomplete="off" autocapitalize="off"
        onInput=${(event: InputEvent) => onText((event.target as HTMLInputElement).value)} /></label>`;
  const equals = names.map((name, at) => {
    const withText = (text: string) => names.map((_, other) => (other === at ? text : (draft.equal[other] ?? "")));
    return input(`${name} is`, draft.equal[at], (text) => setDraft({ ...draft, equal: withText(text) }), at > fixed);
  });
  const bound = (name: "from" | "to" | "prefix", words: string) =>
    input(`${names[fixed]} ${words}`, draft[name], (text) => setDraft({ ...draft, [name]: text || undefined }));
  const hasBounds = fixed < names.length;
  const submit = (event: SubmitEvent) => {
    event.preventDefault();
    const { from, to, prefix, isReverse } = draft;
    onQuery({ equal: draft.equal.slice(0, fixed), ...(hasBounds && { from, to, prefix }), isReverse });
  };
  return html`<form class="index-query" role="search" onSubmit=${submit}>
    ${equals}
    ${hasBounds && [bound("from", "from"), bound("to", "below"), bound("prefix", "begins with")]}
    <label class="check"><input type="checkbox" checked=${draft.isReverse}
      onChange=${() => setDraft({ ...draft, isReverse: !draft.isReverse })} /> Reverse</label>
    <button type="submit" class="main">Find</button>
  </form>
  <p class="quiet small">${ABOUT_WORDS}</p>`;
}
