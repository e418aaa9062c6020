/**
 * The wiring of a node: creates its parts and connects them.
 *
 * Modules of one layer do not import one another. Each declares the small interfaces that it needs, and gets the other
 * parts here.
 */

import { assert } from "../../util/assert.js";
import { TokenBucket } from "../../util/token-bucket.js";
import { nodesOf } from "../cluster-log/next-command.js";
import type { StateRecord } from "../cluster-log/records.js";
import { type ClusterConfig, latticeNameOf } from "../config/cluster.js";
import type { Limits } from "../config/limits.js";
import { AgreedCells } from "../coordinator/agreed-cells.js";
import { settle } from "../coordinator/agreement.js";
import { CircuitBreaker, withCircuitBreaker } from "../coordinator/circuit-breaker.js";
import { CoalescedIncrements } from "../coordinator/coalesced-increments.js";
import { CoalescedReads, type CoalescedReadsHost } from "../coordinator/coalesced-reads.js";
import type { CoordinatorParts } from "../coordinator/coordinator.js";
import { withRelays } from "../coordinator/datacenter-relay.js";
import { PendingHintBytes } from "../coordinator/hinted-handoff.js";
import { HotKeys } from "../coordinator/hot-keys.js";
import { LostUpdates } from "../coordinator/lost-updates.js";
import { withLateMerges } from "../coordinator/message-batching.js";
import { type OwnAnswer, read } from "../coordinator/read.js";
import { Latencies, withLatencyTracking } from "../coordinator/replica-latency.js";
import { type AnyLattice, latticeNamed } from "../crdt/registry.js";
import type { Actor } from "../crdt/stamp.js";
import type { IncarnationStore } from "../membership/peer-incarnations.js";
import type { PeerSettings } from "../membership/peer-settings.js";
import { type MemberChange, Peers, type PeersHost } from "../membership/peers.js";
import { type CommonAbilities, RedisPeers } from "../membership/redis-peers.js";
import type { NodeId, Storage, World } from "../ports.js";
import { PubSub } from "../pubsub/pubsub.js";
import { Moves } from "../rebalance/moves.js";
import { AgreementJoin } from "../repair/agreement-join.js";
import { AgreementUpkeep } from "../repair/agreement-upkeep.js";
import { AntiEntropy } from "../repair/anti-entropy.js";
import { DiskNewsExchange } from "../repair/disk-news.js";
import { Flushes, HintDelivery } from "../repair/hint-delivery.js";
import { Repair } from "../repair/repair.js";
import { RestoredRows } from "../repair/restored-rows.js";
import { RowRepair } from "../repair/row-repair.js";
import { Scrub } from "../repair/scrub.js";
import { StoreRebuild } from "../repair/store-rebuild.js";
import { Throttle } from "../repair/throttle.js";
import { TokenExchange } from "../repair/token-exchange.js";
import { TombstoneCollection } from "../repair/tombstone-collection.js";
import { Acceptor } from "../replica/acceptor.js";
import { AcceptorStatus } from "../replica/acceptor-status.js";
import { UpdateApplier } from "../replica/apply-update.js";
import { CollectedRows } from "../replica/collected-rows.js";
import { EmptyDisk } from "../replica/empty-disk.js";
import { EntryAges } from "../replica/entry-age.js";
import { HintStore } from "../replica/hints.js";
import { HybridClock } from "../replica/hybrid-clock.js";
import { LostData } from "../replica/lost-data.js";
import { Merkle } from "../replica/merkle/tree.js";
import { DiskQueue } from "../replica/read-ahead.js";
import { Bootstrap, Readiness } from "../replica/readiness.js";
import { Replica } from "../replica/replica.js";
import { ownKey, ownRecord, readOwnRecord } from "../replica/rows.js";
import { KeyScanner, RangeReader } from "../replica/scan.js";
import { TokenTable } from "../replica/token-table.js";
import { Tombstones } from "../replica/tombstones.js";
import type { Layout } from "../ring/layout.js";
import type { Ring } from "../ring/ring.js";
import type { Topology } from "../ring/topology.js";
import { EventLoopLag, LoadShedder } from "../rpc/load-shedding.js";
import { Rpc, type RpcHost } from "../rpc/rpc.js";
import type { Turn } from "../turn.js";

const INCARNATIONS_KEY = ownKey("lives");

export interface NodeOptions {
  readonly config: ClusterConfig;
  /** The layout with which the cluster was created. */
  readonly layout: Layout;
  /** The latest that this node has stored; undefined: the layout has never changed. */
  readonly topology?: Topology | undefined;
  readonly self: NodeId;
  /** `--new-cluster`: the cluster has never stored data, so its nodes need not sync before they are ready. */
  readonly newCluster: boolean;
  /** The settings that peers have reported; undefined: all nodes have the same. */
  readonly peerSettings?: PeerSettings | undefined;
  /** Where the node keeps the abilities that all members have had; undefined: only in memory. */
  readonly common?: CommonAbilities | undefined;
  /** The node runs the cluster's log, and has its topology from there. Without it `Node.follow` hands one over. */
  readonly hasLog?: boolean | undefined;
  /** Called within a turn for each new state of the log, before the node obeys it. */
  readonly onState?: (record: StateRecord) => void;
  /** The node cannot follow the log, and must be stopped. */
  readonly onFatal?: (message: string) => void;
}

/** What the parts need from their `Node`. */
interface NodeHost extends Pick<Required<RpcHost>, "onRequest" | "onLaterStep"> {
  /** The store may have lost acknowledged writes. */
  onDoubted(): void;
  onChanged(node: NodeId, change: MemberChange): void;
  /** Whether clients' requests are running. */
  isServing(): boolean;
  /** Whether a peer that stops waits for the end of such requests. */
  isAwaitedBy(peer: NodeId): boolean;
}

/** What all subsystems use. The connections to peers are created later than some parts that ask for them. */
interface NodeBase {
  readonly turn: Turn;
  readonly world: World;
  readonly config: ClusterConfig;
  readonly limits: Limits;
  readonly ring: Ring;
  readonly self: NodeId;
  /** The other members. The list changes with them: see `Peers.setOthers`. */
  readonly others: NodeId[];
  readonly host: NodeHost;
  readonly peers: () => Peers;
  readonly isAlive: (node: NodeId) => boolean;
  readonly latticeOf: (bucket: string) => AnyLattice;
  readonly bucketRefusal: (bucket: string) => string | undefined;
  /** Brings an agreed cell to a decided state. */
  readonly settle: (row: Uint8Array) => void;
}

/** All parts of a node, by subsystem. */
export interface NodeParts {
  readonly incarnation: ReturnType<typeof openIncarnation>;
  readonly local: ReturnType<typeof openLocal>;
  readonly network: ReturnType<typeof openNetwork>;
  readonly background: ReturnType<typeof openRepair>;
  readonly coordinators: ReturnType<typeof openCoordinators>;
  readonly tokens: ReturnType<typeof openTokens>;
  readonly pubsub: PubSub;
  readonly redisPeers: RedisPeers;
}

/** A subsystem is created from those above it. What it tells or asks a later one goes through a function. */
export function openParts(turn: Turn, ring: Ring, options: NodeOptions, host: NodeHost): NodeParts {
  const { config, self, newCluster, peerSettings } = options;
  const isAlive = (peer: NodeId) => network.peers.isAlive(peer);
  const ids = options.hasLog ? nodesOf(ring.topology) : [...ring.members, ...config.nodes].map(({ id }) => id);
  const others = [...new Set(ids)].filter((id) => id !== self);
  const latticeOf = latticesOf(config);
  const hasLog = () => Object.keys(ring.topology.stores).length > 0;
  const redisPeers = new RedisPeers({ transport: turn.world.transport, others, common: options.common, hasLog });
  const node: NodeBase = {
    turn,
    world: turn.world,
    config,
    limits: config.limits,
    ring,
    self,
    others,
    host,
    peers: () => network.peers,
    isAlive,
    latticeOf,
    bucketRefusal: (bucket) =>
      peerSettings?.refusalOf(bucket, isAlive) ??
      (latticeOf(bucket).name === "redis" ? redisPeers.refusal(bucket) : undefined),
    settle: (row) => settle(coordinators.agreedCells, row, config.limits.requestDeadlineMs),
  };
  const incarnation = openIncarnation({
    node,
    storedRows: () => local.merkle.rows,
    onRenewed: () => background.moves.wake(),
  });
  const local = openLocal({ node, incarnation });
  const agreeing = agreeingPeersOf(node);
  const onUp = (peer: NodeId) => {
    redisPeers.onUp();
    agreeing.onUp(peer);
    background.antiEntropy.wake(peer);
    tokens.exchange.compare(peer);
    pubsub.remind(peer);
    background.hintDelivery.onUp(peer);
    coordinators.breaker.onUp(peer, turn.world.clock.nowMs());
  };
  const network = openNetwork({ node, incarnation, onUp, onDown: () => pubsub.onGap() });
  const background = openRepair({ node, incarnation, local, network });
  const coordinators = openCoordinators({ node, incarnation, local, network }, agreeing);
  const tokens = openTokens({ node, network });
  const pubsub: PubSub = new PubSub({ ...node, rpc: network.rpc });
  ring.onTopology((previous) => {
    local.merkle.addPlacements();
    incarnation.readiness.follow(previous);
    background.antiEntropy.onTopology();
    if (previous.step === ring.step) return;
    background.tombstoneCollection.startOver();
    background.agreementJoin.startOver();
    background.moves.wake();
  });
  if (newCluster && ring.step === 1) incarnation.bootstrap.begin();
  return { incarnation, local, network, background, coordinators, tokens, pubsub, redisPeers };
}

/** What a subsystem is created from. */
interface Opened extends Omit<NodeParts, "background" | "coordinators" | "tokens" | "pubsub" | "redisPeers"> {
  readonly node: NodeBase;
}

/** The present incarnation of the store, and the partitions in which it is ready. */
function openIncarnation({
  node,
  storedRows,
  onRenewed,
}: {
  node: NodeBase;
  storedRows: () => number;
  onRenewed: () => void;
}) {
  const { world, limits, ring, config, self, others, host, peers } = node;
  const hybridClock = new HybridClock(world, limits, config.durability);
  const { placements, partitions } = ring;
  const { actor } = hybridClock;
  const nowUs = Math.floor(world.clock.wallMs() * 1000);
  const emptyDisk = new EmptyDisk(world.storage, { self, placements, partitions, others, actor, nowUs });
  const readiness = new Readiness(world, limits, ring, () => hybridClock.actor, emptyDisk);
  const logRebuilding = () =>
    world.log.info(
      `${readiness.rebuilding} partitions are not complete yet: this node gets their rows from the others`,
    );
  if (readiness.rebuilding > 0) logRebuilding();
  readiness.onChanged = (isRebuilding) => {
    if (isRebuilding) logRebuilding();
    else world.log.info("all partitions of this node are complete", { rows: storedRows() });
    host.onChanged(self, isRebuilding ? "rebuilding" : "rebuilt");
  };
  const acceptorStatus = new AcceptorStatus(
    world,
    () => hybridClock.actor,
    readiness.rebuilding === 0 && !emptyDisk.isEmpty,
  );
  let isFirstStore = emptyDisk.isFirstStore(actor);
  hybridClock.recordsOfIncarnation = () => [readiness.record(), ...emptyDisk.record(), ...acceptorStatus.record()];
  hybridClock.onRenewed = (keepsReadiness) => {
    emptyDisk.onRenewed(hybridClock.actor);
    // Until a peer has confirmed this store, it may be an old copy. In a new incarnation no peer could recognise it as
    // one, so it must not stay ready.
    const hasAll = keepsReadiness && peers().isConfirmed;
    if (hasAll) readiness.carryOver();
    else readiness.reset();
    acceptorStatus.onRenewed(hasAll);
    isFirstStore &&= hasAll;
    if (!keepsReadiness) host.onDoubted();
    onRenewed();
  };
  const lostData = new LostData(world, partitions);
  const bootstrap = new Bootstrap({ world, limits, hybridClock, readiness, emptyDisk });
  emptyDisk.onLoss = (loss) => lostData.add(loss);
  emptyDisk.onReplaced = () => {
    isFirstStore = false;
    bootstrap.onObjected();
  };
  return { hybridClock, readiness, bootstrap, emptyDisk, lostData, acceptorStatus, isFirstStore: () => isFirstStore };
}

/** The rows of this node, their hash trees, and the hints that it keeps for others. */
function openLocal({ node, incarnation }: Pick<Opened, "node" | "incarnation">) {
  const { world, limits, ring, latticeOf, bucketRefusal, isAlive, peers } = node;
  const { hybridClock, readiness, acceptorStatus } = incarnation;
  const merkle = new Merkle(world, limits, ring);
  const collectedRows = new CollectedRows(world.clock, limits);
  const entryAges = new EntryAges({
    meter: world.meter,
    limits,
    nowMs: () => hybridClock.nowMs(),
    correctionMs: () => peers().skew.correctionMs,
  });
  const reportOf = (peer: NodeId) => peers().readyPartitionsAnsweredBy(peer);
  const restoredRows = new RestoredRows({ limits, owners: ring, readiness, entryAges, latticeOf, reportOf });
  /** What replicas, scans, tombstones and hints share. */
  const shared = {
    world,
    limits,
    owners: ring,
    hybridClock,
    readiness,
    merkle,
    entryAges,
    collectedRows,
    latticeOf,
    bucketRefusal,
    restoredRows,
    isAlive,
  };
  const replica = new Replica(shared);
  const updateApplier = new UpdateApplier({
    world,
    limits,
    latticeOf,
    bucketRefusal,
    hybridClock,
    entryAges,
    replica,
    stampRefusal: () => peers().skew.stampRefusal,
    isConfirmed: () => peers().isConfirmed,
  });
  const pages = new KeyScanner(shared, (row) => replica.onDamaged(row));
  const ranges = new RangeReader(shared, (row) => replica.onDamaged(row));
  const acceptor = new Acceptor({
    ...{ world, latticeOf, bucketRefusal, replica, hybridClock, entryAges },
    isAdmitted: () => acceptorStatus.isAdmitted,
    isConfirmed: () => peers().isConfirmed,
  });
  const tombstones = new Tombstones(shared, acceptor);
  const hints = new HintStore(shared);
  const rows = { replica, updateApplier, acceptor, pages, ranges, tombstones, hints };
  return { merkle, entryAges, collectedRows, restoredRows, ...rows };
}

/** The connections to other nodes, and which of them are up. */
function openNetwork({
  node,
  incarnation,
  onUp,
  onDown,
}: Pick<Opened, "node" | "incarnation"> & Record<"onUp" | "onDown", PeersHost["onUp"]>) {
  const { turn, world, limits, ring, self, others, host } = node;
  const { hybridClock, readiness, bootstrap, emptyDisk, lostData } = incarnation;
  const lag = new EventLoopLag(world.clock);
  const shedder = new LoadShedder(lag, limits, world.meter);
  const diskQueue = new DiskQueue(world.storage, limits);
  const rpc = new Rpc(self, turn, ring, {
    waitForDisk: (request, onDone) => diskQueue.wait(request, onDone),
    refusal: (request, remainingMs) => shedder.refusal(request, remainingMs),
    onRequest: (from, request, reply) => host.onRequest(from, request, reply),
    onLaterStep: (from, step) => host.onLaterStep(from, step),
    onAnswered: (from) => peers.reach.onAnswered(from),
    onUnanswered: (to) => peers.reach.onUnanswered(to),
  });
  const peers: Peers = new Peers(world, limits, self, others, {
    rpc,
    incarnationStore: incarnationStoreIn(world.storage),
    present: () => presentOf(hybridClock, readiness),
    onUp,
    onChanged(peer, change) {
      if (change === "down") onDown(peer);
      host.onChanged(peer, change);
    },
    onRemembered: (boundUs, isFirst) => hybridClock.observeRemembered(boundUs, isFirst),
    onKnownAs: (actor) => bootstrap.onKnownAs(actor),
  });
  const earliestOf = (peer: NodeId) => peers.earliestOf(peer);
  const diskNews = new DiskNewsExchange({ transport: world.transport, emptyDisk, lostData, earliestOf });
  bootstrap.haveAllAnswered = () => others.every((peer) => !peers.isAlive(peer) || diskNews.hasHeard(peer));
  return { lag, rpc, peers, diskNews };
}

/** The access tokens, which all nodes share. */
function openTokens({ node, network }: Pick<Opened, "node" | "network">) {
  const { world, limits, config, isAlive } = node;
  const table = new TokenTable(world);
  const isNeeded = config.security.tokensFile !== undefined;
  const { clock, random, transport } = world;
  const { rpc } = network;
  const parts = { clock, random, transport, rpc, limits, tokens: table, isNeeded, isAlive };
  const exchange = new TokenExchange(parts, node.others);
  return { table, exchange };
}

function incarnationStoreIn(storage: Storage): IncarnationStore {
  return {
    read: () => readOwnRecord(storage, INCARNATIONS_KEY),
    write: (bytes) => storage.commit([ownRecord(INCARNATIONS_KEY, bytes)], () => {}),
  };
}

/** Background repair: everything that makes replicas complete and equal again. */
function openRepair({ node, incarnation, local, network }: Opened) {
  const { world, limits, ring, others, host, isAlive, latticeOf } = node;
  const { clock, random, meter, log, storage } = world;
  const { hybridClock, readiness } = incarnation;
  const { replica, merkle, entryAges, restoredRows, tombstones, hints } = local;
  const { peers, rpc, diskNews } = network;
  const throttle = new Throttle({ clock, limits, isBusy: () => host.isServing() });
  const onDisorder = () => storeRebuild.begin();
  /** What the parts of background repair share, and what they tell one another. */
  const shared = {
    clock,
    random,
    meter,
    log,
    storage,
    limits,
    ring,
    rpc,
    isAlive,
    diskNews,
    hybridClock,
    readiness,
    replica,
    merkle,
    entryAges,
    tombstones,
    hints,
    throttle,
    latticeOf,
    restoredRows,
    incarnationsWith: (peer: NodeId) => `${hybridClock.actor} ${peers.actorOf(peer)}`,
    canFetch: (peer: NodeId) => world.transport.can?.(peer, "fetch") === true,
    onDisorder,
    onBroken: onDisorder,
    onRebuilt: () => scrub.start(),
    onDamaged: (row: Uint8Array) => rowRepair.onDamaged(row),
    onMissing: () => antiEntropy.wakeAll(),
  };
  const antiEntropy: AntiEntropy = new AntiEntropy(shared, others);
  const tombstoneCollection = new TombstoneCollection(shared);
  const storeRebuild: StoreRebuild = new StoreRebuild(shared);
  const rowRepair: RowRepair = new RowRepair(shared);
  const awaitsPeer = () => !peers.isConfirmed && (!peers.skew.isCompared || ring.topology.new !== undefined);
  const scrub: Scrub = new Scrub({ ...shared, awaitsPeer });
  const repair = new Repair({ clock, random, limits, merkle, antiEntropy, scrub, rowRepair }, others);
  const canAgree = canAgreeIn(node);
  const isFirstStore = () =>
    incarnation.isFirstStore() && others.every((peer) => !isAlive(peer) || diskNews.hasHeard(peer));
  const isNeeded = () => [node.config.defaults, ...node.config.buckets.values()].some(({ isAgreed }) => isAgreed);
  const agreementJoin = new AgreementJoin(
    {
      ...shared,
      acceptor: local.acceptor,
      acceptorStatus: incarnation.acceptorStatus,
      antiEntropy,
      canAgree,
      isFirstStore,
    },
    others,
    () => hybridClock.actor,
    isNeeded,
  );
  const agreementUpkeep = new AgreementUpkeep({ ...shared, acceptor: local.acceptor, settle: node.settle }, isNeeded);
  const agreements = { agreementJoin, agreementUpkeep };
  const moves = new Moves({
    ...{ ...shared, antiEntropy, acceptor: local.acceptor, hasAgreements: isNeeded },
    missesPromises: () => agreementJoin.isPending,
    isConfirmed: () => peers.isConfirmed,
  });
  const hintDelivery = new HintDelivery(shared);
  const flushes = new Flushes(shared);
  replica.onDamaged = shared.onDamaged;
  replica.onSound = (row) => rowRepair.onSound(row);
  hints.onKept = (target) => hintDelivery.onKept(target);
  const checks = { storeRebuild, rowRepair, scrub, repair };
  return { throttle, antiEntropy, tombstoneCollection, hintDelivery, flushes, moves, ...checks, ...agreements };
}

function canAgreeIn({ self, world }: Pick<NodeBase, "self" | "world">): (peer: NodeId) => boolean {
  return (peer) => peer === self || world.transport.can?.(peer, "agreement") === true;
}

/**
 * Remembers which peers know agreed buckets. A peer that has just died counts as up for a moment, without its abilities,
 * and must not pass for an old release. So its ability is noted when it comes up, and not only when a write asks.
 */
function agreeingPeersOf(node: NodeBase) {
  const canAgree = canAgreeIn(node);
  const ableOnce = new Set<NodeId>();
  const onUp = (peer: NodeId) => {
    if (canAgree(peer)) ableOnce.add(peer);
  };
  const isBeforeAgreement = (peer: NodeId) => {
    onUp(peer);
    return !ableOnce.has(peer);
  };
  return { canAgree, isBeforeAgreement, onUp };
}

/**
 * The coordinators for clients' requests. Single rows, batches and listings have separate latency statistics, because
 * their messages take different times.
 */
function openCoordinators({ node, incarnation, local, network }: Opened, agreeing: ReturnType<typeof agreeingPeersOf>) {
  const { turn, world, limits, ring, self, others, config, isAlive, latticeOf, bucketRefusal } = node;
  const { clock, meter, random } = world;
  const { hybridClock, lostData } = incarnation;
  const { entryAges, replica } = local;
  const { peers, rpc } = network;
  const nodeOf = (actor: Actor) =>
    actor === hybridClock.actor ? self : others.find((peer) => peers.actorOf(peer) === actor);
  const lostUpdates = new LostUpdates({
    self,
    meter,
    limits,
    ring,
    wallMs: () => hybridClock.nowMs(),
    nodeOf,
    wasCutOff: (peer, fromMs, untilMs) => peers.wasCutOff(peer, fromMs, untilMs),
  });
  replica.onReplaced = (row, lost, kept) => lostUpdates.onReplaced(row, lost, kept);

  const later = (step: () => void) => turn.later(step);
  const budget = new TokenBucket(limits.hedgeTokensMax);
  const pendingHintBytes = new PendingHintBytes(meter, limits);
  const breaker = new CircuitBreaker(limits, random);
  /** For the layers around a call to a replica: see `call` below, where the first is the outermost. */
  const around = { self, clock, meter, random, limits, ring, isAlive, later };
  const partsWith = (latencies: Latencies): CoordinatorParts => ({
    self,
    clock,
    meter,
    limits,
    ring,
    call: withLatencyTracking(around, latencies, withCircuitBreaker(around, breaker, withRelays(around, rpc))),
    stepOf: (peer) => rpc.stepOf(peer),
    later,
    hybridClock,
    entryAges,
    latencies,
    budget,
    pendingHintBytes,
    lostUpdates,
    lostData,
    latticeOf,
    isAlive: (peer) => isAlive(peer) && !breaker.isOpen(peer, clock.nowMs()),
    refusal: () => peers.skew.refusal,
    stampRefusal: () => peers.skew.stampRefusal,
    clockSpreadMs: () => peers.skew.spreadMs,
    canCheckClock: (peer) => peer !== self && world.transport.can?.(peer, "clock-check") === true,
    bucketRefusal,
    canAgree: agreeing.canAgree,
    isBeforeAgreement: agreeing.isBeforeAgreement,
    isDraining: (peer) => node.host.isAwaitedBy(peer) && world.transport.can?.(peer, "stopping") === true,
    canReadReverse: (peer) => peer === self || world.transport.can?.(peer, "reverse-range") === true,
    canEditRedis: (peer) => peer === self || world.transport.can?.(peer, "redis") === true,
  });
  const datacenterOf = (peer: NodeId) => ring.datacenterOf(peer);
  const latencies = new Latencies(limits, datacenterOf);
  const single = partsWith(latencies);
  const many = partsWith(new Latencies(limits, datacenterOf, latencies));
  const lists = partsWith(new Latencies(limits, datacenterOf, latencies));

  const hotKeys = new HotKeys(clock);
  const ownAnswer: OwnAnswer = (row) =>
    replica.isOwnAndReady(row) && !world.storage.isSlow?.(row) ? replica.read([row])[0] : undefined;
  const readOwners: CoalescedReadsHost["read"] = (request, done) => read(single, request, done, ownAnswer);
  const coalescedReads = new CoalescedReads({ clock, meter, limits, hotKeys, read: readOwners });
  const windowMsOf = (bucket: string) => (config.buckets.get(bucket) ?? config.defaults).coalesceMs;
  const increments = new CoalescedIncrements({ parts: many, windowMsOf });
  const agreedCells = new AgreedCells({ ...single, call: withLateMerges(single), random });
  return { single, many, lists, breaker, hotKeys, coalescedReads, increments, lostUpdates, agreedCells, nodeOf };
}

/** What a ping reports of this node. The fields are copied one by one: spreading an object with getters is slow. */
function presentOf(
  { actor, boundUs, foundBoundUs }: HybridClock,
  readiness: Readiness,
): ReturnType<PeersHost["present"]> {
  return { actor, boundUs, foundBoundUs, readyPartitions: readiness.bitmaps() };
}

export function latticesOf(config: ClusterConfig): (bucket: string) => AnyLattice {
  return (bucket) => {
    const lattice = latticeNamed(latticeNameOf(config.buckets.get(bucket) ?? config.defaults));
    assert(lattice !== undefined, "the cluster file was checked for unknown types");
    return lattice;
  };
}
