import assert from "node:assert/strict";
import { test } from "node:test";
import type { NodeId, World } from "../../../src/core/ports.js";
import type { Refused } from "../../../src/core/rpc/messages.js";
import { Rpc } from "../../../src/core/rpc/rpc.js";
import { Turn } from "../../../src/core/turn.js";
import { SimClock } from "../../../src/sim/clock.js";
import { SimDisk } from "../../../src/sim/disk.js";
import { SimMeter } from "../../../src/sim/meter.js";
import { SimRandom } from "../../../src/sim/random.js";
import { SimStorage } from "../../../src/sim/storage.js";
import { SimNetwork } from "../../../src/sim/transport.js";

/** Nodes that respond to every request as a read, unless they refuse it. */
function nodesOf(refusal?: Refused["reason"]) {
  const time = new SimClock();
  const network = new SimNetwork(time, new SimRandom("network"));
  const served: string[] = [];
  const topology = { topologyVersion: 1 };
  /** Requests wait here while `disk.isSlow`. */
  const disk = { isSlow: false, waiting: [] as (() => void)[] };
  const open = (self: NodeId) => {
    const clock = time.nodeClock({});
    const world: World = {
      clock,
      random: new SimRandom(self),
      transport: network.port(self),
      meter: new SimMeter(),
      bootId: "boot",
      storage: new SimStorage({ clock, disk: new SimDisk(false), commitMs: 1 }),
      log: { info() {}, warn() {} },
    };
    const turn = new Turn(world);
    const rpc = new Rpc(self, turn, topology, {
      refusal: () => refusal,
      onSent() {},
      onEnded() {},
      waitForDisk: (_request, onDone) => disk.isSlow && disk.waiting.push(() => turn.run(onDone)) > 0,
      onRequest(from, { kind }, reply) {
        served.push(`${from} to ${self}: ${kind}`);
        reply({ kind: "read-reply", responses: [] });
      },
      onResponded() {},
      onLaterTopology() {},
      onNoResponse: (to) => assert.fail(`${self} has waited for ${to}`),
    });
    return { turn, rpc };
  };
  const { turn, rpc } = open("n1");
  open("n2");
  const tell = (to: NodeId) => {
    turn.run(() => rpc.tell(to, { kind: "read", storageKeys: [] }));
    time.runUntil(time.nowMs() + 60_000);
  };
  return {
    tell,
    served,
    topology,
    disk,
    network,
  };
}

test("a one-way message is served, also by the node itself, and nothing comes back", () => {
  const { tell, served, network } = nodesOf();
  tell("n2");
  tell("n1");
  assert.deepEqual(served, ["n1 to n2: read", "n1 to n1: read"]);
  assert.equal(network.statistics.sent, 1);
});

test("an overloaded node drops a one-way message, without a refusal", () => {
  const { tell, served, network } = nodesOf("overloaded");
  tell("n2");
  assert.deepEqual([served, network.statistics.sent], [[], 1]);
});

test("a request that has waited for the disk is served, unless the topology has gone on too far meanwhile", () => {
  const { tell, served, topology, disk } = nodesOf();
  disk.isSlow = true;
  for (const steps of [1, 2]) {
    tell("n2");
    tell("n1");
    assert.deepEqual(served, []);
    topology.topologyVersion += steps;
    for (const goOn of disk.waiting.splice(0)) goOn();
    assert.equal(served.splice(0).length, steps === 1 ? 2 : 0);
  }
});
