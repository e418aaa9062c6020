/**
 * Connects the cluster log to the other parts of a node, and to the requests of operators.
 */

import { ClusterLog } from "../cluster-log/cluster-log.js";
import type { ClusterLogApi } from "../cluster-log/log-api.js";
import { type Holding, nodesOf } from "../cluster-log/next-command.js";
import { placementCommand } from "../cluster-log/placements.js";
import type { StateRecord } from "../cluster-log/records.js";
import { isBarred } from "../membership/shared-settings.js";
import type { NodeId } from "../ports.js";
import { hasNote, noteOf } from "../replica/store-notes.js";
import type { Ring } from "../ring/ring.js";
import { hasPartialConversions, type Progress } from "../ring/topology.js";
import type { Turn } from "../turn.js";
import type { LiveConfig } from "./live-config.js";
import type { NodeOptions } from "./node-options.js";
import type { NodeDeps } from "./wiring.js";

interface LoggedNode {
  readonly turn: Turn;
  readonly ring: Ring;
  readonly live: LiveConfig;
  readonly deps: NodeDeps;
  readonly stored: StateRecord | undefined;
  progress(): Progress;
  holdingOf(bucket: string): Holding;
}

export function openLog(node: LoggedNode, options: NodeOptions): ClusterLog {
  const { turn, ring, live, deps, stored, progress, holdingOf } = node;
  const { self, config, peerSettings } = options;
  const { world } = turn;
  const { rpc, peers } = deps.network;
  const onFatal = (message: string) => turn.afterwards(() => options.onFatal(message));
  const onState = (record: StateRecord) => {
    const { state, bornStep } = record;
    const { step: topologyVersion, phase } = state.topology;
    if (isBarred(state.departures[self], { step: topologyVersion, bornStep })) {
      const remedy = "take its line out of the cluster file; or, to add it again, move its data directory away";
      return onFatal(`${self} was removed from the cluster as dead: ${remedy}`);
    }
    if (topologyVersion !== ring.topologyVersion)
      world.log.info(`the layout is in the phase ${phase}`, { step: topologyVersion });
    if (state.topology.drops !== undefined && !hasNote(world.storage, "drop"))
      world.storage.commit([noteOf("drop")], () => {});
    options.onState(record);
    peers.setOthers(nodesOf(state.topology).filter((node) => node !== self));
    ring.follow(live.follow(state, deps.local.replica.buckets.all.values()));
  };
  const known = () => peerSettings?.peers ?? config.nodes.map(({ id }) => id);
  const isWaiting = (node: NodeId) => node !== self && !peers.others.includes(node);
  return new ClusterLog({
    world,
    limits: config.limits,
    self,
    rpc,
    first: options.layout,
    stored,
    progress,
    onState,
    onFatal,
    address: peerSettings?.own.address,
    peers: () => [...peers.others.filter((node) => peers.isAlive(node)), ...known().filter(isWaiting)],
    nowUs: () => deps.local.entryAges.nowUs(),
    facts: options.storeFacts,
    fileBuckets: () => live.fileBuckets,
    keepingCommand: deps.buckets.keepingCommand,
    placementCommand: (state) => {
      const wanted = deps.clusterVersion.has(13) ? deps.buckets.wantedReplications() : [];
      const commands = wanted.values().map((replication) => placementCommand(state, replication));
      return commands.find((command) => typeof command !== "string");
    },
    writesBeside: ({ topology }) => {
      const isNew = topology.addedAt !== undefined || hasPartialConversions(topology);
      return isNew ? deps.clusterVersion.writesForNewData(13) : [];
    },
    holdings: (buckets) => new Map(buckets.map((bucket) => [bucket, holdingOf(bucket)])),
    hasHints: (bucket) => deps.local.hints.hasBucket(bucket),
  });
}

/**
 * The cluster log as operators' requests use it. Each call is a turn, and its callback comes after the turn that has
 * the result.
 */
export function apiOf(log: ClusterLog, turn: Turn): ClusterLogApi {
  const after =
    <Result>(done: (result: Result) => void) =>
    (result: Result) =>
      turn.afterwards(() => done(result));
  return {
    get state() {
      return log.state;
    },
    get clusterId() {
      return log.clusterId;
    },
    get whyNoState() {
      return log.whyNoState;
    },
    get whyOutdated() {
      return log.whyOutdated;
    },
    get leader() {
      return log.leader;
    },
    get voters() {
      return log.voters;
    },
    history: () => log.state?.history ?? [],
    propose: (command, revision, by, done, isWanted) =>
      turn.run(() => log.propose(command, revision, by, after(done), isWanted)),
    read: (done) => turn.run(() => log.read(after(done))),
    collectReports: (done, buckets) => turn.run(() => log.collectReports(true, after(done), buckets)),
    reserve: (reservation, done) => turn.run(() => log.reserve(reservation, after(done))),
    recover: (by, done) => turn.run(() => log.recover(by, after(done))),
  };
}
