/**
 * Checks the key directories and the listings against the records on the disks.
 */

import type { ListOutcome, ListPosition } from "../../core/coordinator/listing/list.js";
import { hasValue } from "../../core/crdt/lattice.js";
import type { NodeId } from "../../core/ports.js";
import { entryOf, isBeingBuilt, readCoverage } from "../../core/replica/listing/directory-records.js";
import { ALL_RECORDS, bucketIn, isSoundRecord, keyIn, sortIn } from "../../core/replica/storage-keys.js";
import { bytesToMapKey, NO_BYTES } from "../../util/bytes.js";
import { areEqual, SIM_ENTRIES_MAX } from "../invariants.js";
import type { SimCluster } from "../sim-cluster.js";
import type { Checks } from "./checks.js";

const TIMEOUT_MS = 10_000;
const PAGE_KEYS = 20;

/** Which disk lacks an entry that its directory claims to have; undefined if none does. This holds at all times. */
export function missingEntry(cluster: SimCluster, checks: Checks): string | undefined {
  for (const node of cluster.ids) {
    const disk = cluster.disk(node);
    const coverage = readCoverage({ durable: (key) => disk.peek(key) });
    if (!coverage.origin.endsWith(disk.identity())) continue;
    checks.count("directory");
    for (const storageKey of disk.keys(ALL_RECORDS.from, ALL_RECORDS.to, SIM_ENTRIES_MAX)) {
      const bucket = bucketIn(storageKey);
      if (coverage.large.includes(bucket) || isBeingBuilt(coverage, bucket)) continue;
      if (
        disk.holds(bytesToMapKey(entryOf(storageKey))) ||
        !isSoundRecord(storageKey, disk.peek(storageKey) ?? NO_BYTES)
      )
        continue;
      return `the key directory of ${node} lacks the row ${Buffer.from(storageKey).toString("hex")}`;
    }
  }
  return undefined;
}

/** A node whose pause has only just ended still sheds load, and the manual tells its callers to retry. */
function patiently(cluster: SimCluster, list: () => ListOutcome): ListOutcome {
  const page = list();
  if (page.ok || page.failure.kind !== "overloaded") return page;
  cluster.run(TIMEOUT_MS);
  return list();
}

/** Which key a listing at ONE leaves out although a later read finds it. */
export function unlistedKey(cluster: SimCluster, checks: Checks): string | undefined {
  const node = cluster.members[0] as NodeId;
  const how = { level: "ONE", timeoutMs: TIMEOUT_MS, hedge: cluster.config.defaults.hedge } as const;
  // A listing at ONE may lack a write that is still on its way.
  if (!checks.count("listedKeys", !areEqual(cluster))) return undefined;
  const disk = cluster.disk(node);
  const records = disk.scan(ALL_RECORDS.from, ALL_RECORDS.to, SIM_ENTRIES_MAX, Number.POSITIVE_INFINITY);
  for (const bucket of new Set(records.map(({ key }) => bucketIn(key)))) {
    const listed = new Set<string>();
    let after: ListPosition | undefined;
    do {
      const page = patiently(cluster, () => cluster.list(node, { ...how, bucket, after, keysMax: PAGE_KEYS }));
      if (!page.ok) return `a listing of ${bucket} fails: ${page.failure.detail}`;
      for (const key of page.keys) listed.add(bytesToMapKey(key));
      after = page.next;
    } while (after !== undefined);
    for (const { key: storageKey, value } of records) {
      const key = keyIn(storageKey);
      if (bucketIn(storageKey) !== bucket || listed.has(bytesToMapKey(key))) continue;
      const read = cluster.read(node, { ...how, bucket, key, sort: sortIn(storageKey), readRepair: false });
      // The listing may have asked a replica by whose clock the value has expired.
      const isLasting = read.ok && hasValue(read.view) && read.view.contents.some((each) => !each.expiresAtMs);
      if (isLasting && disk.peek(storageKey) === value)
        return `a listing of ${bucket} lacks the key ${bytesToMapKey(key)}`;
    }
  }
  return undefined;
}
