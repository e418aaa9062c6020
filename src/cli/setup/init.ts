/**
 * `murmur init`: writes the project's default cluster to a cluster file. The cluster's data stay where they are.
 */
import { writeFileSync } from "node:fs";
import { EXACT_LINE } from "../../core/config/cluster.js";
import { configPath, loadConfig } from "../connection/cluster.js";
import { expectNoDataInPackage } from "../connection/project.js";
import { EXIT, type ExitCode, failure, usage } from "../exit.js";
import { print, printJson, shown } from "../output/terminal.js";
import { defaultFileForData } from "../run/default-cluster.js";

/** Applies `--redis` to the text of a new cluster file, which has the line for exact keys as a comment. */
export function withRedisKeys(text: string, keys: "exact" | undefined): string {
  return keys === undefined ? text : text.replace(`# ${EXACT_LINE}`, EXACT_LINE);
}

export async function init(options: { readonly redis?: "exact"; readonly json?: boolean }): Promise<ExitCode> {
  const existing = configPath(undefined);
  if (existing !== undefined) throw usage(`there is a cluster file already: ${existing}; murmur config check reads it`);
  expectNoDataInPackage(undefined, loadConfig(undefined).data);
  const { path, text } = defaultFileForData();
  try {
    writeFileSync(path, withRedisKeys(text, options.redis), { flag: "wx" });
  } catch (error) {
    throw failure(`cannot write the cluster file: ${(error as Error).message}`);
  }
  const { cluster, data } = loadConfig(path);
  if (options.json) printJson({ file: path, cluster, data });
  else print(`${shown(path)}: written; the data of the cluster ${cluster} are in ${shown(data)}`);
  return EXIT.ok;
}
