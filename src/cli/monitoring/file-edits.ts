/**
 * The edits of the cluster file that are not in effect, for `murmur status`.
 */

import type { ClusterStatus } from "../../api/reports/reports.js";
import type { FileSettings, SettingsReport } from "../../api/reports/settings-reports.js";
import { fileSettingsOf, INHERITED, placeText } from "../../cluster-file/file-settings.js";
import type { ClusterConfig, Replication } from "../../core/config/cluster.js";
import { hasFewerCopies } from "../../core/ring/missing-copies.js";
import { replicationText } from "../../core/ring/ring.js";
import { type Finding, finding, named } from "../../server/survey/verdict.js";

type Fields = FileSettings["general"];

interface Difference {
  /** The path in cluster.yaml. */
  readonly field: string;
  readonly inFile: string;
  readonly inEffect: string;
}

export interface Edit extends Difference {
  /** The nodes that have started with another value than the file has now. For the layout they are all or none. */
  readonly nodes: readonly string[];
  readonly needs: keyof typeof REMEDIES;
}

const UNSET = "not set";
const IF_ACCEPTED = "if `murmur config check` accepts the file on their hosts";
const REMEDIES = {
  undo: "set it back, since the partitions of a cluster never change, and run `murmur config check`",
  stop: `nodes with different types refuse each other, so stop all nodes and then start them, ${IF_ACCEPTED}`,
  restart: `restart these nodes one after the other, ${IF_ACCEPTED}`,
  layout:
    "a restart does not change the layout, so once all nodes of the file run, stage it with `murmur layout plan --from-file`",
} as const;

/** Compares the file at `path` with the settings with which the nodes have started, and with the layout. */
export function editsOf(
  file: ClusterConfig,
  path: string,
  cluster: ClusterStatus,
  started: readonly SettingsReport[],
): Edit[] {
  const edits = new Map<string, Edit>();
  for (const { node, file: before } of started) {
    for (const difference of differencesOf(fileSettingsOf(file, node, path), before, node)) {
      const key = JSON.stringify(difference);
      edits.set(key, { ...difference, nodes: [...(edits.get(key)?.nodes ?? []), node] });
    }
  }
  // A running change may be about to make the layout that the file describes.
  return [...edits.values(), ...(cluster.phase === undefined ? layoutEdits(file, cluster, started) : [])];
}

function differencesOf(now: FileSettings, before: FileSettings, node: string): Omit<Edit, "nodes">[] {
  const isListed = Object.hasOwn(now.members, node);
  const general = changed(now.general, before.general).filter(({ field }) => isListed || !field.startsWith("nodes."));
  // The copies of a file on other hosts lie in other folders, so their paths cannot be compared.
  const paths = changed(now.paths, now.paths.file === before.paths.file ? before.paths : now.paths)
    .filter(({ inFile, inEffect }) => inFile !== UNSET && inEffect !== UNSET)
    .map(({ field }) => ({ field, inFile: "a new path", inEffect: "the former one" }));
  const others = [...general, ...paths].map(
    (each) => ({ ...each, needs: each.field === "partitions" ? "undo" : "restart" }) as const,
  );
  const buckets = Object.keys({ ...now.buckets, ...before.buckets }).flatMap((name): Omit<Edit, "nodes">[] => {
    const [inFile, inEffect] = [now, before].map(({ buckets }) => own(buckets, name));
    const field = `buckets.${name}`;
    if (inFile === undefined || inEffect === undefined) {
      return [
        { field, inFile: inFile ? "declared" : UNSET, inEffect: inEffect ? "declared" : UNSET, needs: "restart" },
      ];
    }
    // A changed default is told once, and not for each bucket that inherits it.
    const inherited = INHERITED.filter(
      (key) => inFile[key] === now.defaults[key] && inEffect[key] === before.defaults[key],
    );
    return bucketDifferences(field, inFile, inEffect, inherited);
  });
  return [...others, ...bucketDifferences("defaults", now.defaults, before.defaults, []), ...buckets];
}

function bucketDifferences(
  path: string,
  now: Fields,
  before: Fields,
  ignored: readonly string[],
): Omit<Edit, "nodes">[] {
  return changed(now, before)
    .filter(({ field }) => field !== "replication" && !ignored.includes(field))
    .map(({ field, ...values }) => ({
      field: `${path}.${field}`,
      ...values,
      needs: field === "type" || field === "cells" ? "stop" : "restart",
    }));
}

/** Where the file describes another layout. Nodes that wait and missing copies are left out, since they are told elsewhere. */
function layoutEdits(file: ClusterConfig, cluster: ClusterStatus, started: readonly SettingsReport[]): Edit[] {
  const edit = (difference: Difference, valueIn: (before: FileSettings) => string | undefined): Edit => {
    const isEdited = started.every((each) => (valueIn(each.file) ?? UNSET) !== difference.inFile);
    return { ...difference, nodes: isEdited ? started.map(({ node }) => node) : [], needs: "layout" };
  };
  const listed = Object.fromEntries(file.nodes.map((node) => [node.id, placeText(node)]));
  const placed = Object.fromEntries(cluster.nodes.map((node) => [node.node, placeText(node)]));
  const members = changed(listed, placed)
    .filter(({ field: id }) => !cluster.waiting?.includes(id))
    .map((each) => edit({ ...each, field: `nodes.${each.field}` }, (before) => own(before.members, each.field)));
  const told = new Set<string>();
  const replications = [["", file.defaults] as const, ...file.buckets].flatMap(([name, { replication }]) => {
    const served = name === "" ? cluster.defaults : cluster.buckets.find(({ bucket }) => bucket === name);
    const present = served?.replication as Replication | undefined;
    if (present === undefined || hasFewerCopies(present, replication)) return [];
    const values = { inFile: replicationText(replication), inEffect: replicationText(present) };
    // Buckets that share their replication change it together, so one of them is enough.
    const change = `${served?.placement} ${values.inFile}`;
    if (values.inFile === values.inEffect || told.has(change)) return [];
    told.add(change);
    const field = name === "" ? "replication" : `buckets.${name}.replication`;
    return edit({ field, ...values }, (before) => (own(before.buckets, name) ?? before.defaults).replication);
  });
  return [...members, ...replications];
}

function changed(now: Fields, before: Fields): Difference[] {
  return Object.keys({ ...now, ...before })
    .map((field) => ({ field, inFile: own(now, field) ?? UNSET, inEffect: own(before, field) ?? UNSET }))
    .filter(({ inFile, inEffect }) => inFile !== inEffect);
}

/** Users choose the names, and may call a bucket `constructor`. */
function own<Value>(values: Readonly<Record<string, Value>>, name: string): Value | undefined {
  return Object.hasOwn(values, name) ? values[name] : undefined;
}

/**
 * One finding for each remedy. A layout that differs from an unedited file is none: `murmur layout` has changed it, and
 * does not ask for an edit of the file.
 */
export function editFindings(edits: readonly Edit[]): Finding[] {
  return Object.entries(REMEDIES).flatMap(([needs, remedy]) => {
    const some = edits.filter((edit) => edit.needs === needs && edit.nodes.length > 0);
    if (some.length === 0) return [];
    const nodes = [...new Set(some.flatMap((edit) => edit.nodes))];
    const fields = named([...new Set(some.map(({ field }) => field))]);
    const where = needs === "layout" ? "" : ` at ${named(nodes)}`;
    return finding(
      "warning",
      "edits",
      nodes,
      `The cluster file has edits that are not in effect${where} (${fields}): ${remedy}`,
    );
  });
}

export function editText({ field, inFile, inEffect, nodes, needs }: Edit): string {
  const where = needs === "layout" ? "in the layout, which only murmur layout changes" : `at ${named(nodes)}`;
  return `not in effect: ${field} is ${inFile} in the cluster file, and ${inEffect} ${where}`;
}
