/**
 * The reports about changes of the cluster: its layout, the plan for the next one, and its log.
 */
import { z } from "zod";
import { PHASES, type Phase } from "../../core/ring/topology.js";
import { count, flag, number, report, type TypeOf, text, texts } from "./fields.js";
import { BUCKET_FIELDS, DATE, NODE, REPLICATION } from "./reports.js";

const share = (title: string, description: string) =>
  report(title, {
    partitions: count("Replicas of partitions."),
    bytes: count("An estimate, from the mean size of a partition."),
  }).describe(description);

const WAIT = report("Wait", { node: text("Its id."), reason: text("What it has not done yet.") });

const CHANGE = report("LayoutChange", {
  phase: z.enum(Object.keys(PHASES) as Phase[]).describe("See docs/members.md."),
  version: count("The version of the coming layout."),
  changes: texts("What it changes, in words."),
  begunAt: DATE.optional(),
  by: text("Who has committed it.").optional(),
  done: number("The share of the copying that is done, from 0 to 1."),
  copiedBytes: count("What the new replicas have fetched so far."),
  leftMs: count("An estimate of the time until all is copied.").optional(),
  canCancel: flag("False once reads go to the new replicas."),
});

export type LayoutReport = TypeOf<typeof LAYOUT>;
export const LAYOUT = report("LayoutStatus", {
  node: NODE,
  version: count(
    "The version of the present layout. It is the step at which it was planned, so the numbers have gaps.",
  ),
  step: count("Increases with each phase of each change."),
  settled: flag("No change is under way, and those who left have handed everything over."),
  members: z.array(
    report("LayoutMember", {
      node: text("Its id."),
      role: z
        .enum(["member", "joining", "leaving", "waiting"])
        .describe("waiting: it is known, but not in the layout. leaving: it still has data to hand over."),
      state: z.enum(["up", "down"]),
      rack: text("What fails together."),
      datacenter: text("As in cluster.yaml."),
      weight: number("With twice the weight, a member owns twice the partitions."),
      partitions: count("Partitions that it owns."),
      log: z.enum(["leader", "voter", "learner"]).describe("Its part in the cluster log."),
    }),
  ),
  placements: z.array(
    report("LayoutPlacement", {
      replication: REPLICATION,
      buckets: texts("They change their replication together. `*` stands for all that have no settings of their own."),
    }),
  ),
  staged: texts("What the next commit would change, in words."),
  change: CHANGE.optional(),
  waitsFor: z.array(WAIT).describe("Whom the change waits for."),
  obstacles: texts("What keeps the change from advancing, each with a remedy.").optional(),
});

export type MembersReport = TypeOf<typeof MEMBERS>;
export const MEMBERS = report("Members", {
  step: count("Increases with each phase of each change, from 1."),
  nodes: z.array(
    report("MemberAddress", {
      node: text("Its id."),
      host: text("Where clients reach it."),
      http: count("Its port for clients."),
    }),
  ),
});

export type PlanReport = TypeOf<typeof PLAN>;
export const PLAN = report("LayoutPlan", {
  node: NODE,
  number: count("Names this plan, for its commit. Left out if there is none.").optional(),
  changes: texts("What is staged, in words."),
  nodes: z.array(
    report("NodeMoves", {
      node: text("Its id."),
      has: share("Has", "What it owns now."),
      gains: share("Gains", "What it would fetch."),
      loses: share("Loses", "What it would drop at the end."),
      freeBytes: count("The room on its disk.").optional(),
    }),
  ),
  moved: share("Moved", "The sum of all gains."),
  obstacles: texts("Why it cannot be committed, each with a remedy."),
  warnings: texts("Effects of the plan that are rarely intended."),
});

export type ClusterLogReport = TypeOf<typeof CLUSTER_LOG>;
export const CLUSTER_LOG = report("ClusterLog", {
  node: NODE,
  leader: text("Left out while this node knows none.").optional(),
  voters: texts("A change needs more than half of them."),
  entries: z
    .array(
      report("LogEntry", {
        index: count("Its place in the cluster log."),
        at: DATE.optional(),
        by: text("The token or the address of an operator, or a node.").optional(),
        kind: text("Such as plan, next or bucket."),
        text: text("What was done, in words."),
      }),
    )
    .describe("The oldest first."),
});

export type CreatedBucket = TypeOf<typeof CREATED_BUCKET>;
export const CREATED_BUCKET = report("CreatedBucket", {
  node: NODE,
  created: flag("False: it was there already, with these settings."),
  bucket: text("Its name."),
  ...BUCKET_FIELDS,
  hedge: BUCKET_FIELDS.hedge.optional(),
});

export type Generations = TypeOf<typeof GENERATIONS>;
export const GENERATIONS = report("Generations", {
  node: NODE,
  bucket: text("The bucket's name."),
  generation: count("The generation of the bucket, which changes with each drop; 0 if there is no such bucket."),
  feed: count("The generation of its feed; 0 if it has none."),
  indexes: z.array(
    report("IndexGeneration", { name: text("The index's name."), generation: count("Its generation.") }),
  ),
  clockMs: count("The node's clock, in milliseconds since 1970."),
});

export type DroppedBucket = TypeOf<typeof DROPPED_BUCKET>;
export const DROPPED_BUCKET = report("DroppedBucket", {
  node: NODE,
  bucket: text("Its name."),
  dropped: flag("False: it, or the named generation, was dropped already."),
  declared: flag("Whether it goes on, empty, because cluster.yaml declares it."),
});

export type SwitchedFeed = TypeOf<typeof SWITCHED_FEED>;
export const SWITCHED_FEED = report("SwitchedFeed", {
  node: NODE,
  bucket: text("The bucket's name."),
  feed: flag("Whether the bucket has a feed now."),
  changed: flag("False: that was so before."),
});
