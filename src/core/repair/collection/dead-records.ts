/**
 * Counts the dead records that this node leads, and notices when they have grown for a day.
 *
 * They are the records in batches, and the due entries of the schedule, each of which is read once for this. A key that
 * is written again while it waits counts until its batch is due.
 */

import { compareBytes } from "../../../util/bytes.js";
import { entriesGoneAfterMs, skewMsMax } from "../../replica/entry-age.js";
import { positionAfter } from "../../replica/storage-keys.js";
import type { SyncDeps } from "../blocks.js";
import type { Lane, Schedule } from "./schedule.js";

/** Why dead records can grow, by the label of the metric, and in words that follow "because". */
export const GROWTH_CAUSES = {
  layout: "a change of the layout has not ended: `murmur layout status` says what it waits for",
  "node-down": "a replica that must vote is down: `murmur jobs` names it; start it, or remove it from the layout",
  clock: "its clock is off: set it right, and see in `murmur jobs` that collection goes on",
  disk: "it cannot write to its disk: make room there, and see in `murmur jobs` that collection goes on",
  feed: "the tombstones of a feed wait until all members have been up and ready for a while: `murmur status` shows which are not",
  "votes-fail": "other replicas differ, are not ready, or have wrong clocks: `murmur repair` makes them equal",
  backlog: "collection is slower than deletes and expiries: lower their rate, or add a node with `murmur layout add`",
  "more-deletes":
    "more keys are deleted or expire than before, although collection keeps up: `murmur top` shows the load",
} as const;
export type GrowthCause = keyof typeof GROWTH_CAUSES;

export interface DeadRecordGrowth {
  readonly records: number;
  readonly forMs: number;
  readonly cause: GrowthCause;
  readonly because: string;
}

/** The samples of a day. Under limits with a shorter wait between the votes, they are as much closer. */
const SAMPLES = 8;
const SAMPLE_MS_MAX = (24 * 3_600_000) / SAMPLES;
/** Fewer dead records are nobody's concern. */
const RECORDS_MIN = 1000;

interface DeadRecordsDeps extends Pick<SyncDeps, "storage" | "limits" | "entryAges" | "meter"> {
  readonly schedule: Schedule;
}

/** The due entries of a lane before a position. */
interface Counted {
  readonly entries: number;
  readonly upTo: Uint8Array;
}

export class DeadRecords {
  private readonly counted = new Map<number, Counted>();
  private generation: number | undefined;
  private cause: GrowthCause = "more-deletes";
  /** Whether the last count has reached the end of the due entries. */
  isCounted = false;

  constructor(private readonly deps: DeadRecordsDeps) {}

  get count(): number {
    const { batchedRecords } = this.deps.schedule.progress;
    return this.counted.values().reduce((sum, { entries }) => sum + entries, batchedRecords);
  }

  /** Counts entries that have become due, in at most so many full scans. Throws StorageDamage. */
  countDue(scansMax: number): void {
    const { schedule, storage, limits, entryAges } = this.deps;
    if (this.generation !== schedule.progress.generation) this.counted.clear();
    this.generation = schedule.progress.generation;
    let scansLeft = scansMax;
    // This time is corrected by the peers' clocks, so the count goes on while this node's clock is off.
    const nowMs = entryAges.nowUs() / 1000;
    for (const { number } of schedule.lanes) {
      const { from, to } = schedule.dueBounds("vote", number, nowMs - skewMsMax(limits));
      // A clock that was ahead has counted living values.
      const countedTo = this.counted.get(number)?.upTo ?? from;
      if (compareBytes(countedTo, schedule.dueBounds("vote", number, nowMs).to) > 0) this.counted.delete(number);
      for (; scansLeft > 0; scansLeft--) {
        const { entries, upTo } = this.counted.get(number) ?? { entries: 0, upTo: from };
        const records = compareBytes(upTo, to) < 0 ? storage.scan(upTo, to, limits.scanRowsMax) : [];
        const last = records.at(-1);
        if (last) this.counted.set(number, { entries: entries + records.length, upTo: positionAfter(last.key) });
        if (records.length < limits.scanRowsMax) break;
      }
    }
    this.isCounted = scansLeft > 0;
  }

  /** So many of a lane's first entries are gone. */
  onTaken({ number }: Lane, taken: number): void {
    const counted = this.counted.get(number);
    if (counted === undefined || counted.entries <= taken) this.counted.delete(number);
    else this.counted.set(number, { ...counted, entries: counted.entries - taken });
  }

  /** Takes a sample if one is due, and sets the gauges. Without a cause, the last one stays. */
  observe(cause = this.cause): void {
    const { schedule, meter } = this.deps;
    const { progress } = schedule;
    const deadRecords = this.count;
    const nowMs = progress.runningMs();
    if (this.isCounted && nowMs - progress.growth.sampledAtMs >= this.sampleMs) {
      const hasGrown = deadRecords > progress.growth.deadRecords;
      progress.growth = { sampledAtMs: nowMs, deadRecords, sinceMs: hasGrown ? progress.growth.sinceMs : nowMs };
    }
    if (cause !== this.cause) meter.gauge("murmur_dead_records_growing", 0, { cause: this.cause });
    this.cause = cause;
    meter.gauge("murmur_dead_records_growing", this.growth() === undefined ? 0 : 1, { cause });
    meter.gauge("murmur_tombstones_waiting", deadRecords);
  }

  /** Undefined unless the dead records have grown for a day. */
  growth(): DeadRecordGrowth | undefined {
    const { sampledAtMs, sinceMs } = this.deps.schedule.progress.growth;
    const { count: records, cause } = this;
    const forMs = sampledAtMs - sinceMs;
    if (forMs < SAMPLES * this.sampleMs || records < RECORDS_MIN) return undefined;
    return { records, forMs, cause, because: GROWTH_CAUSES[cause] };
  }

  private get sampleMs(): number {
    return Math.min(SAMPLE_MS_MAX, entriesGoneAfterMs(this.deps.limits));
  }
}
