/** Which replica proposes: what that saves, and that requests still get through when proposers meet or die. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { AgreedDeps } from "../../../../src/core/agreement/agreed-deps.js";
import { READING } from "../../../../src/core/agreement/forwarded-proposal.js";
import { acceptorsOf } from "../../../../src/core/agreement/proposer.js";
import { keepersOf } from "../../../../src/core/agreement/tickets/request-ticket.js";
import { lookAt } from "../../../../src/core/agreement/transactions/transaction-phase.js";
import { locate } from "../../../../src/core/coordinator/locate.js";
import { changeIdOf } from "../../../../src/core/coordinator/update.js";
import { EMPTY_CONTEXT } from "../../../../src/core/crdt/causal-context.js";
import type { Message } from "../../../../src/core/rpc/messages.js";
import type { SimClusterOptions } from "../../../../src/sim/sim-cluster.js";
import { RequestTime } from "../../../../src/util/request-time.js";
import { Contention } from "./contention.js";
import { keyOf, kindOf, putOf, QUORUM, TransactionCluster } from "./transaction-cluster.js";

class Scene extends TransactionCluster {
  private serial = 0;

  constructor(options: Partial<SimClusterOptions> = {}) {
    super(options);
    this.startAll();
  }

  storageKeyOf(key: string): Uint8Array {
    return locate(this.partsOf("n1").coordinators.single, keyOf(key)).storageKey;
  }

  /** New keys whose first replica is n1. */
  newKeys(count: number): [string, ...string[]] {
    const keys: string[] = [];
    while (keys.length < count) {
      const key = `key-${this.serial++}`;
      if (acceptorsOf(this.member("n1").ring, this.storageKeyOf(key)).prepareSet[0] === "n1") keys.push(key);
    }
    return keys as [string, ...string[]];
  }

  callOn(keys: readonly string[]) {
    return { writes: keys.map((key) => putOf(key, "1")), id: this.newId(), isFirst: true };
  }

  newId() {
    return changeIdOf(`${this.serial++}`, { kind: "delete" });
  }

  /** How many proposals a successful request forwards to other nodes, and how many promises it asks of them. */
  costOf(request: () => Parameters<typeof kindOf>[0]): { forwarded: number; prepares: number } {
    return costIn(this, () => {
      assert.equal(kindOf(request()), "ok");
      this.run(50);
    });
  }

  /** Has a replica propose two writes in a row, as it does while the first replica lags. */
  makeBusy(at: string, key: string): void {
    for (let count = 0; count < 2; count++) {
      const version = { timeUs: Math.floor(this.clock.wallMs() * 1000), actor: 1n };
      const change = { ...READING, op: putOf(key, "1").op, storageKey: this.storageKeyOf(key), version };
      const propose = { ...change, kind: "propose", isRepeated: false, timeoutMs: 2000 } as const;
      this.outcomeOf((done) => void this.partsOf("n3").network.rpc.call(at, propose, 2000, done));
      this.run(50);
    }
  }

  commit(at: string, keys: readonly string[]) {
    return this.costOf(() => this.transact(at, this.callOn(keys)));
  }
}

function costIn(cluster: TransactionCluster, run: () => void) {
  const cost = { forwarded: 0, prepares: 0 };
  const stop = cluster.lose((message: Message) => {
    if (message.kind === "propose") cost.forwarded++;
    if (message.kind === "prepare" && message.records[0]?.ballot !== undefined) cost.prepares++;
    return false;
  });
  run();
  stop();
  return cost;
}

test("a coordinator proposes for idle keys itself", () => {
  const scene = new Scene();
  const keys = scene.newKeys(10);
  for (const at of ["n2", "n1", "n3"]) assert.deepEqual(scene.commit(at, keys), { forwarded: 0, prepares: 0 });
});

test("within a datacenter, transactions without an idempotency key take keys over only once writes get ids", () => {
  const scene = new Scene();
  const commit = () => scene.costOf(() => scene.transact("n2", { writes: scene.callOn(scene.newKeys(10)).writes }));
  assert.ok(commit().forwarded > 0);
  assert.ok(commit().forwarded > 0, "a write without an id may still be under way");
  scene.run(1000);
  assert.deepEqual(commit(), { forwarded: 0, prepares: 0 });
});

test("a key with a slot stays with its proposer", () => {
  const scene = new Scene();
  const keys = scene.newKeys(2);
  scene.network.distanceMs = () => 10;
  scene.begin("n2", scene.callOn(keys));
  scene.run(15);
  const locked = scene.states().find(({ slot }) => slot?.kind === "lock")?.key as string;
  assert.ok(scene.costOf(() => scene.put("n3", locked, "2", { id: scene.newId() })).forwarded > 0);
});

test("others follow the proposer of a busy key, until its first replica takes it back", () => {
  const scene = new Scene();
  const [key] = scene.newKeys(1);
  const forwardedBy = (at: string) => scene.costOf(() => scene.put(at, key, "2", { id: scene.newId() })).forwarded;
  scene.makeBusy("n2", key);
  assert.deepEqual(["n2", "n3", "n1", "n2"].map(forwardedBy), [0, 1, 0, 1]);
});

test("within a datacenter, a write without an idempotency key goes to the first replica, and gets none", () => {
  const scene = new Scene();
  const [key] = scene.newKeys(1);
  assert.deepEqual(
    scene.costOf(() => scene.put("n2", key, "2")),
    { forwarded: 1, prepares: 0 },
  );
  assert.ok(scene.states().every(({ known }) => known.count === 0));
});

type Note = (outcome: Parameters<typeof kindOf>[0]) => void;
const RIVALS: Record<string, (scene: Scene, keys: [string, ...string[]], note: Note) => void> = {
  "a put with one": (scene, [key], note) =>
    scene.member("n2").write({ ...putOf(key, "2"), ...QUORUM, context: EMPTY_CONTEXT, id: scene.newId() }, note),
  "a transaction of one key": (scene, [key], note) => scene.begin("n2", scene.callOn([key]), note),
  "a transaction without one": (scene, keys, note) => scene.begin("n2", { writes: scene.callOn(keys).writes }, note),
};

for (const [name, beginRival] of Object.entries(RIVALS)) {
  test(`within a datacenter, a write without an idempotency key learns its outcome beside ${name}`, () => {
    for (let gapMs = -2; gapMs <= 1; gapMs += 0.25) {
      const scene = new Scene({ seed: `${gapMs}`, partitions: 4 });
      const keys = scene.newKeys(2);
      const outcomes: string[] = [];
      const note: Note = (outcome) => void outcomes.push(kindOf(outcome));
      const write = { ...putOf(keys[0], "1", { condition: { kind: "absent" } }), ...QUORUM, context: EMPTY_CONTEXT };
      scene.clock.after(3, () => scene.member("n1").write(write, note));
      scene.clock.after(3 + gapMs, () => beginRival(scene, keys, note));
      scene.runUntil(() => outcomes.length === 2);
      assert.ok(!outcomes.includes("timeout"), `${gapMs} ms`);
    }
  });
}

test("beside a member of the previous release, the proposer is the one that this member would choose", () => {
  const scene = new Scene({ isUpgraded: () => false });
  const { writes } = scene.callOn(scene.newKeys(2));
  assert.equal(scene.costOf(() => scene.transact("n2", { writes })).forwarded, 4);

  const storageKey = scene.storageKeyOf(scene.newKeys(1)[0]);
  const deps = scene.partsOf("n2").coordinators.single as AgreedDeps;
  const look = () => scene.outcomeOf((done) => lookAt(deps, storageKey, new RequestTime(scene.clock, 100), done));
  assert.equal(costIn(scene, look).forwarded, 1);

  const keys = scene.newKeys(2);
  const forwardedByPut = () => scene.costOf(() => scene.put("n1", keys[0], "2")).forwarded;
  assert.equal(scene.commit("n2", keys).forwarded, 0);
  assert.deepEqual([forwardedByPut(), forwardedByPut(), forwardedByPut()], [1, 1, 1]);
  scene.run(3000);
  assert.equal(forwardedByPut(), 0);
});

test("the validation of a check outbids nobody", () => {
  const scene = new Scene();
  const [checked, ...keys] = scene.newKeys(3);
  scene.put("n1", checked, "1");
  const checks = [{ ...keyOf(checked), condition: { kind: "present" } } as const];
  assert.deepEqual(
    scene.costOf(() => scene.transact("n2", { ...scene.callOn(keys), checks })),
    { forwarded: 0, prepares: 0 },
  );
});

test("a read that has to ask the proposer leaves it its ballot", () => {
  const scene = new Scene();
  const keys = scene.newKeys(2);
  const call = scene.callOn(keys);
  const expiresAtMs = Math.floor(scene.clock.wallMs()) + 50;
  const writes = call.writes.map((write) => ({ ...write, op: { ...write.op, expiresAtMs } }));
  scene.costOf(() => scene.transact("n2", { ...call, writes }));
  assert.deepEqual(
    scene.costOf(() => scene.get("n3", keys[0])),
    { forwarded: 1, prepares: 0 },
  );
  assert.equal(scene.partsOf("n3").agreement.lastProposers.busyProposerOf(scene.storageKeyOf(keys[0])), "n2");
});

test("a proposer that has died is not followed", () => {
  const scene = new Scene();
  const keys = scene.newKeys(2);
  scene.network.distanceMs = () => 10;
  scene.begin("n2", scene.callOn(keys));
  scene.run(15);
  scene.crash("n2");
  scene.run(3000);
  scene.commit("n3", keys);
  assert.deepEqual(scene.commit("n1", keys), { forwarded: 0, prepares: 0 });
});

test("a late message with a lower ballot, or a malformed one, does not change who is followed", () => {
  const scene = new Scene();
  const keys = scene.newKeys(2);
  const storageKey = scene.storageKeyOf(keys[0]);
  const { lastProposers } = scene.partsOf("n1").agreement;
  scene.makeBusy("n2", keys[0]);
  lastProposers.observe("n3", { kind: "prepare", records: [{ storageKey, ballot: { timeUs: 1, actor: 1n } }] });
  lastProposers.observe("n3", {
    kind: "accept",
    proposals: [{ storageKey, state: Uint8Array.of(8, 16), next: undefined }],
  });
  assert.equal(lastProposers.busyProposerOf(storageKey), "n2");
});

test("transactions and writes without an idempotency key that race for idle keys all learn their outcome", () => {
  const scene = new Scene({ nodes: 4, spares: 1 });
  scene.commit("n2", scene.newKeys(2));
  const outcomes: string[] = [];
  const note = (outcome: Parameters<typeof kindOf>[0]) => void outcomes.push(kindOf(outcome));
  for (let round = 1; round <= 5; round++) {
    const keys = scene.newKeys(2);
    for (const at of ["n1", "n2", "n3"]) {
      const write = { ...putOf(keys[round % 2] as string, "2"), ...QUORUM, context: EMPTY_CONTEXT };
      scene.begin(at, scene.callOn(keys), note);
      for (const delayMs of [0, 2, 4]) scene.clock.after(delayMs, () => scene.member(at).write(write, note));
    }
    scene.runUntil(() => outcomes.length === 12 * round);
  }
  assert.deepEqual([...new Set(outcomes)], ["ok"]);
});

test("a write without an idempotency key learns its outcome after a takeover in its round", () => {
  const scene = new Scene();
  scene.commit("n2", scene.newKeys(2));
  const keys = scene.newKeys(2);
  scene.network.cut("n2", "n1");
  scene.network.cut("n3", "n1");
  scene.clock.after(30, () => scene.begin("n2", scene.callOn(keys)));
  scene.clock.after(100, () => scene.network.heal());
  assert.equal(kindOf(scene.put("n1", keys[0], "2")), "ok");
});

test("a coordinator gives way to a first replica that keeps outbidding it", () => {
  const scene = new Scene();
  const keys = scene.newKeys(2);
  const keepFailing = (key: string): void => {
    const unmet = putOf(key, "2", { condition: { kind: "present" } });
    scene.member("n1").write({ ...unmet, ...QUORUM, context: EMPTY_CONTEXT }, ({ ok }) => ok || keepFailing(key));
  };
  scene.network.distanceMs = (from, to) => (from === "n2" || to === "n2" ? 20 : 2);
  keys.forEach(keepFailing);
  scene.commit("n2", keys);
});

test("transactions on contended keys that the keeper coordinates forward nothing", () => {
  const contention = new Contention(1);
  const { cluster } = contention;
  const deps = cluster.partsOf("n1").coordinators.single;
  const at = keepersOf(deps, [locate(deps, keyOf("k0"))]).slice(0, 1);
  for (let index = 0; index < 6; index++) cluster.put("n1", `k${index}`, "0");
  const tally = contention.add(6, { style: "transaction", keys: 2, of: 6, at });
  cluster.runUntil(() => tally.commits >= 40);
  assert.deepEqual(
    costIn(cluster, () => cluster.runUntil(() => tally.commits >= 60)),
    { forwarded: 0, prepares: 0 },
  );
});
