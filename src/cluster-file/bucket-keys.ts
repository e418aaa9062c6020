/**
 * The settings of a bucket by their keys in a cluster file, as the reports of nodes and of backups name them.
 */

import type { SettingReport } from "../api/reports/bucket-reports.js";
import type { BucketFeatures } from "../core/config/bucket-features.js";
import type { Changeable } from "../core/config/bucket-overrides.js";
import type { BucketConfig } from "../core/config/cluster.js";
import { fieldsOf } from "../core/membership/shared-settings.js";
import { replicationText } from "../core/ring/ring.js";

type Settings = Record<string, SettingReport>;

export const FIXED_KEYS: readonly string[] = [
  "type",
  "cells",
  "writes",
  "replication",
  "coalesce",
  "clientStamps",
  "merge",
];

export const KEYS_IN_FILE: Readonly<Record<Changeable, string>> = {
  read: "consistency.read",
  write: "consistency.write",
  hedge: "hedge.after",
  hedgeBudget: "hedge.budgetPercent",
  ttl: "ttl",
};

/** The settings that a creation has fixed, by their keys in a cluster file. */
export function keysOfCreation(created: BucketConfig, defaults: BucketConfig): string[] {
  const inherited: readonly string[] = created.inherits ?? [];
  const isInherited = (key: string): boolean =>
    key === "replication"
      ? replicationText(created.replication) === replicationText(defaults.replication)
      : [key, ...key.split(".")].some((name) => inherited.includes(name));
  return [...fieldsOf(created).keys()].filter((key) => !isInherited(key));
}

export function featureSettings({ feed, indexes }: BucketFeatures = { indexes: [] }): Settings {
  const settings: Settings = {};
  if (feed !== undefined) settings.feed = { value: "on", origin: feed.isDeclared ? "file" : "set" };
  for (const { name, fields, isDeclared } of indexes) {
    settings[`indexes.${name}`] = { value: fields.join(","), origin: isDeclared ? "file" : "set" };
  }
  return settings;
}
