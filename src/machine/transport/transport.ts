/**
 * The port Transport over TCP: a link to each peer for sending (link.ts), and an acceptor for receiving (acceptor.ts).
 *
 * The frames that a turn has released are written in the check phase of the event loop. So all inputs of one poll
 * phase, perhaps a hundred socket reads, share one write for each peer. The system call costs more than all the rest of
 * a small message.
 *
 * Senders never get an error. After a lost connection, with a full queue or for an unknown peer, the frame just does
 * not arrive.
 */

import type { Limits } from "../../core/config/limits.js";
import { PREVIOUS_VERSION, VERSION } from "../../core/membership/cluster-version.js";
import type { PeerSettings } from "../../core/membership/peer-settings.js";
import type { SharedSettings } from "../../core/membership/shared-settings.js";
import type { Cancel, Clock, Lane, Log, Meter, NodeId, PeerAddress, Transport } from "../../core/ports.js";
import { assert } from "../../util/assert.js";
import type { Random } from "../../util/seeded-random.js";
import { atEndOfPass } from "../system/end-of-pass.js";
import { Acceptor } from "./acceptor.js";
import { abridged, areTooLong, type Facts, writeFacts } from "./facts.js";
import { type AcceptedEnd, newInstance, type Party } from "./handshake.js";
import { Link, type LinkContext } from "./link.js";
import type { MemberVersions } from "./member-versions.js";
import { PeerSecurity } from "./peer-security.js";
import { PeerVerdicts } from "./peer-verdicts.js";
import type { Refusal } from "./refusals.js";

/** The most nodes that may be connected without being members. */
const VISITORS_MAX = 256;

export interface TcpTransportOptions {
  readonly self: NodeId;
  readonly bind: string;
  /** The port to listen on. With 0 any free port is taken, which `TcpTransport.port` tells. */
  readonly port: number;
  /** The members. The list may contain this node itself, which is ignored. */
  readonly peers: readonly PeerAddress[];
  /** The settings on which all members must agree. */
  readonly facts: Facts;
  /** All settings that matter to peers. Without them only the facts are compared. */
  readonly peerSettings?: PeerSettings | undefined;
  /** Where the versions of the peers are kept. Without it the previous release is always accepted. */
  readonly versions?: MemberVersions | undefined;
  readonly secret: Uint8Array | undefined;
  /** How connections are secured. By default there is no TLS, and all peers have `secret`. */
  readonly security?: PeerSecurity;
  readonly limits: Limits;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Log;
  readonly meter: Meter;
  /** Called at most once: this node's configuration is wrong, or it was removed. It should stop, and say why. */
  onVerdict(refusal: Refusal): void;
}

/** The counters of a transport, for tests. Operators have metrics. */
export interface TransportStatistics {
  readonly framesSent: number;
  readonly bytesSent: number;
  readonly framesReceived: number;
  readonly bytesReceived: number;
  readonly framesDropped: number;
  readonly handshakesRefused: number;
  readonly connectionsMalformed: number;
  /** Whether this node has a connection to each peer. */
  readonly peersConnected: ReadonlyMap<NodeId, boolean>;
}

export class TcpTransport implements Transport {
  private readonly context: LinkContext;
  private readonly acceptor: Acceptor;
  private readonly links = new Map<NodeId, Link>();
  /** The connected nodes that are not members. They have a link as long as they stay connected to this node. */
  private readonly visitors = new Set<NodeId>();
  private readonly peerSettings: PeerSettings | undefined;
  private readonly versions: MemberVersions | undefined;
  private receiver: ((from: NodeId, frames: readonly Uint8Array[]) => void) | undefined;
  private reconnectListener: ((peer: NodeId) => void) | undefined;
  /** Links with frames of the current turn. */
  private queued: Link[] = [];
  /** Links with released frames. */
  private ready: Link[] = [];
  private cancelTick: Cancel | undefined;
  private isHurried = false;
  private isClosed = false;
  /** The number of frames that were dropped, because their peer is unknown. */
  private framesDropped = 0;

  private constructor(options: TcpTransportOptions) {
    const { self, secret, clock, random, limits, log, meter, peerSettings, versions } = options;
    this.versions = versions;
    this.peerSettings = peerSettings;
    const facts = abridged(options.facts);
    assert(
      2 * writeFacts(facts).length <= limits.handshakeBytesMax,
      "the facts must fit into a message of the handshake",
    );
    const startMs = clock.nowMs();
    const peerVerdicts = new PeerVerdicts(clock, limits, log, options.onVerdict);
    const settings = () =>
      peerSettings && { ...peerSettings.own, upgrades: versions?.upgrades, members: [...this.links.keys()] };
    let hasLongSettings = false;
    const party: Party = {
      self,
      instance: newInstance(random),
      facts,
      get settings() {
        return settings();
      },
      // The settings may grow while the node runs. Each handshake has a copy of this object.
      get hasLongSettings() {
        const own = settings();
        hasLongSettings ||= own !== undefined && areTooLong(facts, own, limits.handshakeBytesMax);
        return hasLongSettings;
      },
      clusterLog: peerSettings,
      lowestVersion: () => versions?.lowestAccepted ?? PREVIOUS_VERSION,
      secret,
      ageMs: () => clock.nowMs() - startMs,
      isSettled: () => peerVerdicts.isSettled,
      admit: (peer: NodeId, instance: Uint8Array, theirs?: SharedSettings) => {
        const mayVisit = peerSettings?.mayVisit(theirs) === true && peer !== self && this.visitors.size < VISITORS_MAX;
        return this.acceptor.objectionTo(peer, instance, new Set([...this.links.keys(), ...(mayVisit ? [peer] : [])]));
      },
    };
    const onAccepted = ({ peer, version, settings: theirs }: AcceptedEnd) => {
      versions?.learn(theirs?.upgrades ?? [], this.connectedVersions().set(peer, version));
      peerSettings?.learn(peer, theirs);
      const { host, peer: port } = theirs?.address ?? {};
      if (host === undefined || port === undefined) return;
      if (this.links.has(peer)) return this.links.get(peer)?.learn({ host, port });
      this.visitors.add(peer);
      this.links.set(
        peer,
        new Link({ id: peer, host, port, datacenter: theirs?.standing?.datacenter ?? "" }, this.context),
      );
    };
    const security =
      options.security ??
      new PeerSecurity({ cluster: "", nodes: [], security: { secret, allowedHosts: [], allowedOrigins: [] } }, self);
    const onReconnected = (peer: NodeId) => this.reconnectListener?.(peer);
    this.context = { party, security, clock, random, limits, log, meter, peerVerdicts, onAccepted, onReconnected };
    this.acceptor = new Acceptor(
      this.context,
      (from, frames) => this.receiver?.(from, frames),
      (by, version) => this.links.get(by)?.onDialled(version),
    );
  }

  /** Begins to listen, and then dials the peers. After an error the transport is closed. */
  static listen(options: TcpTransportOptions, onListening: (error?: Error) => void): TcpTransport {
    const transport = new TcpTransport(options);
    transport.acceptor.listen(options.bind, options.port, (error) => {
      if (error === undefined && !transport.isClosed) {
        transport.setPeers(options.peers);
        transport.tick();
      }
      onListening(error);
    });
    return transport;
  }

  get port(): number {
    return this.acceptor.port;
  }

  get hasTriedAll(): boolean {
    return this.links.values().every((link) => link.isTried);
  }

  /**
   * Replaces the list of members. Links to members whose address has not changed stay open, and so do those to former
   * members that `mayStay`.
   */
  setPeers(peers: readonly PeerAddress[], mayStay: (node: NodeId) => boolean = () => false): void {
    assert(!this.isClosed, "a closed transport has no peers");
    const { self } = this.context.party;
    const wanted = new Map(peers.filter(({ id }) => id !== self).map((peer) => [peer.id, peer]));
    this.context.peerVerdicts.setMembers([...wanted.keys()], peers.find(({ id }) => id === self)?.id);
    for (const [id, link] of this.links) {
      const peer = wanted.get(id);
      if (peer === undefined && mayStay(id)) this.visitors.add(id);
      else if (peer?.host === link.peer.host && peer.port === link.peer.port) this.visitors.delete(id);
      else this.unlink(id, peer === undefined);
    }
    for (const [id, peer] of wanted) if (!this.links.has(id)) this.links.set(id, new Link(peer, this.context));
    this.acceptor.keepOnly(new Set(this.links.keys()));
  }

  /** Makes a new handshake with each peer, which then has the present settings of this node. */
  announce(): void {
    for (const link of this.links.values()) link.reconnect();
  }

  send(to: NodeId, bytes: Uint8Array, lane: Lane = "small"): void {
    assert(to !== this.context.party.self, "a node does not send to itself");
    assert(bytes.length > 0, "a frame holds at least one byte");
    const link = this.links.get(to);
    if (link === undefined) {
      this.framesDropped++;
      return;
    }
    link.send(bytes, lane);
    if (!this.queued.includes(link)) this.queued.push(link);
  }

  onReceive(receiver: (from: NodeId, frames: readonly Uint8Array[]) => void): void {
    assert(this.receiver === undefined, "a transport has one receiver");
    this.receiver = receiver;
  }

  onReconnected(listener: (peer: NodeId) => void): void {
    this.reconnectListener = listener;
  }

  isConnected(to: NodeId): boolean {
    return this.versionOf(to) !== undefined;
  }

  versionOf(to: NodeId): number | undefined {
    return this.links.get(to)?.version;
  }

  /** See `PeerVersions.refusePreviousRelease`. */
  refusePreviousRelease(): void {
    const { versions } = this;
    assert(versions !== undefined, "a node knows the versions of its peers");
    const previous = [...this.links.values()].filter(({ peer }) => !versions.isUpgraded(peer.id));
    versions.lowestAccepted = VERSION;
    if (!this.isClosed) for (const { peer } of previous) this.reconnect(peer);
  }

  hurry(): void {
    this.isHurried = true;
  }

  release(): void {
    const { isHurried } = this;
    this.isHurried = false;
    if (this.queued.length === 0) return;

    if (this.ready.length === 0 && !isHurried) atEndOfPass("transport", () => this.flush());
    for (const link of this.queued) {
      link.release();
      if (!this.ready.includes(link)) this.ready.push(link);
    }
    this.queued = [];
    if (isHurried) this.flush();
  }

  /** Whether peers have refused this node, so that `onVerdict` is called unless that changes. */
  get isRefusedByPeers(): boolean {
    return this.context.peerVerdicts.isRefusedByPeers;
  }

  statistics(): TransportStatistics {
    const links = [...this.links.values()];
    const sum = (count: (link: Link) => number): number => links.reduce((total, link) => total + count(link), 0);
    return {
      framesSent: sum((link) => link.framesSent),
      bytesSent: sum((link) => link.bytesSent),
      framesReceived: this.acceptor.framesReceived,
      bytesReceived: this.acceptor.bytesReceived,
      framesDropped: this.framesDropped + sum((link) => link.framesDropped),
      handshakesRefused: this.context.peerVerdicts.handshakesRefused,
      connectionsMalformed: this.acceptor.connectionsMalformed,
      peersConnected: new Map(links.map((link) => [link.peer.id, link.connected])),
    };
  }

  /** Writes released frames, as far as the kernel takes them at once, and closes. */
  close(onClosed: () => void): void {
    assert(!this.isClosed, "a transport is closed once");
    this.isClosed = true;
    this.flush();
    this.cancelTick?.();
    this.context.peerVerdicts.close();
    this.context.security.close();
    for (const link of this.links.values()) link.close();
    this.acceptor.close(onClosed);
  }

  private unlink(node: NodeId, isGone: boolean): void {
    this.links.get(node)?.close();
    this.links.delete(node);
    this.visitors.delete(node);
    if (isGone) this.peerSettings?.forget(node);
  }

  private flush(): void {
    for (const link of this.ready) link.flush();
    this.ready = [];
  }

  private tick(): void {
    this.cancelTick = this.context.clock.after(this.context.limits.pingIntervalMs, () => this.tick());
    for (const node of this.visitors) if (!this.acceptor.has(node)) this.unlink(node, true);
    for (const link of this.links.values()) {
      link.tick();
      if (!link.connected) this.acceptor.probe(link.peer.id);
    }
    this.acceptor.tick();
  }

  private connectedVersions(): Map<NodeId, number> {
    return new Map([...this.links].flatMap(([peer, { version }]) => (version === undefined ? [] : [[peer, version]])));
  }

  /** Closes both connections with a peer, so that the next handshake decides about it. */
  private reconnect(peer: PeerAddress): void {
    this.links.get(peer.id)?.close();
    this.acceptor.keepOnly(new Set([...this.links.keys()].filter((node) => node !== peer.id)));
    this.links.set(peer.id, new Link(peer, this.context));
  }
}
