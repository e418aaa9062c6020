/**
 * A script: everything that is done to a simulated cluster, written down before the run begins.
 *
 * draw.ts makes the script from the seed, and the run depends on the script only. So a run can be repeated, printed,
 * and made smaller by leaving steps out (shrink.ts). A step that is impossible when its time comes, such as the start
 * of a running node, is skipped: so a script stays valid without some of its steps.
 */

import type { Durability, HedgePolicy, Replication } from "../../core/config/cluster.js";
import type { Level, Limits } from "../../core/config/limits.js";
import type { StorageError } from "../../core/ports.js";
import type { CacheBounds } from "../../core/replica/packed/collection-cache.js";
import type { CopyKind, Tail } from "../disk.js";
import type { NetworkConditions } from "../transport.js";

/** The cluster on which a script runs. */
export interface Shape {
  readonly nodes: number;
  /** How many of the nodes, the last ones, are not members at first, in runs that change the layout. */
  readonly spares?: number;
  /**
   * Whether the nodes run the real cluster log, in runs that change the layout. If not, they learn each step up to
   * `lagMsMax` late (lagging-log.ts).
   */
  readonly hasLog?: boolean;
  readonly lagMsMax?: number;
  /** Whether the leader of the real cluster log is struck when it removes a voter (leader-ambush.ts). */
  readonly hasAmbush?: boolean;
  /** Whether the run has an agreed bucket, with clients of one cell (agreed-clients.ts). */
  readonly hasAgreedCell?: boolean;
  /** Set if the agreed bucket has transactions too. */
  readonly transfers?: AgreedTraffic;
  /** Set if the agreed bucket has values that expire too. */
  readonly reservations?: AgreedTraffic;
  /** The mean time between two calls of the clients that fail over, in runs that have them (agreed/failovers.ts). */
  readonly failoverGapMs?: number;
  /** The bucket with a secondary index, in runs that have one (index-clients.ts). */
  readonly indexed?: IndexedBucket;
  /** The mean time between the requests of drop-clients.ts, in runs that drop buckets. */
  readonly dropGapMs?: number;
  /** The mean time between the requests of conversion-clients.ts, in runs that convert a bucket. */
  readonly conversionGapMs?: number;
  /** The mean time between the calls of session-clients.ts, in runs with sessions. */
  readonly sessionGapMs?: number;
  /** The mean time between the calls of redis-clients.ts, in runs with merged Redis keys. */
  readonly redisGapMs?: number;
  /** The same for regional-clients.ts. */
  readonly regionalGapMs?: number;
  /** The same for expiring-clients.ts. */
  readonly expiringGapMs?: number;
  /** Set if all buckets have feeds, which readers follow (feed-reader.ts). */
  readonly feeds?: FeedReading;
  /** Set if clients read single elements of sets and maps. */
  readonly cacheBounds?: CacheBounds;
  readonly datacenters: number;
  /** The minimum delay between two datacenters. */
  readonly distanceMs: number;
  readonly replication: Replication;
  readonly partitions: number;
  readonly limits: Partial<Limits>;
  readonly durability: Durability;
  /** How long a group commit takes. */
  readonly commitMs: number;
  /** How long increments of one counter are coalesced; undefined: each one is written alone. */
  readonly coalesceMs: number | undefined;
  /** For each node, how far its wall clock is ahead, and how fast it runs. */
  readonly clocks: readonly NodeTime[];
}

interface AgreedTraffic {
  readonly keys: number;
  /** The mean time between two clients. */
  readonly gapMs: number;
}

export interface IndexedBucket {
  readonly kind: "register" | "siblings" | "row" | "agreed";
  /** When the index is created. It is undefined in runs that change the layout, where the cluster file declares it. */
  readonly createdAtMs: number | undefined;
  /** The mean time between two requests. */
  readonly gapMs: number;
}

/** The habits of the readers of feeds. */
export interface FeedReading {
  /** The longest time for which a reader stays away. With 0 it keeps up. */
  readonly awayMsMax: number;
  readonly pageSize: number;
  /** Whether the buckets have the level LOCAL_QUORUM, so that their feeds need one datacenter alone. */
  readonly isLocal?: boolean;
}

export interface NodeTime {
  readonly offsetMs: number;
  readonly driftPpm: number;
  readonly isNeverIdle?: boolean;
}

/** A fault, or the end of one. Nodes are numbered from 0. */
export type Fault =
  | { readonly kind: "weather"; readonly weather: NetworkConditions }
  /** Cuts the links from each node in `from` to each node in `to`. */
  | { readonly kind: "cut"; readonly from: readonly number[]; readonly to: readonly number[] }
  | { readonly kind: "heal" }
  /** kill -9. The group that is being written to the disk is lost, kept, or torn. */
  | { readonly kind: "crash"; readonly node: number; readonly tail: Tail }
  /** The machine loses power, and at most `groups` of the groups that were not synced. */
  | { readonly kind: "power"; readonly node: number; readonly tail: Tail; readonly groups: number }
  | { readonly kind: "stop"; readonly node: number }
  | { readonly kind: "start"; readonly node: number }
  | { readonly kind: "wipe"; readonly node: number }
  /** An operator copies a store, and later puts the copy in its place. */
  | { readonly kind: "copy"; readonly node: number }
  | { readonly kind: "restore"; readonly node: number; readonly as: CopyKind }
  | { readonly kind: "pause"; readonly node: number }
  | { readonly kind: "resume"; readonly node: number }
  /** Everything to and from the node takes `factor` times as long. */
  | { readonly kind: "slow"; readonly node: number; readonly factor: number }
  | { readonly kind: "jump"; readonly node: number; readonly byMs: number }
  /** The next `groups` commits fail; 0: the disk works again. */
  | { readonly kind: "disk"; readonly node: number; readonly groups: number; readonly error: StorageError["kind"] }
  /** Each sync of the running process takes `delayMs` longer; 0: the disk is quick again. */
  | { readonly kind: "syncs"; readonly node: number; readonly delayMs: number }
  /** The share `failRate` of the reads fails. */
  | { readonly kind: "reads"; readonly node: number; readonly failRate: number }
  /** Each process needs `msPerFrame` for each frame. */
  | { readonly kind: "busy"; readonly msPerFrame: number }
  /** Damages one stored record, chosen by a number: it cannot be read, or a bit of its value or key is flipped. */
  | { readonly kind: "unreadable" | "flip" | "flip-key"; readonly node: number; readonly pick: number };

/** What an operator does to the layout. Nodes are numbered from 0. */
export type LayoutOrder =
  /** `isForDead`: a member that leaves dies just before, and is removed as dead. */
  | {
      readonly kind: "plan";
      readonly members: readonly number[];
      readonly replication: Replication;
      readonly isForDead?: boolean;
    }
  | { readonly kind: "cancel" }
  /** Adds the nodes that were in an earlier layout or plan, and are no members now. */
  | { readonly kind: "add-again" };

/** What all requests of clients have in common. */
export interface Request {
  /** The number of the client. A client sends the contexts of its own reads and writes. */
  readonly client: number;
  /** The node that is asked first; each retry goes to the next one. */
  readonly node: number;
  readonly retries: number;
  readonly key: number;
  readonly level: Level;
  readonly deadlineMs: number;
  /** Whether a write carries the context of the client's last response. */
  readonly isAware: boolean;
  /** Whether replicas that are behind are repaired by a read. */
  readonly readRepair: boolean;
}

/** A request for a register. */
export interface Operation extends Request {
  readonly kind: "read" | "put" | "delete";
  /** The time after which the value of a put expires. */
  readonly ttlMs: number | undefined;
  /**
   * The connection breaks as soon as a write is sent, and the request reaches its node after this time. The client
   * repeats the write, and then writes the key once more.
   */
  readonly strandedMs?: number;
  /** Whether a write is sent once, as over plain HTTP, and stamped on its arrival. Otherwise its client stamps it. */
  readonly isPlain?: boolean;
  /** After this silence, the client sends its write to the next node too. */
  readonly hedgeMs?: number;
  /** Spaces fill the value of a put up to this size. The checkers and the trace leave them out. */
  readonly valueBytes?: number;
}

/** Clears a range of a row whose cells are registers. `key` is the number of any cell of the row. */
export interface Clearing extends Request {
  readonly kind: "clear";
  /** The sort keys that bound the range; undefined where it has no bound. */
  readonly from: string | undefined;
  readonly to: string | undefined;
}

/** Reads the cells of a row, page after page. `key` is the number of any cell of the row. */
export interface RangeReading extends Request {
  readonly kind: "range";
  /** The sort keys that bound the range; undefined where it has no bound. */
  readonly from: string | undefined;
  readonly to: string | undefined;
  /** Whether the range is read from its last cell backwards. */
  readonly isReverse?: true;
  /** The most cells in one page. */
  readonly cellsMax: number;
}

/** The types whose changes are updates (read-modify-write at one replica). A bucket has the name of its type. */
export const UPDATED_TYPES = ["siblings", "counter", "set", "map"] as const;
export type UpdatedType = (typeof UPDATED_TYPES)[number];

/** A request for a key of an updated type. */
export interface UpdateRequest extends Request {
  readonly type: UpdatedType;
  readonly kind: "read" | "put" | "delete" | "add" | "edit-set" | "edit-map";
  /** The time after which the value of a put of siblings expires. */
  readonly ttlMs?: number;
  /** The amount that is added to a counter. */
  readonly by?: number;
  /** The elements that are added to a set. */
  readonly add?: readonly string[];
  readonly remove?: readonly string[];
  /** The edits of a map's fields, which are applied all or not at all. */
  readonly fields?: readonly FieldEdit[];
  /** Whether the change has an id: then all its tries count once. */
  readonly isNamed?: boolean;
  /** Whether the client does without the new value. */
  readonly isMinimal?: boolean;
}

/** What an edit does to one field of a map. */
export interface FieldEdit {
  readonly kind: "set" | "add" | "put-in" | "take-out" | "remove";
  /** A path, with slashes for maps within the map. */
  readonly field: string;
  /** The amount that is added to a counter. */
  readonly by?: number;
  /** The element that is added to a set, or removed from it. */
  readonly element?: string;
}

/**
 * What happens at a time, in milliseconds after the start of the cluster. `drawnFor`: the kind in draw-faults.ts that
 * a fault belongs to.
 */
export interface ScriptStep {
  readonly atMs: number;
  readonly deed:
    | { readonly operation: Operation }
    /** The items have different keys, and the same node and timeout. Each is retried by itself. */
    | { readonly batch: readonly Operation[] }
    | { readonly range: RangeReading }
    | { readonly clear: Clearing }
    | { readonly change: UpdateRequest }
    | { readonly layout: LayoutOrder }
    | { readonly fault: Fault; readonly drawnFor: string };
}

export interface Script {
  readonly seed: number;
  readonly shape: Shape;
  readonly hedge: HedgePolicy;
  /** The enabled kinds of faults. */
  readonly swarm: readonly string[];
  /** Ordered by time. */
  readonly steps: readonly ScriptStep[];
}

/** The requests for registers that a step makes, alone or as a batch. */
export function operationsOf(deed: ScriptStep["deed"]): readonly Operation[] {
  if ("batch" in deed) return deed.batch;
  return "operation" in deed ? [deed.operation] : [];
}

/** The fault as a line of the trace. */
export function faultText({ kind, ...rest }: Fault): string {
  const parts = Object.entries(rest).map(([name, value]) =>
    name === "node" ? `n${value + 1}` : `${name} ${JSON.stringify(value)}`,
  );
  return ["FAULT", kind, ...parts].join(" ");
}
