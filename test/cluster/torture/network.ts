/**
 * The network of a torture run: a proxy for each ordered pair of nodes. The weather belongs to a direction, whichever
 * node opened the connection.
 */
import { FAIR, type Weather, Wire } from "./proxy.js";

const MTU_BYTES = 1400;

export class Network {
  private readonly weathers = new Map<string, Weather>();
  private readonly wires = new Map<string, Wire>();
  private readonly dialPorts = new Map<string, number>();

  private constructor(readonly ids: readonly string[]) {}

  /** `peerPorts`: the ports on which the nodes listen. */
  static async create(peerPorts: ReadonlyMap<string, number>): Promise<Network> {
    const network = new Network([...peerPorts.keys()]);
    for (const [from, to] of network.pairs()) network.weathers.set(nameOf(from, to), { ...FAIR });
    for (const [from, to] of network.pairs()) {
      const wire = new Wire(peerPorts.get(to) as number, network.weather(from, to), network.weather(to, from));
      network.wires.set(nameOf(from, to), wire);
      network.dialPorts.set(nameOf(from, to), await wire.listen());
    }
    return network;
  }

  /** The port on which `from` reaches `to`. */
  dialPort(from: string, to: string): number {
    return this.dialPorts.get(nameOf(from, to)) as number;
  }

  /** Changes the weather of one direction. */
  change(from: string, to: string, change: Partial<Weather>): void {
    Object.assign(this.weather(from, to), change);
    this.wire(from, to).onWeather();
    this.wire(to, from).onWeather();
  }

  /** Cuts all links between two groups, or ends the cuts; both directions unless `isOneWay`. */
  cut(from: readonly string[], to: readonly string[], isOneWay = false, isCut = true): void {
    for (const one of from) {
      for (const other of to) {
        if (one === other) continue;
        this.change(one, other, { isCut });
        if (!isOneWay) this.change(other, one, { isCut });
      }
    }
  }

  /** Delays all messages between each pair of nodes. `heal` does not end that. */
  lag(lagMsOf: (from: string, to: string) => number): void {
    for (const pair of this.pairs()) this.change(...pair, { lagMs: lagMsOf(...pair) });
  }

  /** Lets the path to one node lose large packets. Its connections then stall, are given up, and come back at once. */
  loseLargePackets(to: string): void {
    for (const from of this.ids) if (from !== to) this.change(from, to, { chunkBytesMax: MTU_BYTES });
  }

  /** Resets all connections between two nodes. */
  reset(one: string, other: string): void {
    this.wire(one, other).reset();
    this.wire(other, one).reset();
  }

  /** Resets only the connection that `from` has dialled. */
  resetDialled(from: string, to: string): void {
    this.wire(from, to).reset();
  }

  /** Whether `from` is connected through its proxy. A node that was dialled first goes to the address that it was told. */
  carries(from: string, to: string): boolean {
    return this.wire(from, to).isInUse;
  }

  halfOpen(from: string, to: string): void {
    this.wire(from, to).halfOpen();
  }

  /** Ends all faults. */
  heal(): void {
    for (const [from, to] of this.pairs()) this.change(from, to, FAIR);
  }

  /** Whether a request between these nodes can be answered. */
  isOpen(one: string, other: string): boolean {
    return one === other || !(this.weather(one, other).isCut || this.weather(other, one).isCut);
  }

  async close(): Promise<void> {
    await Promise.all([...this.wires.values()].map((wire) => wire.close()));
  }

  pairs(): (readonly [from: string, to: string])[] {
    return this.ids.flatMap((from) => this.ids.filter((to) => to !== from).map((to) => [from, to] as const));
  }

  private weather(from: string, to: string): Weather {
    return this.weathers.get(nameOf(from, to)) as Weather;
  }

  private wire(from: string, to: string): Wire {
    return this.wires.get(nameOf(from, to)) as Wire;
  }
}

function nameOf(from: string, to: string): string {
  return `${from} ${to}`;
}
