/**
 * `murmur latency`: how long each node waits for the reads of each other node, as a table,
 * and after how long it hedges. A slow replica shows as a slow column; a slow coordinator,
 * or a bad network link of it, as a slow row.
 */
import type { LatencyReport } from "../../api/reports/reports.js";
import type { ClusterOptions } from "../connection/cluster.js";
import { askEach, exitCodeOfAll, type ResponseOfNode, reportOf, sayFailures } from "../connection/each-node.js";
import type { ExitCode } from "../exit.js";
import { invocation } from "../invocation.js";
import { figure, grouped, paint, print, printJson, say, table } from "../output/terminal.js";
import { wrapped } from "../output/width.js";

const MARKS = "- too few answers yet, ! late now: other replicas are called first, (2) answers not there yet";

type Peer = LatencyReport["peers"][number];

export async function latency(options: ClusterOptions): Promise<ExitCode> {
  const responses = await askEach<LatencyReport>(options, "/v1/latency");
  if (options.json) {
    printJson(responses.map(reportOf));
    return exitCodeOfAll(responses);
  }
  const nodes = columnsOf(responses);
  const title = "latency of reads, p50 / p99 in ms: a row for each coordinator, a column for each replica";
  print(paint("bold", wrapped(title)));
  print(matrix(responses, nodes, latencyText));
  print(`\n${paint("bold", wrapped(`ms until a read is hedged${policyOf(responses)}`))}`);
  print(
    matrix(
      responses,
      nodes,
      ({ hedgeAfterMs }) => (hedgeAfterMs === undefined ? "never" : figure(hedgeAfterMs)),
      savedHedges,
    ),
  );
  say(paint("dim", wrapped(MARKS, invocation().stderr), invocation().stderr));
  sayFailures(responses);
  return exitCodeOfAll(responses);
}

/** All coordinators and replicas, in the order of the cluster file. */
function columnsOf(responses: readonly ResponseOfNode<LatencyReport>[]): string[] {
  const coordinators = responses.map(({ target, status }) => status?.node ?? target.node);
  const replicas = responses.flatMap(({ status }) => status?.peers.map(({ node }) => node) ?? []);
  return [...new Set([...coordinators, ...replicas])];
}

function matrix(
  responses: readonly ResponseOfNode<LatencyReport>[],
  nodes: readonly string[],
  cell: (peer: Peer) => string,
  lastCell: (report: LatencyReport) => string = () => "",
): string {
  const rows = responses.map(({ target, status }) => {
    if (status === undefined) return [target.node, paint("red", "no answer")];
    const cells = nodes.map((node) => {
      const peer = status.peers.find((each) => each.node === node);
      return peer === undefined ? paint("dim", "·") : cell(peer);
    });
    return [status.node, ...cells, lastCell(status)];
  });
  return table([["", ...nodes], ...rows]);
}

function latencyText({ p50Ms, p99Ms, overdue, unanswered }: Peer): string {
  const times = [p50Ms, p99Ms].map(figure).join(" / ");
  const awaited = unanswered === 0 ? "" : ` (${unanswered})`;
  return overdue ? `${paint("red", `${times} !`)}${awaited}` : `${times}${awaited}`;
}

/** The hedging policy: one, unless the nodes have different cluster files. */
function policyOf(responses: readonly ResponseOfNode<LatencyReport>[]): string {
  const policies = responses.flatMap(({ status }) =>
    status === undefined ? [] : `${status.hedge.after}, at most ${status.hedge.budgetPercent} % of the reads`,
  );
  return `: ${[...new Set(policies)].join("; ")}`;
}

/** The hedges that the node may send at once: quiet times save them up. */
function savedHedges({ hedge }: LatencyReport): string {
  return paint("dim", `${grouped(Math.floor(hedge.tokens))} saved up`);
}
