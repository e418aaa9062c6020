/**
 * The settings that a bucket had at the time of a backup, in the form of `GET /v1/buckets`.
 *
 * The cluster log has those of created buckets, the overrides, the feed and the indexes. Of a declared bucket it has only
 * the settings of its first day, so these come from the manifest's notes of the cluster file.
 */

import type { BucketReport, SettingReport } from "../../api/reports/bucket-reports.js";
import { FIXED_KEYS, featureSettings, KEYS_IN_FILE, keysOfCreation } from "../../cluster-file/bucket-keys.js";
import { kindOfRecords } from "../../core/cluster-log/state.js";
import {
  CHANGEABLE,
  changeableOf,
  overrideTexts,
  settingText,
  withOverrides,
} from "../../core/config/bucket-overrides.js";
import type { BucketConfig } from "../../core/config/cluster.js";
import { asConverted } from "../../core/config/converted-buckets.js";
import { fieldsOf } from "../../core/membership/shared-settings.js";
import { isMade } from "../../core/node/bucket-definitions.js";
import { publicNameOf } from "../../core/ring/generations.js";
import type { BackedUpBucket } from "./bucket.js";
import type { Coverage } from "./coverage.js";

type Settings = BucketReport["settings"];

export interface BackedUpSettings {
  readonly settings: Settings;
  readonly defaults: Settings;
  readonly mergeFile: string | undefined;
  /** False if the cluster file decided some of the settings, and the backup has no notes of it that fit the records. */
  readonly isCertain: boolean;
}

export function settingsInBackup(
  { storedName, placement, kind }: BackedUpBucket,
  coverage: Coverage,
): BackedUpSettings {
  const { state, layout, file } = coverage;
  const name = publicNameOf(storedName);
  const logged = state?.buckets.get(name);
  const inFile = file?.buckets.find((each) => each.name === name);
  const ofDefaults = file?.defaults ?? state?.buckets.get("")?.settings;
  const isCreated = isMade(logged) && inFile === undefined;
  const written = inFile?.settings ?? (isCreated || file === undefined ? logged?.settings : undefined) ?? ofDefaults;
  const declared = kind.wasPlain ? written && asConverted(written) : written;
  const features = featureSettings(state?.topology.features?.get(name));
  if (ofDefaults === undefined || declared === undefined || kindOfRecords(declared) !== kindOfRecords(kind)) {
    const given = Object.entries({ type: kind.type, cells: kind.cells, writes: kind.isAgreed ? "agreed" : undefined });
    const ofRecords = given.flatMap(([key, value]) => (value === undefined ? [] : [[key, { value, origin: "file" }]]));
    return {
      settings: { ...Object.fromEntries(ofRecords), ...features },
      defaults: {},
      mergeFile: undefined,
      isCertain: false,
    };
  }
  const placed = (bucket: BucketConfig, at: number): BucketConfig => ({
    ...bucket,
    replication: layout.placements[at]?.replication ?? bucket.replication,
  });
  const bucket = placed(declared, placement);
  const defaults = settingsOf(placed(ofDefaults, state?.buckets.get("")?.placement ?? 0), []);
  const settings = settingsOf(bucket, isCreated ? keysOfCreation(declared, ofDefaults) : (inFile?.keys ?? []));
  if (kind.wasPlain) settings.writes = { value: "agreed", origin: "set" };
  // The log has the values that inherited settings had at the creation.
  for (const key of isCreated ? CHANGEABLE : []) {
    if (settings[key]?.origin === "default" && key !== "ttl") settings[key] = defaults[key] as SettingReport;
  }
  const overrides = logged?.overrides ?? {};
  for (const { setting, value } of overrideTexts(withOverrides(bucket, overrides), overrides)) {
    settings[setting] = { value, origin: "set", insteadOf: settings[setting]?.value };
  }
  const isCertain = file !== undefined || isCreated;
  return { settings: { ...settings, ...features }, defaults, mergeFile: bucket.mergeFile, isCertain };
}

/** `ownKeys` are the keys of a cluster file in which the bucket does not follow the cluster. */
function settingsOf(bucket: BucketConfig, ownKeys: readonly string[]): Record<string, SettingReport> {
  const originOf = (key: string): SettingReport["origin"] => (ownKeys.includes(key) ? "file" : "default");
  const settings: Record<string, SettingReport> = {};
  for (const [key, value] of fieldsOf(bucket)) {
    if (FIXED_KEYS.includes(key)) settings[key] = { value, origin: originOf(key) };
  }
  for (const key of CHANGEABLE) {
    settings[key] = { value: settingText(changeableOf(bucket), key), origin: originOf(KEYS_IN_FILE[key]) };
  }
  return settings;
}
