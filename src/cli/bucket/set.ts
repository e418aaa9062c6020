/**
 * `murmur bucket set`: switches the feed of a bucket on or off, while the cluster runs.
 */
import type { SwitchedFeed } from "../../server/http/reports/layout-reports.js";
import { openClusterLog } from "../cluster-log/requests.js";
import { bucketNamed } from "../connection/bucket-names.js";
import type { ClusterOptions } from "../connection/cluster.js";
import { CommandFailure, EXIT, type ExitCode } from "../exit.js";
import { printJson, say } from "../output/terminal.js";

interface SetOptions extends ClusterOptions {
  /** The word after `--feed`; true if there is none, and false for `--no-feed`. */
  readonly feed?: string | boolean;
}

const IS_ON = new Map([
  ["on", true],
  ["true", true],
  ["off", false],
  ["false", false],
]);

export async function setBucket(given: string, options: SetOptions): Promise<ExitCode> {
  const isOn = IS_ON.get(String(options.feed));
  if (isOn === undefined) {
    const others =
      "other settings of a bucket are changed in cluster.yaml, where it must keep its type and its kind of writes";
    const mistake =
      options.feed === undefined
        ? `give --feed on or --feed off; ${others}`
        : `--feed takes on or off, not ${JSON.stringify(options.feed)}`;
    throw new CommandFailure(EXIT.usage, mistake);
  }
  const name = await bucketNamed(given, options);
  const ask = await openClusterLog(options);
  const report = await ask<SwitchedFeed>(isOn ? "PUT" : "DELETE", `/v1/feeds/${name}`);
  if (options.json) printJson(report);
  else say(`the feed of ${name} is ${isOn ? "on" : "off"} ${report.changed ? "now" : "already"}`);
  return EXIT.ok;
}
