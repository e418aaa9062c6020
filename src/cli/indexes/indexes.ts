/**
 * `murmur index create`, `list` and `drop`.
 */

import { setTimeout as sleep } from "node:timers/promises";
import type { ChangedIndex, IndexesReport, IndexReport } from "../../api/reports/index-reports.js";
import { indexFault, indexNameFault, isOnArray } from "../../core/config/index-definition.js";
import { list } from "../../util/words.js";
import { checkBucket } from "../arguments.js";
import { type AskClusterLog, dropQueryFor, openClusterLog, QUEUED_TIMEOUT_MS } from "../cluster-log/requests.js";
import { bucketNamed } from "../connection/bucket-names.js";
import type { ClusterOptions } from "../connection/cluster.js";
import { EXIT, type ExitCode, failure, usage } from "../exit.js";
import { commandLine, grouped, ProgressLine, print, printJson, say, shown, span, table } from "../output/terminal.js";

const POLL_MS = 250;
/** The time in which every node learns of a new index. */
const UNKNOWN_MS_MAX = 10_000;

export function checkIndexName(name: string): void {
  const fault = indexNameFault(name);
  if (fault !== undefined) throw usage(fault);
}

export async function createIndex(
  bucket: string,
  name: string,
  words: readonly string[],
  options: ClusterOptions & { readonly wait?: boolean },
): Promise<ExitCode> {
  checkBucket(bucket);
  const option = [name, ...words].find((word) => word.startsWith("--"));
  if (option !== undefined) throw usage(`unknown option ${shown(option)}`);
  const fields = words.flatMap((word) => word.replace(/,$/, "").split(",")).map((field) => field.trim());
  const fault = indexFault(name, fields);
  if (fault !== undefined) throw usage(fault);
  const ask = await openClusterLog(options, QUEUED_TIMEOUT_MS);
  const created = await ask<ChangedIndex>("PUT", `/v1/indexes/${bucket}/${name}`, { fields: fields.join(",") });
  const subject = `the index ${name} of ${bucket}`;
  say(`${subject} ${created.changed ? "is created" : "exists already, with these fields"}`);
  if (options.wait === false) {
    const { config, node } = options;
    say(`the nodes build it in the background: ${commandLine("index list", [bucket], { config, node })} shows how far`);
    if (options.json) printJson(created);
    return EXIT.ok;
  }
  const startedMs = performance.now();
  const { index, missing } = await untilBuilt(ask, bucket, name);
  say(`${subject} is built, after ${span(performance.now() - startedMs)}`);
  sayUnindexed(index);
  sayMissing(missing);
  if (options.json) printJson({ ...created, ...index, missing });
  return EXIT.ok;
}

/** Waits until all nodes that are up have built the index. The building goes on if the command is interrupted. */
export async function untilBuilt(ask: AskClusterLog, bucket: string, name: string) {
  let index: IndexReport | undefined;
  let lastSeenMs = 0;
  let silent: readonly string[] = [];
  using line = new ProgressLine(() => {
    const building = [...(index?.nodes ?? []).flatMap(({ node, built }) => (built ? [] : node)), ...silent];
    return { share: index?.progress ?? 0, text: `waiting for ${list(building, 5) || "the nodes"} to build the index` };
  });
  for (;;) {
    const { indexes, missing } = await ask<IndexesReport>("GET", "/v1/indexes", { bucket });
    // The node that responds may be another one than before, which has not learned of the index yet.
    index = indexes.find((each) => each.name === name && each.state !== "waiting");
    if (index !== undefined) lastSeenMs = line.elapsedMs;
    else if (line.elapsedMs - lastSeenMs > UNKNOWN_MS_MAX) {
      throw failure(`the index ${name} of ${bucket} was dropped meanwhile`);
    }
    silent = missing.flatMap(({ node, why }) => (why === "silent" ? node : []));
    if (index?.state === "built" && silent.length === 0) return { index, missing };
    await sleep(POLL_MS);
  }
}

export async function listIndexes(name: string | undefined, options: ClusterOptions): Promise<ExitCode> {
  const bucket = name === undefined ? undefined : await bucketNamed(name, options);
  const ask = await openClusterLog(options);
  const report = await ask<IndexesReport>("GET", "/v1/indexes", { bucket });
  const { indexes, missing } = report;
  if (options.json) printJson(report);
  else if (indexes.length === 0) say("there is no index; `murmur index create BUCKET NAME FIELDS` makes one");
  else {
    const head = ["bucket", "index", "fields", "state", "entries", "without entry"];
    print(table([head, ...indexes.map(rowOf)], [4, 5], 1));
    say("each replica of a value counts");
    for (const index of indexes) {
      if (index.waitsFor !== undefined) say(`${index.bucket} ${index.name} is not in effect yet: ${index.waitsFor}`);
      sayUnindexed(index);
    }
    sayMissing(missing);
  }
  return EXIT.ok;
}

function rowOf({ bucket, name, fields, state, progress, nodes }: IndexReport): string[] {
  const sumOf = (figure: "entries" | "unindexed") => grouped(nodes.reduce((sum, node) => sum + node[figure], 0));
  const stateText = state === "building" ? `building, ${Math.floor(100 * progress)} %` : state;
  return [bucket, name, fields.map(shown).join(","), stateText, sumOf("entries"), sumOf("unindexed")];
}

function sayUnindexed({ bucket, name, fields, nodes }: IndexReport): void {
  const example = nodes.find((node) => node.unindexed > 0 && node.unindexedExample)?.unindexedExample;
  if (example === undefined) return;
  const key = `the key ${shown(example.key ?? `base64url:${example.key64}`)}`;
  const place = example.sort === undefined ? key : `the cell ${shown(example.sort)} of ${key}`;
  say(`${bucket} ${name} does not find values that are not application/json or lack a field, such as ${place}`);
  if (isOnArray({ fields })) say("nor those whose array is empty");
  else say("if a field is an array, index its elements, as in 'tags[]'");
}

function sayMissing(missing: IndexesReport["missing"]): void {
  if (missing.length === 0) return;
  say(
    `no answer from ${list(missing.map(({ node }) => node))}; a node that was away builds the indexes when it is back`,
  );
}

export async function dropIndex(bucket: string, name: string, options: ClusterOptions): Promise<ExitCode> {
  checkBucket(bucket);
  checkIndexName(name);
  const ask = await openClusterLog(options);
  const dropQuery = await dropQueryFor(ask, bucket, { index: name });
  const dropped = await ask<ChangedIndex>("DELETE", `/v1/indexes/${bucket}/${name}`, dropQuery());
  if (options.json) printJson(dropped);
  else say(`the index ${name} of ${bucket} is dropped; the nodes delete its entries in the background`);
  return EXIT.ok;
}
