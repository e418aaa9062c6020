/**
 * The options of `murmur bench`, checked, and the order of the slots that follows from them.
 */
import { MIXES } from "../../testing/load/mix.js";
import { type Distribution, KEYS_MAX, type Mix, type Slot } from "../../testing/load/plan.js";
import { samplesFor } from "../../testing/load/report.js";
import { type Random, shuffled } from "../../util/seeded-random.js";
import { checkBucket, countOf } from "../arguments.js";
import type { ClusterOptions } from "../connection/cluster.js";
import { usage } from "../exit.js";

export type Fault = "stall" | "late" | "none";

export interface BenchOptions extends ClusterOptions {
  readonly rate?: string;
  readonly seconds?: string;
  readonly warmUp?: string;
  readonly mix: string;
  readonly keys: string;
  readonly distribution: Distribution;
  readonly valueBytes: string;
  readonly bucket: string;
  readonly consistency?: string;
  readonly readConsistency?: string;
  readonly writeConsistency?: string;
  readonly hedge?: string;
  readonly datacenter?: string;
  readonly session?: boolean;
  readonly compare?: boolean;
  readonly fault?: Fault;
  readonly html?: string;
  readonly svg?: string;
}

export interface Settings extends Mix {
  readonly rate: number;
  /** How long each hedging policy is measured. */
  readonly seconds: number;
  /** Whether the run replaces `rate`, and `seconds`, by what suits the machine. */
  readonly fitsRate: boolean;
  readonly fitsSeconds: boolean;
  readonly warmUpSeconds: number;
  readonly keys: number;
  readonly distribution: Distribution;
  readonly valueBytes: number;
  readonly bucket: string;
  /** The consistency level of reads, or undefined for that of the bucket. */
  readonly readLevel: string | undefined;
  readonly writeLevel: string | undefined;
  /** The datacenter whose nodes get the requests, or undefined for all. */
  readonly datacenter?: string | undefined;
  readonly inSessions?: boolean | undefined;
  /** The hedging policies that alternate; undefined is that of the bucket. */
  readonly policies: readonly (string | undefined)[];
  /** The fault of a cluster that the command starts itself, or undefined to measure the running cluster. */
  readonly fault: Fault | undefined;
}

export const NEVER = "never";

/** Below the least rate, the reads for a p99.9 would take too long. */
export const FITTED_RATES = { least: 100, most: 1000 } as const;

const RATE_MAX = 100_000;
const SECONDS_MAX = 86_400;
const VALUE_BYTES_MAX = 1_048_576;
/** Node.js compiles code when it has run some thousand times in a process. */
const WARM_UP_SECONDS = 10;
/** In a longer run a round has several slots of each side, so that the memory does not grow. */
const ROUNDS_MAX = 40;
const FLOOR_SECONDS_MAX = 12;

export function settingsOf(options: BenchOptions, platform: NodeJS.Platform = process.platform): Settings {
  const { bucket, distribution, session, hedge, compare, fault, warmUp } = options;
  const consistency = options.consistency ?? (session ? "ONE" : undefined);
  checkBucket(bucket);
  if (compare && hedge === NEVER)
    throw usage("--compare --hedge never: both sides would be the same; name another policy");
  if (fault === "stall" && platform === "win32") {
    throw usage("--fault stall: Windows cannot pause a process; --fault late works here");
  }
  const mix = Object.hasOwn(MIXES, options.mix) ? MIXES[options.mix] : undefined;
  if (mix === undefined) throw usage(`--mix: expected one of ${Object.keys(MIXES).join(", ")}, found ${options.mix}`);
  if (session && mix.reads === "scan") throw usage("--session: a session has no scans; name another --mix");
  if (session && options.node !== undefined)
    throw usage("--session needs MurmurClient, and --node sends plain HTTP; name the cluster with --config");
  if (compare && mix.readShare === 0 && options.node !== undefined)
    throw usage("only MurmurClient hedges writes, and --node sends plain HTTP; name the cluster with --config");
  const seconds = countOf("--seconds", options.seconds ?? "20", SECONDS_MAX);
  const ownWarmUp = warmUp === undefined || warmUp === "0" ? 0 : countOf("--warm-up", warmUp, SECONDS_MAX);
  const fitsRate = compare === true && fault !== undefined && options.rate === undefined;
  return {
    rate: countOf("--rate", options.rate ?? "1000", RATE_MAX),
    seconds,
    fitsRate,
    fitsSeconds: fitsRate && options.seconds === undefined,
    warmUpSeconds: warmUp === undefined ? Math.min(WARM_UP_SECONDS, seconds) : ownWarmUp,
    ...mix,
    keys: countOf("--keys", options.keys, KEYS_MAX),
    distribution,
    valueBytes: countOf("--value-bytes", options.valueBytes, VALUE_BYTES_MAX),
    bucket,
    readLevel: options.readConsistency ?? consistency,
    writeLevel: options.writeConsistency ?? consistency,
    datacenter: options.datacenter,
    inSessions: session,
    policies: compare ? [NEVER, hedge] : [hedge],
    fault,
  };
}

/** The requests that a run compares and draws. These are its reads, unless it has none. */
export function subjectOf({ readShare }: Mix): "read" | "write" {
  return readShare === 0 ? "write" : "read";
}

export function withFittedRate(settings: Settings, rate: number): Settings {
  const neededSeconds = settings.fitsSeconds ? secondsFor(0.999, rate * (settings.readShare || 1)) : 0;
  return { ...settings, rate, seconds: Math.max(settings.seconds, neededSeconds) };
}

/**
 * The slots of a run. The sides are the policies, and after them the floor.
 *
 * The order within a round is drawn, so that nothing that repeats on the machine meets one side only. With a cluster of
 * the command's own, the floor is in every round: it has to show what else this machine did meanwhile. A running cluster
 * gets its load without a gap, in which it could catch up; the floor comes before and after.
 */
export function slotsOf({ policies, seconds, warmUpSeconds, rate, fault }: Settings, random: Random): Slot[] {
  const floor = policies.length;
  const sides = [...policies.keys()];
  const rounds = Math.min(ROUNDS_MAX, seconds);
  const times = (count: number, slots: readonly Slot[]) => Array.from({ length: count }, () => slots).flat();
  const warmUp = (some: readonly number[], inAll: number) =>
    times(
      Math.ceil(inAll / some.length),
      some.map((side) => ({ side, round: undefined })),
    );
  const roundAt = (second: number) => Math.floor((second * rounds) / seconds);
  const measured = (some: readonly number[]) =>
    Array.from({ length: seconds }, (_, second) =>
      shuffled(random, some).map((side) => ({ side, round: roundAt(second) })),
    ).flat();
  if (fault !== undefined) return [...warmUp([floor, ...sides], warmUpSeconds), ...measured([...sides, floor])];
  const floorSeconds = Math.min(seconds, FLOOR_SECONDS_MAX, secondsFor(0.999, rate));
  return [
    ...warmUp([floor], Math.min(1, warmUpSeconds)),
    ...times(Math.ceil(floorSeconds / 2), [{ side: floor, round: 0 }]),
    ...warmUp(sides, warmUpSeconds),
    ...measured(sides),
    ...times(Math.floor(floorSeconds / 2), [{ side: floor, round: 0 }]),
  ];
}

/** How long it takes until a percentile has enough samples. It is 4 % more, because requests come by chance. */
export function secondsFor(share: number, perSecond: number): number {
  return Math.ceil((1.04 * samplesFor(share)) / perSecond);
}
