/** The cache of collections and conditional reads, each time without one of their guards. */
import type { Edit, Mutant } from "./mutant.js";

const CACHE = "core/replica/packed/collection-cache.js";
const REPLICA = "core/replica/replica.js";

function mutant(name: string, defect: string, edit: Edit, words: string): Mutant {
  const needs: Mutant["needs"] = ({ shape }) => shape.cacheBounds !== undefined;
  const killedBy = ["core/coordinator/packed/conditional-read.test", words] as const;
  return { name: `collection-${name}`, defect, edits: [edit], needs, killedBy };
}

export const COLLECTION_MUTANTS: readonly Mutant[] = [
  mutant(
    "falsely-same",
    "a replica responds that it has the same state, whatever the digest is",
    { file: REPLICA, find: "equalBytes(durable.digestIn(storageKey), digest)", replace: "true" },
    "has missed a change",
  ),
  mutant(
    "same-is-ready",
    "a replica with the same state counts although it is not ready",
    { file: REPLICA, find: "isReady: response.isReady", replace: "isReady: true" },
    "is not ready",
  ),
  mutant(
    "pending-served",
    "the cache serves a state before its commit has succeeded",
    { file: CACHE, find: "? cached.durable : undefined", replace: "? cached.recent : undefined" },
    "is pending",
  ),
  mutant(
    "collected-kept",
    "the cache keeps a row that was collected",
    { file: CACHE, find: "if (after === undefined)", replace: "if (after === undefined) return; if (false)" },
    "collected tombstone",
  ),
  mutant(
    "changed-kept",
    "the cache keeps the state that a commit has replaced",
    { file: CACHE, find: "{ ...cached, durable,", replace: "{ ...cached," },
    "the read after it",
  ),
];
