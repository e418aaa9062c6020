/**
 * A TCP proxy for the connections that one node opens to another. Each direction can be cut, delayed and slowed down
 * separately.
 *
 * A cut loses no bytes by itself. As when a route disappears and comes back, they wait and arrive late, unless one
 * end has given up. The end of a connection does not cross a cut either: the other end stays half open. While one
 * direction is cut, no new connection is made.
 */
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Server, type Socket } from "node:net";

/** The state of one direction. */
export interface Weather {
  isCut: boolean;
  delayMs: number;
  /** A further delay, which outlasts the faults. */
  lagMs?: number;
  /** Bytes per second; undefined: no limit. */
  bytesPerSecond: number | undefined;
  /** A larger chunk does not pass, and holds up all that follows it, as on a path with a wrong MTU. */
  chunkBytesMax?: number | undefined;
  /** With this, all connections share that rate. Otherwise each has all of it. */
  readonly line?: { freeAtMs: number };
  /** With this, the connections take turns at the line, a packet each. Otherwise a busy one may keep it to itself. */
  readonly packetBytes?: number;
}

interface Chunk {
  readonly bytes: Buffer;
  readonly dueMs: number;
  /** When the line has carried this packet, once it has its place there. */
  carriedMs?: number;
}

export const FAIR: Readonly<Weather> = {
  isCut: false,
  delayMs: 0,
  bytesPerSecond: undefined,
  chunkBytesMax: undefined,
};

/** Bytes on their way in one direction before the sender has to wait. */
const WINDOW_BYTES = 256 * 1024;
const HOST = "127.0.0.1";

/** One direction of one connection. */
class Flow {
  private readonly chunks: Chunk[] = [];
  private waitingBytes = 0;
  private readonly line: { freeAtMs: number };
  private timer: NodeJS.Timeout | undefined;
  private hasEnded = false;

  constructor(
    private readonly source: Socket,
    private readonly sink: Socket,
    private readonly weather: Weather,
  ) {
    this.line = weather.line ?? { freeAtMs: 0 };
    source.on("data", (bytes: Buffer) => {
      const { delayMs, lagMs = 0, packetBytes = bytes.length } = this.weather;
      const dueMs = performance.now() + delayMs + lagMs;
      for (let at = 0; at < bytes.length; at += packetBytes)
        this.chunks.push({ bytes: bytes.subarray(at, at + packetBytes), dueMs });
      this.waitingBytes += bytes.length;
      if (this.waitingBytes > WINDOW_BYTES) source.pause();
      this.pump();
    });
    source.on("close", () => {
      this.hasEnded = true;
      this.pump();
    });
    sink.on("drain", () => this.pump());
  }

  /** Sends on all bytes that are due. */
  pump(): void {
    clearTimeout(this.timer);
    if (this.weather.isCut || this.sink.destroyed) return;
    const nowMs = performance.now();
    for (let next = this.chunks[0]; next !== undefined; next = this.chunks[0]) {
      if (next.bytes.length > (this.weather.chunkBytesMax ?? Number.POSITIVE_INFINITY)) return;
      const waitMs = this.leavesAtMs(next) - nowMs;
      if (waitMs > 0) {
        this.timer = setTimeout(() => this.pump(), waitMs);
        return;
      }
      this.chunks.shift();
      this.pass(next.bytes, nowMs);
      if (this.sink.writableNeedDrain) return;
    }
    if (this.hasEnded) this.sink.destroy();
  }

  private leavesAtMs(chunk: Chunk): number {
    const { bytesPerSecond, packetBytes } = this.weather;
    const beginsMs = Math.max(chunk.dueMs, this.line.freeAtMs);
    if (bytesPerSecond === undefined || packetBytes === undefined) return beginsMs;

    // The place does not depend on the present time, so a late timer does not lower the rate.
    if (chunk.carriedMs === undefined) {
      chunk.carriedMs = beginsMs + (1000 * chunk.bytes.length) / bytesPerSecond;
      this.line.freeAtMs = chunk.carriedMs;
    }
    return chunk.carriedMs;
  }

  private pass(bytes: Buffer, nowMs: number): void {
    const { bytesPerSecond, packetBytes } = this.weather;
    if (bytesPerSecond !== undefined && packetBytes === undefined) {
      this.line.freeAtMs = Math.max(nowMs, this.line.freeAtMs) + (1000 * bytes.length) / bytesPerSecond;
    }
    this.waitingBytes -= bytes.length;
    if (this.waitingBytes <= WINDOW_BYTES && this.source.isPaused()) this.source.resume();
    this.sink.write(bytes);
  }
}

interface Connection {
  readonly near: Socket;
  far: Socket | undefined;
  flows: readonly Flow[];
}

/** The proxy of one node's connections to another. */
export class Wire {
  private readonly server: Server;
  private readonly connections = new Set<Connection>();

  /** `there` and `back` are shared with the proxy of the opposite direction. */
  constructor(
    private readonly targetPort: number,
    private readonly there: Weather,
    private readonly back: Weather,
    private readonly targetHost = HOST,
  ) {
    this.server = createServer({ noDelay: true }, (near) => this.onConnection(near));
  }

  /** Returns the port to use in place of the node's own. A wire that was closed can listen again. */
  async listen(port = 0): Promise<number> {
    await once(this.server.listen(port, HOST), "listening");
    return (this.server.address() as AddressInfo).port;
  }

  get isInUse(): boolean {
    return [...this.connections].some(({ near }) => !near.destroyed);
  }

  /** Applies a changed weather. */
  onWeather(): void {
    for (const connection of this.connections) {
      if (connection.far === undefined) this.dial(connection);
      for (const flow of connection.flows) flow.pump();
    }
  }

  /** Resets all connections at both ends, as a firewall that lost its table does. */
  reset(): void {
    for (const { near, far } of this.connections) {
      // A socket that is being shut down cannot be reset. Node.js then never closes it, and the process never exits.
      for (const socket of [near, far]) socket?.[socket.writableEnded ? "destroy" : "resetAndDestroy"]();
    }
  }

  /** Closes the accepting end; the other end does not notice. */
  halfOpen(): void {
    for (const connection of this.connections) {
      const { near, far } = connection;
      if (far === undefined) continue;
      far.removeAllListeners("close");
      near.removeAllListeners("data").resume();
      connection.flows = [];
      far.on("error", () => {}).destroy();
      near.once("close", () => this.connections.delete(connection));
    }
  }

  async close(): Promise<void> {
    this.reset();
    await once(this.server.close(), "close");
  }

  private onConnection(near: Socket): void {
    const connection: Connection = { near, far: undefined, flows: [] };
    this.connections.add(connection);
    near.on("error", () => {});
    near.once("close", () => {
      if (connection.far === undefined) this.connections.delete(connection);
    });
    this.dial(connection);
  }

  private dial(connection: Connection): void {
    const { near } = connection;
    if (this.there.isCut || this.back.isCut || near.destroyed) return;
    const far = connect({ host: this.targetHost, port: this.targetPort, noDelay: true });
    far.on("error", () => {});
    connection.far = far;
    connection.flows = [new Flow(near, far, this.there), new Flow(far, near, this.back)];
    const forget = () => {
      if (near.destroyed && far.destroyed) this.connections.delete(connection);
    };
    near.once("close", forget);
    far.once("close", forget);
  }
}
