/**
 * `murmur config check`: reads the cluster file, loads its merge functions, and compares it with the stores on this
 * machine. It needs no running cluster.
 */

import {
  type ConfigMistake,
  loadClusterFile,
  mergeMistakes,
  mistakeLine,
  mistakesAt,
  parseClusterFile,
} from "../../cluster-file/cluster-file.js";
import { type ClusterConfig, isLocal } from "../../core/config/cluster.js";
import type { StartRefusal } from "../../server/data-directory.js";
import { type MergeRefusal, Mergers } from "../../server/merge-function/runner.js";
import { configPath, sourceOf } from "../connection/cluster.js";
import { expectNoDataInPackage } from "../connection/project.js";
import { EXIT, type ExitCode, usage } from "../exit.js";
import { grouped, print, printJson, say } from "../output/terminal.js";
import { defaultFileForData } from "../run/default-cluster.js";
import { forData } from "../run/merged-keys.js";
import { fileMistakes, fileWarnings } from "../setup/check-security-files.js";
import { checkStores } from "./stores.js";
import { warningsOf } from "./warnings.js";

/** Mistakes are the result of this command, so they go to stdout. Warnings go to stderr, and leave the exit code 0. */
export async function configCheck(
  file: string | undefined,
  options: { config?: string; data?: string; json?: boolean },
): Promise<ExitCode> {
  if (file !== undefined && options.config !== undefined) throw usage("give FILE or --config, not both");
  const path = configPath(file ?? options.config);
  const refuse = (mistakes: readonly ConfigMistake[]): ExitCode => {
    if (options.json) printJson({ ok: false, mistakes });
    else print(mistakes.map(mistakeLine).join("\n"));
    return EXIT.usage;
  };
  const loaded = path === undefined ? defaultConfig(options.data) : loadClusterFile(path);
  if (Array.isArray(loaded)) return refuse(loaded);
  const result = forData(loaded, path, options.data);
  const { cluster, nodes, partitions, durability, buckets } = result;
  const data = options.data ?? result.data;
  if (options.data === undefined) expectNoDataInPackage(path, data);
  const stores = checkStores(result, data);
  const mistakes = await mistakesOf(result, path, stores.refusals);
  if (mistakes.length > 0) return refuse(mistakes);
  const warnings = [
    ...warningsOf(result),
    ...(path === undefined ? [] : fileWarnings(result, path)),
    ...stores.warnings,
  ];
  if (options.json)
    printJson({
      ok: true,
      file: path,
      cluster,
      nodes: nodes.length,
      partitions,
      durability,
      data,
      buckets: [...buckets.keys()],
      stores: stores.checked,
      warnings,
    });
  else {
    print(path === undefined ? `no cluster.yaml: ${sourceOf(path)}` : `${path}: OK`);
    print(
      `cluster ${cluster}: ${nodes.length} nodes (${nodes.map(({ id }) => id).join(", ")}), ${grouped(partitions)} partitions`,
    );
    print(
      `durability ${durability}, data below ${data}, buckets: ${[...buckets.keys()].join(", ") || "only the defaults"}`,
    );
    const others = nodes.length > stores.checked.length ? "; check it on the hosts of the other nodes too" : "";
    if (stores.checked.length > 0) print(`it fits the stored data of ${stores.checked.join(", ")}${others}`);
    else if (!isLocal(result))
      print("no store was read here: if the cluster has data, check the file on its hosts too");
    for (const { keys, sentence } of warnings) say(`warning: ${keys.join(", ")}: ${sentence}`);
  }
  return EXIT.ok;
}

/** The default cluster as a start would adapt it to the stored data. */
function defaultConfig(data: string | undefined): ClusterConfig | ConfigMistake[] {
  const { text, path } = defaultFileForData(data);
  return parseClusterFile(text, path);
}

/** The mistakes of a valid file that show only in the files and stores that it names. */
async function mistakesOf(
  config: ClusterConfig,
  path: string | undefined,
  refusals: readonly StartRefusal[],
): Promise<ConfigMistake[]> {
  if (path === undefined) {
    return refusals.map(({ at, sentence }) => ({
      file: sourceOf(path),
      line: 1,
      column: 1,
      key: at.join("."),
      sentence,
    }));
  }
  const ofMerges = mergeMistakes(path, await mergeRefusals(config));
  return [...ofMerges, ...(await fileMistakes(config, path)), ...mistakesAt(path, () => refusals)];
}

/** The merge functions with which a node would not start, and why. */
function mergeRefusals(config: ClusterConfig): Promise<readonly MergeRefusal[]> {
  const noMeter = { count: () => {}, gauge: () => {}, time: () => {} };
  const mergers = new Mergers(config, {
    limits: config.limits,
    meter: noMeter,
    log: { info: () => {}, warn: () => {} },
  });
  return new Promise((resolve) => {
    mergers.open((refusals) => {
      mergers.close();
      resolve(refusals);
    });
  });
}
