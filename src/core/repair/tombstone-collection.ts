/**
 * Tombstone collection: deletes tombstones and expired values for good, once all owners of a row agree.
 *
 * The rules are in core/replica/tombstones.ts; this file leads the votes. The leader of a row is its first owner in
 * preference order. All owners must vote, so while the leader is down there is nothing to lead.
 */

import { asBuffer, compareBytes, Writer, wordAt } from "../../util/bytes.js";
import { hash128 } from "../../util/hash.js";
import { PackedMap } from "../../util/packed-map.js";
import { jitter } from "../../util/seeded-random.js";
import type { Actor } from "../crdt/stamp.js";
import { blocked, busy, done, type Job, type Step } from "../jobs/job.js";
import type { JobRun } from "../jobs/runner.js";
import type { NodeId, Read, Row, Storage } from "../ports.js";
import { unlessDamaged } from "../replica/damage.js";
import { entriesGoneAfterMs } from "../replica/entry-age.js";
import { ALL_ROWS, partitionOfRow, partitionTokens, placementOfRow, rowBounds } from "../replica/rows.js";
import { readSlice, type SliceSize, shareOfWalk } from "../replica/slice.js";
import { isAtRest, type Tombstones } from "../replica/tombstones.js";
import type { Collectable, CollectTombstones, TombstoneVote } from "../rpc/messages.js";
import type { SyncParts } from "./blocks.js";

/** Every owner of a row, and the incarnation of its store that voted. */
type Voters = ReadonlyMap<NodeId, Actor>;

const ROW_SEED = 0x766f7465;
const VOTERS_SEED = 0x766f7473;
/** A vote as bytes: its time (8), `upToUs` (8), half of the digest (8), a hash of the voters (4). */
const AT = 0;
const UP_TO = 8;
const DIGEST = 16;
const VOTERS = 24;
const VOTE_BYTES = 28;
const SWEPT_PER_TURN = 8192;

/**
 * The results of the first vote: what all owners of a row agreed to delete, when, and in which incarnations.
 *
 * They are kept in memory only: a restart loses nothing but time. There may be a million, because each waits for hours
 * for the second vote. So each takes a few bytes only: hashes are enough to tell whether the second vote is the same.
 * If the table is full, further rows stay on disk, and get their first vote later.
 */
export class FirstRound {
  private readonly byRow = new PackedMap(VOTE_BYTES);
  private staleBeforeMs = Number.NEGATIVE_INFINITY;
  /** Where the sweep goes on, or undefined if none is under way. */
  private sweptTo: number | undefined;

  /** `waitMs` is the time between the two votes, and `rowsMax` says how many rows may wait. */
  constructor(
    private readonly waitMs: number,
    private readonly rowsMax: number,
  ) {}

  get size(): number {
    return this.byRow.size;
  }

  /** Whether the table is full, so that no further first votes are kept for now. */
  get isFull(): boolean {
    return this.size >= this.rowsMax;
  }

  /** The `upToUs` of the row's first vote, or undefined if there was none. */
  upToUs(row: Uint8Array): number | undefined {
    return this.size === 0 ? undefined : this.byRow.get(keyOf(row))?.readDoubleLE(UP_TO);
  }

  stageOf(collectable: Collectable, nowMs: number): "unknown" | "waiting" | "due" {
    const vote = this.voteOn(collectable);
    if (vote === undefined) return "unknown";
    return nowMs - vote.readDoubleLE(AT) > this.waitMs ? "due" : "waiting";
  }

  note({ row, upToUs, digest }: Collectable, atMs: number, voters: Voters): void {
    if (this.isFull) return;
    const vote = Buffer.alloc(VOTE_BYTES);
    vote.writeDoubleLE(atMs, AT);
    vote.writeDoubleLE(upToUs, UP_TO);
    vote.set(halfOf(digest), DIGEST);
    vote.writeUInt32LE(hashOf(voters), VOTERS);
    this.byRow.set(keyOf(row), vote);
  }

  /** Whether the second vote equals the first. If not, the row starts over with a first vote. */
  confirm(collectable: Collectable, second: Voters | undefined): boolean {
    const first = this.voteOn(collectable)?.readUInt32LE(VOTERS);
    this.byRow.delete(keyOf(collectable.row));
    return first !== undefined && second !== undefined && first === hashOf(second);
  }

  /** A walk over all rows, begun at `startedMs`, has ended. Votes that were due before it and are left have no row. */
  endPass(startedMs: number): void {
    this.staleBeforeMs = startedMs - this.waitMs;
    this.sweptTo = 0;
    this.sweep();
  }

  /** Removes votes without a row, some at a time: there may be a million. */
  sweep(): void {
    if (this.sweptTo === undefined) return;
    const isWanted = (vote: Buffer) => vote.readDoubleLE(AT) >= this.staleBeforeMs;
    this.sweptTo = this.byRow.keep(isWanted, this.sweptTo, SWEPT_PER_TURN);
  }

  private voteOn({ row, upToUs, digest }: Collectable): Buffer | undefined {
    const vote = this.byRow.get(keyOf(row));
    const isSame = vote?.readDoubleLE(UP_TO) === upToUs && halfOf(digest).equals(vote.subarray(DIGEST, VOTERS));
    return isSame ? vote : undefined;
  }
}

function keyOf(row: Uint8Array): Uint8Array {
  return hash128(ROW_SEED, row);
}

function halfOf(digest: Uint8Array): Buffer {
  return asBuffer(digest).subarray(0, VOTERS - DIGEST);
}

function hashOf(voters: Voters): number {
  const writer = new Writer();
  for (const node of [...voters.keys()].sort()) writer.text(node).u64(voters.get(node) as Actor);
  return wordAt(hash128(VOTERS_SEED, writer.finish()), 0);
}

type TombstoneCollectionParts = Pick<
  SyncParts,
  "rpc" | "ring" | "limits" | "meter" | "clock" | "random" | "isAlive" | "jobs"
> & {
  readonly storage: Pick<Storage, "scan">;
  readonly tombstones: Tombstones;
  /** Whether the feeds allow the collection of a row's tombstone now: see journal-upkeep.ts. */
  readonly mayCollect: (row: Uint8Array) => boolean;
  /** Is shown each row that this node leads: an agreed value that is due must become a tombstone first. */
  readonly expirySweep: { consider(row: Uint8Array, record: Uint8Array): void };
};

interface Candidate extends Collectable {
  readonly owners: readonly NodeId[];
}

/** A candidate on which all owners agreed. */
interface Agreed {
  readonly candidate: Candidate;
  readonly voters: Voters;
}

/** The jitter of the time between two slices. */
export const COLLECT_INTERVAL_SPREAD = 0.2;
/** The least share of that time to wait, even if all rows of a slice were agreed on: votes are work for all owners. */
const LEAST_REST = 1 / 8;
/** A slice is read in pieces, with requests between them: a whole one takes some milliseconds, in every second. */
const PIECE_ROWS = 128;
/** A piece grows by `PIECE_ROWS` for each such wait of the one before, or the long steps of other jobs would set the pace. */
const PIECE_WAIT_MS = 10;

/** The slice that is being read. */
interface OpenSlice {
  /** What it may still read. */
  rowsMax: number;
  bytesMax: number;
  readonly candidates: Candidate[];
}

/**
 * Walks slowly over all stored rows, a slice at a time. When it finds a dead row, all owners vote on it. Hours later
 * they vote again. If all have agreed twice, they delete the row.
 *
 * The larger the part of a slice that all agree on, the sooner the next slice comes. Otherwise clients could delete
 * rows faster than they are collected, and the store would grow without end.
 */
export class TombstoneCollection implements Job {
  readonly name = "tombstone-collection";
  readonly priority = "steady";
  private readonly job: JobRun;
  private firstRound: FirstRound;
  private cursor: Uint8Array = ALL_ROWS.from;
  private passStartedMs: number;
  /** Dead rows found in this walk. */
  private deadRows = 0;
  /** How many rows of the present slice this node leads. `agreedRows` counts those on which all owners agreed. */
  private ledRows = 0;
  private agreedRows = 0;
  private slice: OpenSlice | undefined;
  private pieceRows = PIECE_ROWS;

  constructor(private readonly parts: TombstoneCollectionParts) {
    const { limits, clock } = parts;
    this.firstRound = new FirstRound(entriesGoneAfterMs(limits), limits.reapRowsMax);
    this.passStartedMs = clock.nowMs();
    this.job = parts.jobs.add(this);
  }

  /** Forgets all first votes: since then other nodes may have had the rows, and sent older states on their way. */
  startOver(): void {
    const { limits } = this.parts;
    this.firstRound = new FirstRound(entriesGoneAfterMs(limits), limits.reapRowsMax);
  }

  /** Rows that wait for their second vote. */
  get waiting(): number {
    return this.firstRound.size;
  }

  start(): void {
    this.job.startWith((step) => this.step(step));
  }

  shareDone(): number {
    return this.cursor === ALL_ROWS.to ? 1 : shareOfWalk(this.cursor, this.parts.ring.placements);
  }

  nextReads(): Read[] {
    return [{ from: this.cursor, to: ALL_ROWS.to, rowsMax: this.pieceRows, bytesMax: this.parts.limits.scanBytesMax }];
  }

  /** Reads the next piece of a slice, and leads the votes after the last one. */
  step(step: Step): void {
    const slice = this.slice ?? this.openSlice();
    this.slice = undefined;
    if (!isAtRest(this.parts.ring.topology))
      return step.end(blocked("the change of the layout has ended", this.pauseMs()));
    const rowsMax = Math.min(slice.rowsMax, this.pieceRows);
    const rows = this.nextRows({ rowsMax, bytesMax: slice.bytesMax });
    step.count(rows.length);
    this.pieceRows = Math.min(
      this.parts.limits.scanRowsMax,
      PIECE_ROWS * (1 + Math.floor(step.waitedMs / PIECE_WAIT_MS)),
    );
    for (const candidate of this.candidatesIn(rows)) slice.candidates.push(candidate);
    slice.rowsMax -= rows.length;
    for (const { value } of rows) slice.bytesMax -= value.length;
    if (rows.length === rowsMax && slice.rowsMax > 0 && slice.bytesMax > 0) {
      this.slice = slice;
      return step.end(busy());
    }
    const hasPassEnded = this.cursor === ALL_ROWS.from;
    this.vote(slice.candidates, () => step.end(hasPassEnded ? done(this.pauseMs()) : busy(this.pauseMs())));
  }

  private openSlice(): OpenSlice {
    this.firstRound.sweep();
    this.ledRows = 0;
    this.agreedRows = 0;
    const { scanRowsMax, scanBytesMax } = this.parts.limits;
    return { rowsMax: scanRowsMax, bytesMax: scanBytesMax, candidates: [] };
  }

  private vote(candidates: readonly Candidate[], onDone: () => void): void {
    if (candidates.length === 0) return onDone();
    const nowMs = this.parts.clock.nowMs();
    const stageOf = (candidate: Candidate) => this.firstRound.stageOf(candidate, nowMs);
    const isAllowed = ({ row, upToUs }: Candidate) => upToUs > 0 || this.parts.mayCollect(row);
    const due = candidates.filter((candidate) => stageOf(candidate) === "due" && isAllowed(candidate));
    const unknown = candidates.filter((candidate) => stageOf(candidate) === "unknown");
    this.secondVote(due, () => this.firstVote(this.firstRound.isFull ? [] : unknown, onDone));
  }

  /** The pause before the next slice. */
  private pauseMs(): number {
    const { random, limits } = this.parts;
    const share = this.agreedRows / Math.max(1, this.ledRows);
    const restMs = limits.reapIntervalMs * Math.max(LEAST_REST, 1 - share);
    return jitter(random, restMs, COLLECT_INTERVAL_SPREAD);
  }

  /** The collectable rows that this node leads, if all their owners are up. */
  private candidatesIn(rows: readonly Row[]): Candidate[] {
    const { ring, isAlive } = this.parts;
    const candidates: Candidate[] = [];
    for (const { key: row, value: record } of rows) {
      const owners = ring.ownersOf(placementOfRow(row), partitionOfRow(row, ring.partitions));
      if (owners[0] !== ring.self) continue;
      this.ledRows++;
      this.parts.expirySweep.consider(row, record);
      const collectable = this.collectableOf(row, record);
      if (collectable === undefined) continue;
      if (collectable.upToUs === 0) this.deadRows++;
      if (owners.every(isAlive)) candidates.push({ ...collectable, owners });
    }
    return candidates;
  }

  private nextRows(size: SliceSize): readonly Row[] {
    const { rows, next } = readSlice(this.parts.storage, this.cursor, ALL_ROWS.to, size);
    if (rows.length === 0 && next === undefined) this.endPass();
    else this.cursor = next === undefined ? ALL_ROWS.to : this.nextLed(next);
    return rows;
  }

  /** The first position from this one on with rows that this node leads: it leads only a few of the partitions. */
  private nextLed(position: Uint8Array): Uint8Array {
    const { ring } = this.parts;
    let first = partitionOfRow(position, ring.partitions);
    for (let placement = placementOfRow(position); placement < ring.placements; placement++, first = 0) {
      for (let partition = first; partition < ring.partitions; partition++) {
        if (ring.ownersOf(placement, partition)[0] !== ring.self) continue;
        const { from, to } = partitionTokens(ring.partitions, partition);
        const start = rowBounds(placement, from, to).from;
        return compareBytes(start, position) > 0 ? start : position;
      }
    }
    return ALL_ROWS.to;
  }

  private endPass(): void {
    const { meter, clock } = this.parts;
    meter.gauge("murmur_tombstones_waiting", this.deadRows);
    this.firstRound.endPass(this.passStartedMs);
    this.cursor = ALL_ROWS.from;
    this.passStartedMs = clock.nowMs();
    this.deadRows = 0;
  }

  private collectableOf(row: Uint8Array, record: Uint8Array): Collectable | undefined {
    return unlessDamaged(() => this.parts.tombstones.collectable(row, record, this.firstRound.upToUs(row)), undefined);
  }

  private firstVote(unknown: readonly Candidate[], onDone: () => void): void {
    this.poll(unknown, voteRequest, (agreed) => {
      const nowMs = this.parts.clock.nowMs();
      this.agreedRows += agreed.length;
      for (const { candidate, voters } of agreed) this.firstRound.note(candidate, nowMs, voters);
      onDone();
    });
  }

  private secondVote(due: readonly Candidate[], onDone: () => void): void {
    this.poll(due, voteRequest, (agreed) => {
      const voters = new Map(agreed.map((each) => [each.candidate, each.voters]));
      const confirmed = due.filter((candidate) => this.firstRound.confirm(candidate, voters.get(candidate)));
      const broken = due.length - confirmed.length;
      this.agreedRows += confirmed.length;
      if (broken > 0) this.parts.meter.count("murmur_tombstone_votes_broken_total", {}, broken);
      const incarnations = new Map(confirmed.flatMap((candidate) => [...(voters.get(candidate) as Voters)]));
      this.collect(confirmed, incarnations, onDone);
    });
  }

  /**
   * Deletes the rows at the other owners first, and here last. If another owner still has a row, this node must find
   * its own copy in the next walk, to lead the votes again.
   */
  private collect(confirmed: readonly Candidate[], incarnations: Voters, onDone: () => void): void {
    const { self } = this.parts.ring;
    const requestFor = (node: NodeId, rows: readonly Collectable[]): CollectTombstones => ({
      kind: "collect-tombstones",
      actor: incarnations.get(node) as bigint,
      rows,
    });
    const elsewhere = confirmed.map((candidate) => {
      return { ...candidate, owners: candidate.owners.filter((owner) => owner !== self) };
    });
    this.poll(elsewhere, requestFor, (agreed) => {
      const here = agreed.map(({ candidate }) => ({ ...candidate, owners: [self] }));
      this.poll(here, requestFor, () => onDone());
    });
  }

  /** Sends each owner its rows; `onDone` gets those on which all of their owners agreed. */
  private poll(
    candidates: readonly Candidate[],
    requestFor: (node: NodeId, rows: readonly Collectable[]) => TombstoneVote | CollectTombstones,
    onDone: (agreed: Agreed[]) => void,
  ): void {
    const { rpc, limits } = this.parts;
    const polled = candidates.map((candidate) => ({ candidate, voters: new Map<NodeId, bigint>() }));
    const finish = () =>
      onDone(polled.filter(({ candidate, voters }) => candidate.owners.every((owner) => voters.has(owner))));
    const nodes = new Set(candidates.flatMap(({ owners }) => owners));
    let left = nodes.size;
    if (left === 0) return finish();
    for (const node of nodes) {
      const owned = polled.filter(({ candidate }) => candidate.owners.includes(node));
      const request = requestFor(
        node,
        owned.map(({ candidate: { row, upToUs, digest } }) => ({ row, upToUs, digest })),
      );
      // The timeout of a vote is short, because a vote takes no time: a missing reply must not delay the others.
      const timeoutMs = request.kind === "tombstone-vote" ? limits.peerSilenceMsMax : limits.syncDeadlineMs;
      rpc.call(node, request, timeoutMs, (reply) => {
        if (reply?.kind === "tombstone-reply") {
          for (const [index, { voters }] of owned.entries()) if (reply.agreed[index]) voters.set(node, reply.actor);
        }
        left--;
        if (left === 0) finish();
      });
    }
  }
}

function voteRequest(_node: NodeId, rows: readonly Collectable[]): TombstoneVote {
  return { kind: "tombstone-vote", rows };
}
