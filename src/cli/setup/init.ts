/**
 * `murmur init`: writes the project's default cluster to a cluster file. The cluster's data stay where they are.
 */
import { writeFileSync } from "node:fs";
import { configPath, loadConfig } from "../connection/cluster.js";
import { expectNoDataInPackage } from "../connection/project.js";
import { EXIT, type ExitCode, failure, usage } from "../exit.js";
import { print, printJson, say, shown } from "../output/terminal.js";
import { defaultFileForData } from "../run/default-cluster.js";
import { hasMergedKeys, STAYS_MERGED, withoutExactLine } from "../run/merged-keys.js";

export async function init(options: { readonly redis?: "exact"; readonly json?: boolean }): Promise<ExitCode> {
  const existing = configPath(undefined);
  if (existing !== undefined) throw usage(`there is a cluster file already: ${existing}; murmur config check reads it`);
  const config = loadConfig(undefined);
  expectNoDataInPackage(undefined, config.data);
  const { path, text } = defaultFileForData();
  const staysMerged = options.redis === undefined && hasMergedKeys(config, config.data);
  try {
    writeFileSync(path, staysMerged ? withoutExactLine(text) : text, { flag: "wx" });
  } catch (error) {
    throw failure(`cannot write the cluster file: ${(error as Error).message}`);
  }
  if (staysMerged) say(STAYS_MERGED);
  const { cluster, data } = loadConfig(path);
  if (options.json) printJson({ file: path, cluster, data });
  else print(`${shown(path)}: written; the data of the cluster ${cluster} are in ${shown(data)}`);
  return EXIT.ok;
}
