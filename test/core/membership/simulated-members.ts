/**
 * Membership alone, in virtual time: the `Peers` of production without a store, so that a thousand of them fit into
 * one process.
 *
 * A node can crash or stall. While it stalls, what it sends and receives waits, but its timers run. The authors of
 * Lifeguard slow their members down in the same way; it is worse than a pause, in which the timers wait as well.
 */

import { DEFAULT_LIMITS, type Limits } from "../../../src/core/config/limits.js";
import { encodeTable, NO_SUSPECTERS } from "../../../src/core/membership/member-table.js";
import { Peers } from "../../../src/core/membership/peers.js";
import type { Log, NodeId, Storage, Transport } from "../../../src/core/ports.js";
import type { Reply, Request } from "../../../src/core/rpc/messages.js";
import { Rpc } from "../../../src/core/rpc/rpc.js";
import { Turn } from "../../../src/core/turn.js";
import { type NodeClock, SimClock } from "../../../src/sim/clock.js";
import { SimMeter } from "../../../src/sim/meter.js";
import { CALM, type NetworkConditions, SimNetwork } from "../../../src/sim/transport.js";
import { DIGEST_BYTES } from "../../../src/util/hash.js";
import { SeededRandom } from "../../../src/util/seeded-random.js";

export interface FlockOptions {
  readonly nodes: number;
  readonly seed: string;
  readonly limits?: Partial<Limits>;
  readonly weather?: Partial<NetworkConditions>;
}

interface Bird {
  readonly peers: Peers;
  readonly clock: NodeClock;
  readonly port: StallingPort;
  readonly meter: SimMeter;
  /** Tells a member about all others at once. */
  introduce(table: Uint8Array): void;
  /** Stops it as an operator does: it tells the others. */
  stop(): void;
}

const STEP_MS = 50;

export class Flock {
  readonly clock = new SimClock();
  readonly network: SimNetwork;
  readonly ids: readonly NodeId[];
  readonly limits: Limits;
  /** Nodes that report that they are rebuilding. */
  readonly rebuilding = new Set<NodeId>();
  private readonly random: SeededRandom;
  private readonly birds = new Map<NodeId, Bird>();

  constructor(options: FlockOptions) {
    this.random = new SeededRandom(options.seed);
    this.network = new SimNetwork(this.clock, this.random.fork("network"));
    this.network.weather = { ...CALM, ...options.weather };
    this.limits = { ...DEFAULT_LIMITS, ...options.limits };
    this.ids = Array.from({ length: options.nodes }, (_, index) => `n${index + 1}`);
  }

  start(id: NodeId): void {
    const clock = this.clock.nodeClock();
    const port = new StallingPort(this.network.port(id));
    const meter = new SimMeter();
    const random = this.random.fork(`${id}/${this.clock.nowMs()}`);
    const world = { clock, random, transport: port, storage: NO_STORAGE, meter, log: SILENT, bootId: "" };
    const turn = new Turn(world);
    const peers = turn.run(() => {
      const rpc: Rpc = new Rpc(
        id,
        turn,
        { topologyVersion: 1 },
        {
          refusal: () => undefined,
          onSent() {},
          onEnded() {},
          onRequest: (from, request, reply) => respond(made, from, request, reply),
          onResponded: (from) => made.reach.onResponded(from),
          onNoResponse: (to) => made.reach.onNoResponse(to),
          onLaterTopology() {},
          waitForDisk: () => false,
        },
      );
      const others = this.ids.filter((other) => other !== id);
      const made: Peers = new Peers(turn.world, this.limits, id, others, {
        activity: { hasClients: false, onPeerHasClients: () => {} },
        rpc,
        incarnationStore: { read: () => undefined, write: () => {} },
        present: () => ({
          actor: this.lifeOf(id).actor,
          boundUs: 1,
          foundBoundUs: 1,
          readyPartitions: this.readyPartitionsOf(id),
        }),
        onUp: () => {},
        onDown: () => {},
        onClockCompared: () => {},
        onChanged: () => {},
        onRemembered: () => {},
        onKnownAs: () => {},
      });
      made.tick();
      return made;
    });
    const introduce = (table: Uint8Array) =>
      turn.run(() => void peers.onPushPull({ kind: "push-pull", digest: new Uint8Array(DIGEST_BYTES), table }));
    const stop = () => turn.run(() => peers.stop());
    this.birds.set(id, { peers, clock, port, meter, introduce, stop });
  }

  /** Starts all nodes within one period. Each knows all others from the start, so that joining is not measured. */
  startAll(): void {
    const others = this.ids.map((id) => [id, this.lifeOf(id)] as const);
    const table = encodeTable(
      new Map(others.map(([id, life]) => [id, { ...life, version: 1, status: "alive", suspecters: NO_SUSPECTERS }])),
    );
    for (const id of this.ids) {
      this.run(this.limits.pingIntervalMs / this.ids.length);
      this.start(id);
    }
    for (const id of this.ids) this.of(id).introduce(table);
  }

  private lifeOf(id: NodeId): { actor: bigint; isRebuilding: boolean } {
    return { actor: BigInt(this.ids.indexOf(id) + 1), isRebuilding: this.rebuilding.has(id) };
  }

  private readyPartitionsOf(id: NodeId): readonly Uint8Array[] {
    return this.rebuilding.has(id) ? [Uint8Array.of(0)] : [];
  }

  crash(id: NodeId): void {
    this.of(id).clock.stop();
    this.network.detach(id);
    this.birds.delete(id);
  }

  stall(id: NodeId, isStalled: boolean): void {
    this.of(id).port.stall(isStalled);
  }

  /** A stopped process: its timers wait too, and when it goes on it first reads what has arrived. */
  pause(id: NodeId, isPaused: boolean): void {
    if (isPaused) {
      this.network.pause(id);
      this.of(id).clock.pause();
    } else {
      this.network.resume(id);
      this.of(id).clock.resume();
    }
  }

  of(id: NodeId): Bird {
    return this.birds.get(id) as Bird;
  }

  get living(): NodeId[] {
    return [...this.birds.keys()];
  }

  run(forMs: number): void {
    this.clock.runUntil(this.clock.nowMs() + forMs);
  }

  /** The time in milliseconds until `isDone`, to the nearest step; undefined if it takes more than `mostMs`. */
  runUntil(isDone: () => boolean, mostMs: number): number | undefined {
    for (let waitedMs = 0; waitedMs <= mostMs; waitedMs += STEP_MS) {
      if (isDone()) return waitedMs;
      this.run(STEP_MS);
    }
    return undefined;
  }

  /** Whether every running node considers every running node alive. */
  isWhole(): boolean {
    return this.living.every((at) =>
      this.living.every(
        (node) => at === node || (this.of(at).peers.statusOf(node) === "alive" && this.of(at).peers.isAlive(node)),
      ),
    );
  }

  /** The sum of a metric over all running nodes. */
  sum(metric: string): number {
    return this.living.reduce((sum, id) => sum + this.of(id).meter.sum(metric), 0);
  }

  get sentBytes(): number {
    return this.living.reduce((sum, id) => sum + this.of(id).port.sentBytes, 0);
  }
}

function respond(peers: Peers, from: NodeId, request: Request, reply: (reply: Reply) => void): void {
  if (request.kind === "ping") reply(peers.onPing(from, request));
  else if (request.kind === "ping-request") peers.onPingRequest(from, request, reply);
  else if (request.kind === "push-pull") reply(peers.onPushPull(request));
}

/** A transport that can be stalled, and that counts what is sent. */
class StallingPort implements Transport {
  sentBytes = 0;
  private isStalled = false;
  private receiver: (from: NodeId, frames: readonly Uint8Array[]) => void = () => {};
  private readonly arrived: [from: NodeId, frames: readonly Uint8Array[]][] = [];

  constructor(private readonly inner: Transport) {
    inner.onReceive((from, frames) => {
      if (this.isStalled) this.arrived.push([from, frames]);
      else this.receiver(from, frames);
    });
  }

  send(to: NodeId, bytes: Uint8Array): void {
    this.sentBytes += bytes.length;
    this.inner.send(to, bytes);
  }

  onReceive(receiver: (from: NodeId, frames: readonly Uint8Array[]) => void): void {
    this.receiver = receiver;
  }

  onReconnected(): void {}

  isConnected(to: NodeId): boolean {
    return this.inner.isConnected(to);
  }

  release(): void {
    if (!this.isStalled) this.inner.release();
  }

  stall(isStalled: boolean): void {
    this.isStalled = isStalled;
    if (isStalled) return;
    this.inner.release();
    for (const [from, frames] of this.arrived.splice(0)) this.receiver(from, frames);
  }
}

const SILENT: Log = { info: () => {}, warn: () => {} };
const NO_STORAGE: Storage = {
  latest: () => undefined,
  durable: () => undefined,
  scan: () => [],
  commit: () => {},
  rebuild: () => {},
  identity: () => "",
  claimRoom: () => true,
  release: () => {},
};
