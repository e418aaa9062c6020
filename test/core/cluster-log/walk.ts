/**
 * A random walk over what can happen to a Raft group: lost, doubled and late messages, cuts, crashes, lost disks and
 * changes of voters. It checks the paper's safety properties (figure 3), and that reads are linearizable. When
 * the faults have ended, it demands a leader.
 */
import { Raft } from "../../../src/core/cluster-log/raft.js";
import type { Entry, Input, Message, PersistentState, VoterId } from "../../../src/core/cluster-log/raft-types.js";
import { below, happens, pick, SeededRandom } from "../../../src/util/seeded-random.js";
import { Deadline } from "../../eventually.js";

/** Commands are numbers. The state is the last entry that was applied. */
type State = Entry<number> | undefined;
type Stored = PersistentState<number, State>;
export type Sent = Message<number, State>;

interface RaftNode {
  raft: Raft<number, State>;
  disk: Stored;
  /** What waits for the disk. */
  turns: { write: Stored | undefined; messages: readonly Sent[] }[];
}

const CALM_ROUNDS = 10;

const isSame = (a: State, b: State) => a?.term === b?.term && a?.command === b?.command;

export class Group {
  readonly raftNodes = new Map<string, RaftNode>();
  messages: Sent[] = [];
  /** The committed entries by index, each with the term in which that was first known. */
  readonly committed: { entry: Entry<number>; knownInTerm: number }[] = [];
  readonly leaders = new Map<number, VoterId>();
  /** The highest index that a leader has told its clients. */
  acknowledged = 0;
  reads = 0;
  violation: string | undefined;
  private disks = 0;

  constructor(
    readonly nodes: readonly string[],
    readonly founders: readonly string[],
    private readonly RaftClass = Raft,
  ) {
    for (const node of nodes) this.wipe(node);
  }

  at(node: string): RaftNode {
    return this.raftNodes.get(node) as RaftNode;
  }

  wipe(node: string): void {
    const snapshot = { index: 0, term: 0, configuration: { founders: this.founders }, state: undefined };
    this.open(node, `${node}/${++this.disks}`, { currentTerm: 0, votedFor: undefined, snapshot, log: [] });
  }

  restart(node: string): void {
    this.open(node, this.at(node).raft.voterId, this.at(node).disk);
  }

  private open(node: string, voterId: VoterId, disk: Stored): void {
    const raft = new this.RaftClass(disk, { voterId, nodes: () => this.nodes, entriesMax: 2 });
    this.raftNodes.set(node, { raft, disk, turns: [] });
  }

  step(node: string, input: Input<number, State>): void {
    const { raft, turns } = this.at(node);
    const { write, messages, installed, committed, reads } = raft.step(input);
    turns.push({ write, messages });
    if (raft.commitIndex > raft.lastIndex) this.fail(`${node} has committed more than it has`);
    if (raft.role === "leader") this.checkLeader(raft);
    if (installed && !isSame(installed.state, this.committed[installed.index]?.entry)) this.fail("a foreign snapshot");
    for (const entry of committed) {
      this.committed[entry.index] ??= { entry, knownInTerm: raft.currentTerm };
      if (!isSame(this.committed[entry.index]?.entry, entry)) this.fail(`two entries ${entry.index} are committed`);
    }
    if (raft.role === "leader") this.acknowledged = Math.max(this.acknowledged, raft.commitIndex);
    this.reads += reads.length;
    // The id of a read is what was acknowledged when it began.
    for (const { id, index } of reads) if (index < id) this.fail(`a read saw ${index} after ${id}`);
  }

  private checkLeader(raft: Raft<number, State>): void {
    const known = this.leaders.get(raft.currentTerm);
    if (known !== undefined)
      return known === raft.voterId ? undefined : this.fail(`two leaders: ${known}, ${raft.voterId}`);
    this.leaders.set(raft.currentTerm, raft.voterId);
    this.committed.forEach(({ entry, knownInTerm }, index) => {
      const isOwed = knownInTerm < raft.currentTerm && index > raft.snapshot.index;
      if (isOwed && !isSame(raft.entryAt(index), entry)) this.fail(`the leader ${raft.voterId} lacks entry ${index}`);
    });
  }

  private fail(violation: string): void {
    this.violation ??= violation;
  }

  /** The disk has finished so many turns, and their messages leave. */
  sync(node: string, count = Number.POSITIVE_INFINITY): void {
    const raftNode = this.at(node);
    for (const { write, messages } of raftNode.turns.splice(0, count)) {
      raftNode.disk = write ?? raftNode.disk;
      this.messages.push(...messages);
    }
  }

  /** Begins an election without a PreVote. */
  campaign(node: string): void {
    const { voterId, currentTerm } = this.at(node).raft;
    this.step(node, { kind: "received", message: { kind: "timeout-now", from: voterId, to: node, term: currentTerm } });
  }

  /** Delivers all messages between these nodes, and loses the others. */
  settle(nodes = this.nodes, passes = (_: Sent) => true): void {
    for (const deadline = new Deadline(); ; deadline.check()) {
      for (const node of nodes) this.sync(node);
      const message = this.messages.shift();
      if (message === undefined) return;
      if (nodes.includes(message.to) && passes(message)) this.step(message.to, { kind: "received", message });
    }
  }

  /** Ends all faults. A leader must be found, unless the newest log has lost the disks of most of its voters. */
  demandLeader(): void {
    this.settle();
    for (let round = 0; round < CALM_ROUNDS && this.violation === undefined; round++) {
      for (const node of this.nodes) {
        // A timer that finds no sign of a leader for the second time begins an election.
        for (let time = 0; time < 2; time++) this.passTime(node);
      }
      if (this.nodes.some((node) => this.at(node).raft.isSettledLeader)) return;
    }
    if (this.hasMajority()) this.fail("no leader is found, though most voters run");
  }

  private passTime(node: string): void {
    for (const each of this.nodes) this.step(each, { kind: "heartbeat", to: this.nodes });
    this.settle();
    this.step(node, { kind: "timeout" });
    this.settle();
  }

  private hasMajority(): boolean {
    const rafts = this.nodes.map((node) => this.at(node).raft);
    const lastTermOf = (raft: Raft<number, State>) => raft.log.at(-1)?.term ?? raft.snapshot.term;
    const [newest] = rafts.toSorted((a, b) => lastTermOf(b) - lastTermOf(a) || b.lastIndex - a.lastIndex);
    const { configuration } = newest as Raft<number, State>;
    if ("founders" in configuration) return true;
    const running = configuration.voters.filter((voter) => rafts.some(({ voterId }) => voterId === voter));
    return running.length * 2 > configuration.voters.length;
  }

  /** A log survives only while fewer than half of the founders are empty. */
  mayLose(node: string): boolean {
    const isEmpty = ({ disk }: RaftNode) => disk.snapshot.index + disk.log.length === 0;
    const empty = this.founders.filter((each) => each === node || isEmpty(this.at(each)));
    return !this.founders.includes(node) || empty.length * 2 < this.founders.length;
  }
}

const STEPS = 2000;

export function walk(seed: number, RaftClass = Raft): Group {
  const random = new SeededRandom(seed);
  const any = <Item>(...items: Item[]) => pick(random, items);
  // Rare mistakes need a walk with much of one kind of trouble.
  const trouble = any("all", "all", "voters", "disks");
  const often = (kind: string, ...weights: number[]) =>
    trouble === "all" ? any(...weights) : trouble === kind ? Math.max(...weights) : 0;
  const nodes = ["a", "b", "c", "d", "e"].slice(0, trouble === "voters" ? 5 : any(3, 4, 5));
  const group = new Group(nodes, nodes.slice(0, trouble === "voters" ? 4 : any(1, 2, 3, 3, 4, 5)), RaftClass);
  const loss = any(0, 0.05, 0.3);
  const doubling = any(0, 0.1);
  const newestFirst = any(0, 0.4, 0.8);
  const voterIds = () => nodes.map((node) => group.at(node).raft.voterId);
  let cut = new Set<string>();
  let serial = 0;

  const atLeader = (input: (leader: string) => Input<number, State>) => () => {
    const leaders = nodes.filter((node) => group.at(node).raft.role === "leader");
    if (leaders.length === 0) return;
    const leader = any(...leaders);
    group.step(leader, input(leader));
  };
  const changeVoters = (leader: string): Input<number, State> => {
    const { configuration } = group.at(any(...nodes)).raft;
    const lost =
      "voters" in configuration ? configuration.voters.find((each) => !voterIds().includes(each)) : undefined;
    const voterId = lost ?? any(...voterIds());
    const present = group.at(leader).raft.configuration;
    return { kind: "voters" in present && present.voters.includes(voterId) ? "remove-voter" : "add-voter", voterId };
  };
  const compact = (node: string) => {
    const { raft } = group.at(node);
    group.step(node, { kind: "compact", index: raft.commitIndex, state: raft.entryAt(raft.commitIndex) });
  };
  const deliver = () => {
    const { messages } = group;
    if (messages.length === 0) return;
    const at = happens(random, newestFirst) ? messages.length - 1 : below(random, messages.length);
    const message = messages[at] as Sent;
    if (!happens(random, doubling)) messages.splice(at, 1);
    const from = message.from.slice(0, 1);
    if (from !== message.to && (happens(random, loss) || cut.has(from) !== cut.has(message.to))) return;
    group.step(message.to, { kind: "received", message });
  };
  const events: [weight: number, happen: (node: string) => void][] = [
    [any(10, 30), (node) => group.step(node, { kind: "timeout" })],
    [any(0, 5, 20), (node) => group.campaign(node)],
    [40, atLeader(() => ({ kind: "heartbeat", to: nodes }))],
    [30, atLeader(() => ({ kind: "propose", command: ++serial }))],
    [10, atLeader(() => ({ kind: "read", id: group.acknowledged }))],
    [often("voters", 0, 20, 50), atLeader(changeVoters)],
    [10, compact],
    [often("disks", 1, 5), (node) => group.restart(node)],
    [often("disks", 0, 1, 4), (node) => group.mayLose(node) && group.wipe(node)],
    [10, () => (cut = new Set(happens(random, 0.5) ? [] : nodes.filter(() => happens(random, 0.4))))],
    [250, (node) => group.sync(node, 1 + below(random, group.at(node).turns.length + 1))],
    [600, deliver],
  ];
  const drawn = events.flatMap(([weight, happen]) => Array.from({ length: weight }, () => happen));
  for (let step = 0; step < STEPS && group.violation === undefined; step++) {
    pick(random, drawn)(pick(random, nodes));
    if (group.messages.length > 60) group.messages.splice(0, 20);
  }
  group.demandLeader();
  return group;
}
