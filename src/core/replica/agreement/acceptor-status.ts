/**
 * Whether this store takes part in agreements (acceptor.ts): it remembers every promise that it has made.
 *
 * That holds for one incarnation of the store. A new one that may have lost something is not admitted until
 * core/agreement/agreement-join.ts has admitted it.
 */

import { Reader, Writer } from "../../../util/bytes.js";
import type { Actor } from "../../crdt/stamp.js";
import type { Storage, World, Write } from "../../ports.js";
import { unlessDamaged } from "../damage.js";
import { ownKey, ownRecord, readOwnRecord } from "../storage-keys.js";

const RECORD_KEY = ownKey("agreement-member");
const NOBODY: Actor = 0n;

export class AcceptorStatus {
  /** The actor of the incarnation that is admitted, or undefined if the present one is not. */
  private admittedAs: Actor | undefined;

  /** `isReady` says that the store has all of its records already. */
  constructor(
    private readonly world: Pick<World, "storage">,
    private readonly actor: () => Actor,
    isReady: boolean,
  ) {
    const record = readOwnRecord(world.storage, RECORD_KEY);
    if (record !== undefined && new Reader(record).u64() === actor()) this.admittedAs = actor();
    if (record !== undefined || isNoted(world.storage)) return;
    // An earlier release has filled this store, and never promised anything.
    if (isReady) this.admit();
    // Noted at once: when it is ready, it must not look like such a store.
    else world.storage.commit([recordOf(NOBODY)], () => {});
  }

  get isAdmitted(): boolean {
    return this.admittedAs === this.actor();
  }

  /** This incarnation remembers all of its promises from now on. It takes part once that is durable. */
  admit(): void {
    const actor = this.actor();
    this.world.storage.commit([recordOf(actor)], (error) => {
      if (error === undefined && actor === this.actor()) this.admittedAs = actor;
    });
  }

  /** A new incarnation has begun. It stays admitted only with `hasAll`, which says that it has lost nothing. */
  onRenewed(hasAll: boolean): void {
    this.admittedAs = hasAll && this.admittedAs !== undefined ? this.actor() : undefined;
  }

  /** The record of the admission, which is written together with the actor of a new incarnation. */
  record(): readonly Write[] {
    return this.isAdmitted ? [recordOf(this.actor())] : [];
  }
}

/** Whether there is a record, which may be damaged: then this store may have forgotten promises, and is not admitted. */
function isNoted(storage: Storage): boolean {
  return unlessDamaged(() => storage.durable(RECORD_KEY) !== undefined, true);
}

function recordOf(actor: Actor): Write {
  return ownRecord(RECORD_KEY, new Writer(8).u64(actor).finish());
}
