/** The conditions under which the builds are compared. Each is plain data, so that it can be sent to a process. */
import type { ClusterOptions } from "../../src/testing/start-cluster.js";
import type { Kind } from "./calls.js";
import type { LookupTimes } from "./resolver.js";

/** How a client reaches the nodes. */
export type Route =
  /** It learns the nodes of its datacenter. */
  | { readonly kind: "datacenter"; readonly datacenter: string }
  /** It is near to all nodes, and may send its hedges and retries to any of them. */
  | { readonly kind: "all-nodes" }
  /** It uses the first node alone. */
  | { readonly kind: "first-node" }
  /** It has a link of its own to all nodes. `delayMs` and `megabits` hold for each direction. */
  | { readonly kind: "link"; readonly delayMs: number; readonly megabits?: number; readonly hasOneAddress?: boolean }
  /** It has one address, which refuses connections for `outageMs` from each of the given times on. */
  | { readonly kind: "balancer"; readonly outageMs: number; readonly outagesAtMs: readonly number[] }
  /** It has one name for the first node. With `nodeMs`, it learns the names that the nodes tell. */
  | ({ readonly kind: "name" } & LookupTimes);

export interface Layout {
  readonly options: ClusterOptions;
  /** The nodes tell names in place of addresses. */
  readonly hasNames?: boolean;
}

export interface Condition {
  readonly name: string;
  readonly text: string;
  readonly layout: Layout;
  readonly route: Route;
  /** The clients' timeout, where an application would have to raise the default. */
  readonly timeoutMs?: number;
  /** The second node's syncs take so much longer. */
  readonly slowSyncMs?: number;
  /** The clients are new when the measurement begins, and so have no connection yet. */
  readonly isCold?: boolean;
  /** The rates of small calls that differ from the usual ones, for a client that makes one kind alone. */
  readonly perSecond?: Partial<Record<Kind, number>>;
  /** When such a client begins many small calls at once. */
  readonly burstAtMs?: Partial<Record<Kind, number>>;
  /** After a large call, such a client makes no small one for this time, as a reader that waits for its page. */
  readonly pauseMs?: number;
  /** One more client downloads large pages, and makes small calls meanwhile. */
  readonly hasDownloads?: boolean;
  /** The further kinds of calls are made too, and each kind is also the first call of new clients. */
  readonly hasEveryKind?: boolean;
  /** The cores that each build needs, if one is too few. */
  readonly cores?: number;
}

const LONG_TIMEOUT_MS = 10_000;
/**
 * One round trip takes 30 % of the timeout. So every request outlasts a wait of a quarter of its timeout, and a call has
 * time for three round trips, but not for four.
 */
const TIGHT = { timeoutMs: 2000, oneWayMs: 300 } as const;

const BUCKETS = {
  threads: { type: "row" },
  accounts: { writes: "agreed" },
  carts: { writes: "agreed" },
  visits: { type: "counter" },
  tags: { type: "set" },
  profiles: { type: "map" },
  orders: { indexes: { byTown: ["town"] } },
  news: { feed: true },
} as const;

const nodesIn = (...datacenters: string[]) =>
  datacenters.map((datacenter, index) => ({ id: `n${index + 1}`, datacenter }));

const ONE_DATACENTER: Layout = { options: { buckets: BUCKETS }, hasNames: true };
const TWO_PLUS_ONE: Layout = { options: { nodes: nodesIn("east", "east", "west"), distanceMs: 150, buckets: BUCKETS } };
const THREE_REGIONS: Layout = {
  options: {
    nodes: nodesIn("us", "eu", "asia"),
    distanceMs: 120,
    buckets: { ...BUCKETS, carts: { ...BUCKETS.carts, replication: { us: 1 } } },
  },
};
const FAR_REGIONS: Layout = { options: { ...THREE_REGIONS.options, distanceMs: TIGHT.oneWayMs } };

export const CONDITIONS: readonly Condition[] = [
  {
    name: "far-client",
    text: "the client's round trip to the nodes takes 200 ms",
    layout: ONE_DATACENTER,
    route: { kind: "link", delayMs: 100 },
  },
  {
    name: "narrow-link",
    text: "each client has a link of 12 Mbit/s",
    layout: ONE_DATACENTER,
    route: { kind: "link", delayMs: 0, megabits: 12 },
    pauseMs: 1500,
  },
  {
    name: "download",
    text: "each client has one address behind a link of 12 Mbit/s, and makes small calls while a large page arrives",
    layout: ONE_DATACENTER,
    route: { kind: "link", delayMs: 0, megabits: 12, hasOneAddress: true },
    hasDownloads: true,
  },
  {
    name: "slow-lookups",
    text: "the given name resolves in 300 ms, and the names that the nodes tell in 5 s",
    layout: ONE_DATACENTER,
    route: { kind: "name", firstMs: 300, givenMs: 300, nodeMs: 5050 },
    isCold: true,
  },
  {
    name: "lost-lookup",
    text: "the first lookup of the only name takes 5 s",
    layout: ONE_DATACENTER,
    route: { kind: "name", firstMs: 5000, givenMs: 1 },
    isCold: true,
  },
  {
    name: "outage",
    text: "the only address refuses connections for 1.3 s, three times; a burst of updates begins in the last outage",
    layout: ONE_DATACENTER,
    route: { kind: "balancer", outageMs: 1300, outagesAtMs: [1000, 9000, 18_000] },
    timeoutMs: LONG_TIMEOUT_MS,
    // The burst comes last, because it slows down all other calls.
    burstAtMs: { update: 18_050 },
    cores: 2,
  },
  {
    name: "two-plus-one",
    text: "two replicas are near, and the round trip to the third takes 300 ms; the client uses one near node",
    layout: TWO_PLUS_ONE,
    route: { kind: "first-node" },
    timeoutMs: LONG_TIMEOUT_MS,
  },
  {
    name: "slow-disk",
    text: "as two-plus-one, and the other near node takes 200 ms for a sync",
    layout: TWO_PLUS_ONE,
    route: { kind: "first-node" },
    timeoutMs: LONG_TIMEOUT_MS,
    slowSyncMs: 200,
  },
  {
    name: "three-regions",
    text: "three regions with round trips of 240 ms; 25 transactions a second, every fifth in a regional bucket",
    layout: THREE_REGIONS,
    route: { kind: "datacenter", datacenter: "us" },
    timeoutMs: LONG_TIMEOUT_MS,
    perSecond: { transaction: 25 },
    cores: 2,
  },
  {
    name: "tight-client",
    text: "the client's round trip to the nodes takes 600 ms, which is 30 % of its timeout",
    layout: ONE_DATACENTER,
    route: { kind: "link", delayMs: TIGHT.oneWayMs },
    timeoutMs: TIGHT.timeoutMs,
    hasEveryKind: true,
    cores: 2,
  },
  {
    name: "tight-replicas",
    text: "three regions with round trips of 600 ms, which is 30 % of the timeout; the client is near to all nodes",
    layout: FAR_REGIONS,
    route: { kind: "all-nodes" },
    timeoutMs: TIGHT.timeoutMs,
    hasEveryKind: true,
    cores: 2,
  },
];
