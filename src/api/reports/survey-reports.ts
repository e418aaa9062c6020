/**
 * The reports about all nodes, for which one node asks the others: see survey/survey.ts.
 */
import { z } from "zod";
import { count, flag, number, report, type TypeOf, text, texts } from "./fields.js";
import { CLUSTER, CONFLICT, HOT_KEY, NODE } from "./reports.js";

export type Second = TypeOf<typeof SECOND>;
const SECOND = report("Second", {
  at: count("Its end, in seconds since 1970."),
  reads: number("Reads that the node coordinated. Each key of a batch counts."),
  writes: number("Writes that the node coordinated. Each key of a batch counts."),
  failed: number("Reads and writes that failed."),
  readRepairs: number("Replicas that were behind and that a read has repaired."),
  hedges: number("Hedged reads: those that asked a spare replica too."),
  hedgesWon: number("Hedged reads where the spare replica was quicker."),
  p50Ms: number("The median time of requests.").optional(),
  p99Ms: number("The 99th percentile of the time of requests.").optional(),
  down: texts("The members that the node did not reach.").optional(),
});

export type Vitals = TypeOf<typeof VITALS>;
/** What a node tells of itself: a part of its `/v1/cluster`, and its last seconds. */
export const VITALS = CLUSTER.pick({
  self: true,
  version: true,
  phase: true,
  uptimeMs: true,
  clockMs: true,
  rows: true,
  refusing: true,
  waitsFor: true,
  dataLoss: true,
  deadRecordGrowth: true,
  shelvedRecords: true,
  archive: true,
  misconfiguredBuckets: true,
  pausedBucket: true,
  differences: true,
  missingCopies: true,
  process: true,
  disk: true,
  slowDisk: true,
  failingDisk: true,
  certificateEnds: true,
  certificateProblem: true,
  hints: true,
  datacenterLags: true,
})
  .extend({
    cluster: CLUSTER.shape.cluster.optional(),
    nodes: CLUSTER.shape.nodes.describe("Itself, and the members that it does not reach, or whose links are flapping."),
    freeBytes: count("By how much its records may still grow.").optional(),
    seconds: z.array(SECOND).describe("The oldest first."),
  })
  .meta({ title: "Vitals" });

export type Missing = TypeOf<typeof MISSING>[number];
export const MISSING = z
  .array(
    report("MissingNode", {
      node: text("Its id."),
      why: z
        .enum(["down", "silent", "unable"])
        .describe("silent: it has not answered in time. unable: its report has another form."),
      downMs: count("For how long it is down, at least.").optional(),
    }),
  )
  .describe("The members of which this report has nothing.");

const FINDING = report("Finding", {
  level: z.enum(["warning", "error"]).describe("error: requests fail, or data are lost."),
  kind: text("Such as down, disk or clock."),
  nodes: texts("Whom it concerns."),
  datacenters: texts("The datacenters that are down, cut off or behind.").optional(),
  effects: texts("Sentences that say what works and fails for the clients of each datacenter.").optional(),
  sentence: text("What is wrong, and what helps. Commands are in backticks."),
  command: text("The command that helps."),
});

export type Overview = TypeOf<typeof OVERVIEW>;
export const OVERVIEW = z.strictObject({
  at: count("Milliseconds since 1970, by the clock of the node."),
  cluster: CLUSTER,
  findings: z.array(FINDING).describe("As in `murmur status`, the worst first. None: all is well."),
  vitals: z.array(VITALS).describe("The first event has the last 180 seconds, and each later one the last 5."),
  missing: MISSING,
});

export type ClusterTop = TypeOf<typeof CLUSTER_TOP>;
export const CLUSTER_TOP = report("ClusterTop", {
  node: NODE,
  keys: z.array(HOT_KEY).describe("The hottest first, with the sums of the nodes' rates."),
  missing: MISSING,
});

const BUCKET_SIZE = report("BucketSize", {
  bucket: text("Its name."),
  rows: count("Its records, with tombstones. Each replica counts."),
  bytes: count("The size of these records with their keys, without indexes and feeds."),
});

const SIZES = {
  buckets: z.array(BUCKET_SIZE).describe("The largest first."),
  estimated: flag("Whether the figures come from a sample, which may miss small buckets."),
};

/** What a node tells its peers of its store. `sizes` is absent while the node counts. */
export const OWN_SIZES = z.object({ node: NODE, sizes: z.object(SIZES).optional() });

export type ClusterSizes = TypeOf<typeof CLUSTER_SIZES>;
export const CLUSTER_SIZES = report("ClusterSizes", {
  node: NODE,
  ...SIZES,
  counting: texts("The nodes that have no figures yet. Ask again in some seconds."),
  missing: MISSING,
});

export type ClusterConflicts = TypeOf<typeof CLUSTER_CONFLICTS>;
export const CLUSTER_CONFLICTS = report("ClusterConflicts", {
  node: NODE,
  conflicts: z
    .array(CONFLICT.extend({ noticedBy: text("The node that has noticed it.") }).meta({ title: "NoticedConflict" }))
    .describe("The newest first."),
  missing: MISSING,
});
