/**
 * Coalesced reads: identical reads of one key share one request to its replicas.
 *
 * A read never joins one that is already running: another client's write may have been acknowledged after the replicas
 * responded. Instead, all reads that come in the meantime wait, and share the next request. It begins when the running
 * read has its response, or after `coalesceWaitMs`, so that reads do not wait long for a slow replica when another one
 * is fast. So a key costs its replicas a bounded number of requests, however many clients read it.
 *
 * The cache goes further, and is off by default (`hotKeyCacheMs`): a read of a hot key at ONE may get the response of a
 * read that began at most so many milliseconds ago, even if the key was written since.
 */

import { bytesToMapKey, lastingCopy } from "../../../util/bytes.js";
import { timeLeftMs } from "../../../util/request-time.js";
import { TransientMap } from "../../../util/transient-map.js";
import type { Hedge } from "../../config/cluster.js";
import { hedgePolicyText } from "../../config/hedge-policy.js";
import type { Limits } from "../../config/limits.js";
import { bytesOfView } from "../../crdt/lattice.js";
import type { Clock, Meter } from "../../ports.js";
import { publicNameOf } from "../../ring/generations.js";
import { type Allowance, SharedAllowance } from "../allowance.js";
import { type HotKeys, keyNameOf } from "../diagnostics/hot-keys.js";
import type { ReadOutcome, ReadRequest } from "../requests.js";

type OnOutcome = (outcome: ReadOutcome) => void;

export interface CoalescedReadsHost {
  readonly clock: Clock;
  readonly meter: Meter;
  readonly limits: Pick<Limits, "coalesceWaitMs" | "hotKeyCacheMs">;
  readonly hotKeys: HotKeys;
  /** Reads from the replicas; `done` is called exactly once. */
  read(request: ReadRequest, done: OnOutcome): void;
}

/** Identical reads of one cell, which share their requests to the replicas. */
interface SharedRead {
  readonly request: ReadRequest;
  running: number;
  /** Reads that came while one was running: they share the next one. */
  waiting: OnOutcome[];
  /** The allowance of each read in `waiting`. */
  allowances: (Allowance | undefined)[];
  waitingSinceMs: number;
}

interface Cached extends Pick<ReadRequest, "isInParts"> {
  readonly outcome: ReadOutcome;
  readonly askedMs: number;
  readonly bytes: number;
}

const CACHED_KEYS_MAX = 256;
const CACHED_BYTES_MAX = 16 * 1024 * 1024;

export class CoalescedReads {
  /**
   * The running reads, by the name of their cell. Most cells have one entry. Reads at another level or with other
   * options have their own.
   */
  private readonly shared = new TransientMap<string, SharedRead[]>();
  private readonly cached = new Map<string, Cached>();
  private cachedBytes = 0;

  constructor(private readonly host: CoalescedReadsHost) {}

  /** Reads one key; `done` is called exactly once. Except from the cache, the response is no older than this call. */
  read(request: ReadRequest, done: OnOutcome): void {
    const keyName = keyNameOf(request.bucket, request.key);
    const bucket = publicNameOf(request.bucket);
    this.host.hotKeys.record(bucket === request.bucket ? keyName : keyNameOf(bucket, request.key), "read");
    const name = nameOfCell(keyName, request.sort);
    const cached = this.cachedFor(name, request);
    if (cached !== undefined) {
      this.host.meter.count("murmur_reads_cached_total");
      return done(cached);
    }
    const sameCell = this.shared.get(name);
    const shared = sameCell?.find((each) => isIdentical(each.request, request));
    if (shared !== undefined) return this.wait(name, shared, request, done);
    const first = { request, running: 0, waiting: [], allowances: [], waitingSinceMs: 0 };
    this.start(name, first, request, [done]);
    // A read that this node could serve alone has ended already.
    if (first.running === 0) return;
    if (sameCell === undefined) this.shared.set(name, [first]);
    else sameCell.push(first);
  }

  private wait(name: string, shared: SharedRead, request: ReadRequest, done: OnOutcome): void {
    shared.allowances.push(request.allowance);
    shared.waiting.push(done);
    if (shared.waiting.length > 1) return this.host.meter.count("murmur_reads_coalesced_total");
    const sinceMs = this.host.clock.nowMs();
    shared.waitingSinceMs = sinceMs;
    this.host.clock.after(this.host.limits.coalesceWaitMs, () => {
      if (shared.waiting.length > 0 && shared.waitingSinceMs === sinceMs) this.startWaiting(name, shared);
    });
  }

  private startWaiting(name: string, shared: SharedRead): void {
    const { request, waiting, waitingSinceMs } = shared;
    const allowance = new SharedAllowance(shared.allowances);
    shared.waiting = [];
    shared.allowances = [];
    const waitedMs = this.host.clock.nowMs() - waitingSinceMs;
    this.start(name, shared, { ...request, allowance, timeoutMs: timeLeftMs(request.timeoutMs, waitedMs) }, waiting);
  }

  private start(name: string, shared: SharedRead, request: ReadRequest, sharers: readonly OnOutcome[]): void {
    const askedMs = this.host.clock.nowMs();
    shared.running++;
    this.host.read(request, (outcome) => {
      shared.running--;
      this.keep(name, request, outcome, askedMs);
      for (const done of sharers) done(outcome);
      if (shared.waiting.length > 0) this.startWaiting(name, shared);
      else if (shared.running === 0) this.forget(name, shared);
    });
  }

  private forget(name: string, shared: SharedRead): void {
    const left = this.shared.get(name)?.filter((each) => each !== shared);
    if (left === undefined) return;
    if (left.length > 0) this.shared.set(name, left);
    else this.shared.delete(name);
  }

  private cachedFor(name: string, request: ReadRequest): ReadOutcome | undefined {
    const { hotKeyCacheMs } = this.host.limits;
    if (hotKeyCacheMs === 0 || request.level !== "ONE") return undefined;
    const cached = this.cached.get(name);
    if (cached === undefined || cached.isInParts !== request.isInParts) return undefined;
    if (this.host.clock.nowMs() - cached.askedMs <= hotKeyCacheMs) return cached.outcome;
    this.evict(name);
    return undefined;
  }

  private keep(
    name: string,
    { bucket, key, level, isInParts }: ReadRequest,
    outcome: ReadOutcome,
    askedMs: number,
  ): void {
    const { hotKeys, limits } = this.host;
    if (limits.hotKeyCacheMs === 0 || level !== "ONE" || !outcome.ok) return;
    if (!hotKeys.isHot(keyNameOf(publicNameOf(bucket), key))) return;

    const bytes = bytesOfView(outcome.view);
    this.evict(name);
    for (const oldest of this.cached.keys()) {
      if (this.cached.size < CACHED_KEYS_MAX && this.cachedBytes + bytes <= CACHED_BYTES_MAX) break;
      this.evict(oldest);
    }
    // To copy the content of a large map would decode its fields, which take many times its bytes (lazy-fields.ts).
    const contents = outcome.view.contents.map((content) =>
      "fields" in content ? content : { ...content, value: lastingCopy(content.value) },
    );
    this.cached.set(name, { outcome: { ...outcome, view: { ...outcome.view, contents } }, askedMs, isInParts, bytes });
    this.cachedBytes += bytes;
  }

  private evict(name: string): void {
    this.cachedBytes -= this.cached.get(name)?.bytes ?? 0;
    this.cached.delete(name);
  }
}

/**
 * A cell's name in maps. Hot keys are counted with all their cells, but only reads of one cell can be identical. The
 * length at the end makes the name unique, because keys may have line breaks.
 */
function nameOfCell(name: string, sort: Uint8Array | undefined): string {
  return sort === undefined ? name : `${name}\n${bytesToMapKey(sort)}\n${sort.length}`;
}

/** Whether two reads of the same cell can share a request. */
function isIdentical(a: ReadRequest, b: ReadRequest): boolean {
  return (
    a.level === b.level &&
    a.readRepair === b.readRepair &&
    a.isInParts === b.isInParts &&
    a.timeoutMs === b.timeoutMs &&
    isSameHedge(a.hedge, b.hedge)
  );
}

/**
 * Whether two reads hedge alike. Usually both have the object of the bucket's settings; a request with its own policy
 * has a new object.
 */
function isSameHedge(a: Hedge, b: Hedge): boolean {
  if (a === b) return true;
  return a.budgetPercent === b.budgetPercent && hedgePolicyText(a.after) === hedgePolicyText(b.after);
}
