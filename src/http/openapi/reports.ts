/**
 * JSON Schemas of the reports about a node and its cluster, as in http/node-api.ts. A test compares them with the
 * answers of real nodes.
 */
import { count, type Json, number, report, text } from "./schemas.js";

const list = (items: Json, description?: string): Json => ({
  type: "array",
  items,
  ...(description === undefined ? {} : { description }),
});

const NODE = text("The node that answers.");
const REPLICATION: Json = { description: "How many owners a key has: a number, or a number for each datacenter." };
const LAYOUT = report("Layout", {
  version: count("Increases with each change."),
  digest: text("Equal at nodes with equal layouts."),
});

const LOSS_FIELDS = {
  nodes: list({ type: "string" }, "The nodes with a replaced disk."),
  partitions: count("Partitions in which writes may be lost."),
  empty: count("Those of them where all owners were empty."),
};

const BUCKET_FIELDS = {
  type: text("As in cluster.yaml."),
  cells: text("The type of the cells, in a row bucket."),
  writes: { type: "string", enum: ["agreed"], description: "In buckets on whose writes the owners agree." },
  replication: REPLICATION,
};

const MEMBER = report(
  "Member",
  {
    node: text("Its id."),
    state: { type: "string", enum: ["up", "down"], description: "Whether it answers this node." },
    membership: { type: "string", enum: ["alive", "suspect", "dead"], description: "What the members have agreed on." },
    host: text("Where clients and nodes reach it."),
    http: count("Its port for clients."),
    peer: count("Its port for other nodes."),
    url: text("Its address for clients, such as https://a.example:8101."),
    rack: text("What fails together."),
    datacenter: text("As in cluster.yaml."),
    partitions: count("Partitions that it owns."),
    rebuilding: count("Those in which its replica is not ready yet."),
    clockOffsetMs: { type: "number", description: "How far its clock is ahead of this node's." },
  },
  ["url", "membership", "rebuilding", "clockOffsetMs"],
);

const CLUSTER = report(
  "Cluster",
  {
    cluster: text("Its name."),
    self: NODE,
    version: text("The version of MurmurDB."),
    partitions: count("Partitions of the ring."),
    layout: LAYOUT,
    durability: text("As in cluster.yaml."),
    uptimeMs: count("Since the start of this node."),
    clockMs: count("This node's clock, in milliseconds since 1970."),
    rows: count("Rows of this node's own replica."),
    incarnation: text("The incarnation of this node's store."),
    refusing: text("Why this node coordinates no requests. Left out when it does."),
    dataLoss: report("Loss", LOSS_FIELDS),
    differences: list(
      report("Difference", {
        node: text("A running peer."),
        field: text("The path in cluster.yaml."),
        here: text("The value at this node."),
        there: text("The value at the peer."),
      }),
      "Where the cluster files of running peers differ from this node's.",
    ),
    nodes: list(MEMBER),
    buckets: list(report("Bucket", { bucket: text("Its name."), ...BUCKET_FIELDS }, ["cells", "writes"])),
    defaults: report("Defaults", BUCKET_FIELDS, ["cells", "writes"]),
    process: report("Process", {
      pid: count("Of this node."),
      data: text("Its data folder."),
      memoryBytes: count("Its resident set."),
      connections: count("Open connections of clients."),
    }),
    storedBuckets: list({ type: "string" }, "Buckets of which this node stores rows, or did."),
  },
  ["refusing", "dataLoss", "differences", "process", "storedBuckets"],
);

const RING = report("Ring", {
  partitions: count("Partitions of the ring."),
  layout: LAYOUT,
  placements: list(
    report("Placement", {
      replication: REPLICATION,
      owners: list(list({ type: "string" }), "The owners of each partition in preference order."),
    }),
  ),
});

const OWNERS = report("Owners", {
  token: text("The key's token: a signed integer of 64 bits."),
  partition: count("The key's partition."),
  owners: list(
    report("Owner", {
      node: text("Its id."),
      datacenter: text("As in cluster.yaml."),
      rack: text("As in cluster.yaml."),
      state: { type: "string", enum: ["up", "down", "rebuilding"] },
    }),
    "In preference order.",
  ),
});

const LATENCY = report("Latency", {
  node: NODE,
  hedge: report("HedgeReport", {
    after: text("The policy of buckets that name none of their own."),
    budgetPercent: number("How many reads may be hedged."),
    tokens: number("Hedged reads that may be sent at once."),
  }),
  peers: list(
    report(
      "PeerLatency",
      {
        node: text("Its id."),
        samples: count("Answers that were measured."),
        p50Ms: number("The median of its answers."),
        p95Ms: number("The 95th percentile."),
        p99Ms: number("The 99th percentile."),
        hedgeAfterMs: number("After how long a spare replica is asked in its place."),
        overdue: { type: "boolean", description: "An answer is late at present, so reads ask others first." },
        unanswered: count("Requests that it has not answered yet."),
      },
      ["p50Ms", "p95Ms", "p99Ms", "hedgeAfterMs"],
    ),
  ),
});

const TOP = report("Top", {
  node: NODE,
  keys: list(
    report("HotKey", {
      bucket: text("Its bucket."),
      key: text("The key."),
      readsPerSecond: number("Reads that this node coordinates."),
      writesPerSecond: number("The same for writes."),
      errorPerSecond: number("The sum of both rates may be too small by this much."),
    }),
    "The hottest first.",
  ),
});

const STAMP = report(
  "Stamp",
  {
    time: text("When it was written, as in RFC 3339."),
    timeUs: count("The same in microseconds since 1970."),
    actor: text("The incarnation of the store that made the stamp."),
    node: text("The node that has this incarnation now, if one has."),
  },
  ["node"],
);

const CONFLICTS = report("Conflicts", {
  node: NODE,
  conflicts: list(
    report(
      "Conflict",
      {
        bucket: text("Its bucket."),
        key: text("The key."),
        sort: text("The sort key, in a row bucket."),
        kind: { type: "string", enum: ["stale", "blind", "beaten", "apart"], description: "See docs/types.md." },
        at: text("When it was noticed, as in RFC 3339."),
        lost: STAMP,
        kept: STAMP,
      },
      ["sort"],
    ),
    "The newest first.",
  ),
});

const HINTS = report("Hints", {
  node: NODE,
  targets: list(
    report(
      "HintsOfOwner",
      {
        node: text("The owner that they are for."),
        hints: count("How many."),
        bytes: count("How large they are."),
        oldestAgeMs: number("The age of the oldest, if there is one."),
        state: {
          type: "string",
          enum: ["waiting", "delivering", "expired"],
          description:
            "waiting: the owner is down. delivering: it is up. expired: it is down for so long that no more are kept.",
        },
      },
      ["oldestAgeMs"],
    ),
  ),
});

const FOUND = report("Found", {
  row: count("Rows with a wrong checksum."),
  stray: count("Impossible keys."),
  gap: count("Ranges that the disk cannot read."),
  leaf: count("Sums that differ from the rows."),
  order: count("Keys out of order."),
});

const REPAIR = report(
  "Repair",
  {
    node: NODE,
    begun: { type: "boolean", description: "Only with POST: whether it has begun this repair." },
    state: { type: "string", enum: ["idle", "running", "done"] },
    check: { type: "boolean", description: "It only counts, and repairs nothing." },
    bucket: text("Only the rows of this bucket."),
    scrubbedRows: count("Rows that were checked against their checksums."),
    scrubbed: number("The same as a share of the store, from 0 to 1."),
    found: FOUND,
    healedRows: count("Damaged rows that were repaired."),
    damagedRows: count("Damaged rows that could not be repaired."),
    peers: list(
      report("PeerRepair", {
        node: text("Its id."),
        state: { type: "string", enum: ["waiting", "running", "complete", "broken"] },
        partitions: count("Shared partitions that are compared."),
        differing: count("Rows that differed."),
        pulled: count("Rows that came from it."),
        pushed: count("Rows that it was sent."),
      }),
    ),
  },
  ["begun", "bucket"],
);

const READINESS = report(
  "Readiness",
  {
    ready: { type: "boolean", description: "Whether it takes requests, and its replica is ready." },
    draining: { type: "boolean", description: "It is stopping." },
    sees: list({ type: "string" }, "The nodes that are up, as it sees them."),
    rebuilding: count("Owned partitions in which its replica is not ready yet."),
    refusing: text("Why it coordinates no requests. Left out when it does."),
    waitsFor: text("What is missing until it is ready."),
  },
  ["sees", "rebuilding", "refusing", "waitsFor"],
);

export const REPORTS = {
  logLevel: report("LogLevel", {
    node: NODE,
    level: { type: ["string", "null"], description: "The least level that is logged." },
  }),
  index: report("Index", {
    name: text("MurmurDB."),
    version: text("The version of this node."),
    cluster: text("The name of the cluster."),
    node: NODE,
    keys: text("The path of a key."),
    list: text("The path of a bucket's keys."),
    batch: text("The path of batches."),
    owners: text("The path of a key's owners."),
    links: list({ type: "string" }, "Paths that a browser can open."),
  }),
  cluster: CLUSTER,
  ring: RING,
  owners: OWNERS,
  latency: LATENCY,
  top: TOP,
  conflicts: CONFLICTS,
  hints: HINTS,
  repair: REPAIR,
  readiness: READINESS,
  live: report("Liveness", { live: { type: "boolean" } }),
  flushed: report("Flushed", {
    node: NODE,
    hints: count("How many there were."),
    left: count("How many of them are left."),
    complete: { type: "boolean", description: "None is left." },
  }),
  accepted: report("AcceptedLoss", { node: NODE, accepted: report("Accepted", LOSS_FIELDS) }),
  draining: report("Draining", {
    node: NODE,
    draining: { type: "boolean" },
    drainMsMax: count("It stops after at most this time."),
    pid: count("The process that ends."),
  }),
} as const;
