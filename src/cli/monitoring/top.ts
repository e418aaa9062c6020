/**
 * `murmur top`: shows the hottest keys of the cluster, live.
 *
 * Each node counts the requests that it coordinates, in a sketch of bounded size. This
 * command adds up the rates of all nodes. A rate may be wrong by the error beside it. A key
 * that is in no node's list of hottest keys is not shown, even if its sum would be high.
 */
import type { TopReport } from "../../api/reports/reports.js";
import { sumHotKeys } from "../../server/survey/hot-keys.js";
import { countOf } from "../arguments.js";
import type { ClusterOptions } from "../connection/cluster.js";
import { askEach, exitCodeOfAll, type ResponseOfNode, sayFailures, silentOf } from "../connection/each-node.js";
import { EXIT, type ExitCode, Waits } from "../exit.js";
import { invocation } from "../invocation.js";
import { figure, paint, print, printJson, say, shown, table } from "../output/terminal.js";
import { withLastCut } from "../output/width.js";

export interface TopOptions extends ClusterOptions {
  readonly once?: boolean;
  readonly limit?: string;
}

const EVERY_MS = 2000;
const KEYS_SHOWN = 20;
const KEYS_SHOWN_MAX = 9999;
const CLEAR = "\u001b[H\u001b[2J";

/** Prints tables until Ctrl-C, or one table with `--once`. */
export async function top(options: TopOptions): Promise<ExitCode> {
  const keysMax = options.limit === undefined ? KEYS_SHOWN : countOf("--limit", options.limit, KEYS_SHOWN_MAX);
  using waits = new Waits(() => process.exit(EXIT.ok));
  for (;;) {
    const responses = await askEach<TopReport>(options, "/v1/top");
    show(responses, keysMax, options);
    if (options.once) return exitCodeOfAll(responses);
    if (!(await waits.wait(EVERY_MS))) return EXIT.ok;
  }
}

function show(responses: readonly ResponseOfNode<TopReport>[], keysMax: number, { json, once }: TopOptions): void {
  const keys = sumHotKeys(responses.flatMap(({ status }) => status ?? [])).slice(0, keysMax);
  if (json) return printJson({ at: Date.now(), silent: silentOf(responses), keys });
  const { stdout } = invocation();
  if (stdout.isTTY && !once) stdout.write(CLEAR);
  const rows = keys.map(({ bucket, key, readsPerSecond, writesPerSecond, errorPerSecond }) => [
    ...[readsPerSecond, writesPerSecond].map(figure),
    errorPerSecond === 0 ? "" : `± ${figure(errorPerSecond)}`,
    ...[bucket, key].map(shown),
  ]);
  const [heads = [], ...cutRows] = withLastCut([["reads/s", "writes/s", "", "bucket", "key"], ...rows]);
  print(table([heads.map((head) => paint("bold", head)), ...cutRows], [0, 1, 2]));
  if (keys.length === 0) say("no requests for any key at present");
  sayFailures(responses);
}
