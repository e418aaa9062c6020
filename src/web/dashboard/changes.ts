/**
 * The changes of a bucket or of one key, as they come from the bucket's feed.
 */
import type { ChangePageResponse, ChangeResponse, ValueResponse } from "#built/api/responses.js";
import { counted, shellWord } from "../../util/words.js";
import { h, html, useEffect, useState, type VNode } from "../lib/preact.js";
import { Command } from "../parts/controls.js";
import { whileSeen } from "../parts/hooks.js";
import { linkTo, Section } from "../parts/shell.js";
import { ask, queryOf, Refusal } from "./api.js";
import { hasExpired } from "./expiry.js";
import { type Column, table } from "./table.js";
import { keyText, withCode } from "./texts.js";
import { Value } from "./values.js";

const SHOWN_MAX = 10;
const PAGE_CHANGES = 100;
/** The pause after a page with changes, so that a busy bucket keeps neither the page nor the node busy. */
const PAUSE_MS = 250;
const RETRY_MS = 2000;

type Arrived = ChangeResponse & { readonly at: string };

export interface Followed {
  /** The last change of each of the keys that have changed last, the newest first. */
  readonly changes: readonly Arrived[];
  /** A number that rises whenever keys may have changed. */
  readonly round: number;
  /** Whether the feed is being read, or why it is not. */
  readonly state: "beginning" | "live" | Error;
  /** Whether changes were skipped, because more have come than the page can show or the feed keeps. */
  readonly hasSkipped: boolean;
}

const BEGINNING: Followed = { changes: [], round: 0, state: "beginning", hasSkipped: false };

/** Follows the feed of a bucket while the tab is seen. With a `key`, only its changes come. */
export function useChanges(bucket: string, key: string | undefined, hasFeed: boolean): Followed {
  const name = JSON.stringify([bucket, key, hasFeed]);
  const [last, setLast] = useState({ name, followed: BEGINNING });
  useEffect(() => {
    if (!hasFeed) return;
    let followed = BEGINNING;
    const update = (change: (before: Followed) => Followed) => {
      followed = change(followed);
      setLast({ name, followed });
    };
    // A tab that was hidden goes on where it has stopped, or it would say that nothing has changed meanwhile.
    const cursor = { after: "now" };
    return whileSeen((signal) => follow({ bucket, key, cursor }, signal, update));
  }, [name]);
  return last.name === name ? last.followed : BEGINNING;
}

interface Feed {
  readonly bucket: string;
  readonly key: string | undefined;
  readonly cursor: { after: string };
}

async function follow(
  { bucket, key, cursor }: Feed,
  stop: AbortSignal,
  update: (change: (before: Followed) => Followed) => void,
): Promise<void> {
  const pause = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms));
  while (!stop.aborted) {
    const { after } = cursor;
    try {
      const query = queryOf({ after, key, limit: String(PAGE_CHANGES), wait: "10s" });
      const signal = AbortSignal.any([stop, AbortSignal.timeout(20_000)]);
      const page = await ask<ChangePageResponse>(`v1/buckets/${encodeURIComponent(bucket)}/changes${query}`, {
        signal,
      });
      const isSkipping = page.hasMore && page.changes.length >= PAGE_CHANGES / 2;
      const isNews = page.changes.length > 0 || after === "now";
      update(({ changes, round, hasSkipped }) => ({
        changes: withNewest(changes, page.changes),
        round: isNews ? round + 1 : round,
        state: "live",
        hasSkipped: hasSkipped || isSkipping,
      }));
      cursor.after = isSkipping ? "now" : page.next;
      if (page.changes.length > 0) await pause(PAUSE_MS);
    } catch (error) {
      if (stop.aborted) return;
      const status = error instanceof Refusal ? error.status : 0;
      update((before) => ({ ...before, state: error as Error, hasSkipped: before.hasSkipped || status === 410 }));
      if (status === 401 || status === 403) return;
      if (status === 410) cursor.after = "now";
      await pause(RETRY_MS);
    }
  }
}

/** Each replica reports a write, so a change that is shown already keeps its place and its time. */
function withNewest(shown: readonly Arrived[], changes: readonly ChangeResponse[]): readonly Arrived[] {
  const at = new Date().toLocaleTimeString();
  let all = shown;
  for (const change of changes) {
    const isOfSame = (other: ChangeResponse) =>
      (["key", "key64", "sort", "from", "to"] as const).every((field) => other[field] === change[field]);
    const isRepeated = (other: Arrived) => JSON.stringify({ ...change, at: other.at }) === JSON.stringify(other);
    if (!all.some(isRepeated)) all = [{ ...change, at }, ...all.filter((each) => !isOfSame(each))].slice(0, SHOWN_MAX);
  }
  return all;
}

interface ChangesProps {
  readonly bucket: string;
  /** The only key whose changes are shown. */
  readonly only: string | undefined;
  readonly followed: Followed;
  readonly nowMs: number;
}

export function Changes({ bucket, only, followed: { changes, state, hasSkipped }, nowMs }: ChangesProps): VNode {
  const columns: Column<Arrived>[] = [
    { title: "Key", cell: (change) => nameOf(bucket, change) },
    { title: "Now", cell: (change) => stateOf(change, nowMs) },
    { title: "Seen at", cell: ({ at }) => at },
  ];
  const shown = changes.length < SHOWN_MAX ? "" : `the last ${counted(SHOWN_MAX, "key")}, `;
  const note = `${shown}as they come${hasSkipped ? "; some were skipped, because the page could not keep up" : ""}`;
  const none = state === "beginning" ? "Asking…" : "None since you opened this screen.";
  const words = [shellWord(bucket), ...(only === undefined ? [] : [`--key=${shellWord(only)}`])].join(" ");
  const content = [
    state instanceof Error && html`<p class="quiet">The feed cannot be read: ${withCode(state.message)}.</p>`,
    changes.length > 0 && table("Changes", changes, columns),
    changes.length === 0 && !(state instanceof Error) && html`<p class="quiet">${none}</p>`,
    h(Command, { text: `murmur changes ${words} --follow --after now`, why: "prints them in a terminal" }),
  ];
  return h(Section, { title: "Changes", note }, html`<div class="stack">${content}</div>`);
}

function nameOf(bucket: string, { key, sort }: ChangeResponse): VNode {
  if (key === undefined) return html`<span class="quiet">a key that is not text</span>`;
  const href = linkTo("keys", bucket, key, ...(sort === undefined ? [] : [sort]));
  return html`<a class="mono key" href=${href}>${keyText(key)}${sort !== undefined && html` · ${keyText(sort)}`}</a>`;
}

function stateOf(change: ChangeResponse, nowMs: number): VNode | VNode[] {
  const { kind, from, to, siblings = [change] } = change;
  if (kind === "put") {
    // The page does not ask for JSON values, so each has its bytes. Only the feed of an agreed bucket reports an expiry.
    const left = (siblings as ValueResponse[]).filter((content) => !hasExpired(content, nowMs));
    if (left.length === 0) return html`<span class="quiet">expired</span>`;
    return left.map((content) => h(Value, { content, form: "short" }));
  }
  if (kind === "delete") return html`<span class="quiet">deleted</span>`;
  const bounds = html`${from !== undefined && html` from ${keyText(from)}`}${to !== undefined && html` before ${keyText(to)}`}`;
  return html`<span class="quiet">all cells${bounds} are cleared</span>`;
}
