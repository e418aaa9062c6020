/** The conversion of a bucket to agreed writes, each time without one of its guards. */
import type { DirectedMutant } from "./mutant.js";

const COMMANDS = "core/cluster-log/conversion.js";
const GATE = "core/node/conversion-gate.js";
const WORK = "core/node/conversion-work.js";
const LATTICE = "core/crdt/agreement/converted.js";
const QUARANTINE = "core/node/quarantine.js";
const MISSED = "core/repair/buckets/missed-conversions.js";
const OF_PARTIAL = "core/cluster-log/partial-conversion.test";
const OF_LATTICE = "core/crdt/agreement/converted.test";

function mutant(
  name: string,
  defect: string,
  [file, find, replace]: readonly [string, string, string],
  words: string,
  test = "core/cluster-log/conversion.test",
): DirectedMutant {
  return { name: `conversion-${name}`, defect, edits: [{ file, find, replace }], killedBy: [test, words] };
}

export const CONVERSION_MUTANTS: readonly DirectedMutant[] = [
  mutant(
    "without-pause",
    "coordinators begin writes during the pause",
    [GATE, "if (!isPaused(this.ring.topology, bucket))", "if (true)"],
    "the pause refuses",
  ),
  mutant(
    "beside-running-writes",
    "the pause does not wait for the running writes",
    [WORK, "deps.conversionGate.running > 0", "false"],
    "began in the phase prepare",
  ),
  mutant(
    "beside-older-writes",
    "a conversion does not wait for the writes from before it",
    [WORK, "this.hasOlderRequests = true", "this.hasOlderRequests = false"],
    "began in the phase plain",
  ),
  mutant(
    "without-settling",
    "the replicas do not sync during the pause",
    [WORK, 'if (conversion.phase === "drain")', 'if (conversion.phase !== "prepare")'],
    "the same values at the switch",
  ),
  mutant(
    "without-young-records",
    "the last sync skips the records that are probably on their way",
    [WORK, "isWhole: true", "isWhole: false"],
    "the same values at the switch",
  ),
  mutant(
    "before-hints",
    "a conversion does not wait for hints",
    [WORK, "if (!work.hasDeliveredHints)", "if (false)"],
    "only hints have",
  ),
  mutant(
    "with-new-hints",
    "hints are kept during the pause",
    ["core/node/buckets.js", "isPaused(ring.topology, bucket) ||", ""],
    "no hint acknowledges",
  ),
  mutant(
    "with-open-replicas",
    "replicas take plain writes while they settle",
    ["core/replica/replica.js", 'conversion?.phase === "settle"', "false"],
    "replicas take no plain write",
  ),
  mutant(
    "with-a-new-disk",
    "the reports of a former store count",
    [COMMANDS, "renewed && ", "undefined && "],
    "after a new disk",
  ),
  mutant(
    "plain-wins",
    "a plain state wins over an agreed one",
    [LATTICE, "AGREED.merge(a, b) : a", "AGREED.merge(a, b) : b"],
    "wins over a plain one",
    OF_LATTICE,
  ),
  mutant(
    "without-ids",
    "the idempotency keys of plain records are forgotten",
    [LATTICE, "KnownChanges.from(changes)", "NO_CHANGES"],
    "conditions see the keys from before",
  ),
  mutant(
    "of-rows",
    "a bucket is converted that may have the marks of cleared ranges",
    [WORK, "if (misfit !== undefined)", "if (false)"],
    "rows, other types",
  ),
  mutant(
    "without-acceptors",
    "the pause begins before the acceptors are admitted",
    [WORK, "if (deps.agreement.join.isPending)", "if (false)"],
    "admitted before the pause",
  ),
  mutant(
    "with-late-attempts",
    "an attempt from before the switch is made as an agreed write",
    [GATE, "wasSentBefore = sentMs !== undefined", "wasSentBefore = false"],
    "began before the switch is refused",
  ),
  mutant(
    "with-queued-writes",
    "a write that has waited since before the switch is made as an agreed write",
    [GATE, "checkedAtVersion < heard.topologyVersion", "false"],
    "waits in the request queue",
  ),
  mutant(
    "with-plain-reads",
    "a read that meets the switch trusts the records alone",
    ["core/coordinator/read.js", "if (!mayHaveSwitched || !found.ok)", "if (true)"],
    "has missed the switch",
  ),
  mutant(
    "with-old-index-expiry",
    "an index entry keeps the expiry of a plain value that was replaced",
    ["core/indexes/index-entries.js", "isInherited(decoded) ?", "false ?"],
    "an index finds",
  ),
  mutant(
    "with-queries-that-expire",
    "a query hides a plain value of a converted bucket by its coordinator's clock",
    ["core/indexes/index-pages.js", "isAgreed ? { ...request, nowMs: 0 } : request", "request"],
    "has found expired after the switch",
  ),
  mutant(
    "with-lone-writes",
    "a member that was left out keeps the writes that only it has",
    [MISSED, "if (!isAhead(doubt, theirs))", "if (true)"],
    "beside a dead member",
    OF_PARTIAL,
  ),
  mutant(
    "open-before-comparing",
    "a member that was left out serves and syncs its records before it has compared them",
    [QUARANTINE, "if (partialSwitches === undefined)", "if (true)"],
    "until it has compared",
    OF_PARTIAL,
  ),
  mutant(
    "in-touch-with-the-absent",
    "a member that is left out syncs with the others during the conversion",
    [QUARANTINE, "conversion !== undefined && isApart", "false"],
    "returns in the phase settle",
    OF_PARTIAL,
  ),
];
