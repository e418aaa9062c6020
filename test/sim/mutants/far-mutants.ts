/** What spares the links between datacenters, each time without one of its guards. */
import type { Edit, Mutant } from "./mutant.js";

const FAR = "core/coordinator/far";
const READS = "core/coordinator/far/large-reads.test";
const PATCHES = "core/coordinator/far/patches.test";
const CATCH_UP = "core/repair/catch-up.test";
const NEWER = [READS, "have a newer value"] as const;

function mutant(name: string, defect: string, edit: Edit, killedBy: readonly [string, string]): Mutant {
  return { name: `far-${name}`, defect, edits: [edit], killedBy };
}

export const FAR_MUTANTS: readonly Mutant[] = [
  mutant(
    "read-falsely-same",
    "a far replica responds that it has the same state, whatever the digest is",
    {
      file: "core/replica/replica.js",
      find: "equalBytes(recordDigest(storageKey, found.state), digest)",
      replace: "true",
    },
    NEWER,
  ),
  mutant(
    "page-falsely-same",
    "a far replica leaves out its page, whatever the digest is",
    { file: `${FAR}/conditional-pages.js`, find: "equalBytes(digestOf(page), digest)", replace: "true" },
    NEWER,
  ),
  mutant(
    "promise-falsely-same",
    "a promise leaves out its value, whatever the digest is",
    {
      file: "core/replica/agreement/acceptor.js",
      find: "!equalBytes(valueDigestOf(asked.storageKey, latest.value), known)",
      replace: "false",
    },
    NEWER,
  ),
  mutant(
    "any-near-state",
    "any state of a near replica stands in for the one that a far node has named",
    { file: `${FAR}/near-states.js`, find: "equalBytes(recordDigest(storageKey, state), digest)", replace: "true" },
    [CATCH_UP, "older value"],
  ),
  mutant(
    "omitted-state-lost",
    "a feed goes on without a state that only a far node has",
    { file: `${FAR}/omitted-states.js`, find: "item.present ?? byIndex.get(index)", replace: "item.present" },
    [READS, "only one far replica has"],
  ),
  mutant(
    "patch-unchecked",
    "a replica merges the result of a patch, whatever its digest is",
    {
      file: `${FAR}/patch-bases.js`,
      find: "equalBytes(recordDigest(storageKey, result), digest)",
      replace: "true",
    },
    [PATCHES, "another digest"],
  ),
  mutant(
    "patch-not-repeated",
    "a write whose patch had no base is not sent again",
    { file: `${FAR}/patches.js`, find: "if (lacksBase)", replace: "if (false)" },
    [PATCHES, "neither base"],
  ),
  mutant(
    "patch-to-previous-release",
    "patches are sent while a member runs the previous release",
    { file: `${FAR}/patches.js`, find: "!this.deps.clusterVersion.has(13)", replace: "false" },
    [PATCHES, "previous release"],
  ),
  mutant(
    "hints-put-off",
    "hints wait for a gateway that never gets them",
    { file: "core/repair/far-hints.js", find: "this.isPatientWith(target) ?", replace: "true ?" },
    [CATCH_UP, "never gets"],
  ),
];
