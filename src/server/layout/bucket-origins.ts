/**
 * The settings with which this node serves a bucket, and where each of them comes from.
 */

import type { BucketReport, SettingReport } from "../../api/reports/bucket-reports.js";
import type { FileSettings } from "../../api/reports/settings-reports.js";
import { FIXED_KEYS, featureSettings, KEYS_IN_FILE, keysOfCreation } from "../../cluster-file/bucket-keys.js";
import { CHANGEABLE, changeableOf, overrideTexts, settingText } from "../../core/config/bucket-overrides.js";
import { fieldsOf } from "../../core/membership/shared-settings.js";
import { replicationText } from "../../core/ring/ring.js";
import type { Edge } from "../edge/edge.js";

/** The name "" stands for the buckets that are not declared. */
export function bucketReport({ config, reports, node }: Edge, file: FileSettings, bucket: string): BucketReport {
  const logged = reports.clusterLog()?.state?.buckets.get(bucket);
  const served = config.buckets.get(bucket) ?? config.defaults;
  const inFile = Object.hasOwn(file.buckets, bucket) ? file.buckets[bucket] : undefined;
  const created = inFile === undefined && !logged?.isFromFile ? logged?.settings : undefined;
  const origin = inFile !== undefined ? "file" : created !== undefined ? "created" : "default";
  const ownKeys = created === undefined ? config.writtenKeys?.get(bucket) : keysOfCreation(created, config.defaults);
  const originOf = (key: string) => (ownKeys?.includes(key) ? origin : "default");
  const fields = fieldsOf(served);
  const settings: Record<string, SettingReport> = {};
  for (const key of FIXED_KEYS) {
    const value = fields.get(key);
    if (value !== undefined) settings[key] = { value, origin: originOf(key) };
  }
  if (served.wasPlain) settings.writes = { value: "agreed", origin: "set" };
  const replication = replicationText(served.replication);
  const declared = created === undefined ? (inFile ?? file.defaults).replication : replicationText(created.replication);
  if (replication !== declared) settings.replication = { value: replication, origin: "set" };
  for (const name of CHANGEABLE) {
    settings[name] = { value: settingText(changeableOf(served), name), origin: originOf(KEYS_IN_FILE[name]) };
  }
  for (const { setting, value, insteadOf } of overrideTexts(served, logged?.overrides)) {
    settings[setting] = { value, origin: "set", insteadOf };
  }
  return { bucket, origin, settings: { ...settings, ...featureSettings(node.features().get(bucket)) } };
}
