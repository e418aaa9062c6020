/**
 * The listening end of the transport: accepts connections of peers, and receives their frames.
 *
 * Each member may have one connection. A second one of the same process replaces the first, because the dialler knows
 * better which one works. One of another process with the same node id is refused while the first is open. A node that
 * was killed and restarted can connect at once, because the kernel has closed its old connection; if its whole machine
 * vanished, after `peerSilenceMsMax`.
 *
 * At most `handshakesPendingMax` connections may be in their handshake. Beyond that the oldest is closed, because a
 * real handshake takes a millisecond. If new ones were refused instead, a few idle connections could lock out all
 * members.
 */
import { createServer, type Server, type Socket } from "node:net";
import type { NodeId } from "../../core/ports.js";
import { assert } from "../../util/assert.js";
import { asBuffer, equalBytes } from "../../util/bytes.js";
import { listenError } from "../../util/network.js";
import { Listener } from "../system/listener.js";
import { handshakeReason, TlsPort } from "../system/tls.js";
import { Connection } from "./connection.js";
import { Handshake } from "./handshake.js";
import type { LinkContext } from "./link.js";
import type { Difference } from "./refusals.js";

/** How many connections the system keeps until they are accepted. This is its own default. */
const PENDING_MAX = 511;

interface Inbound {
  readonly connection: Connection;
  readonly instance: Uint8Array;
}

export class Acceptor {
  framesReceived = 0;
  bytesReceived = 0;
  connectionsMalformed = 0;
  private readonly server: Server;
  private readonly listener: Listener;
  private readonly tlsPort: TlsPort;
  private readonly pending = new Set<Connection>();
  private readonly inbound = new Map<NodeId, Inbound>();

  constructor(
    private readonly context: LinkContext,
    private readonly onFrames: (from: NodeId, frames: readonly Uint8Array[]) => void,
    private readonly onDialled: (by: NodeId, version: number) => void,
  ) {
    const { security, peerVerdicts } = context;
    const onConnection = (socket: Socket) => this.onConnection(socket);
    this.tlsPort = new TlsPort({
      tls: security.serverOptions(),
      allowsPlain: security.allowsPlain,
      onPlain: onConnection,
      onSecure: onConnection,
      // The handshake tells the peer that TLS is required.
      onPlainRefused: onConnection,
      onFailed: (error, { remoteAddress: address }) => {
        const sentence = "a TLS handshake on the port for nodes failed; clients use the port `http`";
        peerVerdicts.warn("tls", sentence, { address, reason: handshakeReason(error) });
      },
    });
    security.certificate?.onRenewed((material) => this.tlsPort.renew(material));
    this.server = createServer({ noDelay: true }, (socket) => this.tlsPort.admit(socket));
    this.listener = new Listener(this.server, false);
  }

  /** The actual port, if the configured one is 0. */
  get port(): number {
    const { port } = this.listener;
    assert(port !== undefined, "a listening server has a port");
    return port;
  }

  listen(bind: string, port: number, onListening: (error?: Error) => void): void {
    const { log, party } = this.context;
    this.listener.listen(bind, port, PENDING_MAX, (error) => {
      if (error !== undefined) {
        return onListening(listenError({ node: party.self, purpose: "peers", field: "peer", bind, port }, error));
      }
      this.server.on("error", ({ message }) => log.warn("could not accept a connection", { reason: message }));
      onListening();
    });
  }

  /** The reason to refuse a peer with this id and process, or undefined if the peer is to be accepted. */
  objectionTo(peer: NodeId, instance: Uint8Array, members: ReadonlySet<NodeId>): Difference | undefined {
    if (!members.has(peer)) return { field: "node id", ours: `one of ${[...members].join(", ")}`, theirs: peer };
    const present = this.inbound.get(peer);
    if (present === undefined || equalBytes(present.instance, instance)) return undefined;
    // The earlier process may have vanished with its machine.
    present.connection.probe();
    return { field: "node id", ours: processName(peer, present.instance), theirs: processName(peer, instance) };
  }

  has(peer: NodeId): boolean {
    return this.inbound.has(peer);
  }

  /** Finds out whether a peer's connection still works. */
  probe(peer: NodeId): void {
    this.inbound.get(peer)?.connection.probe();
  }

  /** Closes the connections of former members. */
  keepOnly(members: ReadonlySet<NodeId>): void {
    for (const [peer, { connection }] of this.inbound) if (!members.has(peer)) connection.destroy();
  }

  tick(): void {
    for (const { connection } of this.inbound.values()) connection.tick();
  }

  close(onClosed: () => void): void {
    this.tlsPort.close();
    for (const connection of this.pending) connection.destroy();
    for (const { connection } of this.inbound.values()) connection.destroy();
    this.listener.close(onClosed);
  }

  private onConnection(socket: Socket): void {
    const { party, security, random, clock, limits, peerVerdicts } = this.context;
    const address = `${socket.remoteAddress}`;
    let from: NodeId | undefined;
    const handshake = new Handshake(security.acceptorOf(party, socket), undefined, random);
    const connection = new Connection(socket, handshake, clock, limits, {
      onAccepted: (end) => {
        const { peer, instance, version } = end;
        this.context.onAccepted(end);
        from = peer;
        this.pending.delete(connection);
        this.inbound.get(peer)?.connection.destroy();
        this.inbound.set(peer, { connection, instance });
        peerVerdicts.onAccepted(peer);
        this.onDialled(peer, version);
      },
      // Anybody can connect to this node, so a refusal here must not stop it. Only peers that this node dials can do
      // that.
      onRefused: ({ refusal }) => {
        // A node at the address of a dead member dials itself, and logs that as the dialler.
        const { peer, ours } = refusal;
        if (peer !== this.context.party.self || ours !== peer)
          peerVerdicts.onRefused({ kind: "refused", refusal, bySenior: false });
      },
      onFrames: (frames, chunkBytes) => {
        assert(from !== undefined, "frames come after the handshake");
        this.framesReceived += frames.length;
        this.bytesReceived += chunkBytes;
        this.onFrames(from, frames);
      },
      // On a connection that a peer dialled, this node sends only heartbeats.
      onWritten: () => {},
      onClosed: (malformed) => {
        this.pending.delete(connection);
        if (from !== undefined && this.inbound.get(from)?.connection === connection) this.inbound.delete(from);
        if (malformed === undefined) return;
        this.connectionsMalformed++;
        peerVerdicts.warn("malformed", "closed a connection that did not come from a MurmurDB node", {
          address,
          from,
          malformed,
        });
      },
    });
    this.pending.add(connection);
    const [oldest] = this.pending;
    if (this.pending.size > limits.handshakesPendingMax) oldest?.destroy();
  }
}

function processName(peer: NodeId, instance: Uint8Array): string {
  return `${peer} of process ${asBuffer(instance).toString("hex")}`;
}
