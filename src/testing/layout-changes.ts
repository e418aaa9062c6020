/**
 * Changes the members of a test cluster and asks for its indexes and feeds, by the routes that the command `murmur` uses.
 */
import type { IndexesReport } from "../api/reports/index-reports.js";
import type { LayoutReport } from "../api/reports/layout-reports.js";
import type { ClusterStatus } from "../api/reports/reports.js";
import type { JsonRequest, JsonResponse } from "./json-request.js";
import { untilNone } from "./processes.js";

export interface Operator {
  /** The address of a running node that stays. */
  readonly url: string;
  readonly token: string | undefined;
  readonly timeoutMs: number;
  lastLines(): string;
  request(request: JsonRequest): Promise<JsonResponse>;
  /** Lets that node empty a bucket. Returns why that is not possible now. */
  empty(bucket: string): Promise<string | undefined>;
}

/**
 * Stages and commits an `edit` such as `add?node=n4`, and resolves when all data have moved. If the edit is refused,
 * nothing stays staged.
 */
export async function changeMembers(operator: Operator, edit: string): Promise<LayoutReport> {
  await ask(operator, "POST", `/v1/layout/${edit}`);
  await ask(operator, "POST", "/v1/layout/commit").catch(async (error: unknown) => {
    await ask(operator, "DELETE", "/v1/layout/plan");
    throw error;
  });
  const missing = async () => {
    const { settled, waitsFor } = await ask(operator, "GET", "/v1/layout");
    return settled ? [] : ["the change is not done", ...waitsFor.map(({ node, reason }) => `${node}: ${reason}`)];
  };
  await untilNone(operator.timeoutMs, missing, operator.lastLines);
  return ask(operator, "GET", "/v1/layout");
}

/** What is missing until the cluster knows a new node. */
export async function complaintsUntilSeen(id: string, operator: Operator): Promise<string[]> {
  const { members } = await ask(operator, "GET", "/v1/layout");
  return members.some(({ node, state }) => node === id && state === "up") ? [] : [`the cluster does not see ${id}`];
}

/** What is missing until a node knows the cluster's id. Clients that know the id send nothing to a node without it. */
export async function complaintsUntilFounded(operator: Operator): Promise<string[]> {
  const { self, clusterId } = await ask<ClusterStatus>(operator, "GET", "/v1/cluster");
  return clusterId === "" ? [`${self} does not know the cluster's id yet`] : [];
}

/** What is missing until all members have built all indexes. */
export async function complaintsUntilIndexed(operator: Operator): Promise<string[]> {
  const { indexes, missing } = await ask<IndexesReport>(operator, "GET", "/v1/indexes");
  const unbuilt = indexes.filter(({ state }) => state !== "built");
  return [
    ...unbuilt.map(({ bucket, name, waitsFor = "it is being built" }) => `the index ${name} of ${bucket}: ${waitsFor}`),
    ...missing.map(({ node }) => `${node} has not told of its indexes`),
  ];
}

/** What is missing until a node knows that these buckets have feeds. */
export async function complaintsUntilFeedsAreOn(operator: Operator, names: readonly string[]): Promise<string[]> {
  if (names.length === 0) return [];
  const { self, buckets } = await ask<ClusterStatus>(operator, "GET", "/v1/cluster");
  const off = names.filter((name) => !buckets.some(({ bucket, feed }) => bucket === name && feed));
  return off.map((name) => `the feed of ${name} is not on at ${self}`);
}

/** Repeats the request while the cluster log has no leader. */
export async function ask<Report = LayoutReport>(operator: Operator, method: string, path: string): Promise<Report> {
  const { url, token, timeoutMs, lastLines } = operator;
  const headers = token === undefined ? {} : { authorization: `Bearer ${token}` };
  let report: Report | undefined;
  const missing = async () => {
    const { status, body } = await operator.request({ url: url + path, method, headers, timeoutMs });
    const received = body as Report & { readonly detail: string };
    if (status === 503) return [received.detail];
    if (status >= 300) throw new Error(received.detail);
    report = received;
    return [];
  };
  await untilNone(timeoutMs, missing, lastLines);
  return report as Report;
}
