/**
 * The settings of a cluster file in a form that can be compared. A node reports those with which it has started, so
 * that `murmur status` finds later edits. All defaults are filled in, so a new spelling of a value is no edit.
 */
import { createHash } from "node:crypto";
import { resolve } from "node:path";
import type { FileSettings, SettingsReport } from "../api/reports/settings-reports.js";
import { archiveRootOf } from "../core/config/archive.js";
import type { BucketConfig, ClusterConfig, NodeConfig } from "../core/config/cluster.js";
import { DEFAULT_LIMITS, type Limits } from "../core/config/limits.js";
import { fieldsOf } from "../core/membership/shared-settings.js";
import { durationText } from "../util/text.js";
import { declarationOf } from "./bucket-declaration.js";

type Fields = FileSettings["general"];

/** The settings that a bucket takes from the cluster unless it has its own. */
export const INHERITED: readonly string[] = [
  "consistency.read",
  "consistency.write",
  "hedge.after",
  "hedge.budgetPercent",
];

/** The settings of the file at `path` that concern the node `id`. Any token may read them, so they show no path or secret. */
export function fileSettingsOf(config: ClusterConfig, id: string, path: string | undefined): FileSettings {
  const { partitions, durability, limits, redis, defaults, buckets, nodes, data, archive } = config;
  const { secret: _, secretFile, tokensFile, tls, ...security } = config.security;
  const { host, bind, http, peer, admin } = nodes.find((node) => node.id === id) ?? {};
  const ownLimits = Object.entries(limits).filter(([name, value]) => value !== DEFAULT_LIMITS[name as keyof Limits]);
  const paths: Fields = {
    ...textsOf("", { file: path && resolve(path), data, "defaults.merge": defaults.mergeFile }),
    ...textsOf("security.", { secretFile, tokensFile }),
    ...textsOf("archive.", { folder: archive && archiveRootOf(archive, nodes, id) }),
    ...textsOf("security.tls.", tls ?? {}),
    ...textsOf(
      "buckets.",
      Object.fromEntries([...buckets].map(([name, { mergeFile }]) => [`${name}.merge`, mergeFile])),
    ),
  };
  return {
    general: {
      ...textsOf("", { partitions, durability, "dynamodb.standIn": config.isStandIn }),
      ...textsOf(`nodes.${id}.`, { host, bind, http, peer, admin }),
      ...textsOf("archive.", { keep: archive && durationText(archive.keepMs), backups: archive?.hasOwnBackups }),
      ...textsOf("limits.", Object.fromEntries(ownLimits)),
      ...textsOf("security.", {
        ...security,
        secretFile: secretFile && "set",
        tokensFile: tokensFile && "set",
        tls: tls && "set",
      }),
      ...textsOf("redis.", {
        keys: redis?.isExact && "exact",
        multi: redis?.isMultiOrdered && "ordered",
        rules: redis?.rules.map(({ db, prefix, bucket }) => `${db}/${prefix}* in ${bucket}`),
      }),
    },
    defaults: Object.fromEntries(fieldsOf(defaults)),
    buckets: Object.fromEntries([...buckets].map(([name, bucket]) => [name, Object.fromEntries(fieldsOf(bucket))])),
    members: Object.fromEntries(nodes.map((node) => [node.id, placeText(node)])),
    paths: Object.fromEntries(
      Object.entries(paths).map(([key, each]) => [key, createHash("sha256").update(each).digest("base64url")]),
    ),
  };
}

export function placeText({ datacenter, rack }: Pick<NodeConfig, "datacenter" | "rack">): string {
  return `rack ${rack} of ${datacenter}`;
}

/** The values as texts. Those that mean the same as a missing line are left out. */
function textsOf(prefix: string, values: object): Fields {
  const given = Object.entries(values).filter(
    ([, value]) => value !== undefined && value !== false && String(value) !== "",
  );
  return Object.fromEntries(given.map(([key, value]) => [prefix + key, String(value)]));
}

/**
 * The buckets of the `live` configuration that keep the levels and the hedging of the day on which an earlier release
 * has created them, and differ from the defaults in those. The log does not tell whether the operator chose them.
 */
export function frozenBuckets(live: ClusterConfig, inFile: ClusterConfig["buckets"]): SettingsReport["frozen"] {
  const defaults = fieldsOf(live.defaults);
  return [...live.buckets].flatMap(([bucket, settings]) => {
    if (inFile.has(bucket) || settings.inherits !== undefined) return [];
    const own = fieldsOf(settings);
    // What an operator has set since then is chosen.
    const created = fieldsOf(settings.withoutOverrides ?? settings);
    const differences = INHERITED.filter((key) => !(settings.isAgreed && key.startsWith("consistency")))
      .filter((key) => own.get(key) !== defaults.get(key) && own.get(key) === created.get(key))
      .map((key) => `${key} ${own.get(key)} (the cluster has ${defaults.get(key)})`);
    if (differences.length === 0) return [];
    const following: BucketConfig = { ...settings, inherits: ["read", "write", "hedge"] };
    return { bucket, differences, declaration: declarationOf(bucket, following, live.defaults) };
  });
}
