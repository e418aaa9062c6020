/** An imitated name server. All names that end in `.test` lead to this machine, and no question about them leaves it. */
import dns from "node:dns";
import { syncBuiltinESMExports } from "node:module";
import type { LookupFunction } from "node:net";

export interface LookupTimes {
  /** The first lookup of the name that the clients are given. */
  readonly firstMs: number;
  /** Its later lookups. */
  readonly givenMs: number;
  /** The lookups of the nodes' own names, if they have any. */
  readonly nodeMs?: number;
}

export const GIVEN_NAME = "cluster.murmur.test";
/** The name of another service, which the application looks up itself. It resolves at once when it has a thread. */
export const OWN_NAME = "payments.test";
const NODE_SUFFIX = ".nodes.murmur.test";
/** Node.js runs so many lookups at a time, for the whole process. */
const THREADS = 2;

export function nameOfNode(id: string): string {
  return id + NODE_SUFFIX;
}

/** Replaces `dns.lookup` in this process. */
export function imitateResolver({ firstMs, givenMs, nodeMs = 0 }: LookupTimes): void {
  const lookup = dns.lookup as LookupFunction;
  const waiting: (() => void)[] = [];
  let running = 0;
  let givenLookups = 0;

  const delayMsOf = (host: string): number => {
    if (host === GIVEN_NAME) return givenLookups++ === 0 ? firstMs : givenMs;
    return host.endsWith(NODE_SUFFIX) ? nodeMs : 0;
  };
  const imitated: LookupFunction = (host, ...rest) => {
    if (!host.endsWith(".test")) return lookup(host, ...rest);
    const end = () => {
      running--;
      waiting.shift()?.();
      lookup("127.0.0.1", ...rest);
    };
    const begin = () => {
      running++;
      setTimeout(end, delayMsOf(host));
    };
    if (running < THREADS) begin();
    else waiting.push(begin);
  };
  Object.assign(dns, { lookup: imitated });
  syncBuiltinESMExports();
}
