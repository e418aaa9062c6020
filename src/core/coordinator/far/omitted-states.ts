/**
 * Keeps large values from crossing between datacenters with the entries of journals and indexes.
 *
 * The coordinator does not know the records before it asks, so it cannot name what it has (near-copies.ts). Instead a far
 * node sends the digests of its large states, and the coordinator takes these states from a replica in its own
 * datacenter. Feeds and queries see ordinary replies.
 */

import { equalBytes, lastingCopy } from "../../../util/bytes.js";
import { each } from "../../../util/each.js";
import { timeLeftMs } from "../../../util/request-time.js";
import type { NodeId } from "../../ports.js";
import { recordDigest } from "../../replica/storage-keys.js";
import type { OmissionWish, OmittedState } from "../../rpc/far-fields.js";
import type { MessageOf, RecordResponse, Reply, Request } from "../../rpc/messages.js";
import type { RpcCall } from "../../rpc/rpc.js";
import { MessageBatcher } from "../batching/message-batching.js";
import type { CoordinatorDeps } from "../deps.js";
import { type DatacenterRing, findNearStates, type NearStatesDeps, replicasWithin } from "./near-states.js";

type OmittedStatesDeps = NearStatesDeps & Pick<CoordinatorDeps, "clusterVersion" | "roundTripMsTo" | "largeBytesMin">;
type JournalPage = Extract<MessageOf<"journal-reply">, { status: "read" }>;
type IndexPage = Extract<MessageOf<"find-reply">, { status: "ok" }>;
type OnAnyReply = (reply: Reply | undefined) => void;

/** How long the near replicas may take, and which share of the time that is left. */
const NEAR_PATIENCE_MS_MAX = 100;
const NEAR_PATIENCE_SHARE_MAX = 0.125;
/**
 * A state that no near replica has costs a second round trip, and a feed waits for a quarter of its timeout. So states are
 * left out only if the timeout spans so many round trips.
 */
const ROUND_TRIPS_MIN = 8;
/** The Bloom filter that passes every key. A message can have `omits` only behind a filter. */
const ALL_KEYS = Uint8Array.of(0xff);

/** Which of these states a replica leaves out of its reply, by their indexes. */
export function omittedAmong(
  ring: DatacenterRing,
  { datacenter, bytesMin }: OmissionWish,
  records: readonly (Partial<RecordResponse> & { readonly storageKey: Uint8Array })[],
): Map<number, OmittedState> {
  const omitted = new Map<number, OmittedState>();
  for (const [index, { storageKey, state, isReady = false }] of records.entries()) {
    if (state === undefined || state.length < bytesMin) continue;
    if (replicasWithin(ring, datacenter, storageKey).length === 0) continue;
    omitted.set(index, { index, storageKey, digest: lastingCopy(recordDigest(storageKey, state)), isReady });
  }
  return omitted;
}

/** Calls as `deps.call` does, but lets far nodes leave large states out, and puts them back. */
export function withOmittedStates(deps: OmittedStatesDeps): RpcCall {
  const { self, ring, clock, call, clusterVersion, roundTripMsTo, largeBytesMin } = deps;
  return (to, request, timeoutMs, onReply) => {
    const asked: Request = request;
    if (asked.kind !== "find" && asked.kind !== "journal-read") return call(to, request, timeoutMs, onReply);
    const datacenter = ring.datacenterOf(self);
    const hasTime = timeoutMs >= ROUND_TRIPS_MIN * roundTripMsTo(to);
    if (ring.datacenterOf(to) === datacenter || !hasTime || !clusterVersion.has(13))
      return call(to, request, timeoutMs, onReply);

    const omits = { datacenter, bytesMin: largeBytesMin };
    const question: Request =
      asked.kind === "find" ? { ...asked, omits } : { ...asked, wantedKeys: asked.wantedKeys ?? ALL_KEYS, omits };
    const untilMs = clock.nowMs() + timeoutMs;
    const done = onReply as OnAnyReply;
    return call(to, question, timeoutMs, (reply) => {
      if (reply?.kind === "find-reply" && reply.status === "ok") restoreHits(deps, untilMs, reply, done);
      else if (reply?.kind === "journal-reply" && reply.status === "read") restoreItems(deps, to, untilMs, reply, done);
      else done(reply);
    });
  };
}

function patienceMsOf({ clock }: OmittedStatesDeps, untilMs: number): number {
  return Math.min(NEAR_PATIENCE_MS_MAX, NEAR_PATIENCE_SHARE_MAX * timeLeftMs(untilMs, clock.nowMs()));
}

/** A hit may stay without its state, because the query then reads the record. */
function restoreHits(deps: OmittedStatesDeps, untilMs: number, page: IndexPage, done: OnAnyReply): void {
  const { omitted } = page;
  if (omitted === undefined) return done(page);
  findNearStates(deps, omitted, patienceMsOf(deps, untilMs), (states) => {
    const byIndex = new Map(omitted.map(({ index }, at) => [index, states[at]]));
    done({
      ...page,
      hits: page.hits.map(({ place, state }, index) => ({ place, state: state ?? byIndex.get(index) })),
    });
  });
}

/** An item needs its state, which may be a write that no other node has. So the far node is asked for those not found. */
function restoreItems(
  deps: OmittedStatesDeps,
  from: NodeId,
  untilMs: number,
  page: JournalPage,
  done: OnAnyReply,
): void {
  const { omitted } = page;
  if (omitted === undefined) return done(page);
  findNearStates(deps, omitted, patienceMsOf(deps, untilMs), (states) => {
    const { call } = new MessageBatcher({ ...deps, onFull: () => {} });
    const presentOf = ([at, named]: [number, OmittedState], onFound: (present?: RecordResponse) => void): void => {
      const state = states[at];
      if (state !== undefined) return onFound({ status: "found", isReady: named.isReady, state });
      const timeoutMs = timeLeftMs(untilMs, deps.clock.nowMs());
      call(from, { kind: "read", storageKeys: [named.storageKey] }, timeoutMs, (reply) =>
        onFound(reply?.kind === "read-reply" ? asNamed(named, reply.responses[0]) : undefined),
      );
    };
    each([...omitted.entries()], presentOf, (found) => {
      if (found.includes(undefined)) return done(undefined);
      const byIndex = new Map(omitted.map(({ index }, at) => [index, found[at]]));
      const items = page.items.map((item, index) => ({ ...item, present: item.present ?? byIndex.get(index) }));
      done({ ...page, items });
    });
  });
}

/** A state counts as its page has said. A new replica offers it as ready only there (feed/journal-responses.ts). */
function asNamed(named: OmittedState, response: RecordResponse | undefined): RecordResponse | undefined {
  if (response?.state === undefined || response.isReady || !named.isReady) return response;
  return { ...response, isReady: equalBytes(recordDigest(named.storageKey, response.state), named.digest) };
}
