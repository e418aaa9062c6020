/**
 * The caller's part of an untorn read, as the Redis endpoint plays it. Pauses between the keys stand in for the many keys
 * of such a read.
 */

import type { TransactionKey } from "../../core/agreement/transactions/transaction-api.js";
import type { Round, UntornRead } from "../../core/agreement/transactions/untorn-read.js";
import { DEFAULT_HEDGE } from "../../core/config/cluster.js";
import type { View } from "../../core/crdt/lattice.js";
import type { NodeId } from "../../core/ports.js";
import type { SimCluster } from "../sim-cluster.js";

export interface UntornOrder {
  readonly keys: readonly TransactionKey[];
  readonly mayLock: boolean;
  /** The timeout of each request. */
  readonly timeoutMs: number;
  /** Is called before each key that is read by itself, and calls `goOn` when that read is to begin. */
  readonly beforeKey: (index: number, goOn: () => void) => void;
}

export interface UntornEnd {
  /** All rounds, with the one that has ended the read, unless a request has failed. */
  readonly rounds: readonly Round[];
  /** The result, if there is one. */
  readonly views?: readonly View[];
}

export class UntornReader {
  private readonly rounds: Round[] = [];
  private readonly views: View[] = [];

  constructor(
    private readonly cluster: SimCluster,
    private readonly node: NodeId,
    private readonly order: UntornOrder,
    /** Is not called if the node ends first. */
    private readonly done: (end: UntornEnd) => void,
  ) {}

  begin(): void {
    const { keys, mayLock } = this.order;
    this.cluster.member(this.node).beginUntornRead(keys, mayLock, (read) => this.nextRound(read));
  }

  private nextRound(read: UntornRead): void {
    const { rounds, views } = this;
    const round = read.nextRound();
    rounds.push(round);
    if (round.kind === "whole") this.done({ rounds, views });
    else if (round.kind === "torn") this.done({ rounds });
    else if (round.kind === "each") this.readEach(read, round.indexes);
    else this.readTogether(read, round.indexes);
  }

  private readEach(read: UntornRead, [index, ...rest]: readonly number[]): void {
    if (index === undefined) return this.nextRound(read);
    const { cluster, node, rounds } = this;
    const { keys, timeoutMs, beforeKey } = this.order;
    const member = cluster.member(node);
    const options = { level: "QUORUM", timeoutMs, hedge: DEFAULT_HEDGE, readRepair: true } as const;
    beforeKey(index, () => {
      if (!cluster.runs(node) || cluster.member(node) !== member) return;
      member.read({ ...(keys[index] as TransactionKey), ...options }, (outcome) => {
        if (!outcome.ok) return this.done({ rounds });
        this.take(read, index, outcome.view);
        this.readEach(read, rest);
      });
    });
  }

  private readTogether(read: UntornRead, indexes: readonly number[]): void {
    const { keys, timeoutMs } = this.order;
    const request = { keys: indexes.map((index) => keys[index] as TransactionKey), timeoutMs };
    this.cluster.member(this.node).readTogether(request, (outcome) => {
      if (!outcome.ok) return this.done({ rounds: this.rounds });
      for (const [at, index] of indexes.entries()) this.take(read, index, outcome.views[at] as View);
      this.nextRound(read);
    });
  }

  private take(read: UntornRead, index: number, view: View): void {
    this.views[index] = view;
    read.onView(index, view);
  }
}
