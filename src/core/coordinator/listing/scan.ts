/**
 * Scans the keys of a bucket in one partition, for a listing (list.ts), and joins the pages of the replicas.
 *
 * Replicas send a digest for each key. If the listing wants values, one of them sends the states too.
 */

import { bytesToMapKey, compareBytes, equalBytes } from "../../../util/bytes.js";
import type { Hedge } from "../../config/cluster.js";
import type { Level } from "../../config/limits.js";
import type { NodeId } from "../../ports.js";
import { isPosition, isStorageKey } from "../../replica/storage-keys.js";
import type { Refused, ScannedKey, ScanPage, ScanReply } from "../../rpc/messages.js";
import type { Allowance } from "../allowance.js";
import type { CoordinatorDeps } from "../deps.js";
import { hereOf, locateRecord } from "../locate.js";
import { countedResponses, planFor } from "../quorum.js";
import { QuorumRequest } from "../quorum-request.js";
import { type Failed, failureBeforeSending, type RestartOptions } from "../requests.js";

interface ScanRequest {
  readonly bucket: string;
  /** Where the page begins. The page ends at the end of this partition at the latest. */
  readonly position: Uint8Array;
  readonly keysMax: number;
  /** Asks for the states of the keys that begin with these bytes. */
  readonly statesPrefix: Uint8Array | undefined;
  readonly level: Level;
  readonly timeoutMs: number;
  readonly hedge: Hedge;
  readonly allowance?: Allowance | undefined;
}

export interface Candidate {
  readonly storageKey: Uint8Array;
  /**
   * Whether all replicas that count have the record with the same digest, so that it exists. Otherwise only a read can
   * tell.
   */
  readonly isUnanimous: boolean;
  /** The state of a unanimous record, if a replica has sent it. */
  readonly state: Uint8Array | undefined;
}

export interface JoinedPage {
  /** The keys that any replica has listed, in the order of their records. */
  readonly candidates: readonly Candidate[];
  /** Where the page ends, or undefined if it reaches the end of the partition. */
  readonly next: Uint8Array | undefined;
  /** The largest number of records that one replica has looked at. */
  readonly recordsSeen: number;
}

interface Scanned {
  readonly ok: true;
  readonly page: JoinedPage;
}

export type ScanOutcome = Scanned | Failed;

/**
 * Scans one page of a bucket's keys in one partition, at a level; `done` is called exactly once.
 *
 * The path is that of a read: plan, ask, respond or fail. If all replicas have the same digest of a record, a read of
 * that key would find the same.
 */
export function scan(deps: CoordinatorDeps, request: ScanRequest, done: (outcome: ScanOutcome) => void): void {
  const { bucket, keysMax, position } = request;
  const { replicas, otherLayoutReplicas } = locateRecord(deps, position);
  const plan = planFor(request.level, replicas, hereOf(deps));
  // While a partition moves, a value must reach the replicas of the other layout before a client sees it. Only a read
  // sees to that.
  const asked = otherLayoutReplicas === undefined ? request : { ...request, statesPrefix: undefined };
  // Scans share a message if the fields of the first one are equal, so each of them names `statesPrefix`.
  const question = { kind: "scan", bucket, keysMax, positions: [position], statesPrefix: undefined } as const;
  if (plan.ok) new ScanPath(deps, asked, plan, question, done).begin();
  else done({ ok: false, failure: failureBeforeSending(plan.kind, request.level, plan.detail, plan) });
}

class ScanPath extends QuorumRequest<"scan", Scanned> {
  declare protected readonly request: ScanRequest;
  private readonly pages = new Map<NodeId, ScanPage>();
  /** The replica that was asked for states last. */
  private stateSender: NodeId | undefined;

  /** Asks the first replica for states, and also a spare that may have to take its place. */
  protected override ask(node: NodeId, role: "first" | "hedge"): void {
    const { statesPrefix } = this.request;
    const needsSender = this.stateSender === undefined || (role === "hedge" && !this.pages.has(this.stateSender));
    const sendsStates = statesPrefix !== undefined && needsSender;
    if (sendsStates) this.stateSender = node;
    super.ask(node, role, sendsStates ? { ...this.question, statesPrefix } : this.question);
  }

  protected beginAgain(again: RestartOptions): void {
    scan(this.deps, { ...this.request, ...again }, this.done);
  }

  protected onReply(node: NodeId, reply: ScanReply | Refused): void {
    const page = reply.kind === "scan-reply" ? reply.pages[0] : undefined;
    if (page?.isReady && isWellFormed(page)) this.pages.set(node, page);
    else this.onUncounted(node, reply);
  }

  protected received(): number {
    return countedResponses(
      this.plan.groups,
      ({ replicas }) => replicas.filter(({ node }) => this.pages.has(node)).length,
    );
  }

  protected respond(): void {
    this.done({ ok: true, page: joinPages([...this.pages.values()]) });
  }
}

function isWellFormed({ keys, next }: ScanPage): boolean {
  return keys.every(({ storageKey }) => isStorageKey(storageKey)) && (next === undefined || isPosition(next));
}

/**
 * Joins the pages of several replicas. The result ends where the shortest page ends: behind it one replica has not
 * looked.
 */
export function joinPages(pages: readonly ScanPage[]): JoinedPage {
  const next = pages
    .map((page) => page.next)
    .reduce((least, end) => (least === undefined || (end && compareBytes(end, least) < 0) ? end : least), undefined);
  const isBeforeEnd = ({ storageKey }: ScannedKey) => next === undefined || compareBytes(storageKey, next) < 0;
  const lists = pages.map(({ keys }) => keys.filter(isBeforeEnd));
  const candidates = joinEqualLists(lists) ?? joinAnyLists(lists);
  return { candidates, next, recordsSeen: Math.max(...pages.map((page) => page.recordsSeen)) };
}

type KeyList = readonly ScannedKey[];

/**
 * The usual case, which needs no map and no sorting: a replica lists only keys without a digest out of order. Returns
 * undefined unless every key is unanimous.
 */
function joinEqualLists(lists: readonly KeyList[]): Candidate[] | undefined {
  const [first = [], ...others] = lists;
  if (others.some(({ length }) => length !== first.length)) return undefined;

  const candidates: Candidate[] = [];
  for (const key of first) {
    if (key.digest === undefined) return undefined;
    let { state } = key;
    for (const list of others) {
      const other = list[candidates.length] as ScannedKey;
      if (!isSameRecord(key, other)) return undefined;
      state ??= other.state;
    }
    candidates.push({ storageKey: key.storageKey, isUnanimous: true, state });
  }
  return candidates;
}

function joinAnyLists(lists: readonly KeyList[]): Candidate[] {
  const copiesByKey = Map.groupBy(lists.flat(), ({ storageKey }) => bytesToMapKey(storageKey));

  const candidates = [...copiesByKey.values()].map((copies): Candidate => {
    const first = copies[0] as ScannedKey;
    const isUnanimous = copies.length === lists.length && copies.every((copy) => isSameRecord(first, copy));
    const state = isUnanimous ? copies.find((copy) => copy.state !== undefined)?.state : undefined;
    return { storageKey: first.storageKey, isUnanimous, state };
  });
  return candidates.sort((a, b) => compareBytes(a.storageKey, b.storageKey));
}

function isSameRecord(a: ScannedKey, b: ScannedKey): boolean {
  if (a.digest === undefined || b.digest === undefined) return false;
  return equalBytes(a.digest, b.digest) && equalBytes(a.storageKey, b.storageKey);
}
