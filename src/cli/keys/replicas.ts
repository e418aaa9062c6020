/**
 * `murmur get --replicas`: what each replica of a key holds, with the timestamp and the writer of its last write. It
 * repairs nothing, so it shows replicas that differ for as long as they do. Siblings also get their dots and their
 * vector clock.
 */
import type { ReplicasReport } from "../../api/reports/reports.js";
import { successOf } from "../connection/cluster.js";
import { EXIT, type ExitCode } from "../exit.js";
import { paint, print, printJson, say, shown, table } from "../output/terminal.js";
import { withLastCut } from "../output/width.js";
import { openForKey, type ReadOptions } from "./get-put.js";
import { contentLine, writerOf } from "./siblings.js";
import { printVectorClocks } from "./vector-clocks.js";

type Replica = ReplicasReport["replicas"][number];

const HEAD = ["node", "state", "timestamp", "writer", "value"];

/** Why it is not known what a replica holds, for each of its states. */
const UNKNOWN: Readonly<Record<string, string>> = {
  down: "is down",
  silent: "did not answer in time",
  refused: "refused the request",
  damaged: "cannot read its record",
};

/**
 * Prints the replicas. The exit code says whether all have replied, and whether there is a value. Replicas that differ
 * are no failure.
 */
export async function getReplicas(bucket: string, key: string, options: ReadOptions): Promise<ExitCode> {
  const { cluster, name } = await openForKey(bucket, key, options);
  const path = `/v1/replicas64/${bucket}/${Buffer.from(key).toString("base64url")}`;
  const response = await cluster.ask({ method: "GET", path, query: { sort: options.sort, timeout: options.timeout } });
  const report = successOf<ReplicasReport>(response);
  const { replicas } = report;
  if (options.json) printJson(report);
  else {
    const [, ...rows] = withLastCut([HEAD, ...replicas.flatMap(rowsOf)]);
    print(table([HEAD.map((word) => paint("dim", word)), ...rows]));
    if (report.type === "siblings") printVectorClocks(replicas);
    say(`${name}: ${verdictOf(replicas)}`);
  }
  if (!replicas.every(isKnown)) return EXIT.levelNotMet;
  return replicas.some(({ values }) => values.length > 0) ? EXIT.ok : EXIT.notFound;
}

function isKnown({ state }: Replica): boolean {
  return state === "same" || state === "behind";
}

/** The table's row for a replica, and one more row for each further sibling. */
function rowsOf(replica: Replica): string[][] {
  const { node, state, rebuilding, values, written } = replica;
  if (!isKnown(replica)) return [[shown(node), shown(state), "?", "?", "?"]];
  const lines = values.map(({ value, expiresAt }) => {
    const line = contentLine(Buffer.from(value, "base64"));
    return expiresAt === undefined ? line : `(until ${expiresAt}) ${line}`;
  });
  const [first = written === undefined ? "(nothing)" : "(deleted or expired)", ...others] = lines;
  return [
    [shown(node), rebuilding ? `${state}, rebuilding` : state, written?.time ?? "-", writerOf(written), first],
    ...others.map((line) => ["", "", "", "", line]),
  ];
}

function verdictOf(replicas: readonly Replica[]): string {
  const unknown = replicas.filter((replica) => !isKnown(replica));
  const behind = replicas.filter(({ state }) => state === "behind").map(({ node }) => shown(node));
  const reasons = unknown.map(({ node, state }) => `${shown(node)} ${UNKNOWN[state] ?? shown(state)}`);
  if (behind.length > 0) {
    const who = `${behind.join(", ")} ${behind.length === 1 ? "is" : "are"} behind`;
    return [who, ...reasons, "nothing was repaired; a get with --consistency ALL would do that"].join("; ");
  }
  if (unknown.length === 0) return "all replicas hold the same";
  return [...reasons, ...(replicas.length - unknown.length > 1 ? ["the others hold the same"] : [])].join("; ");
}
