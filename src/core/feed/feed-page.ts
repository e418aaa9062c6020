/**
 * From the entries of all journals to the changes of one page: chooses the keys, and reads each of them once.
 *
 * A key is read at the majorities of the cursor (feed-majorities.ts), so it never goes back. The states that came with
 * its entries join that read: a write at ONE, or of another datacenter, may be on none of those replicas yet, and its
 * entry will not come again. Mostly they are equal and from enough replicas, and then they are the read.
 */

import { bytesToMapKey, compareBytes, equalBytes, MalformedBytes, NO_BYTES } from "../../util/bytes.js";
import { batch } from "../coordinator/batching/batch.js";
import { type CoordinatorDeps, isAgreed } from "../coordinator/deps.js";
import { hereOf, locate } from "../coordinator/locate.js";
import { planFor } from "../coordinator/quorum.js";
import { read } from "../coordinator/read.js";
import type { Failure, ReadOutcome, ReadRequest } from "../coordinator/requests.js";
import type { View } from "../crdt/lattice.js";
import type { AnyLattice } from "../crdt/registry.js";
import { containsRange, type SortRange } from "../crdt/rows/clear-mark.js";
import type { NodeId } from "../ports.js";
import type { JournalItem } from "../rpc/feed-messages.js";
import type { RecordResponse } from "../rpc/messages.js";
import type { ChangesRequest } from "./feed-api.js";
import type { Round } from "./feed-cursor.js";
import { cutOf } from "./feed-shares.js";

/** A key, cell or cleared range for which there are entries. */
export interface Changed {
  readonly key: Uint8Array;
  readonly sort: Uint8Array;
  readonly cleared: SortRange | undefined;
  /** The record as the nodes with those entries have it. */
  readonly responses: Map<NodeId, RecordResponse>;
  /** What the read has found, or undefined if it has not succeeded. */
  view: View | undefined;
}

export interface Delivery {
  /** What has been read, in the order of the journals. */
  readonly changed: readonly Changed[];
  /** The position in each journal up to which all entries are covered by the first `count` of `changed`. */
  positionsAfter(count: number): ReadonlyMap<NodeId, number>;
  /** Why a read has failed, if one has. Its entries, and those behind them, are left for a later page. */
  readonly failure: Failure | undefined;
}

interface ClearItem {
  readonly item: JournalItem;
  readonly cleared: SortRange;
}

type PageRequest = Pick<ChangesRequest, "bucket" | "limit" | "timeoutMs" | "hedge" | "allowance"> &
  Pick<ReadRequest, "level">;

/** Reads the next changes of a round. It must be called in the turn in which the round has ended. */
export function deliver(
  deps: CoordinatorDeps,
  request: PageRequest,
  round: Round,
  done: (delivery: Delivery) => void,
): void {
  const byItem = changedIn(round);
  const chosen = choose(round, byItem, request.limit, deps.limits.batchAnswerBytesMax);
  for (const changed of chosen) changed.view = viewOfEqualResponses(deps, request, changed);
  const unread = chosen.filter(({ view }) => view === undefined);
  deps.meter.count("murmur_feed_keys_read_total", { from: "journals" }, chosen.length - unread.length);
  deps.meter.count("murmur_feed_keys_read_total", { from: "replicas" }, unread.length);
  const reads = unread.map((changed) => readOf(deps, request, changed, round.begunUs));
  readAll(deps, reads, (outcomes) => {
    let failure: Failure | undefined;
    for (const [index, outcome] of outcomes.entries()) {
      if (outcome.ok) (unread[index] as Changed).view = outcome.view;
      else failure ??= outcome.failure;
    }
    const covered = [...round.pages.values()].flatMap(({ items }) => {
      const open = items.findIndex((item) => byItem.get(item)?.view === undefined);
      return open < 0 ? items : items.slice(0, open);
    });
    const changed = [...new Set(covered.sort(byPosition).map((item) => byItem.get(item) as Changed))];
    done({ changed, positionsAfter: (count) => positionsOf(round, byItem, new Set(changed.slice(0, count))), failure });
  });
}

function positionsOf(
  { pages }: Round,
  byItem: Map<JournalItem, Changed>,
  delivered: Set<Changed>,
): Map<NodeId, number> {
  const isOpen = (item: JournalItem) => !delivered.has(byItem.get(item) as Changed);
  return new Map([...pages].map(([node, { items, reached }]) => [node, items.find(isOpen)?.before ?? reached]));
}

function byPosition(a: JournalItem, b: JournalItem): number {
  return a.position - b.position;
}

/** A single key, which is the usual page of a reader that keeps up, needs no batch. */
function readAll(deps: CoordinatorDeps, reads: ReadRequest[], done: (all: readonly ReadOutcome[]) => void): void {
  if (reads.length === 1) read(deps, reads[0] as ReadRequest, (outcome) => done([outcome]));
  else batch(deps, { reads, writes: [] }, (outcome) => done(outcome.reads));
}

/** What each item is about. Items that are about the same have the same object. */
function changedIn({ pages }: Round): Map<JournalItem, Changed> {
  const byStorageKey = new Map<string, Changed>();
  const byItem = new Map<JournalItem, Changed>();
  const clearsByStorageKey = new Map<Changed, ClearItem[]>();
  for (const [node, { items }] of pages) {
    for (const item of items) {
      const { key, sort, cleared, present } = item;
      const name = `${key.length} ${bytesToMapKey(key)}${bytesToMapKey(sort)}`;
      const record = byStorageKey.get(name) ?? { key, sort, cleared: undefined, responses: new Map(), view: undefined };
      byStorageKey.set(name, record);
      byItem.set(item, record);
      if (present !== undefined) record.responses.set(node, present);
      if (cleared !== undefined) clearsByStorageKey.getOrInsert(record, []).push({ item, cleared });
    }
  }
  for (const [record, clears] of clearsByStorageKey) joinClears(record, clears, byItem);
  return byItem;
}

/** A clear stands for all that lie within its range. So a queue that was trimmed many times is delivered as trimmed once. */
function joinClears(record: Changed, clears: ClearItem[], byItem: Map<JournalItem, Changed>): void {
  clears.sort((a, b) => compareBytes(a.cleared.from, b.cleared.from) || compareBytes(b.cleared.to, a.cleared.to));
  let outer = record;
  for (const { item, cleared } of clears) {
    if (outer.cleared === undefined || !containsRange(outer.cleared, cleared)) outer = { ...record, cleared };
    byItem.set(item, outer);
  }
}

/**
 * The first changes in the order of their positions. They end where the first of the pages ends that has more behind it,
 * so that the entries which one write has left in several journals mostly come in the same round.
 */
function choose(round: Round, byItem: Map<JournalItem, Changed>, countMax: number, bytesMax: number): Changed[] {
  const cut = cutOf(round);
  const items = [...byItem.keys()].filter(({ position }) => position <= cut).sort(byPosition);
  const chosen = new Set<Changed>();
  let bytes = 0;
  for (const item of items) {
    const changed = byItem.get(item) as Changed;
    if (chosen.has(changed)) continue;
    if (chosen.size >= countMax || bytes >= bytesMax) break;
    chosen.add(changed);
    bytes += item.present?.state?.length ?? 0;
  }
  return [...chosen];
}

/**
 * The result of a read at the level, if the responses that came with the entries are one already. A response counts only
 * if its node was ready when it read the record. In an agreed bucket none does, because a decided state may be in no
 * record yet.
 */
function viewOfEqualResponses(
  deps: CoordinatorDeps,
  { bucket, level }: PageRequest,
  { key, sort, responses }: Changed,
): View | undefined {
  const [first] = responses.values();
  const state = first?.state;
  if (state === undefined || isAgreed(deps, bucket)) return undefined;
  for (const response of responses.values()) if (!equalBytes(response.state ?? NO_BYTES, state)) return undefined;
  const { replicas, otherLayoutReplicas } = locate(deps, { bucket, key, sort });
  const plan = planFor(level, replicas, hereOf(deps));
  if (otherLayoutReplicas !== undefined || !plan.ok) return undefined;
  for (const group of plan.groups) {
    const holders = group.replicas.filter(({ node }) => responses.get(node)?.isReady === true);
    if (holders.length < group.needed) return undefined;
  }
  const lattice = deps.latticeOf(bucket);
  const decoded = decodedUnlessMalformed(lattice, state);
  return decoded && lattice.view(decoded.state, deps.hybridClock.nowMs());
}

/** A round may end in a timer, where nobody would catch the error of a state that a faulty peer has sent. */
function decodedUnlessMalformed(lattice: AnyLattice, bytes: Uint8Array): { readonly state: unknown } | undefined {
  try {
    return { state: lattice.decode(bytes) };
  } catch (error) {
    if (error instanceof MalformedBytes) return undefined;
    throw error;
  }
}

function readOf(deps: CoordinatorDeps, request: PageRequest, changed: Changed, readAtUs: number): ReadRequest {
  const { bucket, level, timeoutMs, hedge, allowance } = request;
  const { key, sort, responses } = changed;
  const states = [...(isAgreed(deps, bucket) ? [] : responses.values())].flatMap(({ state, isReady }) => {
    const decoded = state && decodedUnlessMalformed(deps.latticeOf(bucket), state);
    return decoded === undefined ? [] : { state: decoded.state, isReady };
  });
  const known = { states, readAtUs };
  return { bucket, key, sort, level, timeoutMs, hedge, readRepair: true, known, allowance };
}
