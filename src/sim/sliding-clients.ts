/**
 * The reads of keys with a sliding expiry, which redis-clients.ts and expiring-clients.ts have in common.
 */

import type { Level } from "../core/config/limits.js";
import type { ReadRequest } from "../core/coordinator/requests.js";
import type { Content, View } from "../core/crdt/lattice.js";
import type { NodeId } from "../core/ports.js";
import { skewMsMax } from "../core/replica/entry-age.js";
import { keyOf } from "./cells.js";
import type { SlidingRead } from "./checkers/sliding-keys.js";
import type { ClientHost } from "./client-host.js";
import { failureText } from "./trace.js";

export interface SlidingKey {
  /** The number by which loss-history.ts knows the key. No script uses it. */
  readonly number: number;
  readonly bucket: string;
  /** The sort key of a cell. The cells of a row have the same number. */
  readonly sort?: Uint8Array | undefined;
  /** What the trace calls the key. */
  readonly title: string;
  readonly ttlMs: number;
  pausedUntilMs: number;
}

export const TIMEOUT_MS = 400;
const LAST_TIMEOUT_MS = 5000;
/** Elements are so long that a few of them make a collection stay in its bytes. */
export const PADDING = " ".repeat(100);

export abstract class SlidingClients<Key extends SlidingKey> {
  private calls = 0;

  constructor(
    protected readonly host: ClientHost,
    readonly keys: readonly Key[],
  ) {}

  /** Reads each key from all its replicas, which also finds damaged copies. Returns the first failure, if any. */
  readAll(): string | undefined {
    const { cluster } = this.host;
    let failure: string | undefined;
    for (const key of this.keys) {
      const node = cluster.memberFor(key.number);
      const [name, begunMs] = [this.nameOf("read", key, node, "ALL"), cluster.clock.wallMs()];
      const outcome = cluster.read(node, this.readOf(key, "ALL", LAST_TIMEOUT_MS));
      if (outcome.ok) this.check(key, name, this.endingRead("ALL", begunMs), outcome.view.contents[0]);
      else failure ??= failureText(name, outcome);
    }
    return failure;
  }

  protected abstract check(key: Key, name: string, read: SlidingRead, content: Content | undefined): void;

  protected nameOf(kind: string, { title }: Key, node: NodeId, level: Level): string {
    return `${kind} ${++this.calls} of the ${title} ${level} at ${node}`;
  }

  protected read(key: Key, node: NodeId, level: Level, then?: (read: SlidingRead, view: View) => void): void {
    const { cluster } = this.host;
    if (!this.host.serves(node)) return;
    const [name, begunMs] = [this.nameOf("read", key, node, level), cluster.clock.wallMs()];
    cluster.member(node).read(this.readOf(key, level, TIMEOUT_MS), (outcome) => {
      if (!outcome.ok) return;
      const read = this.endingRead(level, begunMs);
      this.check(key, name, read, outcome.view.contents[0]);
      then?.(read, outcome.view);
    });
  }

  /** A read that has begun at `begunMs` and ends now. */
  protected endingRead(level: Level, begunMs: number): SlidingRead {
    const { cluster, clocks, ownership } = this.host;
    const endedMs = cluster.clock.wallMs();
    const offMs = Math.max(clocks.offMs(0), clocks.latestStampMs(endedMs) - endedMs);
    // A write that is late by its timeout may replace a later deadline. A clock beyond the limit must not be trusted,
    // unless it is the only one.
    const earlyMs = (writeBegunMs: number) =>
      TIMEOUT_MS + Math.max(clocks.loneLeadMs(writeBegunMs), Math.min(offMs, skewMsMax(cluster.config.limits)));
    // While keys move, a read at ALL need not meet a replica that took a write alone.
    const isFromAll = level === "ALL" && cluster.topology.step === 0 && !ownership.isNumberOpen;
    return { begunMs, endedMs, isFromAll, earlyMs, lateMs: TIMEOUT_MS + offMs };
  }

  private readOf({ bucket, number, sort }: Key, level: Level, timeoutMs: number): ReadRequest {
    return { bucket, key: keyOf(number), sort, level, timeoutMs, hedge: this.host.hedge, readRepair: true };
  }
}
