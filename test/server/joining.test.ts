import assert from "node:assert/strict";
import { test } from "node:test";
import { encode } from "../../src/core/cluster-log/encoding.js";
import { firstState } from "../../src/core/cluster-log/founding.js";
import { readStateRecord } from "../../src/core/cluster-log/records.js";
import { DEFAULT_LIMITS } from "../../src/core/config/limits.js";
import type { PeerSettings } from "../../src/core/membership/peer-settings.js";
import type { NodeId, World } from "../../src/core/ports.js";
import { computeLayout, type Layout } from "../../src/core/ring/layout.js";
import { firstTopology } from "../../src/core/ring/topology.js";
import { Rpc } from "../../src/core/rpc/rpc.js";
import { Turn } from "../../src/core/turn.js";
import { askForState } from "../../src/server/joining.js";
import { SimClock } from "../../src/sim/clock.js";
import { SimDisk } from "../../src/sim/disk.js";
import { SimMeter } from "../../src/sim/meter.js";
import { SimRandom } from "../../src/sim/random.js";
import { SimStorage } from "../../src/sim/storage.js";
import { SimNetwork } from "../../src/sim/transport.js";

const MEMBERS = ["n1", "n2"];
const LAYOUT = computeLayout(undefined, {
  partitions: 4,
  members: MEMBERS.map((id) => ({ id, rack: id, datacenter: "dc1", capacity: 1 })),
  placements: [{ replication: 2 }],
}) as Layout;
const STATE = firstState(firstTopology(LAYOUT), new Map(), new Map(), { by: "n1", atMs: 0 }, "n1");

interface Scenario {
  /** Whether a member answers the request with this number, counted from 1. */
  answers(member: NodeId, request: number): boolean;
  /** The members have dialled the new node, but its own dials have not succeeded yet. */
  readonly isStillDialling?: boolean;
  readonly cancelledFromRequest?: number;
}

/** Lets the empty node n3 join for a simulated minute. */
function join({ answers, isStillDialling, cancelledFromRequest = Number.POSITIVE_INFINITY }: Scenario) {
  const time = new SimClock();
  const network = new SimNetwork(time, new SimRandom("network"));
  const worldOf = (self: NodeId): World => {
    const clock = time.nodeClock({});
    const storage = new SimStorage({ clock, disk: new SimDisk(false), commitMs: 1 });
    const log = { info() {}, warn() {} };
    const transport = network.port(self);
    return { clock, storage, log, transport, random: new SimRandom(self), meter: new SimMeter(), bootId: "boot" };
  };
  const asked: NodeId[] = [];
  for (const member of MEMBERS) {
    if (isStillDialling) network.unconnected.add(member);
    new Rpc(
      member,
      new Turn(worldOf(member)),
      { topologyVersion: STATE.topology.step },
      {
        refusal: () => undefined,
        onSent() {},
        onEnded() {},
        waitForDisk: () => false,
        onLaterTopology() {},
        onRequest(_from, _request, reply) {
          asked.push(member);
          if (answers(member, asked.length))
            reply({ kind: "log-answer", body: encode({ state: STATE, first: LAYOUT }) });
        },
        onResponded() {},
        onNoResponse() {},
      },
    );
  }
  const world = worldOf("n3");
  const peerSettings = { self: "n3", peersWithState: () => MEMBERS } as PeerSettings;
  const isCancelled = () => asked.length >= cancelledFromRequest;
  let ends = 0;
  const deps = { world, limits: DEFAULT_LIMITS, peerSettings, layout: LAYOUT, hasTriedAll: () => true, isCancelled };
  askForState(deps, () => ends++);
  time.runUntil(60_000);
  return { asked, ends, hasState: readStateRecord(world.storage) !== undefined };
}

test("a joining node repeats a request for the cluster's state that was lost", () => {
  const joined = join({ answers: (_, request) => request > 2 });
  assert.deepEqual(joined, { asked: ["n1", "n2", "n1"], ends: 1, hasState: true });
});

test("a joining node asks another member if the first one stays silent", () => {
  assert.deepEqual(join({ answers: (member) => member === "n2" }), { asked: ["n1", "n2"], ends: 1, hasState: true });
});

test("a joining node also asks a member that has dialled it before its own dial has succeeded", () => {
  assert.deepEqual(join({ answers: () => true, isStillDialling: true }), { asked: ["n1"], ends: 1, hasState: true });
});

test("a joining node goes on with its own layout if no member ever answers", () => {
  const { ends, hasState } = join({ answers: () => false });
  assert.deepEqual({ ends, hasState }, { ends: 1, hasState: false });
});

test("a joining node whose start has failed asks no more, and stores nothing", () => {
  for (const isAnswered of [false, true]) {
    const joined = join({ answers: () => isAnswered, cancelledFromRequest: 1 });
    assert.deepEqual(joined, { asked: ["n1"], ends: 0, hasState: false });
  }
});
