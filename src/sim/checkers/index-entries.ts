/**
 * The entries that a node's indexes must have, computed from its disk alone, without the code that keeps them.
 */

import { parseFields } from "../../core/config/index-definition.js";
import { ALL_INDEXES, expiryOfEntry, keyAt } from "../../core/indexes/index-entries.js";
import { jsonOfContent, termOf } from "../../core/indexes/terms.js";
import { tuplesOf } from "../../core/indexes/tuples.js";
import { latticesOf } from "../../core/node/buckets.js";
import type { NodeId, StoreEntry } from "../../core/ports.js";
import { ALL_AGREEMENTS, storageKeyOfAgreement } from "../../core/replica/agreement/acceptor.js";
import { stateInRecord } from "../../core/replica/derived.js";
import { ALL_RECORDS, bucketIn, isSoundRecord } from "../../core/replica/storage-keys.js";
import type { SimCluster } from "../sim-cluster.js";

const NO_LIMIT = Number.POSITIVE_INFINITY;

/**
 * What is wrong with the indexes of a running node whose records are sound: one is not built, or an entry is missing,
 * too many or has another expiry. Returns undefined if nothing is.
 */
// biome-ignore lint/complexity/noExcessiveCognitiveComplexity: This function is older than the limit.
export function wrongEntryAt(cluster: SimCluster, node: NodeId): string | undefined {
  const statuses = cluster.member(node).indexStatus();
  const unbuilt = statuses.find(({ isBuilt }) => !isBuilt);
  if (unbuilt !== undefined) return `${node} has not built the index ${unbuilt.name}`;
  const recordsIn = ({ from, to }: typeof ALL_RECORDS) => cluster.disk(node).scan(from, to, NO_LIMIT, NO_LIMIT);
  const expected = new Map<string, number>();
  for (const { bucket, fields, number } of statuses) {
    const lattice = latticesOf(cluster.config)(bucket);
    for (const { key, value } of [...recordsIn(ALL_RECORDS), ...recordsIn(ALL_AGREEMENTS)]) {
      const state = bucketIn(key) === bucket ? stateInRecord(key, value) : undefined;
      for (const content of state === undefined ? [] : lattice.view(lattice.decode(state), 0).contents) {
        const tuples = tuplesOf(parseFields(fields), jsonOfContent(content));
        const expiresAtMs = lattice.name === "agreed" ? undefined : content.expiresAtMs;
        for (const tuple of typeof tuples === "string" ? [] : tuples) {
          const name = hexOf(keyAt(number, termOf(parseFields(fields), tuple), storageKeyOfAgreement(key)));
          expected.set(name, Math.max(expected.get(name) ?? 0, expiresAtMs ?? NO_LIMIT));
        }
      }
    }
  }
  const isProgress = ({ key }: StoreEntry) => statuses.some(({ number }) => hexOf(keyAt(number)) === hexOf(key));
  for (const entry of recordsIn(ALL_INDEXES).filter((record) => !isProgress(record))) {
    const name = hexOf(entry.key);
    if (!expected.has(name)) return `${node} has the entry ${name}, which none of its values has`;
    const isRight = isSoundRecord(entry.key, entry.value) && expiryOfEntry(entry) === expected.get(name);
    if (!isRight) return `${node} has a wrong record for the entry ${name}`;
    expected.delete(name);
  }
  const [missing] = expected.keys();
  return missing === undefined ? undefined : `${node} lacks the entry ${missing}`;
}

function hexOf(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString("hex");
}
