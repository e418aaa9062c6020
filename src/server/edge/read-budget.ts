/**
 * The budget of bytes for all reads of a node's clients (`readBytesPendingMax`), from their fetch until the client has
 * them.
 *
 * Nobody knows the size of a read before it has begun. So each read begins at once, and the core reports the sizes that
 * it finds (core/coordinator/allowance.ts). A read that turns out large and has no room drops what it has, waits, and
 * begins again with its size reserved. Small reads therefore never wait behind large ones.
 *
 * A request has an `Account`, and a `Claim` for each thing that it fetches. Requests get room in the order of their
 * age. Those with several claims keep some bytes while they wait for more, so the oldest may exceed the budget:
 * otherwise they could all wait for each other.
 */

import type { Limits } from "../../core/config/limits.js";
import type { Allowance, NoRoom } from "../../core/coordinator/allowance.js";
import type { Meter } from "../../core/ports.js";
import { SizeSampler } from "../../core/queue/size-sampler.js";

/** A request up to this size is small. The number of requests (`requestsPendingMax`) bounds the memory of these. */
export const SMALL_BYTES_MAX: number = 32 * 1024;
/**
 * The share of the budget for fetches that are under way. They have a copy from each replica, and a replica drops the
 * replies that its queue has no room for (`peerQueueBytesMax`).
 */
const FETCHING_SHARE = 1 / 4;
/** The share beyond which reads look up their sizes first. */
const TIGHT_SHARE = 1 / 8;
/** Below that share, one in so many reads looks up its size. */
const SAMPLE_READS = 32;
/** The share that one connection may fill with responses that its client has not read. */
const CLIENT_SHARE = 1 / 2;
/** No request exceeds the budget while the others have this many times the budget. */
const OVERDRAFT_FACTOR = 2;
/** The oldest request may keep this much however low the budget is. It is enough for 100 values of 1 MiB. */
const OLDEST_BYTES_MAX = 128 * 1024 * 1024;
/** Nobody tells the budget when a client has read a response, so it looks this often while reads wait. */
const POLL_MS = 10;

export const NO_ROOM: NoRoom = {
  kind: "overloaded",
  detail:
    "this node has no memory for more large reads at present (readBytesPendingMax); try again, with fewer at once",
};

/** A connection that responds to its requests in their order. */
export interface PipelinedClient {
  /** The bytes of its responses that wait for the client, or for the responses before them. */
  readonly writableLength: number;
  /** Whether the client has read all that was sent, and this request's response is the next one. */
  isWaitingFor(account: Account): boolean;
  /** How many of its requests wait for room. The budget keeps this up to date. */
  waitingRequests: number;
}

/** One request of a client. */
export class Account {
  bytes = 0;
  /** Those of its bytes that the request does not give back while it waits for more. */
  finalBytes = 0;
  waitingClaims = 0;
  isClosed = false;

  constructor(
    readonly budget: ReadBudget,
    /** Older requests have lower ranks. */
    readonly rank: number,
    readonly client: PipelinedClient | undefined,
  ) {}

  /** Gives back the bytes of all claims. */
  close(): void {
    this.budget.add(this, -this.bytes);
    this.isClosed = true;
  }
}

/** The room for one thing that a request fetches, and then keeps. */
export class Claim {
  bytes = 0;
  private finalBytes = 0;

  constructor(
    readonly account: Account,
    /** The requests that wait for this claim. The claim gets the place of the oldest such request. */
    public blocked?: readonly (readonly { readonly account: Account }[])[] | undefined,
  ) {}

  /** Sets the bytes that are kept, whether there is room or not. */
  hold(bytes: number): void {
    this.account.budget.add(this.account, bytes - this.bytes);
    this.bytes = bytes;
    this.account.finalBytes -= this.finalBytes;
    this.finalBytes = 0;
  }

  /** Sets bytes that the request does not give back while it waits for more. */
  holdFinally(bytes: number): void {
    this.hold(bytes);
    this.finalBytes = bytes;
    this.account.finalBytes += bytes;
  }

  get mayGrow(): boolean {
    const { budget } = this.account;
    return budget.isSmall(this.account, 0) || budget.hasRoom(this);
  }

  /** Keeps its bytes, and waits until it may grow. One of the two callbacks follows. */
  wait(waitMs: number, begin: () => void, refuse: () => void): void {
    this.account.budget.enqueue({ claim: this, untilMs: performance.now() + waitMs, begin, refuse });
  }

  /** Fetches something that takes the place of what the claim has kept. `done` is called exactly once. */
  fetch<Outcome>(plan: FetchPlan<Outcome>, done: (outcome: Outcome) => void): void {
    this.hold(0);
    new Fetch(this, plan, done).begin();
  }
}

/** Work that takes memory and changes nothing, so that it can be repeated. */
export interface FetchPlan<Outcome> {
  /** How long the work may wait for room. */
  readonly waitMs: number;
  /** How long the work may first wait for something to fetch. That time does not count. */
  readonly idleMs?: number;
  /** The most bytes that the work may fetch. Its further reads fail as too large. */
  readonly bytesMax?: number | undefined;
  run(allowance: Allowance, waitedMs: number, done: (outcome: Outcome) => void): void;
  /** The bytes of an outcome, or undefined if the work has failed. */
  sizeOf(outcome: Outcome): number | undefined;
  /** Makes the outcome of work that has got no room. */
  refused(): Outcome;
}

/** A fetch in the queue. */
interface Waiter {
  readonly claim: Claim;
  readonly untilMs: number;
  begin(): void;
  refuse(): void;
}

/** Runs a plan until it has had room, or its time is over. */
class Fetch<Outcome> implements Waiter {
  untilMs = 0;
  /** The most that an attempt has asked for. The next one reserves it. */
  private wantedBytes = 0;
  private begunMs = performance.now();

  constructor(
    readonly claim: Claim,
    private readonly plan: FetchPlan<Outcome>,
    private readonly done: (outcome: Outcome) => void,
  ) {}

  begin(): void {
    const attempt = new Attempt(this.claim, this.wantedBytes, this.plan.bytesMax);
    const waitedMs = this.untilMs === 0 ? 0 : performance.now() - this.begunMs;
    this.plan.run(attempt, waitedMs, (outcome) => {
      if (attempt.end(this.plan.sizeOf(outcome))) return this.done(outcome);
      this.wantedBytes = Math.max(attempt.wantedBytes, this.wantedBytes);
      if (this.untilMs === 0) this.begunMs = Math.min(performance.now(), this.begunMs + (this.plan.idleMs ?? 0));
      this.untilMs = this.begunMs + this.plan.waitMs;
      this.claim.account.budget.enqueue(this);
    });
  }

  refuse(): void {
    this.done(this.plan.refused());
  }
}

/** One run of a plan. While it lasts, the bytes of its claim count as being fetched. */
class Attempt implements Allowance {
  /** The bytes that the work has asked for, be it in vain. */
  wantedBytes = 0;
  private wasRefused = false;
  private hasEnded = false;
  private readonly budget: ReadBudget;

  constructor(
    private readonly claim: Claim,
    private readonly reservedBytes: number,
    private readonly bytesMax: number | undefined,
  ) {
    this.budget = claim.account.budget;
    if (reservedBytes > 0) this.growTo(reservedBytes);
  }

  get isTight(): boolean {
    return this.budget.isTight;
  }

  get expectsLargeRecords(): boolean {
    return this.budget.expectsLargeRecords;
  }

  wantsEstimate(): boolean {
    return this.budget.wantsEstimate();
  }

  take(bytes: number, when: "arrived" | "expected"): NoRoom | undefined {
    if (this.hasEnded) return NO_ROOM;
    if (this.bytesMax !== undefined && this.wantedBytes > this.bytesMax) return TOO_LARGE;
    if (bytes > SMALL_BYTES_MAX) this.budget.onLargeRead();
    this.wantedBytes += bytes;
    return this.covers(this.wantedBytes, when) ? undefined : NO_ROOM;
  }

  drop(bytes = this.wantedBytes): void {
    if (!this.wasRefused) this.wantedBytes -= bytes;
  }

  /** Leaves the bytes of the outcome with the claim. Returns false if the work has to be repeated. */
  end(bytes: number | undefined): boolean {
    const isDone = bytes === undefined ? !this.wasRefused : this.covers(bytes, "arrived");
    this.wantedBytes = Math.max(this.wantedBytes, bytes ?? 0);
    this.hasEnded = true;
    this.budget.endFetch(this.claim.bytes);
    this.claim.hold(isDone ? (bytes ?? 0) : 0);
    return isDone;
  }

  private covers(bytes: number, when: "arrived" | "expected"): boolean {
    const { budget, claim } = this;
    if (bytes <= claim.bytes) return true;
    // A fetch that was given room once does not go behind the others again.
    const wasGivenRoom = this.reservedBytes > 0 || claim.bytes > SMALL_BYTES_MAX;
    this.wasRefused ||= !(
      budget.isSmall(claim.account, bytes - claim.bytes) ||
      ((wasGivenRoom || budget.isNext(claim, when)) && budget.hasRoom(claim))
    );
    if (!this.wasRefused) this.growTo(bytes);
    return !this.wasRefused;
  }

  private growTo(bytes: number): void {
    this.budget.fetchingBytes += bytes - this.claim.bytes;
    this.claim.hold(bytes);
  }
}

const TOO_LARGE: NoRoom = {
  kind: "too-large",
  detail: "the values of this request are too large together (batchAnswerBytesMax); read this key by itself",
};

export class ReadBudget {
  /** The bytes of the claims whose fetches are under way. */
  fetchingBytes = 0;
  /** The number of requests that wait for room. They cost no work, so they are not counted as under way. */
  waitingRequests = 0;
  /** While requests wait: how many they are, together with the large ones before them and all that they block. */
  pacedRequests = 0;
  private heldBytes = 0;
  private nextRank = 0;
  private readonly sizes = new SizeSampler(SAMPLE_READS);
  /** The accounts that are not small. */
  private readonly large = new Set<Account>();
  private queue: Waiter[] = [];
  /** The lowest rank in the queue, apart from the requests that wait for their own clients. */
  private firstRank = Number.POSITIVE_INFINITY;
  private isScheduled = false;
  private timer: NodeJS.Timeout | undefined;

  constructor(
    private readonly limits: Pick<Limits, "readBytesPendingMax" | "requestsPendingMax">,
    private readonly meter: Pick<Meter, "count">,
    /** The responses that clients are reading; see `BackPressure`. */
    private readonly responses: { readonly flowingBytes: number },
  ) {}

  /** Opens the account of a request. The caller closes it when the response is with `BackPressure`. */
  open(client?: PipelinedClient): Account {
    return new Account(this, this.nextRank++, client);
  }

  get usedBytes(): number {
    return this.heldBytes + this.responses.flowingBytes;
  }

  get isTight(): boolean {
    return this.waitingRequests > 0 || this.usedBytes > TIGHT_SHARE * this.limits.readBytesPendingMax;
  }

  get expectsLargeRecords(): boolean {
    return this.sizes.isWary || this.isTight;
  }

  wantsEstimate(): boolean {
    return this.sizes.takes() || this.isTight;
  }

  onLargeRead(): void {
    this.sizes.onLarge();
  }

  /** Whether the responses that clients are reading fill the budget by themselves. */
  get isFullOfResponses(): boolean {
    return this.responses.flowingBytes >= this.limits.readBytesPendingMax;
  }

  /** Adds bytes to an account without asking for room, or takes them away. */
  add(account: Account, bytes: number): void {
    if (bytes === 0 || account.isClosed) return;
    const wasLarge = account.bytes > SMALL_BYTES_MAX;
    account.bytes += bytes;
    this.heldBytes += bytes;
    if (account.bytes > SMALL_BYTES_MAX) this.large.add(account);
    else if (wasLarge) this.large.delete(account);
    if (wasLarge && bytes < 0) this.schedule();
  }

  /**
   * A fetch from this node's own replica ends at once. A large one counts until the end of this pass of the event loop,
   * so that passes stay short, and other clients are served in between.
   */
  endFetch(bytes: number): void {
    if (bytes <= SMALL_BYTES_MAX) this.fetchingBytes -= bytes;
    else
      setImmediate(() => {
        this.fetchingBytes -= bytes;
        this.schedule();
      });
  }

  /** Whether a request is still small with these bytes more. */
  isSmall(account: Account, bytes: number): boolean {
    return account.bytes + bytes <= SMALL_BYTES_MAX;
  }

  /** Whether a fetch may go on without a wait in the queue. */
  isNext(claim: Claim, when: "arrived" | "expected"): boolean {
    // To drop what has arrived only because much is being fetched would free nothing at the replicas.
    const mayFetch = when === "arrived" || this.mayFetch(claim);
    return mayFetch && claim.account.rank < this.firstRank && !this.waitsForClient(claim);
  }

  /**
   * Whether a claim may grow. Its own bytes do not count, so that a read which is larger than the budget succeeds.
   *
   * With a budget of 128 MiB, two MGETs of 100 values of 1 MiB may have 64 MiB each. The budget is then full, and
   * neither frees a byte before it has all its values. So the older one overdraws, and 164 MiB are in use until it has
   * responded. An MGET of 200 such values stops at 128 MiB (`OLDEST_BYTES_MAX`). A request whose client does not read
   * counts as older than nobody, so one request after the other could overdraw. That ends when the others hold 256 MiB
   * (`OVERDRAFT_FACTOR`). Nobody overdraws while responses that are being read fill the budget, since those free it
   * soon.
   */
  hasRoom(claim: Claim): boolean {
    const { readBytesPendingMax } = this.limits;
    const { usedBytes } = this;
    const { account } = claim;
    if (usedBytes - claim.bytes < readBytesPendingMax) return true;
    if (this.isFullOfResponses || account.bytes - claim.bytes >= OLDEST_BYTES_MAX) return false;
    if (usedBytes - account.bytes >= OVERDRAFT_FACTOR * this.requestBytesMax) return false;
    const rank = rankOf(claim);
    for (const other of this.large) if (other.rank < rank && !this.isBacklogged(other)) return false;
    return true;
  }

  /** Whether a request keeps so much that it gets no more room, even on an idle node. */
  isTooLarge({ finalBytes }: Account): boolean {
    return finalBytes >= this.requestBytesMax;
  }

  /** The most that one request may keep. */
  get requestBytesMax(): number {
    return Math.max(this.limits.readBytesPendingMax, OLDEST_BYTES_MAX);
  }

  enqueue(waiter: Waiter): void {
    const { claim } = waiter;
    if (claim.account.waitingClaims === 0 && this.waitingRequests >= this.limits.requestsPendingMax) {
      return this.refuse(waiter);
    }
    this.countWaiting(claim.account, 1);
    this.queue.push(waiter);
    if (!this.waitsForClient(claim)) this.firstRank = Math.min(this.firstRank, claim.account.rank);
    this.schedule();
  }

  private mayFetch(claim: Claim): boolean {
    return this.fetchingBytes - claim.bytes < FETCHING_SHARE * this.limits.readBytesPendingMax;
  }

  /** Whether a claim has to wait until its client has read more. It does not if that would hold up other clients. */
  private waitsForClient({ account, blocked = [] }: Claim): boolean {
    return this.isBacklogged(account) && blocked.every((list) => list.every((each) => this.isBacklogged(each.account)));
  }

  private isBacklogged(account: Account): boolean {
    const { client } = account;
    if (client === undefined || client.isWaitingFor(account)) return false;
    return client.writableLength > CLIENT_SHARE * this.limits.readBytesPendingMax;
  }

  private schedule(): void {
    if (this.isScheduled || this.waitingRequests === 0) return;
    this.isScheduled = true;
    setImmediate(() => this.serveQueue());
  }

  /** Begins the oldest fetches as far as there is room, and refuses those whose time is over. */
  private serveQueue(): void {
    const ranked = this.queue.map((waiter) => ({ waiter, rank: rankOf(waiter.claim) })).sort((a, b) => a.rank - b.rank);
    const nowMs = performance.now();
    this.isScheduled = false;
    this.queue = [];
    this.firstRank = Number.POSITIVE_INFINITY;
    let isFull = false;
    for (const { waiter, rank } of ranked) {
      const { claim } = waiter;
      const isLate = nowMs > waiter.untilMs || this.isTooLarge(claim.account);
      const isPassed: boolean = isFull || isLate || this.waitsForClient(claim);
      if (!isPassed && !(this.mayFetch(claim) && this.hasRoom(claim))) {
        isFull = true;
        this.firstRank = Math.min(this.firstRank, rank);
      }
      if (isLate || !(isPassed || isFull)) this.dequeue(waiter, isLate);
      else this.queue.push(waiter);
    }
    this.pacedRequests = this.queue.length === 0 ? 0 : this.countPaced();
    clearTimeout(this.timer);
    if (this.queue.length > 0) this.timer = setTimeout(() => this.schedule(), POLL_MS);
  }

  private countPaced(): number {
    const accounts = new Set(this.large);
    for (const { claim } of this.queue) {
      accounts.add(claim.account);
      for (const list of claim.blocked ?? []) for (const { account } of list) accounts.add(account);
    }
    return accounts.size;
  }

  private dequeue(waiter: Waiter, isLate: boolean): void {
    this.countWaiting(waiter.claim.account, -1);
    if (isLate) return this.refuse(waiter);
    this.meter.count("murmur_read_waits_total", { outcome: "resumed" });
    waiter.begin();
  }

  private refuse(waiter: Waiter): void {
    this.meter.count("murmur_read_waits_total", { outcome: "refused" });
    waiter.refuse();
  }

  private countWaiting(account: Account, claims: 1 | -1): void {
    const requests = Math.sign(account.waitingClaims + claims) - Math.sign(account.waitingClaims);
    account.waitingClaims += claims;
    this.waitingRequests += requests;
    if (account.client !== undefined) account.client.waitingRequests += requests;
  }
}

function rankOf({ account, blocked = [] }: Claim): number {
  let { rank } = account;
  for (const list of blocked) for (const each of list) rank = Math.min(rank, each.account.rank);
  return rank;
}
