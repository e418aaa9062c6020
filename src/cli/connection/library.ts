/**
 * The client library, for commands that work for long: it chooses among the nodes, and repeats what is safe to repeat.
 */

import type { ClusterStatus } from "../../api/reports/reports.js";
import { MurmurClient, type MurmurError } from "../../client/client.js";
import { versionRefusal } from "../../client/cluster/node-version.js";
import { foreignStatusOf, mayBeForCaller } from "../../client/requests/foreign-responses.js";
import { CommandFailure, EXIT, failure } from "../exit.js";
import { type Cluster, failureOf } from "./cluster.js";
import { trustedCa } from "./tls.js";
import { tokenHeaders } from "./token.js";

export type Nodes = Pick<Cluster, "urls" | "expected"> & Partial<Pick<Cluster, "priority">>;

/** A client that sends requests to these nodes alone, with the command's token, authorities and cluster name. */
export function clientOf(
  { urls, expected, priority }: Nodes,
  timeoutMs?: number,
  onYielded?: () => void,
): MurmurClient {
  const headers = new Map(urls.map((url) => [url, tokenHeaders(url)]));
  return new MurmurClient({
    nodes: urls,
    timeoutMs,
    priority,
    onYielded,
    onlyGivenNodes: true,
    ca: urls[0]?.startsWith("https:") ? trustedCa() : undefined,
    headersFor: (url) => ({ ...headers.get(url), ...expected?.headers }),
  });
}

/** Ends a command before its first write to a node that is too old, which would refuse only some of its records. */
export function refuseIfTooOld({ self, version }: ClusterStatus): void {
  const refusal = versionRefusal(self, version);
  if (refusal !== undefined) throw failure(refusal);
}

/** The failure that ends the command, from an error of the library. Without a status, no node has responded. */
export function commandFailureOf({ code, detail, status, mayHaveApplied }: MurmurError): CommandFailure {
  const hasNoResponse = status === undefined && (code === "connection" || code === "timeout");
  const isForeign = foreignStatusOf({ code }) !== undefined;
  if (hasNoResponse || (isForeign && !mayBeForCaller(status)))
    return new CommandFailure(EXIT.unreachable, detail, { code: "unreachable", mayHaveApplied });
  return failureOf({ code, detail, mayHaveApplied });
}
