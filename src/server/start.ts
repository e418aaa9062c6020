/**
 * Starts a node in this process.
 *
 * The steps: the store (finds another process with the same data directory, and damage), the layout (refuses a cluster
 * file that disagrees with the stored data), the port for peers, the state of the cluster if the store lacks it
 * (joining.ts), the responses of the peers (which may refuse it), the node itself, the HTTP port, and then a short wait
 * until the node is ready. If a step fails, everything opened before it is closed again.
 */

import { readFileSync, statSync } from "node:fs";
import { resolve } from "node:path";
import type { ProcessStatus } from "../api/reports/reports.js";
import { NodeArchive } from "../backup/archive/node-archive.js";
import { lastFileBeforeStop } from "../backup/archive/stop-note.js";
import { removeRestoreNote, restoreNoteIn } from "../backup/restore-note.js";
import { fileSettingsOf } from "../cluster-file/file-settings.js";
import { readStateRecord, type StateRecord } from "../core/cluster-log/records.js";
import {
  type BucketConfig,
  type ClusterConfig,
  clientUrl,
  type NodeConfig,
  nodeUri,
  tlsFilesOf,
} from "../core/config/cluster.js";
import { DEFAULT_LIMITS, type Limits, unknownLimitText } from "../core/config/limits.js";
import { PeerSettings } from "../core/membership/peer-settings.js";
import { LiveConfig, peersOf, wishOf } from "../core/node/live-config.js";
import { Node } from "../core/node/node.js";
import type { Clock, Log, NodeId, Random, Storage, Transport, World } from "../core/ports.js";
import { PREVIOUS_RELEASE } from "../core/previous-release.js";
import { storedBuckets } from "../core/replica/buckets/stored-buckets.js";
import { lastEndOf } from "../core/replica/hybrid-clock.js";
import { startDelayMs } from "../core/replica/start-delay.js";
import { holdsRecords } from "../core/replica/storage-keys.js";
import type { Layout } from "../core/ring/layout.js";
import { layoutSpecOf, replicationText } from "../core/ring/ring.js";
import { StorageOpenError } from "../machine/storage/errors.js";
import { realDirectory } from "../machine/storage/files.js";
import { USUAL_FORMAT } from "../machine/storage/format.js";
import { openStorage, type SqliteStorage } from "../machine/storage/storage.js";
import { bootId } from "../machine/system/boot-id.js";
import { Certificate } from "../machine/system/certificate.js";
import { RealClock } from "../machine/system/clock.js";
import { connectionsWithin, OPEN_FILES_LIMIT } from "../machine/system/file-descriptors.js";
import { PromMeter } from "../machine/system/meter.js";
import { closeToOthers } from "../machine/system/private-paths.js";
import { RealRandom } from "../machine/system/random.js";
import type { Facts } from "../machine/transport/facts.js";
import { MemberVersions } from "../machine/transport/member-versions.js";
import { PeerSecurity } from "../machine/transport/peer-security.js";
import { isAboutRemoval, type Refusal, remedyOf } from "../machine/transport/refusals.js";
import { TcpTransport } from "../machine/transport/transport.js";
import { noteRedisRules } from "./changed-redis-rules.js";
import { asStored, noteCluster, noteSpelling, openLayout, startRefusals } from "./data-directory.js";
import { noteRedisKeys } from "./hidden-redis-keys.js";
import { createHttpServer, type HttpServer } from "./http/server/server.js";
import { loadWebFiles } from "./http/web-files.js";
import { askForState } from "./joining.js";
import { Mergers } from "./merge-function/runner.js";
import { redisProtocol } from "./redis/redis.js";
import { MUST_REJOIN, type Rejoining, startRejoining } from "./rejoining.js";
import { noteRemoval, removalText } from "./removal.js";
import { type Host, type NodeReports, reportsOf } from "./status.js";
import { type OpenAccess, openAccess, readTokens } from "./tokens-file.js";

export interface StartOptions {
  /** The cluster's settings. A limit may also be given by its alias, as in cluster.yaml. */
  readonly config: ClusterConfig;
  /** The id of this node in the cluster file. */
  readonly id: string;
  /** The data directory of this node alone. */
  readonly dataDir: string;
  /** Only for the very first start of a cluster: the node does not wait for data from nodes that are not up. */
  readonly newCluster: boolean;
  readonly log: Log;
  /** The path from which `config` was read, for the first log line and for `murmur status`. */
  readonly file?: string;
  /** @internal Whether the process runs nothing but this node, so that no application keeps its threads busy. */
  readonly ownsProcess?: boolean;
  /** An offset that is added to the wall clock, for tests of wrong clocks. */
  readonly wallOffsetMs?: number;
  /** Replaces the kernel's boot id, for tests of power cuts. */
  readonly bootId?: string;
  /** Wraps the transport, for tests of network faults. */
  readonly wrapTransport?: (transport: Transport, clock: Clock, random: Random) => Transport;
  /** Gets the function with which `murmurdb/testing` empties a bucket. It is unsafe beside nodes of other releases. */
  readonly offerReset?: (emptyBucket: (bucket: string) => Promise<string | undefined>) => void;
}

export interface RunningNode {
  readonly httpUrl: string;
  readonly peerPort: number;
  /** Why the node is not ready, in the words of `/health/ready`, or undefined if it is ready. */
  waitsFor(): string | undefined;
  /** Calls `fn` once, as soon as the node is ready; never if it stops before. */
  onReady(fn: () => void): void;
  /** Finishes running requests and stops, then calls back once. */
  stop(onStopped: () => void): void;
  /** Calls `fn` when an operator asks the node to stop (`POST /v1/drain`). Without it, such requests are refused. */
  onStopRequest(fn: () => void): void;
  /** Calls `fn` at most once, when the node cannot continue. */
  onFatal(fn: (message: string) => void): void;
  /** @internal For test clusters: how long a peer has left this node's pings without a reply, in milliseconds. */
  unansweredMs(peer: string): number;
}

export type StartOutcome =
  { readonly ok: true; readonly running: RunningNode } | { readonly ok: false; readonly message: string };

export const VERSION: string = JSON.parse(
  readFileSync(new URL("../../../package.json", import.meta.url), "utf8"),
).version;

/** Starts one node. `onOutcome` comes once; the message of a failure is a sentence with a remedy. */
export function startNode(options: StartOptions, onOutcome: (outcome: StartOutcome) => void): void {
  const unknown = Object.keys(options.config.limits).find((name) => !(name in DEFAULT_LIMITS));
  if (unknown !== undefined) return onOutcome({ ok: false, message: `limits: ${unknownLimitText(unknown)}` });

  startRejoining((rejoining, onEnd) => new Starting(options, rejoining, onEnd).begin(), onOutcome);
}

type ConnectionCounts = Pick<ProcessStatus, "connections" | "connectionsMax">;

class Starting {
  private readonly clock: RealClock;
  private readonly random = new RealRandom();
  private readonly meter = new PromMeter();
  private readonly limits: Limits;
  /** The cluster file, with the bucket names that the store uses: see `asStored`. */
  private config: ClusterConfig;
  private storage: SqliteStorage | undefined;
  private archive: NodeArchive | undefined;
  private transport: TcpTransport | undefined;
  /** The node, from the moment when it listens for clients. */
  private serving: Node | undefined;
  private certificate: Certificate | undefined;
  private readonly mergers: Mergers;
  private access: OpenAccess | undefined;
  private isOver = false;
  private isClosing = false;
  private hasMetOtherLayout = false;
  /** Stops the HTTP server, once it runs. It may be called more than once. */
  private stopServing: (onStopped: () => void) => void = (onStopped) => onStopped();
  /** Stops the HTTP server and the node, once they run. */
  private leave: (onLeft: () => void) => void = (onLeft) => onLeft();
  private onStopRequest: (() => void) | undefined;
  private fatal: { message: string | undefined; onFatal: ((message: string) => void) | undefined } = {
    message: undefined,
    onFatal: undefined,
  };

  constructor(
    private readonly options: StartOptions,
    private readonly rejoining: Rejoining,
    private readonly onOutcome: (outcome: StartOutcome) => void,
  ) {
    this.clock = new RealClock(options.wallOffsetMs ?? 0);
    this.config = options.config;
    this.limits = options.config.limits;
    this.mergers = new Mergers(this, { limits: this.limits, meter: this.meter, log: options.log });
  }

  get buckets(): ClusterConfig["buckets"] {
    return this.config.buckets;
  }

  get defaults(): BucketConfig {
    return this.config.defaults;
  }

  begin(): void {
    const { config, id, dataDir, file, log } = this.options;
    log.info(`MurmurDB ${VERSION} starts node ${id} of the cluster ${config.cluster}`, { file, data: dataDir });
    const node = config.nodes.find((each) => each.id === id);
    if (node === undefined) {
      return this.fail(
        `there is no node ${id} in the cluster file; it has ${config.nodes.map((each) => each.id).join(", ")}`,
      );
    }
    const { tls, tokensFile } = config.security;
    let key = "tls";
    try {
      this.certificate =
        tls && new Certificate(tlsFilesOf(tls, id), this.clock, log, this.meter, nodeUri(config.cluster, id));
      key = "tokensFile";
      // Only a check: a node that cannot serve leaves its store as it was.
      if (tokensFile !== undefined) readTokens(tokensFile);
    } catch (error) {
      return this.fail(`security.${key}: ${(error as Error).message}`);
    }
    this.mergers.open(([refusal]) => {
      if (refusal === undefined) this.openStore(node);
      else this.fail(refusal.sentence);
    });
  }

  private get bootId(): string {
    return this.options.bootId ?? bootId();
  }

  private openStore(node: NodeConfig): void {
    const { id, log } = this.options;
    const { config, clock, meter } = this;
    const dataDir = realDirectory(this.options.dataDir);
    const last = config.archive && lastFileBeforeStop(dataDir);
    try {
      const storage = openStorage({
        dir: dataDir,
        durability: config.durability,
        limits: this.limits,
        bootId: this.bootId,
        log,
        meter,
        // Nodes on one machine usually share its disk, so each store leaves room there for the WALs of the others.
        stores: config.nodes.filter(({ host }) => host === node.host).length,
        isLongLived: true,
        sharesThreads: this.options.ownsProcess !== true,
      });
      this.storage = storage;
      const staysOpen = closeToOthers(dataDir);
      if (staysOpen !== undefined) log.warn(staysOpen);
      log.info(lastRunText(storage));
      if (!this.acceptsStore()) return;
      const serving = () => this.serving;
      this.archive = new NodeArchive({ config, id, dataDir, storage, last, clock, meter, log, serving });
      noteCluster(storage, config.cluster);
      this.settleNames(storage);
      this.openLayout(node, true);
    } catch (error) {
      if (!(error instanceof StorageOpenError)) throw error;
      this.fail(error.message);
    }
  }

  /** Whether the store fits the cluster file. If it does not, the start fails. */
  private acceptsStore(): boolean {
    const { config, id, dataDir } = this.options;
    const [refusal] = startRefusals(this.storage as SqliteStorage, config, id);
    if (refusal !== undefined) this.fail(`${refusal.sentence} (data directory ${dataDir})`);
    return refusal === undefined;
  }

  private settleNames(storage: Storage): void {
    const { config, log } = this.options;
    this.config = asStored(storage, config);
    if (config.dataWarning !== undefined) log.warn(config.dataWarning);
    if (this.config === config) return noteSpelling(storage);
    for (const [name, former] of config.formerBuckets ?? []) {
      const remedy = `write "${former}" to keep it so, or "${name}" for a new bucket of that name`;
      log.warn(`the bucket ${name} of the cluster file stays ${former}, as an earlier release read it; ${remedy}`);
    }
  }

  /**
   * Opens the layout. With `mayAsk`, a node without a state of the cluster log asks its peers for one, and then comes
   * here again.
   */
  private openLayout(node: NodeConfig, mayAsk: boolean): void {
    const storage = this.storage as SqliteStorage;
    openLayout(storage, layoutSpecOf(this.config), (opened) => {
      if (!opened.ok) return this.fail(`${opened.message} (data directory ${this.options.dataDir})`);
      noteRedisKeys(storage, this.config);
      noteRedisRules(storage, this.options.config);
      this.awaitClock(opened.layout, () => this.listen(node, opened.layout, mayAsk));
    });
  }

  /** Waits until the timestamps of the last run have passed, if that is needed. */
  private awaitClock(layout: Layout, onPassed: () => void): void {
    const { id, log } = this.options;
    const storage = this.storage as SqliteStorage;
    const live = new LiveConfig(this.config, layout, id, undefined);
    live.follow(readStateRecord(storage)?.state, storedBuckets(storage));
    const delayMs = startDelayMs(storage, live.config, this.clock.wallMs()) ?? 0;
    if (delayMs === 0) return onPassed();
    log.info(`the node waits ${delayMs} ms for its clock to pass the timestamps of the last run (stampBoundStepMs)`);
    this.clock.after(delayMs, () => {
      if (!this.isOver) onPassed();
    });
  }

  private listen(node: NodeConfig, layout: Layout, mayAsk: boolean): void {
    const { log } = this.options;
    const { config, clock, random, meter, limits } = this;
    const storage = this.storage as SqliteStorage;
    const security = new PeerSecurity(config, node.id, this.certificate);
    try {
      security.open(clock, log);
    } catch (error) {
      return this.fail((error as Error).message);
    }
    const record = readStateRecord(storage);
    const wish = record && wishOf(config, layout, record.state);
    if (wish !== undefined) log.warn(wish);
    const live = new LiveConfig(config, layout, node.id, undefined);
    live.follow(record?.state, storedBuckets(storage));
    const peerSettings = new PeerSettings(node.id, live.sharedSettings(node), log, () => this.onOtherLayout());
    const isAsking = mayAsk && record === undefined;
    this.announce(peerSettings, node, record, isAsking);
    // A note may have outlasted a store that was deleted.
    if (record !== undefined || holdsRecords(storage))
      peerSettings.own = { ...peerSettings.own, restored: restoreNoteIn(this.options.dataDir) };
    const versions = new MemberVersions(storage, storage.format);
    const peers = peersOf(config, record?.state);
    const options = {
      self: node.id,
      bind: node.bind,
      port: node.peer,
      peers,
      facts: factsOf(live.announced(), layout),
    };
    const shared = { secret: config.security.secret, security, limits, clock, random, log, meter };
    const onVerdict = (refusal: Refusal) => this.onVerdict(refusal);
    const transport = TcpTransport.listen({ ...options, ...shared, peerSettings, versions, onVerdict }, (error) => {
      if (error !== undefined) this.fail(error.message);
      else if (isAsking) this.ask(node, layout, peerSettings, versions);
      else this.awaitPeers(clock.nowMs() + limits.startSettleMs, () => this.join(node, layout, peerSettings, versions));
    });
    this.transport = transport;
  }

  /** Tells later handshakes how much of the cluster log this node knows. */
  private announce(to: PeerSettings, node: NodeConfig, record: StateRecord | undefined, mayAsk = false): void {
    const bornStep = record?.bornStep ?? (holdsRecords(this.storage as SqliteStorage) ? 1 : 0);
    const { rack, datacenter } = node;
    const topologyVersion = record?.state.topology.step ?? 0;
    to.own = {
      ...to.own,
      standing: { rack, datacenter, step: topologyVersion, bornStep, isAsking: mayAsk && bornStep === 0 },
    };
    to.departures = record?.state.departures ?? {};
  }

  private ask(node: NodeConfig, layout: Layout, peerSettings: PeerSettings, versions: MemberVersions): void {
    const transport = this.transport as TcpTransport;
    const deps = { ...this.rejoining, world: this.worldWith(transport), limits: this.limits, peerSettings, layout };
    askForState({ ...deps, hasTriedAll: () => transport.hasTriedAll, isCancelled: () => this.isOver }, (hasAsked) => {
      if (this.isOver) return;
      this.announce(peerSettings, node, undefined);
      if (!hasAsked) return this.awaitPeers(0, () => this.join(node, layout, peerSettings, versions));
      // The connections were made without comparing the layouts, so all are made again.
      this.transport = undefined;
      transport.close(() => {
        if (this.acceptsStore()) this.openLayout(node, false);
      });
    });
  }

  /**
   * A node that was removed, or has wrong settings, must not serve a single client. So it tries each peer first, until
   * `untilMs` at most. If peers refuse it, it waits until it is clear whether it must stop.
   */
  private awaitPeers(untilMs: number, onAdmitted: () => void): void {
    if (this.isOver) return;
    const { isRefusedByPeers, hasTriedAll } = this.transport as TcpTransport;
    if (!isRefusedByPeers && (hasTriedAll || this.clock.nowMs() >= untilMs)) onAdmitted();
    else this.clock.after(READINESS_CHECK_MS, () => this.awaitPeers(untilMs, onAdmitted));
  }

  private worldWith(transport: Transport): World {
    const { clock, random, meter } = this;
    const storage = this.storage as SqliteStorage;
    return { clock, random, transport, meter, log: this.options.log, storage, bootId: this.bootId };
  }

  private join(node: NodeConfig, layout: Layout, peerSettings: PeerSettings, versions: MemberVersions): void {
    const { log, newCluster, wrapTransport } = this.options;
    const { clock, random, meter, limits } = this;
    const tcp = this.transport as TcpTransport;
    const onState = (record: StateRecord) => {
      this.announce(peerSettings, node, record);
      const { departures } = record.state;
      // A node that has handed over its records learns of that over its connections, and may be added again.
      const mayStay = (peer: NodeId) => !departures[peer]?.isDead || !peerSettings.isBarred(peer);
      tcp.setPeers(peersOf(this.config, record.state), mayStay);
    };
    const localNode: Node = new Node(this.worldWith(wrapTransport?.(tcp, clock, random) ?? tcp), {
      config: this.config,
      layout,
      self: node.id,
      newCluster,
      peerSettings,
      peerVersions: {
        isUpgraded: (peer) => versions.isUpgraded(peer),
        refusePreviousRelease: () => tcp.refusePreviousRelease(),
      },
      hasLog: true,
      onState,
      onRedefined: () => tcp.announce(),
      onFatal: (message: string) => this.onFatal(message),
      storeFacts: () => reports.storeFacts(),
      respondToSurvey: (question) => http.respondToSurvey(question),
    });
    if (localNode.ring.members.length === 1) versions.save();
    if (restoreNoteIn(this.options.dataDir) !== undefined)
      this.awaitReady(localNode, () => this.forgetRestore(peerSettings));
    const { config } = localNode;
    const connectionsMax = this.connectionsMax();
    const host = this.host(localNode, peerSettings, () => ({ connections: http.connections, connectionsMax }));
    const reports: NodeReports = reportsOf(localNode, config, host);
    try {
      this.access = openAccess(config.security, localNode.tokens(), { clock, meter, log });
    } catch (error) {
      return this.fail((error as Error).message);
    }
    for (const error of loadWebFiles()) log.warn("a file of the dashboard cannot be read", { error });
    const http: HttpServer = createHttpServer({
      node: localNode,
      reports,
      config,
      nodeConfig: node,
      meter,
      log,
      limits: { ...limits, connectionsMax },
      isShortOfFiles: connectionsMax < limits.connectionsMax,
      mergers: this.mergers,
      access: this.access.access,
      certificate: this.certificate,
      extraProtocol: redisProtocol,
      wallMs: () => clock.wallMs(),
      topologyVersion: () => localNode.ring.topologyVersion,
    });
    this.options.offerReset?.(http.emptyBucket);
    http.listen((error) => {
      if (error !== undefined) return this.fail(error.message);
      this.stopServing = runOnce((onDrained) => http.drain(onDrained));
      this.leave = (onLeft) => this.stopInOrder(localNode, onLeft);
      this.serving = localNode;
      // With --new-cluster the node is not ready before its peers have had `startSettleMs` to object: see `Bootstrap`.
      const patienceMs = (newCluster ? 2 : 1) * limits.startSettleMs;
      localNode.start(() => this.awaitReadiness(localNode, http, node, clock.nowMs() + patienceMs));
    });
  }

  private connectionsMax(): number {
    const wanted = this.limits.connectionsMax;
    const possible = connectionsWithin(wanted);
    if (possible < wanted) {
      this.options.log.info(`${OPEN_FILES_LIMIT} allows only ${possible} connections of clients, not ${wanted}`);
    }
    return possible;
  }

  /** A peer that has the cluster log was refused for its layout. A node that has stored nothing can join again. */
  private onOtherLayout(): void {
    this.hasMetOtherLayout = true;
    // A node that does not serve yet begins again at the verdict.
    if (this.serving !== undefined && this.mustRejoin) this.clock.after(0, () => this.onFatal(MUST_REJOIN));
  }

  private get mustRejoin(): boolean {
    if (!this.hasMetOtherLayout || !this.rejoining.mayRejoin) return false;
    const storage = this.storage as SqliteStorage;
    return (this.serving?.clusterLog?.state ?? readStateRecord(storage)) === undefined && !holdsRecords(storage);
  }

  /**
   * Stops the node in order: first its own clients get their responses, and then the requests that other nodes have
   * begun.
   */
  private stopInOrder(localNode: Node, onStopped: () => void): void {
    const { drainMsMax } = this.limits;
    const untilMs = this.clock.nowMs() + drainMsMax;
    this.stopServing(() => {
      const leftMs = Math.max(untilMs - this.clock.nowMs(), Math.min(drainMsMax, PEERS_DRAIN_MS_MIN));
      localNode.drain(leftMs, () => localNode.stop(onStopped));
    });
  }

  private host(localNode: Node, peerSettings: PeerSettings, connections: () => ConnectionCounts): Host {
    const data = resolve(this.options.dataDir);
    const storeFile = this.storage?.file as string;
    return {
      version: VERSION,
      file: this.config,
      fileSettings: fileSettingsOf(this.options.config, this.options.id, this.options.file),
      peerSettings,
      describe: () => {
        const storeBytes = statSync(storeFile, { throwIfNoEntry: false })?.size;
        const memoryBytes = process.memoryUsage.rss();
        return { pid: process.pid, data, memoryBytes, ...connections(), storeBytes, ...this.wayBack() };
      },
      waitsFor: () => this.waitsFor(localNode),
      archive: () => this.archive?.status(),
      disk: () => this.storage?.disk,
      slowDisk: () => this.storage?.slowDisk,
      failingDisk: () => this.storage?.failingDisk,
      roomBytes: () => this.storage?.roomBytes,
      certificateEnds: () => this.certificate?.expiry,
      certificateProblem: () => this.certificate?.problem,
      stopper: () => this.onStopRequest,
    };
  }

  private wayBack(): Pick<ProcessStatus, "storeFormat" | "previousRelease" | "canGoBack"> {
    try {
      const storeFormat = (this.storage as SqliteStorage).format;
      return { storeFormat, previousRelease: PREVIOUS_RELEASE, canGoBack: storeFormat <= USUAL_FORMAT };
    } catch {
      // The rest of the status is needed most when the store cannot be read.
      return {};
    }
  }

  /** Why the node is not ready. Anybody may ask for it, so the settings that differ are named in the log only. */
  private waitsFor(localNode: Node): string | undefined {
    if (this.transport?.isRefusedByPeers !== true) return localNode.waitsFor();
    return `the other nodes refuse ${localNode.self}: its log says why`;
  }

  /**
   * Waits a short time before it reports the start. When a whole cluster starts, its nodes are ready within
   * milliseconds, and so its clients can write at once. A node that its peers refuse waits until it is clear whether it
   * must stop.
   */
  private awaitReadiness(localNode: Node, http: HttpServer, node: NodeConfig, untilMs: number): void {
    if (this.isOver) return;
    const isRefusedByPeers = this.transport?.isRefusedByPeers === true;
    const isSettling = localNode.waitsFor() !== undefined && localNode.describe().refusing === undefined;
    if (isRefusedByPeers || (isSettling && this.clock.nowMs() < untilMs)) {
      this.clock.after(READINESS_CHECK_MS, () => this.awaitReadiness(localNode, http, node, untilMs));
      return;
    }
    this.isOver = true;
    this.onOutcome({
      ok: true,
      running: {
        httpUrl: clientUrl(this.config.security, { host: node.host, http: http.port }),
        peerPort: (this.transport as TcpTransport).port,
        waitsFor: () => this.waitsFor(localNode),
        unansweredMs: (peer) => localNode.unansweredMs(peer),
        onReady: (fn) => this.awaitReady(localNode, fn),
        stop: (onStopped) => this.leave(() => this.close(onStopped)),
        onStopRequest: (fn) => {
          this.onStopRequest = fn;
        },
        onFatal: (fn) => {
          this.fatal.onFatal = fn;
          if (this.fatal.message !== undefined) fn(this.fatal.message);
        },
      },
    });
  }

  private awaitReady(localNode: Node, onReady: () => void): void {
    if (this.isClosing) return;
    if (this.waitsFor(localNode) === undefined) onReady();
    else this.clock.after(READY_CHECK_MS, () => this.awaitReady(localNode, onReady));
  }

  private forgetRestore(peerSettings: PeerSettings): void {
    peerSettings.own = { ...peerSettings.own, restored: undefined };
    try {
      removeRestoreNote(this.options.dataDir);
    } catch (error) {
      this.options.log.warn("the note of the restore cannot be deleted", { error });
    }
  }

  private onVerdict(refusal: Refusal): void {
    const { field, ours, theirs, peer } = refusal;
    if (this.isClosing) return;
    if (isAboutRemoval(refusal)) {
      this.stopServing(() => {});
      noteRemoval(this.storage as SqliteStorage, peer, () => this.onFatal(removalText(this.options.id, peer)));
    } else if (this.mustRejoin) {
      this.onFatal(MUST_REJOIN);
    } else {
      this.onFatal(`${peer} refuses this node: ${field} is ${ours} here and ${theirs} there; ${remedyOf(refusal)}`);
    }
  }

  private onFatal(message: string): void {
    if (this.isClosing) return;
    if (!this.isOver) return this.fail(message);
    // The program that runs this node may take its time to stop it.
    this.stopServing(() => {});
    this.fatal.message = message;
    this.fatal.onFatal?.(message);
  }

  private fail(message: string): void {
    if (this.isOver) return;
    this.isOver = true;
    this.leave(() => this.close(() => this.onOutcome({ ok: false, message })));
  }

  private close(onClosed: () => void): void {
    this.isClosing = true;
    this.access?.close();
    this.mergers.close();
    this.archive?.stopBackups();
    this.certificate?.close();
    const closeStorage = () => {
      if (this.storage === undefined) onClosed();
      else (this.archive ?? this.storage).close(onClosed);
    };
    if (this.transport === undefined) closeStorage();
    else this.transport.close(closeStorage);
  }
}

const READINESS_CHECK_MS = 10;
const READY_CHECK_MS = 100;
/** The peers get this time for their requests even if slow clients have used up `drainMsMax`. */
const PEERS_DRAIN_MS_MIN = 1000;

/** Makes a task that runs at its first call only. Every caller is called back when it has ended. */
function runOnce(task: (onDone: () => void) => void): (onDone: () => void) => void {
  const waiting: (() => void)[] = [];
  let isDone = false;
  return (onDone) => {
    if (isDone) return onDone();
    if (waiting.push(onDone) > 1) return;
    task(() => {
      isDone = true;
      for (const each of waiting) each();
    });
  };
}

/** The settings on which all members must agree, the most helpful one for an error message first. */
export function factsOf(config: ClusterConfig, layout: Layout): Facts {
  return [
    ["cluster", config.cluster],
    ["partitions", String(config.partitions)],
    ["replication", replicationText(config.defaults.replication)],
    ["layout", layout.digest],
  ];
}

function lastRunText(storage: Storage): string {
  const end = lastEndOf(storage);
  if (end === undefined) return "the data directory is new";
  return end === "stopped" ? "the last run was stopped in order" : "the last run was killed, or lost its power";
}
