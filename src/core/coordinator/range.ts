/**
 * Reads a range: the existing cells of one key, in the order of their sort keys.
 *
 * Page after page is read at the level (`rangePage`), until there are as many cells as the client asked for. This limit counts
 * cells after the owners' answers are merged, not the cells that one owner has; where many were deleted, the next page is
 * larger. So a cell that exists the whole time is returned exactly once. A range is no snapshot: a write that is made during
 * it may be in one page and not in another.
 *
 * The work is bounded: after half of the deadline, or `listRowsMax` cells, the range answers with what it has, and says where
 * to go on.
 */

import { bytesToMapKey, compareBytes, NO_BYTES } from "../../util/bytes.js";
import { RequestTime } from "../../util/request-time.js";
import type { Hedge } from "../config/cluster.js";
import type { Level } from "../config/limits.js";
import type { View } from "../crdt/lattice.js";
import type { AnyLattice } from "../crdt/registry.js";
import { type Row, rowOf } from "../crdt/row.js";
import type { NodeId } from "../ports.js";
import { AnswerAges } from "../replica/entry-age.js";
import { isSpan, positionAfter, positionBehindKey, rowWithSort, sortOfRow } from "../replica/rows.js";
import type { Entry, RangePage, RangeReply, Refused, Span } from "../rpc/messages.js";
import {
  type Again,
  type CoordinatorParts,
  type Failed,
  type Found,
  failureBeforeSending,
  hereOf,
  locate,
  placeOf,
  type ReplicaCall,
  refusalOf,
} from "./coordinator.js";
import { countedAnswers, type Plan, planFor } from "./quorum.js";
import { type Repaired, RepairingRead } from "./read-repair.js";

interface RangePageRequest {
  readonly bucket: string;
  readonly span: Span;
  readonly cellsMax: number;
  readonly level: Level;
  readonly deadlineMs: number;
  readonly hedge: Hedge;
  readonly readRepair: boolean;
}

interface MergedPage extends Repaired {
  /** Deleted cells are among them. */
  readonly cells: Row<unknown>;
  /** See `Entry`. */
  readonly createdAtUs: number;
  /** Where the page ends; undefined: at the end of the span. */
  readonly next: Uint8Array | undefined;
}

type RangePageOutcome = MergedPage | Failed;

/**
 * Reads one page of a key's cells at a level; `done` is called exactly once.
 *
 * The path is that of a read (read.ts), with all cells of the page as one state. The owners' pages end at different cells, so
 * the merged page is cut where the shortest one ends: behind it one owner has not looked. The cut is made once, when every
 * group has the answers it needs. Of later answers only the cells before the cut count.
 */
function rangePage(
  parts: CoordinatorParts,
  request: RangePageRequest,
  done: (outcome: RangePageOutcome) => void,
): void {
  const { owners, alsoHeldBy } = placeOf(parts, request.span.from);
  const plan = planFor(request.level, owners, hereOf(parts), request.readRepair ? alsoHeldBy : undefined);
  if (plan.ok) new RangePagePath(parts, request, plan, done).begin();
  else done({ ok: false, failure: failureBeforeSending(plan.kind, request.level, plan.detail, plan) });
}

/** An owner's cells up to `next`, or to the end of the span. */
interface Answer {
  readonly cells: Row<unknown>;
  readonly next: Uint8Array | undefined;
  readonly isReady: boolean;
}

class RangePagePath extends RepairingRead<"range", Row<unknown>, MergedPage> {
  private readonly cellLattice: AnyLattice;
  private readonly from: Uint8Array;
  private readonly answerAges: AnswerAges;
  private readonly answers = new Map<NodeId, Answer>();
  private isCut = false;
  private cut: Uint8Array | undefined;

  constructor(
    parts: CoordinatorParts,
    protected override readonly request: RangePageRequest,
    plan: Plan,
    done: (outcome: RangePageOutcome) => void,
  ) {
    const { bucket, span, cellsMax } = request;
    const cellLattice = parts.latticeOf(bucket);
    super(parts, request, plan, { kind: "range", cellsMax, spans: [span] }, rowOf(cellLattice), done);
    this.cellLattice = cellLattice;
    this.from = span.from;
    this.answerAges = new AnswerAges(parts.entryAges, cellLattice);
  }

  protected onReply(node: NodeId, reply: RangeReply | Refused): void {
    const sent = reply.kind === "range-reply" ? reply.pages[0] : undefined;
    // A page that ends outside its key is no answer.
    const page = sent?.next === undefined || isSpan(this.from, sent.next) ? sent : undefined;
    if (page !== undefined) this.take(node, page);
    if (!page?.isReady) {
      if (page?.state === undefined) this.calls.note(node, "failed");
      else this.parts.meter.count("murmur_uncounted_answers_total");
      this.onUncounted(node, reply);
    }
    if (this.isCut) this.repairBehind();
  }

  private take(node: NodeId, page: RangePage): void {
    const answer = { cells: this.cellsIn(page), next: page.next, isReady: page.isReady };
    this.answers.set(node, answer);
    if (this.isCut) this.count(node, answer);
    else if (this.received() === this.plan.required) this.makeCut();
  }

  protected received(): number {
    return countedAnswers(
      this.plan.groups,
      ({ owners }) => owners.filter(({ node }) => this.answers.get(node)?.isReady).length,
    );
  }

  private makeCut(): void {
    this.isCut = true;
    for (const { isReady, next } of this.answers.values()) {
      if (isReady && isBefore(next, this.cut)) this.cut = next;
    }
    for (const [node, answer] of this.answers) this.count(node, answer);
  }

  /** Counts the cells before the cut. A late answer may end before it: then its owner may get cells that it has already. */
  private count(node: NodeId, { cells, isReady }: Answer): void {
    const { cut } = this;
    const sortMax = cut === undefined ? undefined : sortOfRow(cut);
    const before = sortMax === undefined ? cells : cells.filter(({ sort }) => compareBytes(sort, sortMax) < 0);
    this.tally.onAnswered(node, before.length === cells.length ? cells : before, isReady);
  }

  protected answer(): void {
    const { oldestUs: createdAtUs } = this.answerAges;
    this.done({ ...this.report(), cells: this.tally.merged, createdAtUs, next: this.cut });
  }

  protected beginAgain(again: Again): void {
    rangePage(this.parts, { ...this.request, ...again }, this.done);
  }

  protected entriesFor(node: NodeId): Entry[] {
    const held = new Map(this.tally.stateAt(node).map(({ sort, state }) => [bytesToMapKey(sort), state]));
    const lacking = this.tally.merged.filter(({ sort, state }) => {
      const theirs = held.get(bytesToMapKey(sort));
      return theirs === undefined || this.cellLattice.merge(theirs, state) !== theirs;
    });
    const createdAtUs = this.answerAges.oldestUs;
    return lacking.map(({ sort, state }) => ({
      row: rowWithSort(this.from, sort),
      createdAtUs,
      state: this.cellLattice.encode(state),
    }));
  }

  /** Leaves out old cells of an owner that is not ready: all others may have collected their tombstones. */
  private cellsIn({ state: bytes, isReady }: RangePage): Row<unknown> {
    const cells = this.decoded(bytes);
    if (isReady) return cells;
    return cells.filter(({ state }) => this.answerAges.admits(state, isReady));
  }
}

/** Compares two positions; undefined is the end of the span. */
function isBefore(position: Uint8Array | undefined, other: Uint8Array | undefined): boolean {
  return position !== undefined && (other === undefined || compareBytes(position, other) < 0);
}

export interface RangeRequest {
  readonly bucket: string;
  readonly key: Uint8Array;
  /** The first sort key of the range; undefined: from the beginning. */
  readonly from: Uint8Array | undefined;
  /** The first sort key after the range; undefined: to the end. */
  readonly to: Uint8Array | undefined;
  readonly cellsMax: number;
  readonly level: Level;
  readonly deadlineMs: number;
  readonly hedge: Hedge;
  /** False: read without repairing. */
  readonly readRepair: boolean;
}

export interface LivingCell {
  readonly sort: Uint8Array;
  readonly view: View;
  /** The state, so that a change of this cell need not read it again. */
  readonly found?: Found;
}

export type RangeOutcome =
  | {
      readonly ok: true;
      /** There may be fewer cells than asked for, even none. Only a range without `next` is complete. */
      readonly cells: readonly LivingCell[];
      /** The sort key from which to go on. It sorts right after the last one that was looked at. */
      readonly next: Uint8Array | undefined;
      /** The calls for the last page. */
      readonly replicas: readonly ReplicaCall[];
      readonly repaired: readonly NodeId[];
    }
  | Failed;

/** Reads one range; `done` is called exactly once. */
export function range(parts: CoordinatorParts, request: RangeRequest, done: (outcome: RangeOutcome) => void): void {
  const refusal = refusalOf(parts, request, parts.refusal());
  const { from, to } = request;
  if (refusal !== undefined) done({ ok: false, failure: refusal });
  else if (from !== undefined && to !== undefined && compareBytes(from, to) >= 0) done(NOTHING);
  else new RangePath(parts, request, done).nextPage();
}

const NOTHING: RangeOutcome = { ok: true, cells: [], next: undefined, replicas: [], repaired: [] };

/** The number of cells in a page grows by this factor. */
const PAGE_GROWTH = 2;

class RangePath {
  private readonly time: RequestTime;
  private readonly cells: LivingCell[] = [];
  private readonly repaired = new Set<NodeId>();
  private readonly to: Uint8Array;
  /** Everything before it has been read. */
  private cursor: Uint8Array;
  private pageCells: number;
  private cellsSeen = 0;
  private valueBytes = 0;
  private replicas: readonly ReplicaCall[] = [];

  constructor(
    private readonly parts: CoordinatorParts,
    private readonly request: RangeRequest,
    private readonly done: (outcome: RangeOutcome) => void,
  ) {
    const { row } = locate(parts, { ...request, sort: request.from ?? NO_BYTES });
    this.cursor = row;
    this.to = request.to === undefined ? positionBehindKey(row) : rowWithSort(row, request.to);
    this.pageCells = request.cellsMax;
    this.time = new RequestTime(parts.clock, request.deadlineMs);
  }

  nextPage(): void {
    const { bucket, level, hedge, readRepair } = this.request;
    const span = { from: this.cursor, to: this.to };
    const page = {
      bucket,
      span,
      cellsMax: this.pageCells,
      level,
      hedge,
      readRepair,
      deadlineMs: this.time.remainingMs,
    };
    rangePage(this.parts, page, (outcome) => this.onPage(outcome));
  }

  private onPage(outcome: RangePageOutcome): void {
    if (!outcome.ok) {
      // If earlier pages had cells, the range ends before this failure: the next one will fail then.
      if (this.cellsSeen === 0) this.done(outcome);
      else this.answer(this.cursor);
      return;
    }
    this.replicas = outcome.replicas;
    for (const node of outcome.repaired) this.repaired.add(node);
    const { next } = outcome;
    const last = this.takeUntilFull(outcome);
    if (last !== undefined) return this.answer(positionAfter(rowWithSort(this.cursor, last)));
    if (next === undefined) return this.answer(undefined);
    this.cursor = next;
    this.pageCells = Math.min(this.pageCells * PAGE_GROWTH, this.parts.limits.rangeItemsMax);
    if (this.hasWorkedEnough()) return this.answer(next);
    // In a later turn: if this node owns everything, the whole range would be one long turn.
    this.parts.clock.after(0, () => this.nextPage());
  }

  /** Takes the cells that exist; returns the last sort key if there is no room for more. */
  private takeUntilFull({ cells, createdAtUs }: MergedPage): Uint8Array | undefined {
    const lattice = this.parts.latticeOf(this.request.bucket);
    const nowMs = this.parts.hybridClock.nowMs();
    for (const { sort, state } of cells) {
      this.cellsSeen++;
      const view = lattice.view(state, nowMs);
      if (view.contents.length === 0) continue;
      this.cells.push({ sort, view, found: { state, encoded: () => lattice.encode(state), createdAtUs } });
      for (const { value } of view.contents) this.valueBytes += value.length;
      if (this.cells.length >= this.request.cellsMax || this.valueBytes >= this.parts.limits.rangeBytesMax) return sort;
    }
    return undefined;
  }

  private answer(position: Uint8Array | undefined): void {
    const next = position === undefined ? undefined : sortOfRow(position);
    this.done({ ok: true, cells: this.cells, next, replicas: this.replicas, repaired: [...this.repaired] });
  }

  private hasWorkedEnough(): boolean {
    return this.time.isMostlyOver || this.cellsSeen >= this.parts.limits.listRowsMax;
  }
}
