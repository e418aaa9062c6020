/**
 * The same long line in virtual time: what each level takes when nodes need no time of their own, so that a busy
 * machine does not matter.
 *
 * A lost packet is sent again after a while, as TCP does it, and all that follows on its connection waits for it.
 */
import type { SimCluster } from "../../src/sim/sim-cluster.js";
import { fraction, SeededRandom } from "../../src/util/seeded-random.js";
import type { LineQuality } from "../../test/cluster/hosts/long-line.js";
import { datacenters, read, write } from "../../test/core/coordinator/datacenter-cluster.js";
import type { Measured } from "./client-child.js";

/** The least time until TCP sends a packet again, beside a round trip. */
const RESEND_MS_MIN = 200;
/** The client is in the datacenter of this node. */
const COORDINATOR = "n1";
const PAUSE_MS = 20;

export function virtualLevels(line: LineQuality, levels: readonly string[], rounds: number): Measured[] {
  return levels.flatMap((level) => {
    const cluster = datacenters(2, `line ${level}`, { distanceMs: line.delayMs });
    losePackets(cluster, line);
    return (["get", "put"] as const).map((request) => {
      const result: Measured = { request, level, ms: [], failures: {} };
      for (let round = 0; round < rounds; round++) {
        const fromMs = cluster.clock.nowMs();
        const at = level as Parameters<typeof read>[2];
        const outcome =
          request === "get" ? read(cluster, COORDINATOR, at) : write(cluster, COORDINATOR, `round ${round}`, at);
        if (outcome.ok) result.ms.push(cluster.clock.nowMs() - fromMs);
        else result.failures[outcome.failure.kind] = (result.failures[outcome.failure.kind] ?? 0) + 1;
        cluster.run(PAUSE_MS);
      }
      result.ms.sort((a, b) => a - b);
      return result;
    });
  });
}

function losePackets({ layout, network, clock }: SimCluster, { delayMs, lossPercent }: LineQuality): void {
  const random = new SeededRandom("lost packets");
  const datacenterOf = new Map(layout.members.map(({ id, datacenter }) => [id, datacenter]));
  const blockedUntilMs = new Map<string, number>();
  const depart = network.depart.bind(network);
  network.depart = (from, to, frames) => {
    if (datacenterOf.get(from.node) === datacenterOf.get(to)) return depart(from, to, frames);
    const connection = `${from.node} ${to}`;
    const nowMs = clock.nowMs();
    let untilMs = Math.max(nowMs, blockedUntilMs.get(connection) ?? 0);
    for (let waitMs = RESEND_MS_MIN + 2 * delayMs; fraction(random) < lossPercent / 100; waitMs *= 2) untilMs += waitMs;
    blockedUntilMs.set(connection, untilMs);
    if (untilMs === nowMs) depart(from, to, frames);
    else clock.after(untilMs - nowMs, () => depart(from, to, frames));
  };
}
