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
      purpose: "what hedging gains when a replica stalls: murmur bench --compare --fault stall",
      load: () => import("./hedging/tail.js"),
    },
    "mild-faults": {
      purpose: "what hedging gains when a few messages are late, and what it costs without a fault",
      load: () => import("./hedging/mild-faults.js"),
    },
    peers: {
      purpose: "requests a second, YCSB and the tail, beside Cassandra, Redis and etcd where they are installed",
      load: () => import("./other-stores/side-by-side.js"),
    },
    calls: {
      purpose: "ranges, queries, counters, sets, maps and the other everyday calls, beside Cassandra",
      load: () => import("./calls/everyday-calls.js"),
    },
    costs: {
      purpose: "CPU time of the nodes for single calls, on small and large inputs, also beside the last release",
      load: () => import("./costs/costs.js"),
    },
    size: {
      purpose: "requests, bytes written and memory as the keys grow to a million, beside Cassandra",
      load: () => import("./size/size.js"),
    },
    "beyond-memory": {
      purpose: "requests, a listing, a start, a backup and a refill, with a store of 8 GB that is not cached",
      load: () => import("./size/beyond-memory.js"),
    },
    rewind: {
      purpose: "a rewind of 1 % of a million keys, and the p99 during a node's backup; takes --keys, --bytes, --nodes",
      load: () => import("./size/rewind.js"),
    },
    conversion: {
      purpose: "the pause of writes while a bucket of 10,000 or a million keys becomes agreed; takes --keys",
      load: () => import("./size/conversion.js"),
    },
    indexes: {
      purpose: "queries and writes with a secondary index, beside Cassandra; queries among a million keys",
      load: () => import("./indexes/indexes.js"),
    },
    sessions: {
      purpose: "stale reads, rate and p99 in sessions, beside ONE and QUORUM, in one datacenter and in two",
      load: () => import("./sessions/sessions.js"),
    },
    agreed: {
      purpose: "compare-and-set and hot agreed keys, beside ordinary writes, the last release and etcd",
      load: () => import("./compare-and-set/compare-and-set.js"),
    },
    transactions: {
      purpose: "transactions of two and ten keys, with and without contention, beside the last release and etcd",
      load: () => import("./compare-and-set/transfers.js"),
    },
    redis: {
      purpose: "SET, GET and INCR by redis-benchmark, singly and in pipelines, beside Redis",
      load: () => import("./redis/redis-benchmark.js"),
    },
    "large-reads": {
      purpose: "the rate of SETs beside large MGETs of their exact keys, against that beside pipelines of GETs",
      load: () => import("./redis/large-reads.js"),
    },
    dynamodb: {
      purpose: "CPU time of GetItem and PutItem, beside an agreed bucket over our HTTP, and dynalite",
      load: () => import("./dynamodb/items.js"),
    },
    archive: {
      purpose: "writes and transactions with and without the archive, and its fold at two sizes",
      load: () => import("./archive/archive.js"),
    },
    feed: {
      purpose: "writes with and without a feed, the delay to its reader, duplicates, and catching up",
      load: () => import("./feed/feed.js"),
    },
    "many-nodes": {
      purpose: "25 processes: their idle CPU, and requests during a join, a removal, a kill and a replaced disk",
      load: () => import("./membership/many-nodes.js"),
    },
    release: {
      purpose: "rate and CPU time of gets and puts, beside the last release (needs git's history)",
      load: () => import("./release/release.js"),
    },
    soak: {
      purpose: "whether files, dead records, memory and p99 level off in 30 minutes of mixed load with restarts",
      load: () => import("./soak/soak.js"),
    },
    chores: {
      purpose: "the p99 beside an import, a repair and other work, also in the last release; takes --keys",
      load: () => import("./chores/chores.js"),
    },
    neighbours: {
      purpose:
        "a light caller's failures and p99 beside one heavy caller, and that one's rate, also in the last release",
      load: () => import("./neighbours/neighbours.js"),
    },
    limping: {
      purpose:
        "slow and failed calls of all kinds beside a slow disk, a hung disk or a late node, also in the last release",
      load: () => import("./limping/limping.js"),
    },
    networks: {
      purpose: "calls that newly fail or take twice as long as in the last release, on far, narrow and faulty networks",
      load: () => import("./networks/networks.js"),
    },
    regions: {
      purpose: "the latency of everyday calls in three regions, and the bytes that they send between the regions",
      load: () => import("./regions/regions.js"),
    },
  }),
);
