/**
 * Brings a member back into a bucket that was converted without it (core/cluster-log/conversion.ts).
 *
 * A plain record counts as decided after the switch. This store may have some that the other replicas never got, and
 * those would change a key without a write. So the bucket goes through two stages here, and then a note says that it is
 * done. A store without that note begins again, which is safe at any time: after a crash, and after a restore.
 *
 *   comparing   The bucket is closed (core/node/quarantine.ts). Each plain record is compared with that of a ready
 *               replica. If it is ahead, it goes to the shelf. This replica has then merely missed some states.
 *   pulling     The bucket is open, and pulls what it lacks. Hints wait meanwhile, because a plain one that brings
 *               anything new is rejected, and would fill the shelf of its keeper.
 */

import { equalBytes, Reader, Writer } from "../../../util/bytes.js";
import { each } from "../../../util/each.js";
import { DIGEST_BYTES } from "../../../util/hash.js";
import { decodeRecord, isPlainRecord } from "../../crdt/agreement/converted.js";
import { compareStamps } from "../../crdt/stamp.js";
import { blocked, busy, done, type Job, type JobStep, UNTIL_REPAIRED, UNTIL_WRITABLE } from "../../jobs/job.js";
import type { JobRun } from "../../jobs/runner.js";
import type { NodeId, Read, Storage, StoreEntry } from "../../ports.js";
import { type BucketWalk, type BucketWalkDeps, walkInSteps } from "../../replica/buckets/bucket-walk.js";
import { unlessDamaged, unlessUnusable } from "../../replica/damage.js";
import {
  digestOfRecord,
  isSoundRecord,
  isStorageKey,
  ownKey,
  ownRecord,
  partitionIn,
  readOwnRecord,
  SPACE,
} from "../../replica/storage-keys.js";
import { isDropped, publicNameOf } from "../../ring/generations.js";
import type { PartialSwitch } from "../../ring/topology.js";
import type { ConditionalResponse } from "../../rpc/messages.js";
import type { AntiEntropy } from "../anti-entropy.js";
import type { SyncDeps } from "../blocks.js";

type MissedDeps = BucketWalkDeps &
  Pick<SyncDeps, "storage" | "ring" | "rpc" | "jobs" | "shelf" | "isAlive"> & {
    readonly antiEntropy: Pick<AntiEntropy, "run">;
    readonly roundTripMsTo: (peer: NodeId) => number;
  };

type Stage = "comparing" | "pulling";

/** A plain record of this store, and the replicas that have not yet said that they cannot judge it. */
interface Doubt extends StoreEntry {
  readonly judges: Set<NodeId>;
}

const UNTIL_ANSWERED = "another replica of the bucket answers";

export class MissedConversions {
  /** The unfinished work, by stored name. */
  private readonly rejoins = new Map<string, Rejoin>();
  private isStarted = false;

  constructor(private readonly deps: MissedDeps) {
    this.follow();
  }

  /** The stored names of the buckets that are not done. */
  get unfinished(): ReadonlyMap<string, { readonly stage: Stage }> {
    return this.rejoins;
  }

  start(): void {
    this.isStarted = true;
    for (const { run } of this.rejoins.values()) run.start();
  }

  follow(): void {
    const { ring, storage } = this.deps;
    const { topology } = ring;
    for (const [bucket, { missed }] of this.rejoins) {
      if (isDropped(topology, bucket) || topology.partialSwitches?.get(bucket)?.step !== missed.step) this.end(bucket);
    }

    for (const [bucket, missed] of topology.partialSwitches ?? []) {
      if (!missed.absent.includes(ring.self) || isDropped(topology, bucket) || this.rejoins.has(bucket)) continue;
      if (hasRejoined(storage, bucket, missed)) continue;
      const rejoin = new Rejoin(this.deps, bucket, missed, () => this.end(bucket));
      this.rejoins.set(bucket, rejoin);
      if (this.isStarted) rejoin.run.start();
    }
  }

  private end(bucket: string): void {
    this.deps.jobs.remove((this.rejoins.get(bucket) as Rejoin).run);
    this.rejoins.delete(bucket);
  }
}

export function hasRejoined(storage: Pick<Storage, "durable">, bucket: string, missed: PartialSwitch): boolean {
  const note = readOwnRecord(storage, noteKeyOf(bucket));
  return note !== undefined && new Reader(note).u32() === missed.step;
}

function noteKeyOf(bucket: string): Uint8Array {
  return ownKey(`rejoined ${bucket}`);
}

/** The two stages of one bucket. */
class Rejoin implements Job {
  readonly name = "bucket-purge";
  readonly priority = "steady";
  readonly subject: string;
  readonly run: JobRun;
  stage: Stage = "comparing";
  private walk: BucketWalk | undefined;
  private doubts: Doubt[] = [];
  private readonly pulled = new Set<NodeId>();
  /** How often each peer has failed to respond, so that it does not keep this node from asking the others. */
  private readonly failures = new Map<NodeId, number>();

  constructor(
    private readonly deps: MissedDeps,
    private readonly bucket: string,
    readonly missed: PartialSwitch,
    private readonly onDone: () => void,
  ) {
    this.subject = publicNameOf(bucket);
    this.run = deps.jobs.add(this);
  }

  shareDone(): number {
    return this.stage === "pulling" ? 1 : (this.walk?.shareDone ?? 0);
  }

  nextReads(): Read[] {
    return this.doubts.length === 0 ? (this.walk?.nextReads() ?? []) : [];
  }

  step(step: JobStep): void {
    const { walk } = this;
    if (this.stage === "pulling") return this.pull(step);
    if (walk === undefined) return this.beginWalk(step);
    if (this.doubts.length > 0) return this.ask(step);
    if (walk.isOver) return this.endWalk(step, walk);

    const records = walk.next();
    step.count(records.length);
    this.doubts = records.filter(isSoundPlainRecord).map((record) => ({ ...record, judges: this.judgesOf(record) }));
    step.end(busy());
  }

  private beginWalk(step: JobStep): void {
    // A scan does not show the last plain writes until they are durable.
    step.commit([], () => {
      this.walk = walkInSteps(this.deps, this.bucket, this.missed.placement, "heavy");
      return busy();
    });
  }

  private endWalk(step: JobStep, { hasGaps }: BucketWalk): void {
    this.walk = undefined;
    if (hasGaps) return step.end(blocked(UNTIL_REPAIRED, this.deps.limits.recordRepairRetryMs));
    this.stage = "pulling";
    step.end(busy());
  }

  private judgesOf({ key }: StoreEntry): Set<NodeId> {
    const { ring } = this.deps;
    const replicas = ring.readReplicasOf(this.missed.placement, partitionIn(key, ring.partitions));
    return new Set(replicas.filter((replica) => !this.missed.absent.includes(replica)));
  }

  private nearestOf(peers: readonly NodeId[]): NodeId | undefined {
    const { isAlive, roundTripMsTo } = this.deps;
    const failuresOf = (peer: NodeId) => this.failures.get(peer) ?? 0;
    const alive = peers.filter((peer) => isAlive(peer));
    return alive.sort((a, b) => failuresOf(a) - failuresOf(b) || roundTripMsTo(a) - roundTripMsTo(b))[0];
  }

  private waitForPeers(step: JobStep, failed?: NodeId): void {
    if (failed !== undefined) this.failures.set(failed, (this.failures.get(failed) ?? 0) + 1);
    step.end(blocked(UNTIL_ANSWERED, this.deps.limits.syncRetryMs));
  }

  private ask(step: JobStep): void {
    const { rpc, limits } = this.deps;
    // If no replica can judge a record, all have lost theirs, and this one may be the last copy. So it stays.
    this.doubts = this.doubts.filter(({ judges }) => judges.size > 0);
    const [first] = this.doubts;
    if (first === undefined) return step.end(busy());
    const judge = this.nearestOf([...first.judges]);
    if (judge === undefined) return this.waitForPeers(step);

    const asked = this.doubts.filter(({ judges }) => judges.has(judge));
    const records = asked.map(({ key, value }) => ({ storageKey: key, digest: digestOfRecord(value) }));
    rpc.call(judge, { kind: "conditional-read", records, readsDisk: true }, limits.syncDeadlineMs, (reply) => {
      if (!this.run.isRunning) return;
      if (reply?.kind !== "conditional-read-reply") return this.waitForPeers(step, judge);
      const settleOne = (index: number, onDone: (isStored: boolean) => void) =>
        this.settle(asked[index] as Doubt, judge, reply.responses[index] as ConditionalResponse, onDone);
      each([...reply.responses.keys()], settleOne, (stored) =>
        step.end(stored.includes(false) ? blocked(UNTIL_WRITABLE, limits.recordRepairRetryMs) : busy()),
      );
    });
  }

  private settle(doubt: Doubt, judge: NodeId, theirs: ConditionalResponse, onDone: (isStored: boolean) => void): void {
    const { storage, shelf } = this.deps;
    const { key, value, judges } = doubt;
    if (!theirs.isReady || theirs.status === "damaged") {
      judges.delete(judge);
      return onDone(true);
    }

    if (!isAhead(doubt, theirs)) {
      judges.clear();
      return onDone(true);
    }

    const latest = unlessDamaged(() => storage.latest(key), undefined);
    if (latest === undefined || !equalBytes(latest, value)) {
      // A repair or a purge has met the record meanwhile, so the walk must look again.
      this.walk = undefined;
      this.doubts = [];
      return onDone(true);
    }
    shelf.move({ key, value }, (error) => {
      if (error === undefined) judges.clear();
      onDone(error === undefined);
    });
  }

  private pull(step: JobStep): void {
    const { ring, antiEntropy } = this.deps;
    const { bucket, missed, pulled } = this;
    const shares = (peer: NodeId) => (ring.sharedWith(peer).byPlacement[missed.placement]?.size ?? 0) > 0;
    const present = ring.members.map(({ id }) => id).filter((id) => !missed.absent.includes(id));
    const peer = this.nearestOf(present.filter((id) => shares(id) && !pulled.has(id)));
    if (peer === undefined) {
      return step.commit([ownRecord(noteKeyOf(bucket), new Writer(4).u32(missed.step).finish())], () => {
        this.onDone();
        return done();
      });
    }

    antiEntropy.run({ peer, isCheck: false, bucket, isWhole: true }, (end) => {
      if (end !== "complete") return this.waitForPeers(step, peer);
      pulled.add(peer);
      step.end(busy());
    });
  }
}

/** A record with a wrong checksum never leaves this store, and is replaced by that of the other replicas. */
function isSoundPlainRecord({ key, value }: StoreEntry): boolean {
  const isRecord = key[0] === SPACE.records && isStorageKey(key);
  return isRecord && isPlainRecord(value.subarray(DIGEST_BYTES)) && isSoundRecord(key, value);
}

/** Whether a plain record has a write that another replica neither has nor has replaced by a later one. */
function isAhead({ value }: StoreEntry, { status, state }: ConditionalResponse): boolean {
  if (state === undefined) return status !== "same";
  const versionOf = (encoded: Uint8Array) => decodeRecord(encoded).version;
  return unlessUnusable(() => compareStamps(versionOf(value.subarray(DIGEST_BYTES)), versionOf(state)) > 0, true);
}
