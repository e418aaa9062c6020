/**
 * Applies a bucket's merge function to the siblings that a read has found. The database keeps all versions, and the
 * application, which knows what they mean, reconciles them (Dynamo 4.4).
 */

import type { Address } from "../../api/address.js";
import { lastExpiryMs } from "../../api/value-json.js";
import type { ListedEntry, ListPosition } from "../../core/coordinator/listing/list.js";
import type { ReadOutcome } from "../../core/coordinator/requests.js";
import { bytesOfView } from "../../core/crdt/lattice.js";
import { orderedToken } from "../../core/replica/storage-keys.js";
import { NO_BYTES, textOf } from "../../util/bytes.js";
import { tokenOf } from "../../util/hash.js";
import type { Mergers } from "./budgeted-reads.js";
import type { Edge } from "./edge.js";

/** The outcome of a read. `isMerged` is set if a merge function made its value from siblings. */
export type MergedOutcome = ReadOutcome & { readonly isMerged?: boolean };

/**
 * Lets the bucket's merge function make one value of siblings. `done` is called once, with the same outcome if it did
 * not.
 *
 * The merged value has the context of all siblings, so that the client's next PUT supersedes them. It is not written
 * back: that would be one more concurrent write, at each node that is read through.
 */
export function mergeSiblings(
  mergers: Mergers,
  { bucket, key }: Pick<Address, "bucket" | "key">,
  outcome: ReadOutcome,
  done: (result: MergedOutcome) => void,
): void {
  if (!outcome.ok || outcome.view.contents.length < 2) return done(outcome);
  const { contents, context } = outcome.view;
  mergers.merge(bucket, textOf(key) ?? "", contents, (content) => {
    if (content === undefined) return done(outcome);
    const merged = { ...content, expiresAtMs: lastExpiryMs(contents) };
    done({ ...outcome, view: { contents: [merged], context }, isMerged: true });
  });
}

/**
 * `mergeSiblings` for each read of a batch. Siblings stay as they are if the response has no room for their merged
 * value.
 */
export function mergeReads(
  { mergers, limits }: Pick<Edge, "mergers" | "limits">,
  requests: readonly Pick<Address, "bucket" | "key">[],
  outcomes: readonly ReadOutcome[],
  done: (results: readonly MergedOutcome[]) => void,
): void {
  const results: MergedOutcome[] = [...outcomes];
  let bytes = outcomes.reduce((sum, outcome) => sum + bytesOf(outcome), 0);
  let pending = outcomes.length;
  if (pending === 0) return done(results);
  for (const [index, outcome] of outcomes.entries()) {
    mergeSiblings(mergers, requests[index] as Address, outcome, (merged) => {
      const addedBytes = bytesOf(merged) - bytesOf(outcome);
      if (bytes + addedBytes <= limits.batchAnswerBytesMax) {
        results[index] = merged;
        bytes += addedBytes;
      }
      pending--;
      if (pending === 0) done(results);
    });
  }
}

export type MergedEntry = ListedEntry & { readonly isMerged?: boolean };

export interface EntryPage {
  readonly ok: true;
  readonly entries?: readonly MergedEntry[];
  readonly next: ListPosition | undefined;
}

/**
 * `mergeSiblings` for the entries of a listing. They are merged one after the other, because a page has more of them
 * than may wait for a merge function. The page ends early if its time is over or its values have grown too large.
 */
export async function mergePage(
  { mergers, limits, readBudget }: Pick<Edge, "mergers" | "limits" | "readBudget">,
  bucket: string,
  { entries: listed = [], next }: EntryPage,
  deadlineMs: number,
): Promise<EntryPage> {
  const account = readBudget.open();
  for (const { view } of listed) readBudget.add(account, bytesOfView(view));
  const entries: MergedEntry[] = [];
  let merges = 0;
  try {
    for (const entry of listed) {
      const { key, view } = entry;
      if (view.contents.length < 2) {
        entries.push(entry);
        continue;
      }
      const isSpent = performance.now() > deadlineMs || account.bytes > limits.batchAnswerBytesMax;
      if (isSpent && merges > 0)
        return { ok: true, entries, next: { token: orderedToken(tokenOf(key)), key, sort: NO_BYTES } };

      const merged = await mergeEntry(mergers, bucket, entry);
      merges++;
      readBudget.add(account, bytesOfView(merged.view) - bytesOfView(view));
      entries.push(merged);
    }
    return { ok: true, entries, next };
  } finally {
    account.close();
  }
}

async function mergeEntry(mergers: Mergers, bucket: string, entry: ListedEntry): Promise<MergedEntry> {
  const read: ReadOutcome = { ok: true, view: entry.view, replicas: [], repaired: [] };
  const result = await new Promise<MergedOutcome>((done) =>
    mergeSiblings(mergers, { bucket, key: entry.key }, read, done),
  );
  return result.ok && result.isMerged ? { ...entry, view: result.view, isMerged: true } : entry;
}

function bytesOf(outcome: ReadOutcome): number {
  return outcome.ok ? outcome.view.contents.reduce((sum, { value }) => sum + value.length, 0) : 0;
}
