/**
 * One simulated run of a script.
 *
 * First safety: while faults happen, no response may be wrong. Then all faults end, and liveness is checked: the
 * cluster's log has a leader, every replica is ready, all replicas are equal byte for byte, and every key can be read
 * and has the right value. (The two phases are TigerBeetle's.)
 */

import { EMPTY_CONTEXT, highestTimeUs } from "../core/crdt/causal-context.js";
import type { NodeId } from "../core/ports.js";
import { utf8 } from "../util/bytes.js";
import { AgreedClients } from "./agreed-clients.js";
import { AGREED_BUCKET, addressOf, BUCKET, CONVERTED_BUCKET, isCell, ROW_BUCKET, rowBucketOf } from "./cells.js";
import { ModelledKeys, modelsOf } from "./checkers/all-models.js";
import type { CheckCounts } from "./checkers/checks.js";
import { ClearChecker } from "./checkers/clears.js";
import { ClusterLogChecker } from "./checkers/cluster-log.js";
import { missingEntry, unlistedKey } from "./checkers/listings.js";
import { Ownership } from "./checkers/ownership.js";
import { Checker } from "./checkers/registers.js";
import { RowChecker } from "./checkers/row-checker.js";
import { type ClientHost, keepBeginning } from "./client-host.js";
import { ConversionClients } from "./conversion-clients.js";
import { DropClients, dropBuckets } from "./drop-clients.js";
import { EXPIRING_BUCKETS, ExpiringClients } from "./expiring-clients.js";
import { Faults } from "./faults.js";
import { type FeedReader, feedSettings, startFeedReaders } from "./feed-reader.js";
import { IndexClients, indexedBuckets } from "./index-clients.js";
import {
  convergeMsMax,
  deadRecordOf,
  forgetTimesMax,
  hasLoneDamage,
  isDoubt,
  isRemoval,
  overBound,
  staleCache,
  whyDiverged,
} from "./invariants.js";
import { LeaderAmbush } from "./leader-ambush.js";
import { Operator } from "./operator.js";
import { probesOf } from "./probes.js";
import { SimRandom } from "./random.js";
import { REDIS_BUCKETS, RedisClients } from "./redis-clients.js";
import { RegionalClients, regionalBuckets } from "./regional-clients.js";
import { ROTTEN_KEYS } from "./script/draw-faults.js";
import { hasOtherReplications } from "./script/draw-layouts.js";
import { scrubsSoon } from "./script/draw-rot.js";
import { type Fault, faultText, operationsOf, type Script, type ScriptStep, UPDATED_TYPES } from "./script/script.js";
import { collectsWithinSeconds, forgetMsMax } from "./script/short-limits.js";
import { SESSION_BUCKETS, SessionClients } from "./session-clients.js";
import { datacentersOf, SimCluster, type SimClusterOptions } from "./sim-cluster.js";
import { failureText, Trace } from "./trace.js";
import { type Tally, Workload } from "./workload.js";

/** The result of a run; it depends on nothing but the seed. */
export interface RunResult {
  readonly seed: number;
  readonly ok: boolean;
  readonly traceHash: string;
  readonly simulatedMs: number;
  readonly operations: Tally;
  readonly faults: Readonly<Record<string, number>>;
  /** The probes that this run hit (probes.ts). */
  readonly probes: readonly string[];
  /** How often each check was made and excused (checkers/checks.ts). */
  readonly checks: CheckCounts;
  readonly failure?: string;
}

const HEDGE_BUDGET_PERCENT = 10;
const START_MS = 1000;
const ROUND_TRIPS_TO_START = 10;
const CONVERGE_STEP_MS = 250;
/**
 * The most checks of one condition. Where tombstone collection takes hours, the cluster is checked less often than
 * every `CONVERGE_STEP_MS`.
 */
const CHECKS_MAX = 1000;
/** Memory limits are checked once in so many steps. */
const BOUNDS_EVERY = 16;
/** A check that reads all disks is made only once in so many steps. */
const DISKS_EVERY = 256;
/** The time for a change of the layout to end. A replica waits for a minute before it agrees with a new disk. */
const CHANGE_MS_MAX = 180_000;
/** The time for all nodes to build or check an index, once their records are equal. */
const INDEX_MS_MAX = 60_000;
/** The time for the readers of feeds to catch up, once all replicas are equal. */
const FEED_MS_MAX = 60_000;
/** The time for the upkeep of agreed keys. It waits a minute to finish a transaction, and another to forget its tombstones. */
const AGREED_MS_MAX = 180_000;
const LAST_TIMEOUT_MS = 2000;
/** A key that no script uses. */
const NEW_KEY = 1_000_000;

/** Runs a script. `say` is called with a line for every event. */
export function simulate(script: Script, say?: (line: string) => void): RunResult {
  return new Simulation(script, say).run();
}

class Simulation {
  private readonly trace: Trace;
  private readonly cluster: SimCluster;
  private readonly ownership: Ownership;
  private readonly checker: Checker;
  private readonly noted = new Set<string>();
  private readonly faults: Faults;
  private readonly workload: Workload;
  private readonly keys: ReadonlySet<number>;
  private readonly modelledKeys: ModelledKeys;
  private readonly rows: RowChecker;
  private readonly logChecker: ClusterLogChecker;
  /** The operator, who exists only in runs that change the layout. */
  private operator: Operator | undefined;
  private ambush: LeaderAmbush | undefined;
  private agreedClients: AgreedClients | undefined;
  private indexClients: IndexClients | undefined;
  private dropClients: DropClients | undefined;
  private conversionClients: ConversionClients | undefined;
  private sessionClients: SessionClients | undefined;
  private redisClients: RedisClients | undefined;
  private expiringClients: ExpiringClients | undefined;
  private regionalClients: RegionalClients | undefined;
  private feedReaders: readonly FeedReader[] = [];
  private areClientsStopped = false;
  /** Virtual time that the final checks took; it does not count as time that the cluster needed. */
  private checkingMs = 0;

  constructor(
    private readonly script: Script,
    say: ((line: string) => void) | undefined,
  ) {
    const { shape } = script;
    this.keys = new Set(script.steps.flatMap(({ deed }) => operationsOf(deed).map(({ key }) => key)));
    this.trace = new Trace(say);
    this.cluster = clusterOf(script, {
      onLog: (node, sentence) => this.onLogLine(node, sentence),
      onState: (node, state) => this.logChecker.onState(node, state, this.cluster.member(node).clusterLog?.leader),
      onFatal: (node, message) => this.onFatal(node, message),
    });
    this.faults = new Faults(
      this.cluster,
      script.seed,
      () => this.workload.isQuiet && this.indexClients?.isQuiet !== false,
      (node) => {
        this.workload.onGone(node);
        this.indexClients?.onGone(node);
      },
    );
    const { clocks, losses } = this.faults;
    const isNumberOpen = hasOtherReplications(script);
    // If the replication names no datacenters, a key that moves may get another number of replicas in each.
    const isSpreadKnown = shape.spares === undefined || (typeof shape.replication !== "number" && !isNumberOpen);
    const spreadOf = isSpreadKnown ? (key: number) => datacentersOf(this.cluster, key) : undefined;
    this.ownership = new Ownership(shape.replication, losses, spreadOf);
    const nowMs = () => this.cluster.clock.wallMs();
    const { limits } = this.cluster.config;
    const time = {
      nowMs,
      clocksOffMs: (sinceMs: number) => clocks.offMs(sinceMs),
      latestStampMs: (atMs: number) => clocks.latestStampMs(atMs),
    };
    const forgets = (atMs: number) => collectsWithinSeconds(shape) && nowMs() - atMs >= limits.writeAgeMsMax;
    this.checker = new Checker(this.ownership, forgets, clocks);
    const { ownership, noted } = this;
    const { violations, checks } = this.checker;
    const models = modelsOf({ ...limits, ...time, ownership, violations, checks, noted });
    this.logChecker = new ClusterLogChecker(violations, noted, checks);
    this.rows = new RowChecker(script, this.checker, models, this.noted);
    this.modelledKeys = new ModelledKeys(script, this.cluster, this.ownership, models, LAST_TIMEOUT_MS);
    this.workload = new Workload({
      ...this.hostFor("workload"),
      checker: this.checker,
      rows: this.rows,
      clears: new ClearChecker(this.cluster, this.checker, clocks, losses),
      models,
      readsElements: shape.cacheBounds !== undefined,
      judgeAt: (node) => this.judgeAt(node),
      isSteppedAlone: (node) => clocks.isSteppedAlone(node) && this.cluster.member(node).ring.members.length > 1,
      totalPausedMs: (node) => this.faults.totalPausedMs(node),
    });
  }

  run(): RunResult {
    const failure = this.failureOf();
    return {
      seed: this.script.seed,
      ok: failure === undefined,
      traceHash: this.trace.hash,
      simulatedMs: Math.round(this.cluster.clock.nowMs()),
      operations: this.workload.tally,
      faults: Object.fromEntries([...this.faults.counts].sort()),
      probes: probesOf(this.cluster, this.workload.failures, this.faults.counts, this.noted),
      checks: this.checker.checks.counts,
      ...(failure === undefined ? {} : { failure }),
    };
  }

  /** Runs the script, and returns its failure, if any. An exception is a failure too: an assertion did not hold. */
  private failureOf(): string | undefined {
    try {
      return this.runSteps() ?? this.recover();
    } catch (error) {
      return `crash: ${error instanceof Error ? (error.stack ?? error.message) : String(error)}`;
    }
  }

  private runSteps(): string | undefined {
    const { cluster, script } = this;
    cluster.startAll(START_MS + ROUND_TRIPS_TO_START * 2 * script.shape.distanceMs);
    if (script.shape.spares !== undefined) this.beginLayoutChanges();
    this.beginClients();
    const fromMs = cluster.clock.nowMs();
    for (const [index, step] of script.steps.entries()) {
      // Nothing runs between the steps of one moment, so that their requests arrive together.
      const isLater = step.atMs !== script.steps[index - 1]?.atMs;
      if (isLater) cluster.clock.runUntil(Math.max(cluster.clock.nowMs(), fromMs + step.atMs));
      this.apply(step);
      const wrong =
        this.checker.violations[0] ??
        (["damage", ROTTEN_KEYS].some((kind) => this.faults.counts.has(kind)) ? undefined : staleCache(cluster)) ??
        (index % BOUNDS_EVERY === 0 ? this.overBound() : undefined) ??
        (index % DISKS_EVERY === 0 ? missingEntry(cluster, this.checker.checks) : undefined);
      if (wrong !== undefined) return wrong;
    }
    return undefined;
  }

  private beginLayoutChanges(): void {
    const { cluster, script } = this;
    this.operator = new Operator(cluster, script, this.faults);
    if (script.shape.hasAmbush === true)
      this.ambush = new LeaderAmbush(cluster, (fault, drawnFor) => this.inject(fault, drawnFor));
  }

  private beginClients(): void {
    const { shape } = this.script;
    if (shape.hasAgreedCell === true) this.agreedClients = new AgreedClients(this.hostFor("agreed"), shape);
    this.agreedClients?.start();
    if (shape.indexed !== undefined) this.indexClients = new IndexClients(this.hostFor("indexed"), shape.indexed);
    this.indexClients?.start();
    this.feedReaders = startFeedReaders(this.hostFor("feeds"), this.script);
    if (shape.dropGapMs !== undefined) {
      const host = this.hostFor("drops");
      this.dropClients = new DropClients(host, shape);
      keepBeginning(host, shape.dropGapMs, (node) => this.dropClients?.act(node));
    }
    if (shape.conversionGapMs !== undefined) {
      const host = this.hostFor("conversion clients");
      this.conversionClients = new ConversionClients(host);
      keepBeginning(host, shape.conversionGapMs, (node) => this.conversionClients?.act(node));
    }
    if (shape.sessionGapMs !== undefined) {
      const host = this.hostFor("sessions");
      this.sessionClients = new SessionClients(host);
      keepBeginning(host, shape.sessionGapMs, (node) => this.sessionClients?.act(node));
    }
    if (shape.redisGapMs !== undefined) {
      const host = this.hostFor("redis");
      this.redisClients = new RedisClients(host);
      keepBeginning(host, shape.redisGapMs, (node) => this.redisClients?.act(node));
    }
    if (shape.regionalGapMs !== undefined) {
      const host = this.hostFor("regional");
      this.regionalClients = new RegionalClients(host);
      keepBeginning(host, shape.regionalGapMs, (node) => this.regionalClients?.act(node));
    }
    if (shape.expiringGapMs !== undefined) {
      const host = this.hostFor("expiring");
      this.expiringClients = new ExpiringClients(host);
      keepBeginning(host, shape.expiringGapMs, (node) => this.expiringClients?.act(node));
    }
  }

  private hostFor(clients: string): ClientHost {
    const { cluster, script, ownership, noted, faults } = this;
    return {
      cluster,
      ownership,
      noted,
      random: new SimRandom(`${script.seed}/${clients}`),
      hedge: { after: script.hedge, budgetPercent: HEDGE_BUDGET_PERCENT },
      violations: this.checker.violations,
      checks: this.checker.checks,
      clocks: faults.clocks,
      losses: faults.losses,
      clocksOffMs: (sinceMs) => faults.clocks.offMs(sinceMs),
      serves: (node) => this.serves(node),
      isAwake: (node) => faults.isAwake(node),
      isStopped: () => this.areClientsStopped,
      say: (line) => this.say(line),
    };
  }

  /** Whether clients may use a node, which they do only while it takes itself for a member. */
  private serves(node: NodeId): boolean {
    return this.faults.serves(node) && this.cluster.member(node).ring.members.some(({ id }) => id === node);
  }

  /** A clock that has gone far back judges expiry again. A request from before may have met both times. */
  private judgeAt(node: NodeId): string | undefined {
    const backMs = this.faults.clocks.wentFarBackMs(node);
    if (this.cluster.clock.wallMs() - backMs <= LAST_TIMEOUT_MS) return undefined;
    return `${node}/${this.cluster.startsOf(node)}/${backMs}`;
  }

  private overBound(): string | undefined {
    this.checker.checks.count("memory");
    return overBound(this.cluster);
  }

  private apply(step: ScriptStep): void {
    const { deed } = step;
    this.faults.losses.look();
    if ("operation" in deed) this.workload.run(deed.operation);
    else if ("batch" in deed) this.workload.runBatch(deed.batch);
    else if ("range" in deed) this.workload.run(deed.range);
    else if ("clear" in deed) this.workload.run(deed.clear);
    else if ("change" in deed) this.workload.run(deed.change);
    else if ("layout" in deed) {
      this.say(`OPERATOR ${JSON.stringify(deed.layout)}`);
      this.ownership.isNumberOpen ||= hasOtherReplications({ ...this.script, steps: [step] });
      this.operator?.order(deed.layout);
    } else this.inject(deed.fault, deed.drawnFor);
  }

  private inject(fault: Fault, drawnFor: string): boolean {
    const hasStruck = this.faults.inject(fault, drawnFor);
    if (hasStruck) this.say(faultText(fault));
    return hasStruck;
  }

  /**
   * Watches the log lines for a store that doubts its disk without a reason. That makes no response wrong, so only the
   * log shows it.
   */
  private onLogLine(node: NodeId, sentence: string): void {
    this.say(`${node} says: ${sentence}`);
    if (isDoubt(sentence) && !this.faults.harmed.has(node))
      this.checker.violations.push(`${node} doubts its store, though nothing has happened to its disk (${sentence})`);
    if (isDoubt(sentence)) this.faults.losses.onDisk(node, "doubtful");
    for (const reader of this.feedReaders) reader.onLogLine(node, sentence);
    this.ambush?.onLogLine(node);
  }

  /** The only reason for a node to exit is an old copy of its disk, from before it was removed as dead. */
  private onFatal(node: NodeId, message: string): void {
    if (isRemoval(message) && this.faults.harmed.has(node)) this.faults.replaceRemovedDisk(node);
    else this.checker.violations.push(`${node} exits (${message})`);
  }

  /** Ends all faults, and checks that the cluster recovers from them. */
  private recover(): string | undefined {
    this.say("all faults end");
    this.faults.heal();
    for (const node of this.cluster.ids) this.checker.checks.count("doubt", this.faults.harmed.has(node));
    for (const reader of this.feedReaders) reader.calmDown();
    this.areClientsStopped = true;
    return this.converge();
  }

  /** The cluster has a limited time to end a change of its layout, to converge, and then to collect its tombstones. */
  private converge(): string | undefined {
    const { cluster, script } = this;
    const whyUnsettled = () =>
      this.operator?.whyUnsettled() ??
      this.agreedClients?.whyUnreadable(LAST_TIMEOUT_MS) ??
      this.dropClients?.whyUnfinished() ??
      this.conversionClients?.whyUnfinished();
    const unsettled = this.failureAfter(cluster.clock.nowMs(), CHANGE_MS_MAX, whyUnsettled);
    if (unsettled !== undefined) return this.checker.violations[0] ?? unsettled;
    if (cluster.topology.old.version !== cluster.layout.version) this.checker.checks.count("settled");
    this.scrubWhereBitsFlippedBack();
    const { step } = cluster.topology;
    const fromMs = cluster.clock.nowMs();
    const convergeMs = convergeMsMax(script.shape);
    const forgetMs = collectsWithinSeconds(script.shape)
      ? forgetTimesMax(script.shape) *
        forgetMsMax(
          cluster.config.limits,
          script.shape,
          this.keys.size +
            this.modelledKeys.size +
            (this.indexClients?.keys.length ?? 0) +
            (this.sessionClients?.keys.length ?? 0) +
            ((this.redisClients ?? this.expiringClients)?.keys.length ?? 0) +
            (this.agreedClients?.keys.length ?? 0),
        )
      : 0;
    const wrong =
      this.failureAfter(fromMs, convergeMs, () => this.whyNotConverged()) ??
      this.failureAfter(
        fromMs,
        convergeMs + forgetMs,
        () => this.whyNotConverged() ?? this.deadRecord() ?? this.wrongResponse(),
      );
    // An order from the time of the faults may be committed only now. The times then count from the end of its change.
    if (wrong !== undefined) return cluster.topology.step === step ? wrong : this.converge();
    // A drop that has come so late must end too, because its bucket refuses requests until then.
    if (cluster.topology.step !== step && cluster.topology.drops?.closed.size) return this.converge();
    this.checker.checks.count("converged");
    this.checker.checks.count("writable");
    if (forgetMs > 0) this.checker.checks.count("collected");
    this.say(`all replicas are equal after ${Math.round(cluster.clock.nowMs() - fromMs)} ms`);
    const wrongIndex = this.failureAfter(cluster.clock.nowMs(), INDEX_MS_MAX, () => this.indexClients?.whyWrong());
    const whyUnfinished = () => this.agreedClients?.whyUnfinished(LAST_TIMEOUT_MS);
    const unfinished = this.failureAfter(cluster.clock.nowMs(), AGREED_MS_MAX + forgetMs, whyUnfinished);
    const wrongMirror = this.wrongMirror();
    const failure = this.checker.violations[0] ?? wrongIndex ?? unfinished ?? wrongMirror ?? this.overBound();
    return failure ?? missingEntry(cluster, this.checker.checks) ?? unlistedKey(cluster, this.checker.checks);
  }

  /** Waits until the mirror of each feed has what reads find. Returns the difference that stays, if any. */
  private wrongMirror(): string | undefined {
    const { clock } = this.cluster;
    const sinceMs = clock.wallMs();
    const whyBehind = () => this.feedReaders.flatMap((reader) => reader.whyBehind(sinceMs) ?? [])[0];
    return this.failureAfter(clock.nowMs(), FEED_MS_MAX, whyBehind);
  }

  /**
   * A leaf of a Merkle tree may have been summed while a record's digest was damaged. If that record is sound again, no
   * read finds anything to repair. Only the scrubber corrects the leaf, and in most runs its next pass is days away.
   */
  private scrubWhereBitsFlippedBack(): void {
    const { cluster, faults } = this;
    for (const node of faults.flippedBack) {
      if (cluster.runs(node)) cluster.member(node).repair({ isCheck: false, bucket: undefined });
    }
  }

  /** Waits until `wrongOf` finds nothing. Returns what is still wrong after `byMs`. */
  private failureAfter(fromMs: number, byMs: number, wrongOf: () => string | undefined): string | undefined {
    const { cluster } = this;
    const check = () => {
      const beganMs = cluster.clock.nowMs();
      this.faults.losses.look();
      const wrong = wrongOf();
      // Reading every key, one after the other and from afar, takes seconds.
      this.checkingMs += cluster.clock.nowMs() - beganMs;
      return wrong;
    };
    for (let wrong = check(); wrong !== undefined; wrong = check()) {
      if (cluster.clock.nowMs() - this.checkingMs - fromMs > byMs)
        return `${wrong}, ${Math.round(byMs)} ms after all faults`;
      cluster.run(Math.max(CONVERGE_STEP_MS, byMs / CHECKS_MAX));
    }
    return undefined;
  }

  /** Why the cluster has not converged; undefined if it has. */
  private whyNotConverged(): string | undefined {
    const [outstanding] = this.workload.outstanding;
    const { damagedNodes } = this.faults.losses;
    const wrong = outstanding === undefined ? whyDiverged(this.cluster, damagedNodes) : `${outstanding}: not answered`;
    const { shape } = this.script;
    // Damage is repaired when it is found, by the scrubber or, if there is none, by reading every key here.
    const isFound = scrubsSoon(shape) && !hasLoneDamage(this.cluster);
    if (wrong !== undefined && this.faults.counts.has("damage") && !isFound) this.readAll();
    return wrong;
  }

  /** Which dead record is still stored; undefined if none is. */
  private deadRecord(): string | undefined {
    return collectsWithinSeconds(this.script.shape) ? deadRecordOf(this.cluster) : undefined;
  }

  /** Reads and writes every key. Returns the first wrong response, if any. */
  private wrongResponse(): string | undefined {
    this.ownership.isNumberOpen = false;
    this.ownership.areHintsDelivered = true;
    return this.readAll() ?? this.writeAll() ?? this.readAll();
  }

  /** Reads every key at ALL; returns the first failure, if any. */
  private readAll(): string | undefined {
    const hedge = { after: this.script.hedge, budgetPercent: HEDGE_BUDGET_PERCENT };
    const options = { level: "ALL", timeoutMs: LAST_TIMEOUT_MS, readRepair: true, hedge } as const;
    let failure: string | undefined;
    for (const key of this.keys) {
      const node = this.cluster.memberFor(key);
      const opStart = this.checker.begin(key, `last read of key ${key} at ${node}`, "ALL");
      const outcome = this.cluster.read(node, { ...addressOf(key), ...options });
      if (outcome.ok) this.checker.onRead(opStart, outcome.view, true);
      else failure ??= failureText(opStart.name, outcome);
    }
    this.indexClients?.readAll();
    failure = this.sessionClients?.readAll() ?? failure;
    failure = (this.redisClients ?? this.expiringClients)?.readAll() ?? failure;
    this.dropClients?.readAll(this.faults.harmed.size > 0 || this.faults.counts.has("damage"));
    this.agreedClients?.readAll(LAST_TIMEOUT_MS);
    this.conversionClients?.readAll("ALL");
    this.regionalClients?.readAll();
    // A range ends before a cell that cannot be read. A read of the cell itself repairs it, so records come last.
    failure = this.modelledKeys.readAll(hedge) ?? failure;
    return this.rows.readAll(this.cluster, hedge, LAST_TIMEOUT_MS) ?? failure;
  }

  /**
   * Writes every key at ALL: that must work whatever stamps a key has. A new key must get the present time as its
   * stamp.
   */
  private writeAll(): string | undefined {
    const { cluster, checker } = this;
    for (const key of [...this.keys, NEW_KEY]) {
      const node = this.cluster.memberFor(key);
      const opStart = checker.begin(key, `last write of key ${key} at ${node}`, "ALL");
      const value = `the last of ${key}`;
      checker.onAttempt(key, value, undefined);
      const op = { kind: "put", contentType: "text/plain", value: utf8(value), expiresAtMs: undefined } as const;
      const request = { ...addressOf(key), op, context: EMPTY_CONTEXT };
      const outcome = cluster.write(node, { ...request, level: "ALL", timeoutMs: LAST_TIMEOUT_MS });
      if (!outcome.ok) return failureText(opStart.name, outcome);
      checker.onWritten(opStart, value, outcome.context, EMPTY_CONTEXT);
      const aheadMs = highestTimeUs(outcome.context) / 1000 - cluster.clock.wallMs();
      if (key === NEW_KEY && aheadMs > cluster.config.limits.clockSkewMsMax)
        return `${opStart.name}: stamped ${Math.round(aheadMs)} ms ahead of the time`;
    }
    return this.modelledKeys.changeAll();
  }

  private say(line: string): void {
    this.trace.add(this.cluster.clock.nowMs(), line);
  }
}

function clusterOf(
  { seed, shape, steps }: Script,
  listeners: Pick<SimClusterOptions, "onLog" | "onState" | "onFatal">,
): SimCluster {
  const { datacenters, clocks, ...sizes } = shape;
  return new SimCluster({
    ...sizes,
    seed,
    ...listeners,
    // Simulated values are tiny. With this bound, some of them take the paths of large ones between datacenters.
    largeBytesMin: 36,
    bucket: shape.feeds === undefined ? {} : feedSettings(shape.feeds),
    // Only a bucket that is declared has a feed.
    buckets: {
      ...(shape.feeds && { [BUCKET]: {} }),
      ...(shape.indexed && indexedBuckets(shape.indexed)),
      ...(shape.dropGapMs !== undefined && dropBuckets(shape)),
      // The mirrors of feeds know only the types of the cluster file.
      ...(shape.conversionGapMs !== undefined && { [CONVERTED_BUCKET]: { feed: false } }),
      ...(shape.sessionGapMs !== undefined && SESSION_BUCKETS),
      ...(shape.redisGapMs !== undefined && REDIS_BUCKETS),
      ...(shape.expiringGapMs !== undefined && EXPIRING_BUCKETS),
      ...(shape.regionalGapMs !== undefined && regionalBuckets(shape)),
    },
    types: [
      ...(shape.hasAgreedCell === true ? [AGREED_BUCKET] : []),
      ...(steps.some(({ deed }) => "change" in deed) ? UPDATED_TYPES : []),
      ...(steps.some(usesRowOfRegisters) ? [ROW_BUCKET] : []),
      ...new Set(
        steps.flatMap(({ deed }) => ("change" in deed && isCell(deed.change.key) ? rowBucketOf(deed.change.key) : [])),
      ),
    ],
    place: (index) => ({ datacenter: `dc${1 + (index % datacenters)}`, rack: `r${index + 1}` }),
    clock: (index) => clocks[index] ?? {},
  });
}

function usesRowOfRegisters({ deed }: ScriptStep): boolean {
  if ("range" in deed) return rowBucketOf(deed.range.key) === ROW_BUCKET;
  return "clear" in deed || operationsOf(deed).some(({ key }) => isCell(key));
}

/** Runs a script twice. If the traces differ, the run depends on more than its seed, which is a failure. */
export function replayTwice(script: Script): RunResult {
  const first = simulate(script);
  const second = simulate(script);
  if (first.traceHash === second.traceHash) return first;
  const failure = `two runs of one seed differ: trace ${first.traceHash} and ${second.traceHash}`;
  return { ...first, ok: false, failure: first.failure ?? failure };
}
