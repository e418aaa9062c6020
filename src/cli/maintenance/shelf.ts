/**
 * `murmur shelf list` and `murmur shelf discard`. Each node has its own shelf (core/repair/buckets/shelf.ts), so all
 * are asked.
 */
import type { DiscardedRecords, ShelfReport } from "../../api/reports/shelf-reports.js";
import { checkBucket } from "../arguments.js";
import { confirm } from "../confirm.js";
import { askJson, type ClusterOptions } from "../connection/cluster.js";
import { askEach, eachNode, exitCodeOfAll, reportOf, sayFailures } from "../connection/each-node.js";
import { EXIT, type ExitCode } from "../exit.js";
import { counted, grouped, print, printJson, say, shown, table } from "../output/terminal.js";

export async function listShelves(options: ClusterOptions): Promise<ExitCode> {
  const responses = await askEach<ShelfReport>(options, "/v1/shelf");
  const exitCode = exitCodeOfAll(responses);
  if (options.json) {
    printJson(responses.map(reportOf));
    return exitCode;
  }

  const rows = responses.flatMap(
    ({ status }) => status?.buckets.map(({ bucket, records }) => [status.node, bucket, grouped(records)]) ?? [],
  );
  if (rows.length > 0) {
    print(table([["node", "bucket", "records"], ...rows], [2]));
    say("`murmur shelf export BUCKET` writes these records, and `murmur shelf discard BUCKET` deletes them");
  } else say(`no shelved records${exitCode === EXIT.ok ? "" : " at the nodes that answer"}`);
  sayFailures(responses);
  return exitCode;
}

export async function discardShelved(
  bucket: string,
  key: string | undefined,
  options: ClusterOptions & { readonly yes?: boolean },
): Promise<ExitCode> {
  checkBucket(bucket);
  const subject = key === undefined ? `the bucket ${bucket}` : `the key ${shown(key)} in ${bucket}`;
  if (!options.yes) await confirm(`Delete the shelved records of ${subject}, for good?`);

  const responses = await eachNode(options, 0, async (node) => {
    for (let discarded = 0; ;) {
      const report = await askJson<DiscardedRecords>(node, {
        method: "DELETE",
        path: `/v1/shelf/${bucket}`,
        query: { key },
      });
      discarded += report.discarded;
      if (report.complete) return { ...report, discarded };
    }
  });

  if (options.json) printJson(responses.map(reportOf));
  else {
    const total = responses.reduce((sum, { status }) => sum + (status?.discarded ?? 0), 0);
    say(`${counted(total, "shelved record")} of ${subject} discarded`);
    sayFailures(responses);
  }
  return exitCodeOfAll(responses);
}
