/**
 * Keeps a client from using the wrong cluster. An address may lead to another cluster than it once did, because ports
 * are forwarded and addresses are used again.
 *
 * Each request names the client's cluster, and a node of another cluster refuses it. Three things build on that:
 *
 * - A *check* asks one address for its cluster. An address that the client has learned, or that has refused a request,
 *   is *trusted* with requests only after a check has shown a member of the client's cluster.
 * - A *vote* tells a new client which cluster is its own: the one that most given addresses lead to (cluster-vote.ts).
 * - A *review* checks the given addresses again later. While most of them lead to another cluster, all calls fail,
 *   unless the option `cluster` has *pinned* one. The client never follows them.
 */

import { asBuffer } from "../../util/bytes.js";
import { tryParseJson } from "../../util/exact-json.js";
import { warnOnce } from "../checks/option-checks.js";
import type { Endpoint } from "../connection/endpoint.js";
import { badResponse, type ErrorFacts, errorOf } from "../errors.js";
import type { ClientLimits } from "../limits.js";
import { failureOf } from "../requests/attempt-failure.js";
import { mayBeForCaller } from "../requests/foreign-responses.js";
import type { ClientWorld } from "../time/world.js";
import { areOtherClusters, type ClusterIdentity, identityIn, identityText, isSameCluster } from "./cluster-identity.js";
import { ClusterVote } from "./cluster-vote.js";
import { versionRefusal } from "./node-version.js";
import type { ClusterFacts } from "./ring-view.js";

/** After the first response, a vote waits this long for the addresses that are silent. */
const VOTE_MS = 500;
/** The wait is divided into steps, so that a stall of this process uses up one step and not the whole time. */
const VOTE_STEPS = 5;
/** A read spends at most this share of its timeout on that wait, and so does a write if the cluster's name is pinned. */
const VOTE_SHARE_OF_TIMEOUT = 1 / 4;

const WHOLE_CLUSTER = "/v1/cluster";
const REMEDY =
  "a client never changes its cluster: correct its addresses, or restart the application if it should use the other cluster";

/** The addresses that the client knows: see nodes.ts. */
interface Addresses {
  /** The addresses in the option `nodes`. */
  readonly given: readonly Endpoint[];
  /** The addresses in use, whether given or learned from the cluster. */
  readonly nodes: readonly Endpoint[];
  readonly isDestroyed: boolean;
  /** Gets what a member has said of the cluster, while the ring is not learned yet. */
  onEarlyFacts(facts: Partial<ClusterFacts>): void;
  /** Gets the datacenter of the member that a check has found at an address. */
  onLocated(endpoint: Endpoint, datacenter: string): void;
}

/** What the checks of one address have shown. */
class Findings {
  /** The cluster that the last check has found. If it has found none, `problem` says why. */
  identity: ClusterIdentity | undefined;
  problem: (ErrorFacts & { readonly isForeign?: boolean }) | undefined;
  /** What the last check has returned if it has asked for all buckets, until that is passed on. */
  facts: Partial<ClusterFacts> | undefined;
  /** The datacenter of the node that the last check has found. */
  datacenter: string | undefined;
  /** Whether any check has found a member of the client's cluster. */
  wasMember = false;
  /** Why the node that the last check has found is too old for this client. */
  tooOld: string | undefined;
  checking: Promise<boolean> | undefined;
  /** The number of checks since one has found a member. Each of them doubles the wait for the next. */
  checks = 0;
  nextCheckMs = 0;
}

export class OwnCluster {
  /** The client's cluster; undefined until a pin, a vote or a node has named it. */
  private identity: ClusterIdentity | undefined;
  private readonly findings = new WeakMap<Endpoint, Findings>();
  private checkPath = WHOLE_CLUSTER;

  /** Whether calls have to wait for a vote: no vote has had a result yet, or the last result is a refusal. */
  needsVote: boolean;
  private readonly votes: ClusterVote;
  private voting: Promise<ErrorFacts | undefined> | undefined;
  /** When the first address has taken part in the latest vote. */
  private firstVoteMs: Promise<number> | undefined;
  /** Whether the client has stopped waiting for its first vote, with or without a result. */
  hasVoted: boolean;
  /** Whether most addresses have once named the client's cluster, so that a later tie does not count. */
  private isConfirmed: boolean;
  /** The error for calls while no cluster has a majority, or another one than the client's. */
  private refusal: ErrorFacts | undefined;

  private periodicReviews = 0;

  constructor(
    private readonly addresses: Addresses,
    private readonly limits: ClientLimits,
    private readonly world: ClientWorld,
    private readonly pin: ClusterIdentity | undefined,
    addressCount: number,
  ) {
    this.identity = pin;
    this.votes = new ClusterVote(addressCount, pin?.name);
    this.isConfirmed = addressCount === 1 || pin?.id !== undefined;
    this.hasVoted = this.isConfirmed;
    this.needsVote = !this.isConfirmed;
  }

  get isKnown(): boolean {
    return this.identity !== undefined;
  }

  /** Whether an untrusted node may soon be a member: it names the client's cluster, but has not learned the id yet. */
  get expectsMember(): boolean {
    return this.addresses.nodes.some((endpoint) => {
      const { identity } = this.findingsOf(endpoint);
      return !endpoint.isTrusted && identity !== undefined && this.mayBeWiped(identity);
    });
  }

  /** Whether a response from this address counts, although its request was sent before the vote. */
  vouchesFor(endpoint: Endpoint): boolean {
    if (this.identity === undefined) return true;
    const { identity: found } = this.findingsOf(endpoint);
    return endpoint.isTrusted && found !== undefined && isSameCluster(this.identity, found);
  }

  /** As `vouchesFor`, but waits for a check under way, because a vote ends as soon as a majority has responded. */
  async vouchesAfterCheck(endpoint: Endpoint): Promise<boolean> {
    if (!this.vouchesFor(endpoint)) await this.findingsOf(endpoint).checking;
    return this.vouchesFor(endpoint);
  }

  /** The headers with which a request names the client's cluster. */
  headersFor(): readonly string[] {
    const { identity } = this;
    return identity === undefined ? [] : ["Murmur-Cluster", identityText(identity)];
  }

  /** Called before the client learns from a node's description of the cluster. Throws if it must not use that node. */
  accept(facts: ClusterFacts): void {
    const found = identityIn(facts);
    if (found === undefined) return;
    this.identity ??= found;
    this.adoptId(found);
    const isOwn = isSameCluster(this.identity, found);
    const detail = isOwn ? versionRefusal(facts.self ?? "a node", facts.version) : this.mismatch("a node", found);
    if (detail !== undefined) {
      for (const endpoint of this.addresses.nodes) {
        // Any address that no check has passed may be that of the old node.
        if (isOwn && !this.findingsOf(endpoint).wasMember) endpoint.distrust();
        void this.check(endpoint);
      }
      throw errorOf({ code: "unavailable", detail });
    }
    // With the tag, the responses to checks leave the buckets out.
    if (facts.bucketsTag !== undefined) this.checkPath = `/v1/cluster?known=${encodeURIComponent(facts.bucketsTag)}`;
  }

  /** Holds a vote, or joins the one under way. Resolves with the refusal, if there is one. */
  vote(): Promise<ErrorFacts | undefined> {
    this.voting ??= new Promise((resolve) => {
      const { given } = this.addresses;
      this.collectVotes(() => {
        this.voting = undefined;
        this.hasVoted = true;
        this.countVotes();
        const hasReachedNobody = !this.isKnown && given.every((endpoint) => this.isUnreachable(endpoint));
        this.needsVote = this.refusal !== undefined || hasReachedNobody;
        resolve(this.refusal);
      });
    });
    return this.voting;
  }

  /**
   * The vote as a call with this timeout waits for it. A read, and any call with a pinned name, may go by the majority
   * so far. The vote goes on for the calls that have more time.
   */
  voteWithin(timeoutMs: number, isWrite: boolean): Promise<ErrorFacts | undefined> {
    const vote = this.vote();
    const waitMs = VOTE_SHARE_OF_TIMEOUT * timeoutMs;
    if ((isWrite && this.pin === undefined) || this.firstVoteMs === undefined || waitMs >= VOTE_MS) return vote;
    return Promise.race([vote, this.firstVoteMs.then((firstMs) => this.interimResult(firstMs + waitMs))]);
  }

  private async interimResult(dueMs: number): Promise<ErrorFacts | undefined> {
    const leftMs = dueMs - this.world.nowMs();
    await new Promise<void>((end) => (leftMs > 0 ? afterSteps(this.world, leftMs, end) : this.world.soon(end)));
    this.hasVoted = true;
    this.countVotes();
    return this.refusal;
  }

  /**
   * Checks all given addresses, which casts their votes. Calls `onEnd` once: when a majority agrees, when all checks
   * have ended, or `VOTE_MS` after the first response.
   */
  private collectVotes(onEnd: () => void): void {
    let isOver = false;
    let cancelWait: (() => void) | undefined;
    const end = () => {
      if (isOver) return;
      isOver = true;
      cancelWait?.();
      onEnd();
    };

    const { promise: firstVoteMs, resolve: onVote } = Promise.withResolvers<number>();
    this.firstVoteMs = firstVoteMs;

    const collect = async (endpoint: Endpoint) => {
      const deadlineMs = this.world.nowMs() + this.limits.refreshTimeoutMs;
      await this.check(endpoint);
      // A long stall of this process looks like a timeout of the address, so that address is checked once more.
      if (!isOver && this.isUnreachable(endpoint) && this.world.nowMs() >= deadlineMs) await this.check(endpoint);
      if (this.isConfirmed && this.refusal === undefined) end();
      const isFirstResponse = !this.isUnreachable(endpoint) && cancelWait === undefined;
      if (!isOver && isFirstResponse) cancelWait = afterSteps(this.world, VOTE_MS, end);
      const name = this.findingsOf(endpoint).identity?.name;
      if (name !== undefined && name === (this.pin?.name ?? name)) onVote(this.world.nowMs());
    };
    void Promise.all(this.addresses.given.map(collect)).then(end);
  }

  /** Acts on the majority of the votes so far. The first result gives the client its cluster for good. */
  private countVotes(): void {
    if (this.pin?.id !== undefined || this.addresses.isDestroyed) return;
    const { winner, isConfirmed, tie } = this.votes.count();
    if (!isConfirmed && !this.hasVoted) return;
    if (this.identity === undefined && (winner ?? tie) !== undefined) this.applyFirstResult(winner);
    if (winner !== undefined && this.identity?.id === undefined) this.adoptId(winner);

    if (winner !== undefined && areOtherClusters(this.identity as ClusterIdentity, winner)) {
      const detail = `${this.mismatch("the majority of the given addresses", winner)}; ${REMEDY}`;
      this.refusal = { code: "other-cluster", detail };
    } else {
      this.isConfirmed ||= isConfirmed;
      this.refusal = this.isConfirmed ? undefined : tie;
    }
    this.needsVote = this.refusal !== undefined || (this.needsVote && !this.isConfirmed);
  }

  /** Until now, all given addresses were trusted without a check. After a tie, `winner` is undefined and none is. */
  private applyFirstResult(winner: ClusterIdentity | undefined): void {
    this.identity = winner;
    for (const endpoint of this.addresses.given) {
      const findings = this.findingsOf(endpoint);
      if (winner === undefined || findings.checking !== undefined) endpoint.distrust();
      else if (findings.identity === undefined) endpoint.markDown();
      else this.updateTrust(endpoint, findings);
    }
  }

  /** Called when an address has refused a request because of the cluster that the request named. */
  onRefused(endpoint: Endpoint): void {
    if (this.isKnown) endpoint.distrust();
  }

  /** Begins the checks that are due: of untrusted addresses, and of given ones that are trusted without proof. */
  tick(nowMs: number): void {
    if (!this.isKnown) return;
    for (const endpoint of this.addresses.given) {
      const { wasMember, nextCheckMs } = this.findingsOf(endpoint);
      if (nowMs < nextCheckMs) continue;
      if (!endpoint.isTrusted) void this.review();
      else if (!wasMember || this.identity?.id === "") void this.check(endpoint);
    }
    this.checkUntrusted(nowMs);
  }

  checkUntrusted(dueByMs: number): void {
    for (const endpoint of this.addresses.nodes) {
      if (!endpoint.isTrusted && dueByMs >= this.findingsOf(endpoint).nextCheckMs) void this.check(endpoint);
    }
  }

  /** Checks all addresses at once. Resolves as soon as one is trusted, or else with the reason why none is. */
  async findMember(): Promise<ErrorFacts | undefined> {
    const hasMember = () => this.addresses.nodes.some(({ isTrusted }) => isTrusted);
    const checks = [this.review(), ...this.addresses.nodes.map((endpoint) => this.check(endpoint))];
    await isAnyTrue(checks.map((check) => check.then(hasMember)));
    if (hasMember()) return undefined;
    if (this.refusal !== undefined) return this.refusal;

    // An unreachable node may come back as a member, so its problem is reported first, and the call may be retried.
    const problemsOf = (endpoints: readonly Endpoint[]) =>
      endpoints.flatMap((each) => this.findingsOf(each).problem ?? []);
    const ofGiven = problemsOf(this.addresses.given);
    const [first] = [
      ...ofGiven.filter(({ code }) => code !== "other-cluster"),
      ...ofGiven,
      ...problemsOf(this.addresses.nodes),
    ];
    return first ?? { code: "unavailable", detail: "no node has answered as a member of the cluster" };
  }

  /**
   * The periodic review checks one given address, round robin, and the others only if that one is no member. If all
   * nodes served a check at the same moment, a hedged read would find no quick replica.
   */
  async reviewNextAddress(): Promise<void> {
    if (!this.isKnown) return;
    const { given } = this.addresses;
    const isMember = await this.check(given[this.periodicReviews++ % given.length] as Endpoint);
    if (!isMember) await this.review();
  }

  /** Asks where the given addresses lead now. Resolves as soon as one of them is a member. */
  async review(): Promise<void> {
    if (this.isKnown) await isAnyTrue(this.addresses.given.map((endpoint) => this.check(endpoint)));
  }

  /** Checks whether a node is at an address. A refusal counts, unless another cluster or a proxy without a node sends it. */
  async responds(endpoint: Endpoint): Promise<boolean> {
    await this.check(endpoint);
    const { code, isForeign, status } = this.findingsOf(endpoint).problem ?? {};
    const isAway = code === "connection" || code === "other-cluster" || (isForeign === true && !mayBeForCaller(status));
    if (!isAway) endpoint.onResponse?.();
    return !isAway;
  }

  /** Checks an address, or joins its check under way. Resolves with whether it is a member of the client's cluster. */
  private check(endpoint: Endpoint): Promise<boolean> {
    if (this.addresses.isDestroyed) return Promise.resolve(false);
    const findings = this.findingsOf(endpoint);
    findings.checking ??= this.fetchIdentity(endpoint, findings).then(() => {
      const { probeMs, probeMsMax } = this.limits;
      findings.checking = undefined;
      findings.nextCheckMs = this.world.nowMs() + Math.min(probeMsMax, probeMs * 2 ** findings.checks++);

      const isGiven = this.addresses.given.includes(endpoint);
      // The vote chooses among the clusters of a pinned name, because the quickest address may be out of date.
      const isLeftToVote = this.needsVote && this.identity?.id === undefined;
      const mayTellId = !isLeftToVote && (isGiven || endpoint.isTrusted);
      if (findings.identity !== undefined && mayTellId) this.adoptId(findings.identity);
      if (isGiven) {
        this.votes.cast(endpoint.url, findings.identity, this.identity);
        this.countVotes();
      }
      return this.updateTrust(endpoint, findings);
    });
    return findings.checking;
  }

  private async fetchIdentity(endpoint: Endpoint, findings: Findings): Promise<void> {
    const path = this.checkPath;
    try {
      const outcome = await endpoint.askOnNewConnection(path, this.limits.refreshTimeoutMs);
      const isSuccess = outcome.kind === "response" && outcome.status === 200;
      const facts: Partial<ClusterFacts> = isSuccess ? Object(tryParseJson(asBuffer(outcome.body).toString())) : {};
      findings.identity = identityIn(facts);
      findings.facts = path === WHOLE_CLUSTER ? facts : undefined;
      findings.datacenter = datacenterIn(facts);
      findings.tooOld = versionRefusal(endpoint.url, facts.version);
      if (findings.identity !== undefined) findings.problem = undefined;
      else if (isSuccess) findings.problem = badResponse("the name of its cluster", endpoint.url, false);
      else findings.problem = failureOf(outcome, false, endpoint.url);
    } catch (cause) {
      findings.identity = undefined;
      findings.problem = { code: "bad-request", detail: "the function of the option `token` has thrown", cause };
    }
  }

  /** Trusts or distrusts an address by its last check. Returns whether that check has found a member. */
  private updateTrust(endpoint: Endpoint, findings: Findings): boolean {
    const { identity: found } = findings;
    if (found === undefined || this.identity === undefined) return false;

    if (findings.tooOld !== undefined) {
      endpoint.distrust();
      findings.problem = { code: "unavailable", detail: findings.tooOld, node: endpoint.url };
      return false;
    }

    if (isSameCluster(this.identity, found)) {
      findings.wasMember = true;
      if (findings.facts !== undefined) this.addresses.onEarlyFacts(findings.facts);
      findings.facts = undefined;
      if (found.id !== "") findings.checks = 0;
      endpoint.isTrusted = true;
      if (findings.datacenter !== undefined) this.addresses.onLocated(endpoint, findings.datacenter);
      return true;
    }

    endpoint.distrust();
    const node = endpoint.url;
    if (!areOtherClusters(found, this.identity)) {
      findings.problem = { code: "unavailable", detail: `${node} is not known as a member yet`, node };
      return false;
    }

    const detail = this.mismatch(node, found);
    findings.problem = { code: "other-cluster", detail: `${detail}; ${REMEDY}`, node };
    if (this.addresses.given.includes(endpoint)) warnOnce(detail, () => "; it gets no requests");
    return false;
  }

  /**
   * Completes an identity that has only a name, as that of a new cluster or of a pin has. All addresses
   * are then checked again, because they were trusted by that name alone.
   */
  private adoptId(found: ClusterIdentity): void {
    const own = this.identity;
    const isNewId = found.id !== undefined && found.id !== own?.id;
    if (own?.id || found.name !== own?.name || !isNewId) return;
    this.identity = found;
    for (const endpoint of this.addresses.nodes) void this.check(endpoint);
  }

  /** A member with a new disk looks like a node of a new cluster, until its peers have reached it. */
  private mayBeWiped({ name, id }: ClusterIdentity): boolean {
    return id === "" && name === this.identity?.name;
  }

  private isUnreachable(endpoint: Endpoint): boolean {
    return this.findingsOf(endpoint).problem?.code === "connection";
  }

  private mismatch(subject: string, found: ClusterIdentity): string {
    return `${subject} belongs to the cluster ${identityText(found)}, not to ${identityText(this.identity ?? found)}`;
  }

  private findingsOf(endpoint: Endpoint): Findings {
    return this.findings.getOrInsertComputed(endpoint, () => new Findings());
  }
}

/** The datacenter of the node that has responded. The facts of a check have not been validated. */
function datacenterIn({ nodes, self }: Partial<ClusterFacts>): string | undefined {
  return Array.isArray(nodes) ? nodes.find((member) => member?.node === self)?.datacenter : undefined;
}

/** Waits in `VOTE_STEPS` steps, and then for the responses that have arrived. Returns a function that cancels the steps. */
function afterSteps(world: ClientWorld, waitMs: number, onEnd: () => void): () => void {
  let cancel: () => void;
  const wait = (steps: number) => {
    cancel = world.afterIdle(waitMs / VOTE_STEPS, () => (steps > 1 ? wait(steps - 1) : world.soon(onEnd)));
  };
  wait(VOTE_STEPS);
  return () => cancel();
}

/** Resolves with the first `true`, so that a silent address delays nothing. */
function isAnyTrue(checks: readonly Promise<boolean>[]): Promise<boolean> {
  return Promise.any(checks.map(async (check) => (await check) || Promise.reject())).catch(() => false);
}
