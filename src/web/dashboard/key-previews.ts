/**
 * A page of keys, each with the start of its value.
 */
import type { BatchResponse, CellPageResponse, ValueResponse } from "#built/api/responses.js";
import { type ComponentChildren, h, html, type VNode } from "../lib/preact.js";
import { linkTo } from "../parts/shell.js";
import { ask, batch, queryOf } from "./api.js";
import type { Expiring } from "./expiry.js";
import { table } from "./table.js";
import { keyText } from "./texts.js";
import { key64Of, Value } from "./values.js";

export interface Preview {
  readonly key: string;
  readonly start: ComponentChildren;
  /** The values that `start` shows. */
  readonly values: readonly Expiring[];
}

type Start = Omit<Preview, "key">;
type WithSiblings = { readonly siblings?: readonly ValueResponse[] | undefined };

/** A look repairs nothing. It reads at ONE, because a read at QUORUM may begin an agreement, and so delay writers. */
const LOOK = { consistency: "ONE", readRepair: "never" };

const note = (text: string): Start => ({ start: html`<span class="quiet small">${text}</span>`, values: [] });
const failure = ({ message }: Error) => note(`not read: ${message}`);

/** The one value of a response, or its siblings. */
export function valuesIn(response: WithSiblings): readonly ValueResponse[] {
  return response.siblings ?? [response as ValueResponse];
}

export function shortValues(response: WithSiblings): VNode[] {
  return valuesIn(response).map((content) => h(Value, { content, form: "short" }));
}

/** A key whose value cannot be read is listed all the same, with the reason. */
export async function readPreviews(bucket: string, keys: readonly string[], hasCells: boolean): Promise<Preview[]> {
  if (keys.length === 0) return [];
  if (hasCells)
    return Promise.all(keys.map(async (key) => ({ key, ...(await firstCell(bucket, key).catch(failure)) })));

  const request = { reads: keys.map((key) => ({ bucket, key })), ...LOOK, merge: "never" };
  return batch(JSON.stringify(request)).then(
    (results) => keys.map((key, index) => ({ key, ...startOf(results[index]) })),
    (error: Error) => keys.map((key) => ({ key, ...failure(error) })),
  );
}

function startOf(result: BatchResponse["results"][number] | undefined): Start {
  if (result?.status === 200 || result?.siblings !== undefined)
    return { start: shortValues(result), values: valuesIn(result) };
  if (result?.status === 404) return note("no value at the replica that was asked");
  return note(result?.status === 413 ? "too large for this list" : `not read: ${result?.detail}`);
}

async function firstCell(bucket: string, key: string): Promise<Start> {
  const path = `v1/buckets/${encodeURIComponent(bucket)}/partitions64/${key64Of(key)}`;
  const [cell] = (await ask<CellPageResponse>(path + queryOf({ ...LOOK, limit: "1" }))).cells;
  if (cell === undefined) return note("open the key to see its cells");
  const start = [html`<span class="mono key small">${keyText(cell.sort)}</span>`, shortValues(cell)];
  return { start, values: valuesIn(cell) };
}

export function previewTable(bucket: string, previews: readonly Preview[], hasCells: boolean): VNode {
  const link = ({ key }: Preview) => html`<a class="mono key" href=${linkTo("keys", bucket, key)}>${keyText(key)}</a>`;
  const columns = [
    { title: "Key", cell: link },
    { title: hasCells ? "First cell" : "Value", cell: ({ start }: Preview) => start },
  ];
  return html`<div class="key-list">${table("Keys", previews, columns)}</div>`;
}
