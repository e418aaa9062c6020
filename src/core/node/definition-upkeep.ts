/**
 * Keeps a node's notes of stored buckets in line with its records and with the cluster: it restores missing notes,
 * tells peers what this node holds of a bucket, and settles disputes (bucket-disputes.ts) by what the peers hold.
 */

import type { ClusterLog } from "../cluster-log/cluster-log.js";
import { type Holding, livingNodesOf, type ProgressReports } from "../cluster-log/next-command.js";
import type { PeerSettings } from "../membership/peer-settings.js";
import type { Cancel, World } from "../ports.js";
import { findRecord } from "../replica/buckets/bucket-walk.js";
import { type StoredBuckets, typeOfState } from "../replica/buckets/stored-buckets.js";
import { stateOfRecord } from "../replica/storage-keys.js";
import { isUnknownGeneration, publicNameOf, storedNameOf } from "../ring/generations.js";
import type { Ring } from "../ring/ring.js";
import type { Topology } from "../ring/topology.js";
import { definitionIn } from "./bucket-definitions.js";
import { settlementOf } from "./bucket-disputes.js";
import type { LiveConfig } from "./live-config.js";
import type { NodeDeps } from "./wiring.js";

interface UpkeepDeps {
  readonly world: World;
  readonly ring: Ring;
  readonly live: LiveConfig;
  readonly deps: NodeDeps;
  readonly clusterLog: ClusterLog;
  readonly peerSettings?: PeerSettings | undefined;
  /** Called when the definitions that this node announces to its peers have changed. */
  readonly onRedefined: () => void;
}

/** The peers are asked about so many disputed buckets at a time. */
const ASKED_MAX = 32;

export class DefinitionUpkeep {
  private readonly notes: StoredBuckets;
  private cancelTick: Cancel | undefined;
  /** The buckets with differing lines whose turn has not come in this round. */
  private unasked: string[] = [];
  private isAsking = false;
  /** The last topology in which the notes were searched for generations that the cluster log does not know. */
  private searched: Topology | undefined;
  private warned: ReadonlyMap<string, string> = new Map();

  constructor(private readonly node: UpkeepDeps) {
    this.notes = node.deps.local.replica.buckets;
    node.ring.onTopology(() => this.publish());
  }

  start(): void {
    const { live, ring, clusterLog, peerSettings } = this.node;
    // Without settings of peers, all nodes have the same file for ever.
    if (peerSettings === undefined) return;

    const notedBefore = this.notes.all.size;
    for (const name of new Set([...live.file.buckets.keys(), ...(clusterLog.state?.buckets.keys() ?? [])])) {
      if (name !== "") this.restoreNote(storedNameOf(ring.topology.drops, name));
    }
    if (this.notes.all.size > notedBefore) this.redefine();
    else this.publish();
    this.tick();
  }

  stop(): void {
    this.cancelTick?.();
    this.cancelTick = undefined;
  }

  holdingOf(bucket: string): Holding {
    const { ring, live, deps } = this.node;
    const isKnown = this.restoreNote(bucket);
    const { readiness } = deps.incarnation;
    const isReady = ring.layout.owners.every((partitions, placement) =>
      partitions.every(
        (replicas, partition) => !replicas.includes(ring.self) || readiness.isReady(placement, partition),
      ),
    );

    return {
      stored: this.notes.all.get(bucket),
      isCertain: isKnown && isReady,
      inFile: live.definitionInFile(publicNameOf(bucket)),
    };
  }

  /**
   * Notes a bucket that has records without a note. Returns false if it stays unknown whether the bucket has records.
   */
  private restoreNote(bucket: string): boolean {
    if (this.notes.all.has(bucket)) return true;
    const { world, ring, live, deps, clusterLog } = this.node;
    const { directory } = deps.local;
    const isQuick = directory.upkeep.isComplete(bucket) || directory.upkeep.isLarge(bucket);
    if (!isQuick && this.notes.isComplete) return true;

    const likely = definitionIn(clusterLog.state?.buckets ?? live.definitions.all, publicNameOf(bucket));
    let isKnown = true;
    for (let placement = 0; placement < ring.placements; placement++) {
      const record = findRecord({ storage: world.storage, limits: live.config.limits, directory }, bucket, placement);
      if (record === "none") continue;
      const type =
        record === "unknown"
          ? undefined
          : typeOfState(record.key, stateOfRecord(record.key, record.value), likely.type);
      if (type !== undefined) {
        this.notes.note({ bucket, type, placement });
        return true;
      }
      isKnown = false;
    }
    return isKnown || this.notes.isComplete;
  }

  private tick(): void {
    const { world, live } = this.node;
    this.cancelTick = world.clock.after(live.config.limits.pingIntervalMs, () => this.tick());
    this.askAboutDisputes();
    this.shelveUnknownGenerations();
  }

  private askAboutDisputes(): void {
    const { ring, deps, clusterLog, peerSettings } = this.node;
    if (this.isAsking) return;
    if (this.unasked.length === 0) this.unasked = [...(peerSettings?.withOtherLine.keys() ?? [])];
    const names = this.unasked.splice(0, ASKED_MAX).filter(deps.buckets.isDisputed);
    if (names.length === 0) return;

    const { topology } = ring;
    const buckets = names.map((name) => storedNameOf(topology.drops, name));
    const others = livingNodesOf(topology).filter((node) => node !== ring.self);
    const onReports = (reports: ProgressReports) => {
      this.isAsking = false;
      if (ring.topology !== topology || this.cancelTick === undefined) return;
      const notedBefore = this.notes.all.size;
      for (const bucket of buckets) {
        const holdings = others.map((node) => reports.get(node)?.holdings?.get(bucket));
        const settlement = settlementOf(this.holdingOf(bucket), holdings);
        if (settlement === "shelve") deps.background.bucketPurge.retire(bucket, () => this.redefine());
        else if (settlement !== "wait") this.notes.note({ ...settlement, bucket });
      }
      if (this.notes.all.size > notedBefore) this.redefine();
    };
    this.isAsking = true;
    clusterLog.collectReports(false, onReports, buckets);
  }

  /**
   * A recovered log may lack the creation or the drop with which a stored generation began. This node's state may also
   * merely be behind, so the records are shelved only after a majority has confirmed the state.
   */
  private shelveUnknownGenerations(): void {
    const { ring, deps, clusterLog } = this.node;
    if (this.searched === ring.topology) return;
    this.searched = ring.topology;
    const unknown = () => [...this.notes.all.keys()].filter((bucket) => isUnknownGeneration(ring.topology, bucket));
    if (unknown().length === 0) return;

    clusterLog.read((state) => {
      if (state === undefined) this.searched = undefined;
      else for (const bucket of unknown()) deps.background.bucketPurge.retire(bucket, () => {});
    });
  }

  /** Obeys notes that have changed. */
  private redefine(): void {
    const { ring, live, clusterLog } = this.node;
    ring.follow(live.follow(clusterLog.state, this.notes.all.values()));
  }

  private publish(): void {
    const { world, live, peerSettings, onRedefined } = this.node;
    const { misconfigured } = live.definitions;
    world.meter.gauge("murmur_misconfigured_buckets", misconfigured.size);
    for (const [bucket, sentence] of misconfigured) {
      if (!this.warned.has(bucket)) world.log.warn(`this node refuses requests for a bucket: ${sentence}`, { bucket });
    }
    this.warned = misconfigured;

    if (peerSettings === undefined || live.isAnnouncedIn(peerSettings.own)) return;
    peerSettings.redefine(live.sharedSettings());
    onRedefined();
  }
}
