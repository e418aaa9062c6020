/**
 * The parts of a client that every request needs.
 */

import type { RequestPriority } from "../../util/priority.js";
import type { TokenBucket } from "../../util/token-bucket.js";
import type { TransientSet } from "../../util/transient-map.js";
import type { Contexts } from "../buckets/contexts.js";
import type { Levels } from "../checks/arguments.js";
import type { ClusterClock } from "../cluster/cluster-clock.js";
import type { NodeLimits } from "../cluster/node-limits.js";
import type { KnownNodes } from "../cluster/nodes.js";
import type { RingLearner } from "../cluster/ring-learner.js";
import type { ClientLimits } from "../limits.js";
import type { ClientWorld } from "../time/world.js";
import type { ClientStats } from "../types/options.js";
import type { Drain } from "./drain.js";
import type { PageTimes } from "./page-times.js";
import type { RefusedCalls } from "./refused-calls.js";

/** A call under way that ends when the client is closed. */
export interface Closable {
  close(): void;
}

/** Counts the calls under way, and lets new ones in. */
export interface Admission {
  /** Throws when the client is closed or has too many calls under way. */
  admit(): void;
  readonly underWay: TransientSet<Closable>;
}

export interface RequestDeps extends Admission {
  readonly knownNodes: KnownNodes;
  readonly learner: RingLearner;
  readonly limits: ClientLimits;
  readonly nodeLimits: NodeLimits;
  readonly world: ClientWorld;
  readonly retries: TokenBucket;
  readonly hedges: TokenBucket;
  /** Undefined if a call that is refused as `overloaded` has only the attempts and the budget of any other. */
  readonly refusedCalls: RefusedCalls | undefined;
  readonly pageTimes: PageTimes;
  readonly stats: Record<keyof ClientStats, number>;
  readonly contexts: Contexts;
  readonly clock: ClusterClock;
  /** The timeout of calls that have none. */
  readonly timeoutMs: number;
  /** The levels of calls that have none. */
  readonly levels: Levels;
  /** The local ones among the levels of the whole client, if it has any. */
  readonly localClientLevels?: Levels | undefined;
  /** Whether the level of a request depends on the settings of its bucket: see known-level.ts. */
  readonly needsSettings?: boolean;
  readonly priority: RequestPriority;
  /** The requests of a background client do not wait either, as those of a lock, which would run out meanwhile. */
  readonly isUrgent?: boolean;
  /** Nobody waits for the requests yet, so their sockets do not keep the process alive. */
  readonly isUnawaited?: boolean;
  readonly onYielded: (() => void) | undefined;
  /** Called when a node has refused an attempt for its own load, and not for that of one key's replicas. */
  readonly onOverloaded?: () => void;
  readonly mayHedge: boolean;
  /** Whether reads return every unsafe integer as a BigInt. */
  readonly useBigInt: boolean;
  /** The calls are made for many callers at once, so a trace counts them to none. */
  readonly isBackground?: boolean;
  readonly drain: Drain;
  /** The requests belong to a call that has begun, so a client that drains still sends them. */
  readonly isBegun?: boolean;
  /** Whether the client works for the CLI, so that errors keep the words of the nodes. */
  readonly isForCli?: boolean;
  /** Feeds and watches wait and retry without end, so they use up neither the places nor the retries of other calls. */
  readonly feedAdmission: Admission & Pick<RequestDeps, "retries">;
}
