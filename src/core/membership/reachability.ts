/**
 * Reachability: which peers respond to this node.
 *
 * A dead node looks like a slow one (Fischer, Lynch, Paterson 1985), so this is a guess. A wrong guess costs time,
 * never data. This node's own experience comes first: any response makes a peer up, and a peer that sends no reply
 * for `peerSilenceMsMax` is down for this node, even if all others reach it (a one-way or partial partition). For a
 * peer that was asked nothing lately, the common table of members decides (swim.ts).
 *
 * A peer with an open ping is pinged again at every tick. In a large cluster, each node pings peers that are down more
 * rarely, so that a peer does not get more pings than in a small one.
 */
import type { Limits } from "../config/limits.js";
import type { NodeId, World } from "../ports.js";
import { LinkBreaks } from "./link-breaks.js";

interface ReachabilityHost {
  ping(node: NodeId): void;
  onUp(node: NodeId): void;
  /** The peer has sent no reply for `silentMs`. */
  onDown(node: NodeId, silentMs: number): void;
}

/** What this node has seen of its link to one peer. */
interface Path {
  readonly node: NodeId;
  isUp: boolean;
  /** Whether the peer was pinged and did not respond. Then only a response makes it up again. */
  isSilent: boolean;
  /** Whether the peer has said that it stops. Then its last responses do not make it up again. */
  isLeaving: boolean;
  /** The time of the first ping since the peer's last response; undefined if no ping is open. */
  askedMs: number | undefined;
  /** The time of the peer's last response. */
  ackedMs: number;
  pingedMs: number;
  readonly breaks: LinkBreaks;
}

const NEVER_MS = Number.NEGATIVE_INFINITY;
/** The share of a ping interval after which a peer is pinged again, also by helpers (SWIM 3.1: about a round trip). */
export const PING_TIMEOUT_SHARE = 0.4;

/** Which peers are up for this node. */
export class Reachability {
  private readonly paths = new Map<NodeId, Path>();
  /** Peers with an open ping. */
  private readonly outstanding = new Set<Path>();
  /** Peers that are down, in the order of their last ping. */
  private readonly down = new Set<Path>();
  /** When the last outage of a link, or pause of this process, has ended. */
  private outOfTouchMs = NEVER_MS;

  constructor(
    private readonly world: World,
    private readonly limits: Limits,
    /** The time between two calls of `tick`. */
    private readonly tickMs: number,
    others: readonly NodeId[],
    private readonly host: ReachabilityHost,
  ) {
    for (const node of others) this.add(node);
  }

  /** Adds a peer, which is down until it responds. */
  add(node: NodeId): void {
    const path = {
      node,
      isUp: false,
      isSilent: false,
      isLeaving: false,
      askedMs: undefined,
      ackedMs: NEVER_MS,
      pingedMs: NEVER_MS,
      breaks: new LinkBreaks(),
    };
    this.paths.set(node, path);
    this.down.add(path);
    // Prometheus sees no increase in the first value of a series.
    this.world.meter.count("murmur_link_breaks_total", { peer: node }, 0);
  }

  remove(node: NodeId): void {
    const path = this.paths.get(node) as Path;
    this.paths.delete(node);
    this.down.delete(path);
    this.outstanding.delete(path);
  }

  isUp(node: NodeId): boolean {
    return this.paths.get(node)?.isUp === true;
  }

  /** For how long this node has been running with working links to all its peers, so that it got what they sent. */
  get inTouchMs(): number {
    const nowMs = this.world.clock.nowMs();
    const isOverdue = ({ askedMs = nowMs }: Path) => nowMs - askedMs > this.limits.pingIntervalMs;
    return this.down.size > 0 || this.outstanding.values().some(isOverdue) ? 0 : nowMs - this.outOfTouchMs;
  }

  /** Whether the link to a peer keeps breaking. Only reports depend on that: requests use the link whenever it is up. */
  isFlapping(node: NodeId): boolean {
    return this.paths.get(node)?.breaks.isFlapping(this.world.clock.nowMs()) === true;
  }

  /** Whether a peer has responded to this node lately. */
  hasAckedRecently(node: NodeId): boolean {
    const path = this.paths.get(node);
    return path !== undefined && this.world.clock.nowMs() - path.ackedMs <= this.limits.peerSilenceMsMax;
  }

  /** How long a peer has left this node's pings without a reply, in milliseconds; 0 if no ping is open. */
  unansweredMs(node: NodeId): number {
    const askedMs = this.paths.get(node)?.askedMs;
    return askedMs === undefined ? 0 : this.world.clock.nowMs() - askedMs;
  }

  /** Pings peers that have not responded or are down, and marks those as down that were silent for too long. */
  tick(nowMs: number): void {
    for (const path of this.outstanding) this.watch(path, nowMs);
    if (this.down.size === 0) return;
    const { probedPeersMax } = this.limits;
    const intervalMs = this.tickMs * Math.max(1, this.paths.size / probedPeersMax);
    for (const path of [...this.down].slice(0, probedPeersMax)) {
      if (nowMs - path.pingedMs < intervalMs - this.tickMs / 2) return;
      this.down.delete(path);
      this.down.add(path);
      this.pingSoon(path);
    }
  }

  /** This process was stopped for `pausedMs`. That time does not count as silence of the peers. */
  onPaused(pausedMs: number): void {
    const nowMs = this.world.clock.nowMs();
    this.outOfTouchMs = nowMs;
    // Responses that were read since then have their right time, which must not move into the future.
    for (const path of this.paths.values()) {
      path.ackedMs = Math.min(nowMs, path.ackedMs + pausedMs);
      if (path.askedMs !== undefined) path.askedMs = Math.min(nowMs, path.askedMs + pausedMs);
    }
  }

  /** Called when a ping is sent to a peer. */
  onPing(node: NodeId): void {
    const path = this.paths.get(node);
    if (path === undefined) return;
    path.pingedMs = this.world.clock.nowMs();
    path.askedMs ??= path.pingedMs;
    if (!path.isSilent) this.outstanding.add(path);
  }

  /** A peer has responded. Its other messages do not count: in a one-way partition it may not receive this node's. */
  onResponded(node: NodeId): void {
    const path = this.paths.get(node);
    if (path === undefined) return;
    path.ackedMs = this.world.clock.nowMs();
    path.askedMs = undefined;
    path.isSilent = false;
    this.outstanding.delete(path);
    if (path.isLeaving) return;
    path.breaks.onResponded(path.ackedMs);
    this.markUp(path);
  }

  /** A lost connection is back. That may have been too quick for the peer to count as down, but frames were lost. */
  onReconnected(node: NodeId): void {
    const path = this.paths.get(node);
    this.outOfTouchMs = this.world.clock.nowMs();
    if (path !== undefined) this.noteBreak(path);
  }

  /** A request of any kind has timed out: a ping finds out whether the peer is alive. */
  onNoResponse(node: NodeId): void {
    const path = this.paths.get(node);
    if (path?.isUp === true && path.askedMs === undefined) this.pingSoon(path);
  }

  /** A peer sends requests, so it is alive. A ping finds out whether it receives this node's messages too. */
  onRequest(node: NodeId): void {
    const path = this.paths.get(node);
    if (path?.isUp === false) this.pingSoon(path);
  }

  /** The table of members says that a peer is alive. */
  onAlive(node: NodeId): void {
    const path = this.paths.get(node);
    if (path === undefined || path.isUp) return;
    path.isLeaving = false;
    if (path.isSilent) this.pingSoon(path);
    else this.markUp(path);
  }

  /**
   * The table of members says that a peer is dead. If it still responds to this node, it learns that from a ping, and
   * refutes it.
   */
  onDead(node: NodeId): void {
    const path = this.paths.get(node);
    if (path === undefined) return;
    if (this.hasAckedRecently(node)) this.pingSoon(path);
    else this.markDown(path, "is dead for the other nodes");
  }

  /** A peer says that it stops. It is up again when the table of members says that it is alive. */
  onLeaving(node: NodeId): void {
    const path = this.paths.get(node);
    if (path === undefined || path.isLeaving) return;
    path.isLeaving = true;
    path.breaks.onAnnouncedStop();
    this.world.log.info(`${node} is stopping, as it told this node`, { peer: node });
    this.markDown(path);
  }

  private watch(path: Path, nowMs: number): void {
    const { peerSilenceMsMax, pingIntervalMs } = this.limits;
    const waitedMs = nowMs - (path.askedMs ?? nowMs);
    // It may have been silent for an interval before it was pinged.
    if (waitedMs > peerSilenceMsMax - pingIntervalMs && !this.hasAckedRecently(path.node)) {
      path.isSilent = true;
      this.outstanding.delete(path);
      this.markDown(path, "does not answer");
    } else if (waitedMs >= pingIntervalMs * PING_TIMEOUT_SHARE) this.pingSoon(path);
  }

  /** Pings a peer now, unless that was done within this tick. */
  private pingSoon({ node, pingedMs }: Path): void {
    if (this.world.clock.nowMs() - pingedMs >= this.tickMs / 2) this.host.ping(node);
  }

  private markUp(path: Path): void {
    if (path.isUp) return;
    path.isUp = true;
    this.outOfTouchMs = this.world.clock.nowMs();
    this.down.delete(path);
    this.world.log.info(`${path.node} is up`);
    this.host.onUp(path.node);
  }

  /** Marks a peer as down, and logs `why`. Without `why` the caller has logged the reason already. */
  private markDown(path: Path, why?: string): void {
    if (!path.isUp) return;
    path.isUp = false;
    this.down.add(path);
    this.world.meter.count("murmur_peers_lost_total");
    if (why !== undefined) this.world.log.warn(`${path.node} ${why} and counts as down`);
    this.noteBreak(path);
    const nowMs = this.world.clock.nowMs();
    this.host.onDown(path.node, nowMs - (path.askedMs ?? nowMs));
  }

  private noteBreak({ node, breaks }: Path): void {
    const { clock, meter, log } = this.world;
    if (!breaks.onLost(clock.nowMs())) return;
    meter.count("murmur_link_breaks_total", { peer: node });
    if (breaks.hasJustBegunToFlap)
      log.warn(`the link to ${node} keeps breaking: \`murmur status\` says what to check`, { peer: node });
  }
}
