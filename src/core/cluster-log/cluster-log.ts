/**
 * The cluster's log on one node: its timers and messages, proposals and reads, and the work of a leader.
 *
 * A proposal needs no answer. It names its revision, so it can be sent to the leader again and again; the history of
 * the next state shows whether it was this one that had an effect.
 */

import { jitter } from "../../util/seeded-random.js";
import type { Limits } from "../config/limits.js";
import type { Cancel, NodeId, World } from "../ports.js";
import type { Layout } from "../ring/layout.js";
import { firstTopology, type Progress } from "../ring/topology.js";
import type { MessageOf, Reply } from "../rpc/messages.js";
import type { Rpc } from "../rpc/rpc.js";
import { Driver, type Envelope } from "./driver.js";
import { decode, encode } from "./encoding.js";
import { firstState, recoveredState } from "./founding.js";
import type { Outcome } from "./log-api.js";
import { highestOldBallotUs, nextCommand, nodesOf, type Report, type Reports } from "./next-command.js";
import { type Answer, ask, type Question } from "./questions.js";
import { nodeOfStore, type StoreId } from "./raft-types.js";
import type { StateRecord } from "./records.js";
import { type ClusterState, type Command, type Decision, isLater, positionOf, refusalOf } from "./state.js";
import { foundersOf, isMajority, voterToToggle } from "./voters.js";

export interface LogParts {
  readonly world: World;
  readonly limits: Limits;
  readonly self: NodeId;
  readonly rpc: Pick<Rpc, "call" | "tell">;
  /** The layout with which the cluster was created. */
  readonly first: Layout;
  readonly address: Report["address"];
  /** The other nodes that are up, also those that wait to be added. */
  peers(): readonly NodeId[];
  progress(): Progress;
  /** The buckets of this node's cluster file, with their placements. */
  fileBuckets(): ClusterState["buckets"];
  onState(record: StateRecord): void;
  onFatal(message: string): void;
}

/** A call that waits for a leader. `attempt` is repeated until it returns true. */
interface Waiting {
  readonly untilMs: number;
  attempt(): boolean;
  giveUp(): void;
}

const TICKS_PER_BEAT = 5;
/** The mean time of the election timer, in beats. */
const ELECTION_BEATS = 3;
/** The timer runs up to so many times longer after failures, and keeps this share of that each time it ends well. */
const BACK_OFF_MAX = 8;
const BACK_OFF_KEPT = 0.9;
/** How often a leader asks for reports while nothing changes, in beats. */
const SURVEY_BEATS = 4;
/** How long a proposal or a read waits: for two elections, and not less on a machine that is slower than its limits. */
const PATIENCE_TIMERS = 4;
const PATIENCE_MS_MIN = 7000;

export class ClusterLog {
  /** What this node tells operators about its store; see `Report.facts`. */
  facts: () => string = () => "";
  private readonly driver: Driver;
  private readonly waiting = new Set<Waiting>();
  /** The reads that wait for a majority, by their ids, which rise. */
  private readonly reads = new Map<number, { readonly untilMs: number; answer(): void }>();
  private lastRead = 0;
  private ticks = 0;
  private electionMs = 0;
  private backOff = 1;
  private lastLeader: NodeId | undefined;
  /** The next survey of a leader, or of the node that would found a log. */
  private surveyMs = 0;
  private isSurveying = false;
  private isFetching = false;
  private cancelTick: Cancel | undefined;

  constructor(private readonly parts: LogParts) {
    const { world, self } = parts;
    this.driver = new Driver(world, {
      self,
      nodes: () => this.nodes(),
      send: (envelope) => this.tell(envelope.message.to, envelope),
      onState: (record) => this.onState(record),
      onRead: (id) => this.reads.get(id)?.answer(),
      onFatal: (message) => parts.onFatal(message),
    });
  }

  get state(): ClusterState | undefined {
    return this.driver.stored?.state;
  }

  get store(): StoreId {
    return this.driver.store;
  }

  get leader(): NodeId | undefined {
    const { leader } = this.driver.raft;
    return leader && nodeOfStore(leader);
  }

  get voters(): readonly StoreId[] {
    const { configuration } = this.driver.raft;
    return "voters" in configuration ? configuration.voters : [];
  }

  get whyNoState(): string {
    const nodes = this.nodes();
    const absent = this.parts.first.members.flatMap(({ id }) => (nodes.includes(id) ? [] : id));
    if (absent.length === 0) return "the cluster's log is being founded: try again in a moment";
    return `the cluster gets its log when all members run this release: start or upgrade ${absent.join(", ")}`;
  }

  /** Runs the timers that are due, and schedules the next tick. */
  tick(): void {
    const { world, limits } = this.parts;
    const nowMs = world.clock.nowMs();
    this.cancelTick = world.clock.after(limits.pingIntervalMs / TICKS_PER_BEAT, () => this.tick());
    if (nowMs >= this.electionMs) this.onElectionTimer(nowMs);
    this.noteLeader();
    if (++this.ticks % TICKS_PER_BEAT === 0) {
      this.driver.step({ kind: "beat", to: this.nodes() });
      this.noteFileBucket();
      for (const [id, { untilMs }] of this.reads) if (nowMs > untilMs) this.reads.delete(id);
    }
    this.attemptAll();
    if (nowMs >= this.surveyMs) this.lookAround();
  }

  /** On a busy machine a round trip may take longer than the timer. So it backs off, until elections succeed. */
  private onElectionTimer(nowMs: number): void {
    const { raft } = this.driver;
    const before = raft.role;
    this.driver.step({ kind: "timeout" });
    const up = this.voters.filter((voter) => this.nodes().includes(nodeOfStore(voter)));
    const couldWin = this.voters.length === 0 || up.length * 2 > this.voters.length;
    const hasFailed = before !== "follower" && raft.role !== "leader" && couldWin;
    this.backOff = Math.min(BACK_OFF_MAX, Math.max(1, this.backOff * (hasFailed ? 2 : BACK_OFF_KEPT)));
    this.electionMs = nowMs + jitter(this.parts.world.random, this.electionTimeMs, 1 / ELECTION_BEATS);
  }

  private get electionTimeMs(): number {
    return this.backOff * ELECTION_BEATS * this.parts.limits.pingIntervalMs;
  }

  private noteLeader(): void {
    const { leader } = this;
    if (leader === undefined || leader === this.lastLeader) return;
    this.lastLeader = leader;
    this.parts.world.log.info(`${leader} leads the cluster's log`, { term: this.driver.raft.currentTerm });
  }

  /** A leader hands over, so that the others need not wait for its beats to be missed. */
  stop(): void {
    const { self } = this.parts;
    const { raft, logId } = this.driver;
    this.cancelTick?.();
    this.driver.stop();
    const heir = raft.role === "leader" ? this.heir() : undefined;
    if (heir !== undefined && heir !== self) {
      this.tell(heir, { logId, message: { kind: "timeout-now", from: this.store, to: heir, term: raft.currentTerm } });
    }
    for (const call of this.waiting) call.giveUp();
    this.waiting.clear();
  }

  /** The store may have lost writes, and so votes. */
  onStoreDoubted(): void {
    this.driver.renew();
  }

  /** A peer knows a later step: this node fetches its state, which needs no leader. */
  fetch(from: NodeId): void {
    if (this.isFetching || !this.canLog(from)) return;
    this.isFetching = true;
    this.askState(from, "state", () => {
      this.isFetching = false;
    });
  }

  onTell({ body }: MessageOf<"log-tell">): void {
    const told = decode<Envelope | Decision>(body);
    if ("message" in told) this.driver.receive(told);
    else if (this.driver.isIdleLeader && told.after === this.state?.revision) {
      this.driver.step({ kind: "propose", command: told });
    }
  }

  onAsk({ body }: MessageOf<"log-ask">, reply: (reply: Reply) => void): void {
    const question = decode<Question>(body);
    const answer = (value: Answer) => reply({ kind: "log-answer", body: encode(value) });
    if (question.kind === "report") return answer({ report: this.report(question.withFacts) });
    if (question.kind === "join") return answer({ state: this.state, first: this.parts.first });
    const id = ++this.lastRead;
    const answerState = () => {
      this.reads.delete(id);
      answer({ state: isLater(positionOf(this.state), question.known) ? this.state : undefined });
    };
    if (question.kind === "state") return answerState();
    const { world, limits } = this.parts;
    this.reads.set(id, { untilMs: world.clock.nowMs() + limits.peerSilenceMsMax, answer: answerState });
    this.driver.step({ kind: "read", id });
  }

  propose(command: Command, after: number, by: string, done: (outcome: Outcome) => void): void {
    if (command.kind === "cancel" && command.aboveUs === undefined) return this.cancel(after, by, done);
    const decision: Decision = { ...command, ...this.signed(by), after, id: this.parts.world.random.u32() };
    const attempt = () => {
      const outcome = this.outcomeOf(decision);
      if (outcome !== undefined) done(outcome);
      else if (this.leader !== undefined && this.oldReleases().length === 0) this.tell(this.leader, decision);
      return outcome !== undefined;
    };
    this.wait(attempt, () => {
      const old = this.oldReleases().join(", ");
      const message = `an earlier release runs on ${old}: upgrade it first`;
      done(old === "" ? { kind: "no-majority" } : { kind: "refused", message });
    });
  }

  read(done: (state: ClusterState | undefined) => void): void {
    let isAsking = false;
    let least: ReturnType<typeof positionOf> | undefined;
    const attempt = () => {
      const isRead = least !== undefined && !isLater(least, positionOf(this.state));
      if (isRead) done(this.state);
      if (least !== undefined || isAsking || this.leader === undefined) return isRead;
      isAsking = true;
      this.askState(this.leader, "read", (answer) => {
        isAsking = false;
        if (answer === undefined) return;
        least = positionOf(answer.state);
        this.attemptAll();
      });
      return false;
    };
    this.wait(attempt, () => done(undefined));
  }

  survey(withFacts: boolean, done: (reports: Reports) => void): void {
    const nodes = this.nodes();
    const reports = new Map<NodeId, Report>();
    let left = nodes.length;
    for (const node of nodes) {
      ask(this.parts.rpc, node, { kind: "report", withFacts }, this.parts.limits.peerSilenceMsMax, (answer) => {
        if (answer?.report !== undefined) reports.set(node, answer.report);
        if (--left === 0) done(reports);
      });
    }
  }

  recover(by: string, done: (outcome: Outcome) => void): void {
    const refuse = (message: string) => done({ kind: "refused", message });
    this.survey(false, (reports) => {
      if (hasMajority(reports)) return refuse("a majority of the log's voters answers, so it needs no recovery");
      const [node, { position }] = newestOf(reports);
      if (position.logId === "") return refuse(this.whyNoState);
      this.askState(node, "state", () => {
        const attempt = () => {
          if (this.state === undefined || isLater(position, positionOf(this.state))) return false;
          this.foundAnew(this.state, by, reports);
          this.read((state) => done({ kind: state === undefined ? "no-majority" : "done" }));
          return true;
        };
        this.wait(attempt, () => refuse(`${node} has the newest state, and does not hand it over: try again`));
      });
    });
  }

  /** Records that were copied must not look as if a majority had accepted them. So new ballots begin above all. */
  private cancel(after: number, by: string, done: (outcome: Outcome) => void): void {
    this.survey(false, (reports) => {
      const aboveUs = this.state === undefined ? 0 : highestOldBallotUs(this.state.topology, reports);
      this.propose({ kind: "cancel", aboveUs }, after, by, done);
    });
  }

  /** Undefined: it is still open. */
  private outcomeOf(decision: Decision): Outcome | undefined {
    const { state } = this;
    if (state === undefined || state.revision < decision.after) return undefined;
    if (state.revision > decision.after) {
      const isOwn = state.history.some((entry) => "decision" in entry && entry.decision.id === decision.id);
      return { kind: isOwn ? "done" : "stale" };
    }
    const message = refusalOf(state, decision);
    return message === undefined ? undefined : { kind: "refused", message };
  }

  /** Until the first change a member can go back to an earlier release, which would never learn of one. */
  private oldReleases(): NodeId[] {
    return this.state?.topology.step === 1 ? this.parts.peers().filter((node) => !this.canLog(node)) : [];
  }

  private wait(attempt: () => boolean, giveUp: () => void): void {
    const untilMs = this.parts.world.clock.nowMs() + Math.max(PATIENCE_MS_MIN, PATIENCE_TIMERS * this.electionTimeMs);
    if (!attempt()) this.waiting.add({ untilMs, attempt, giveUp });
  }

  private attemptAll(): void {
    for (const call of [...this.waiting]) {
      if (!this.waiting.delete(call) || call.attempt()) continue;
      if (this.parts.world.clock.nowMs() < call.untilMs) this.waiting.add(call);
      else call.giveUp();
    }
  }

  private onState(record: StateRecord): void {
    this.parts.onState(record);
    this.surveyMs = 0;
    this.attemptAll();
  }

  /** The leader asks for reports, and so does the first member while there is no leader and all members are up. */
  private lookAround(): void {
    const { world, limits, self, first } = this.parts;
    const { state, driver } = this;
    const topology = state?.topology ?? firstTopology(first);
    const members = nodesOf(topology);
    const mayFound = () => members[0] === self && members.every((node) => this.nodes().includes(node));
    if (this.isSurveying || !(driver.isIdleLeader || (this.leader === undefined && mayFound()))) return;
    const isBusy = state === undefined || topology.phase !== "stable" || topology.leaving.length > 0;
    this.surveyMs = world.clock.nowMs() + (isBusy ? 0 : SURVEY_BEATS * limits.pingIntervalMs);
    this.isSurveying = true;
    this.survey(false, (reports) => {
      this.isSurveying = false;
      const haveAllAnswered = this.state === state && members.every((node) => reports.has(node));
      if (haveAllAnswered && (!driver.isIdleLeader || hasJoinedLostLog(reports))) this.foundIfLost(reports);
      else if (driver.isIdleLeader) this.lead(this.state as ClusterState, reports);
    });
  }

  private lead(state: ClusterState, reports: Reports): void {
    const store = voterToToggle(state.topology, this.voters, reports);
    const heir = store === this.store ? this.heir() : undefined;
    if (heir !== undefined) return this.driver.step({ kind: "hand-over", to: heir });
    if (store !== undefined) return this.toggleVoter(store);
    const command = nextCommand(state, reports);
    if (command === undefined) return;
    this.driver.step({ kind: "propose", command: { ...command, ...this.signed(), after: state.revision } });
  }

  private toggleVoter(store: StoreId): void {
    this.driver.step({ kind: "toggle-voter", store });
    const change = this.voters.includes(store) ? "becomes a voter" : "ceases to be a voter";
    this.parts.world.log.info(`the store ${store} ${change} of the cluster's log`);
  }

  /**
   * All members have answered. If their stores are no majority of any log, no log can go on anywhere: the cluster is
   * new, upgraded, restored, or has lost the disks of its voters. So a new log needs no operator. A leader gets here
   * only if a member has joined a lost log: that member refuses this one, and follows only a higher name.
   */
  private foundIfLost(reports: Reports): void {
    const { self, first } = this.parts;
    const { state, driver } = this;
    if (!driver.isIdleLeader && (hasMajority(reports) || this.leader !== undefined)) return;
    const [node, { position }] = newestOf(reports);
    const { configuration } = driver.raft;
    if (isLater(position, positionOf(state))) {
      this.fetch(node);
      return;
    }
    const isFounding = "founders" in configuration && configuration.founders.every((each) => reports.has(each));
    if (isFounding && !hasJoinedLostLog(reports)) return;
    if (state !== undefined) return this.foundAnew(state, self, reports);
    const topology = firstTopology(first);
    const founded = firstState(topology, this.parts.fileBuckets(), reports, this.signed(), self);
    driver.found(founded, foundersOf(topology, self, reports));
  }

  private foundAnew(state: ClusterState, by: string, reports: Reports): void {
    const { self, world } = this.parts;
    world.log.warn("the cluster's log has lost the majority of its voters: a new log begins with its newest state");
    const logId = [state.logId, ...joinedLogIds(reports)].reduce((highest, each) => (each > highest ? each : highest));
    const recovered = recoveredState({ ...state, logId }, this.signed(by), self);
    this.driver.found(recovered, foundersOf(state.topology, self, reports));
  }

  /** The log keeps the placement of each bucket: after a change of replication no file would tell it any more. */
  private noteFileBucket(): void {
    const { state, leader } = this;
    if (state === undefined || leader === undefined) return;
    for (const [name, { settings, placement }] of this.parts.fileBuckets()) {
      if (state.buckets.has(name)) continue;
      const command = { kind: "bucket", name, settings, placementInFile: placement } as const;
      return this.tell(leader, { ...command, ...this.signed(), after: state.revision });
    }
  }

  /** Another voter that is up and has all entries. */
  private heir(): NodeId | undefined {
    const { raft } = this.driver;
    const complete = this.voters.filter((voter) => raft.matchIndexOf(voter) === raft.lastIndex).map(nodeOfStore);
    return this.nodes().find((node) => node !== this.parts.self && complete.includes(node));
  }

  private report(withFacts: boolean): Report {
    const { store, voters } = this;
    const facts = withFacts ? this.facts() : undefined;
    const position = positionOf(this.state);
    const report = { ...this.parts.progress(), store, address: this.parts.address, position, voters: [], facts };
    const { raft, logId } = this.driver;
    // A founder whose first state is still being written must not take its own log for a lost one.
    if (logId !== position.logId) return this.driver.lacksStateOfLog ? { ...report, joinedLogId: logId } : report;
    const index = raft.lastIndex;
    return { ...report, voters, last: { term: raft.entryAt(index)?.term ?? raft.snapshot.term, index } };
  }

  private askState(node: NodeId, kind: "state" | "read", onAnswer: (answer: Answer | undefined) => void): void {
    const { rpc, limits } = this.parts;
    ask(rpc, node, { kind, known: positionOf(this.state) }, limits.peerSilenceMsMax, (answer) => {
      if (answer?.state !== undefined) this.driver.learn(answer.state);
      onAnswer(answer);
    });
  }

  private tell(to: NodeId, told: Envelope | Decision): void {
    if (this.canLog(to)) this.parts.rpc.tell(to, { kind: "log-tell", body: encode(told) });
  }

  private nodes(): NodeId[] {
    return [this.parts.self, ...this.parts.peers().filter((node) => this.canLog(node))];
  }

  private canLog(node: NodeId): boolean {
    return node === this.parts.self || this.parts.world.transport.can?.(node, "log") === true;
  }

  private signed(by = this.parts.self): { by: string; atMs: number } {
    return { by, atMs: Math.floor(this.parts.world.clock.wallMs()) };
  }
}

/** The node with the latest state. A node always has its own report. */
function newestOf(reports: Reports): [NodeId, Report] {
  return [...reports].reduce((best, each) => (isLater(each[1].position, best[1].position) ? each : best));
}

function joinedLogIds(reports: Reports): string[] {
  return [...reports.values()].flatMap(({ joinedLogId }) => joinedLogId ?? []);
}

/** Whether a node has joined a log of which no node has a state: its founder has lost its disk before it sent one. */
function hasJoinedLostLog(reports: Reports): boolean {
  const { logId } = newestOf(reports)[1].position;
  return joinedLogIds(reports).some((joined) => joined > logId);
}

/** Whether the newest log can elect a leader. The node with most of it decides: it refuses its vote to all others. */
function hasMajority(reports: Reports): boolean {
  const { logId } = newestOf(reports)[1].position;
  const logs = [...reports.values()].flatMap(({ position, last, voters }) =>
    position.logId === logId && last !== undefined ? { ...last, voters } : [],
  );
  const [longest] = logs.sort((a, b) => b.term - a.term || b.index - a.index);
  const following = new Map([...reports].filter(([, { joinedLogId }]) => (joinedLogId ?? "") <= logId));
  return longest !== undefined && isMajority(longest.voters, following);
}
