/** A simulated cluster with feeds, and a reader that keeps a mirror of one bucket. */
import assert from "node:assert/strict";
import { DEFAULT_HEDGE } from "../../../src/core/config/cluster.js";
import type { Level } from "../../../src/core/config/limits.js";
import type { WriteRequest } from "../../../src/core/coordinator/requests.js";
import { EMPTY_CONTEXT } from "../../../src/core/crdt/causal-context.js";
import type { Op } from "../../../src/core/crdt/operation.js";
import type { ChangesOutcome, ChangesPage, ChangesRequest } from "../../../src/core/feed/feed-api.js";
import { readMessage } from "../../../src/core/rpc/codec.js";
import type { Message } from "../../../src/core/rpc/messages.js";
import { SimCluster, type SimClusterOptions } from "../../../src/sim/sim-cluster.js";
import { Reader, textOf, utf8 } from "../../../src/util/bytes.js";

export const BUCKET = "register";
export const CARRIER_MS = 2000;
/** Limits under which hours pass in seconds. */
export const SHORT_LIMITS = {
  writeAgeMsMax: CARRIER_MS,
  clockSkewMsMax: 100,
  tombstoneCollectionIntervalMs: 100,
  syncIntervalMs: 500,
  feedKeptMs: 30_000,
};
const PAGES_MAX = 1000;
/** The bytes of a frame before its message. */
const HEADER_BYTES = 12;

export const put = (text: string): Op => ({
  kind: "put",
  contentType: "text/plain",
  value: utf8(text),
  expiresAtMs: undefined,
});

/** Whether a message belongs to anti-entropy or to hints, which would make the replicas equal. */
export function isBackground(message: Message): boolean {
  return message.kind.startsWith("sync-") || (message.kind === "merge" && message.cause === "hint");
}

export class FeedCluster extends SimCluster {
  /** The network loses the messages for which this is true. */
  loses: ((message: Message, to: string) => boolean) | undefined;

  constructor(options: Partial<SimClusterOptions> = {}) {
    const limits = { ...SHORT_LIMITS, ...options.limits };
    super({ seed: 1, partitions: 4, types: [BUCKET], bucket: { feed: true }, ...options, limits });
    const depart = this.network.depart.bind(this.network);
    this.network.depart = (from, to, frames) => {
      const isLost = (frame: Uint8Array) => this.loses?.(readMessage(new Reader(frame.subarray(HEADER_BYTES))), to);
      depart(
        from,
        to,
        frames.filter((frame) => !isLost(frame)),
      );
    };
    this.startAll(2000);
  }

  /** Writes through n1, unless `at` names another node. `name` is a key, or `key/sort`. */
  change(name: string, op: Op, how: Partial<WriteRequest> & { at?: string } = {}): void {
    const asked = { bucket: BUCKET, ...addressOf(name), op, context: EMPTY_CONTEXT, timeoutMs: 2000 };
    const outcome = this.write(how.at ?? "n1", { ...asked, level: "QUORUM", ...how });
    assert.ok(outcome.ok, outcome.ok ? "" : outcome.failure.detail);
  }

  put(name: string, text: string, at = "n1", level: Level = "QUORUM"): void {
    this.change(name, put(text), { at, level });
  }

  /** Deletes what a read has found, so that the tombstone has the old timestamp of the value. */
  deleteSeen(name: string): void {
    const asked = { bucket: BUCKET, ...addressOf(name), timeoutMs: 2000, hedge: DEFAULT_HEDGE, readRepair: true };
    const found = this.read("n1", { ...asked, level: "QUORUM" });
    assert.ok(found.ok);
    this.change(name, { kind: "delete" }, { context: found.view.context, level: "ALL" });
  }

  /** Clears a range of the cells of the key `k`, in the bucket `row`. */
  clearCells(from: string | undefined, to: string | undefined, at = "n1", level: Level = "ALL"): void {
    const bounds = { from: from === undefined ? undefined : utf8(from), to: to === undefined ? undefined : utf8(to) };
    assert.ok(this.clear(at, { bucket: "row", key: utf8("k"), ...bounds, level, timeoutMs: 2000 }).ok);
  }

  /** Gives these nodes empty disks, one after the other, and lets each become ready. */
  replaceDisks(nodes = this.ids): void {
    for (const node of nodes) {
      if (this.runs(node)) this.crash(node);
      this.wipe(node);
      this.start(node);
      this.runUntil(() => this.member(node).describe().rebuilding === 0);
      this.run(500);
    }
  }

  /** The sum of a counter over all nodes. */
  counted(name: string): number {
    return this.ids.reduce((sum, id) => sum + this.meter(id).sum(name), 0);
  }
}

function addressOf(name: string): { key: Uint8Array; sort: Uint8Array | undefined } {
  const [key = "", sort] = name.split("/");
  return { key: utf8(key), sort: sort === undefined ? undefined : utf8(sort) };
}

export class Follower {
  readonly mirror = new Map<string, string>();
  cursor: string | undefined;
  markMs = 0;
  /** The node that the reader asks. */
  at = "n1";

  /** The reader begins now. */
  constructor(
    private readonly cluster: SimCluster,
    private readonly options: Partial<ChangesRequest> = {},
  ) {
    this.page();
  }

  /** Sends a request, whose outcome is put into the returned list when it comes. The cursor stays as it is. */
  begin(options: Partial<ChangesRequest> = {}): { outcomes: ChangesOutcome[]; endWait: () => void } {
    const outcomes: ChangesOutcome[] = [];
    const usual = { bucket: BUCKET, after: this.cursor, limit: 100, waitMs: 0, timeoutMs: 2000, hedge: DEFAULT_HEDGE };
    const request = { ...usual, ...this.options, ...options };
    return { outcomes, endWait: this.cluster.member(this.at).changes(request, (outcome) => outcomes.push(outcome)) };
  }

  ask(options: Partial<ChangesRequest> = {}): ChangesOutcome {
    const { outcomes } = this.begin(options);
    this.cluster.runUntil(() => outcomes.length > 0);
    return outcomes[0] as ChangesOutcome;
  }

  /** Reads one page into the mirror, and returns its changes as `name=value`, `name deleted` or `key cleared a..b`. */
  page(options: Partial<ChangesRequest> = {}): string[] {
    const outcome = this.ask(options);
    if (!outcome.ok) assert.fail(JSON.stringify(outcome));
    return this.take(outcome);
  }

  take({ changes, next, markMs }: ChangesPage): string[] {
    this.cursor = next;
    this.markMs = markMs;
    return changes.map((change) => {
      const key = textOf(change.key) as string;
      if (change.kind === "clear")
        return this.clear(key, textOf(change.from) as string, change.to && textOf(change.to));
      const name = change.sort === undefined ? key : `${key}/${textOf(change.sort)}`;
      const value = change.view.contents.map((content) => textOf(content.value)).join("|");
      if (change.view.contents.length === 0) this.mirror.delete(name);
      else this.mirror.set(name, value);
      return change.view.contents.length === 0 ? `${name} deleted` : `${name}=${value}`;
    });
  }

  /** Reads until two pages in a row have nothing more, and returns all changes, or else why the reader was refused. */
  catchUp(): string[] {
    const all: string[] = [];
    for (let pages = 0, quiet = 0; quiet < 2; pages++) {
      assert.ok(pages < PAGES_MAX, "the feed has no end");
      const outcome = this.ask();
      if (!outcome.ok) return [...all, "refusal" in outcome ? outcome.refusal.kind : outcome.failure.kind];
      all.push(...this.take(outcome));
      quiet = outcome.changes.length === 0 && !outcome.hasMore ? quiet + 1 : 0;
    }
    return all;
  }

  /** Lets time pass while the reader keeps up. */
  followFor(durationMs: number): string[] {
    return Array.from({ length: Math.ceil(durationMs / 500) }).flatMap(() => {
      this.cluster.run(500);
      return this.catchUp();
    });
  }

  private clear(key: string, from: string, to: string | undefined): string {
    for (const name of this.mirror.keys()) {
      const [ofKey, sort = ""] = name.split("/");
      if (ofKey === key && sort >= from && (to === undefined || sort < to)) this.mirror.delete(name);
    }
    return `${key} cleared ${from}..${to ?? ""}`;
  }
}
