/** Members of a simulated network, in virtual time. Each may have another implementation of the port in front. */
import assert from "node:assert/strict";
import type { Limits } from "../../../src/core/config/limits.js";
import type { NodeId, Transport } from "../../../src/core/ports.js";
import { laneBytes } from "../../../src/core/rpc/lanes.js";
import { SimClock } from "../../../src/sim/clock.js";
import { SimRandom } from "../../../src/sim/random.js";
import { CALM, SimNetwork } from "../../../src/sim/transport.js";
import { Deadline } from "../../eventually.js";
import type { Fleet } from "./transport.suite.js";

export type Wrap = (inner: Transport, clock: SimClock, id: NodeId) => Transport;

export async function simulatedFleet(
  ids: readonly NodeId[],
  limits: Limits,
  wrap: Wrap = (inner) => inner,
): Promise<Fleet> {
  const clock = new SimClock();
  const network = new SimNetwork(clock, new SimRandom("fleet"));
  network.weather = { ...CALM, togetherRate: 1 };
  network.laneBytes = laneBytes(limits);
  const attach = (id: NodeId) => wrap(network.port(id), clock, id);
  const ports = new Map<NodeId, Transport>(ids.map((id) => [id, attach(id)]));
  return {
    transport: (id) => ports.get(id) as Transport,
    until: async (condition) => {
      for (const deadline = new Deadline(); !condition(); deadline.check())
        assert.ok(clock.step(), `nothing more happens: ${condition}`);
    },
    crash: async (id) => network.detach(id),
    restart: async (id) => void ports.set(id, attach(id)),
    close: async () => {},
  };
}
