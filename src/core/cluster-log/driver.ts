/**
 * Runs Raft on a node's disk: gives it inputs, applies what it commits, and stores both.
 *
 * Nothing leaves before its commit has called back: no message, not even one to this node, and no new state.
 */

import { u64 } from "../../util/seeded-random.js";
import type { NodeId, World, Write } from "../ports.js";
import { holdsRows } from "../replica/rows.js";
import { Raft } from "./raft.js";
import type { Entry, Input, Message, Output, Snapshot, StoreId } from "./raft-types.js";
import { putStateRecord, putVoterRecord, readStateRecord, readVoterRecord, type StateRecord } from "./records.js";
import { apply, type ClusterState, type Decision, isLater, positionOf, recorded } from "./state.js";

type Applied = Snapshot<ClusterState | undefined>;

/** A message of Raft, and the log to which it belongs. */
export interface Envelope {
  readonly logId: string;
  readonly message: Message<Decision, ClusterState | undefined>;
}

interface DriverHost {
  readonly self: NodeId;
  /** The nodes that can get messages now, this one too. */
  nodes(): readonly NodeId[];
  send(envelope: Envelope): void;
  /** A later state is on disk. */
  onState(record: StateRecord): void;
  /** A majority has confirmed that this node led after the read began. */
  onRead(id: number): void;
  /** This node cannot follow the log. */
  onFatal(message: string): void;
}

const NOTHING_APPLIED: Applied = { index: 0, term: 0, configuration: { voters: [] }, state: undefined };
/** The applied entries that stay in memory, so that a follower which is a little late needs no snapshot. */
const ENTRIES_KEPT = 16;

export class Driver {
  raft!: Raft<Decision, ClusterState | undefined>;
  /** Of the log that `raft` belongs to; empty: none. */
  logId = "";
  /** What is on disk. */
  stored: StateRecord | undefined;
  /** What is on disk or on its way. Its state may be ahead of `applied`, because peers hand over committed states. */
  private latest: StateRecord | undefined;
  private applied = NOTHING_APPLIED;
  private recent: Applied[] = [];
  private vote: { currentTerm: number; votedFor: StoreId | undefined } = { currentTerm: 0, votedFor: undefined };
  private isVoterUnsaved = false;
  private isStateUnsaved = false;
  /** Counts the times that `raft` was made anew: what an earlier one has said must not leave. */
  private openings = 0;
  private isStopped = false;
  private readonly hadRows: boolean;

  constructor(
    private readonly world: World,
    private readonly host: DriverHost,
  ) {
    this.hadRows = holdsRows(world.storage);
    this.stored = readStateRecord(world.storage);
    this.openFromDisk();
  }

  get store(): StoreId {
    return this.raft.store;
  }

  /** Whether this node has joined a log of which it has no state, not even one on its way to the disk. */
  get lacksStateOfLog(): boolean {
    return this.logId > positionOf(this.latest?.state).logId;
  }

  /** Whether this node leads, and its state has all of its entries, so that it can decide the next. */
  get isIdleLeader(): boolean {
    const { raft } = this;
    return raft.isSettledLeader && raft.commitIndex === raft.lastIndex && this.stored?.state === this.applied.state;
  }

  step(input: Input<Decision, ClusterState | undefined>): void {
    if (this.isStopped) return;
    const output = this.raft.step(input);
    if (output.write !== undefined) this.vote = output.write;
    if (output.installed !== undefined) this.applied = output.installed;
    for (const entry of output.committed) this.applyEntry(entry);
    const hasApplied = output.installed !== undefined || output.committed.length > 0;
    if (hasApplied) this.take(this.applied.state);
    this.isVoterUnsaved ||= hasApplied || output.write !== undefined;
    if (hasApplied || output.write !== undefined || output.messages.length + output.reads.length > 0) this.save(output);
    // The leader tells the others at once what is committed: they would wait for its next beat.
    if (hasApplied && this.raft.role === "leader") this.step({ kind: "beat", to: this.host.nodes() });
  }

  receive({ logId, message }: Envelope): void {
    if (logId > this.logId) this.open(logId, NOTHING_APPLIED, this.store);
    if (logId === this.logId) this.step({ kind: "received", message });
  }

  /** Takes a committed state from a peer. */
  learn(state: ClusterState): void {
    if (this.isStopped || !this.take(state)) return;
    if (state.logId > this.logId) this.open(state.logId, NOTHING_APPLIED, this.store);
    this.save({ messages: [], reads: [] });
  }

  /** Begins a new log with this state. Its first election needs all founders. */
  found(state: ClusterState, founders: readonly NodeId[]): void {
    this.open(state.logId, { index: 1, term: 0, configuration: { founders }, state }, this.store);
    this.take(state);
    this.step({ kind: "timeout" });
  }

  /** The disk may have lost votes. So this node becomes another store, which is no voter. */
  renew(): void {
    if (this.isStopped) return;
    this.open("", NOTHING_APPLIED, this.newStore());
    this.save({ messages: [], reads: [] });
  }

  stop(): void {
    this.isStopped = true;
  }

  private applyEntry({ index, term, voters, command }: Entry<Decision> & { index: number }): void {
    let state = this.applied.state;
    if (state !== undefined && voters !== undefined) state = recorded(state, { voters });
    if (state !== undefined && command !== undefined) state = apply(state, command);
    if (state === undefined) return this.fail("the cluster's log has an entry of a later release: upgrade this node");
    this.applied = { index, term, configuration: voters ? { voters } : this.applied.configuration, state };
    this.recent.push(this.applied);
    const old = this.recent.length > ENTRIES_KEPT ? this.recent.shift() : undefined;
    if (old !== undefined) this.raft.step({ kind: "compact", index: old.index, state: old.state });
  }

  /** Returns whether the state is news. */
  private take(state: ClusterState | undefined): boolean {
    const known = this.latest?.state;
    if (state === undefined || isLater(positionOf(known), positionOf(state))) return false;
    if (known !== undefined && !isLater(positionOf(state), positionOf(known))) {
      // An equal state is taken only as the applied one, so that it is stored once.
      if (state === this.applied.state) this.applied = { ...this.applied, state: known };
      return false;
    }
    if (known !== undefined && state.topology.step < known.topology.step) {
      this.fail("the cluster's log was recovered without changes that this node knows: start it with an empty folder");
      return false;
    }
    this.latest = { state, bornStep: this.latest?.bornStep ?? (this.hadRows ? 1 : state.topology.step) };
    this.isStateUnsaved = true;
    return true;
  }

  private save({ messages, reads }: Pick<Output<Decision, ClusterState | undefined>, "messages" | "reads">): void {
    if (this.isStopped) return;
    const { logId, latest, openings } = this;
    this.world.storage.commit(this.writes(), (error) => {
      if (this.isStopped) return;
      if (error === undefined && latest !== undefined && latest !== this.stored) {
        this.stored = latest;
        this.host.onState(latest);
      }
      if (openings !== this.openings) return;
      if (error !== undefined) return this.openFromDisk();
      for (const message of messages) this.host.send({ logId, message });
      for (const { id } of reads) this.host.onRead(id);
    });
  }

  /** The record of the voter is written with each state, because it may stand for that state. */
  private writes(): Write[] {
    const { raft, applied, latest, logId, store, isStateUnsaved } = this;
    if (!isStateUnsaved && !this.isVoterUnsaved) return [];
    this.isStateUnsaved = false;
    this.isVoterUnsaved = false;
    const { currentTerm, votedFor } = this.vote;
    const snapshot = applied.state === latest?.state ? { ...applied, state: undefined } : applied;
    const log = raft.log.slice(applied.index - raft.snapshot.index);
    const identity = this.world.storage.identity();
    const voter = putVoterRecord({ logId, store, identity, currentTerm, votedFor, snapshot, log });
    return isStateUnsaved && latest !== undefined ? [voter, putStateRecord(latest)] : [voter];
  }

  private openFromDisk(): void {
    const record = readVoterRecord(this.world.storage);
    this.latest = this.stored;
    this.isStateUnsaved = false;
    if (record === undefined) return this.open("", NOTHING_APPLIED, this.newStore());
    const { logId, store, snapshot } = record;
    const state = snapshot.index === 0 ? undefined : (snapshot.state ?? this.stored?.state);
    if (snapshot.index > 0 && state === undefined) return this.open("", NOTHING_APPLIED, this.newStore());
    this.open(logId, { ...snapshot, state }, store, record);
    this.isVoterUnsaved = false;
  }

  private open(logId: string, snapshot: Applied, store: StoreId, rest = NO_VOTE): void {
    const options = { store, nodes: () => this.host.nodes(), entriesMax: ENTRIES_KEPT };
    this.raft = new Raft({ ...rest, snapshot }, options);
    this.logId = logId;
    this.applied = snapshot;
    this.recent = [];
    this.vote = rest;
    this.isVoterUnsaved = true;
    this.openings++;
  }

  private newStore(): StoreId {
    return `${this.host.self}/${u64(this.world.random).toString(16).padStart(16, "0")}`;
  }

  private fail(message: string): void {
    if (!this.isStopped) this.host.onFatal(message);
    this.isStopped = true;
  }
}

const NO_VOTE: { currentTerm: number; votedFor: StoreId | undefined; log: readonly Entry<Decision>[] } = {
  currentTerm: 0,
  votedFor: undefined,
  log: [],
};
