/**
 * The clients of the agreed bucket (agreed/): compare-and-set on one cell, and in some runs transactions, values
 * that expire, and clients that fail over. They go on until the faults end.
 */

import type { NodeId } from "../core/ports.js";
import { isPageKey } from "../core/replica/agreement/page-records.js";
import { ALL_RECORDS, bucketIn, keyIn, sortIn } from "../core/replica/storage-keys.js";
import { publicNameOf } from "../core/ring/generations.js";
import { pick } from "../util/seeded-random.js";
import { APPEND_PROBES, Appends } from "./agreed/appends.js";
import { Failovers } from "./agreed/failovers.js";
import { LEDGER_PROBES } from "./agreed/ledger.js";
import { LEFTOVER_PROBES, leftoversOf } from "./agreed/leftovers.js";
import { type AgreedLoad, requestFor } from "./agreed/load.js";
import { Reservations } from "./agreed/reservations.js";
import { SEAT_PROBES } from "./agreed/seat.js";
import { TRANSFER_PROBES, Transfers } from "./agreed/transfers.js";
import { type ClientHost, keepBeginning } from "./client-host.js";
import { areEqual, SIM_ENTRIES_MAX } from "./invariants.js";
import type { Shape } from "./script/script.js";
import { collectsWithinSeconds } from "./script/short-limits.js";

export const AGREED_PROBES: readonly string[] = [
  APPEND_PROBES,
  LEDGER_PROBES,
  TRANSFER_PROBES,
  SEAT_PROBES,
  LEFTOVER_PROBES,
].flatMap((probes) => Object.values(probes));

const APPEND_GAPS_MS = [40, 150, 600];

export class AgreedClients {
  private readonly host: ClientHost;
  private readonly appends: Appends;
  /** Each load, with the mean time between two of its clients. */
  private readonly gapsMs = new Map<AgreedLoad, number>();

  constructor(
    host: ClientHost,
    private readonly shape: Shape,
  ) {
    const { transfers, reservations, failoverGapMs } = shape;
    this.host = { ...host, serves: (node) => !host.isStopped() && host.serves(node) };
    this.appends = new Appends(this.host);
    this.gapsMs.set(this.appends, pick(host.random, APPEND_GAPS_MS));
    if (transfers) this.gapsMs.set(new Transfers(this.host, transfers.keys), transfers.gapMs);
    if (reservations) this.gapsMs.set(new Reservations(this.host, reservations.keys), reservations.gapMs);
    if (failoverGapMs !== undefined) this.gapsMs.set(new Failovers(this.host), failoverGapMs);
  }

  get keys(): string[] {
    return [...this.gapsMs.keys()].flatMap(({ keys }) => keys);
  }

  start(): void {
    for (const [load, gapMs] of this.gapsMs)
      keepBeginning(this.host, gapMs, (node) => this.host.serves(node) && load.begin(node));
  }

  /**
   * Why the cell cannot be read now; undefined if it can. The read may have to finish a change, which takes four round
   * trips and two commits. Between distant datacenters with slow disks that exceeds the deadline of the clients.
   */
  whyUnreadable(timeoutMs: number): string | undefined {
    return this.appends.whyUnreadable(this.reader, timeoutMs);
  }

  /**
   * Reads from all replicas, so that each of them finds its copy if that is damaged. While the replicas are equal, only
   * the one cell is read, which leaves locks and due values to the nodes.
   */
  readAll(timeoutMs: number): void {
    const { cluster } = this.host;
    this.appends.whyUnreadable(this.reader, timeoutMs, "ALL");
    if (areEqual(cluster)) return;
    for (const key of this.keys) cluster.read(this.reader, { ...requestFor(key, timeoutMs), level: "ALL" });
    // Reading a key does not read the pages with its older idempotency keys, so each page gets a read of its own.
    for (const node of cluster.members) {
      for (const storageKey of cluster
        .disk(node)
        .keys(ALL_RECORDS.from, ALL_RECORDS.to, SIM_ENTRIES_MAX)
        .filter(isPageKey)) {
        const bucket = publicNameOf(bucketIn(storageKey));
        const page = { ...requestFor("", timeoutMs), bucket, key: keyIn(storageKey), sort: sortIn(storageKey) };
        if (cluster.runs(node)) cluster.member(node).read({ ...page, level: "ONE" }, () => {});
      }
    }
  }

  /** What the nodes have not tidied up yet, if anything. When nothing is left, all keys are read and checked. */
  whyUnfinished(timeoutMs: number): string | undefined {
    const { cluster, noted } = this.host;
    const leftovers = leftoversOf(cluster, collectsWithinSeconds(this.shape));
    for (const { kind } of leftovers) noted.add(LEFTOVER_PROBES[kind]);
    const [first] = leftovers;
    if (first !== undefined) return `${first.place} still has ${first.kind}`;
    this.host.checks.count("agreedTidy");
    return [...this.gapsMs.keys()].flatMap((load) => load.whyUnreadable(this.reader, timeoutMs) ?? [])[0];
  }

  private get reader(): NodeId {
    return this.host.cluster.members[0] as NodeId;
  }
}
