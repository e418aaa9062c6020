/**
 * The cluster log on one node: its timers and messages, proposals and reads, and the work of a leader.
 *
 * A proposal needs no response. It names its revision, so it can be sent to the leader again and again; the history of
 * the next state shows whether it was this one that had an effect.
 */

import { jitter } from "../../util/seeded-random.js";
import { declarationsOf } from "../config/bucket-features.js";
import type { Limits } from "../config/limits.js";
import type { Cancel, NodeId, World, Write } from "../ports.js";
import type { Layout } from "../ring/layout.js";
import { firstTopology, type Progress } from "../ring/topology.js";
import type { MessageOf, Reply } from "../rpc/messages.js";
import type { Rpc } from "../rpc/rpc.js";
import { nextConvertCommand } from "./conversion.js";
import { RaftDriver } from "./driver.js";
import { hasUnfenced } from "./drop.js";
import { decode } from "./encoding.js";
import { firstState, recoveredState } from "./founding.js";
import { ASK_ANOTHER_NODE, BEING_FOUNDED, type ProposalOutcome } from "./log-api.js";
import { hasJoinedLostLog, hasMajority, joinedLogIds, newestOf } from "./lost-log.js";
import {
  declaredCommand,
  type Holding,
  highestOldBallotUs,
  nextCommand,
  nodesOf,
  type ProgressReport,
  type ProgressReports,
  whyCancelWaits,
} from "./next-command.js";
import {
  ask,
  type ClusterLogQuestion,
  type ClusterLogResponse,
  decodeTold,
  encodeResponse,
  encodeTold,
  type ReportQuestion,
  type Told,
} from "./questions.js";
import { nodeOfVoter, type VoterChange, type VoterId } from "./raft-types.js";
import type { StateRecord } from "./records.js";
import { commandToGiveUp, type Reservation, Reservations } from "./reservations.js";
import { type ClusterState, type Command, commandRefusal, type Decision, isLater, positionOf } from "./state.js";
import { foundersOf, nextVoterChange } from "./voters.js";

export interface ClusterLogDeps {
  readonly world: World;
  readonly limits: Limits;
  readonly self: NodeId;
  readonly rpc: Pick<Rpc, "call" | "tell">;
  /** The layout with which the cluster was created. */
  readonly first: Layout;
  /** The record by which this node has started. */
  readonly stored: StateRecord | undefined;
  readonly address: ProgressReport["address"];
  /** The other nodes that are up, also those that wait to be added. */
  peers(): readonly NodeId[];
  progress(): Progress;
  /** The time in microseconds since 1970, corrected if this node knows that its clock is off. */
  nowUs(): number;
  /** The buckets of this node's cluster file, with their placements. */
  fileBuckets(): ClusterState["buckets"];
  /** The creation of a bucket whose keys would otherwise count as dropped; undefined if there is none. */
  keepingCommand?(): Command | undefined;
  /** The command that adds a placement for a bucket of the cluster file; undefined if none is due. */
  placementCommand?(state: ClusterState): Command | undefined;
  /** What must be stored in one commit with this state. */
  writesBeside?(state: ClusterState): readonly Write[];
  /** What this node holds of the buckets with these stored names. */
  holdings?(buckets: readonly string[]): ReadonlyMap<string, Holding>;
  /** Whether this node keeps hints of the bucket with this stored name; undefined while it cannot tell. */
  hasHints?(bucket: string): boolean | undefined;
  /** What this node tells operators about its store; see `ProgressReport.facts`. */
  facts(): string;
  onState(record: StateRecord): void;
  onFatal(message: string): void;
}

/** A call that waits for a leader. `attempt` is repeated until it returns true. */
interface PendingCall {
  readonly untilMs: number;
  attempt(): boolean;
  giveUp(): void;
}

const TICKS_PER_HEARTBEAT = 5;
/** The mean election timeout, in heartbeats. */
const ELECTION_HEARTBEATS = 3;
/** Failed elections make the election timeout up to this many times longer. */
const BACK_OFF_MAX = 8;
/** The share of the back-off that remains after each election timeout without a failure. */
const BACK_OFF_KEPT = 0.9;
/** How often a leader polls the nodes while nothing changes, in heartbeats. */
const POLL_HEARTBEATS = 4;
/** How many election timeouts a proposal or a read waits for a leader: enough for two elections. */
const WAIT_ELECTION_TIMEOUTS = 4;
/** The least time that a proposal or a read waits, for machines that are slower than their limits assume. */
const WAIT_MS_MIN = 7000;
/** After this many election timeouts without a leader, a node asks its peers whether they have a later state. */
const CATCH_UP_ELECTION_TIMEOUTS = 10;
/** A creator waits for a silent node once. After this many such times, it has probably died. */
const RESERVATION_SILENCES = 2;

export class ClusterLog {
  readonly reservations: Reservations;
  private readonly driver: RaftDriver;
  private readonly waiting = new Set<PendingCall>();
  /** The reads that wait for a majority to confirm this leader, by their ids. Ids rise, and are never used again. */
  private readonly reads = new Map<number, { readonly untilMs: number; isBegun?: true; respond(): void }>();
  private lastReadId = 0;
  private ticks = 0;
  private electionDeadlineMs = 0;
  /** The factor by which the election timeout is stretched, from 1 to `BACK_OFF_MAX`. */
  private backOff = 1;
  private lastLeader: NodeId | undefined;
  /** How many election timeouts in a row have passed without a leader. */
  private leaderlessTimeouts = 0;
  /** When the leader, or the node that would found a log, polls the nodes next. */
  private nextPollMs = 0;
  private isPolling = false;
  private isFetching = false;
  /** The latest topology version that a peer's frame has named, while this node waits for Raft to bring it. */
  private awaited: { readonly from: NodeId; readonly step: number; readonly cancel: Cancel } | undefined;
  /** The phase of the running conversion, and when this node has learnt of it. No wall clock may prolong a pause. */
  private conversionPhase: { readonly step: number | undefined; readonly sinceMs: number };
  private cancelTick: Cancel | undefined;

  constructor(private readonly deps: ClusterLogDeps) {
    const { world, self } = deps;
    this.conversionPhase = { step: deps.stored?.state.topology.conversion?.step, sinceMs: world.clock.nowMs() };
    this.reservations = new Reservations(world, deps.stored?.state);
    this.driver = new RaftDriver(world, deps.stored, {
      self,
      nodes: () => this.nodes(),
      send: (envelope) => this.tell(envelope.message.to, envelope),
      writesBeside: (state) => deps.writesBeside?.(state) ?? [],
      onState: (record) => this.onState(record),
      onRead: (id) => this.reads.get(id)?.respond(),
      onFatal: (message) => deps.onFatal(message),
    });
  }

  get state(): ClusterState | undefined {
    return this.driver.stored?.state;
  }

  get clusterId(): string | undefined {
    return this.driver.clusterId;
  }

  get voterId(): VoterId {
    return this.driver.voterId;
  }

  get leader(): NodeId | undefined {
    const { leader } = this.driver.raft;
    return leader && nodeOfVoter(leader);
  }

  get voters(): readonly VoterId[] {
    const { configuration } = this.driver.raft;
    return "voters" in configuration ? configuration.voters : [];
  }

  get whyNoState(): string {
    const nodes = this.nodes();
    const absent = this.deps.first.members.flatMap(({ id }) => (nodes.includes(id) ? [] : id));
    if (absent.length === 0) return BEING_FOUNDED;
    return `the cluster gets its log when all members are up: start ${absent.join(", ")}`;
  }

  /** A node obeys a state only once it is stored, and peers refuse a topology version that is too old. */
  get whyOutdated(): string | undefined {
    const { self, limits } = this.deps;
    const unstored = this.driver.unstoredState(Math.max(limits.requestDeadlineMs, limits.peerSilenceMsMax));
    if (unstored === undefined || unstored.topology.step <= (this.state?.topology.step ?? 0)) return undefined;
    return `the disk of ${self} does not store the latest change of the layout or the buckets: ${ASK_ANOTHER_NODE}`;
  }

  /** Runs the timers that are due, and schedules the next tick. */
  tick(): void {
    const { world, limits } = this.deps;
    const nowMs = world.clock.nowMs();
    this.cancelTick = world.clock.after(limits.pingIntervalMs / TICKS_PER_HEARTBEAT, () => this.tick());
    if (nowMs >= this.electionDeadlineMs) this.onElectionTimer(nowMs);
    this.noteLeader();
    if (++this.ticks % TICKS_PER_HEARTBEAT === 0) {
      this.driver.step({ kind: "heartbeat", to: this.nodes() });
      this.noteFileBucket();
      this.giveUpOldCreation();
      for (const [id, { untilMs }] of this.reads) if (nowMs > untilMs) this.reads.delete(id);
    }
    this.beginReads();
    this.attemptAll();
    if (nowMs >= this.nextPollMs) this.pollNodes();
  }

  /**
   * Handles the election timeout. On a busy machine a round trip may take longer than the timeout, so the timeout backs
   * off until elections succeed.
   */
  private onElectionTimer(nowMs: number): void {
    const { raft } = this.driver;
    const before = raft.role;
    this.driver.step({ kind: "timeout" });
    const up = this.voters.filter((voter) => this.nodes().includes(nodeOfVoter(voter)));
    const couldWin = this.voters.length === 0 || up.length * 2 > this.voters.length;
    const hasFailed = before !== "follower" && raft.role !== "leader" && couldWin;
    this.backOff = Math.min(BACK_OFF_MAX, Math.max(1, this.backOff * (hasFailed ? 2 : BACK_OFF_KEPT)));
    this.electionDeadlineMs = nowMs + jitter(this.deps.world.random, this.electionTimeoutMs, 1 / ELECTION_HEARTBEATS);
    this.catchUpWithoutLeader();
  }

  /**
   * Asks one peer after the other for a later state, if this node has had no leader for long.
   *
   * Only the first member founds a new log. An outdated state may name another node as the first, such as one that has
   * left. The real first member would then wait for that node, and all others would wait for the real one.
   */
  private catchUpWithoutLeader(): void {
    if (this.state === undefined || ++this.leaderlessTimeouts < CATCH_UP_ELECTION_TIMEOUTS) return;
    const peers = this.nodes().slice(1);
    const peer = peers[this.leaderlessTimeouts % peers.length];
    if (peer !== undefined) this.fetch(peer);
  }

  private get electionTimeoutMs(): number {
    return this.backOff * ELECTION_HEARTBEATS * this.deps.limits.pingIntervalMs;
  }

  private noteLeader(): void {
    const { leader } = this;
    if (leader === undefined) return;
    this.leaderlessTimeouts = 0;
    if (leader === this.lastLeader) return;
    this.lastLeader = leader;
    this.deps.world.log.info(`${leader} leads the cluster log`, { term: this.driver.raft.currentTerm });
  }

  /** Stops the timers. A leader transfers its leadership, so that the others need not wait for an election timeout. */
  stop(): void {
    const { self } = this.deps;
    const { raft, logId } = this.driver;
    this.cancelTick?.();
    this.awaited?.cancel();
    this.driver.stop();
    const transferTarget = raft.role === "leader" ? this.transferTarget() : undefined;
    if (transferTarget !== undefined && transferTarget !== self) {
      this.tell(transferTarget, {
        logId,
        message: { kind: "timeout-now", from: this.voterId, to: transferTarget, term: raft.currentTerm },
      });
    }
    for (const call of this.waiting) call.giveUp();
    this.waiting.clear();
  }

  /** The store may have lost writes, and with them votes, so this node takes a new voter id. */
  onStoreDoubted(): void {
    this.driver.renew();
  }

  /**
   * A peer's frame has named a later topology version. Mostly that frame commits the change, or the one that does is on
   * its way. So the state, which has all buckets, is fetched only if Raft has not brought the step by then.
   */
  onLaterTopology(from: NodeId, topologyVersion: number): void {
    if (this.state === undefined) return this.fetch(from);
    if (topologyVersion <= (this.awaited?.step ?? 0)) return;
    const { world, limits } = this.deps;
    const { raft } = this.driver;
    const waitMs = raft.lastIndex > raft.commitIndex ? limits.pingIntervalMs / TICKS_PER_HEARTBEAT : 0;
    const fetchIfUnknown = () => {
      const { awaited } = this;
      this.awaited = undefined;
      if (awaited !== undefined && awaited.step > this.driver.latestTopologyVersion) this.fetch(awaited.from);
    };
    this.awaited = {
      from,
      step: topologyVersion,
      cancel: this.awaited?.cancel ?? world.clock.after(waitMs, fetchIfUnknown),
    };
  }

  /** Fetches the state of a peer that may have a later one. That needs no leader. */
  private fetch(from: NodeId): void {
    if (this.isFetching || !this.isConnected(from)) return;
    this.isFetching = true;
    this.askState(from, "state", () => {
      this.isFetching = false;
    });
  }

  onTell({ body }: MessageOf<"log-tell">): void {
    // The first state tells how old this store is. The leader's snapshot may be from before this node's removal, and
    // would bar its new disk. So the present state, which is on its way, comes first; Raft repeats its messages.
    if (this.state === undefined && this.isFetching) return;
    const told = decodeTold(body);
    if ("message" in told) this.driver.receive(told);
    else if (this.driver.isIdleLeader && told.after === this.state?.revision) {
      this.driver.step({ kind: "propose", command: told });
    }
  }

  onAsk({ body }: MessageOf<"log-ask">, reply: (reply: Reply) => void): void {
    const question = decode<ClusterLogQuestion>(body);
    const respond = (value: ClusterLogResponse) => reply({ kind: "log-answer", body: encodeResponse(value) });
    if (question.kind === "report") return this.onReportAsked(question, (report) => respond({ report }));
    if (question.kind === "join") return respond({ state: this.state, first: this.deps.first });
    const id = ++this.lastReadId;
    const respondWithState = () => {
      this.reads.delete(id);
      respond({ state: isLater(positionOf(this.state), question.known) ? this.state : undefined });
    };
    if (question.kind === "state") return respondWithState();
    const { world, limits } = this.deps;
    this.reads.set(id, { untilMs: world.clock.nowMs() + limits.peerSilenceMsMax, respond: respondWithState });
    this.beginReads();
  }

  private onReportAsked(question: ReportQuestion, respond: (report: ProgressReport) => void): void {
    const { withFacts, buckets, reservation } = question;
    const { deps } = this;
    if (reservation === undefined)
      return respond({ ...this.report(withFacts), holdings: buckets && deps.holdings?.(buckets) });

    const { bucket } = reservation;
    this.reservations.add(reservation, this.state, (isSafe) => {
      const holding = deps.holdings?.([bucket]).get(bucket);
      const hasHints = deps.hasHints?.(bucket);
      const isCertain = isSafe && hasHints !== undefined && holding?.isCertain === true;
      const holdings = holding && new Map([[bucket, { ...holding, isCertain, hasHints: hasHints === true }]]);
      respond({ ...this.report(withFacts), holdings });
    });
  }

  /** Raft drops a read until the leader has committed an entry of its term, and the asker would wait out its timeout. */
  private beginReads(): void {
    for (const [id, read] of this.reads) {
      if (read.isBegun || !this.driver.raft.isSettledLeader) continue;
      read.isBegun = true;
      this.driver.step({ kind: "read", id });
    }
  }

  propose(
    command: Command,
    after: number,
    by: string,
    done: (outcome: ProposalOutcome) => void,
    isWanted = () => true,
  ): void {
    if (command.kind === "cancel" && command.aboveUs === undefined) return this.cancel(after, by, done);
    const decision: Decision = { ...command, ...this.attribution(by), after, id: this.deps.world.random.u32() };
    const attempt = () => {
      const outcome = this.outcomeOf(decision);
      if (outcome !== undefined) done(outcome);
      else if (this.leader !== undefined && isWanted()) this.tell(this.leader, decision);
      return outcome !== undefined;
    };
    this.wait(attempt, () => done({ kind: "no-majority" }));
  }

  read(done: (state: ClusterState | undefined) => void): void {
    let isAsking = false;
    let least: ReturnType<typeof positionOf> | undefined;
    const attempt = () => {
      const isRead = least !== undefined && !isLater(least, positionOf(this.state));
      if (isRead) done(this.state);
      if (least !== undefined || isAsking || this.leader === undefined) return isRead;
      isAsking = true;
      this.askState(this.leader, "read", (response) => {
        isAsking = false;
        if (response === undefined) return;
        least = positionOf(response.state);
        this.attemptAll();
      });
      return false;
    };
    this.wait(attempt, () => done(undefined));
  }

  /** Asks all nodes that are up, including this one, for their reports. Those that do not respond are left out. */
  collectReports(withFacts: boolean, done: (reports: ProgressReports) => void, buckets?: readonly string[]): void {
    this.askAll({ kind: "report", withFacts, buckets }, done);
  }

  /** Collects the reports about one bucket, and has each node reserve it first. */
  reserve(reservation: Reservation, done: (reports: ProgressReports) => void): void {
    this.askAll({ kind: "report", withFacts: false, buckets: [reservation.bucket], reservation }, done);
  }

  private askAll(question: ReportQuestion, done: (reports: ProgressReports) => void): void {
    const { rpc, limits } = this.deps;
    const nodes = this.nodes();
    const reports = new Map<NodeId, ProgressReport>();
    let left = nodes.length;
    for (const node of nodes) {
      ask(rpc, node, question, limits.peerSilenceMsMax, (response) => {
        if (response?.report !== undefined) reports.set(node, response.report);
        if (--left === 0) done(reports);
      });
    }
  }

  recover(by: string, done: (outcome: ProposalOutcome) => void): void {
    const refuse = (message: string) => done({ kind: "refused", message });
    this.collectReports(false, (reports) => {
      if (hasMajority(reports))
        return refuse("a majority of the cluster log's voters answers, so it needs no recovery");
      const [node, { position }] = newestOf(reports);
      if (position.logId === "") return refuse(this.whyNoState);
      this.askState(node, "state", () => {
        const attempt = () => {
          if (this.state === undefined || isLater(position, positionOf(this.state))) return false;
          this.foundAgain(this.state, by, reports);
          this.read((state) => done({ kind: state === undefined ? "no-majority" : "done" }));
          return true;
        };
        this.wait(attempt, () => refuse(`${node} has the newest state, and does not hand it over: try again`));
      });
    });
  }

  /**
   * Proposes to cancel the running change. Paxos records that were copied must not look as if a majority had accepted
   * them, so new ballots begin above all of them.
   */
  private cancel(after: number, by: string, done: (outcome: ProposalOutcome) => void): void {
    this.collectReports(false, (reports) => {
      const topology = this.state?.topology;
      const message = topology && whyCancelWaits(topology, reports, this.deps.nowUs(), this.deps.limits);
      if (message !== undefined) return done({ kind: "refused", message });
      const aboveUs = topology === undefined ? 0 : highestOldBallotUs(topology, reports);
      this.propose({ kind: "cancel", aboveUs }, after, by, done);
    });
  }

  /** What has become of a proposal; undefined while it is still open. */
  private outcomeOf(decision: Decision): ProposalOutcome | undefined {
    const { state } = this;
    if (state === undefined || state.revision < decision.after) return undefined;
    if (state.revision > decision.after) {
      const isOwn = state.history.some((entry) => "decision" in entry && entry.decision.id === decision.id);
      return { kind: isOwn ? "done" : "stale" };
    }
    const message = commandRefusal(state, decision);
    return message === undefined ? undefined : { kind: "refused", message };
  }

  private wait(attempt: () => boolean, giveUp: () => void): void {
    const untilMs =
      this.deps.world.clock.nowMs() + Math.max(WAIT_MS_MIN, WAIT_ELECTION_TIMEOUTS * this.electionTimeoutMs);
    if (!attempt()) this.waiting.add({ untilMs, attempt, giveUp });
  }

  private attemptAll(): void {
    for (const call of [...this.waiting]) {
      if (!this.waiting.delete(call) || call.attempt()) continue;
      if (this.deps.world.clock.nowMs() < call.untilMs && this.whyOutdated === undefined) this.waiting.add(call);
      else call.giveUp();
    }
  }

  private onState(record: StateRecord): void {
    const step = record.state.topology.conversion?.step;
    if (step !== this.conversionPhase.step) this.conversionPhase = { step, sinceMs: this.deps.world.clock.nowMs() };
    this.deps.onState(record);
    this.reservations.onState(record.state);
    this.nextPollMs = 0;
    this.attemptAll();
  }

  /**
   * Collects the nodes' reports, and acts on them. The leader does this, and so does the first member while there is no
   * leader and all members are up.
   */
  private pollNodes(): void {
    const { world, limits, self, first } = this.deps;
    const { state, driver } = this;
    const topology = state?.topology ?? firstTopology(first);
    const members = nodesOf(topology);
    const mayFound = () => members[0] === self && members.every((node) => this.nodes().includes(node));
    if (this.isPolling || !(driver.isIdleLeader || (this.leader === undefined && mayFound()))) return;
    const isBusy =
      state === undefined || topology.phase !== "stable" || topology.leaving.length > 0 || hasUnfenced(topology);
    const isAwaited = isBusy || topology.conversion !== undefined;
    this.nextPollMs = world.clock.nowMs() + (isAwaited ? 0 : POLL_HEARTBEATS * limits.pingIntervalMs);
    this.isPolling = true;
    this.collectReports(false, (reports) => {
      this.isPolling = false;
      const haveAllResponded = this.state === state && members.every((node) => reports.has(node));
      if (haveAllResponded && (!driver.isIdleLeader || hasJoinedLostLog(reports))) this.foundIfLost(reports);
      else if (driver.isIdleLeader) this.lead(this.state as ClusterState, reports);
    });
  }

  private lead(state: ClusterState, reports: ProgressReports): void {
    const change = nextVoterChange(state.topology, this.voters, reports);
    const transferTarget = change?.voterId === this.voterId ? this.transferTarget() : undefined;
    if (transferTarget !== undefined) return this.driver.step({ kind: "transfer-leadership", to: transferTarget });
    if (change !== undefined) return this.changeVoters(change);
    const phaseMs = this.deps.world.clock.nowMs() - this.conversionPhase.sinceMs;
    const command =
      nextConvertCommand(state, reports, phaseMs) ?? nextCommand(state, reports) ?? declaredCommand(state, reports);
    if (command === undefined) return;
    this.driver.step({ kind: "propose", command: { ...command, ...this.attribution(), after: state.revision } });
  }

  private changeVoters(change: VoterChange): void {
    const { voterId } = change;
    this.driver.step(change);
    const effect = this.voters.includes(voterId) ? "becomes a voter" : "ceases to be a voter";
    this.deps.world.log.info(`the store ${voterId} ${effect} of the cluster log`);
  }

  /**
   * Founds a new log if none can go on. All members have responded. If their voter ids are no majority of any log, no
   * log can go on anywhere: the cluster is new, upgraded, restored, or has lost the disks of its voters. So a new log
   * needs no operator. A leader gets here only if a member has joined a lost log: that member refuses this one, and
   * follows only a higher name.
   */
  private foundIfLost(reports: ProgressReports): void {
    const { self, first } = this.deps;
    const { state, driver } = this;
    if (!driver.isIdleLeader && (hasMajority(reports) || this.leader !== undefined)) return;
    const [node, { position }] = newestOf(reports);
    const { configuration } = driver.raft;
    if (isLater(position, positionOf(state))) {
      this.fetch(node);
      return;
    }
    const isFounding = "founders" in configuration && configuration.founders.every((each) => reports.has(each));
    // A node with a new disk may have got only the first snapshot of a log whose first election is long over.
    const hasHadVoters = [...reports.values()].some(
      (report) => report.position.logId === state?.logId && report.voters.length > 0,
    );
    if (isFounding && !hasHadVoters && !hasJoinedLostLog(reports)) return;
    if (state !== undefined) return this.foundAgain(state, self, reports);
    const topology = firstTopology(first);
    const founded = firstState(topology, this.deps.fileBuckets(), reports, this.attribution(), self);
    driver.found(founded, foundersOf(topology, self, reports));
  }

  private foundAgain(state: ClusterState, by: string, reports: ProgressReports): void {
    const { self, world } = this.deps;
    world.log.warn("the cluster log has lost the majority of its voters: a new log begins with its newest state");
    const logId = [state.logId, ...joinedLogIds(reports)].reduce((highest, each) => (each > highest ? each : highest));
    const recovered = recoveredState({ ...state, logId }, this.attribution(by), self);
    this.driver.found(recovered, foundersOf(state.topology, self, reports));
  }

  /**
   * Proposes one bucket of the cluster file that the state lacks. The state keeps the placement of each bucket, because
   * after a change of replication no file would tell it any more. After those come the buckets that have left the file,
   * and the replications that the cluster lacks.
   */
  private noteFileBucket(): void {
    const { state, leader } = this;
    if (state === undefined || leader === undefined) return;
    for (const [name, { settings, placement }] of this.deps.fileBuckets()) {
      if (state.buckets.has(name)) continue;
      const command = { kind: "bucket", name, settings, placementInFile: placement } as const;
      return this.tell(leader, { ...command, ...this.attribution(), after: state.revision });
    }
    const command = this.deps.keepingCommand?.() ?? this.deps.placementCommand?.(state);
    if (command !== undefined) this.tell(leader, { ...command, ...this.attribution(), after: state.revision });
  }

  private giveUpOldCreation(): void {
    const { leader } = this;
    const old = this.reservations.olderThan(RESERVATION_SILENCES * this.deps.limits.peerSilenceMsMax);
    if (old === undefined || leader === undefined) return;
    this.tell(leader, { ...commandToGiveUp(old), ...this.attribution(), after: old.revision });
  }

  /** The node to which leadership can be transferred: another voter that is up and has all entries. */
  private transferTarget(): NodeId | undefined {
    const { raft } = this.driver;
    const complete = this.voters.filter((voter) => raft.matchIndexOf(voter) === raft.lastIndex).map(nodeOfVoter);
    return this.nodes().find((node) => node !== this.deps.self && complete.includes(node));
  }

  private report(withFacts: boolean): ProgressReport {
    const { voterId, voters } = this;
    const facts = withFacts ? this.deps.facts() : undefined;
    const position = positionOf(this.state);
    const declared = declarationsOf([...this.deps.fileBuckets()].map(([name, { settings }]) => [name, settings]));
    const declarations = declared.size === 0 ? undefined : declared;
    const { address } = this.deps;
    const report = { ...this.deps.progress(), voterId, address, position, voters: [], facts, declarations };
    const { raft, logId } = this.driver;
    // A founder whose first state is still being written must not take its own log for a lost one.
    if (logId !== position.logId) return this.driver.lacksStateOfLog ? { ...report, joinedLogId: logId } : report;
    const index = raft.lastIndex;
    return { ...report, voters, last: { term: raft.entryAt(index)?.term ?? raft.snapshot.term, index } };
  }

  private askState(
    node: NodeId,
    kind: "state" | "read",
    onResponse: (response: ClusterLogResponse | undefined) => void,
  ): void {
    const { rpc, limits } = this.deps;
    ask(rpc, node, { kind, known: positionOf(this.state) }, limits.peerSilenceMsMax, (response) => {
      if (response?.state !== undefined) this.driver.learn(response.state);
      onResponse(response);
    });
  }

  private tell(to: NodeId, told: Told): void {
    if (this.isConnected(to)) this.deps.rpc.tell(to, { kind: "log-tell", body: encodeTold(told) });
  }

  private nodes(): NodeId[] {
    return [this.deps.self, ...this.deps.peers().filter((node) => this.isConnected(node))];
  }

  private isConnected(node: NodeId): boolean {
    return node === this.deps.self || this.deps.world.transport.isConnected(node);
  }

  private attribution(by = this.deps.self): { by: string; atMs: number } {
    return { by, atMs: Math.floor(this.deps.world.clock.wallMs()) };
  }
}
