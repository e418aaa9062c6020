/** Members on real sockets of this machine, for tests: with free ports, short waits, and all log lines kept. */
import assert from "node:assert/strict";
import { DEFAULT_LIMITS, type Limits } from "../../../src/core/config/limits.js";
import type { NodeId } from "../../../src/core/ports.js";
import { RealClock } from "../../../src/machine/system/clock.js";
import { RealRandom } from "../../../src/machine/system/random.js";
import type { Refusal } from "../../../src/machine/transport/refusals.js";
import { TcpTransport, type TcpTransportOptions } from "../../../src/machine/transport/transport.js";
import { SimMeter } from "../../../src/sim/meter.js";
import { eventually } from "../../eventually.js";
import { PATIENT } from "../../patience.js";

export const HOST = "127.0.0.1";

export const FACTS: ReadonlyArray<readonly [string, string]> = [
  ["cluster", "murmur-demo"],
  ["partitions", "1024"],
  ["layout", "abc"],
];

/** Short times where tests wait for them. */
export const TEST_LIMITS: Limits = {
  ...DEFAULT_LIMITS,
  ...PATIENT,
  dialRetryMsMin: 2,
  dialRetryMsMax: 20,
  handshakeVerdictMs: 150,
};

export interface Warning {
  readonly sentence: string;
  readonly facts: Record<string, unknown>;
}

export interface Member {
  readonly id: NodeId;
  readonly port: number;
  readonly transport: TcpTransport;
  readonly received: Array<{ readonly from: NodeId; readonly frames: readonly Uint8Array[] }>;
  readonly warnings: Warning[];
  readonly verdicts: Refusal[];
  warnedOf(field: string): Warning | undefined;
}

export function options(id: NodeId, changes: Partial<TcpTransportOptions> = {}): TcpTransportOptions {
  return {
    self: id,
    bind: HOST,
    port: 0,
    peers: [],
    facts: FACTS,
    secret: undefined,
    limits: TEST_LIMITS,
    clock: new RealClock(),
    random: new RealRandom(),
    log: { info: () => {}, warn: () => {} },
    meter: new SimMeter(),
    onVerdict: () => {},
    ...changes,
  };
}

/** Closed after each test, because an open socket would keep the process alive. */
const running = new Set<TcpTransport>();

export function listen(id: NodeId, changes: Partial<TcpTransportOptions> = {}): Promise<Member> {
  const warnings: Warning[] = [];
  const verdicts: Refusal[] = [];
  const received: Member["received"] = [];
  const log = { info: () => {}, warn: (sentence: string, facts = {}) => void warnings.push({ sentence, facts }) };
  return new Promise((resolve, reject) => {
    const all = options(id, { log, onVerdict: (refusal) => void verdicts.push(refusal), ...changes });
    const transport = TcpTransport.listen(all, (error) => {
      if (error !== undefined) return reject(error);
      running.add(transport);
      transport.onReceive((from, frames) => received.push({ from, frames }));
      const warnedOf = (field: string): Warning | undefined => warnings.find(({ facts }) => facts.field === field);
      resolve({ id, port: transport.port, transport, received, warnings, verdicts, warnedOf });
    });
  });
}

/** Gives every member the addresses of the others. */
export function wire(members: readonly Member[]): void {
  const peers = members.map(({ id, port }) => ({ id, host: HOST, port }));
  for (const { transport } of members) transport.setPeers(peers);
}

export function isConnected(member: Member, to: NodeId): boolean {
  return member.transport.statistics().peersConnected.get(to) === true;
}

export async function connected(members: readonly Member[]): Promise<void> {
  await eventually(() => members.every((one) => members.every((two) => one === two || isConnected(one, two.id))));
}

/** Members of these names that can all send to each other. */
export async function cluster(ids: readonly NodeId[], changes: Partial<TcpTransportOptions> = {}): Promise<Member[]> {
  const members = await Promise.all(ids.map((id) => listen(id, changes)));
  wire(members);
  await connected(members);
  return members;
}

export async function close(...members: readonly Member[]): Promise<void> {
  await Promise.all(members.map(({ transport }) => stop(transport)));
}

export async function closeAll(): Promise<void> {
  await Promise.all([...running].map(stop));
}

function stop(transport: TcpTransport): Promise<void> {
  running.delete(transport);
  return new Promise((resolve) => transport.close(resolve));
}

/** Sends a frame and waits until it arrives. */
export async function exchange(from: Member, to: Member): Promise<void> {
  const before = to.received.length;
  from.transport.send(to.id, Buffer.from("are you there?"));
  from.transport.release();
  await eventually(() => to.received.length > before);
  assert.equal(to.received.at(-1)?.from, from.id);
}
