/**
 * `murmur conflicts`: the lost updates of all nodes. In a register the last write wins;
 * an update is lost when the writer of the next value had not read it.
 *
 * Each node remembers the latest lost updates among the writes that it coordinated. The
 * values are not shown: a person who may list conflicts may not be allowed to read them.
 */

import type { ConflictsReport, StampReport } from "../../api/reports/reports.js";
import { lastLosses, realLossesFirst } from "../../core/coordinator/diagnostics/lost-updates.js";
import { checkBucket, countOf } from "../arguments.js";
import type { ClusterOptions } from "../connection/cluster.js";
import { askEach, exitCodeOfAll, sayFailures, silentOf } from "../connection/each-node.js";
import { EXIT, type ExitCode } from "../exit.js";
import { invocation } from "../invocation.js";
import { paint, print, printJson, say, shown, table } from "../output/terminal.js";
import { cut, wrapped } from "../output/width.js";

export interface ConflictsOptions extends ClusterOptions {
  readonly bucket?: string;
  readonly limit?: string;
}

type Conflict = ConflictsReport["conflicts"][number] & { readonly through: string };

const SHOWN = 20;
/** The room for a key on a terminal. */
const NAME_COLUMNS = 30;
const SHOWN_MAX = 999_999;
const COLOURS = { stale: "yellow", blind: "dim", beaten: "red", apart: "red" } as const;

export async function conflicts(options: ConflictsOptions): Promise<ExitCode> {
  const limit = options.limit === undefined ? SHOWN : countOf("--limit", options.limit, SHOWN_MAX);
  if (options.bucket !== undefined) checkBucket(options.bucket);
  const query = { bucket: options.bucket, limit: String(limit) };
  const responses = await askEach<ConflictsReport>(options, { method: "GET", path: "/v1/conflicts", query });
  const reported = responses.flatMap(
    ({ status }) => status?.conflicts.map((each): Conflict => ({ ...each, through: status.node })) ?? [],
  );
  const all = lastLosses(reported, limit, ({ at }) => Date.parse(at)).sort(realLossesFirst);
  const exitCode = exitCodeOfAll(responses);
  if (options.json) {
    printJson({ silent: silentOf(responses), conflicts: all });
    return exitCode;
  }
  if (all.length > 0 && all.every(({ kind }) => kind === "blind")) say(wrapped(ONLY_OVERWRITES, invocation().stderr));
  if (all.length > 0) print(table([HEADS.map((head) => paint("bold", head)), ...all.map(rowOf)], [], 1));
  else if (exitCode === EXIT.ok) say("no conflicts: no node remembers a lost update");
  else say("no conflicts at the nodes that answer");
  if (all.length > 0) say(paint("dim", wrapped(LEGEND, invocation().stderr), invocation().stderr));
  sayFailures(responses);
  return exitCode;
}

const HEADS = ["bucket", "key", "kind", "lost", "by", "in favour of", "by", "through"];
const ONLY_OVERWRITES =
  "none of these is known to be a lost update: they were overwritten without a read, as by any plain put";
const LEGEND =
  "stale: the writer had read an older value; blind: the writer sent no context; beaten: a write with a newer timestamp was there; apart: written on both sides of a network partition";

function rowOf({ bucket, key, sort, kind, lost, kept, through }: Conflict): string[] {
  const name = sort === undefined ? shown(key) : `${shown(key)} ${shown(sort)}`;
  const cells = [shown(bucket), invocation().stdout.isTTY ? cut(name, NAME_COLUMNS) : name, paint(COLOURS[kind], kind)];
  return [...cells, lost.time, writerOf(lost), kept.time, writerOf(kept), through];
}

function writerOf({ node, actor }: StampReport): string {
  if (/^0+$/.test(actor)) return "a client's timestamp";
  return node ?? `an earlier incarnation (${actor})`;
}
