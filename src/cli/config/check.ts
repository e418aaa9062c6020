/**
 * `murmur config check`: reads the cluster file and loads its merge functions, without a running cluster.
 */
import type { ClusterConfig } from "../../core/config/cluster.js";
import {
  type ConfigMistake,
  loadClusterFile,
  mergeMistakes,
  mistakeLine,
} from "../../server/cluster-file/cluster-file.js";
import { type MergeRefusal, Mergers } from "../../server/merge-function/runner.js";
import { configPath, loadConfig, sourceOf } from "../connection/cluster.js";
import { EXIT, type ExitCode, usage } from "../exit.js";
import { grouped, print, printJson, say } from "../output/terminal.js";
import { fileMistakes, fileWarnings } from "../setup/check-security-files.js";
import { storedLayoutWarnings } from "./stored-layout.js";
import { warningsOf } from "./warnings.js";

/** Mistakes are the result of this command, so they go to stdout. Warnings go to stderr, and leave the exit code 0. */
export async function configCheck(
  file: string | undefined,
  options: { config?: string; json?: boolean },
): Promise<ExitCode> {
  if (file !== undefined && options.config !== undefined) throw usage("give FILE or --config, not both");
  const path = configPath(file ?? options.config);
  const result = await checked(path);
  if (Array.isArray(result)) {
    if (options.json) printJson({ ok: false, mistakes: result });
    else print(result.map(mistakeLine).join("\n"));
    return EXIT.usage;
  }
  const { cluster, nodes, partitions, durability, buckets, data } = result;
  const warnings = [
    ...warningsOf(result),
    ...(path === undefined ? [] : fileWarnings(result, path)),
    ...storedLayoutWarnings(result),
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
    for (const { keys, sentence } of warnings) say(`warning: ${keys.join(", ")}: ${sentence}`);
  }
  return EXIT.ok;
}

async function checked(path: string | undefined): Promise<ClusterConfig | ConfigMistake[]> {
  if (path === undefined) return loadConfig(path);
  const config = loadClusterFile(path);
  if (Array.isArray(config)) return config;
  const refusals = await mergeRefusals(config);
  const mistakes = [...mergeMistakes(path, refusals), ...fileMistakes(config, path)];
  return mistakes.length === 0 ? config : mistakes;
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
