/**
 * Compares the cluster file of a restore with the cluster of the restored time, and tells all that differs at once.
 */
import { existsSync } from "node:fs";
import { withBackup } from "../../backup/backup-entries.js";
import { type BackedUpFile, type Backup, filesOf, type NodeBackup } from "../../backup/backup-folder.js";
import { newestPart, readPart } from "../../backup/backup-parts.js";
import type { BucketConfig, ClusterConfig } from "../../core/config/cluster.js";
import { fieldsOf } from "../../core/membership/shared-settings.js";
import type { Layout } from "../../core/ring/layout.js";
import { storeMismatches } from "../../server/data-directory.js";
import { CommandFailure, EXIT, failure } from "../exit.js";
import { say } from "../output/terminal.js";
import { forBackups } from "../run/merged-keys.js";
import { withRemedy } from "./backup.js";
import { restoredMembers } from "./backup-fit.js";

export interface BackupOfNode {
  readonly node: string;
  readonly backup: Backup;
}

interface Comparison {
  /** The members of the restored time. */
  readonly members: readonly string[];
  /** The differences with which the nodes can run. */
  readonly differences: readonly string[];
}

/** The files of a node's backup, which must all be there. */
export function sourceFor(
  dir: string,
  { node, backup }: BackupOfNode,
): { node: string; time: string; files: readonly string[] } {
  const { time, nodes } = backup;
  const files = filesOf(dir, node, nodes[node] as NodeBackup);
  const missing = files.find((file) => !existsSync(file));
  if (missing !== undefined) throw failure(`the backup ${time} of ${node} needs ${missing}, which is missing`);
  return { node, time, files };
}

interface ClusterFile {
  readonly config: ClusterConfig;
  /** Undefined for the default cluster. */
  readonly path: string | undefined;
}

/** Ends the command if the nodes could not run with the file, and prints the differences otherwise. */
export function checkClusterFile(dir: string, chosen: readonly BackupOfNode[], named: ClusterFile): Comparison {
  const sources = chosen.map((each) => sourceFor(dir, each));
  const config = forBackups(
    named.config,
    named.path,
    sources.map(({ files }) => files),
  );
  const parts = withRemedy(dir, () => sources.map(({ node, time, files }) => readPart(node, time, files)));
  const newest = newestPart(parts) ?? parts[0];
  if (newest === undefined) return { members: [], differences: [] };

  const members = restoredMembers(parts);
  const { cluster, file } = (chosen.find(({ node }) => node === newest.node) as BackupOfNode).backup;
  const others = [
    ...changed("the name of the cluster", cluster, config.cluster),
    ...nodeDifferences(members, newest.layout, config),
    ...(file === undefined ? [] : bucketDifferences(file, config)),
  ];
  const mismatches = withRemedy(dir, () =>
    sources.map(({ files }) => withBackup(files, (storage) => storeMismatches(storage, config))),
  );
  const obstacles = [...absentMembers(members, config), ...new Set(mismatches.flat())];
  if (obstacles.length === 0) {
    if (others.length > 0) say(`the cluster file differs from that time:${indented(others)}`);
    return { members, differences: others };
  }

  const { node, time } = sources[mismatches.findIndex((each) => each.length > 0)] ?? newest;
  const lines = [
    `nothing was restored, because the backup ${time} of ${node} does not fit the cluster file:${indented(obstacles)}`,
    ...(others.length > 0 ? [`the file also differs from that time in this:${indented(others)}`] : []),
    "give the file the ids and settings of that time; the nodes may have other hosts and ports",
  ];
  throw new CommandFailure(EXIT.failure, lines.join("\n"), { ok: false, differences: [...obstacles, ...others] });
}

/** Nodes would look for members that the file lacks at their former addresses, where another cluster may run. */
function absentMembers(members: readonly string[], { nodes }: ClusterConfig): string[] {
  const absent = members.filter((id) => !nodes.some((node) => node.id === id));
  if (absent.length === 0) return [];
  return [`its members were ${members.join(", ")}; give ${absent.join(", ")} a line in the file too`];
}

function nodeDifferences(members: readonly string[], layout: Layout | undefined, { nodes }: ClusterConfig): string[] {
  return nodes.flatMap(({ id, datacenter, rack }) => {
    if (members.length > 0 && !members.includes(id)) return `${id} was no member`;
    const then = layout?.members.find((member) => member.id === id);
    if (then === undefined) return [];
    return [
      ...changed(`the datacenter of ${id}`, then.datacenter, datacenter),
      ...changed(`the rack of ${id}`, then.rack, rack),
    ];
  });
}

function bucketDifferences(then: BackedUpFile, now: ClusterConfig): string[] {
  const declared = then.buckets.flatMap(({ name, settings }) => {
    const present = now.buckets.get(name);
    if (present !== undefined) return settingDifferences(`bucket ${name}`, settings, present);
    const defaults = fieldsOf(then.defaults);
    const own = [...fieldsOf(settings)].filter(([key, value]) => key === "type" || value !== defaults.get(key));
    return `the file lacks bucket ${name}, which had ${own.map(([key, value]) => `${key}: ${value}`).join(", ")}`;
  });
  const added = [...now.buckets.keys()].filter((name) => !then.buckets.some((bucket) => bucket.name === name));
  return [
    ...settingDifferences("the defaults", then.defaults, now.defaults),
    ...declared,
    ...added.map((name) => `bucket ${name} had no line in the file`),
  ];
}

function settingDifferences(subject: string, then: BucketConfig, now: BucketConfig): string[] {
  const [before, after] = [fieldsOf(then), fieldsOf(now)];
  const keys = [...new Set([...before.keys(), ...after.keys()])];
  return keys.flatMap((key) => changed(`${key} of ${subject}`, before.get(key), after.get(key)));
}

function changed(subject: string, then: string | undefined, now: string | undefined): string[] {
  return then === now ? [] : [`${subject} was ${then || "not set"}, and is ${now || "not set"}`];
}

function indented(lines: readonly string[]): string {
  return lines.map((line) => `\n  ${line}`).join("");
}
