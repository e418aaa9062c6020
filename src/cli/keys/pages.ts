/**
 * Long listings, which nodes send in pages: the keys of a bucket, the cells of a key. Each
 * page is printed before the next is requested, because all of them may not fit in memory.
 * A listing that ends early prints the option that continues it.
 */

import { once } from "node:events";
import { pagesFrom } from "../../client/buckets/pages.js";
import { countOf } from "../arguments.js";
import { type Cluster, type ClusterRequest, type ClusterResponse, successOf } from "../connection/cluster.js";
import { SizedRequests } from "../connection/sized-requests.js";
import { CommandFailure, EXIT, type ExitCode, failure } from "../exit.js";
import { invocation } from "../invocation.js";
import { say } from "../output/terminal.js";

export interface Listing<Item> {
  /** The name of the list in the JSON of a page. */
  readonly items: "keys" | "cells" | "items";
  /** The node's limit for the items of one page. */
  readonly limitName: "listKeysMax" | "rangeItemsMax";
  /** The value of `--limit`. */
  readonly limit: string | undefined;
  /** Where the first page begins, or undefined to list from the beginning. */
  readonly from: string | undefined;
  request(from: string | undefined, limit: string): ClusterRequest;
  lineOf(item: Item): string;
  /** The lines for the keys of a page that are not text, which come in base64url. */
  linesOf64?(keys64: readonly string[]): readonly string[];
  /** What ends each line, if not a line break. */
  readonly lineEnd?: string;
  /** The option that continues the listing at `next`. */
  resumeOption(next: string): string;
  /** Called after a whole listing without any item. */
  onNothing?(): Promise<void>;
}

interface Page<Item> {
  readonly items: readonly Item[];
  readonly keys64: readonly string[];
  readonly next: string | null;
}

export async function printPages<Item>(cluster: Cluster, listing: Listing<Item>): Promise<ExitCode> {
  const requests = new SizedRequests(cluster);
  let left = listing.limit === undefined ? Number.POSITIVE_INFINITY : countOf("--limit", listing.limit);
  let next: string | undefined;
  let isEmpty = listing.from === undefined;
  const askPage = async (from: string | undefined): Promise<Page<Item>> =>
    pageOf(await requests.ask((items) => listing.request(from, String(items)), listing.limitName, left), listing);
  try {
    for await (const page of pagesFrom(listing.from, askPage)) {
      const lines = [...page.items.map(listing.lineOf), ...(listing.linesOf64?.(page.keys64) ?? [])];
      await printLines(lines, listing.lineEnd);
      left -= lines.length;
      isEmpty &&= lines.length === 0;
      next = page.next ?? undefined;
      if (left <= 0) break;
    }
  } catch (error) {
    if (error instanceof CommandFailure && next !== undefined) say(`go on with ${listing.resumeOption(next)}`);
    throw error;
  }
  if (isEmpty) await listing.onNothing?.();
  if (next !== undefined) say(`there may be more: go on with ${listing.resumeOption(next)}`);
  return EXIT.ok;
}

function pageOf<Item>(response: ClusterResponse, { items: name }: Listing<Item>): Page<Item> {
  type PageBody = { keys64?: string[]; next?: string | null } & Partial<Record<typeof name, Item[]>>;
  const { [name]: items, keys64 = [], next } = successOf<PageBody>(response);
  if (Array.isArray(items) && next !== undefined) return { items, keys64, next };
  throw failure(`${response.url} answered without ${name}: is it a murmur node?`);
}

/** Waits while the reader of stdout is slow. */
async function printLines(lines: readonly string[], lineEnd = "\n"): Promise<void> {
  if (!invocation().stdout.write(lines.map((line) => line + lineEnd).join("")))
    await once(invocation().stdout, "drain");
}
