/**
 * Raft as a pure state machine: no port, no timer, no Promise. `step` takes one input, and says what to write, to send
 * and to apply.
 *
 * Beyond the paper, from Ongaro's thesis: trial votes (9.6), a leader without a majority steps down (6.2), it can hand
 * over (3.10), one voter changes at a time (4.1), and reads ask a majority instead of trusting a clock (6.4).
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
  nodeOfStore,
  type Output,
  type PersistentState,
  type Snapshot,
  type StoreId,
} from "./raft-types.js";

export type Role = "follower" | "pre-candidate" | "candidate" | "leader";

export interface RaftOptions {
  readonly store: StoreId;
  /** All nodes that get the log, this one too. Those that are no voters only learn. */
  readonly nodes: () => readonly NodeId[];
  /** Of one message. */
  readonly entriesMax: number;
}

/** What only a leader knows. It ends with its term. */
class Leadership {
  /** By node: the next entry to send. A guess, which answers correct. */
  readonly nextIndex = new Map<NodeId, number>();
  /** By store: up to here its log is known to be the leader's. It never falls. */
  readonly matchIndex = new Map<StoreId, number>();
  /** By store: the last round that it has answered. */
  readonly answeredRound = new Map<StoreId, number>();
  /** Who has answered since the last timeout. */
  readonly heardFrom = new Set<StoreId>();
  round = 0;
  reads: { id: number; index: number; round: number }[] = [];
}

type Received<Command, State, Kind> = Extract<Message<Command, State>, { kind: Kind }>;

export class Raft<Command, State> {
  role: Role = "follower";
  currentTerm: number;
  /** The leader of `currentTerm`, if this node has heard it. */
  leader: StoreId | undefined;
  commitIndex: number;
  snapshot: Snapshot<State>;
  /** It is replaced, never changed: an `Output` may still hold the former one. */
  log: readonly Entry<Command>[];
  readonly store: StoreId;
  private votedFor: StoreId | undefined;
  /** Whether a leader has spoken since the last timeout. */
  private hasHeardLeader = false;
  private votes = new Set<StoreId>();
  private leadership: Leadership | undefined;
  private messages: Message<Command, State>[] = [];
  private reads: { id: number; index: number }[] = [];

  constructor(
    stored: PersistentState<Command, State>,
    private readonly options: RaftOptions,
  ) {
    this.store = options.store;
    this.currentTerm = stored.currentTerm;
    this.votedFor = stored.votedFor;
    this.snapshot = stored.snapshot;
    this.log = stored.log;
    this.commitIndex = stored.snapshot.index;
  }

  step(input: Input<Command, State>): Output<Command, State> {
    const before = this.persistent();
    const lastApplied = this.commitIndex;
    this.take(input);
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

  /** The newest configuration counts, committed or not. */
  get configuration(): Configuration {
    return this.configurationAt(this.lastIndex);
  }

  get isVoter(): boolean {
    const { configuration } = this;
    if ("founders" in configuration) return configuration.founders.includes(nodeOfStore(this.store));
    return configuration.voters.includes(this.store);
  }

  /** Whether this node leads, and knows all that is committed: only an entry of its own term tells it that. */
  get isSettledLeader(): boolean {
    return this.role === "leader" && this.termAt(this.commitIndex) === this.currentTerm;
  }

  /** Of a leader: up to where this store is known to have its log. */
  matchIndexOf(store: StoreId): number {
    return this.leadership?.matchIndex.get(store) ?? 0;
  }

  private take(input: Input<Command, State>): void {
    if (input.kind === "timeout") return this.onTimeout();
    if (input.kind === "received") return this.onMessage(input.message);
    if (input.kind === "compact") return this.compact(input.index, input.state);
    const { leadership } = this;
    if (leadership === undefined) return;
    if (input.kind === "beat") return this.replicate(leadership, input.to);
    if (input.kind === "propose") return this.append(leadership, { term: this.currentTerm, command: input.command });
    if (input.kind === "toggle-voter") return this.toggleVoter(leadership, input.store);
    if (input.kind === "read") return this.read(leadership, input.id);
    this.send(input.to, { kind: "timeout-now" });
  }

  private onMessage(message: Message<Command, State>): void {
    if (message.toStore !== undefined && message.toStore !== this.store) return;
    const isTrial = "isTrial" in message && message.isTrial;
    if (message.term > this.currentTerm && !isTrial) this.becomeFollower(message.term);
    if (message.kind === "late") return;
    // A sender that is behind is told so. Otherwise it could neither win a trial nor help others to.
    const senderTerm = isTrial && message.kind === "request-vote" ? message.term - 1 : message.term;
    if (senderTerm < this.currentTerm) return this.reply(message.from, { kind: "late" });
    if (message.kind === "request-vote") return this.onRequestVote(message);
    if (message.kind === "vote") return this.onVote(message);
    if (message.kind === "append-entries") return this.onAppendEntries(message);
    if (message.kind === "install-snapshot") return this.onInstallSnapshot(message);
    if (message.kind === "appended") return this.onAppended(message);
    if (this.role !== "leader" && this.isVoter) this.campaign(false);
  }

  // Elections

  private onTimeout(): void {
    if (this.leadership !== undefined) {
      const { heardFrom } = this.leadership;
      // The others may have another leader by now.
      if (!this.isQuorum([this.store, ...heardFrom])) this.becomeFollower(this.currentTerm);
      heardFrom.clear();
    } else if (this.hasHeardLeader) {
      this.hasHeardLeader = false;
    } else {
      this.leader = undefined;
      // Until a change of the voters is committed, the node that it removes may be the only one that has it. The others
      // may then need its vote, and never get it. So it campaigns, without counting its own vote (thesis, 4.2.2).
      if (this.isVoter || this.isChangingVoters) this.campaign(true);
    }
  }

  /** A trial comes first: a node that could not win must not raise the term, and so unseat a good leader. */
  private campaign(isTrial: boolean): void {
    const term = this.currentTerm + 1;
    if (!isTrial) {
      this.becomeFollower(term);
      this.votedFor = this.store;
    }
    this.role = isTrial ? "pre-candidate" : "candidate";
    this.votes = new Set();
    const last = { lastLogIndex: this.lastIndex, lastLogTerm: this.termAt(this.lastIndex) ?? 0 };
    // Every node answers, and the candidate counts: a new voter may not know yet that it is one.
    for (const node of this.options.nodes()) this.send(node, { kind: "request-vote", isTrial, ...last }, term);
  }

  private becomeFollower(term: number): void {
    if (term > this.currentTerm) this.votedFor = undefined;
    this.currentTerm = term;
    this.role = "follower";
    this.leader = undefined;
    this.leadership = undefined;
  }

  private onRequestVote(request: Received<Command, State, "request-vote">): void {
    const { from, isTrial, term, lastLogIndex, lastLogTerm } = request;
    const ownTerm = this.termAt(this.lastIndex) ?? 0;
    const isUpToDate = lastLogTerm > ownTerm || (lastLogTerm === ownTerm && lastLogIndex >= this.lastIndex);
    if (!isUpToDate) return;
    if (isTrial) {
      const hasLeader = this.hasHeardLeader || this.role === "leader";
      if (from === this.store || !hasLeader) this.reply(from, { kind: "vote", isTrial }, term);
    } else if (this.votedFor === undefined || this.votedFor === from) {
      this.votedFor = from;
      this.reply(from, { kind: "vote", isTrial });
    }
  }

  private onVote({ from, isTrial, term }: Received<Command, State, "vote">): void {
    if (this.role !== (isTrial ? "pre-candidate" : "candidate")) return;
    if (term !== this.currentTerm + (isTrial ? 1 : 0)) return;
    this.votes.add(from);
    if (!this.isQuorum([...this.votes])) return;
    if (isTrial) return this.campaign(false);
    this.role = "leader";
    this.leader = this.store;
    this.leadership = new Leadership();
    this.append(this.leadership, { term, voters: this.foundingStores() });
  }

  /** The very first entry names the stores with which the founders have voted. */
  private foundingStores(): StoreId[] | undefined {
    const { configuration } = this;
    if (!("founders" in configuration)) return undefined;
    const stores = new Map([...this.votes].map((store) => [nodeOfStore(store), store]));
    return configuration.founders.map((node) => stores.get(node) as StoreId);
  }

  /** Of the founders all are needed: one may have voted, lost its disk, and vote again. */
  private isQuorum(stores: readonly StoreId[]): boolean {
    const { configuration } = this;
    if ("founders" in configuration) {
      const nodes = stores.map(nodeOfStore);
      return configuration.founders.every((node) => nodes.includes(node));
    }
    return configuration.voters.filter((voter) => stores.includes(voter)).length * 2 > configuration.voters.length;
  }

  // Replication

  private append(leadership: Leadership, entry: Entry<Command>): void {
    this.log = [...this.log, entry];
    this.replicate(leadership, this.options.nodes());
  }

  private replicate({ nextIndex, round }: Leadership, nodes: readonly NodeId[]): void {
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
      return this.reply(from, { kind: "appended", success: false, index, round });
    }
    // The log is cut only at an entry that differs: a late message may be shorter than what came since.
    const isNew = (entry: Entry<Command>, index: number) =>
      index > this.snapshot.index && this.termAt(index) !== entry.term;
    const known = entries.findIndex((entry, offset) => isNew(entry, prevLogIndex + 1 + offset));
    if (known >= 0) {
      this.log = [...this.log.slice(0, prevLogIndex + known - this.snapshot.index), ...entries.slice(known)];
    }
    // Entries behind those of the message may be another leader's.
    const index = prevLogIndex + entries.length;
    this.commitIndex = Math.max(this.commitIndex, Math.min(leaderCommit, index));
    this.reply(from, { kind: "appended", success: true, index, round });
  }

  private onInstallSnapshot({ from, snapshot, round }: Received<Command, State, "install-snapshot">): void {
    this.follow(from);
    if (snapshot.index > this.commitIndex) {
      this.install(snapshot);
      this.commitIndex = snapshot.index;
    }
    this.reply(from, { kind: "appended", success: true, index: snapshot.index, round });
  }

  private follow(leader: StoreId): void {
    if (leader === this.store) return;
    this.role = "follower";
    this.leader = leader;
    this.hasHeardLeader = true;
  }

  private onAppended({ from, success, index, round }: Received<Command, State, "appended">): void {
    const { leadership } = this;
    if (leadership === undefined) return;
    const { heardFrom, answeredRound, matchIndex, nextIndex } = leadership;
    heardFrom.add(from);
    answeredRound.set(from, Math.max(round, answeredRound.get(from) ?? 0));
    if (success) matchIndex.set(from, Math.max(index, matchIndex.get(from) ?? 0));
    nextIndex.set(nodeOfStore(from), Math.min(this.lastIndex + 1, Math.max(1, success ? index + 1 : index)));
    this.advanceCommitIndex(leadership);
    this.answerReads(leadership);
    if (!this.isVoter && !this.isChangingVoters) this.becomeFollower(this.currentTerm);
  }

  private advanceCommitIndex({ matchIndex }: Leadership): void {
    for (let index = this.lastIndex; index > this.commitIndex; index--) {
      // An entry of an earlier term may still be replaced, however many have it (the paper's figure 8).
      if (this.termAt(index) !== this.currentTerm) return;
      if (this.isQuorum(storesAtLeast(matchIndex, index))) this.commitIndex = index;
    }
  }

  // Reads

  private read(leadership: Leadership, id: number): void {
    if (!this.isSettledLeader) return;
    leadership.reads.push({ id, index: this.commitIndex, round: ++leadership.round });
    this.replicate(leadership, this.options.nodes());
  }

  private answerReads(leadership: Leadership): void {
    const isConfirmed = ({ round }: { round: number }) => this.isQuorum(storesAtLeast(leadership.answeredRound, round));
    this.reads.push(...leadership.reads.filter(isConfirmed));
    leadership.reads = leadership.reads.filter((read) => !isConfirmed(read));
  }

  // Changes of voters

  /** Majorities of two configurations meet only if they differ by one voter, and no other change is open. */
  private toggleVoter(leadership: Leadership, store: StoreId): void {
    const { configuration } = this;
    if (this.isChangingVoters || !this.isSettledLeader || "founders" in configuration) return;
    const others = configuration.voters.filter((voter) => voter !== store);
    const voters = configuration.voters.includes(store) ? others : [...others, store];
    if (voters.length > 0) this.append(leadership, { term: this.currentTerm, voters });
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

  /** The entries behind the snapshot stay if they continue it. */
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
    this.messages.push({ ...body, from: this.store, to, term });
  }

  private reply(toStore: StoreId, body: MessageBody<Command, State>, term = this.currentTerm): void {
    this.messages.push({ ...body, from: this.store, to: nodeOfStore(toStore), toStore, term });
  }
}

function storesAtLeast(reached: ReadonlyMap<StoreId, number>, least: number): StoreId[] {
  return [...reached].flatMap(([store, value]) => (value >= least ? [store] : []));
}
