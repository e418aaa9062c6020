/**
 * Record repair: single records that need the state of the other replicas. `readOthers` reads it, and `RecordRepair`
 * replaces damaged records with it.
 *
 * A damaged record that no other replica has is repaired only when a client reads its key. If the first byte of a key
 * is damaged, the record comes back, but the damaged copy stays on the disk.
 */

import { bytesToMapKey, lastingCopy } from "../../util/bytes.js";
import { Trampoline } from "../../util/trampoline.js";
import type { Actor } from "../crdt/stamp.js";
import type { Cancel, NodeId } from "../ports.js";
import { ResponseAges } from "../replica/entry-age.js";
import type { HybridClock } from "../replica/hybrid-clock.js";
import type { LostData } from "../replica/lost-data.js";
import type { RecordRepairResult } from "../replica/replica.js";
import { bucketIn, partitionIn, placementIn } from "../replica/storage-keys.js";
import type { RecordResponse } from "../rpc/messages.js";
import type { SyncDeps } from "./blocks.js";
import { DamageLog } from "./damage-log.js";

/**
 * Reads a record at all its other replicas. `onResponses` comes once, when all of them have responded or `timeoutMs` is
 * over. `ready` are the replicas that responded as ready ones.
 */
export function readOthers(
  { rpc, ring }: Pick<SyncDeps, "rpc" | "ring">,
  storageKey: Uint8Array,
  timeoutMs: number,
  onResponses: (responses: ReadonlyMap<NodeId, RecordResponse>, ready: Set<NodeId>) => void,
): void {
  const replicas = ring.readReplicasOf(placementIn(storageKey), partitionIn(storageKey, ring.partitions));
  const others = replicas.filter((replica) => replica !== ring.self);
  const responses = new Map<NodeId, RecordResponse>();
  const ready = new Set<NodeId>();
  let left = others.length;
  if (left === 0) return onResponses(responses, ready);
  for (const replica of others) {
    rpc.call(replica, { kind: "read", storageKeys: [storageKey] }, timeoutMs, (reply) => {
      const response = reply?.kind === "read-reply" ? reply.responses[0] : undefined;
      if (response !== undefined && response.status !== "damaged") {
        responses.set(replica, response);
        if (response.isReady) ready.add(replica);
      }
      left--;
      if (left === 0) onResponses(responses, ready);
    });
  }
}

type RecordRepairDeps = Pick<
  SyncDeps,
  | "clock"
  | "rpc"
  | "ring"
  | "replica"
  | "readiness"
  | "entryAges"
  | "limits"
  | "meter"
  | "latticeOf"
  | "log"
  | "storage"
> & {
  readonly hybridClock: Pick<HybridClock, "actor" | "renewKeepingReadiness">;
  readonly lostData: Pick<LostData, "addRecord">;
  /** The store is so damaged that records cannot be replaced one by one. */
  readonly onBroken: () => void;
};

interface Damaged {
  readonly storageKey: Uint8Array;
  /** The incarnation in which the damage was found: later ones have not changed the record. */
  readonly actor: Actor;
  /** How often it was read again because it may be the last copy of a write. */
  rereads: number;
  /** Defined while it waits to be read again. */
  cancelReread?: Cancel | undefined;
}

/** A repaired record that the disk did not store. */
interface FailedWrite {
  /** The incarnation in which the damage was first found. */
  readonly actor: Actor;
  readonly times: number;
  readonly retryAtMs: number;
}

/** After this many failed writes of one record the whole store is rebuilt. */
const FAILED_WRITES_MAX = 5;
/** A record that may be the last copy of a write is given up only after this many further reads have failed. */
const REREADS_MAX = 3;

/**
 * Replaces damaged records with the state of the other replicas, one record at a time.
 *
 * Until then reads and writes of the record fail; it is never reported as absent, and never overwritten. It is replaced
 * when N-W+1 ready replicas have responded, as for a node with an empty disk (core/replica/readiness.ts): then no
 * acknowledged write can be missing. A record that cannot be repaired now is tried again when it is next read. A record
 * that can be read after all is left as it is, because writes acknowledged since may be unknown to the others.
 *
 * If all others have responded but too few are ready, the record may be the last copy of an acknowledged write, and a
 * read error may pass. So it is first read again for some seconds. It cannot wait until the others are ready, because
 * their rebuild waits for this record. Its replacement is then reported as a loss, although the record may have had
 * nothing that the others lack.
 *
 * A change that this node has stamped in the lost record, but not acknowledged, may still be on its way and come back.
 * A new change by the same actor would seem to include it. So the node first renews its incarnation, and stays ready.
 *
 * A failed write to disk fails the whole group commit. So the record is tried again only after a wait, which doubles
 * with each failure. After several failures, or if the disk returns another record than was written, the whole store is
 * rebuilt (store-rebuild.ts).
 */
export class RecordRepair {
  /** Records repaired since the start. */
  repaired = 0;
  /** Damaged records that wait, by map key. */
  private readonly waiting = new Map<string, Damaged>();
  private readonly failed = new Map<string, FailedWrite>();
  private readonly steps = new Trampoline();
  private isRunning = false;
  private readonly damageLog: DamageLog;

  constructor(private readonly deps: RecordRepairDeps) {
    this.damageLog = new DamageLog(deps);
  }

  /** The number of damaged records that wait. */
  get pending(): number {
    return this.waiting.size;
  }

  stop(): void {
    this.damageLog.stop();
    for (const { cancelReread } of this.waiting.values()) cancelReread?.();
  }

  /** A record could not be read. */
  onDamaged(storageKey: Uint8Array): void {
    const mapKey = bytesToMapKey(storageKey);
    const { limits, clock, hybridClock } = this.deps;
    if (this.waiting.size >= limits.recordRepairsPendingMax || this.deps.replica.isForgotten(storageKey)) return;
    const failure = this.failed.get(mapKey);
    if (clock.nowMs() < (failure?.retryAtMs ?? 0)) return;
    if (!this.waiting.has(mapKey)) {
      const actor = failure?.actor ?? hybridClock.actor;
      this.waiting.set(mapKey, { storageKey: lastingCopy(storageKey), actor, rereads: 0 });
      this.damageLog.add(storageKey);
    }
    this.next();
  }

  /** A record was read without damage. This is called for every read, and nearly always returns at once. */
  onSound(storageKey: Uint8Array): void {
    if (this.waiting.size === 0 && this.failed.size === 0) return;
    const mapKey = bytesToMapKey(storageKey);
    this.waiting.get(mapKey)?.cancelReread?.();
    this.waiting.delete(mapKey);
    this.failed.delete(mapKey);
  }

  private next(): void {
    if (this.isRunning) return;
    const damaged = this.waiting.values().find(({ cancelReread }) => cancelReread === undefined);
    if (damaged === undefined) return;
    this.isRunning = true;
    const { entryAges, latticeOf, limits, readiness, ring } = this.deps;
    const responseAges = new ResponseAges(entryAges, latticeOf(bucketIn(damaged.storageKey)));
    const placement = placementIn(damaged.storageKey);
    const partition = partitionIn(damaged.storageKey, ring.partitions);
    readOthers(this.deps, damaged.storageKey, limits.syncDeadlineMs, (responses, ready) => {
      // The operator has given up what only the dead members had, and their removal waits for this record.
      const givenUp = ready.size > 0 ? (ring.topology.dead ?? []) : [];
      const synced = new Set([...responses.keys(), ...givenUp]);
      const isCovered = readiness.isCovered(placement, partition, { synced, ready });
      // If there is no other replica, the record stays an error: "absent" would be wrong.
      if (responses.size === 0 || !isCovered || !this.isWaiting(damaged)) return this.done(damaged);

      const mayBeLastCopy = !readiness.isCovered(placement, partition, { synced: ready, ready });
      if (mayBeLastCopy && damaged.rereads < REREADS_MAX) this.rereadLater(damaged);
      else this.replace(damaged, responses, responseAges, mayBeLastCopy);
    });
  }

  /** Other records are repaired meanwhile. A read that succeeds ends the repair of this one, through `onSound`. */
  private rereadLater(damaged: Damaged): void {
    const { clock, limits, replica } = this.deps;
    damaged.cancelReread = clock.after(limits.recordRepairRetryMs, () => {
      damaged.cancelReread = undefined;
      damaged.rereads++;
      // The record may be one that this node is handing over, and no longer owns.
      replica.read([damaged.storageKey], true);
      this.next();
    });
    this.goOn();
  }

  private replace(
    damaged: Damaged,
    responses: ReadonlyMap<NodeId, RecordResponse>,
    responseAges: ResponseAges,
    mayBeLastCopy: boolean,
  ): void {
    const { replica, latticeOf, hybridClock } = this.deps;
    const { storageKey, actor } = damaged;
    const lattice = latticeOf(bucketIn(storageKey));
    let merged = lattice.bottom;
    for (const { state: bytes, isReady } of responses.values()) {
      const state = bytes === undefined ? lattice.bottom : lattice.decode(bytes);
      // An old record of a replica that is not ready: all others may have deleted it, or it is the only copy. That is
      // clear when the replica is ready.
      if (!responseAges.admits(state, isReady)) return this.done(damaged);
      merged = lattice.merge(merged, state);
    }
    // The report is committed first, so that no crash leaves the replacement without it.
    if (mayBeLastCopy && !replica.isForgotten(storageKey)) this.reportLoss(storageKey);
    if (!lattice.blind && actor === hybridClock.actor)
      hybridClock.renewKeepingReadiness("a damaged row was fetched from the other replicas");
    const entry =
      merged === lattice.bottom
        ? undefined
        : { storageKey, state: lattice.encode(merged), createdAtUs: responseAges.oldestUs };
    replica.replaceDamaged(storageKey, entry, (outcome) => {
      this.onReplaced(damaged, outcome);
      this.done(damaged);
    });
  }

  private reportLoss(storageKey: Uint8Array): void {
    const { lostData, ring, entryAges } = this.deps;
    lostData.addRecord(ring.self, storageKey, entryAges.nowUs());
    this.damageLog.onGivenUp(storageKey);
  }

  /** Whether a record still needs its repair. It does not if it was read without damage in the meantime. */
  private isWaiting(damaged: Damaged): boolean {
    return this.waiting.get(bytesToMapKey(damaged.storageKey)) === damaged;
  }

  private onReplaced(damaged: Damaged, outcome: RecordRepairResult): void {
    if (outcome === "lost") return this.deps.onBroken();
    if (outcome === "failed") return this.onFailedWrite(damaged);
    this.failed.delete(bytesToMapKey(damaged.storageKey));
    this.repaired++;
    this.damageLog.onReplaced();
    this.deps.meter.count("murmur_repaired_rows_total");
  }

  private onFailedWrite({ storageKey, actor }: Damaged): void {
    const { clock, limits } = this.deps;
    const mapKey = bytesToMapKey(storageKey);
    const times = (this.failed.get(mapKey)?.times ?? 0) + 1;
    const waitMs = Math.min(limits.recordRepairRetryMsMax, limits.recordRepairRetryMs * 2 ** (times - 1));
    this.failed.delete(mapKey);
    if (this.failed.size >= limits.recordRepairsPendingMax) this.dropOldestFailure();
    this.failed.set(mapKey, { actor, times, retryAtMs: clock.nowMs() + waitMs });
    if (times === FAILED_WRITES_MAX) this.deps.onBroken();
  }

  private dropOldestFailure(): void {
    const [oldest] = this.failed.keys();
    if (oldest !== undefined) this.failed.delete(oldest);
  }

  private done(damaged: Damaged): void {
    if (this.isWaiting(damaged)) this.waiting.delete(bytesToMapKey(damaged.storageKey));
    this.goOn();
  }

  private goOn(): void {
    this.isRunning = false;
    this.steps.run(() => this.next());
  }
}
