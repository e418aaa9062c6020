/**
 * `murmur log`, `murmur log recover` and `murmur bucket create`.
 */
import type { CreatedBucket, LogReport } from "../../server/http/reports/layout-reports.js";
import { checkBucket } from "../shared/arguments.js";
import { openLog } from "../shared/changes.js";
import type { ClusterOptions } from "../shared/cluster.js";
import { EXIT, type ExitCode } from "../shared/exit.js";
import { visible } from "../shared/one-line.js";
import { print, printJson, say, table } from "../shared/terminal.js";

export async function showLog(options: ClusterOptions & { readonly limit?: string }): Promise<ExitCode> {
  const ask = await openLog(options);
  const report = await ask<LogReport>("GET", "/v1/log", { limit: options.limit ?? "50" });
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
  const ask = await openLog(options);
  const report = await ask<LogReport>("POST", "/v1/log/recover");
  if (options.json) printJson(report);
  else
    say(
      `the cluster has a new log; ${votersText(report)}\nreplace the lost nodes with murmur layout, or start them with empty folders`,
    );
  return EXIT.ok;
}

function votersText({ node, voters, leader }: LogReport): string {
  return `voters: ${voters.join(", ")}; ${leader === undefined ? `${node} knows no leader` : `leader: ${leader}`}`;
}

const SETTINGS = ["type", "cells", "writes", "replication", "read", "write", "ttl", "coalesce"] as const;

type BucketOptions = ClusterOptions &
  Partial<Record<(typeof SETTINGS)[number], string>> & { readonly clientStamps?: boolean };

export async function createBucket(name: string, options: BucketOptions): Promise<ExitCode> {
  checkBucket(name);
  const ask = await openLog(options);
  const settings = Object.fromEntries(SETTINGS.map((setting) => [setting, options[setting]]));
  const clientStamps = options.clientStamps ? "true" : undefined;
  const report = await ask<CreatedBucket>("POST", "/v1/buckets", { name, ...settings, clientStamps });
  if (options.json) printJson(report);
  else
    say(`bucket ${name} (${report.type}) ${report.created ? "is created" : "is there already, with these settings"}`);
  return EXIT.ok;
}
