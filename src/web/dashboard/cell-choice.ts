/**
 * Chooses which cells of a row are shown: those with a prefix, from the first or from the last one on. It also counts them.
 */
import type { CellPageResponse } from "#built/api/responses.js";
import { html, useEffect, useState, type VNode } from "../lib/preact.js";
import { ask, queryOf, useLoaded } from "./api.js";

/** The parameters of a range over HTTP. */
export type CellQuery = Readonly<Partial<Record<"prefix" | "reverse" | "from" | "to", string | undefined>>>;

interface CellChoiceProps {
  /** The path of the row's range. */
  readonly path: string;
  readonly query: CellQuery;
  readonly onChoice: (query: CellQuery) => void;
}

export function CellChoice({ path, query: { prefix, reverse }, onChoice }: CellChoiceProps): VNode {
  const [text, setText] = useState(prefix ?? "");
  const [counts, setCounts] = useState(0);
  useEffect(() => {
    setText(prefix ?? "");
    setCounts(0);
  }, [prefix]);
  // The owners read all cells for a count, so it waits for a click.
  const count = useLoaded(String(counts), async () => (counts === 0 ? "" : countText(path, prefix)));
  const submit = (event: SubmitEvent) => {
    event.preventDefault();
    onChoice({ prefix: text === "" ? undefined : text, reverse });
  };
  const toggle = () => onChoice({ prefix, reverse: reverse === undefined ? "true" : undefined });
  return html`<form class="actions cell-choice" onSubmit=${submit}>
    <input aria-label="Prefix of the sort keys" placeholder="prefix" value=${text} spellcheck=${false}
      autocomplete="off" autocapitalize="off" onInput=${(event: InputEvent) => setText((event.target as HTMLInputElement).value)} />
    <button type="submit">Filter</button>
    <button type="button" onClick=${toggle}>${reverse === undefined ? "Start at the end" : "Start at the beginning"}</button>
    <button type="button" onClick=${() => setCounts(counts + 1)}>Count</button>
    <span class="quiet small" role="status">${count.error?.message ?? count.value}</span>
  </form>`;
}

/** Counts cells with a single request, so that a click does not read a row of millions. */
async function countText(path: string, prefix: string | undefined): Promise<string> {
  const { count, next } = await ask<CellPageResponse & { count: number }>(path + queryOf({ prefix, count: "true" }));
  const cells = `${count.toLocaleString("en-US")} ${count === 1 ? "cell" : "cells"}`;
  const counted = `${cells} at ${new Date().toLocaleTimeString()}`;
  return next === null ? counted : `at least ${counted}; murmur range --count counts all`;
}
