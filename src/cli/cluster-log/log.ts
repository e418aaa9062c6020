/**
 * `murmur log` shows the entries of the cluster log, and `murmur log recover` begins a new log.
 */
import type { ClusterLogReport } from "../../api/reports/layout-reports.js";
import type { ClusterOptions } from "../connection/cluster.js";
import { EXIT, type ExitCode } from "../exit.js";
import { visible } from "../output/one-line.js";
import { print, printJson, say, table } from "../output/terminal.js";
import { openClusterLog } from "./requests.js";

export async function showClusterLog(options: ClusterOptions & { readonly limit?: string }): Promise<ExitCode> {
  const ask = await openClusterLog(options);
  const report = await ask<ClusterLogReport>("GET", "/v1/log", { limit: options.limit ?? "50" });
  if (options.json) printJson(report);
  else {
    const rows = report.entries.map(({ index, at, by = "", text }) => {
      return [String(index), at === undefined ? "" : `${at.slice(0, 19)}Z`, visible(by), visible(text)];
    });
    print(table([["entry", "when", "by", "what"], ...rows], [0]));
    say(votersText(report));
  }
  return EXIT.ok;
}

export async function recover(options: ClusterOptions): Promise<ExitCode> {
  const ask = await openClusterLog(options);
  const report = await ask<ClusterLogReport>("POST", "/v1/log/recover");
  if (options.json) printJson(report);
  else
    say(
      `a new cluster log has begun; ${votersText(report)}\nreplace the lost nodes with murmur layout, or move their data directories aside and start them`,
    );
  return EXIT.ok;
}

function votersText({ node, voters, leader }: ClusterLogReport): string {
  return `voters: ${voters.join(", ")}; ${leader === undefined ? `${node} knows no leader` : `leader: ${leader}`}`;
}
