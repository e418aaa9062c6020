/**
 * What the nodes must remove from the agreed bucket by themselves, once its clients have gone.
 */
import { type Agreed, agreed } from "../../core/crdt/agreement/agreed.js";
import { ALL_AGREEMENTS, agreementKeyOf, storageKeyOfAgreement } from "../../core/replica/agreement/acceptor.js";
import { unlessDamaged } from "../../core/replica/damage.js";
import { stateInRecord } from "../../core/replica/derived.js";
import { ALL_RECORDS, bucketIn, keyIn } from "../../core/replica/storage-keys.js";
import { textOf } from "../../util/bytes.js";
import { AGREED_BUCKET } from "../cells.js";
import { SIM_ENTRIES_MAX } from "../invariants.js";
import type { SimCluster } from "../sim-cluster.js";

/** The probe of each kind of leftovers. A run that hits one passes only if the leftover goes. */
export const LEFTOVER_PROBES = {
  "an unfinished transaction": "a transaction was left to the upkeep",
  "a value with a ttl": "an agreed value was left to the sweep",
  "a tombstone": "an agreed tombstone was left to the collection",
} as const;

interface Leftover {
  readonly kind: keyof typeof LEFTOVER_PROBES;
  readonly place: string;
}

/** Looks at the disks, because a read would tidy up. `collects` tells whether tombstones are due within the run. */
export function leftoversOf(cluster: SimCluster, collects: boolean): Leftover[] {
  const kindOf = (state: Agreed | undefined): Leftover["kind"] | undefined => {
    if (state?.slot !== undefined) return "an unfinished transaction";
    if (state?.expiresAtMs !== undefined) return "a value with a ttl";
    return collects && agreed.isDead(state, cluster.clock.wallMs()) ? "a tombstone" : undefined;
  };
  return cluster.members.flatMap((node) => {
    const disk = cluster.disk(node);
    const stateAt = (key: Uint8Array) => {
      const record = disk.peek(key);
      const state = record && stateInRecord(key, record);
      return state && agreed.decode(state);
    };
    const keys = [ALL_RECORDS, ALL_AGREEMENTS].flatMap(({ from, to }) => disk.keys(from, to, SIM_ENTRIES_MAX));
    return keys.map(storageKeyOfAgreement).flatMap((storageKey) => {
      if (bucketIn(storageKey) !== AGREED_BUCKET) return [];
      // A lock usually lies only in the acceptor's record.
      const accepted = unlessDamaged(() => stateAt(agreementKeyOf(storageKey)), undefined);
      const kind = kindOf(agreed.merge(stateAt(storageKey), accepted?.slot && accepted));
      return kind === undefined ? [] : { kind, place: `${textOf(keyIn(storageKey))} at ${node}` };
    });
  });
}
