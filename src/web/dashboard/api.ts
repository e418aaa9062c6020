/**
 * Requests to the node that the page came from, with the token of this tab.
 */
import type { BatchResponse, KeyPageResponse } from "#built/api/responses.js";
import { useEffect, useState } from "../lib/preact.js";
import { remembered } from "../parts/shell.js";

const TOKEN = "murmur-token";
/** The timeout of requests. It is above the longest time that a node lets a request of this page take. */
const TIMEOUT_MS = 15_000;
const LASTING_MS = 60_000;
const UNANSWERED_MS = 2000;
let token = remembered("sessionStorage", TOKEN) ?? "";

export const hasToken = (): boolean => token !== "";

/** The token stays in this tab, until it is closed. "" removes it. */
export function setToken(text: string): void {
  token = remembered("sessionStorage", TOKEN, text) ?? text;
}

/** A request that has failed. Its message is for the user. */
export class Refusal extends Error {
  /** `status` is 0 if there was no response. */
  constructor(
    readonly status: number,
    detail: string,
    /** Whether the request may have been applied, if it was a write. */
    readonly mayHaveApplied = status === 0,
  ) {
    super(detail);
  }
}

/**
 * Sends a request, and returns any response. `path` is relative, such as `v1/ring`, so that a proxy may put the node
 * below a path.
 */
export async function send(path: string, options: RequestInit = {}): Promise<Response> {
  const headers = { accept: "application/json", ...(hasToken() && { authorization: `Bearer ${token}` }) };
  const signal = options.signal ?? AbortSignal.timeout(TIMEOUT_MS);
  try {
    return await fetch(path, { ...options, headers: { ...headers, ...options.headers }, signal, cache: "no-store" });
  } catch {
    throw new Refusal(0, "the node does not answer");
  }
}

export async function refusalInResponse(response: Response): Promise<Refusal> {
  const { status } = response;
  const problem = await response.json().catch(() => undefined);
  const detail = String(problem?.detail ?? `the answer has the status ${status}`);
  return new Refusal(status, detail, problem?.mayHaveApplied ?? status >= 500);
}

export async function ask<Report>(path: string, options?: RequestInit): Promise<Report> {
  const response = await send(path, options);
  if (!response.ok) throw await refusalInResponse(response);
  return response.json();
}

export async function batch(body: string): Promise<BatchResponse["results"]> {
  const options = { method: "POST", headers: { "content-type": "application/json" }, body };
  return (await ask<BatchResponse>("v1/batch", options)).results;
}

/** The most pages of a node that make one page on the screen. */
const PAGES_MAX = 20;

interface Page<Item> {
  readonly items: readonly Item[];
  readonly next: string | null;
}

/** Joins pages up to `itemsMax` items. A node's page is short or empty where many values are deleted or expired. */
export async function filledPage<Item>(
  start: string | undefined,
  itemsMax: number,
  askAt: (position: string | undefined, limit: string) => Promise<Page<Item>>,
): Promise<Page<Item>> {
  const items: Item[] = [];
  let next: string | null | undefined = start;
  for (let pages = 0; next !== null && items.length < itemsMax && pages < PAGES_MAX; pages++) {
    const page: Page<Item> = await askAt(next, String(itemsMax - items.length));
    items.push(...page.items);
    next = page.next;
  }
  return { items, next: next ?? null };
}

/** The next keys of a bucket: `keysMax` at most, and fewer if they are far apart. */
export async function listKeys(bucket: string, start: string | undefined, keysMax: number): Promise<KeyPageResponse> {
  const keys64: string[] = [];
  const { items: keys, next } = await filledPage(start, keysMax, async (after, limit) => {
    const page: KeyPageResponse = await ask(
      `v1/buckets/${encodeURIComponent(bucket)}/keys${queryOf({ limit, after })}`,
    );
    keys64.push(...(page.keys64 ?? []));
    return { items: page.keys, next: page.next };
  });
  return { keys, keys64, next };
}

export function queryOf(parameters: Readonly<Record<string, string | undefined>>): string {
  const given = Object.entries(parameters).flatMap(([name, value]) => (value === undefined ? [] : [[name, value]]));
  return given.length === 0 ? "" : `?${new URLSearchParams(given)}`;
}

export interface Loaded<Value> {
  /** The loaded value. It and `error` are undefined until the first response. */
  readonly value?: Value;
  readonly error?: Error;
}

/**
 * Returns what `load` gives. `load` is called anew when `name` changes, and every `everyMs` while the tab is seen. A
 * new `round` calls it again too, and keeps the last value meanwhile. So does a node that has not answered.
 */
export function useLoaded<Value>(
  name: string,
  load: () => Promise<Value>,
  { everyMs, round }: { readonly everyMs?: number | undefined; readonly round?: unknown } = {},
): Loaded<Value> {
  const [last, setLast] = useState<Loaded<Value> & { readonly name?: string }>({});
  useEffect(() => {
    let isWanted = true;
    let timer: number | undefined;
    const tell = (loaded: Loaded<Value>) => {
      if (!isWanted) return;
      setLast({ name, ...loaded });
      // A wrong name stays wrong, and a role or a route that is missing does not come soon.
      const isLasting = loaded.error instanceof Refusal && [400, 403, 404].includes(loaded.error.status);
      const isUnanswered = loaded.error instanceof Refusal && loaded.error.status === 0;
      if (everyMs !== undefined || isUnanswered)
        timer = setTimeout(again, isLasting ? LASTING_MS : (everyMs ?? UNANSWERED_MS));
    };
    const begin = () =>
      void load().then(
        (value) => tell({ value }),
        (error: Error) => tell({ error }),
      );
    const again = () => {
      if (document.hidden) timer = setTimeout(again, everyMs ?? UNANSWERED_MS);
      else begin();
    };
    begin();
    return () => {
      isWanted = false;
      clearTimeout(timer);
    };
  }, [name, round]);
  return last.name === name ? last : {};
}

export function useReport<Report>(path: string, everyMs: number): Loaded<Report> {
  return useLoaded(path, () => ask<Report>(path), { everyMs });
}
