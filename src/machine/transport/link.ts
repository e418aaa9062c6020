/**
 * The link to one peer: dials it, keeps the connection open, and queues the frames for it.
 *
 * Each node dials each peer for the frames that it sends. So two nodes have two connections, one for each direction,
 * and need not agree on one.
 *
 * Frames for a peer without a connection are dropped, not kept: their senders have deadlines, and a peer that comes
 * back should not get old requests. There is one exception. A peer that has just dialled this node is up and may expect
 * replies, so it is dialled back at once, and frames wait until that dial has ended.
 *
 * Frames in the socket cannot be overtaken by urgent ones. So the socket gets little at a time, and the rest waits in
 * lanes (core/rpc/lanes.ts), each with its own limit.
 */
import { lookup } from "node:dns";
import type { LookupFunction } from "node:net";
import type { Limits } from "../../core/config/limits.js";
import type { Cancel, Clock, Lane, Log, Meter, NodeId, PeerAddress } from "../../core/ports.js";
import { LaneQueue, laneBytes } from "../../core/rpc/lanes.js";
import { FRAME_HEADER_BYTES } from "../../util/frames.js";
import { isConnectError } from "../../util/network.js";
import { jitter, type Random } from "../../util/seeded-random.js";
import { Connection } from "./connection.js";
import { DialModeChooser } from "./dial-mode.js";
import { type AcceptedEnd, Handshake, type Party, type RefusedEnd } from "./handshake.js";
import type { DialMode, PeerSecurity } from "./peer-security.js";
import type { PeerVerdicts } from "./peer-verdicts.js";

/**
 * A DNS lookup for one peer that runs only once at a time.
 *
 * A name server that does not respond blocks one of the few threads that Node has for lookups, and for longer than a
 * dial waits. If each dial began a new lookup, those for one peer would soon block the lookups for all others. So a
 * dial takes over the running lookup of the one before it, and a result that comes between two dials is kept for the
 * next one.
 */
export function sharedLookup(isWaiting: () => boolean): LookupFunction {
  type Result = Parameters<Parameters<LookupFunction>[2]>;
  let onResult: (...result: Result) => void = () => {};
  let isRunning = false;
  let kept: Result | undefined;
  return (host, options, callback) => {
    onResult = callback;
    if (kept !== undefined) {
      process.nextTick(callback, ...kept);
      kept = undefined;
    } else if (!isRunning) {
      isRunning = true;
      lookup(host, options, (...result) => {
        isRunning = false;
        if (isWaiting()) onResult(...(result as Result));
        else if (result[0] === null) kept = result as Result;
      });
    }
  };
}

/** The jitter of the waits between dials, so that restarted nodes do not all dial at the same moment. */
const DIAL_JITTER = 0.2;

/**
 * How many bytes the socket gets at once: enough for a busy connection, and little enough for urgent frames to leave
 * soon.
 */
const WRITE_BYTES = 256 * 1024;

/** The errors with which the peer's TLS refuses the key that was derived from the secret. */
const WRONG_PSK = /unknown psk identity|bad record mac|decrypt error/;

/** The parts that both directions of a transport use. */
export interface LinkContext {
  readonly party: Party;
  readonly security: PeerSecurity;
  readonly clock: Clock;
  readonly random: Random;
  readonly limits: Limits;
  readonly log: Log;
  readonly meter: Meter;
  readonly peerVerdicts: PeerVerdicts;
  /** Called for each connection in either direction, before its first frame. */
  onAccepted(end: AcceptedEnd): void;
  /** See `Transport.onReconnected`. */
  onReconnected(peer: NodeId): void;
}

export class Link {
  framesSent = 0;
  bytesSent = 0;
  framesDropped = 0;
  /** The version that the peer has told. It is known exactly while the link accepts frames. */
  version: number | undefined;
  private connection: Connection | undefined;
  private isConnected = false;
  private hasConnected = false;
  /** Whether this node has itself ended the last connection, for a new handshake. */
  private isRenewing = false;
  /** Whether the peer has dialled this node, and is being dialled back. Frames wait meanwhile. */
  private isExpected = false;
  private failures = 0;
  private cancelRedial: Cancel | undefined;
  private isClosed = false;
  private readonly queue: LaneQueue;
  private readonly labels: { readonly datacenter: string };
  /** The address that the peer itself has told, if any, then that of the cluster file. They are tried in rotation. */
  private addresses: readonly Pick<PeerAddress, "host" | "port">[];
  private nextAddress = 0;
  private failingSinceMs: number | undefined;
  private readonly modeChooser: DialModeChooser;
  private readonly lookup = sharedLookup(() => this.connection !== undefined);

  constructor(
    readonly peer: PeerAddress,
    private readonly context: LinkContext,
  ) {
    this.addresses = [peer];
    this.modeChooser = new DialModeChooser(context.security);
    this.labels = { datacenter: peer.datacenter ?? "" };
    this.queue = new LaneQueue(laneBytes(context.limits), FRAME_HEADER_BYTES);
    this.dial();
  }

  get connected(): boolean {
    return this.isConnected;
  }

  /** Whether the peer has been reached, or was dialled in vain in every mode. */
  get isTried(): boolean {
    return this.hasConnected || this.failures >= this.context.security.dialModes.length;
  }

  /** Takes the address that the peer itself has told, which may differ from that in this node's cluster file. */
  learn(address: Pick<PeerAddress, "host" | "port">): void {
    if (this.isConnected || (address.host === this.addresses[0]?.host && address.port === this.addresses[0].port))
      return;
    this.addresses = [address, this.peer];
    // A running dial is to an old address. If it fails, the new one comes next.
    this.nextAddress = this.connection === undefined ? 0 : 1;
  }

  /**
   * Dials the peer at once: it has dialled this node, so it is up. Its requests arrive from now on, and it counts as
   * connected, because the replies wait for the dial.
   */
  onDialled(version: number): void {
    if (this.isConnected || this.isClosed) return;
    this.isExpected = true;
    this.version = version;
    if (this.connection !== undefined) return;
    this.cancelRedial?.();
    this.dial();
  }

  send(bytes: Uint8Array, lane: Lane): void {
    const { limits, meter } = this.context;
    if (!(this.isConnected || this.isExpected) || bytes.length > limits.frameBytesMax) {
      this.framesDropped++;
    } else if (!this.queue.push(bytes, lane)) {
      this.framesDropped++;
      meter.count("murmur_frames_dropped_total", { lane });
    }
  }

  /** Allows all queued frames to leave. */
  release(): void {
    this.queue.release();
  }

  /** Writes released frames as far as the socket has room, and the others when it has room again. */
  flush(): void {
    const { connection } = this;
    if (connection === undefined || !this.isConnected || !this.queue.mayLeave) return;
    const roomBytes = WRITE_BYTES - connection.waitingBytes;
    if (roomBytes <= 0) return;
    const frames = this.queue.take(roomBytes);
    const bytes = frames.reduce((sum, frame) => sum + FRAME_HEADER_BYTES + frame.length, 0);
    this.bytesSent += bytes;
    this.framesSent += frames.length;
    this.context.meter.count("murmur_sent_bytes_total", this.labels, bytes);
    connection.write(frames);
  }

  tick(): void {
    this.connection?.tick();
  }

  /** Ends the connection, so that the link dials again. */
  reconnect(): void {
    this.isRenewing ||= this.isConnected;
    this.connection?.destroy();
  }

  close(): void {
    this.isClosed = true;
    this.cancelRedial?.();
    this.connection?.destroy();
  }

  private dial(): void {
    const { party, security, random, clock, limits, log, peerVerdicts } = this.context;
    const { id } = this.peer;
    const mode = this.modeChooser.current;
    const { host, port } = this.addresses[this.nextAddress % this.addresses.length] as PeerAddress;
    log.debug?.("dials a peer", { peer: id, host, port, failures: this.failures });
    const socket = security.connect(mode, { host, port, lookup: this.lookup });
    socket.once("error", (error) => this.onFailed(`${host}:${port}`, error, mode));
    const handshake = new Handshake(security.diallerOf(party, socket, mode), id, random);
    this.connection = new Connection(socket, handshake, clock, limits, {
      onAccepted: (end) => {
        if (this.modeChooser.onAccepted(end.hasTls)) return this.connection?.destroy();
        this.context.onAccepted(end);
        if (this.hasConnected && !this.isRenewing) this.context.onReconnected(id);
        this.isRenewing = false;
        this.isConnected = true;
        this.hasConnected = true;
        this.version = end.version;
        this.failures = 0;
        this.failingSinceMs = undefined;
        peerVerdicts.onAccepted(id);
        this.isExpected = false;
        log.info("connected to a peer", { peer: id, tls: mode.isSecure });
        const { tlsTrouble: reason } = this.modeChooser;
        if (reason !== undefined) log.warn(`connected to ${id} without TLS, because TLS with it fails: ${reason}`);
        this.flush();
      },
      onRefused: (end) => this.onRefused(end),
      // On a connection that this node dialled, only heartbeats come back.
      onFrames: () => this.connection?.destroy(),
      onWritten: () => this.flush(),
      onClosed: (malformed) => this.onClosed(malformed),
    });
  }

  /** Reports a refusal, unless the peer may still accept another secret, or TLS. */
  private onRefused(end: RefusedEnd): void {
    if (this.modeChooser.onRefused(end)) this.context.peerVerdicts.onRefused(end);
  }

  /**
   * Logs once why a peer cannot be reached. A short absence, as at the start of a cluster, is not logged. Nor is a peer
   * that was connected before and refuses connections now: the log already says that it has stopped.
   */
  private onFailed(address: string, error: NodeJS.ErrnoException, { isSecure }: DialMode): void {
    const { message: reason, code } = error;
    const { clock, limits, log } = this.context;
    if (isSecure && !this.isConnected && WRONG_PSK.test(reason)) {
      const refusal = { peer: this.peer.id, field: "secret", ours: "a secret", theirs: "a different secret" };
      // TLS fails before the peer can tell its age. A node that a member has once accepted is safe from this vote.
      return this.onRefused({ kind: "refused", refusal, bySenior: true, byOlder: true });
    }
    const isReached = !isConnectError(error);
    if (isSecure && !this.isConnected && isReached) this.modeChooser.tryNext(reason);
    log.debug?.("the connection to a peer failed", { peer: this.peer.id, address, reason });
    if (this.hasConnected && code === "ECONNREFUSED") return;
    if (this.isConnected || this.isClosed || this.failingSinceMs === Number.NEGATIVE_INFINITY) return;
    this.failingSinceMs ??= clock.nowMs();
    if (clock.nowMs() - this.failingSinceMs < limits.peerSilenceMsMax) return;
    this.failingSinceMs = Number.NEGATIVE_INFINITY;
    log.warn(`cannot connect to ${this.peer.id} at ${address}: ${reason}`, { peer: this.peer.id });
  }

  private onClosed(malformed: string | undefined): void {
    const { id: peer, host, port } = this.peer;
    const { limits, random, clock, log, peerVerdicts } = this.context;
    if (this.isConnected) {
      this.modeChooser.onLost();
      log.info("lost the connection to a peer", { peer });
    } else this.nextAddress++;
    if (malformed !== undefined) {
      peerVerdicts.warn(
        `${peer}\nmalformed`,
        `${peer} at ${host}:${port} did not answer like a MurmurDB node: check its address`,
        {
          peer,
          malformed,
        },
      );
    }
    this.isConnected = false;
    this.version = undefined;
    this.isExpected = false;
    this.connection = undefined;
    this.framesDropped += this.queue.clear();
    if (this.isClosed) return;
    const waitMs = Math.min(limits.dialRetryMsMax, limits.dialRetryMsMin * 2 ** this.failures++);
    this.cancelRedial = clock.after(jitter(random, waitMs, DIAL_JITTER), () => this.dial());
  }
}
