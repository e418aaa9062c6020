/** Lays out the way from the clients to the nodes, in the process of the clients. */
import { setTimeout as sleep } from "node:timers/promises";
import { freePorts } from "../../src/testing/processes.js";
import { FAIR, type Weather, Wire } from "../../test/cluster/torture/proxy.js";
import type { Route } from "./conditions.js";
import { GIVEN_NAME, imitateResolver } from "./resolver.js";

interface Addresses {
  readonly nodes: readonly string[];
  readonly datacenter?: string;
  readonly onlyGivenNodes?: boolean;
}

type RouteOf<Kind> = Extract<Route, { kind: Kind }>;

export interface Network {
  /** The options for one more client. */
  addresses(): Promise<Addresses>;
  /** Makes the faults that have a time, counted from now. */
  disturb?(lastingMs: number): Promise<unknown>;
}

/** Smaller packets would cost more CPU time, and the timers could not tell them apart. */
const PACKET_BYTES = 4096;

const urlOf = (port: number, host = "127.0.0.1"): string => `http://${host}:${port}`;

/** `ports` are those of the nodes. The proxies last as long as this process. */
export async function networkOf(route: Route, ports: readonly number[]): Promise<Network> {
  const [first] = ports as [number];
  const same = (addresses: Addresses): Network => ({ addresses: async () => addresses });
  switch (route.kind) {
    case "datacenter":
      return same({ nodes: ports.map((port) => urlOf(port)), datacenter: route.datacenter });
    case "all-nodes":
      return same({ nodes: ports.map((port) => urlOf(port)) });
    case "first-node":
      return same({ nodes: [urlOf(first)], onlyGivenNodes: true });
    case "link":
      return { addresses: () => newLink(route, route.hasOneAddress ? [first] : ports) };
    case "balancer":
      return balancer(route, first);
    case "name":
      imitateResolver(route);
      return same({ nodes: [urlOf(first, GIVEN_NAME)], onlyGivenNodes: route.nodeMs === undefined });
  }
}

async function newLink({ delayMs, megabits }: RouteOf<"link">, ports: readonly number[]): Promise<Addresses> {
  const direction = (): Weather =>
    megabits === undefined
      ? { ...FAIR, delayMs }
      : { ...FAIR, delayMs, bytesPerSecond: (megabits * 1e6) / 8, line: { freeAtMs: 0 }, packetBytes: PACKET_BYTES };
  const [there, back] = [direction(), direction()];
  const nodes = await Promise.all(ports.map(async (port) => urlOf(await new Wire(port, there, back).listen())));
  // The addresses that the nodes tell would lead past the link.
  return { nodes, onlyGivenNodes: true };
}

async function balancer({ outageMs, outagesAtMs }: RouteOf<"balancer">, target: number): Promise<Network> {
  // No outgoing connection can take this port while it is closed.
  const [port] = (await freePorts(1)) as [number];
  const wire = new Wire(target, FAIR, FAIR);
  await wire.listen(port);

  const outage = async (atMs: number) => {
    await sleep(atMs);
    await Promise.all([wire.close(), sleep(outageMs)]);
    await wire.listen(port);
  };
  return {
    addresses: async () => ({ nodes: [urlOf(port)], onlyGivenNodes: true }),
    disturb: (lastingMs) => Promise.all(outagesAtMs.filter((atMs) => atMs < lastingMs).map(outage)),
  };
}
