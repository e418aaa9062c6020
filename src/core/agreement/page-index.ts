/**
 * The pages of one cell (id-pages.ts) that a proposer has in memory, with a hash index of their ids.
 */

import { bytesToMapKey, equalBytes, lastingCopy, NO_BYTES, wordAt } from "../../util/bytes.js";
import { append } from "../../util/long-lists.js";
import type { Agreed } from "../crdt/agreement/agreed.js";
import { namesIn, neededUntilMs } from "../crdt/agreement/id-page.js";
import { KNOWN_CHANGE_BYTES, type KnownChanges, NO_CHANGES } from "../crdt/agreement/known-changes.js";
import { type ChangeId, ID_BYTES } from "../crdt/operation.js";
import type { IdList } from "./agreed-rules.js";

/** A page without ids takes about as much memory as so many ids. */
const PAGE_WEIGHT = 10;

export class PageIndex {
  /** The memory in use, counted in ids. */
  weight = 0;
  private readonly pages = new Map<string, { readonly page: Agreed; readonly untilMs: number }>();
  /** The pages that have an id with this hash, the last added first. */
  private readonly byHash = new Map<number, readonly Agreed[]>();
  /** Names from which no page is missing, unless the clock is set back behind `atMs`. */
  private complete: { readonly names: Uint8Array; readonly atMs: number } | undefined;

  add(name: Uint8Array, page: Agreed): void {
    const key = bytesToMapKey(name);
    if (this.pages.has(key)) return;
    this.pages.set(key, { page, untilMs: neededUntilMs(name) });
    const hashes = hashesOf(page);
    const alone = [page];
    for (const hash of hashes) {
      const others = this.byHash.get(hash);
      this.byHash.set(hash, others === undefined ? alone : [page, ...others]);
    }
    this.weight += PAGE_WEIGHT + hashes.length;
  }

  find(list: IdList, id: ChangeId): ReturnType<KnownChanges["find"]> {
    for (const page of this.byHash.get(hashAt(id.id, 0)) ?? []) {
      const found = page[list]?.find(id);
      if (found !== undefined) return found;
    }
    return undefined;
  }

  /** The pages that are needed and not here, among these and those that they name. */
  missing(names: Uint8Array, nowMs: number): Uint8Array[] {
    const { complete } = this;
    if (complete !== undefined && complete.atMs <= nowMs && equalBytes(complete.names, names)) return [];
    const missing: Uint8Array[] = [];
    const seen = new Set<string>();
    const open = namesIn(names, nowMs);
    for (const name of open) {
      const key = bytesToMapKey(name);
      if (seen.has(key)) continue;
      seen.add(key);
      const page = this.pages.get(key)?.page;
      if (page === undefined) missing.push(name);
      else append(open, namesIn(page.pages, nowMs));
    }
    if (missing.length === 0) this.complete = { names: lastingCopy(names), atMs: nowMs };
    return missing;
  }

  /** Spares `missing` its walk after a state has got the name of a page that is here, and that was cut from `before`. */
  onRenamed(before: Uint8Array | undefined, after: Uint8Array | undefined): void {
    const { complete } = this;
    if (complete !== undefined && after !== undefined && equalBytes(complete.names, before ?? NO_BYTES))
      this.complete = { names: lastingCopy(after), atMs: complete.atMs };
  }

  dropExpired(nowMs: number): void {
    for (const [key, { page, untilMs }] of this.pages) {
      if (untilMs >= nowMs) continue;
      const hashes = hashesOf(page);
      for (const hash of hashes) {
        const others = this.byHash.get(hash)?.filter((each) => each !== page) ?? [];
        if (others.length === 0) this.byHash.delete(hash);
        else this.byHash.set(hash, others);
      }
      this.pages.delete(key);
      this.weight -= PAGE_WEIGHT + hashes.length;
      this.complete = undefined;
    }
  }
}

function hashesOf({ known, calls = NO_CHANGES }: Agreed): number[] {
  const hashes: number[] = [];
  for (const { bytes } of [known, calls]) {
    for (let start = 0; start < bytes.length; start += KNOWN_CHANGE_BYTES) hashes.push(hashAt(bytes, start));
  }
  return hashes;
}

/** The hash has 30 bits, so that V8 needs no object for it. */
function hashAt(bytes: Uint8Array, start: number): number {
  let hash = 0;
  for (let at = start; at < start + ID_BYTES; at += 4)
    hash = Math.imul(hash ^ (hash >>> 15) ^ wordAt(bytes, at), 0x9e3779b1);
  return hash >> 2;
}
