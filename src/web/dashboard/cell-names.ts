/**
 * How a user names a cell: by its sort key below its row, or as `row/sort` in the field for looking up.
 */
import type { CellPageResponse } from "#built/api/responses.js";
import { html, useState, type VNode } from "../lib/preact.js";
import { linkTo } from "../parts/shell.js";
import { ask, queryOf } from "./api.js";
import { keyOfWords } from "./texts.js";
import { key64Of } from "./values.js";

/** Each slash that is tried costs a request. */
const SLASHES_MAX = 8;

export function rowPath(bucket: string, row: string): string {
  return `v1/buckets/${encodeURIComponent(bucket)}/partitions64/${key64Of(row)}`;
}

/** Rows and sort keys may both have slashes. So a name means its row, unless that has no cells and such a cell exists. */
export async function rowOrCellOf(bucket: string, name: string): Promise<readonly string[]> {
  const hasCell = (row: string, range: Readonly<Record<string, string>> = {}) =>
    ask<CellPageResponse>(rowPath(bucket, row) + queryOf({ ...range, limit: "1" })).then(
      ({ cells }) => cells.length > 0,
      () => false,
    );
  const slashes = [...name.matchAll(/(?<=.)\/(?=.)/gs)].slice(0, SLASHES_MAX);
  if (slashes.length === 0 || (await hasCell(name))) return [name];
  for (const { index } of slashes) {
    const [row, sort] = [keyOfWords(name.slice(0, index)), keyOfWords(name.slice(index + 1))];
    if (await hasCell(row, { from: sort, to: `${sort}\0` })) return [row, sort];
  }
  return [name];
}

/** Leads to the screen of a cell, where it can be written if it does not exist. */
export function OpenCell({ bucket, row }: { readonly bucket: string; readonly row: string }): VNode {
  const [text, setText] = useState("");
  const submit = (event: SubmitEvent) => {
    event.preventDefault();
    location.hash = linkTo("keys", bucket, row, keyOfWords(text));
  };
  return html`<form class="actions cell-choice open-cell" onSubmit=${submit}>
    <input aria-label="Sort key of a cell" placeholder="sort key" required value=${text} spellcheck=${false}
      autocomplete="off" autocapitalize="off" onInput=${(event: InputEvent) => setText((event.target as HTMLInputElement).value)} />
    <button type="submit">Open cell</button>
  </form>`;
}
