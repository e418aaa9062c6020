/**
 * One replica's page of a secondary index: its durable entries from a place on, each with the state of its record.
 * Mostly the states of several replicas are equal, and then the coordinator need not read the records
 * (core/indexes/find.ts).
 */

import { bytesToMapKey, compareBytes, setBit } from "../../util/bytes.js";
import { omittedAmong } from "../coordinator/far/omitted-states.js";
import { agreed } from "../crdt/agreement/agreed.js";
import { type Read, StorageDamage } from "../ports.js";
import { unlessDamaged } from "../replica/damage.js";
import type { Replica, ReplicaDeps } from "../replica/replica.js";
import { positionAfter } from "../replica/storage-keys.js";
import type { Ring } from "../ring/ring.js";
import type { Hit, IndexPage } from "../rpc/index-messages.js";
import type { MessageOf } from "../rpc/messages.js";
import type { Backlog } from "./backlog.js";
import {
  expiryOfEntry,
  type IndexEntries,
  type KeptIndex,
  keyAt,
  PLACE_OFFSET,
  storageKeyOfPlace,
} from "./index-entries.js";
import { mayMatchSeveral } from "./terms.js";

type Find = MessageOf<"find">;
type Page = Omit<IndexPage, "status" | "ready">;

/** A range may match thousands of elements of one array, and a larger state is not sent again with each. */
const REPEATED_BYTES_MAX = 8 * 1024;
/** Such states may take this share of a page's bytes. */
const LARGE_STATES_SHARE = 0.9;

/** That sorts the largest backlog. A query does the rest at once, if writers outdate terms as fast as it sorts them. */
const SORTING_TURNS_MAX = 512;

interface IndexPagesDeps extends Pick<ReplicaDeps, "world" | "limits" | "readiness" | "latticeOf"> {
  readonly indexEntries: Pick<IndexEntries, "indexesOf">;
  readonly backlog: Pick<Backlog, "firstPlaces" | "sortSome">;
  readonly replica: Pick<Replica, "readWithoutWaiting">;
  readonly ring: Ring;
  readonly isBuilt: (index: KeptIndex) => boolean;
  /** Whether this store has all states that it has ever accepted in agreed buckets. */
  readonly hasAllAccepted: () => boolean;
  readonly onDamaged: (index: KeptIndex) => void;
}

export class IndexPages {
  constructor(private readonly deps: IndexPagesDeps) {}

  /** A query of a long backlog first sorts its terms, in turns of their own. */
  find(request: Find, reply: (page: MessageOf<"find-reply">) => void, turns = 0): void {
    const { world, indexEntries, backlog } = this.deps;
    const index = indexEntries.indexesOf(request.bucket).find(({ number }) => number === request.index);
    const mustSort = index?.isOnArray === true && turns < SORTING_TURNS_MAX;
    if (mustSort && !unlessDamaged(() => backlog.sortSome(index), true))
      world.clock.after(0, () => this.find(request, reply, turns + 1));
    else reply(this.pageOf(index, request));
  }

  private pageOf(index: KeptIndex | undefined, request: Find): MessageOf<"find-reply"> {
    const { latticeOf, isBuilt, hasAllAccepted, onDamaged } = this.deps;
    if (index === undefined || !isBuilt(index)) return { kind: "find-reply", status: "building" };
    const isAgreed = latticeOf(index.bucket).tag === agreed.tag;
    if (isAgreed && !hasAllAccepted()) return { kind: "find-reply", status: "unable" };
    try {
      // The record of an agreed key may be behind its accepted state, so only a read can tell its value.
      // That read also decides the expiry of a value from before a conversion, whose entry still names its time.
      const page = this.read(index, isAgreed ? { ...request, nowMs: 0 } : request, !isAgreed);
      const expired = page.entriesSeen - page.hits.length;
      if (expired > 0) this.deps.world.meter.count("murmur_dead_cells_passed_total", { read: "find" }, expired);
      const { hits, last, entriesSeen } = index.isOnArray ? this.withBacklog(index, request, page) : page;
      const sent = this.abridged(index, request, hits);
      return { kind: "find-reply", status: "ok", ready: this.readyPartitions(request), last, entriesSeen, ...sent };
    } catch (error) {
      if (!(error instanceof StorageDamage)) throw error;
      onDamaged(index);
      return { kind: "find-reply", status: "unable" };
    }
  }

  /** The hits without the large states that the coordinator can get from its own datacenter. */
  private abridged(index: KeptIndex, { omits }: Find, hits: readonly Hit[]): Pick<IndexPage, "hits" | "omitted"> {
    if (omits === undefined) return { hits };
    const records = hits.map(({ place, state }) => ({
      storageKey: storageKeyOfPlace(index, place) as Uint8Array,
      state,
    }));
    const omitted = omittedAmong(this.deps.ring, omits, records);
    if (omitted.size === 0) return { hits };
    const left = hits.map(({ place, state }, at) => ({ place, state: omitted.has(at) ? undefined : state }));
    return { hits: left, omitted: [...omitted.values()] };
  }

  /** Reads until the page has its hits or its bytes, or `scanRowsMax` entries are read. Throws StorageDamage. */
  private read(index: KeptIndex, request: Find, withStates: boolean): Page {
    const { world, limits } = this.deps;
    const stateOf = withStates ? this.statesFor(index, request) : undefined;
    let { from, to, rowsMax, order } = firstScanOf(request, limits.scanRowsMax);
    const hits: Hit[] = [];
    let last: Uint8Array | undefined;
    let entriesSeen = 0;
    let bytes = 0;
    for (; compareBytes(from, to) < 0; rowsMax = Math.min(2 * rowsMax, limits.scanRowsMax)) {
      const entries = world.storage.scan(from, to, rowsMax, undefined, order);
      for (const entry of entries) {
        const isFull = hits.length >= request.hitsMax || bytes >= limits.rangeBytesMax;
        if (last !== undefined && (isFull || entriesSeen >= limits.scanRowsMax)) return { hits, last, entriesSeen };
        entriesSeen++;
        last = entry.key.subarray(PLACE_OFFSET);
        if (expiryOfEntry(entry) <= request.nowMs) continue;
        const storageKey = storageKeyOfPlace(index, last);
        if (storageKey === undefined) throw new StorageDamage("an entry of an index names no row of its bucket");
        const state = stateOf?.(storageKey);
        bytes += last.length + (state?.length ?? 0);
        hits.push({ place: last, state });
      }
      const end = entries[rowsMax - 1]?.key;
      if (end === undefined) break;
      if (request.isReverse) to = end;
      else from = positionAfter(end);
    }
    return { hits, last: undefined, entriesSeen };
  }

  /** Adds the records that may still lack entries within the span of a page. Throws StorageDamage. */
  private withBacklog(index: KeptIndex, request: Find, page: Page): Page {
    const places = this.deps.backlog.firstPlaces(index, request);
    if (places.length === 0) return page;
    const compare = (a: Uint8Array, b: Uint8Array) => (request.isReverse ? compareBytes(b, a) : compareBytes(a, b));
    const known = new Set(page.hits.map(({ place }) => bytesToMapKey(place)));
    const added = places
      .filter(
        (place) => (page.last === undefined || compare(place, page.last) <= 0) && !known.has(bytesToMapKey(place)),
      )
      .map((place) => ({ place, state: undefined }));

    const all = [...page.hits, ...added].sort((a, b) => compare(a.place, b.place));
    const hits = all.slice(0, Math.max(1, request.hitsMax));
    const last = hits.length < all.length ? hits.at(-1)?.place : page.last;
    return { hits, last, entriesSeen: Math.max(page.entriesSeen, hits.length) };
  }

  /**
   * Reads the states for the hits of one page. The coordinator needs that of a record only with its first hit, and reads
   * those that are left out. Large states never fill the page, or a range would get a few elements in each round.
   */
  private statesFor(index: KeptIndex, request: Find): (storageKey: Uint8Array) => Uint8Array | undefined {
    const read = (storageKey: Uint8Array) => this.deps.replica.readWithoutWaiting(storageKey)?.state;
    if (!mayMatchSeveral(index.parsedFields, request)) return read;
    const large = new Set<string>();
    let spareBytes = this.deps.limits.rangeBytesMax * LARGE_STATES_SHARE;
    return (storageKey) => {
      const name = bytesToMapKey(storageKey);
      const state = large.has(name) ? undefined : read(storageKey);
      if (state === undefined || state.length <= REPEATED_BYTES_MAX) return state;
      large.add(name);
      spareBytes -= state.length;
      return spareBytes >= 0 ? state : undefined;
    };
  }

  private readyPartitions({ bucket, step: topologyVersion }: Find): Uint8Array | undefined {
    const { ring, readiness } = this.deps;
    if (readiness.rebuilding === 0 && topologyVersion === ring.topologyVersion) return undefined;
    const placement = ring.placementOf(bucket);
    const bits = new Uint8Array(Math.ceil(ring.partitions / 8));
    for (const partition of ring.ownedBy(ring.self, placement)) {
      if (readiness.isReady(placement, partition)) setBit(bits, partition);
    }
    return bits;
  }
}

/** The first scan of a page. It reads one entry more than the page takes, which shows whether more follow. */
export function firstScanOf(request: Find, scanRowsMax: number): Required<Exclude<Read, Uint8Array>> {
  return {
    // The key without a place is no entry.
    from: keyAt(request.index, request.from.length === 0 ? Uint8Array.of(0) : request.from),
    to: keyAt(request.index, request.to),
    rowsMax: Math.min(request.hitsMax + 1, scanRowsMax),
    bytesMax: Number.POSITIVE_INFINITY,
    order: request.isReverse ? "descending" : "ascending",
  };
}
