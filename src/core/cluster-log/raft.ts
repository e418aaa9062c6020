/**
 * Raft as a pure state machine: no port, no timer, no Promise. `step` takes one input, and says what to write, to send
 * and to apply.
 *
 * Beyond the paper, from Ongaro's thesis: PreVote (9.6), a leader without a majority steps down (6.2; etcd's
 * CheckQuorum), leadership transfer (3.10), one voter changes at a time (4.1), and reads ask a majority instead of
 * trusting a clock (6.4; etcd's ReadIndex).
 *
 * A node talks to itself by messages too. So its own vote and its own entries count only when they are on its disk.
 */
import type { NodeId } from "../ports.js";
import {
  type Configuration,
  type Entry,
  type Input,
  type Message,
  type MessageBody,
  nodeOfVoter,
  type Output,
  type PersistentState,
  type Snapshot,
  type VoterChange,
  type VoterId,
} from "./raft-types.js";

export type Role = "follower" | "pre-candidate" | "candidate" | "leader";

export interface RaftOptions {
  readonly voterId: VoterId;
  /** All nodes that get the log, including this one. Those that are not voters are learners. */
  readonly nodes: () => readonly NodeId[];
  /** The most entries in one AppendEntries. */
  readonly entriesMax: number;
}

/** The volatile state of a leader. It is made again after each election, and dropped when the leader steps down. */
class LeaderState {
  /**
   * The index of the next entry to send to each node. It is optimistic: a rejection lowers it. It is never below 1 or
   * above `lastIndex + 1`.
   */
  readonly nextIndex = new Map<NodeId, number>();
  /** The highest index up to which each voter's log is known to equal the leader's. It never falls. */
  readonly matchIndex = new Map<VoterId, number>();
  /** The highest read round that each voter has acknowledged. It never falls. */
  readonly ackedReadRound = new Map<VoterId, number>();
  /** The voters that have replied since the last election timeout. The leader steps down unless they are a majority. */
  readonly recentlyActive = new Set<VoterId>();
  /** The present read round. Each read begins a new one, and each AppendEntries carries it. */
  round = 0;
  /** The reads that wait until a majority has acknowledged their round. `index` was the commit index at their start. */
  reads: { id: number; index: number; round: number }[] = [];
}

type Received<Command, State, Kind> = Extract<Message<Command, State>, { kind: Kind }>;

export class Raft<Command, State> {
  role: Role = "follower";
  currentTerm: number;
  /** The leader of `currentTerm`, if this node has heard it. */
  leader: VoterId | undefined;
  /** The highest index that is known to be committed. It never falls, and lies from `snapshot.index` to `lastIndex`. */
  commitIndex: number;
  snapshot: Snapshot<State>;
  /** The entries after the snapshot. The array is replaced, never changed, because an `Output` may still hold it. */
  log: readonly Entry<Command>[];
  readonly voterId: VoterId;
  private votedFor: VoterId | undefined;
  /** Whether a leader has sent a message since the last election timeout. While that is so, PreVotes are refused. */
  private hasHeardLeader = false;
  /** The nodes that have granted their vote, or their PreVote, in this node's latest campaign. */
  private votes = new Set<VoterId>();
  /** The leader's state, which is defined exactly while `role` is "leader". */
  private leaderState: LeaderState | undefined;
  private messages: Message<Command, State>[] = [];
  private reads: { id: number; index: number }[] = [];

  constructor(
    stored: PersistentState<Command, State>,
    private readonly options: RaftOptions,
  ) {
    this.voterId = options.voterId;
    this.currentTerm = stored.currentTerm;
    this.votedFor = stored.votedFor;
    this.snapshot = stored.snapshot;
    this.log = stored.log;
    this.commitIndex = stored.snapshot.index;
  }

  step(input: Input<Command, State>): Output<Command, State> {
    const before = this.persistent();
    const lastApplied = this.commitIndex;
    this.handle(input);
    const after = this.persistent();
    const isSame = (Object.keys(after) as (keyof typeof after)[]).every((name) => after[name] === before[name]);
    const committed = [];
    for (let index = Math.max(lastApplied, this.snapshot.index) + 1; index <= this.commitIndex; index++) {
      committed.push({ ...(this.entryAt(index) as Entry<Command>), index });
    }
    return {
      write: isSame ? undefined : after,
      messages: this.messages.splice(0),
      installed: this.snapshot.index > lastApplied ? this.snapshot : undefined,
      committed,
      reads: this.reads.splice(0),
    };
  }

  get lastIndex(): number {
    return this.snapshot.index + this.log.length;
  }

  entryAt(index: number): Entry<Command> | undefined {
    return this.log[index - this.snapshot.index - 1];
  }

  /** The configuration in force: the newest one in the log, whether it is committed or not. */
  get configuration(): Configuration {
    return this.configurationAt(this.lastIndex);
  }

  get isVoter(): boolean {
    const { configuration } = this;
    if ("founders" in configuration) return configuration.founders.includes(nodeOfVoter(this.voterId));
    return configuration.voters.includes(this.voterId);
  }

  /** Whether this node leads, and knows all that is committed: only an entry of its own term tells it that. */
  get isSettledLeader(): boolean {
    return this.role === "leader" && this.termAt(this.commitIndex) === this.currentTerm;
  }

  /** The index up to which a voter is known to have this leader's log; 0 on a node that does not lead. */
  matchIndexOf(voterId: VoterId): number {
    return this.leaderState?.matchIndex.get(voterId) ?? 0;
  }

  private handle(input: Input<Command, State>): void {
    if (input.kind === "timeout") return this.onTimeout();
    if (input.kind === "received") return this.onMessage(input.message);
    if (input.kind === "compact") return this.compact(input.index, input.state);
    const { leaderState } = this;
    if (leaderState === undefined) return;
    if (input.kind === "heartbeat") return this.replicate(leaderState, input.to);
    if (input.kind === "propose") return this.append(leaderState, { term: this.currentTerm, command: input.command });
    if (input.kind === "read") return this.read(leaderState, input.id);
    if (input.kind === "transfer-leadership") return this.send(input.to, { kind: "timeout-now" });
    this.changeVoters(leaderState, input);
  }

  private onMessage(message: Message<Command, State>): void {
    if (message.toVoter !== undefined && message.toVoter !== this.voterId) return;
    const isPreVote = "isPreVote" in message && message.isPreVote;
    if (message.term > this.currentTerm && !isPreVote) this.becomeFollower(message.term);
    if (message.kind === "stale-term") return;
    // A sender with a stale term is told so. Otherwise it could neither win a PreVote nor help others to.
    const senderTerm = isPreVote && message.kind === "request-vote" ? message.term - 1 : message.term;
    if (senderTerm < this.currentTerm) return this.reply(message.from, { kind: "stale-term" });
    if (message.kind === "request-vote") return this.onRequestVote(message);
    if (message.kind === "vote") return this.onVote(message);
    if (message.kind === "append-entries") return this.onAppendEntries(message);
    if (message.kind === "install-snapshot") return this.onInstallSnapshot(message);
    if (message.kind === "append-entries-reply") return this.onAppendEntriesReply(message);
    // Only TimeoutNow is left. The leader itself asks for this election, so it needs no PreVote.
    if (this.role !== "leader" && this.isVoter) this.campaign(false);
  }

  // Elections

  private onTimeout(): void {
    if (this.leaderState !== undefined) {
      const { recentlyActive } = this.leaderState;
      // CheckQuorum: without a majority this leader steps down, because the others may have another one by now.
      if (!this.isQuorum([this.voterId, ...recentlyActive])) this.becomeFollower(this.currentTerm);
      recentlyActive.clear();
    } else if (this.hasHeardLeader) {
      this.hasHeardLeader = false;
    } else {
      this.leader = undefined;
      // Until a change of the voters is committed, the node that it removes may be the only one that has it. The others
      // may then need its vote, and never get it. So it campaigns, without counting its own vote (thesis, 4.2.2).
      if (this.isVoter || this.isChangingVoters) this.campaign(true);
    }
  }

  /**
   * Begins an election. A PreVote comes first: a node that could not win must not raise the term, and so unseat a good
   * leader.
   */
  private campaign(isPreVote: boolean): void {
    const term = this.currentTerm + 1;
    if (!isPreVote) {
      this.becomeFollower(term);
      this.votedFor = this.voterId;
    }
    this.role = isPreVote ? "pre-candidate" : "candidate";
    this.votes = new Set();
    const last = { lastLogIndex: this.lastIndex, lastLogTerm: this.termAt(this.lastIndex) ?? 0 };
    // Every node responds, and the candidate counts: a new voter may not know yet that it is one.
    for (const node of this.options.nodes()) this.send(node, { kind: "request-vote", isPreVote, ...last }, term);
  }

  private becomeFollower(term: number): void {
    if (term > this.currentTerm) this.votedFor = undefined;
    this.currentTerm = term;
    this.role = "follower";
    this.leader = undefined;
    this.leaderState = undefined;
  }

  private onRequestVote(request: Received<Command, State, "request-vote">): void {
    const { from, isPreVote, term, lastLogIndex, lastLogTerm } = request;
    const ownTerm = this.termAt(this.lastIndex) ?? 0;
    const isUpToDate = lastLogTerm > ownTerm || (lastLogTerm === ownTerm && lastLogIndex >= this.lastIndex);
    if (!isUpToDate) return;
    if (isPreVote) {
      const hasLeader = this.hasHeardLeader || this.role === "leader";
      if (from === this.voterId || !hasLeader) this.reply(from, { kind: "vote", isPreVote }, term);
    } else if (this.votedFor === undefined || this.votedFor === from) {
      this.votedFor = from;
      this.reply(from, { kind: "vote", isPreVote });
    }
  }

  private onVote({ from, isPreVote, term }: Received<Command, State, "vote">): void {
    if (this.role !== (isPreVote ? "pre-candidate" : "candidate")) return;
    if (term !== this.currentTerm + (isPreVote ? 1 : 0)) return;
    this.votes.add(from);
    if (!this.isQuorum([...this.votes])) return;
    if (isPreVote) return this.campaign(false);
    this.role = "leader";
    this.leader = this.voterId;
    this.leaderState = new LeaderState();
    this.append(this.leaderState, { term, voters: this.foundingVoters() });
  }

  /** The voter ids with which the founders have voted, for the very first entry; undefined in all later terms. */
  private foundingVoters(): VoterId[] | undefined {
    const { configuration } = this;
    if (!("founders" in configuration)) return undefined;
    const voterIds = new Map([...this.votes].map((voterId) => [nodeOfVoter(voterId), voterId]));
    return configuration.founders.map((node) => voterIds.get(node) as VoterId);
  }

  /**
   * Whether these voters are a majority. The first election needs all founders: one may have voted, lost its disk, and
   * vote again.
   */
  private isQuorum(voterIds: readonly VoterId[]): boolean {
    const { configuration } = this;
    if ("founders" in configuration) {
      const nodes = voterIds.map(nodeOfVoter);
      return configuration.founders.every((node) => nodes.includes(node));
    }
    return configuration.voters.filter((voter) => voterIds.includes(voter)).length * 2 > configuration.voters.length;
  }

  // Replication

  private append(leaderState: LeaderState, entry: Entry<Command>): void {
    this.log = [...this.log, entry];
    this.replicate(leaderState, this.options.nodes());
  }

  private replicate({ nextIndex, round }: LeaderState, nodes: readonly NodeId[]): void {
    for (const node of nodes) {
      const prevLogIndex = (nextIndex.get(node) ?? this.lastIndex) - 1;
      const prevLogTerm = this.termAt(prevLogIndex);
      if (prevLogTerm === undefined) {
        this.send(node, { kind: "install-snapshot", snapshot: this.snapshot, round });
        continue;
      }
      const first = prevLogIndex - this.snapshot.index;
      const entries = this.log.slice(first, first + this.options.entriesMax);
      const leaderCommit = this.commitIndex;
      this.send(node, { kind: "append-entries", prevLogIndex, prevLogTerm, entries, leaderCommit, round });
    }
  }

  private onAppendEntries(request: Received<Command, State, "append-entries">): void {
    const { from, prevLogIndex, prevLogTerm, entries, leaderCommit, round } = request;
    this.follow(from);
    if (prevLogIndex >= this.snapshot.index && this.termAt(prevLogIndex) !== prevLogTerm) {
      // Halving finds the last common entry in a few rounds, however long the logs differ.
      const index = Math.ceil(Math.min(prevLogIndex, this.lastIndex + 1) / 2);
      return this.reply(from, { kind: "append-entries-reply", success: false, index, round });
    }
    // The log is cut only at an entry that differs: a late message may be shorter than what came since.
    const isNew = (entry: Entry<Command>, index: number) =>
      index > this.snapshot.index && this.termAt(index) !== entry.term;
    const firstNew = entries.findIndex((entry, offset) => isNew(entry, prevLogIndex + 1 + offset));
    if (firstNew >= 0) {
      this.log = [...this.log.slice(0, prevLogIndex + firstNew - this.snapshot.index), ...entries.slice(firstNew)];
    }
    // Entries after those of the message may be another leader's.
    const index = prevLogIndex + entries.length;
    this.commitIndex = Math.max(this.commitIndex, Math.min(leaderCommit, index));
    this.reply(from, { kind: "append-entries-reply", success: true, index, round });
  }

  private onInstallSnapshot({ from, snapshot, round }: Received<Command, State, "install-snapshot">): void {
    this.follow(from);
    if (snapshot.index > this.commitIndex) {
      this.install(snapshot);
      this.commitIndex = snapshot.index;
    }
    this.reply(from, { kind: "append-entries-reply", success: true, index: snapshot.index, round });
  }

  private follow(leader: VoterId): void {
    if (leader === this.voterId) return;
    this.role = "follower";
    this.leader = leader;
    this.hasHeardLeader = true;
  }

  private onAppendEntriesReply({
    from,
    success,
    index,
    round,
  }: Received<Command, State, "append-entries-reply">): void {
    const { leaderState } = this;
    if (leaderState === undefined) return;
    const { recentlyActive, ackedReadRound, matchIndex, nextIndex } = leaderState;
    recentlyActive.add(from);
    ackedReadRound.set(from, Math.max(round, ackedReadRound.get(from) ?? 0));
    if (success) matchIndex.set(from, Math.max(index, matchIndex.get(from) ?? 0));
    nextIndex.set(nodeOfVoter(from), Math.min(this.lastIndex + 1, Math.max(1, success ? index + 1 : index)));
    this.advanceCommitIndex(leaderState);
    this.confirmReads(leaderState);
    if (!this.isVoter && !this.isChangingVoters) this.becomeFollower(this.currentTerm);
  }

  private advanceCommitIndex({ matchIndex }: LeaderState): void {
    for (let index = this.lastIndex; index > this.commitIndex; index--) {
      // An entry of an earlier term may still be replaced, however many have it (the paper's figure 8).
      if (this.termAt(index) !== this.currentTerm) return;
      if (this.isQuorum(votersAtLeast(matchIndex, index))) this.commitIndex = index;
    }
  }

  // Reads

  private read(leaderState: LeaderState, id: number): void {
    if (!this.isSettledLeader) return;
    leaderState.reads.push({ id, index: this.commitIndex, round: ++leaderState.round });
    this.replicate(leaderState, this.options.nodes());
  }

  private confirmReads(leaderState: LeaderState): void {
    const isConfirmed = ({ round }: { round: number }) =>
      this.isQuorum(votersAtLeast(leaderState.ackedReadRound, round));
    this.reads.push(...leaderState.reads.filter(isConfirmed));
    leaderState.reads = leaderState.reads.filter((read) => !isConfirmed(read));
  }

  // Changes of voters

  /**
   * Appends a new configuration. Majorities of two configurations overlap only if they differ by one voter, and no
   * other change is uncommitted.
   */
  private changeVoters(leaderState: LeaderState, { kind, voterId }: VoterChange): void {
    const { configuration } = this;
    if (this.isChangingVoters || !this.isSettledLeader || "founders" in configuration) return;
    if (configuration.voters.includes(voterId) === (kind === "add-voter")) return;
    const others = configuration.voters.filter((voter) => voter !== voterId);
    const voters = kind === "remove-voter" ? others : [...others, voterId];
    if (voters.length > 0) this.append(leaderState, { term: this.currentTerm, voters });
  }

  private get isChangingVoters(): boolean {
    return this.log.slice(this.commitIndex - this.snapshot.index).some(({ voters }) => voters !== undefined);
  }

  private configurationAt(index: number): Configuration {
    const voters = this.log.slice(0, index - this.snapshot.index).findLast((entry) => entry.voters)?.voters;
    return voters === undefined ? this.snapshot.configuration : { voters };
  }

  // Snapshots

  private compact(index: number, state: State): void {
    if (index <= this.snapshot.index || index > this.commitIndex) return;
    this.install({ index, term: this.termAt(index) as number, configuration: this.configurationAt(index), state });
  }

  /** Takes a snapshot as the start of the log. The entries after it stay if they continue it. */
  private install(snapshot: Snapshot<State>): void {
    const continues = this.termAt(snapshot.index) === snapshot.term;
    this.log = continues ? this.log.slice(snapshot.index - this.snapshot.index) : [];
    this.snapshot = snapshot;
  }

  private termAt(index: number): number | undefined {
    return index === this.snapshot.index ? this.snapshot.term : this.entryAt(index)?.term;
  }

  private persistent(): PersistentState<Command, State> {
    return { currentTerm: this.currentTerm, votedFor: this.votedFor, snapshot: this.snapshot, log: this.log };
  }

  private send(to: NodeId, body: MessageBody<Command, State>, term = this.currentTerm): void {
    this.messages.push({ ...body, from: this.voterId, to, term });
  }

  private reply(toVoter: VoterId, body: MessageBody<Command, State>, term = this.currentTerm): void {
    this.messages.push({ ...body, from: this.voterId, to: nodeOfVoter(toVoter), toVoter, term });
  }
}

function votersAtLeast(reached: ReadonlyMap<VoterId, number>, least: number): VoterId[] {
  return [...reached].flatMap(([voterId, value]) => (value >= least ? [voterId] : []));
}
