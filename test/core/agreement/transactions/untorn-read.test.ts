/** Reads of many keys that show no transaction in part, and that single writes do not disturb. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { UntornRead } from "../../../../src/core/agreement/transactions/untorn-read.js";
import { contextOf } from "../../../../src/core/crdt/agreement/agreed.js";
import type { Message } from "../../../../src/core/rpc/messages.js";
import { type UntornEnd, UntornReader } from "../../../../src/sim/agreed/untorn-reader.js";
import type { SimClusterOptions } from "../../../../src/sim/sim-cluster.js";
import { topologiesOfChange } from "../../../sim/topologies.js";
import { keyOf, kindOf, putOf, TransactionCluster, textIn } from "./transaction-cluster.js";

const KEYS = ["a", "b", "c", "d"];
const isStep = (kind: string) => (message: Message) => message.kind === "propose" && message.step?.kind === kind;

/** n4 owns nothing, so all its steps cross the network, and it knows no version before it reads. */
function clusterOf(options: Partial<SimClusterOptions> = {}): TransactionCluster {
  const cluster = TransactionCluster.started({ nodes: 4, spares: 1, partitions: 4, ...options });
  for (const key of KEYS) put(cluster, key, "old");
  cluster.run(100);
  return cluster;
}

function put(cluster: TransactionCluster, key: string, value: string): void {
  assert.equal(kindOf(cluster.put("n2", key, value)), "ok");
}

function setAll(cluster: TransactionCluster, keys: readonly string[], value: string): void {
  assert.equal(kindOf(cluster.transact("n4", { writes: keys.map((key) => putOf(key, value)) })), "ok");
}

interface Reading {
  readonly at?: string;
  readonly keys?: readonly string[];
  readonly mayLock?: boolean;
  /** Runs before each read of a single key. It gets the key, and the number of such reads before. */
  readonly meanwhile?: (key: string, reads: number) => void;
}

/** Returns the values, and each round as its kind and its keys. */
function readUntorn(cluster: TransactionCluster, { at = "n1", keys = KEYS, mayLock = true, meanwhile }: Reading) {
  let end: UntornEnd | undefined;
  const waiting: { key: string; goOn: () => void }[] = [];
  const beforeKey = (index: number, goOn: () => void) => void waiting.push({ key: keys[index] as string, goOn });
  new UntornReader(cluster, at, { keys: keys.map(keyOf), mayLock, timeoutMs: 2000, beforeKey }, (found) => {
    end = found;
  }).begin();
  for (let reads = 0; ; reads++) {
    cluster.runUntil(() => end !== undefined || waiting.length > 0);
    const next = waiting.shift();
    if (next === undefined) break;
    meanwhile?.(next.key, reads);
    next.goOn();
  }

  const { views, rounds } = end as UntornEnd;
  const named = rounds.map((round) =>
    "indexes" in round ? `${round.kind} ${round.indexes.map((index) => keys[index]).join("")}` : round.kind,
  );
  return { values: views?.map(textIn), rounds: named };
}

/** Does something once, between the first and the second key of a read. */
const afterFirstKey = (deed: () => void) => (_key: string, reads: number) => reads === 1 && deed();

test("single writes make a read of many keys neither read again nor lock, also on keys of earlier transactions", () => {
  const cluster = clusterOf();
  setAll(cluster, KEYS, "both");
  cluster.run(100);
  const { values, rounds } = readUntorn(cluster, { meanwhile: (key) => put(cluster, key, "single") });
  assert.deepEqual(values, ["single", "single", "single", "single"]);
  assert.deepEqual(rounds, ["each abcd", "whole"]);
});

test("a coordinator that stores none of the keys reads them at most twice beside single writes", () => {
  const cluster = clusterOf();
  assert.deepEqual(readUntorn(cluster, { at: "n4" }).rounds, ["each abcd", "whole"]);
  setAll(cluster, ["c", "d"], "both");
  const { rounds } = readUntorn(cluster, { at: "n4", meanwhile: (key) => key === "d" && put(cluster, key, "single") });
  assert.deepEqual(rounds, ["each abcd", "each ab", "whole"]);
});

/** One of the two keys is the first key of the transaction, so both orders are tried. */
const PAIRS = [
  ["a", "b"],
  ["b", "a"],
] as const;

const FOLLOWERS: Readonly<Record<string, (cluster: TransactionCluster) => void>> = {
  "nothing else": () => {},
  "a restart of all replicas": (cluster) => {
    for (const node of ["n1", "n2", "n3"]) cluster.crash(node);
    for (const node of ["n1", "n2", "n3"]) cluster.start(node);
    cluster.run(3000);
  },
  "a thousand other transactions' keys": (cluster) => {
    const writes = Array.from({ length: 1000 }, (_, index) => putOf(`other ${index}`, "1"));
    assert.equal(kindOf(cluster.transact("n2", { writes, keysMax: 1000, timeoutMs: 20_000 })), "ok");
  },
};

for (const [name, follow] of Object.entries(FOLLOWERS)) {
  test(`a read shows a whole transaction that was followed by a single write and ${name}`, () => {
    for (const keys of PAIRS) {
      const cluster = clusterOf();
      const meanwhile = afterFirstKey(() => {
        setAll(cluster, keys, "both");
        cluster.run(100);
        put(cluster, keys[1], "single");
        follow(cluster);
      });
      assert.deepEqual(readUntorn(cluster, { at: "n4", keys, meanwhile }).values, ["both", "single"]);
    }
  });
}

test("a read shows a whole transaction although its keys have moved to other replicas since", () => {
  const members = ["n4", "n5", "n6"];
  const cluster = clusterOf({ nodes: 6, spares: 3, partitions: 1 });
  const meanwhile = afterFirstKey(() => {
    setAll(cluster, ["a", "b"], "both");
    cluster.run(100);
    put(cluster, "b", "single");
    for (const topology of topologiesOfChange(cluster.config, cluster.topology, { members })) {
      if (topology.phase === "read-new")
        cluster.runUntil(() => members.every((node) => cluster.member(node).progress().unreadyNew === 0));
      cluster.follow(topology);
      cluster.run(200);
    }
    for (const node of ["n1", "n2", "n3"]) cluster.crash(node);
  });
  assert.deepEqual(readUntorn(cluster, { at: "n4", keys: ["a", "b"], meanwhile }).values, ["both", "single"]);
});

test("a read shows a whole transaction that has deleted its keys", () => {
  for (const keys of PAIRS) {
    const cluster = clusterOf();
    const writes = keys.map((key) => ({ ...keyOf(key), op: { kind: "delete" } as const }));
    const meanwhile = afterFirstKey(() => assert.equal(kindOf(cluster.transact("n4", { writes })), "ok"));
    assert.deepEqual(readUntorn(cluster, { keys, meanwhile }).values, [undefined, undefined]);
  }
});

test("a read shows a whole transaction that is committed and not yet applied", () => {
  for (const keys of PAIRS) {
    const cluster = clusterOf();
    const meanwhile = afterFirstKey(() => {
      cluster.detain(isStep("resolve"), 200);
      setAll(cluster, keys, "both");
    });
    assert.deepEqual(readUntorn(cluster, { keys, meanwhile }).values, ["both", "both"]);
  }
});

test("while a member may leave no marks, a read that may lock is a snapshot, and a larger one goes on", () => {
  const cluster = clusterOf({ isUpgraded: () => false });
  assert.deepEqual(readUntorn(cluster, {}).rounds, ["together abcd", "whole"]);
  assert.deepEqual(readUntorn(cluster, { mayLock: false }).rounds, ["each abcd", "whole"]);
});

test("a member that goes back to the previous release during a read turns it into a snapshot", () => {
  let isUpgraded = true;
  const cluster = clusterOf({ isUpgraded: () => isUpgraded });
  const meanwhile = () => {
    isUpgraded = false;
  };
  assert.deepEqual(readUntorn(cluster, { meanwhile }).rounds, ["each abcd", "together abcd", "whole"]);
});

/** Plays a read of 100 keys without a cluster. `isWritten` says whether a new transaction comes before a key's read. */
function roundsOf(mayLock: boolean, isWritten: (index: number, round: number) => boolean): string[] {
  const versionsUs = Array<number>(100).fill(1);
  const read = new UntornRead(versionsUs, mayLock, () => true);
  const rounds: string[] = [];
  let nowUs = 1;
  for (let round = read.nextRound(); ; round = read.nextRound()) {
    if (!("indexes" in round)) return [...rounds, round.kind];
    assert.ok(rounds.length < 100, "the read does not end");
    for (const index of round.indexes) {
      if (isWritten(index, rounds.length)) versionsUs[index] = ++nowUs;
      const timeUs = versionsUs[index] as number;
      read.onView(index, { contents: [], context: contextOf({ timeUs, actor: 1n }), transactedUs: timeUs });
    }
    rounds.push(`${round.kind} ${round.indexes.length}`);
  }
}

test("the keys that transactions write come to rest before all others are read again", () => {
  const rounds = roundsOf(false, (index, round) => index < 2 && round < 3);
  assert.deepEqual(rounds, ["each 100", "each 1", "each 1", "each 1", "each 98", "whole"]);
});

test("a read that may lock takes a snapshot of only those keys that transactions keep writing", () => {
  const rounds = roundsOf(true, (index) => index < 2);
  assert.deepEqual(rounds, ["each 100", "each 1", "each 1", "each 1", "together 2", "each 98", "whole"]);
});

test("if transactions keep writing other keys, a read locks all of them, or else gives up without any lock", () => {
  const isWritten = (index: number, round: number) => index === round;
  assert.deepEqual(roundsOf(true, isWritten).slice(-2), ["together 100", "whole"]);
  for (const rounds of [roundsOf(false, isWritten), roundsOf(false, (index) => index < 2)]) {
    assert.equal(rounds.at(-1), "torn");
    assert.ok(!rounds.some((round) => round.startsWith("together")));
  }
});
