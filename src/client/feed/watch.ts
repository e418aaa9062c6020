/**
 * `bucket.watch()`: the present state of a key, and then each later one.
 *
 * A node takes a limited number of readers, so all watches of a client in one bucket share one reader. That only tells a
 * watch that its key has changed. The watch reads the key when its caller asks for the next state, so a slow caller gets
 * the latest state, and nothing piles up.
 */
import { checkKey, listenForAbort } from "../arguments.js";
import { askAny, learnNow } from "../cluster-call.js";
import { type ErrorFacts, errorOf, type MurmurError } from "../errors.js";
import { checkOptions } from "../option-checks.js";
import type { ClientParts } from "../shared.js";
import { AT_QUORUM, changeOf, changesOf, isExpiry, YieldedStates } from "./changes.js";
import { askForPage, type ChangeAnswer, throughOutages } from "./pages.js";
import type { ChangesOptions, WatchedChange, WatchOptions } from "./types.js";

export async function* watchKey<Value>(
  shared: ClientParts,
  bucket: string,
  key: string,
  options: WatchOptions,
): AsyncGenerator<WatchedChange<Value>, void, undefined> {
  checkOptions("watch", options, AT_QUORUM);
  const { sort, signal, timeoutMs, merge, onError } = options;
  checkKey(key);
  if (sort !== undefined) checkKey(sort, "sort key");
  const following = { signal, timeoutMs, merge, onError };
  const patiently = <Result>(request: () => Promise<Result>) => throughOutages(shared, bucket, following, request);
  if (sort === undefined && (await patiently(() => hasCells(shared, bucket, options)))) {
    // A row may be too wide to be read after each change, so its watch is a reader of its own.
    for await (const { cursor: _, lagMs: __, ...change } of changesOf<Value>(shared, bucket, { ...following, key })) {
      if (change.kind !== "idle") yield change;
    }
    return;
  }
  const watch = new Watch(key, sort, options);
  const leave = shared.watches.add(bucket, watch, shared);
  try {
    const yielded = new YieldedStates();
    for (;;) {
      await watch.changed();
      const read = await patiently(() => readState(shared, bucket, key, options));
      if (yielded.add(read)) yield changeOf<Value>(shared, bucket, read, read.type);
    }
  } finally {
    leave();
  }
}

async function hasCells(shared: ClientParts, bucket: string, options: WatchOptions): Promise<boolean> {
  if (shared.knownNodes.hasCells(bucket) === undefined) await learnNow(shared, options);
  return shared.knownNodes.hasCells(bucket) === true;
}

type ReadAnswer = ChangeAnswer & ErrorFacts & { readonly status: number; readonly type?: string };

/** Reads a key at QUORUM. A batch tells when a value expires, which the answer to a GET does not. */
async function readState(shared: ClientParts, bucket: string, key: string, options: WatchOptions): Promise<ReadAnswer> {
  const { sort, merge } = options;
  const batch = { reads: [{ bucket, key, sort }], r: "QUORUM", merge, details: true };
  const body = (timeoutMs: number) => JSON.stringify({ ...batch, timeoutMs });
  const { json, from } = await askAny(
    shared,
    { method: "POST", path: () => "/v1/batch", body, isWrite: false },
    options,
  );
  const [item] = (json as { results: readonly [ReadAnswer] }).results;
  if (![200, 300, 404].includes(item.status)) throw errorOf({ ...item, node: from.url });
  return { ...item, kind: item.status === 404 ? "delete" : "put", key, sort };
}

/** One call of `watch`, as the shared reader sees it. */
class Watch {
  private isStale = false;
  private failure: { readonly reason: unknown } | undefined;
  private wake: (() => void) | undefined;

  constructor(
    readonly key: string,
    private readonly sort: string | undefined,
    readonly options: WatchOptions,
  ) {}

  /** The key may have another state now: after this change of it, or for any reason if there is none. */
  onChange(change?: ChangeAnswer): void {
    if (change?.sort !== undefined && change.sort !== this.sort) return;
    this.isStale = true;
    this.wake?.();
  }

  fail(reason: unknown): void {
    this.failure ??= { reason };
    this.wake?.();
  }

  /** Resolves when the key has to be read again. */
  async changed(): Promise<void> {
    if (!this.isStale && this.failure === undefined) {
      await new Promise<void>((resolve) => {
        this.wake = resolve;
      });
    }
    if (this.failure !== undefined) throw this.failure.reason;
    this.isStale = false;
  }
}

/** The shared readers of a client, by bucket. */
export class Watches {
  private readonly readers = new Map<string, SharedReader>();

  /** Adds a watch, and returns the function that removes it. */
  add(bucket: string, watch: Watch, shared: ClientParts): () => void {
    const { signal } = watch.options;
    if (signal?.aborted) throw signal.reason;
    const known = this.readers.get(bucket);
    const reader = known === undefined || known.isOver ? new SharedReader(shared, bucket) : known;
    this.readers.set(bucket, reader);
    const leave = () => {
      signal?.removeEventListener("abort", onAbort);
      reader.remove(watch);
      if (reader.isOver && this.readers.get(bucket) === reader) this.readers.delete(bucket);
    };
    const onAbort = () => {
      watch.fail(signal?.reason);
      leave();
    };
    listenForAbort(signal, onAbort);
    reader.add(watch);
    if (reader !== known) void reader.run();
    return leave;
  }
}

type Filter = Pick<ChangesOptions, "key" | "prefix">;

/** Follows the feed of a bucket while it has watches. */
class SharedReader {
  isOver = false;
  private readonly byKey = new Map<string, Set<Watch>>();
  /** Undefined until the feed has begun. A key is read only afterwards, so that no change falls between the two. */
  private cursor: string | undefined;
  /** The keys that requests ask for. It only grows wider, and is undefined before the first watch. */
  private filter: Filter | undefined;
  private request = new AbortController();

  constructor(
    private readonly shared: ClientParts,
    private readonly bucket: string,
  ) {}

  add(watch: Watch): void {
    const { key } = watch;
    this.byKey.set(key, (this.byKey.get(key) ?? new Set<Watch>()).add(watch));
    const filter = widened(this.filter, key);
    // The request under way would move the cursor past the changes of this key.
    if (filter !== this.filter && this.cursor !== undefined) this.request.abort();
    this.filter = filter;
    if (this.cursor !== undefined) watch.onChange();
  }

  remove(watch: Watch): void {
    const watches = this.byKey.get(watch.key);
    if (watches?.delete(watch) && watches.size === 0) this.byKey.delete(watch.key);
    if (this.byKey.size > 0) return;
    this.isOver = true;
    this.request.abort();
  }

  async run(): Promise<void> {
    while (!this.isOver) {
      this.request = new AbortController();
      const { signal } = this.request;
      try {
        await this.readPage(signal);
      } catch (error) {
        if (isExpiry(error)) this.cursor = undefined;
        else if (!signal.aborted) {
          this.isOver = true;
          for (const watch of this.watches) watch.fail(error);
        }
      }
    }
  }

  private get watches(): Watch[] {
    return [...this.byKey.values()].flatMap((watches) => [...watches]);
  }

  private async readPage(signal: AbortSignal): Promise<void> {
    const { shared, bucket, cursor } = this;
    const options = {
      ...this.filter,
      signal,
      merge: "never",
      onError: (error: MurmurError) => this.onError(error),
    } as const;
    const page = await throughOutages(shared, bucket, options, () =>
      askForPage(shared, bucket, cursor ?? "now", options),
    );
    if (signal.aborted) return;
    this.cursor = page.next;
    if (cursor === undefined) for (const watch of this.watches) watch.onChange();
    for (const change of page.changes) {
      for (const watch of this.byKey.get(change.key ?? "") ?? []) watch.onChange(change);
    }
  }

  private onError(error: MurmurError): void {
    for (const watch of this.watches) {
      try {
        watch.options.onError?.(error);
      } catch (thrown) {
        watch.fail(thrown);
      }
    }
  }
}

/** The narrowest filter that passes this key too. It is the same object if the filter passes the key already. */
function widened(filter: Filter | undefined, key: string): Filter {
  if (filter === undefined) return { key };
  if (filter.key === key || (filter.prefix !== undefined && key.startsWith(filter.prefix))) return filter;
  let prefix = "";
  for (const character of filter.key ?? filter.prefix ?? "") {
    if (!key.startsWith(character, prefix.length)) break;
    prefix += character;
  }
  return { prefix };
}
