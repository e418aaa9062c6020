/**
 * What the parts of a node ask about buckets: their type, and whether they can be used now. They ask by stored
 * names: see core/ring/generations.ts.
 */

import { assert } from "../../util/assert.js";
import { type Command, kindOfRows, type LoggedBucket } from "../cluster-log/state.js";
import { type BucketConfig, type ClusterConfig, latticeNameOf } from "../config/cluster.js";
import type { WriteRequest } from "../coordinator/coordinator.js";
import { sentMsOf } from "../coordinator/repeated-write.js";
import { type AnyLattice, CLEARABLE_CELLS, latticeNamed, ROW } from "../crdt/registry.js";
import type { PeerSettings } from "../membership/peer-settings.js";
import type { RedisPeers } from "../membership/redis-peers.js";
import type { Clock, NodeId } from "../ports.js";
import { awaitsFence, isDropped, isForgotten, publicNameOf, storedNameOf } from "../ring/generations.js";
import type { Ring } from "../ring/ring.js";
import type { Topology } from "../ring/topology.js";
import { isMade } from "./live-config.js";
import { justDroppedText } from "./stored-names.js";

export type DatedWrite = Pick<WriteRequest, "bucket" | "attempt" | "sentUs">;

export interface Buckets {
  readonly latticeOf: (bucket: string) => AnyLattice;
  /** Whether the rows of a bucket have sort keys; undefined for a dropped generation, whose settings are not kept. */
  readonly hasCells: (bucket: string) => boolean | undefined;
  /** Whether the cluster log decides the type of a present bucket, so that no mistake in a cluster file can change it. */
  readonly hasLoggedType: (bucket: string) => boolean;
  /** Returns why a bucket cannot be used now, or undefined if it can. */
  readonly bucketRefusal: (bucket: string) => string | undefined;
  /** The same for clients' requests, which a closed generation refuses too. */
  readonly requestRefusal: (bucket: string) => string | undefined;
  /** Why a request that was checked at this step of the topology no longer fits its bucket; undefined if it does. */
  readonly outdatedCheck: (bucket: string, checkedAtStep: number | undefined) => string | undefined;
  /** Why a write may have been sent before the drop of its bucket, by either name; undefined if it was not, or does not say. */
  readonly lateWriteRefusal: (write: DatedWrite) => string | undefined;
  /** Whether a public name was dropped, and neither a command nor a cluster file has brought it back since. */
  readonly isVacant: (name: string) => boolean;
  /** Whether any bucket has `writes: agreed`. */
  readonly hasAgreedBuckets: () => boolean;
  readonly hasClientStamps: (bucket: string) => boolean;
  /** For how many milliseconds a coordinator collects the increments of a bucket's counters; undefined if it does not. */
  readonly coalesceMsOf: (bucket: string) => number | undefined;
}

interface BucketsParts {
  /** The buckets in it change with the cluster log: see live-config.ts. */
  readonly config: ClusterConfig;
  readonly ring: Ring;
  readonly clock: Clock;
  /** What the cluster log has of the bucket with this public name. */
  readonly logged: (name: string) => LoggedBucket | undefined;
  /** Whether this node has or had rows under a stored name. */
  readonly hasRows: (bucket: string) => boolean;
  readonly peerSettings: PeerSettings | undefined;
  readonly redisPeers: Pick<RedisPeers, "refusal">;
  readonly isAlive: (node: NodeId) => boolean;
}

type SettingsOf = (bucket: string) => BucketConfig;

/** The settings of so many dropped generations are kept, for the requests that were running at their drop. */
const FORMER_MAX = 1000;

export function bucketsOf(parts: BucketsParts): Buckets {
  const { config, ring, clock, logged, hasRows, peerSettings, redisPeers, isAlive } = parts;
  const settingsOf = settingsByStoredName(config, ring);
  const latticeOf = latticesOf(config, settingsOf);
  const filesRefusal = (bucket: string) => {
    const name = ring.topology.drops === undefined ? bucket : publicNameOf(bucket);
    if (name === bucket) return peerSettings?.unknownBucketRefusal(bucket, isAlive);
    return isMade(logged(name)) ? undefined : peerSettings?.refusalAfterDrop(name, isAlive);
  };
  const presentRefusal = (bucket: string) =>
    filesRefusal(bucket) ?? (latticeOf(bucket).name === "redis" ? redisPeers.refusal(bucket) : undefined);
  // A bucket that was declared after its drop may have keys when its line leaves the files. Those stay readable: a node
  // that has some makes the cluster log keep the bucket (`keepingCommand`), and until then a peer still has the line.
  const isVacant = (name: string) => {
    const { drops } = ring.topology;
    if (drops?.generations.has(name) !== true || config.buckets.has(name)) return false;
    return !hasRows(storedNameOf(drops, name)) && !(logged(name) !== undefined && peerSettings?.isDeclaredAtPeer(name));
  };
  return {
    latticeOf,
    hasCells: (bucket) => (isDropped(ring.topology, bucket) ? undefined : settingsOf(bucket).type === ROW),
    hasLoggedType: (bucket) => !isDropped(ring.topology, bucket) && isMade(logged(publicNameOf(bucket))),
    isVacant,
    outdatedCheck: outdatedChecks(config, ring),
    lateWriteRefusal: lateWriteRefusals(ring, clock),
    bucketRefusal: (bucket) => {
      if (!isDropped(ring.topology, bucket)) return presentRefusal(bucket);
      return isForgotten(ring.topology, bucket) ? justDroppedText(bucket) : undefined;
    },
    requestRefusal: (bucket) => {
      const { drops } = ring.topology;
      if (drops === undefined) return presentRefusal(bucket);
      const name = publicNameOf(bucket);
      if (isDropped(ring.topology, bucket) || isVacant(name)) return justDroppedText(bucket);
      if (!awaitsFence(drops, name) || !settingsOf(bucket).isAgreed) return presentRefusal(bucket);
      return `${justDroppedText(bucket)}, and begins anew when a majority of its replicas has heard of that`;
    },
    hasAgreedBuckets: () =>
      [config.defaults, ...config.buckets.values()].some(({ isAgreed }) => isAgreed) ||
      (ring.topology.drops?.closed.size ?? 0) > 0,
    hasClientStamps: (bucket) => settingsOf(bucket).clientStamps,
    coalesceMsOf: (bucket) => settingsOf(bucket).coalesceMs,
  };
}

/** The command that creates a bucket which has rows here since its drop, and which nothing declares any more. */
export function keepingCommand(
  config: ClusterConfig,
  { drops }: Topology,
  stored: Iterable<string>,
): Command | undefined {
  if (drops === undefined) return undefined;
  for (const bucket of stored) {
    const name = publicNameOf(bucket);
    if (name === bucket || config.buckets.has(name) || bucket !== storedNameOf(drops, name)) continue;
    return { kind: "bucket", name, settings: { ...config.defaults, inherits: ["read", "write", "hedge"] } };
  }
  return undefined;
}

function outdatedChecks(config: ClusterConfig, ring: Ring): Buckets["outdatedCheck"] {
  // A bucket that only writes have made has the default type. Its creation may give it another, without a drop.
  const retypedAtStep = new Map<string, number>();
  let known = new Set(config.buckets.keys());
  ring.onTopology(() => {
    for (const name of retypedAtStep.keys()) if (!config.buckets.has(name)) retypedAtStep.delete(name);
    for (const [name, settings] of config.buckets) {
      if (!known.has(name) && kindOfRows(settings) !== kindOfRows(config.defaults)) retypedAtStep.set(name, ring.step);
    }
    known = new Set(config.buckets.keys());
  });
  return (bucket, checkedAtStep) => {
    if (checkedAtStep === undefined || checkedAtStep === ring.step) return undefined;
    const name = publicNameOf(bucket);
    if ((ring.topology.drops?.generations.get(name)?.step ?? 0) > checkedAtStep) return justDroppedText(name);
    return (retypedAtStep.get(name) ?? 0) > checkedAtStep ? `the bucket ${name} has just been created` : undefined;
  };
}

/**
 * A retry may overtake a write, and a drop then takes along all that would show the late one to be a repetition. The
 * refusal costs a client that still waits one more attempt, so each doubt ends in it.
 */
function lateWriteRefusals(ring: Ring, clock: Clock): Buckets["lateWriteRefusal"] {
  // These times are monotonic, so that a clock which was wrong at a drop does not refuse writes once it is right again.
  const startedMs = clock.nowMs();
  const heardAtMs = new Map<string, number>();
  ring.onTopology((previous) => {
    const generations = ring.topology.drops?.generations;
    for (const name of heardAtMs.keys()) if (!generations?.has(name)) heardAtMs.delete(name);
    for (const [name, { step, isDisposable }] of generations ?? []) {
      const isCreation = isDisposable && !previous.drops?.generations.has(name);
      if (step > previous.step && !isCreation) heardAtMs.set(name, clock.nowMs());
    }
  });
  return ({ bucket, attempt, sentUs }) => {
    const { drops } = ring.topology;
    if (drops === undefined) return undefined;
    const name = publicNameOf(bucket);
    const sentMs = attempt === undefined ? sentUs && sentUs / 1000 : sentMsOf(attempt);
    if (sentMs === undefined || !drops.generations.has(name)) return undefined;
    const isLate = clock.wallMs() - sentMs > clock.nowMs() - (heardAtMs.get(name) ?? startedMs);
    return isLate ? `the bucket ${name} may have been dropped after this write was sent: send it again` : undefined;
  };
}

function settingsByStoredName(config: ClusterConfig, ring: Ring): SettingsOf {
  const former = new Map<string, BucketConfig>();
  // Closed generations are agreed. Any lattice does for a forgotten one, whose rows no new request reads.
  const asAgreed: BucketConfig = { ...config.defaults, type: "register", cells: undefined, isAgreed: true };
  let before = new Map(config.buckets);
  ring.onTopology((previous) => {
    for (const [name, { step }] of ring.topology.drops?.generations ?? []) {
      if (step > previous.step) former.set(storedNameOf(previous.drops, name), before.get(name) ?? config.defaults);
    }
    for (const stored of former.keys()) if (former.size > FORMER_MAX) former.delete(stored);
    before = new Map(config.buckets);
  });
  return (bucket) => {
    const { topology } = ring;
    if (topology.drops === undefined) return config.buckets.get(bucket) ?? config.defaults;
    if (!isDropped(topology, bucket)) return config.buckets.get(publicNameOf(bucket)) ?? config.defaults;
    return topology.drops.closed.has(bucket) ? asAgreed : (former.get(bucket) ?? asAgreed);
  };
}

export function latticesOf(
  config: ClusterConfig,
  settingsOf: SettingsOf = (bucket) => config.buckets.get(bucket) ?? config.defaults,
): (bucket: string) => AnyLattice {
  // One request asks a dozen times. Changed settings are new objects.
  let last: { readonly settings: BucketConfig; readonly lattice: AnyLattice } | undefined;
  return (bucket) => {
    const settings = settingsOf(bucket);
    if (settings !== last?.settings) last = { settings, lattice: latticeWith(settings) };
    return last.lattice;
  };
}

function latticeWith(settings: BucketConfig): AnyLattice {
  if (settings.cells === "register" && !settings.isAgreed) return CLEARABLE_CELLS;
  const lattice = latticeNamed(latticeNameOf(settings));
  assert(lattice !== undefined, "the cluster file was checked for unknown types");
  return lattice;
}
