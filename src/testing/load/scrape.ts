/**
 * The reads and hedges of a whole cluster, from the metrics of its nodes. They count the requests of all programs.
 */

import { agentFor, requestFor } from "../../client/connection/runtime.js";
import type { LoadPlan } from "./plan.js";

export interface HedgeCounts {
  readonly reads: number;
  /** Hedged replica calls by outcome, as in the metric: sent, won, wasted, cancelled, refused, postponed. */
  readonly hedges: ReadonlyMap<string, number>;
}

const OUTCOMES = ["sent", "won", "wasted", "cancelled", "refused", "postponed"] as const;

const SCRAPE_MS_MAX = 5000;
const READS = "murmur_reads_total";
const HEDGES = "murmur_hedges_total";
const SAMPLE = /^(\w+)(?:\{(.*)\})? (\S+)$/;
const OUTCOME = /\boutcome="(\w+)"/;

/** Reads the counts from the metrics of all nodes. `token` and `ca` are those of the plan. */
export async function scrape(urls: readonly string[], { token, ca }: Access = {}): Promise<HedgeCounts> {
  const texts = await Promise.all(urls.map((url) => fetchText(`${url}/metrics`, { token, ca })));
  return countsOf(texts.join("\n"));
}

/** Adds up the samples of one or more nodes, in the text format of Prometheus. */
export function countsOf(text: string): HedgeCounts {
  let reads = 0;
  const hedges = new Map<string, number>(OUTCOMES.map((outcome) => [outcome, 0]));
  for (const line of text.split("\n")) {
    const [, name, labels = "", value] = SAMPLE.exec(line) ?? [];
    if (name === READS) reads += Number(value);
    const outcome = name === HEDGES ? OUTCOME.exec(labels)?.[1] : undefined;
    if (outcome !== undefined) hedges.set(outcome, (hedges.get(outcome) ?? 0) + Number(value));
  }
  return { reads, hedges };
}

/** The difference between two scrapes. */
export function between(before: HedgeCounts, after: HedgeCounts): HedgeCounts {
  const since = ([outcome, count]: [string, number]): [string, number] => [
    outcome,
    count - (before.hedges.get(outcome) ?? 0),
  ];
  return { reads: after.reads - before.reads, hedges: new Map([...after.hedges].map(since)) };
}

/** Hedged replica calls in percent of all reads. */
export function extraReadsPercent({ reads, hedges }: HedgeCounts): number {
  return reads === 0 ? 0 : (100 * (hedges.get("sent") ?? 0)) / reads;
}

type Access = Pick<LoadPlan, "token" | "ca">;

function fetchText(url: string, { token, ca }: Access): Promise<string> {
  const headers = token === undefined ? {} : { authorization: `Bearer ${token}` };
  const agent = agentFor(url, ca);
  return new Promise((resolve, reject) => {
    const request = requestFor(url)(url, { timeout: SCRAPE_MS_MAX, headers, agent }, (response) => {
      if (response.statusCode !== 200) reject(new Error(`${url} answered ${response.statusCode}`));
      let text = "";
      response.setEncoding("utf8").on("data", (part: string) => {
        text += part;
      });
      response.on("error", reject).on("end", () => resolve(text));
    });
    request.on("timeout", () => request.destroy(new Error(`${url} did not answer within ${SCRAPE_MS_MAX} ms`)));
    request.on("error", reject).end();
  });
}
