/**
 * The trace of one request: which replicas its node has called, and when they responded.
 *
 * The pages load a copy of this file (build.mjs), so it must import nothing and use nothing of Node.js.
 */

export interface TimedCall {
  readonly node: string;
  /** When the replica was asked, in milliseconds since the request began. */
  readonly askedMs: number;
  /** How long the replica took from then. Undefined if the request was over before it responded. */
  readonly tookMs: number | undefined;
  /** Why the replica was asked: first, hedge, self, late or hint. */
  readonly role: string;
  /** What the replica's response showed: same, behind, failed or pending. */
  readonly state: string;
  /** The replica for which this node keeps the write. */
  readonly hintFor: string | undefined;
}

export interface Trace {
  /** The node that got the request. */
  readonly asked: string;
  readonly verb: "read" | "write";
  /** How many replicas had to respond, of how many. */
  readonly need: number;
  readonly copies: number;
  readonly calls: readonly TimedCall[];
  /** Nodes that are known to be down. */
  readonly down?: readonly string[];
}

/** The calls in the header `Server-Timing` of a response. Entries that a proxy has added are left out. */
export function callsOf(serverTiming: string | null): TimedCall[] {
  return (serverTiming ?? "").split(",").flatMap((entry) => {
    const [node = "", ...parameters] = entry.trim().split(";");
    const { start = "0", dur, desc = "", for: hintFor } = Object.fromEntries(parameters.map((each) => each.split("=")));
    const [, role, state] = /^"(\w+) (\w+)"$/.exec(desc) ?? [];
    if (role === undefined || state === undefined) return [];
    return { node, askedMs: Number(start), tookMs: dur === undefined ? undefined : Number(dur), role, state, hintFor };
  });
}

/** How many of `copies` have to respond at ONE, QUORUM or ALL. */
export function needOf(level: string, copies: number): number {
  if (level === "ONE") return 1;
  return level === "ALL" ? copies : Math.floor(copies / 2) + 1;
}
