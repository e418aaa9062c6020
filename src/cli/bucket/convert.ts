/**
 * `murmur bucket set NAME --writes agreed`: says what the conversion ends, asks, and shows its progress.
 */
import type { BucketConversion, ChangedBucket } from "../../api/reports/bucket-reports.js";
import { type AskClusterLog, openClusterLog } from "../cluster-log/requests.js";
import { confirm } from "../confirm.js";
import type { ClusterOptions } from "../connection/cluster.js";
import { CommandFailure, EXIT, type ExitCode } from "../exit.js";
import { ProgressLine, printJson, say } from "../output/terminal.js";

/** A node responds sooner, even if the conversion has not ended. */
const TIMEOUT_MS = 180_000;
const LOOK_MS = 200;

const PHASE_TEXTS: Partial<Record<BucketConversion["phase"], string>> = {
  prepare: "preparing, while writes go on",
  drain: "writes are paused: finishing the running ones, and delivering hints",
  settle: "writes are paused: making the replicas equal",
};

export async function convertBucket(
  name: string,
  options: ClusterOptions & { readonly yes?: boolean },
): Promise<ExitCode> {
  const ask = await openClusterLog(options, TIMEOUT_MS);
  const look = await openClusterLog(options);
  const before = await look<BucketConversion>("GET", `/v1/conversions/${name}`);
  if (before.refusal !== undefined) throw new CommandFailure(EXIT.failure, before.refusal);
  if (before.phase === "plain") {
    say(consequencesFor(name));
    if (before.absent !== undefined) {
      const absent = before.absent.join(", ");
      say(`It goes on without ${absent}. A write that no other node has goes to the shelf there, and does not count.`);
    }
    if (!options.yes) await confirm(`Make the writes of ${name} agreed, for good?`, "changed");
  }

  const stopProgress = showProgress(look, name);
  const path = `/v1/settings/${name}`;
  const report = await ask<ChangedBucket>("PUT", path, { writes: "agreed" }).finally(stopProgress);
  if (options.json) printJson(report);
  else say(`${name} has agreed writes ${report.changed ? "now" : "already"}`);
  if (report.changed && report.origin === "file")
    say(
      `its line in cluster.yaml keeps working; add \`writes: agreed\` there, or a drop would make ${name} plain again`,
    );
  return EXIT.ok;
}

function consequencesFor(name: string): string {
  return [
    `Once the writes of ${name} are agreed:`,
    "  - sessions are rejected, and so are writes at ALL, at ANY, and at local levels across datacenters",
    "  - each write needs a majority of its replicas, even at ONE, and the bucket's levels become QUORUM",
    "  - a write with `version: undefined` means that the key must have no value",
    "  - an idempotency key protects a retry for 30 seconds by default, not for a day",
    "Writes pause for some seconds, and can fail meanwhile. Reads go on. There is no way back.",
  ].join("\n");
}

/** Says each phase once, and keeps a line with the nodes that it waits for. Returns the function that ends this. */
function showProgress(look: AskClusterLog, name: string): () => void {
  let last: BucketConversion | undefined;
  let isLooking = false;
  let isOver = false;
  const line = new ProgressLine(() => ({
    share: undefined,
    text: last?.waiting.join("; ") || "waiting for the cluster log",
  }));
  const onReport = (report: BucketConversion) => {
    const text = PHASE_TEXTS[report.phase];
    if (!isOver && text !== undefined && report.phase !== last?.phase) line.interject(text);
    last = report;
  };

  const timer = setInterval(async () => {
    if (isLooking) return;
    isLooking = true;
    // The request that converts reports each failure that matters.
    await look<BucketConversion>("GET", `/v1/conversions/${name}`).then(onReport, () => {});
    isLooking = false;
  }, LOOK_MS);
  return () => {
    isOver = true;
    clearInterval(timer);
    line.end();
  };
}
