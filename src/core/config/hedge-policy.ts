/**
 * The text form of hedge policies, in cluster files and requests: `p95`, `10ms`, `min(p99,50ms)`, `max(p95,5ms)`,
 * `tied`, `always`, `never`.
 */
import { unreachable } from "../../util/assert.js";
import { parseFractionalMs } from "../../util/text.js";
import type { HedgePolicy } from "./cluster.js";

export const HEDGE_EXPECTED =
  "p50 to p99.99, a duration such as 10ms, min(p99,50ms), max(p95,5ms), tied, always or never";

/**
 * The quantile that stands for a quick response. The quickest responses found no queue, so their time is that of the
 * network.
 */
const QUICK_SHARE = 0.01;
/** A replica has a queue if it takes this many times as long as for a quick response. */
const QUEUED_FACTOR = 2;
/** The most terms of a `min` or `max`. Each read computes all of them, and a batch has room for a million. */
const TERMS_MAX = 64;
const MICROSECOND_MS = 0.001;

/** Parses the text form of a policy. Returns undefined if `text` is not a policy. */
export function parseHedgePolicy(text: string): HedgePolicy | undefined {
  if (text === "tied" || text === "always" || text === "never") return { kind: text };
  const [, kind, list] = /^(min|max)\(([^()]*)\)$/.exec(text) ?? [];
  if (list === undefined) return parseTerm(text);
  const of = list.split(",", TERMS_MAX + 1).map((term) => parseTerm(term.trim()));
  if (of.length < 2 || of.length > TERMS_MAX || of.includes(undefined)) return undefined;
  return { kind: kind as "min" | "max", of: of as HedgePolicy[] };
}

/** Our spelling of a policy that is written as in Cassandra (`99p`, `99PERCENTILE`, `NONE`), or as a switch. */
export function meantHedgePolicy(text: string): string | undefined {
  const lower = text.toLowerCase();
  if (/^(none|off|no|false)$/.test(lower)) return "never";
  const ours = lower.replace(/\b(\d\d(?:\.\d\d??)??)(?:\.?0)?(?:p|percentile)\b/g, "p$1");
  return parseHedgePolicy(ours) === undefined ? undefined : ours;
}

/** The remedy for a text that is no policy. */
export function hedgeRemedy(text: string): string | undefined {
  const meant = meantHedgePolicy(text);
  return meant && `did you mean ${meant}?`;
}

/** The inverse of `parseHedgePolicy`. */
export function hedgePolicyText(policy: HedgePolicy): string {
  switch (policy.kind) {
    case "tied":
    case "always":
    case "never":
      return policy.kind;
    case "after":
      return `${policy.ms}ms`;
    case "quantile":
      return quantileText(policy.share);
    case "min":
    case "max":
      return `${policy.kind}(${policy.of.map(hedgePolicyText).join(",")})`;
    default:
      return unreachable(policy);
  }
}

/**
 * How long a read waits before it is also sent to another replica, in milliseconds, or undefined if it never is.
 * `quantileMs` estimates the latency of the first replica.
 */
export function hedgeAfterMs(policy: HedgePolicy, quantileMs: (share: number) => number): number | undefined {
  switch (policy.kind) {
    case "never":
      return undefined;
    case "always":
      return 0;
    case "tied":
      return QUEUED_FACTOR * quantileMs(QUICK_SHARE);
    case "after":
      return policy.ms;
    case "quantile":
      return quantileMs(policy.share);
    case "min":
    case "max":
      return Math[policy.kind](...policy.of.map((term) => hedgeAfterMs(term, quantileMs) as number));
    default:
      return unreachable(policy);
  }
}

/** Nodes compare their settings as texts, and earlier releases write p99.9 as `p999`. */
function quantileText(share: number): string {
  const digits = String(share).slice(2).padEnd(2, "0");
  return digits.length <= 3 ? `p${digits}` : `p${digits.slice(0, 2)}.${digits.slice(2)}`;
}

/** Parses a duration, or a quantile from `p50` to `p99.99`: `p95` is the share 0.95, and `p99.9` or `p999` is 0.999. */
function parseTerm(term: string): HedgePolicy | undefined {
  if (/^p[5-9]\d(\d|\.\d{1,2})?$/.test(term))
    return { kind: "quantile", share: Number(`0.${term.slice(1).replace(".", "")}`) };
  const ms = parseFractionalMs(term);
  return ms === undefined || ms === 0
    ? undefined
    : { kind: "after", ms: Math.max(MICROSECOND_MS, Number(ms.toFixed(3))) };
}
