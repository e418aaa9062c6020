/**
 * The report of the settings with which a node runs.
 */
import { z } from "zod";
import { report, type TypeOf, text, texts } from "./fields.js";
import { NODE } from "./reports.js";

const FIELDS = z.record(z.string(), z.string());

export type FileSettings = TypeOf<typeof FILE_SETTINGS>;
const FILE_SETTINGS = report("FileSettings", {
  general: FIELDS.describe("The settings by their keys in the file. Limits that have their defaults are left out."),
  defaults: FIELDS.describe("The settings of buckets that are not declared."),
  buckets: z.record(z.string(), FIELDS).describe("The settings of the buckets that the file declares."),
  members: FIELDS.describe("The datacenter and the rack of each node of the file."),
  paths: FIELDS.describe("A digest of each path that the file names, and under `file` of its own."),
});

export type SettingsReport = TypeOf<typeof SETTINGS>;
export const SETTINGS = report("Settings", {
  node: NODE,
  file: FILE_SETTINGS,
  frozen: z
    .array(
      report("FrozenBucket", {
        bucket: text("Its name."),
        differences: texts("Its settings that differ from the defaults, each with both values."),
        declaration: text("The line of a cluster file with which it follows the cluster's settings."),
      }),
    )
    .describe("Buckets that a release up to 0.3.0 has created, and whose levels or hedging differ from the defaults."),
});
