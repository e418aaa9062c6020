/**
 * A reader of a bucket's feed in a simulated cluster. It keeps a mirror (checkers/feed-mirror.ts) through whichever
 * node responds. Now and then it stays away, or goes back to an earlier cursor as after a restart of its own. When its
 * cursor has expired, it reads all keys again. Where the bucket writes at a local level, it keeps to one datacenter, and
 * moves now and then.
 */

import type { BucketConfig } from "../core/config/cluster.js";
import type { ChangesOutcome, ChangesPage } from "../core/feed/feed-api.js";
import { cursorIn } from "../core/feed/feed-cursor.js";
import { levelOfCursor } from "../core/feed/feed-majorities.js";
import { RECORDS_BEFORE_FEED } from "../core/feed/journals.js";
import type { NodeId } from "../core/ports.js";
import { BackgroundRequest } from "../core/queue/background-queue.js";
import { NO_BYTES, utf8 } from "../util/bytes.js";
import { between, happens, pick, shuffled } from "../util/seeded-random.js";
import { isOfDroppedBucket, mayExpire, Rebuilds } from "./checkers/feed-expiry.js";
import { type Cell, FeedMirror } from "./checkers/feed-mirror.js";
import type { ClientHost } from "./client-host.js";
import type { FeedReading, Script } from "./script/script.js";

export const CURSOR_EXPIRED = "the cursor of a feed expired";
export const CLEAR_DELIVERED = "a feed delivered a clear";

const TIMEOUT_MS = 2000;
const RETRY_AFTER_MS = 100;
/** The chance that a reader which keeps to a datacenter sends a request to any node, and stays there. */
const MOVE_CHANCE = 0.02;
/** The most keys in one batch of a listing. */
const LISTED_MAX = 50;

/** The most buckets of one run that have a reader. */
const READERS_MAX = 3;

/** The settings of all buckets in a run with feeds. Other clients name their levels, so only the feeds follow these. */
export function feedSettings({ isLocal }: FeedReading): Partial<BucketConfig> {
  return isLocal ? { feed: true, consistency: { read: "LOCAL_QUORUM", write: "LOCAL_QUORUM" } } : { feed: true };
}

/** Starts the readers of a run, for some of its buckets. */
export function startFeedReaders(host: ClientHost, script: Script): FeedReader[] {
  const { feeds } = script.shape;
  if (feeds === undefined) return [];
  const buckets = [...host.cluster.config.buckets].flatMap(([name, { feed }]) => (feed ? name : []));
  return shuffled(host.random, buckets)
    .slice(0, READERS_MAX)
    .map((bucket) => new FeedReader(host, bucket, feeds));
}

export class FeedReader {
  private readonly prefix: Uint8Array;
  private mirror: FeedMirror | undefined;
  private cursor: string | undefined;
  /** An earlier cursor, as a reader would have saved it. */
  private saved: string | undefined;
  /** The cells that are still to be read since the first cursor was taken. */
  private unlisted: Cell[] = [];
  private markMs = 0;
  private datacenter: string | undefined;
  private isCalm = false;
  /** The first members that have not heard of the feed yet. Each ends the cursors that were taken before it does. */
  private unaware: readonly NodeId[];
  private lastUnawareMs = 0;
  private readonly rebuilds: Rebuilds;

  constructor(
    private readonly host: ClientHost,
    private readonly bucket: string,
    private readonly habits: FeedReading,
  ) {
    this.prefix = happens(host.random, 0.2) ? utf8(bucket.startsWith("row") ? "row 1" : "key 1") : NO_BYTES;
    this.unaware = host.cluster.members;
    this.rebuilds = new Rebuilds(host.cluster);
    this.next(0);
  }

  /** Notes what a node says that may end the cursor. */
  onLogLine(node: NodeId, sentence: string): void {
    // A new disk has heard of the feed only now, and has records already.
    if (sentence === RECORDS_BEFORE_FEED) this.lastUnawareMs = this.host.cluster.clock.wallMs();
    this.rebuilds.onLogLine(node, sentence);
  }

  /** From now on the reader keeps up. */
  calmDown(): void {
    this.isCalm = true;
  }

  /** Why the mirror is not yet what reads find, in a cluster in which nothing has been written since `sinceMs`. */
  whyBehind(sinceMs: number): string | undefined {
    const { cluster, hedge } = this.host;
    const { mirror, bucket } = this;
    if (mirror === undefined || this.markMs <= sinceMs) return `feed of ${bucket}: the mark does not move`;
    for (const cell of mirror.all) {
      const read = { bucket, ...cell, level: "QUORUM", timeoutMs: TIMEOUT_MS, hedge, readRepair: true } as const;
      const outcome = cluster.read(cluster.members[0] as NodeId, read);
      if (outcome.ok) this.host.checks.count("feedMirror");
      const wrong = outcome.ok ? mirror.differenceFrom(cell, outcome.view) : outcome.failure.detail;
      if (wrong !== undefined) return wrong;
    }
    return undefined;
  }

  private next(afterMs: number): void {
    const { cluster, random } = this.host;
    cluster.clock.after(afterMs, () => {
      this.mirror?.watch();
      this.forgetAwareNodes();
      const nodes = this.nodesToAsk();
      if (nodes.length === 0) this.next(RETRY_AFTER_MS);
      else if (this.unlisted.length > 0) this.list(pick(random, nodes));
      else this.ask(pick(random, nodes));
    });
  }

  private nodesToAsk(): NodeId[] {
    const { cluster, random, serves } = this.host;
    const nodes = cluster.ids.filter(serves);
    if (this.habits.isLocal !== true || nodes.length === 0) return nodes;
    const datacenterOf = (node: NodeId) => cluster.member(node).ring.datacenterOf(node);
    const near = () => nodes.filter((node) => datacenterOf(node) === this.datacenter);
    if (near().length === 0 || happens(random, MOVE_CHANCE)) this.datacenter = datacenterOf(pick(random, nodes));
    return near();
  }

  private forgetAwareNodes(): void {
    const { cluster } = this.host;
    if (this.unaware.length > 0) this.lastUnawareMs = cluster.clock.wallMs();
    this.unaware = this.unaware.filter((node) => !this.isAware(node));
  }

  private isAware(node: NodeId): boolean {
    const { cluster } = this.host;
    return cluster.runs(node) && cluster.member(node).ring.features.get(this.bucket)?.feed !== undefined;
  }

  /** Returns the callback for a request. If the node dies or stands still, the reader goes on without its response. */
  private within<Outcome>(timeoutMs: number, onOutcome: (outcome: Outcome) => void): (outcome: Outcome) => void {
    let isOver = false;
    const cancel = this.host.cluster.clock.after(timeoutMs + RETRY_AFTER_MS, () => {
      isOver = true;
      this.next(0);
    });
    return (outcome) => {
      cancel();
      if (!isOver) onOutcome(outcome);
    };
  }

  private list(node: NodeId): void {
    const { cluster, hedge } = this.host;
    const { bucket } = this;
    const cells = this.unlisted.slice(0, LISTED_MAX);
    const level = levelOfCursor(cursorIn(bucket, this.cursor ?? ""));
    const how = { level, timeoutMs: TIMEOUT_MS, hedge, readRepair: true } as const;
    const reads = cells.map(({ key, sort }) => ({ bucket, key, sort, ...how }));
    cluster.member(node).batch(
      { reads, writes: [] },
      this.within(TIMEOUT_MS, (outcomes) => {
        const failed = cells.filter(({ key, sort }, index) => {
          const outcome = outcomes.reads[index];
          if (outcome?.ok) this.mirror?.apply({ kind: "state", key, sort, view: outcome.view });
          return !outcome?.ok;
        });
        this.unlisted = [...this.unlisted.slice(cells.length), ...failed];
        this.next(failed.length > 0 ? RETRY_AFTER_MS : 0);
      }),
      new BackgroundRequest(this),
    );
  }

  private ask(node: NodeId): void {
    const { cluster, random, hedge } = this.host;
    const { bucket, prefix, cursor: after } = this;
    const waitMs = pick(random, [0, 300, 1500]);
    const limit = this.isCalm ? LISTED_MAX : this.habits.pageSize;
    cluster.member(node).changes(
      { bucket, after, prefix, limit, waitMs, timeoutMs: TIMEOUT_MS, hedge },
      this.within(waitMs + TIMEOUT_MS, (outcome: ChangesOutcome) => {
        const result = outcome.ok ? `${outcome.changes.length} changes, mark ${outcome.markMs}` : detailOf(outcome);
        this.host.say(`feed of ${bucket} at ${node}: ${result}`);
        if (outcome.ok && outcome.changes.length > limit) this.fail(`a page has more than ${limit} changes`);
        if (outcome.ok) return this.onPage(outcome);
        if ("refusal" in outcome && outcome.refusal.kind !== "no-feed") this.onRefused(outcome.refusal);
        this.next(RETRY_AFTER_MS);
      }),
    );
  }

  private onPage({ changes, next, markMs, hasMore, unreachable = [] }: ChangesPage): void {
    const { random, noted } = this.host;
    if (unreachable.length > 0 && !hasMore) this.fail(`a reader has caught up without ${unreachable.join(", ")}`);
    if (this.mirror === undefined) {
      this.mirror = new FeedMirror(this.host, this.bucket, this.prefix);
      this.unlisted = this.mirror.listed;
    } else {
      this.host.checks.count("feedCursor");
      for (const change of changes) this.mirror.apply(change);
      if (changes.some(({ kind }) => kind === "clear")) noted.add(CLEAR_DELIVERED);
      if (markMs > this.markMs) this.mirror.onMark(markMs);
      this.markMs = markMs;
    }
    this.cursor = next;
    if (this.saved === undefined || happens(random, 0.3)) this.saved = next;
    const isErratic = !this.isCalm && this.habits.awayMsMax > 0;
    if (isErratic && happens(random, 0.02)) this.cursor = this.saved;
    const isAway = isErratic && happens(random, 0.03);
    this.next(isAway ? between(random, 0, this.habits.awayMsMax) : between(random, 0, hasMore ? 2 : 100));
  }

  private onRefused({ kind, detail }: { kind: string; detail: string }): void {
    const cursor = kind === "cursor-expired" ? cursorIn(this.bucket, this.cursor ?? "") : undefined;
    const hasReason =
      cursor !== undefined &&
      (isOfDroppedBucket(this.host.cluster, this.bucket, cursor) ||
        mayExpire(this.host, cursor, detail, Math.max(this.lastUnawareMs, this.rebuilds.lastOfMostMs)));
    if (this.host.checks.count("feedCursor", hasReason)) this.fail(`a reader was refused without a reason (${detail})`);
    this.host.noted.add(CURSOR_EXPIRED);
    this.mirror = undefined;
    this.cursor = undefined;
    this.saved = undefined;
    this.markMs = 0;
  }

  private fail(what: string): void {
    this.host.violations.push(`feed of ${this.bucket}: ${what}`);
  }
}

function detailOf(outcome: Exclude<ChangesOutcome, ChangesPage>): string {
  return "refusal" in outcome ? outcome.refusal.detail : `${outcome.failure.kind}: ${outcome.failure.detail}`;
}
