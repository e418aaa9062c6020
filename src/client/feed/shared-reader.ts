/**
 * The reader that all watches of a client in one bucket share, because a node takes a limited number of readers. It only
 * tells each watch what has changed.
 */
import { bloomFilterOf, mayContain } from "../../util/bloom-filter.js";
import { asBuffer, utf8 } from "../../util/bytes.js";
import type { MurmurError } from "../errors.js";
import type { ClientDeps } from "../shared.js";
import type { Consistency } from "../types/options.js";
import { isExpiry } from "./changes.js";
import { askForPage, throughOutages, warnOfOutage } from "./pages.js";
import type { ChangesOptions } from "./types.js";
import type { FeedReader, Watch } from "./watches.js";

type Filter = Pick<ChangesOptions, "key" | "prefix">;

/** Keeps the cursor valid when the filter grows. A new watch reads its key, and so needs no earlier change of it. */
const GROWING = ["Murmur-Selection", "growing"];
/**
 * A request names the watched keys only if these have stayed the same for so long. A further key ends such a request and
 * its connection, so a client whose watches come and go all the time would never get a page.
 */
const STEADY_MS = 250;

export class SharedReader implements FeedReader {
  isOver = false;
  level: Consistency = "QUORUM";
  /** By how much the clock of the node that has sent the last page is ahead of the client's monotonic one. */
  private clockOffsetMs = 0;
  private readonly byKey = new Map<string, Set<Watch>>();
  /** Undefined until the feed has begun. A key is read only afterwards, so that no change falls between the two. */
  private cursor: string | undefined;
  /** The keys that requests ask for. It only grows wider, and is undefined before the first watch. */
  private filter: Filter | undefined;
  private request = new AbortController();
  private keysChangedMs = 0;
  /** The Bloom filter of the keys in `byKey`, once it is needed. With it, the changes of other keys do not wake this reader. */
  private wantedKeys: Uint8Array | undefined;
  /** The Bloom filter that the request under way has sent. */
  private askedKeys: Uint8Array | undefined;

  constructor(
    private readonly shared: ClientDeps,
    private readonly bucket: string,
  ) {}

  nodesNowMs(): number {
    return this.shared.world.nowMs() + this.clockOffsetMs;
  }

  add(watch: Watch): void {
    const { key } = watch;
    if (!this.byKey.has(key)) this.onKeysChanged();
    this.byKey.getOrInsertComputed(key, () => new Set()).add(watch);
    const filter = widened(this.filter, key);
    const isAskedFor =
      filter === this.filter && (this.askedKeys === undefined || mayContain(this.askedKeys, utf8(key)));
    // The request under way would move the cursor past the changes of this key.
    if (!isAskedFor && this.cursor !== undefined) this.request.abort();
    this.filter = filter;
    if (this.cursor !== undefined) watch.onChange();
  }

  remove(watch: Watch): void {
    const watches = this.byKey.get(watch.key);
    if (watches?.delete(watch) && watches.size === 0) {
      this.byKey.delete(watch.key);
      this.onKeysChanged();
    }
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

  private onKeysChanged(): void {
    this.keysChangedMs = this.shared.world.nowMs();
    this.wantedKeys = undefined;
  }

  private keysToAskFor(nowMs: number): Uint8Array | undefined {
    if (this.filter?.key !== undefined || nowMs - this.keysChangedMs < STEADY_MS) return undefined;
    this.wantedKeys ??= bloomFilterOf([...this.byKey.keys()].map((key) => utf8(key)));
    return this.wantedKeys;
  }

  private async readPage(signal: AbortSignal): Promise<void> {
    const { shared, bucket, cursor } = this;
    const startedMs = shared.world.nowMs();
    const keys = this.keysToAskFor(startedMs);
    this.askedKeys = keys;
    const headers =
      keys === undefined ? GROWING : [...GROWING, "Murmur-Wanted-Keys", asBuffer(keys).toString("base64url")];
    const options = {
      ...this.filter,
      signal,
      merge: "never",
      onError: (error: MurmurError) => this.onError(error, shared.world.nowMs() - startedMs),
    } as const;
    const page = await throughOutages(shared, bucket, options, () =>
      askForPage(shared, bucket, cursor ?? "now", options, headers),
    );
    if (signal.aborted) return;
    this.cursor = page.next;
    this.level = page.level ?? "QUORUM";
    this.clockOffsetMs = Date.parse(page.markAt) + page.lagMs - shared.world.nowMs();
    if (cursor === undefined) for (const watch of this.watches) watch.onChange();
    for (const change of page.changes) {
      for (const watch of this.byKey.get(change.key ?? "") ?? []) watch.onChange(change);
    }
  }

  private onError(error: MurmurError, lastedMs: number): void {
    for (const watch of this.watches) {
      try {
        if (watch.options.onError === undefined) warnOfOutage(this.bucket, lastedMs, error);
        else watch.inContext(() => watch.options.onError?.(error));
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
