/**
 * All benches by name, in the order of a full run. Each is a module with a function `run`, and is loaded only when it
 * is used.
 */
import type { BenchOptions, Result } from "./shared/report.js";

interface Bench {
  /** What it measures, for the list. */
  readonly purpose: string;
  load(): Promise<{ run(options: BenchOptions): Promise<Result> }>;
}

export const BENCHES: ReadonlyMap<string, Bench> = new Map(
  Object.entries<Bench>({
    tail: {
      purpose: "what hedging gains when a replica stalls or is late: murmur bench --compare --fault",
      load: () => import("./hedging/tail.js"),
    },
    saturation: { purpose: "at what load hedging begins to hurt", load: () => import("./hedging/saturation.js") },
    "fan-out": {
      purpose: "one read of 1,000 keys on 100 servers, beside The Tail at Scale (simulated)",
      load: () => import("./hedging/fan-out.js"),
    },
    peers: {
      purpose: "requests a second, YCSB and the tail, beside Cassandra, Redis and etcd where they are installed",
      load: () => import("./other-stores/side-by-side.js"),
    },
    size: {
      purpose: "requests, bytes written and memory as the keys grow to a million, beside Cassandra",
      load: () => import("./size/size.js"),
    },
    "beyond-memory": {
      purpose: "requests, a listing, a start, a backup and a refill, with a store of 8 GB that is not cached",
      load: () => import("./size/beyond-memory.js"),
    },
    indexes: {
      purpose: "queries and writes with a secondary index, beside Cassandra; queries among a million keys",
      load: () => import("./indexes/indexes.js"),
    },
    levels: {
      purpose: "put and get at each consistency level, beside plain node:http",
      load: () => import("./requests/consistency-levels.js"),
    },
    sessions: {
      purpose: "stale reads, rate and p99 in sessions, beside ONE and QUORUM, in one datacenter and in two",
      load: () => import("./sessions/sessions.js"),
    },
    client: {
      purpose: "what a request costs through MurmurClient, over HTTP and in frames",
      load: () => import("./requests/client-frames.js"),
    },
    security: { purpose: "what TLS costs", load: () => import("./requests/tls-cost.js") },
    dashboard: { purpose: "what an open dashboard costs", load: () => import("./requests/dashboard-cost.js") },
    overload: {
      purpose: "what is still answered at up to ten times the capacity",
      load: () => import("./requests/overload.js"),
    },
    transport: { purpose: "messages between nodes, beside plain TCP", load: () => import("./requests/transport.js") },
    agreed: {
      purpose: "compare-and-set and hot agreed keys, beside ordinary writes, the last release and etcd",
      load: () => import("./compare-and-set/compare-and-set.js"),
    },
    updates: {
      purpose: "increments of counters and additions to sets, beside puts",
      load: () => import("./requests/updates.js"),
    },
    transactions: {
      purpose: "transactions of two and ten keys, with and without contention, beside the last release and etcd",
      load: () => import("./compare-and-set/transfers.js"),
    },
    redis: {
      purpose: "SET, GET and INCR by redis-benchmark, singly and in pipelines, beside Redis",
      load: () => import("./redis/redis-benchmark.js"),
    },
    dynamodb: {
      purpose: "CPU time of GetItem and PutItem, beside an agreed bucket over our HTTP, and dynalite",
      load: () => import("./dynamodb/items.js"),
    },
    feed: {
      purpose: "writes with and without a feed, the delay to its reader, duplicates, and catching up",
      load: () => import("./feed/feed.js"),
    },
    documents: {
      purpose: "a Yjs document of 100,000 keystrokes: size stored, time to open, updates a second",
      load: () => import("./data/documents.js"),
    },
    counter: {
      purpose: "increments a second in three datacenters, and whether the totals are exact",
      load: () => import("./counters/increments.js"),
    },
    datacenters: {
      purpose: "each level over a long line between two datacenters (needs root)",
      load: () => import("./datacenters/long-distance.js"),
    },
    "anti-entropy": {
      purpose: "what it costs to compare replicas, and how soon they are equal",
      load: () => import("./data/anti-entropy.js"),
    },
    batches: {
      purpose: "keys a second by batches and by murmur import, beside single puts",
      load: () => import("./bulk/batches.js"),
    },
    refill: {
      purpose: "how soon an empty disk is filled, idle and under load; a start after a kill; murmur buckets",
      load: () => import("./bulk/refill.js"),
    },
    "big-keys": {
      purpose: "what very large keys cost beside small ones, their repair, and a timeline beside Cassandra",
      load: () => import("./big-keys/big-keys.js"),
    },
    "slow-disk": {
      purpose: "reads from a disk that takes 1 ms, and what they do to reads of cached keys",
      load: () => import("./bulk/slow-disk.js"),
    },
    lattices: { purpose: "size and CPU time of each type of value", load: () => import("./data/type-costs.js") },
    detection: {
      purpose: "how soon a crash is noticed, and how often a live node is taken for dead (simulated)",
      load: () => import("./membership/failure-detection.js"),
    },
    layout: {
      purpose: "how evenly the ring is divided, and how much a join or leave moves",
      load: () => import("./membership/ring-balance.js"),
    },
    "many-nodes": {
      purpose: "25 processes: their idle CPU, and requests during a join, a removal, a kill and a replaced disk",
      load: () => import("./membership/many-nodes.js"),
    },
    start: {
      purpose: "how long a node takes to start, and its idle memory",
      load: () => import("./membership/start-time.js"),
    },
    release: {
      purpose: "rate and CPU time of gets and puts, and the hedged tail, beside the last release (needs git's history)",
      load: () => import("./release/release.js"),
    },
    soak: {
      purpose: "whether files, dead records, memory and p99 level off in 30 minutes of mixed load with restarts",
      load: () => import("./soak/soak.js"),
    },
  }),
);
