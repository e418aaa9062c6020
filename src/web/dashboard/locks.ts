/**
 * The screen of locks. A lock is a key of an agreed bucket with `{ holder, ttlMs }`, so they are found by listing.
 */
import type { Overview } from "#built/api/reports/survey-reports.js";
import { counted, duration } from "../../util/words.js";
import { h, html, type VNode } from "../lib/preact.js";
import { Command } from "../parts/controls.js";
import { useHistoryState } from "../parts/hooks.js";
import { Head, Section } from "../parts/shell.js";
import { batch, listKeys, useLoaded } from "./api.js";
import { bucketNames, settingsOf } from "./buckets.js";
import { LongList } from "./long-list.js";
import { type Column, table } from "./table.js";
import { KeyLink, whenLoaded } from "./texts.js";
import { textOf } from "./values.js";

interface Lock {
  readonly bucket: string;
  readonly key: string;
  readonly holder: string;
  readonly ttlMs: number;
  /** The fencing token of its last version, which is the time of that write in microseconds. */
  readonly fence: number;
}

interface Found {
  readonly locks: readonly Lock[];
  readonly keys: number;
  readonly unread: number;
  readonly next: string | null;
}

const EVERY_MS = 3000;
const KEYS_MAX = 100;

export function Locks({ overview: { cluster, at } }: { readonly overview: Overview }): VNode {
  const agreed = bucketNames(cluster).filter((name) => {
    const { writes, type } = settingsOf(cluster, name);
    return writes === "agreed" && type === "register";
  });
  const lead =
    "A lock is a key in an agreed bucket, whose replicas reach consensus on each write. Its holder renews it; otherwise it expires.";
  const draw = (shown: readonly string[]) => shown.map((bucket) => h(LocksOf, { key: bucket, bucket, nowMs: at }));
  const none = html`<p>There is no agreed bucket, so there are no locks.</p>
    ${h(Command, { text: "murmur bucket create locks --writes agreed", why: "adds one" })}`;
  return html`
    ${h(Head, { title: "Locks" }, lead)}
    ${agreed.length === 0 ? html`<div class="stack">${none}</div>` : h(LongList<string>, { what: "agreed buckets", items: agreed, nameOf: String, draw })}
  `;
}

function LocksOf({ bucket, nowMs }: { readonly bucket: string; readonly nowMs: number }): VNode {
  const [after, setAfter] = useHistoryState<string | undefined>(`locks of ${bucket}`, undefined);
  const found = useLoaded(after ?? "", () => findLocks(bucket, after), { everyMs: EVERY_MS });
  const ageMs = ({ fence }: Lock) => nowMs - fence / 1000;
  const columns: Column<Lock>[] = [
    { title: "Lock", cell: (name) => h(KeyLink, { name }) },
    { title: "Holder", cell: ({ holder }) => html`<bdi class="mono key">${holder}</bdi>` },
    { title: "Renewed", isNumber: true, cell: (lock) => `${duration(ageMs(lock) / 1000)} ago` },
    {
      title: "Time left",
      isNumber: true,
      // What is shown may be as old as the time between two looks, in which the holder may have renewed it.
      cell: (lock) =>
        ageMs(lock) > lock.ttlMs + EVERY_MS
          ? html`<span class="wrong">has run out</span>`
          : `${duration((lock.ttlMs - ageMs(lock)) / 1000)} of ${duration(lock.ttlMs / 1000)}`,
    },
  ];
  const draw = ({ locks, keys, unread, next }: Found) => html`<div class="stack">
    ${locks.length === 0 ? html`<p class="quiet">No lock is held.</p>` : table(`Locks of ${bucket}`, locks, columns)}
    ${unread > 0 && html`<p class="wrong">${counted(unread, "key")} could not be read.</p>`}
    ${
      (next !== null || after !== undefined) &&
      html`<div class="actions">
        <span class="quiet">These are of ${counted(keys, "key")}; the bucket has more.</span>
        <button type="button" onClick=${() => setAfter(next ?? undefined)}>${next === null ? "From the start" : "Next keys"}</button>
      </div>`
    }
  </div>`;
  return h(Section, { title: bucket }, whenLoaded(found, draw));
}

/** Reads at ONE, because a read at QUORUM may begin an agreement, and so compete with the holders. */
async function findLocks(bucket: string, after: string | undefined): Promise<Found> {
  const { keys, next } = await listKeys(bucket, after, KEYS_MAX);
  const reads = keys.map((key) => ({ bucket, key }));
  const results = keys.length === 0 ? [] : await batch(JSON.stringify({ reads, r: "ONE" }));
  const locks = reads.flatMap((name, index) => {
    const { value = "", fence = 0 } = results[index] ?? {};
    const { holder, ttlMs } = objectIn(textOf(value));
    return typeof holder === "string" && typeof ttlMs === "number" ? { ...name, holder, ttlMs, fence } : [];
  });
  const unread = results.filter(({ status }) => status !== 200 && status !== 404).length;
  return { locks: locks.sort((one, other) => one.key.localeCompare(other.key)), keys: keys.length, unread, next };
}

function objectIn(json = ""): Readonly<Record<string, unknown>> {
  try {
    return JSON.parse(json) ?? {};
  } catch {
    return {};
  }
}
