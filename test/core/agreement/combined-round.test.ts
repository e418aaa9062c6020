/** The round in which a proposer's own promise travels with its accept, and what may go wrong in it. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { WriteOutcome, WriteRequest } from "../../../src/core/coordinator/requests.js";
import { agreed, headOf } from "../../../src/core/crdt/agreement/agreed.js";
import { EMPTY_CONTEXT } from "../../../src/core/crdt/causal-context.js";
import type { Accept, AgreementStatus } from "../../../src/core/rpc/agreement-messages.js";
import type { Message, Reply } from "../../../src/core/rpc/messages.js";
import type { SimClusterOptions } from "../../../src/sim/sim-cluster.js";
import { CALM } from "../../../src/sim/transport.js";
import { topologiesOfChange } from "../../sim/topologies.js";
import { BusyCluster, HOT, idOf } from "./busy-cluster.js";
import { Regions } from "./regions.js";
import { kindOf, putOf, QUORUM, type TransactionCluster, textIn } from "./transactions/transaction-cluster.js";

const ABSENT = { condition: { kind: "absent" } } as const;
const isCombined = (message: Message): message is Accept => message.kind === "accept" && message.bases !== undefined;

function valueAt(cluster: TransactionCluster, node: string, key = HOT): string | undefined {
  const outcome = cluster.get(node, key);
  assert.ok(outcome.ok);
  return textIn(outcome.view);
}

/** The accepts that a node's replica gets from now on. */
function acceptsAt(cluster: TransactionCluster, node: string): Accept[] {
  const { acceptor } = cluster.partsOf(node).local;
  const accept = acceptor.accept.bind(acceptor);
  const accepts: Accept[] = [];
  acceptor.accept = (request, onDone) => {
    accepts.push(request);
    accept(request, onDone);
  };
  return accepts;
}

/** Makes a node's replica give this response to all messages of Paxos. */
function refuseAt(cluster: TransactionCluster, node: string, status: AgreementStatus): void {
  const { acceptor } = cluster.partsOf(node).local;
  acceptor.accept = (_request, onDone) => onDone([{ status, above: undefined, state: undefined, isDecided: false }]);
  acceptor.prepare = (_request, onDone) => onDone([{ status, above: undefined, state: undefined, isDecided: false }]);
}

/** A cluster whose first replica has missed the creation of its keys. */
function withStaleReplica(keys = [HOT], options: Partial<SimClusterOptions> = {}): BusyCluster {
  const cluster = new BusyCluster(options);
  const [stale, second, third] = cluster.owners;
  cluster.network.partition([[stale], [second, third]]);
  // Only a transaction of several keys with an id does not go to their first replica.
  const writes = [...keys, "other"].map((key) => putOf(key, "first"));
  assert.ok(cluster.transact(second, { writes, id: idOf(0), isFirst: true }).ok);
  cluster.run(30);
  cluster.network.heal();
  assert.ok(cluster.states().every(({ node }) => node !== stale));
  return cluster;
}

test("a proposer with a stale state does not replace a decided one", () => {
  const cluster = withStaleReplica();
  const [stale] = cluster.owners;
  const messages = cluster.messagesOf(() => assert.equal(kindOf(cluster.put(stale, HOT, "second", ABSENT)), "unmet"));
  assert.ok(messages.some(isCombined));
  for (const node of cluster.owners) assert.equal(valueAt(cluster, node), "first");
});

test("each of the proposals that share a message keeps its base", () => {
  const keys = ["a", "b", "c"];
  const cluster = withStaleReplica(keys, { partitions: 1 });
  const writes = keys.map((key) => putOf(key, "second", key === "a" ? {} : ABSENT));
  const commit = () => assert.equal(kindOf(cluster.transact(cluster.owners[0], { writes })), "unmet");
  assert.ok(cluster.messagesOf(commit).some((message) => isCombined(message) && message.proposals.length > 1));
  assert.deepEqual(cluster.values("n1", keys), ["first", "first", "first"]);
});

test("a stale proposer that dies in its round has not voted, so it outranks no decided state", () => {
  const cluster = withStaleReplica();
  const [stale, second, third] = cluster.owners;
  const heal = cluster.lose(isCombined);
  cluster.member(stale).write({ ...putOf(HOT, "second", ABSENT), ...QUORUM, context: EMPTY_CONTEXT }, () => {});
  cluster.run(50);
  cluster.crash(stale);
  heal();
  cluster.crash(third);
  cluster.start(stale);
  cluster.run(5000);
  assert.equal(valueAt(cluster, second), "first");
});

test("a stale proposer does not refuse a request by its own state", () => {
  const cluster = withStaleReplica();
  assert.equal(kindOf(cluster.put(cluster.owners[0], HOT, "second", { condition: { kind: "present" } })), "ok");
});

test("a proposer that its own replica refuses sends no base", () => {
  const cluster = new BusyCluster();
  const [first] = cluster.owners;
  refuseAt(cluster, first, "not-member");
  assert.ok(!cluster.messagesOf(() => assert.ok(cluster.put(first, HOT, "1").ok)).some(isCombined));
});

test("the proposer's vote makes the majority when the third replica is silent", () => {
  const cluster = new Regions();
  cluster.network.pause("n3");
  assert.equal(
    cluster.roundTripsOf(() => cluster.put("n1", cluster.newKey("n1"), "1")),
    1,
  );
});

test("a stale proposer does not wait for the refusal of a replica that is far away", () => {
  const cluster = withStaleReplica();
  const [stale, , far] = cluster.owners;
  cluster.network.distanceMs = (from, to) => (from === far || to === far ? 600 : 0);
  const beganMs = cluster.clock.nowMs();
  assert.ok(cluster.put(stale, HOT, "second").ok);
  assert.ok(cluster.clock.nowMs() - beganMs < 100);
});

test("a proposer does not vote in a later topology version than that of its round", () => {
  const cluster = new BusyCluster({ nodes: 4, spares: 1 });
  const [first] = cluster.owners;
  const [next] = topologiesOfChange(cluster.config, cluster.topology, { members: cluster.ids });
  assert.ok(next !== undefined);
  cluster.network.distanceMs = () => 10;
  const own = acceptsAt(cluster, first);
  cluster.clock.after(15, () => cluster.follow(next));
  const [sent] = cluster.messagesOf(() => assert.ok(cluster.put(first, HOT, "1").ok)).filter(isCombined);
  const ballotOf = (accept: Accept | undefined) => headOf(accept?.proposals[0]?.state as Uint8Array).stamp.timeUs;
  assert.ok(own.length > 0 && own.every((accept) => ballotOf(accept) > ballotOf(sent)));
});

test("a proposer combines no rounds if a move begins while it raises its ballot", () => {
  const cluster = new BusyCluster({ nodes: 4, spares: 1 });
  const [first, second] = cluster.owners;
  const [next] = topologiesOfChange(cluster.config, cluster.topology, { members: [first, second, "n4"] });
  assert.ok(next !== undefined);
  const { acceptor } = cluster.partsOf(first).local;
  const prepare = acceptor.prepare.bind(acceptor);
  acceptor.prepare = (request, onDone) => {
    acceptor.prepare = prepare;
    const above = request.records[0]?.ballot;
    cluster.clock.after(1, () => cluster.follow(next));
    cluster
      .partsOf(first)
      .coordinators.single.clock.after(50, () =>
        onDone([{ status: "behind", above, state: undefined, isDecided: false }]),
      );
  };
  assert.ok(!cluster.messagesOf(() => assert.ok(cluster.put(first, HOT, "1").ok)).some(isCombined));
});

test("a vote with a base is refused across the phase in which reads go over to the new replicas", () => {
  const cluster = new BusyCluster({ nodes: 4, spares: 1 });
  const [first, second] = cluster.owners;
  const [sent] = cluster.messagesOf(() => cluster.put(first, HOT, "1")).filter(isCombined);
  const [writeBoth, copy, readNew] = topologiesOfChange(cluster.config, cluster.topology, { members: cluster.ids });
  assert.ok(sent && writeBoth && copy && readNew);
  cluster.follow(writeBoth);
  cluster.follow(copy);
  cluster.follow(readNew, [first]);
  const { rpc } = cluster.partsOf(first).network;
  const replyTo = (bases: Accept["bases"]) =>
    cluster.outcomeOf<Reply>((done) => {
      rpc.call(second, { kind: "accept", proposals: sent.proposals, bases }, 100, (reply) => done(reply as Reply));
    });
  assert.deepEqual([replyTo(undefined).kind, replyTo(sent.bases).kind], ["agreement-reply", "refused"]);
});

test("a replica handles only the first copy of an accept with a base, so that its refusal is final", () => {
  const cluster = new BusyCluster();
  const [first, second] = cluster.owners;
  const accepts = acceptsAt(cluster, second);
  cluster.network.weather = { ...CALM, duplicateRate: 1 };
  assert.ok(cluster.put(first, HOT, "1").ok);
  cluster.run(100);
  assert.equal(accepts.filter(isCombined).length, 1);
});

/** Whether a write that cannot succeed is reported as one that may have been applied. */
function mayHaveApplied(cluster: BusyCluster): boolean {
  const outcome = cluster.put(cluster.owners[0], HOT, "1", { timeoutMs: 1000 });
  assert.ok(!outcome.ok);
  return outcome.failure.mayHaveApplied;
}

test("a write is reported as not applied if all other replicas have refused it or are known to be down", () => {
  const table: [second: AgreementStatus | "down", third: AgreementStatus | "down" | "silent", boolean][] = [
    ["down", "down", false],
    ["not-member", "not-member", false],
    ["overloaded", "clock-skew", false],
    ["not-member", "down", false],
    ["not-member", "in-doubt", true],
    ["not-member", "silent", true],
  ];
  for (const [second, third, expected] of table) {
    const cluster = new BusyCluster();
    for (const [index, fate] of [second, third].entries()) {
      const node = cluster.owners[index + 1] as string;
      if (fate === "down") cluster.network.unconnected.add(node);
      else if (fate === "silent") cluster.network.pause(node);
      else refuseAt(cluster, node, fate);
    }
    assert.equal(mayHaveApplied(cluster), expected, `${second}, ${third}`);
    assert.deepEqual(cluster.states(), []);
  }
});

test("a late refusal does not make a write count as not applied that a later round has sent", () => {
  const cluster = withStaleReplica();
  const [stale, , far] = cluster.owners;
  cluster.network.distanceMs = (from, to) => (from === far || to === far ? 50 : 0);
  cluster.lose((message) => message.kind === "accept" && !isCombined(message));
  cluster.clock.after(30, () => {
    for (const node of cluster.owners.slice(1)) refuseAt(cluster, node, "not-member");
  });
  assert.equal(mayHaveApplied(cluster), true);
  const own = cluster.states().find(({ node }) => node === stale);
  assert.deepEqual(own && textIn(agreed.view(own, 0)), "1");
});

test("a proposer whose own disk hangs does not wait for its own promise", () => {
  const cluster = new BusyCluster();
  const [first, second] = cluster.owners;
  const [propose] = cluster.messagesOf(() => cluster.put(second, HOT, "1")).filter(({ kind }) => kind === "propose");
  assert.ok(propose?.kind === "propose");
  cluster.run(31_000);
  cluster.storage(first).commitMs = 60_000;
  assert.ok(cluster.put(second, "other", "1", { id: idOf(1) }).ok);
  assert.ok(cluster.put(first, "another", "1", { id: idOf(2) }).ok);
  cluster.run(300);
  // A coordinator that has not noticed the lag yet still sends its change there.
  const request = { ...propose, version: { ...propose.version, timeUs: propose.version.timeUs + 1 } };
  const beganMs = cluster.clock.nowMs();
  const reply = cluster.outcomeOf<Reply>((done) => {
    cluster.partsOf(second).network.rpc.call(first, request, 2000, (reply) => done(reply as Reply));
  });
  assert.ok(reply.kind === "propose-reply" && reply.status === "done");
  assert.ok(cluster.clock.nowMs() - beganMs < 100);
});

/** Begins the same write without an id at all nodes, each so much later than the one before. */
function race(cluster: TransactionCluster, key: string, gapMs: number, more: Partial<WriteRequest>): string[] {
  const outcomes: string[] = [];
  const note = (outcome: WriteOutcome) => void outcomes.push(kindOf(outcome));
  for (const [index, node] of cluster.ids.entries()) {
    const write = { ...putOf(key, node), ...QUORUM, context: EMPTY_CONTEXT, ...more };
    cluster.clock.after(index * gapMs, () => cluster.member(node).write(write, note));
  }
  cluster.runUntil(() => outcomes.length === cluster.ids.length);
  return outcomes.sort();
}

for (const roundTripMs of [0, 20, 200]) {
  test(`writes without an id that race for an idle key all get definite replies, at ${roundTripMs} ms`, () => {
    const cluster = new Regions(roundTripMs);
    for (const share of [0, 0, 0.01, 0.1, 0.25, 0.4, 0.5, 0.6, 1]) {
      const gapMs = share * Math.max(2, roundTripMs);
      assert.deepEqual(race(cluster, cluster.newKey("n1"), gapMs, ABSENT), ["ok", "unmet", "unmet"], `${share}`);
      assert.deepEqual(race(cluster, cluster.newKey("n1"), gapMs, {}), ["ok", "ok", "ok"], `${share}`);
    }
  });
}

test("a popular key keeps one proposer", () => {
  const cluster = new Regions(40);
  const key = cluster.newKey("n1");
  for (const node of cluster.ids) cluster.keepChanging(node, key);
  cluster.run(1000);
  const kinds = new Set<string>();
  cluster.lose((message) => {
    if (message.kind === "accept" || message.kind === "prepare") kinds.add(isCombined(message) ? "base" : message.kind);
    return false;
  });
  cluster.run(2000);
  assert.deepEqual([...kinds], ["accept"]);
});

test("a far first replica leaves its request to the proposer of a popular key, also for a coordinator that is no replica", () => {
  const place = (index: number) => ({ datacenter: `dc${index}`, rack: "r" });
  const cluster = new BusyCluster({ nodes: 4, spares: 1, place, replication: { dc0: 1, dc1: 1, dc2: 1 } });
  const [far, near, third] = cluster.owners;
  // The far replica gives way at the first refusal, when the third one may still accept its state.
  // The coordinator is equally far from all replicas, so it asks the first one.
  const isAway = (node: string) => node === far || node === "n4";
  cluster.network.distanceMs = (...ends) =>
    ends.includes(far) && ends.includes(third) ? 80 : ends.some(isAway) ? 50 : 0;
  cluster.run(6000);
  let serial = 0;
  const put = (): void =>
    cluster.member(near).write({ ...putOf(HOT, "1"), ...QUORUM, context: EMPTY_CONTEXT, id: idOf(serial++) }, put);
  cluster.clock.after(10, put);
  assert.equal(kindOf(cluster.put("n4", HOT, "2", { ...ABSENT, id: idOf(-1) })), "unmet");
  assert.equal(kindOf(cluster.put("n4", HOT, "2", { id: idOf(-2) })), "ok");
});
