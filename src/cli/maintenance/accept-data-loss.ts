/**
 * `murmur accept-data-loss`: accepts that data are lost with replaced disks. Until then a
 * read of a key that no replica has may fail, because the key may have existed.
 */
import type { LossSummary } from "../../core/replica/lost-data.js";
import { askJson, type ClusterOptions } from "../connection/cluster.js";
import { eachNode, reportOf, sayFailures } from "../connection/each-node.js";
import { EXIT, type ExitCode } from "../exit.js";
import { counted, print, printJson } from "../output/terminal.js";

interface Accepted {
  readonly node: string;
  readonly accepted: LossSummary;
}

/** A node that does not respond now gets the decision from the other nodes later. */
export async function acceptDataLoss(options: ClusterOptions): Promise<ExitCode> {
  const request = { method: "POST", path: "/v1/data-loss/accept", isRepeatable: true } as const;
  const responses = await eachNode(options, 0, (node) => askJson<Accepted>(node, request));
  if (options.json) {
    printJson(responses.map(reportOf));
    return EXIT.ok;
  }
  const partitions = Math.max(...responses.map(({ status }) => status?.accepted.partitions ?? 0));
  print(
    partitions === 0
      ? "no data loss is known, there is nothing to accept"
      : `accepted the data loss in ${counted(partitions, "partition")}`,
  );
  sayFailures(responses);
  return EXIT.ok;
}
