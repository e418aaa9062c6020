/**
 * A page of keys, each with the start of its value.
 */
import type { BatchResponse, CellPageResponse, ValueResponse } from "#built/api/responses.js";
import { type ComponentChildren, h, html, type VNode } from "../lib/preact.js";
import { linkTo } from "../parts/shell.js";
import { ask, batch, queryOf } from "./api.js";
import { table } from "./table.js";
import { keyText } from "./texts.js";
import { key64Of, Value } from "./values.js";

export interface Preview {
  readonly key: string;
  readonly start: ComponentChildren;
}

/** A look repairs nothing. It reads at ONE, because a read at QUORUM may begin an agreement, and so delay writers. */
const LOOK = { consistency: "ONE", readRepair: "never" };

const note = (text: string) => html`<span class="quiet small">${text}</span>`;
const failure = ({ message }: Error) => note(`not read: ${message}`);

export function shortValues(response: { readonly siblings?: readonly ValueResponse[] | undefined }): VNode[] {
  return (response.siblings ?? [response as ValueResponse]).map((content) => h(Value, { content, form: "short" }));
}

/** A key whose value cannot be read is listed all the same, with the reason. */
export async function readPreviews(bucket: string, keys: readonly string[], hasCells: boolean): Promise<Preview[]> {
  if (keys.length === 0) return [];
  if (hasCells)
    return Promise.all(keys.map(async (key) => ({ key, start: await firstCell(bucket, key).catch(failure) })));

  const request = { reads: keys.map((key) => ({ bucket, key })), ...LOOK, merge: "never" };
  return batch(JSON.stringify(request)).then(
    (results) => keys.map((key, index) => ({ key, start: startOf(results[index]) })),
    (error: Error) => keys.map((key) => ({ key, start: failure(error) })),
  );
}

function startOf(result: BatchResponse["results"][number] | undefined): ComponentChildren {
  if (result?.status === 200 || result?.siblings !== undefined) return shortValues(result);
  if (result?.status === 404) return note("no value at the replica that was asked");
  return note(result?.status === 413 ? "too large for this list" : `not read: ${result?.detail}`);
}

async function firstCell(bucket: string, key: string): Promise<ComponentChildren> {
  const path = `v1/buckets/${encodeURIComponent(bucket)}/partitions64/${key64Of(key)}`;
  const [cell] = (await ask<CellPageResponse>(path + queryOf({ ...LOOK, limit: "1" }))).cells;
  if (cell === undefined) return note("open the key to see its cells");
  return [html`<span class="mono key small">${keyText(cell.sort)}</span>`, shortValues(cell)];
}

export function previewTable(bucket: string, previews: readonly Preview[], hasCells: boolean): VNode {
  const link = ({ key }: Preview) => html`<a class="mono key" href=${linkTo("keys", bucket, key)}>${keyText(key)}</a>`;
  const columns = [
    { title: "Key", cell: link },
    { title: hasCells ? "First cell" : "Value", cell: ({ start }: Preview) => start },
  ];
  return html`<div class="key-list">${table("Keys", previews, columns)}</div>`;
}
