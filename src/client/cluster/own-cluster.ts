/**
 * Keeps a client with its own cluster. An address is no identity: ports are forwarded, and addresses are used again.
 *
 * Each request names the cluster, and a node of another one refuses it. An address that was learned, or that has refused,
 * gets callers' requests only after it has answered as a member. The given addresses decide which cluster is meant:
 * by their votes until a majority of them has named one (cluster-vote.ts), and afterwards by where they have moved.
 */

import { asBuffer } from "../../util/bytes.js";
import { tryParseJson } from "../../util/exact-json.js";
import { warnOnce } from "../checks/option-checks.js";
import type { Endpoint } from "../connection/endpoint.js";
import { badResponse, type ErrorFacts, errorOf } from "../errors.js";
import type { ClientLimits } from "../limits.js";
import { failureOf } from "../requests/retry.js";
import type { ClientWorld } from "../time/world.js";
import { areOtherClusters, type ClusterIdentity, identityIn, identityText, isSameCluster } from "./cluster-identity.js";
import { ClusterVote } from "./cluster-vote.js";
import type { ClusterFacts } from "./ring-view.js";

/** After the first response, a vote waits this long for the addresses that are silent. */
const VOTE_MS = 500;
/** It waits in steps, so that a stall of this process uses up only one, and the other requests can go on after it. */
const VOTE_STEPS = 5;

/** The addresses that the client knows: see nodes.ts. */
interface Addresses {
  /** The addresses in the option `nodes`. */
  readonly given: readonly Endpoint[];
  /** The addresses in use, whether given or learned from the cluster. */
  readonly nodes: readonly Endpoint[];
  readonly isDestroyed: boolean;
  /** Drops all that was learned, and replaces the endpoints in `given` with new ones. */
  forget(): void;
}

/** What the checks of one address have shown. */
class Findings {
  wasMember = false;
  /** It has got requests before the client knew its cluster, and has not told its own yet. */
  wasUnguarded = false;
  /** The cluster of the last response; undefined if the last check got none. */
  identity: ClusterIdentity | undefined;
  problem: ErrorFacts | undefined;
  /** It has refused a request. If it is a member all the same, then it or its proxy refuses every `Expect`. */
  hasRefused = false;
  /** Nodes before release 0.6.0 know only that header. */
  needsExpect = false;
  underWay: Promise<boolean> | undefined;
  checks = 0;
  dueMs = 0;
}

export class OwnCluster {
  /** Called when the client has left its cluster for another one, or may have read from another one. */
  onSwitch: (() => void) | undefined;
  /** Whether writes have to wait for a vote: none has had a result yet, or the last result is a tie. */
  needsVote: boolean;
  /** Ends the vote under way with the responses so far. */
  private endVote: (() => void) | undefined;
  private readonly votes: ClusterVote;
  private voting: Promise<ErrorFacts | undefined> | undefined;
  private hasVoted = false;
  private isConfirmed: boolean;
  private tie: ErrorFacts | undefined;
  private identity: ClusterIdentity | undefined;
  private readonly findings = new WeakMap<Endpoint, Findings>();
  private reviewing: Promise<void> | undefined;
  private turn = 0;
  private checkPath = "/v1/cluster";

  constructor(
    private readonly nodes: Addresses,
    private readonly limits: ClientLimits,
    private readonly world: ClientWorld,
    private readonly pin: ClusterIdentity | undefined,
    addressCount: number,
  ) {
    this.identity = pin;
    this.votes = new ClusterVote(addressCount, pin?.name);
    this.isConfirmed = addressCount === 1 || pin?.id !== undefined;
    this.needsVote = !this.isConfirmed;
  }

  get isKnown(): boolean {
    return this.identity !== undefined;
  }

  /** Whether a node of the right name has no id yet, as in the first moments of a cluster or of a new disk. */
  get expectsMember(): boolean {
    return this.nodes.nodes.some((endpoint) => {
      const { identity } = this.findingsOf(endpoint);
      return !endpoint.isTrusted && identity !== undefined && this.mayBeWiped(identity);
    });
  }

  headersFor(endpoint: Endpoint): readonly string[] {
    const { identity } = this;
    const findings = this.findingsOf(endpoint);
    findings.wasUnguarded ||= identity === undefined;
    if (identity === undefined) return [];
    const expect = findings.needsExpect ? ["Expect", `cluster=${identity.name}`] : [];
    return ["Murmur-Cluster", identityText(identity), ...expect];
  }

  /** Takes what a node in use says of its cluster. Throws if that is another one, so that nothing is learned from it. */
  accept(facts: ClusterFacts): void {
    const found = identityIn(facts);
    if (found === undefined) return;
    this.identity ??= found;
    this.adoptId(found);
    if (!isSameCluster(this.identity, found)) {
      for (const endpoint of this.nodes.nodes) void this.check(endpoint);
      throw errorOf({ code: "unavailable", detail: this.mismatch("a node", found) });
    }
    // With the tag, the responses to checks leave the buckets out.
    if (facts.bucketsTag !== undefined) this.checkPath = `/v1/cluster?known=${encodeURIComponent(facts.bucketsTag)}`;
  }

  /** Asks all given addresses for their cluster, in the background. Resolves with the problem if there is a tie. */
  vote(): Promise<ErrorFacts | undefined> {
    this.voting ??= new Promise((resolve) => {
      const { given } = this.nodes;
      const isAway = (endpoint: Endpoint) => this.findingsOf(endpoint).problem?.code === "connection";
      let cancelWait: (() => void) | undefined;
      const end = () => {
        if (this.endVote !== end) return;
        cancelWait?.();
        this.endVote = undefined;
        this.voting = undefined;
        this.hasVoted = true;
        this.countVotes();
        this.needsVote = this.tie !== undefined || (!this.isKnown && given.every(isAway));
        resolve(this.tie);
      };
      const wait = (steps: number) => {
        const next = () => (steps > 1 ? wait(steps - 1) : this.world.soon(end));
        cancelWait = this.world.afterIdle(VOTE_MS / VOTE_STEPS, next);
      };
      const ask = async (endpoint: Endpoint) => {
        const silentAtMs = this.world.nowMs() + this.limits.refreshTimeoutMs;
        await this.check(endpoint);
        // A long stall of this process looks like the silence of an address, so that address is asked once more.
        if (this.endVote === end && isAway(endpoint) && this.world.nowMs() >= silentAtMs) await this.check(endpoint);
        if (this.isConfirmed) end();
        if (this.endVote === end && !isAway(endpoint) && cancelWait === undefined) wait(VOTE_STEPS);
      };
      this.endVote = end;
      void Promise.all(given.map(ask)).then(end);
    });
    return this.voting;
  }

  /** Goes with the majority of the votes so far. A response that comes late may correct an earlier result. */
  private countVotes(): void {
    if (this.isConfirmed || this.nodes.isDestroyed) return;
    const { winner, isConfirmed, tie } = this.votes.count();
    if (!isConfirmed && !this.hasVoted) return;
    this.isConfirmed = isConfirmed;
    this.tie = tie;
    this.needsVote = !isConfirmed && (this.needsVote || tie !== undefined);

    const { identity } = this;
    if (identity !== undefined) {
      if (winner === undefined || !areOtherClusters(identity, winner)) return;
      warnOnce(this.mismatch("the majority of the given addresses", winner), () => "; the client changes to it");
      this.switchTo(winner);
    } else if (winner !== undefined || tie !== undefined) {
      this.identity = winner;
      for (const endpoint of this.nodes.given) {
        const findings = this.findingsOf(endpoint);
        if (winner === undefined || findings.underWay !== undefined) endpoint.distrust();
        else if (findings.identity === undefined) endpoint.markDown();
        else this.judge(endpoint, findings);
      }
    }
  }

  onRefused(endpoint: Endpoint): void {
    if (!this.isKnown) return;
    endpoint.distrust();
    this.findingsOf(endpoint).hasRefused = true;
  }

  /** Checks in the background the addresses that are in doubt, and whose turn has come. */
  tick(nowMs: number): void {
    if (!this.isKnown) return;
    for (const endpoint of this.nodes.given) {
      const { wasMember, dueMs } = this.findingsOf(endpoint);
      if (nowMs < dueMs) continue;
      if (!endpoint.isTrusted) void this.review();
      else if (!wasMember || this.identity?.id === "") void this.check(endpoint);
    }
    this.checkUntrusted(nowMs);
  }

  checkUntrusted(dueByMs: number): void {
    for (const endpoint of this.nodes.nodes) {
      if (!endpoint.isTrusted && dueByMs >= this.findingsOf(endpoint).dueMs) void this.check(endpoint);
    }
  }

  /** Checks all addresses in doubt at once. Resolves when a node may get requests, or else with the reason why none may. */
  async findMember(): Promise<ErrorFacts | undefined> {
    const hasMember = () => this.nodes.nodes.some(({ isTrusted }) => isTrusted);
    const checks = [this.review(), ...this.nodes.nodes.map((endpoint) => this.check(endpoint))];
    await isAnyTrue(checks.map((check) => check.then(hasMember)));
    if (hasMember()) return undefined;
    if (this.tie !== undefined) return this.tie;

    // A node that is away may come back as a member, so its problem counts before that of a stranger.
    const problemsOf = (endpoints: readonly Endpoint[]) =>
      endpoints.flatMap((each) => this.findingsOf(each).problem ?? []);
    const ofGiven = problemsOf(this.nodes.given);
    const [first] = [
      ...ofGiven.filter(({ code }) => code !== "other-cluster"),
      ...ofGiven,
      ...problemsOf(this.nodes.nodes),
    ];
    return first ?? { code: "unavailable", detail: "no node has answered as a member of the cluster" };
  }

  /**
   * The periodic review asks one given address, and the others only if that one is no member. If all nodes did that work
   * at the same moment, a hedged read would find no quick replica.
   */
  async reviewInTurn(): Promise<void> {
    if (!this.isKnown) return;
    const { given } = this.nodes;
    const isMember = await this.check(given[this.turn++ % given.length] as Endpoint);
    if (!isMember) await this.review();
  }

  /** Asks where the given addresses lead now, and follows them. */
  review(): Promise<void> {
    this.reviewing ??= this.followGiven().finally(() => {
      this.reviewing = undefined;
    });
    return this.reviewing;
  }

  private async followGiven(): Promise<void> {
    const { given, nodes } = this.nodes;
    const hasMember = (endpoints: readonly Endpoint[]) => isAnyTrue(endpoints.map((each) => this.check(each)));
    if (!this.isKnown || (await hasMember(given)) || this.pin !== undefined) return;

    // An address that has always led elsewhere must not take the client away while its own nodes restart.
    const former = given.filter((endpoint) => this.findingsOf(endpoint).wasMember);
    const deciding = former.length > 0 ? former : given;
    const moved = deciding.flatMap((endpoint) => this.findingsOf(endpoint).identity ?? []);
    const next = moved.find(({ id }) => id) ?? moved[0];
    if (next === undefined) return;
    const isCertain = 2 * moved.length > deciding.length && !this.mayBeWiped(next);
    if (!isCertain && (await hasMember(nodes.filter((endpoint) => !given.includes(endpoint))))) return;
    if (this.nodes.isDestroyed || given !== this.nodes.given) return;

    const remedy = "; the client forgets the former cluster and follows, unless its option `cluster` pins one";
    warnOnce(this.mismatch("a given address now", next), () => remedy);
    this.votes.clear();
    this.switchTo(next);
    await hasMember(this.nodes.given);
  }

  private switchTo(next: ClusterIdentity): void {
    this.identity = next;
    this.checkPath = "/v1/cluster";
    this.nodes.forget();
    this.onSwitch?.();
  }

  /** Whether the address answers as a member now. */
  private check(endpoint: Endpoint): Promise<boolean> {
    if (this.nodes.isDestroyed) return Promise.resolve(false);
    const findings = this.findingsOf(endpoint);
    findings.underWay ??= this.ask(endpoint, findings).then(() => {
      const { probeMs, probeMsMax } = this.limits;
      findings.underWay = undefined;
      findings.dueMs = this.world.nowMs() + Math.min(probeMsMax, probeMs * 2 ** findings.checks++);
      const isGiven = this.nodes.given.includes(endpoint);
      if (findings.identity !== undefined && (isGiven || endpoint.isTrusted)) this.adoptId(findings.identity);
      if (isGiven) {
        this.votes.cast(endpoint.url, findings.identity, this.identity);
        this.countVotes();
      }
      return this.judge(endpoint, findings);
    });
    return findings.underWay;
  }

  private async ask(endpoint: Endpoint, findings: Findings): Promise<void> {
    try {
      const outcome = await endpoint.askOnNewConnection(this.checkPath, this.limits.refreshTimeoutMs);
      const isAnswered = outcome.kind === "answer" && outcome.status === 200;
      findings.identity = isAnswered ? identityIn(Object(tryParseJson(asBuffer(outcome.body).toString()))) : undefined;
      if (findings.identity !== undefined) findings.problem = undefined;
      else if (isAnswered) findings.problem = badResponse("the name of its cluster", endpoint.url, false);
      else findings.problem = failureOf(outcome, false, endpoint.url);
    } catch (cause) {
      findings.identity = undefined;
      findings.problem = { code: "bad-request", detail: "the function of the option `token` has thrown", cause };
    }
  }

  private judge(endpoint: Endpoint, findings: Findings): boolean {
    const { identity: found } = findings;
    if (found === undefined || this.identity === undefined) return false;

    if (isSameCluster(this.identity, found)) {
      const isOld = found.id === undefined;
      Object.assign(findings, { wasMember: true, wasUnguarded: false, needsExpect: isOld && !findings.hasRefused });
      if (found.id !== "") findings.checks = 0;
      endpoint.isTrusted = true;
      return true;
    }

    endpoint.distrust();
    findings.hasRefused = false;
    const isOther = areOtherClusters(found, this.identity);
    const detail = isOther ? this.mismatch(endpoint.url, found) : `${endpoint.url} is not known as a member yet`;
    findings.problem = { code: isOther ? "other-cluster" : "unavailable", detail, node: endpoint.url };
    if (!isOther || !this.nodes.given.includes(endpoint)) return false;

    if (this.pin !== undefined || !findings.wasMember) warnOnce(detail, () => "; it gets no requests");
    // Before the vote, reads and subscriptions may have gone to this address.
    if (findings.wasUnguarded) this.onSwitch?.();
    findings.wasUnguarded = false;
    return false;
  }

  /** A cluster that was new, or of an earlier release, has told its id. Those that were trusted by name are asked again. */
  private adoptId(found: ClusterIdentity): void {
    if (
      this.identity?.id ||
      found.id === undefined ||
      found.id === this.identity?.id ||
      found.name !== this.identity?.name
    )
      return;
    this.identity = found;
    for (const endpoint of this.nodes.nodes) void this.check(endpoint);
  }

  /** A member with a new disk looks like a node of a new cluster, until its peers have reached it. */
  private mayBeWiped({ name, id }: ClusterIdentity): boolean {
    return id === "" && name === this.identity?.name;
  }

  private mismatch(subject: string, found: ClusterIdentity): string {
    return `${subject} belongs to the cluster ${identityText(found)}, not to ${identityText(this.identity ?? found)}`;
  }

  private findingsOf(endpoint: Endpoint): Findings {
    const findings = this.findings.get(endpoint) ?? new Findings();
    this.findings.set(endpoint, findings);
    return findings;
  }
}

/** Resolves with the first `true`, so that a silent address delays nothing. */
function isAnyTrue(responses: readonly Promise<boolean>[]): Promise<boolean> {
  return Promise.any(responses.map(async (response) => (await response) || Promise.reject())).catch(() => false);
}
