/**
 * The votes of tombstone collection, as the leader of the records holds them. core/replica/tombstones.ts has the rules.
 *
 *     due entries  ->  first vote  ->  a batch waits for hours  ->  second vote  ->  all replicas delete the records
 *
 * A record that was written meanwhile drops out, because that write has made a new entry. A page of ids is deleted
 * right after its first vote: it hides no older state that could come back.
 */

import { equalBytes, NO_BYTES } from "../../../util/bytes.js";
import { each } from "../../../util/each.js";
import { DIGEST_BYTES } from "../../../util/hash.js";
import { hasLives } from "../../crdt/idempotency/idempotency.js";
import type { Write } from "../../ports.js";
import { isPageKey } from "../../replica/agreement/page-records.js";
import { unlessDamaged } from "../../replica/damage.js";
import { entriesGoneAfterMs } from "../../replica/entry-age.js";
import { bucketIn, digestOfRecord } from "../../replica/storage-keys.js";
import type { Tombstones } from "../../replica/tombstones.js";
import type { LayoutHistory } from "../../ring/topology.js";
import type { Collectable } from "../../rpc/messages.js";
import type { SyncDeps } from "../blocks.js";
import { type Candidate, collectAtReplicas, pollVotes, type Unanimous } from "../tombstone-poll.js";
import { type Batch, type FirstVote, namesOf } from "./batch.js";
import type { Due } from "./due-time.js";
import { endExpiredLives } from "./expired-lives.js";
import { isShared, type Lane, type Schedule, type ScheduleEntry, standsFor } from "./schedule.js";
import { type StripDeps, strip, strippedOf } from "./strip.js";

export interface VotesDeps extends StripDeps, Pick<SyncDeps, "storage"> {
  readonly schedule: Schedule;
  readonly tombstones: Pick<Tombstones, "collectable">;
  readonly layoutHistory: LayoutHistory;
  /** Reads a record from all its replicas, and repairs those that are behind. */
  readonly repairRecord: (storageKey: Uint8Array, onDone: () => void) => void;
  /** Whether the feeds allow the collection of a record's tombstone now: see journal-upkeep.ts. */
  readonly mayCollect: (storageKey: Uint8Array) => boolean;
}

/** What is left of the records of a vote. */
export interface VoteResult {
  readonly batches: readonly Batch[];
  /** The changes of the schedule's entries. */
  readonly writes: readonly Write[];
  /** The records that a feed has kept from their second vote. */
  readonly heldRecords: number;
}

/** `stripped` is the state without its expired values, if the replicas are to get that before the wait. */
type Dying = Candidate & { readonly stripped: Uint8Array | undefined };

export class Votes {
  constructor(private readonly deps: VotesDeps) {}

  /** Holds the first vote on the records of due entries. If they are large, only the first entries are dealt with. */
  onEntries({ replicas }: Lane, entries: readonly ScheduleEntry[], onDone: (result: VoteResult) => void): void {
    const { storage, tombstones, limits, schedule, entryAges } = this.deps;
    const candidates: Dying[] = [];
    const living: Uint8Array[] = [];
    const writes: Write[] = [];
    let bytes = 0;
    for (const entry of entries) {
      if (bytes >= limits.scanBytesMax) break;
      const { key, storageKey } = entry;
      const record = unlessDamaged(() => storage.durable(storageKey), NO_BYTES);
      bytes += record?.length ?? 0;
      writes.push({ key, value: undefined }, ...this.entryOfPending(entry, record));
      if (record === undefined || (record !== NO_BYTES && !standsFor(entry, record))) continue;
      const collectable = unlessDamaged(() => tombstones.collectable(storageKey, record, undefined), undefined);
      if (collectable !== undefined) {
        candidates.push({ ...collectable, replicas, stripped: strippedOf(this.deps, collectable, record) });
        // A busy key may have ids to forget each time, and its due time would then never be that of its lives.
        if (collectable.upToUs > 0 && this.hasExpiredLives(storageKey, record)) living.push(storageKey);
        continue;
      }
      const due = schedule.dueOf(storageKey, record);
      if (typeof due !== "string" && due.isForLives && due.atMs <= entryAges.passedMs) living.push(storageKey);
      writes.push(...this.laterEntry(storageKey, record, due));
    }
    endExpiredLives(this.deps, replicas, living, () =>
      this.vote(candidates, { firstVote: undefined, failures: 0 }, (batches) =>
        onDone({ batches, writes, heldRecords: 0 }),
      ),
    );
  }

  /** Holds the next vote on the records of a batch that is due. */
  onBatch({ replicas }: Lane, batch: Batch, onDone: (result: VoteResult) => void): void {
    const { storage, mayCollect, repairRecord } = this.deps;
    const isFirst = batch.firstVote === undefined;
    const held: Collectable[] = [];
    const candidates: Dying[] = [];
    for (const voted of batch.records) {
      if (!isFirst && voted.upToUs === 0 && !mayCollect(voted.storageKey)) {
        held.push(voted);
        continue;
      }
      const record = unlessDamaged(() => storage.durable(voted.storageKey), NO_BYTES);
      if (record === undefined || (record !== NO_BYTES && !this.isUnchanged(voted, record))) continue;
      candidates.push({ ...voted, replicas, stripped: isFirst ? strippedOf(this.deps, voted, record) : undefined });
    }
    this.vote(candidates, batch, (batches) => {
      // Replicas may differ in old ids for good: quorums need not ask all, and anti-entropy skips records that keep
      // changing.
      const disputed = batches.flatMap(({ records, failures }) =>
        failures > 0 ? records.filter(({ upToUs }) => upToUs > 0) : [],
      );
      const repair = ({ storageKey }: Collectable, onRepaired: (result: undefined) => void) =>
        repairRecord(storageKey, () => onRepaired(undefined));
      each(disputed, repair, () =>
        onDone({ batches: [...batches, failed(batch, held)], writes: [], heldRecords: held.length }),
      );
    });
  }

  /** Only for a record whose checksum is verified. */
  private hasExpiredLives(storageKey: Uint8Array, record: Uint8Array): boolean {
    if (!hasLives(record, DIGEST_BYTES)) return false;
    const { lives, decode } = this.deps.latticeOf(bucketIn(storageKey));
    return (lives?.startsUs(decode(record.subarray(DIGEST_BYTES))).length ?? 0) > 1;
  }

  /** A write that is not durable yet may share the entry that is deleted now, so it needs another one. */
  private entryOfPending(entry: ScheduleEntry, durable: Uint8Array | undefined): Write[] {
    const { storage, schedule } = this.deps;
    const latest = isShared(entry) ? unlessDamaged(() => storage.latest(entry.storageKey), undefined) : undefined;
    if (latest === undefined || equalBytes(latest, durable ?? NO_BYTES)) return [];
    const next = schedule.entryFor(entry.storageKey, latest, "unknown");
    return next === undefined ? [] : [next];
  }

  /** The entry for a record of which nothing can be collected yet. */
  private laterEntry(storageKey: Uint8Array, record: Uint8Array, due: Due): Write[] {
    const { schedule, entryAges } = this.deps;
    const isOverdue = typeof due !== "string" && due.work === "vote" && due.atMs <= entryAges.passedMs;
    const entry = schedule.entryFor(storageKey, record, isOverdue ? "unknown" : due);
    return entry === undefined ? [] : [entry];
  }

  private isUnchanged({ storageKey, upToUs, digest }: Collectable, record: Uint8Array): boolean {
    if (upToUs === 0) return equalBytes(digestOfRecord(record), digest);
    const present = unlessDamaged(() => this.deps.tombstones.collectable(storageKey, record, upToUs), undefined);
    return present !== undefined && equalBytes(present.digest, digest);
  }

  /** One poll serves as either vote: it is the second if a first one still holds. */
  private vote(candidates: readonly Dying[], batch: Omit<Batch, "records">, onDone: (batches: Batch[]) => void): void {
    const { schedule, layoutHistory, meter } = this.deps;
    const moment = layoutHistory.now();
    const askedAtMs = schedule.progress.runningMs();
    pollVotes(this.deps, candidates, (unanimous) => {
      const voters = namesOf(unanimous[0]?.voters ?? new Map());
      const { firstVote } = batch;
      const isSecond = firstVote !== undefined && this.stillHolds(firstVote, voters, askedAtMs);
      const kept = firstVote === undefined ? 0 : candidates.length - (isSecond ? unanimous.length : 0);
      if (kept > 0) meter.count("murmur_tombstone_votes_broken_total", {}, kept);
      if (isSecond) {
        collectAtReplicas(this.deps, unanimous, (collected) => onDone([failed(batch, without(candidates, collected))]));
        return;
      }
      const vote = { atMs: schedule.progress.runningMs(), voters, moment };
      const pages = unanimous.filter(({ candidate }) => isPageKey(candidate.storageKey));
      const agreed = without(unanimous, pages).map(({ candidate }: Unanimous<Dying>) => candidate);
      // A stripped record is a new state, with an entry and a first vote of its own.
      strip(this.deps, agreed, (stripped) => {
        const waiting = { records: without(agreed, stripped), firstVote: vote, failures: 0 };
        collectAtReplicas(this.deps, pages, (collected) =>
          onDone([waiting, failed(batch, without(candidates, [...agreed, ...collected]))]),
        );
      });
    });
  }

  private stillHolds(first: FirstVote, voters: string, askedAtMs: number): boolean {
    const { limits, layoutHistory } = this.deps;
    // The limits may have been raised since the batch was stored.
    if (askedAtMs < secondVoteMs(first, limits)) return false;
    // During a change, even a cancelled one, other nodes had the records, and may have sent older states on their way.
    return first.voters === voters && layoutHistory.isUnchangedSince(first.moment);
  }
}

/** The running time from which no entry from before a first vote is accepted. The 1 makes up for rounding. */
export function secondVoteMs({ atMs }: FirstVote, limits: VotesDeps["limits"]): number {
  return atMs + 1 + entriesGoneAfterMs(limits);
}

function failed({ firstVote, failures }: Omit<Batch, "records">, records: readonly Collectable[]): Batch {
  return { records, firstVote, failures: failures + 1 };
}

function without<Item>(all: readonly Item[], some: readonly Item[]): Item[] {
  const excluded = new Set(some);
  return all.filter((item) => !excluded.has(item));
}
