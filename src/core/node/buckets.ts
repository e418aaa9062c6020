/**
 * What the parts of a node ask about buckets: their type, and whether they can be used now. They ask by stored
 * names: see core/ring/generations.ts.
 */

import { assert } from "../../util/assert.js";
import type { DropBucket } from "../cluster-log/drop.js";
import { isEndedByDrop } from "../cluster-log/drop-history.js";
import { type ClusterState, type Command, kindOfRecords } from "../cluster-log/state.js";
import type { BucketConfig, ClusterConfig, Replication } from "../config/cluster.js";
import { sentMsOf } from "../coordinator/repeated-write.js";
import type { WriteRequest } from "../coordinator/requests.js";
import { converted } from "../crdt/agreement/converted.js";
import { type AnyLattice, ROW } from "../crdt/registry.js";
import { longArrayRefusal } from "../indexes/long-arrays.js";
import type { Clock } from "../ports.js";
import {
  type Definition,
  isSameDefinition,
  latticeOfStoredType,
  type StoredBucket,
  storedTypeOf,
} from "../replica/buckets/stored-buckets.js";
import {
  awaitsFence,
  isDropped,
  isForgotten,
  isUnknownGeneration,
  needsDefinition,
  publicNameOf,
  storedNameOf,
} from "../ring/generations.js";
import type { Ring } from "../ring/ring.js";
import { isPaused } from "../ring/topology.js";
import { definitionIn, definitionOf, definitionText, isMade } from "./bucket-definitions.js";
import { type DisputeDeps, disputeOf, hasHeardMajority, unheardMembers } from "./bucket-disputes.js";
import type { LiveConfig } from "./live-config.js";
import { justDroppedText } from "./stored-names.js";
import { unusedPlacementsOf } from "./unused-placements.js";

export type DatedWrite = Pick<WriteRequest, "bucket" | "attempt" | "sentUs">;

export interface Buckets {
  readonly latticeOf: (bucket: string) => AnyLattice;
  /**
   * Whether the records of a bucket have sort keys; undefined for a dropped generation, whose settings are not kept.
   */
  readonly hasCells: (bucket: string) => boolean | undefined;
  /** The definition of a present bucket, if the cluster log decides it, so that no mistake in a file can change it. */
  readonly loggedDefinition: (bucket: string) => Definition | undefined;
  /** Whether a generation is forgotten although no drop is known to have meant its records. Those go to the shelf. */
  readonly isOrphaned: (bucket: string) => boolean;
  /** Whether the bucket with this public name is in dispute: see bucket-disputes.ts. */
  readonly isDisputed: (name: string) => boolean;
  /** Why this node coordinates no requests for a public name: its definition is wrong in the file, disputed or unknown. */
  readonly definitionRefusal: (name: string) => string | undefined;
  /**
   * The command that creates a bucket which has records here since its drop, and which nothing declares any more; or
   * that makes a lost switch again (bucket-definitions.ts).
   */
  readonly keepingCommand: () => Command | undefined;
  /** The replications of the cluster file that no placement has, as far as the other members' files agree. */
  readonly wantedReplications: () => readonly Replication[];
  readonly dropCommand: (name: string) => DropBucket;
  /** Returns why a bucket cannot be used now, or undefined if it can. */
  readonly bucketRefusal: (bucket: string) => string | undefined;
  /** The same for clients' requests, which a closed generation refuses too. */
  readonly requestRefusal: (bucket: string) => string | undefined;
  /** The same for new hints. A bucket keeps none from the pause of its conversion on, since they are plain writes. */
  readonly hintRefusal: (bucket: string) => string | undefined;
  /** Why a request that was checked at this topology version no longer fits its bucket; undefined if it does. */
  readonly outdatedCheck: (bucket: string, checkedAtVersion: number | undefined) => string | undefined;
  /** Why a write may have been sent before the drop of its bucket, by either name; undefined if it was not, or does not say. */
  readonly lateWriteRefusal: (write: DatedWrite) => string | undefined;
  /** Why the indexes of a bucket do not take the value of an operation; undefined if they do. */
  readonly valueRefusal: (bucket: string, op: WriteRequest["op"]) => string | undefined;
  /** Whether a public name was dropped, and neither a command nor a cluster file has brought it back since. */
  readonly isVacant: (name: string) => boolean;
  /** The placements that only dropped buckets have had. */
  readonly unusedPlacements: () => readonly number[];
  /** The same before a majority was heard, for a caller that asks again after each further peer. */
  readonly seeminglyUnusedPlacements: () => readonly number[];
  /** Whether any bucket has `writes: agreed`, or is about to. */
  readonly hasAgreedBuckets: () => boolean;
  readonly hasClientStamps: (bucket: string) => boolean;
  /** For how many milliseconds a coordinator collects the increments of a bucket's counters; undefined if it does not. */
  readonly coalesceMsOf: (bucket: string) => number | undefined;
}

interface BucketsDeps extends DisputeDeps {
  /** The buckets in it change with the cluster log: see live-config.ts. */
  readonly config: ClusterConfig;
  /** A node that runs no cluster log has none. */
  readonly live: LiveConfig | undefined;
  readonly ring: Ring;
  readonly clock: Clock;
  readonly clusterState: () => ClusterState | undefined;
  /** The notes of the buckets that have or had records here, by stored name. */
  readonly notes: () => ReadonlyMap<string, StoredBucket>;
  /** Whether all records under a stored name are being moved to the shelf. */
  readonly isRetiring: (bucket: string) => boolean;
  /** Whether a conversion keeps this node's records under a stored name out of use: see quarantine.ts. */
  readonly isClosed: (bucket: string) => boolean;
  /** Whether a creation relies on this node's storing nothing under a stored name: see cluster-log/reservations.ts. */
  readonly isReserved: (bucket: string) => boolean;
  /** Whether this store has had a state of the cluster log with a drop. */
  readonly hasHadDrops: () => boolean;
}

type SettingsOf = (bucket: string) => BucketConfig;

/** The settings of so many dropped generations are kept, for the requests that were running at their drop. */
const FORMER_MAX = 1000;

export function bucketsOf(deps: BucketsDeps): Buckets {
  const { config, live, ring, clock, logged } = deps;
  const settingsOf = settingsByStoredName(config, ring);
  const latticeOf = latticesOf(config, settingsOf);
  const misconfiguration = (name: string) => live?.definitions.misconfigured.get(name);
  const bucketRefusal = (bucket: string) => {
    if (deps.isReserved(bucket)) return `the bucket ${publicNameOf(bucket)} is being created`;
    if (isUnknownGeneration(ring.topology, bucket)) return `this node does not know the generation ${bucket}`;
    if (!isDropped(ring.topology, bucket)) return doubtAbout(deps, bucket);
    return isForgotten(ring.topology, bucket) ? justDroppedText(bucket) : undefined;
  };
  return {
    latticeOf,
    hasCells: (bucket) => (isDropped(ring.topology, bucket) ? undefined : settingsOf(bucket).type === ROW),
    loggedDefinition: (bucket) => {
      const name = publicNameOf(bucket);
      const entry = live?.definitions.lostSwitches.has(name) ? undefined : logged(name);
      return isMade(entry) && bucket === storedNameOf(ring.topology.drops, name) ? definitionOf(entry) : undefined;
    },
    isOrphaned: orphanCheck(deps),
    isDisputed: (name) => !isMade(logged(name)) && disputeOf(deps, name) !== undefined,
    definitionRefusal: (name) => misconfiguration(name) ?? doubtAbout(deps, storedNameOf(ring.topology.drops, name)),
    keepingCommand: () => lostSwitchCommand(deps) ?? keepingCommand(deps),
    wantedReplications: () => wantedReplications(deps),
    dropCommand: (name) => dropCommand(deps, name),
    isVacant: (name) => isVacant(deps, name),
    unusedPlacements: () => unusedPlacements(deps, isVacant),
    seeminglyUnusedPlacements: () => unusedPlacements(deps, seemsVacant),
    outdatedCheck: outdatedChecks(config, ring),
    lateWriteRefusal: lateWriteRefusals(ring, clock),
    valueRefusal: (bucket, op) => longArrayRefusal(op, () => ring.features.get(bucket)?.indexes),
    bucketRefusal,
    hintRefusal: (bucket) =>
      isPaused(ring.topology, bucket) || latticeOf(bucket) === converted
        ? "it takes no plain writes"
        : bucketRefusal(bucket),
    requestRefusal: (bucket) => {
      const { drops } = ring.topology;
      if (drops === undefined) return misconfiguration(bucket) ?? doubtAbout(deps, bucket);
      const name = publicNameOf(bucket);
      if (isDropped(ring.topology, bucket) || isVacant(deps, name)) return justDroppedText(bucket);
      if (!awaitsFence(drops, name) || !settingsOf(bucket).isAgreed)
        return misconfiguration(name) ?? doubtAbout(deps, bucket);
      return `${justDroppedText(bucket)}, and begins anew when a majority of its replicas has heard of that`;
    },
    hasAgreedBuckets: () =>
      [config.defaults, ...config.buckets.values()].some(({ isAgreed }) => isAgreed) ||
      (ring.topology.drops?.closed.size ?? 0) > 0 ||
      ring.topology.conversion !== undefined,
    hasClientStamps: (bucket) => settingsOf(bucket).clientStamps,
    coalesceMsOf: (bucket) => settingsOf(bucket).coalesceMs,
  };
}

/** Why this node cannot be sure of the definition of a present generation; undefined if it can. */
function doubtAbout(deps: BucketsDeps, bucket: string): string | undefined {
  const { live, ring, config, logged } = deps;
  const name = publicNameOf(bucket);
  if (deps.isRetiring(bucket)) return `${ring.self} is moving records of the bucket ${name} to its shelf`;
  if (deps.isClosed(bucket))
    return `${ring.self} has missed the conversion of the bucket ${name}, and has yet to catch up: ask another node`;
  if (live?.definitions.lostSwitches.has(name))
    return `the bucket ${name} has become agreed at ${ring.self}, which waits until the cluster log has that again`;
  const entry = logged(name);
  if (isMade(entry)) return undefined;
  const dispute = disputeOf(deps, name);
  if (dispute !== undefined || live === undefined || deps.notes().has(bucket)) return dispute;

  // The first record fixes the definition, so it must not rest on this node's file if anything speaks against that.
  if (entry === undefined) {
    const hasLostState = deps.clusterState() === undefined && deps.hasHadDrops();
    return hasLostState ? `${ring.self} has lost its record of the cluster's buckets: start another member` : undefined;
  }
  const [declared, own] = [definitionOf(entry), definitionIn(live.definitions.all, name)];
  const mayBeVacant = name !== bucket && !config.buckets.has(name);
  if ((isSameDefinition(declared, own) && !mayBeVacant) || hasHeardMajority(deps)) return undefined;
  const both = `${definitionText(declared, ring.layout)}, and ${ring.self} takes it for ${definitionText(own, ring.layout)}`;
  return `the bucket ${name} was declared as ${both}: start ${unheardMembers(deps).join(", ")}, whose files may still declare it`;
}

/**
 * A bucket that was declared after its drop may have keys when its line leaves the files. Those stay readable: a node
 * that has some makes the cluster log keep the bucket (`keepingCommand`), and until then a peer still has the line.
 */
function isVacant(deps: BucketsDeps, name: string): boolean {
  return seemsVacant(deps, name) && (deps.logged(name) === undefined || hasHeardMajority(deps));
}

/** Whether a name is vacant as far as the peers tell that this node has heard so far, however few they are. */
function seemsVacant(deps: BucketsDeps, name: string): boolean {
  const { config, ring, logged, notes, peerSettings } = deps;
  const { drops } = ring.topology;
  if (!needsDefinition(drops, name) || config.buckets.has(name)) return false;
  if (notes().has(storedNameOf(drops, name))) return false;
  return logged(name) === undefined || !peerSettings?.isDeclaredAtPeer(name);
}

function unusedPlacements(deps: BucketsDeps, isGone: typeof isVacant): readonly number[] {
  const { live, clusterState } = deps;
  return live === undefined
    ? []
    : unusedPlacementsOf(clusterState(), live.definitions.all, (name) => isGone(deps, name));
}

/** The cluster log keeps the first placement of a line for good, so a mistake in one file must not decide it. */
function wantedReplications(deps: BucketsDeps): Replication[] {
  return [...(deps.live?.definitions.unplaced ?? [])].flatMap(([name, { settings }]) =>
    hasHeardMajority(deps) && disputeOf(deps, name) === undefined ? [settings.replication] : [],
  );
}

function lostSwitchCommand({ live }: BucketsDeps): Command | undefined {
  const [first] = live?.definitions.lostSwitches ?? [];
  return first && { kind: "convert", to: "switch", name: first[0], bucket: first[1] };
}

function keepingCommand(deps: BucketsDeps): Command | undefined {
  const { config, ring, logged, notes, peerSettings } = deps;
  const { drops } = ring.topology;
  if (drops === undefined) return undefined;
  for (const [bucket, note] of notes()) {
    const name = publicNameOf(bucket);
    // A bucket whose records do not fit the defaults is pinned, and so among those of the configuration.
    if (!needsDefinition(drops, name) || config.buckets.has(name) || bucket !== storedNameOf(drops, name)) continue;

    // A silent member may have a line. That does no harm if the line which the log has seen fits these records.
    const entry = logged(name);
    const fitsLoggedLine = entry !== undefined && isSameDefinition(definitionOf(entry), note);
    const knowsAllLines = fitsLoggedLine ? hasHeardMajority(deps) : unheardMembers(deps).length === 0;
    if (!knowsAllLines || peerSettings?.isDeclaredAtPeer(name)) continue;
    return { kind: "bucket", name, settings: { ...config.defaults, inherits: ["read", "write", "hedge"] } };
  }
  return undefined;
}

function dropCommand(deps: BucketsDeps, name: string): DropBucket {
  const { config, live, ring, logged, peerSettings } = deps;
  const { isAgreed } = config.buckets.get(name) ?? config.defaults;
  const entry = logged(name);
  // The other nodes may have made transactions while this one was down with another cluster file.
  const mayBeAgreedElsewhere =
    peerSettings?.isAgreedAtPeer(name) || (entry?.settings.isAgreed && unheardMembers(deps).length > 0);
  return {
    kind: "drop-bucket",
    name,
    isAgreed: isAgreed === true || mayBeAgreedElsewhere === true,
    placement: (isAgreed ? undefined : entry?.placement) ?? ring.placementOf(name),
    isDeclared: (live?.file ?? config).buckets.has(name),
  };
}

function orphanCheck({ ring, notes, clusterState }: BucketsDeps): Buckets["isOrphaned"] {
  // The purge asks for each record, and a response takes a pass over the history.
  const endedByDrop = new Map<string, boolean>();
  ring.onTopology(() => endedByDrop.clear());
  return (bucket) => {
    const state = clusterState();
    if (state === undefined || !isForgotten(ring.topology, bucket)) return false;
    const hasEnded = endedByDrop.getOrInsertComputed(bucket, () => isEndedByDrop(state, bucket));
    return !hasEnded || notes().get(bucket)?.isUnconfirmed === true;
  };
}

function outdatedChecks(config: ClusterConfig, ring: Ring): Buckets["outdatedCheck"] {
  // A bucket that only writes have made has the default type. Its creation may give it another, without a drop.
  const retypedAtVersion = new Map<string, number>();
  let known = new Set(config.buckets.keys());
  ring.onTopology(() => {
    for (const name of retypedAtVersion.keys()) if (!config.buckets.has(name)) retypedAtVersion.delete(name);
    for (const [name, settings] of config.buckets) {
      if (!known.has(name) && kindOfRecords(settings) !== kindOfRecords(config.defaults))
        retypedAtVersion.set(name, ring.topologyVersion);
    }
    known = new Set(config.buckets.keys());
  });
  return (bucket, checkedAtVersion) => {
    if (checkedAtVersion === undefined || checkedAtVersion === ring.topologyVersion) return undefined;
    const name = publicNameOf(bucket);
    if ((ring.topology.drops?.generations.get(name)?.step ?? 0) > checkedAtVersion) return justDroppedText(name);
    return (retypedAtVersion.get(name) ?? 0) > checkedAtVersion
      ? `the bucket ${name} has just been created`
      : undefined;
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
    for (const [name, { step: topologyVersion, isDisposable }] of generations ?? []) {
      const isCreation = isDisposable && !previous.drops?.generations.has(name);
      if (topologyVersion > previous.step && !isCreation) heardAtMs.set(name, clock.nowMs());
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
  // Closed generations are agreed. Any lattice does for a forgotten one, whose records no new request reads.
  const asAgreed: BucketConfig = { ...config.defaults, type: "register", cells: undefined, isAgreed: true };
  // The cluster log does not say whether a closed generation was a converted one, with plain records.
  const asConverted: BucketConfig = { ...asAgreed, wasPlain: true };
  let before = new Map(config.buckets);
  ring.onTopology((previous) => {
    for (const [name, { step: topologyVersion }] of ring.topology.drops?.generations ?? []) {
      if (topologyVersion > previous.step)
        former.set(storedNameOf(previous.drops, name), before.get(name) ?? config.defaults);
    }
    for (const stored of former.keys()) if (former.size > FORMER_MAX) former.delete(stored);
    before = new Map(config.buckets);
  });
  return (bucket) => {
    const { topology } = ring;
    if (topology.drops === undefined) return config.buckets.get(bucket) ?? config.defaults;
    if (!isDropped(topology, bucket)) return config.buckets.get(publicNameOf(bucket)) ?? config.defaults;
    const closed = topology.hasHadConversions ? asConverted : asAgreed;
    return topology.drops.closed.has(bucket) ? closed : (former.get(bucket) ?? closed);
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
  const lattice = latticeOfStoredType(storedTypeOf(settings));
  assert(lattice !== undefined, "the cluster file was checked for unknown types");
  return lattice;
}
