/**
 * Checks of the options of `new MurmurClient` and of `close`. Those of the addresses are in addresses.ts.
 */

import { BACKGROUND_TIMEOUT_MS, PRIORITIES, type RequestPriority } from "../../util/priority.js";
import { nearestName } from "../../util/text.js";
import { checkFlag } from "../admin/requests.js";
import { checkedPin } from "../cluster/cluster-identity.js";
import { KnownNodes } from "../cluster/nodes.js";
import { badRequest } from "../errors.js";
import { AT_LEAST_ONE, CLIENT_LIMITS, type ClientLimits } from "../limits.js";
import type { ClientWorld } from "../time/world.js";
import type { CloseOptions, MurmurClientOptions } from "../types/options.js";
import type { Duration } from "../types/temporal.js";
import { shown } from "../values/json.js";
import { inMs } from "../values/temporal.js";
import { checkedCa, urlsIn } from "./addresses.js";
import { type Authorize, authorizeWith, checkedTimeout, checkedTimer } from "./arguments.js";
import { OPTION_NAMES, warnOnce } from "./option-checks.js";

/** Longer waits would look like a stall to callers. */
const COALESCE_MS_MAX = 1000;

/** The constructor takes options and a world, or URLs and the other options. */
export function constructorArgumentsOf(
  first: unknown,
  second: object | undefined,
): { options: MurmurClientOptions; world?: ClientWorld | undefined } {
  if (first === undefined || first === null)
    throw new TypeError(`MurmurClient takes a URL such as 'http://127.0.0.1:8101', or options, not ${first}`);
  if (Array.isArray(first))
    throw badRequest("MurmurClient takes a list of addresses as an option: { nodes: [URL, URL] }");
  const text = typeof first === "object" && "href" in first && !("nodes" in first) ? first.href : first;
  if (typeof text !== "string") {
    if (second !== undefined && !("nowMs" in Object(second)))
      throw new TypeError("MurmurClient takes all its options in one object, or a URL and then the other options");
    return { options: first as MurmurClientOptions, world: second as ClientWorld | undefined };
  }

  if (typeof (second ?? {}) !== "object")
    throw badRequest(`MurmurClient takes options such as { token } after its URL, not a ${typeof second}`);
  if (Object(second).nodes !== undefined) throw badRequest("MurmurClient takes a URL or the option nodes, not both");
  // Options may be an instance of a class, of which a spread would lack the getters.
  const known = [...OPTION_NAMES.MurmurClient].map((name) => [name, Object(second)[name]]);
  return { options: { ...second, ...Object.fromEntries(known), nodes: urlsIn(text) } };
}

export function checkHedge(hedge: unknown): void {
  if (hedge === undefined || hedge === "never") return;
  throw badRequest(
    `hedge: the client takes only "never", not ${shown(hedge)}; give a policy to a read, as in get(key, { hedge: 'p95' }), or make it a bucket's default with db.alterBucket(NAME, { hedge: 'p95' })`,
  );
}

export function knownNodesOf(
  options: MurmurClientOptions,
  urls: readonly string[],
  world: ClientWorld,
  limits: ClientLimits,
): KnownNodes {
  const { onlyGivenNodes, headersFor, cluster } = options;
  const datacenter = checkedDatacenter(options.datacenter);
  const authorize = withHeaders(authorizeWith(options, urls), headersFor);
  const ca = checkedCa(options.ca, urls);
  return new KnownNodes(urls, world, limits, datacenter, authorize, ca, onlyGivenNodes, checkedPin(cluster));
}

function checkedDatacenter(given: unknown): MurmurClientOptions["datacenter"] {
  if (given === undefined || given === null || typeof given === "string") return given as string | undefined;
  // The copy has no holes, and the caller cannot change it.
  const names: unknown[] = Array.isArray(given) ? [...given] : [];
  if (names.length === 0 || !names.every((name): name is string => typeof name === "string" && name !== ""))
    throw badRequest(`datacenter takes a name, or a list of names such as ['eu', 'us'], not ${shown(given)}`);
  const twice = names.find((name, index) => names.indexOf(name) < index);
  if (twice !== undefined) throw badRequest(`datacenter lists ${shown(twice)} twice; name each datacenter once`);
  return names;
}

function withHeaders(authorize: Authorize, headersFor: MurmurClientOptions["headersFor"]): Authorize {
  if (headersFor === undefined) return authorize;
  return (url) => () => [...authorize(url)(), ...Object.entries(headersFor(url)).flat()];
}

export function checkedPriority(priority: RequestPriority = "normal"): RequestPriority {
  if (PRIORITIES.includes(priority)) return priority;
  throw badRequest(`priority is "normal" or "background", not ${shown(priority)}`);
}

/** The timeout of calls that have none. */
export function defaultTimeoutMs({ timeoutMs, limits, priority }: MurmurClientOptions): number {
  const usualMs = priority === "background" ? BACKGROUND_TIMEOUT_MS : CLIENT_LIMITS.timeoutMs;
  return checkedTimeout(timeoutMs ?? limits?.timeoutMs ?? usualMs);
}

export function checkedWindow(given: number | Duration = 0): number {
  const coalesceMs = inMs(given, "coalesceMs");
  if (coalesceMs >= 0 && coalesceMs <= COALESCE_MS_MAX) return coalesceMs;
  throw badRequest(`coalesceMs is a number of milliseconds from 0 to ${COALESCE_MS_MAX}, not ${shown(coalesceMs)}`);
}

const IN_MS = /Ms(Max|Min)?$/;

export function checkedLimits(limits: MurmurClientOptions["limits"] = {}): ClientLimits {
  const given = Object.entries(limits).flatMap(([name, value]): [string, number][] =>
    value === undefined ? [] : [[name, IN_MS.test(name) ? inMs(value, `limits.${name}`) : (value as number)]],
  );
  for (const [name, value] of given) {
    if (!Object.hasOwn(CLIENT_LIMITS, name)) {
      const nearest = nearestName(name, Object.keys(CLIENT_LIMITS));
      throw badRequest(`limits: there is no ${name}${nearest === undefined ? "" : `; did you mean ${nearest}?`}`);
    }
    const least = AT_LEAST_ONE.has(name) ? 1 : 0;
    if (!Number.isFinite(value) || value < least) {
      throw badRequest(`limits.${name} is a number from ${least}, not ${shown(value)}`);
    }
    if (IN_MS.test(name)) checkedTimer(`limits.${name}`, value);
  }
  return { ...CLIENT_LIMITS, ...Object.fromEntries(given) };
}

/** Docker kills a process ten seconds after it has asked it to stop. */
const DRAIN_MS = 8000;

/** For how long `close` drains; undefined if it does not. As a listener, `close` gets arguments that are no options. */
export function drainMsOf(options: CloseOptions | undefined): number | undefined {
  const { drain, timeoutMs = DRAIN_MS, ...others } = options ?? {};
  for (const name of options?.constructor?.name === "Object" ? Object.keys(others) : []) {
    warnOnce(`close ignores the unknown option ${JSON.stringify(name)}`, () => "; it takes drain and timeoutMs");
  }
  checkFlag("close: drain", drain);
  return drain ? checkedTimeout(timeoutMs, "close: timeoutMs") : undefined;
}
