/**
 * The checks of a simulated run, and how often each was made or excused.
 *
 * A check is *made* when a response could have failed it. It is *excused* when the promise would have applied, but a
 * fault or a documented limit has lifted it. A run that passes says nothing about a check that it has never made.
 */

export const CHECKS = {
  majority: "registers: a write to a majority is seen",
  minority: "registers: a write to a minority is seen",
  hinted: "registers: a write at ANY arrives",
  origin: "registers: a value was written, and has its own stamp",
  aboveContext: "registers: a write is stamped above its context",
  taken: "registers: a delete removes only what it has seen",
  repeatedStamp: "registers: no attempt of a retried put gets above the end of its call",
  secondRound: "registers: a second round gets above what was there",
  expiry: "registers: a value expires on time",
  staysExpired: "registers: an expired value stays away",
  steppedClock: "registers: a node whose clock is stepped alone sets no expiry",
  rangeShape: "ranges: a page is in order and within its bounds",
  rangeGap: "ranges: a missing cell was deleted or has expired",
  clearCovers: "clears: a clear covers earlier cells",
  putAfterClear: "clears: a later put survives",
  retryAfterClear: "clears: a later put survives when it is retried",
  siblingKept: "siblings: a value stays until it is replaced",
  siblingGone: "siblings: a replaced value stays away",
  siblingExpiry: "siblings: a value expires on time",
  counterBounds: "counters: each addition counts once",
  counterRises: "counters: a sum of increments never falls",
  elementKept: "sets: an element stays until it is removed",
  elementGone: "sets: an element was added and not removed",
  fieldKept: "maps: a field stays until it is removed",
  fieldGone: "maps: a field was set and not removed",
  fieldOrder: "maps: a field does not go back to an earlier value",
  wholeEdit: "maps: an edit is seen whole",
  redisKept: "Redis keys: a write stays until its deadline",
  redisExpired: "Redis keys: an expired write stays away",
  redisDeadline: "Redis keys: an expiry replaces those that its writer has seen, and no others",
  expiringKept: "counters, sets and maps: a change stays until its deadline",
  expiringGone: "counters, sets and maps: an expired change stays away, and a replay extends nothing",
  expiringDeleted: "counters, sets and maps: a deleted change of an expiring key stays away",
  expiringAnew: "counters, sets and maps: a change after a delete stays until its deadline",
  expiringCells: "counters, sets and maps: a range has each cell until its own deadline",
  sessionReads: "sessions: an answer has all that the session has read or written",
  sessionWrites: "sessions: a write comes after all that the session has seen",
  sessionResets: "sessions: there is no reset while an owner has the state",
  agreedHistory: "agreement: an answer continues all earlier ones",
  agreedExpiry: "agreement: a value expires on time",
  agreedStaysExpired: "agreement: an expired value stays away",
  agreedTidy: "agreement: in the end no lock or due value is left",
  lateWrite: "agreement: a write that its client has given up in a socket undoes no later one",
  transactionSum: "transactions: the accounts keep their sum",
  transactionWhole: "transactions: all writes are seen, or none",
  transactionUntorn: "transactions: a read of many keys, which is no snapshot, sees all writes or none",
  transactionChecks: "transactions: what a commit has checked was current, and there is no write skew",
  transactionOnce: "transactions: a call commits once, and never if refused",
  indexItems: "indexes: items match and are in order",
  indexKeys: "indexes: a query has each matching key",
  indexEntries: "indexes: the entries are those of the rows",
  directory: "listings: the key directory has the entry of each row",
  listedKeys: "listings: in the end each key with a value is listed",
  feedOrder: "feeds: a key never goes back",
  feedWatermark: "feeds: all from before the watermark has come",
  feedCursor: "feeds: a cursor stays valid",
  feedMirror: "feeds: in the end a mirror has what reads find",
  dropGone: "drops: no value of a dropped bucket returns",
  dropKept: "drops: a value from after the drop stays",
  dropFenced: "drops: fencing tokens keep rising",
  dropWhole: "drops: no transaction is left half done",
  dropPurged: "drops: in the end no row of a dropped bucket is left",
  conversionKept: "conversions: no acknowledged write is lost, and no refused one is read",
  conversionSettled: "conversions: a plain value does not change after the switch",
  conversionCrossing: "conversions: no plain write is made after the switch",
  conversionConditions: "conversions: one condition alone replaces a value",
  conversionEnds: "conversions: without faults the bucket becomes agreed",
  regionalDisks: "regional buckets: no disk of another datacenter has a key or a value",
  regionalLevels: "regional buckets: local levels work from every datacenter",
  regionalKept: "regional buckets: a write to a majority is seen from every datacenter",
  deadline: "cluster: a request is answered once, by its deadline",
  memory: "cluster: memory stays within its limits",
  doubt: "cluster: a store trusts a sound disk",
  clusterLog: "cluster: all nodes apply the same cluster log",
  settled: "cluster: a change of the layout ends",
  converged: "cluster: in the end all replicas are ready and equal",
  collected: "cluster: in the end all tombstones are collected",
  writable: "cluster: in the end each key can be read and written",
} as const;

export type Check = keyof typeof CHECKS;

export interface CheckCount {
  made: number;
  excused: number;
}

export type CheckCounts = Partial<Record<Check, CheckCount>>;

export class Checks {
  readonly counts: CheckCounts = {};

  /** Counts a check, and returns whether it is to be made. */
  count(check: Check, isExcused = false): boolean {
    this.countOf(check)[isExcused ? "excused" : "made"]++;
    return !isExcused;
  }

  /** Adds the counts of a run. */
  add(counts: CheckCounts): void {
    for (const [check, { made, excused }] of Object.entries(counts)) {
      const sum = this.countOf(check as Check);
      sum.made += made;
      sum.excused += excused;
    }
  }

  /** All checks with their promises, in the order of `CHECKS`. */
  get all(): (CheckCount & { readonly promise: string })[] {
    return Object.entries(CHECKS).map(([check, promise]) => {
      return { promise, made: 0, excused: 0, ...this.counts[check as Check] };
    });
  }

  get neverMade(): string[] {
    return this.all.flatMap(({ promise, made }) => (made === 0 ? promise : []));
  }

  private countOf(check: Check): CheckCount {
    this.counts[check] ??= { made: 0, excused: 0 };
    return this.counts[check];
  }
}
