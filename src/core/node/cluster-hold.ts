/**
 * Takes and releases the hold of a backup (core/agreement/transactions/backup-hold.ts) at all members, and serves their
 * requests for it.
 */

import { type BackupHold, DRAIN_MS_MAX } from "../agreement/transactions/backup-hold.js";
import type { Limits } from "../config/limits.js";
import { type AskAllDeps, askAll, nodesWithRecords } from "../coordinator/ask-all.js";
import type { NodeId } from "../ports.js";
import type { MessageOf } from "../rpc/messages.js";
import type { Turn } from "../turn.js";
import type { NodeDeps } from "./wiring.js";

export interface HoldOutcome {
  /**
   * What each member has responded. If two outcomes are equal in this, no phase of a transaction was sent between them.
   */
  readonly progress: readonly { readonly node: NodeId; readonly progress: string }[];
  /** The members without a response, each with its reason: "n3 is down". */
  readonly failures: readonly string[];
  /** Whether the hold goes on at this node. */
  readonly held: boolean;
  /** See `BackupHold.missing`. */
  readonly awaited: readonly NodeId[];
}

export interface HoldApi {
  /**
   * With `isForAll` the hold lasts until the snapshots of all members are reported, by this holder or by others. No hold
   * begins while a member cannot be asked, because it would pause transactions for nothing.
   */
  take(name: string, isForAll: boolean, done: (outcome: HoldOutcome) => void): void;
  release(name: string, opened: readonly NodeId[], done: (outcome: HoldOutcome) => void): void;
}

interface ClusterHoldDeps extends AskAllDeps {
  readonly turn: Turn;
  readonly limits: Limits;
  readonly backupHold: BackupHold;
  readonly isConnected: (node: NodeId) => boolean;
}

export class ClusterHold implements HoldApi {
  /**
   * Tells this process from earlier ones, whose counts of phases began at 0 too. It is drawn when it is first needed.
   */
  private processName: string | undefined;
  private readonly deps: ClusterHoldDeps;

  constructor(turn: Turn, { coordinators, network, agreement }: NodeDeps) {
    const { backupHold } = agreement;
    const { limits } = coordinators.single;
    const isConnected = (node: NodeId) => network.peers.isConnected(node);
    this.deps = { ...coordinators.everyNode, turn, limits, backupHold, isConnected };
  }

  take(name: string, isForAll: boolean, done: (outcome: HoldOutcome) => void): void {
    const { isAlive, isConnected } = this.deps;
    // The release of nothing gives the outcome that names the missing members.
    if (this.someOtherMember((node) => !isAlive(node) || !isConnected(node))) return this.release(name, [], done);
    const nodes = isForAll ? nodesWithRecords(this.deps.ring) : [];
    this.askMembers({ kind: "hold", action: "take", name, nodes }, done);
  }

  release(name: string, opened: readonly NodeId[], done: (outcome: HoldOutcome) => void): void {
    const nodes = nodesWithRecords(this.deps.ring).filter((node) => opened.includes(node));
    this.askMembers({ kind: "hold", action: "release", name, nodes }, done);
  }

  onRequest({ action, name, nodes }: MessageOf<"hold">, reply: (reply: MessageOf<"hold-reply">) => void): void {
    const { backupHold, limits, turn, isAlive } = this.deps;
    const { random, storage } = turn.world;
    this.processName ??= `${random.u32()}-${random.u32()}`;
    const respond = () => reply({ kind: "hold-reply", progress: `${this.processName}:${backupHold.phasesSent}` });
    // Other members may still send phases when this one has granted the hold, so the file has to follow until its end.
    const grant = () => storage.keepFileCurrent?.(() => backupHold.isTaken) !== false && respond();
    const isMemberDown = () => this.someOtherMember((node) => !isAlive(node));
    if (action === "take")
      return backupHold.take({ name, awaited: nodes }, limits.backupHoldMsMax, isMemberDown, grant);
    // The response comes first, because the release sends the phases that have waited.
    respond();
    backupHold.release(name, nodes);
  }

  /**
   * Whether a proposal may go on. No hold reaches a node that is no member, so its phases are held and counted here.
   */
  admits(from: NodeId, { step: phase }: MessageOf<"propose">): boolean {
    const { ring, backupHold } = this.deps;
    return phase === undefined || nodesWithRecords(ring).includes(from) || backupHold.tryPhase();
  }

  private someOtherMember(fits: (node: NodeId) => boolean): boolean {
    const { ring } = this.deps;
    return nodesWithRecords(ring).some((node) => node !== ring.self && fits(node));
  }

  private askMembers(request: MessageOf<"hold">, done: (outcome: HoldOutcome) => void): void {
    const { turn, limits, backupHold, isAlive, isConnected } = this.deps;
    const timeoutMs = DRAIN_MS_MAX + limits.requestDeadlineMs;
    const question = { requestFor: () => request, timeoutMs, patienceMs: timeoutMs, isEnough: () => false };
    const able = { ...this.deps, isAlive: (node: NodeId) => isAlive(node) && isConnected(node) };
    const failureOf = ([node, reason]: [NodeId, string]) =>
      `${node} ${isAlive(node) && !isConnected(node) ? "is not connected" : reason}`;
    turn.run(() =>
      askAll<"hold">(able, question, ({ replies, missing }) => {
        const progress = [...replies].map(([node, reply]) => ({ node, progress: reply.progress }));
        const failures = [...missing].map(failureOf);
        const outcome = { progress, failures, held: backupHold.isTaken, awaited: backupHold.missing };
        turn.afterwards(() => done(outcome));
      }),
    );
  }
}
