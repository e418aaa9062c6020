/** Failure detection in a small simulated cluster: by the common table of members, and by each node's own pings. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { DEFAULT_LIMITS } from "../../../src/core/config/limits.js";
import { encodeTable, type MemberStatus } from "../../../src/core/membership/member-table.js";
import { NO_BYTES } from "../../../src/util/bytes.js";
import { Flock, type FlockOptions } from "./simulated-members.js";

function flockOf(options: Partial<FlockOptions> = {}): Flock {
  const flock = new Flock({ nodes: 5, seed: "swim", ...options });
  for (const id of flock.ids) flock.start(id);
  assert.ok(flock.runUntil(() => flock.isWhole(), 10_000) !== undefined);
  flock.run(2000);
  return flock;
}

const statusAt = (flock: Flock, at: string, of: string) => flock.of(at).peers.statusOf(of);
const isAliveAt = (flock: Flock, at: string, of: string) => flock.of(at).peers.isAlive(of);
const allSay = (flock: Flock, of: string, status: MemberStatus) =>
  flock.living.every((at) => at === of || statusAt(flock, at, of) === status);

for (const nodes of [3, 5, 25]) {
  test(`of ${nodes} nodes, one that crashes is suspected, then dead for all, and alive for all when it returns`, () => {
    const flock = flockOf({ nodes });
    flock.crash("n2");
    const suspectedMs = flock.runUntil(() => flock.living.some((at) => statusAt(flock, at, "n2") === "suspect"), 5000);
    assert.ok(suspectedMs !== undefined && suspectedMs <= 2000, `${suspectedMs}`);
    assert.ok(flock.runUntil(() => allSay(flock, "n2", "dead"), 20_000) !== undefined);
    assert.ok(flock.living.every((at) => !isAliveAt(flock, at, "n2")));
    flock.run(5000);
    flock.start("n2");
    const backMs = flock.runUntil(() => flock.isWhole(), 10_000);
    assert.ok(backMs !== undefined && backMs <= 3000, `${backMs}`);
  });
}

test("a node that stops tells the others, and is up again as soon as it has started", () => {
  for (const nodes of [2, 5, 25]) {
    const flock = flockOf({ nodes });
    flock.of("n2").stop();
    flock.run(50);
    assert.ok(
      flock.living.every((at) => at === "n2" || !isAliveAt(flock, at, "n2")),
      "though it still answers",
    );
    flock.crash("n2");
    flock.run(50);
    assert.ok(allSay(flock, "n2", "dead"));
    flock.start("n2");
    const backMs = flock.runUntil(() => flock.isWhole(), 10_000);
    assert.ok(backMs !== undefined && backMs <= 1000, `${backMs}`);
  }
});

test("a late message of a node that stopped does not take it down after it has started again", () => {
  const flock = flockOf({ nodes: 3 });
  const { peers } = flock.of("n1");
  const gossip = encodeTable(
    new Map([["n2", { version: 1, actor: 2n, isRebuilding: false, status: "dead", suspecters: [] }]]),
  );
  flock.of("n2").stop();
  flock.crash("n2");
  flock.run(1000);
  flock.start("n2");
  assert.ok(flock.runUntil(() => flock.isWhole(), 5000) !== undefined);
  peers.onPing("n2", { kind: "ping", actor: 2n, boundUs: 1, gossip });
  flock.run(1000);
  assert.ok(peers.isAlive("n2"));
});

test("a helper waits no longer for a target than a prober would, whatever the request says", () => {
  const flock = flockOf({ nodes: 3 });
  flock.network.cut("n2", "n3");
  const { pingIntervalMs, awarenessFactorMax } = DEFAULT_LIMITS;
  const request = { kind: "ping-request", target: "n3", timeoutMs: 2 ** 32 - 1, gossip: NO_BYTES } as const;
  const replies: boolean[] = [];
  flock.of("n2").peers.onPingRequest("n1", request, ({ reached }) => replies.push(reached));
  flock.run(pingIntervalMs * (1 + awarenessFactorMax));
  assert.deepEqual(replies, [false]);
});

test("a small cluster notices a crash within two seconds", () => {
  for (let round = 0; round < 20; round++) {
    const flock = flockOf({ seed: `small ${round}`, nodes: 3 + (round % 3) });
    flock.run(37 * round);
    flock.crash("n1");
    const noticedMs = flock.runUntil(() => flock.living.every((at) => !isAliveAt(flock, at, "n1")), 5000);
    assert.ok(noticedMs !== undefined && noticedMs <= 1850, `seed ${round}: ${noticedMs} ms`);
  }
});

test("in a one-way partition the node that gets no answers counts the peer as down, but it stays alive for all others", () => {
  const flock = flockOf();
  flock.network.cut("n1", "n2");
  assert.ok(flock.runUntil(() => !isAliveAt(flock, "n1", "n2"), 2000) !== undefined);
  flock.run(30_000);
  assert.ok(!isAliveAt(flock, "n1", "n2"));
  assert.ok(allSay(flock, "n2", "alive") && allSay(flock, "n1", "alive"));
  for (const at of ["n3", "n4", "n5"]) assert.ok(isAliveAt(flock, at, "n2") && isAliveAt(flock, at, "n1"));
  assert.ok(flock.sum("murmur_indirect_probes_helped_total") > 0);
  assert.equal(flock.sum("murmur_suspicions_total"), 0);
  flock.network.heal();
  assert.ok(flock.runUntil(() => isAliveAt(flock, "n1", "n2"), 1000) !== undefined);
});

test("the two halves of a partitioned cluster take each other for dead, and all refute after the partition", () => {
  const flock = flockOf({ nodes: 6 });
  flock.network.partition([
    ["n1", "n2", "n3"],
    ["n4", "n5", "n6"],
  ]);
  assert.ok(
    flock.runUntil(() => statusAt(flock, "n1", "n6") === "dead" && statusAt(flock, "n6", "n1") === "dead", 60_000),
  );
  flock.network.heal();
  assert.ok(flock.runUntil(() => flock.isWhole(), 5000) !== undefined);
  assert.ok(flock.sum("murmur_refutations_total") >= 6);
});

test("a node that hears nothing for a while suspects itself first, and no other node counts as dead", () => {
  const flock = flockOf({ nodes: 10 });
  flock.stall("n1", true);
  flock.run(2500);
  flock.stall("n1", false);
  flock.run(20_000);
  assert.equal(flock.sum("murmur_members_dead_total"), 0);
  assert.ok(flock.isWhole());
});

test("with a tenth of all packets lost, no node is taken for dead", () => {
  const flock = flockOf({ nodes: 10, weather: { lossRate: 0.1 } });
  flock.run(60_000);
  assert.equal(flock.sum("murmur_members_dead_total"), 0);
  assert.equal(flock.sum("murmur_peers_lost_total"), 0);
});

test("the ready partitions that a peer reported count until the table of members contradicts them", () => {
  const flock = flockOf({ nodes: 3 });
  const { peers } = flock.of("n1");
  assert.deepEqual(peers.readyPartitionsReportedBy("n2"), []);
  flock.network.partition([["n1"], ["n2"]]);
  flock.rebuilding.add("n2");
  assert.ok(flock.runUntil(() => peers.readyPartitionsOf("n2") === undefined, 2000) !== undefined);
  assert.ok(peers.isAlive("n2"), "n1 believes the silent n2 no more in any case");
  assert.equal(peers.readyPartitionsReportedBy("n2"), undefined);
  flock.network.heal();
  flock.run(2000);
  assert.deepEqual(peers.readyPartitionsReportedBy("n2"), [Buffer.of(0)]);
});

test("what a node sends does not grow with the cluster", () => {
  const bytesPerSecond = [10, 40].map((nodes) => {
    const flock = flockOf({ nodes });
    flock.run(60_000);
    const before = flock.sentBytes;
    flock.run(10_000);
    return (flock.sentBytes - before) / nodes / 10;
  });
  const [few, many] = bytesPerSecond as [number, number];
  assert.ok(many < few * 1.25, `${few} and ${many} bytes a second`);
});

test("a run is a function of its seed", () => {
  const sent = [1, 2].map(() => {
    const flock = flockOf({ nodes: 8, seed: "again", weather: { lossRate: 0.2 } });
    flock.run(5000);
    return [flock.sentBytes, flock.network.statistics.delivered];
  });
  assert.deepEqual(sent[0], sent[1]);
});

test("a node that was paused for minutes notices within seconds that a peer has crashed meanwhile, though it reads old answers first", () => {
  for (let round = 0; round < 20; round += 3) {
    // With these delays a response is mostly on its way.
    const flock = flockOf({ nodes: 3, seed: `slept ${round}`, weather: { delayMsMin: 200, delayMsMax: 300 } });
    flock.run(50 * round);
    flock.pause("n1", true);
    flock.run(1000);
    flock.of("n3").clock.stop();
    flock.network.detach("n3", true);
    flock.run(600_000);
    flock.pause("n1", false);
    assert.ok(flock.runUntil(() => !isAliveAt(flock, "n1", "n3"), 10_000) !== undefined, `round ${round}`);
  }
});

test("a member can refute a suspicion of its highest possible version", () => {
  const flock = flockOf();
  const suspicion = {
    version: 2 ** 52,
    actor: 2n,
    isRebuilding: false,
    status: "suspect",
    suspecters: ["n3"],
  } as const;
  flock.of("n1").introduce(encodeTable(new Map([["n2", suspicion]])));
  flock.run(60_000);
  assert.ok(allSay(flock, "n2", "alive"));
});
