/**
 * Runs Raft on a node's disk: gives it inputs, applies what it commits, and stores both.
 *
 * Nothing leaves before its commit has called back: no message, not even one to this node, and no new state.
 */

import { u64 } from "../../util/seeded-random.js";
import type { NodeId, World, Write } from "../ports.js";
import { holdsRecords } from "../replica/storage-keys.js";
import { clusterIdOf, isFirstLog } from "./founding.js";
import { Raft } from "./raft.js";
import type { Entry, Input, Message, Output, Snapshot, VoterId } from "./raft-types.js";
import { putStateRecord, putVoterRecord, readVoterRecord, type StateRecord } from "./records.js";
import { apply, type ClusterState, type Decision, isLater, positionOf, recorded } from "./state.js";

type Applied = Snapshot<ClusterState | undefined>;

/** A message of Raft, and the log to which it belongs. */
export interface Envelope {
  readonly logId: string;
  readonly message: Message<Decision, ClusterState | undefined>;
}

interface RaftDriverHost {
  readonly self: NodeId;
  /** The nodes that can get messages now, including this one. */
  nodes(): readonly NodeId[];
  send(envelope: Envelope): void;
  /** What must be stored in one commit with this state. */
  writesBeside?(state: ClusterState): readonly Write[];
  /** Called when a later state is on disk. */
  onState(record: StateRecord): void;
  /** Called when a majority has confirmed that this node still led after the read began. */
  onRead(id: number): void;
  /** Called when this node cannot follow the cluster log, and must stop. */
  onFatal(message: string): void;
}

const NOTHING_APPLIED: Applied = { index: 0, term: 0, configuration: { voters: [] }, state: undefined };
/** How many applied entries stay in memory, so that a follower which is a little behind needs no snapshot. */
const ENTRIES_KEPT = 16;

export class RaftDriver {
  raft!: Raft<Decision, ClusterState | undefined>;
  /** The id of the log that `raft` belongs to; empty if this node has joined none. */
  logId = "";
  /** The state record that is on disk. It is never ahead of `latest`. */
  stored: StateRecord | undefined;
  /**
   * The newest state record, on disk or on its way there. Its state may be ahead of `applied`, because peers hand over
   * committed states.
   */
  private latest: StateRecord | undefined;
  /** The state record that a failed commit had, and the time of that failure, until any later state is stored. */
  private refused: { readonly record: StateRecord; readonly atMs: number } | undefined;
  /** Since when `latest` has been ahead of `stored`. */
  private aheadSinceMs = 0;
  /** A snapshot at the last applied entry. */
  private applied = NOTHING_APPLIED;
  /** Snapshots at the last applied entries, the oldest first; at most `ENTRIES_KEPT`. */
  private recent: Applied[] = [];
  private vote: { currentTerm: number; votedFor: VoterId | undefined } = { currentTerm: 0, votedFor: undefined };
  private isVoterUnsaved = false;
  private isStateUnsaved = false;
  /** How often `raft` was made again. The messages of an earlier generation must not leave. */
  private generation = 0;
  private isStopped = false;
  private readonly hadRecords: boolean;

  /** `stored` is the record by which the node has started. On a failing disk a second read might give another result. */
  constructor(
    private readonly world: World,
    stored: StateRecord | undefined,
    private readonly host: RaftDriverHost,
  ) {
    this.hadRecords = holdsRecords(world.storage);
    this.stored = stored;
    this.openFromDisk();
  }

  get voterId(): VoterId {
    return this.raft.voterId;
  }

  /** Whether this node has joined a log of which it has no state, not even one on its way to the disk. */
  get lacksStateOfLog(): boolean {
    return this.logId > positionOf(this.latest?.state).logId;
  }

  /**
   * The id of the cluster, as far as clients may know it. A client that knows the id uses only nodes that know it too.
   * So the founder of the first log tells it only after the first commit: if the founder died before that, no other node
   * would learn the id, and the client would have no node left.
   */
  get clusterId(): string | undefined {
    const { configuration } = this.applied;
    const isFounding = "founders" in configuration && configuration.founders[0] === this.host.self;
    if (this.stored === undefined || (isFounding && isFirstLog(this.logId))) return undefined;
    return clusterIdOf(this.stored.state);
  }

  /** The step of the newest state, which may still be on its way to the disk. */
  get latestTopologyVersion(): number {
    return this.latest?.state.topology.step ?? 0;
  }

  /**
   * The committed state that the disk has refused within the last `patienceMs`, or has been storing for longer than
   * that. A refusal is renewed as long as it matters, because each frame of a peer that is ahead brings another try.
   */
  unstoredState(patienceMs: number): ClusterState | undefined {
    const { latest, stored, refused } = this;
    if (latest === stored && refused === undefined) return undefined;
    const sinceMs = this.world.clock.nowMs() - patienceMs;
    if (latest !== stored && this.aheadSinceMs < sinceMs) return latest?.state;
    return refused !== undefined && refused.atMs >= sinceMs ? refused.record.state : undefined;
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
    if (hasApplied) this.adopt(this.applied.state);
    this.isVoterUnsaved ||= hasApplied || output.write !== undefined;
    if (hasApplied || output.write !== undefined || output.messages.length + output.reads.length > 0) this.save(output);
    // The leader tells the others at once what is committed: they would wait for its next heartbeat.
    if (hasApplied && this.raft.role === "leader") this.step({ kind: "heartbeat", to: this.host.nodes() });
  }

  receive({ logId, message }: Envelope): void {
    if (logId > this.logId) this.open(logId, NOTHING_APPLIED, this.voterId);
    if (logId === this.logId) this.step({ kind: "received", message });
  }

  /** Takes a committed state from a peer. */
  learn(state: ClusterState): void {
    if (this.isStopped || !this.adopt(state)) return;
    if (state.logId > this.logId) this.open(state.logId, NOTHING_APPLIED, this.voterId);
    this.save({ messages: [], reads: [] });
  }

  /** Begins a new log with this state. Its first election needs all founders. */
  found(state: ClusterState, founders: readonly NodeId[]): void {
    this.open(state.logId, { index: 1, term: 0, configuration: { founders }, state }, this.voterId);
    this.adopt(state);
    this.step({ kind: "timeout" });
  }

  /** Takes a new voter id, which is in no configuration, because the disk may have lost votes. */
  renew(): void {
    if (this.isStopped) return;
    this.open("", NOTHING_APPLIED, this.newVoterId());
    this.save({ messages: [], reads: [] });
  }

  stop(): void {
    this.isStopped = true;
  }

  private applyEntry({ index, term, voters, command }: Entry<Decision> & { index: number }): void {
    let state = this.applied.state;
    if (state !== undefined && voters !== undefined) state = recorded(state, { voters });
    if (state !== undefined && command !== undefined) state = apply(state, command);
    if (state === undefined) return this.fail("the cluster log has an entry of a later release: upgrade this node");
    this.applied = { index, term, configuration: voters ? { voters } : this.applied.configuration, state };
    this.recent.push(this.applied);
    const old = this.recent.length > ENTRIES_KEPT ? this.recent.shift() : undefined;
    if (old !== undefined) this.raft.step({ kind: "compact", index: old.index, state: old.state });
  }

  /** Makes a committed state the latest one, if it is later than that. Returns whether it was. */
  private adopt(state: ClusterState | undefined): boolean {
    const known = this.latest?.state;
    if (state === undefined || isLater(positionOf(known), positionOf(state))) return false;
    if (known !== undefined && !isLater(positionOf(state), positionOf(known))) {
      // An equal state is taken only as the applied one, so that it is stored once.
      if (state === this.applied.state) this.applied = { ...this.applied, state: known };
      return false;
    }
    if (known !== undefined && state.topology.step < known.topology.step) {
      const remedy =
        "if the whole cluster was set back on purpose, move this node's data directory aside and start it; " +
        "if only another node was restored from an old backup, keep this node's directory, and move that node's aside";
      this.fail(`the cluster log was recovered without changes that this node knows: ${remedy}`);
      return false;
    }
    if (this.latest === this.stored) this.aheadSinceMs = this.world.clock.nowMs();
    this.latest = { state, bornStep: this.latest?.bornStep ?? (this.hadRecords ? 1 : state.topology.step) };
    this.isStateUnsaved = true;
    return true;
  }

  private save({ messages, reads }: Pick<Output<Decision, ClusterState | undefined>, "messages" | "reads">): void {
    if (this.isStopped) return;
    const { logId, latest, generation } = this;
    this.world.storage.commit(this.writes(), (error) => {
      if (this.isStopped) return;
      if (latest !== undefined && latest !== this.stored) {
        if (error === undefined) this.onStored(latest);
        else this.refused = { record: latest, atMs: this.world.clock.nowMs() };
      }
      if (generation !== this.generation) return;
      if (error !== undefined) return this.openFromDisk();
      for (const message of messages) this.host.send({ logId, message });
      for (const { id } of reads) this.host.onRead(id);
    });
  }

  private onStored(record: StateRecord): void {
    this.stored = record;
    this.refused = undefined;
    this.aheadSinceMs = this.world.clock.nowMs();
    this.host.onState(record);
  }

  /**
   * The records that are not saved yet. The voter's record is written with each state, because its snapshot may refer
   * to that state.
   */
  private writes(): Write[] {
    const { raft, applied, latest, logId, voterId, isStateUnsaved } = this;
    if (!isStateUnsaved && !this.isVoterUnsaved) return [];
    this.isStateUnsaved = false;
    this.isVoterUnsaved = false;
    const { currentTerm, votedFor } = this.vote;
    const snapshot = applied.state === latest?.state ? { ...applied, state: undefined } : applied;
    const log = raft.log.slice(applied.index - raft.snapshot.index);
    const identity = this.world.storage.identity();
    const voter = putVoterRecord({ logId, voterId, identity, currentTerm, votedFor, snapshot, log });
    if (!isStateUnsaved || latest === undefined) return [voter];
    return [voter, putStateRecord(latest), ...(this.host.writesBeside?.(latest.state) ?? [])];
  }

  private openFromDisk(): void {
    const record = readVoterRecord(this.world.storage);
    this.latest = this.stored;
    this.isStateUnsaved = false;
    if (record === undefined) return this.open("", NOTHING_APPLIED, this.newVoterId());
    const { logId, voterId, snapshot } = record;
    const state = snapshot.index === 0 ? undefined : (snapshot.state ?? this.stored?.state);
    if (snapshot.index > 0 && state === undefined) return this.open("", NOTHING_APPLIED, this.newVoterId());
    this.open(logId, { ...snapshot, state }, voterId, record);
    this.isVoterUnsaved = false;
  }

  private open(logId: string, snapshot: Applied, voterId: VoterId, persistent = NO_VOTE): void {
    const options = { voterId, nodes: () => this.host.nodes(), entriesMax: ENTRIES_KEPT };
    this.raft = new Raft({ ...persistent, snapshot }, options);
    this.logId = logId;
    this.applied = snapshot;
    this.recent = [];
    this.vote = persistent;
    this.isVoterUnsaved = true;
    this.generation++;
  }

  private newVoterId(): VoterId {
    return `${this.host.self}/${u64(this.world.random).toString(16).padStart(16, "0")}`;
  }

  private fail(message: string): void {
    if (!this.isStopped) this.host.onFatal(message);
    this.isStopped = true;
  }
}

const NO_VOTE: { currentTerm: number; votedFor: VoterId | undefined; log: readonly Entry<Decision>[] } = {
  currentTerm: 0,
  votedFor: undefined,
  log: [],
};
