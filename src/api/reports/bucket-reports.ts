/**
 * The reports about buckets and the origins of their settings: see routes/buckets.ts.
 */
import { z } from "zod";
import { flag, report, type TypeOf, text } from "./fields.js";
import { NODE } from "./reports.js";

export type SettingReport = TypeOf<typeof SETTING>;
const SETTING = report("BucketSetting", {
  value: text("The value in effect, as `murmur bucket create` takes it."),
  origin: z
    .enum(["default", "file", "created", "set"])
    .describe("The cluster's defaults, the bucket's entry in cluster.yaml, its creation, or a later command."),
  insteadOf: text("The value that a reset brings back, if the setting is overridden.").optional(),
});

const SETTINGS = z
  .record(z.string(), SETTING)
  .describe(
    "type, replication, read, write, hedge, hedgeBudget and ttl; and where they are in use cells, writes, coalesce, clientStamps, merge, feed and indexes.NAME.",
  );

const BUCKET = {
  bucket: text("Its name."),
  origin: z.enum(["default", "file", "created"]).describe("Where it is declared. default: nowhere."),
  settings: SETTINGS,
};

export type BucketReport = BucketsReport["buckets"][number];
export type BucketsReport = TypeOf<typeof BUCKETS>;
export const BUCKETS = report("BucketList", {
  node: NODE,
  buckets: z.array(report("ListedBucket", BUCKET)).describe("In the order of their names."),
  defaults: SETTINGS,
  complete: flag(
    "False: buckets that are not declared may be missing, since a member has not named those that it has.",
  ),
});

export type BucketConversion = TypeOf<typeof CONVERSION>;
export const CONVERSION = report("BucketConversion", {
  node: NODE,
  bucket: BUCKET.bucket,
  phase: z
    .enum(["plain", "prepare", "drain", "settle", "agreed"])
    .describe("How far the bucket is on its way to agreed writes. Its writes are paused in drain and settle."),
  waiting: z.array(z.string()).describe("The nodes that the phase waits for, each in a sentence."),
  refusal: text("Why a plain bucket cannot be converted now.").optional(),
  absent: z.array(z.string()).describe("The members that the conversion does without, or would now.").optional(),
});

export type ChangedBucket = TypeOf<typeof CHANGED_BUCKET>;
export const CHANGED_BUCKET = report("ChangedBucket", {
  node: NODE,
  ...BUCKET,
  changed: flag("False: that was so before."),
});
