/**
 * Pages of ids, at the proposer. Each change of an agreed cell sends and stores its whole state. So a busy cell keeps
 * only its last ids there, and the older ones in pages (core/crdt/agreement/id-page.ts), which are written once.
 *
 * Three rules make sure that a repeated request still gets its first response:
 * - A page is cut from a decided state, so all that it says is true, whether or not a state ever names it.
 * - Ids leave the state only after a majority has stored their page.
 * - No request with an id is judged without all pages that the state names. So a lost page makes such requests fail
 *   until its time is over, and makes no response wrong.
 */

import { bytesToMapKey, lastingCopy } from "../../util/bytes.js";
import { each } from "../../util/each.js";
import { type Agreed, agreed } from "../crdt/agreement/agreed.js";
import type { NodeId } from "../ports.js";
import { storageKeyOfPage } from "../replica/agreement/page-records.js";
import { allOf, areMajorities } from "./ballot-tally.js";
import { type Cut, cutOf, hasIdsForPage, withoutExpiredPages, withPage } from "./page-cut.js";
import { PageIndex } from "./page-index.js";
import { acceptorsOf, type ProposalDeps } from "./proposer.js";

/** The most ids in memory, at about 100 bytes each. Beyond that, the pages of other cells make room for those that are read. */
const IDS_MAX = 1_000_000;
/**
 * No pages are cut above this share of the bound, and ids stay in their states. That is slow, but faster than if busy
 * cells displaced each other's pages with each change.
 */
const CUT_SHARE_MAX = 0.75;
const SWEEP_INTERVAL_MS = 1000;

export type IdPagesDeps = Pick<
  ProposalDeps,
  "self" | "ring" | "call" | "clock" | "meter" | "limits" | "hybridClock" | "entryAges" | "isConnected"
>;

interface Cell {
  readonly index: PageIndex;
  /** The page that this node has cut, until a state names it. */
  next?: (Cut & { isStored: boolean }) | undefined;
}

export class IdPages {
  private readonly cells = new Map<string, Cell>();
  /** The weight of all indexes. */
  weight = 0;
  private nextSweepMs = 0;

  constructor(
    private readonly deps: IdPagesDeps,
    private readonly idsMax = IDS_MAX,
  ) {}

  indexOf(storageKey: Uint8Array): PageIndex | undefined {
    return this.cellOf(storageKey)?.index;
  }

  /** Whether all pages that these names lead to are in memory, as far as they are still needed. */
  hasAll(storageKey: Uint8Array, names: Uint8Array): boolean {
    return (this.indexOf(storageKey) ?? new PageIndex()).missing(names, this.deps.hybridClock.nowMs()).length === 0;
  }

  /** Reads the missing pages, from this node if it has them. They are sure to stay in memory only during `done`. */
  load(storageKey: Uint8Array, names: Uint8Array, timeoutMs: number, done: (hasAll: boolean) => void): void {
    const { self, ring, isConnected, hybridClock, meter } = this.deps;
    const cell = this.cellOf(storageKey) ?? { index: new PageIndex() };
    const others = allOf(acceptorsOf(ring, storageKey).acceptSets).filter((node) => node !== self && isConnected(node));
    const end = (hasAll: boolean): void => {
      if (!hasAll) meter.count("murmur_id_pages_total", { event: "missed" });
      this.keep(storageKey, cell);
      done(hasAll);
    };
    const goOn = (): void => {
      const missing = cell.index.missing(names, hybridClock.nowMs());
      if (missing.length === 0) return end(true);
      const askOthers = () => this.read(others, { storageKey, cell, missing, timeoutMs }, goOn, () => end(false));
      this.read([self], { storageKey, cell, missing, timeoutMs }, goOn, askOthers);
    };
    goOn();
  }

  /** Stores the older ids of a decided state as a page, if they are enough. No request waits for that. */
  onDecided(storageKey: Uint8Array, decided: Agreed): void {
    const { limits, hybridClock } = this.deps;
    if (this.cells.size > 0) this.sweep();
    if (!hasIdsForPage(decided, limits) || this.weight >= this.idsMax * CUT_SHARE_MAX) return;
    const cell: Cell = this.cellOf(storageKey) ?? { index: new PageIndex() };
    if (cell.next !== undefined) return;
    const { name, page } = cutOf(decided, hybridClock.nowMs(), limits);
    const next = { name: lastingCopy(name), page: lastingPageOf(agreed.encode(page)), isStored: false };
    cell.next = next;
    this.cells.set(bytesToMapKey(storageKey), cell);
    this.store(storageKey, next, (isStored) => {
      next.isStored = isStored;
      if (!isStored) cell.next = undefined;
      const before = cell.index.weight;
      if (isStored) cell.index.add(next.name, next.page);
      this.weight += cell.index.weight - before;
    });
  }

  /** The state to propose: it names a stored page in place of its ids, and no page whose time is over. */
  shrunk(storageKey: Uint8Array, judged: Agreed): Agreed {
    const cell = this.cellOf(storageKey);
    if (cell === undefined && judged.pages === undefined) return judged;
    let state = judged;
    if (cell?.next?.isStored) {
      // A clock that was ahead for a moment may have swept the page away.
      cell.index.add(cell.next.name, cell.next.page);
      state = withPage(judged, cell.next);
      cell.next = undefined;
    }
    state = withoutExpiredPages(state, this.deps.hybridClock.nowMs());
    if (state !== judged) cell?.index.onRenamed(judged.pages, state.pages);
    return state;
  }

  private cellOf(storageKey: Uint8Array): Cell | undefined {
    return this.cells.size === 0 ? undefined : this.cells.get(bytesToMapKey(storageKey));
  }

  /** Writes a page as a write at QUORUM is written. `done` is called once. */
  private store(storageKey: Uint8Array, { name, page }: Cut, done: (isStored: boolean) => void): void {
    const { call, ring, limits, entryAges, isConnected, meter } = this.deps;
    const entries = [
      { storageKey: storageKeyOfPage(storageKey, name), state: agreed.encode(page), createdAtUs: entryAges.nowUs() },
    ];
    const { acceptSets } = acceptorsOf(ring, storageKey);
    const holders = new Set<NodeId>();
    let isStored = false;
    const storeAt = (node: NodeId, onEnd: (nothing: undefined) => void) =>
      call(node, { kind: "merge", cause: "write", entries }, limits.requestDeadlineMs, (reply) => {
        const result = reply?.kind === "merge-reply" ? reply.results[0] : undefined;
        if (result?.status === "ok" && result.isReady) holders.add(node);
        if (!isStored && areMajorities(acceptSets, holders)) {
          isStored = true;
          meter.count("murmur_id_pages_total", { event: "stored" });
          done(true);
        }
        onEnd(undefined);
      });
    const connected = allOf(acceptSets).filter((node) => isConnected(node));
    each(connected, storeAt, () => isStored || done(false));
  }

  /** Asks all these nodes at once, and goes on as soon as one has some of the pages. */
  private read(
    nodes: readonly NodeId[],
    { storageKey, cell, missing, timeoutMs }: Reading,
    onSome: () => void,
    onNone: () => void,
  ): void {
    const { call, meter } = this.deps;
    const storageKeys = missing.map((name) => storageKeyOfPage(storageKey, name));
    let isOver = false;
    const readAt = (node: NodeId, onEnd: (nothing: undefined) => void) =>
      call(node, { kind: "read", storageKeys }, timeoutMs, (reply) => {
        if (isOver) return;
        for (const [index, { state }] of (reply?.kind === "read-reply" ? reply.responses : []).entries()) {
          if (state === undefined) continue;
          cell.index.add(missing[index] as Uint8Array, lastingPageOf(state));
          meter.count("murmur_id_pages_total", { event: "read" });
          isOver = true;
        }
        if (isOver) onSome();
        else onEnd(undefined);
      });
    each(nodes, readAt, onNone);
  }

  /** Keeps a cell whose pages were read, and forgets as many others as the bound demands. */
  private keep(storageKey: Uint8Array, cell: Cell): void {
    this.cells.set(bytesToMapKey(storageKey), cell);
    this.weigh();
    for (const [key, other] of this.cells) {
      if (this.weight <= this.idsMax) break;
      if (other === cell) continue;
      this.cells.delete(key);
      this.weight -= other.index.weight;
    }
  }

  private sweep(): void {
    const { clock, hybridClock } = this.deps;
    if (clock.nowMs() < this.nextSweepMs) return;
    this.nextSweepMs = clock.nowMs() + SWEEP_INTERVAL_MS;
    const nowMs = hybridClock.nowMs();
    for (const [key, { index, next }] of this.cells) {
      index.dropExpired(nowMs);
      if (index.weight === 0 && next?.isStored !== false) this.cells.delete(key);
    }
    this.weigh();
  }

  private weigh(): void {
    this.weight = 0;
    for (const { index } of this.cells.values()) this.weight += index.weight;
  }
}

/** The lists of a decoded page are views of its state. */
function lastingPageOf(state: Uint8Array): Agreed {
  return agreed.decode(lastingCopy(state)) as Agreed;
}

interface Reading {
  readonly storageKey: Uint8Array;
  readonly cell: Cell;
  readonly missing: readonly Uint8Array[];
  readonly timeoutMs: number;
}
