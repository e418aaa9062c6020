/** Transactions that check keys without locking them. n4 and n5 own nothing, so all their steps cross the network. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { versionOf } from "../../../../src/core/agreement/transactions/read-together.js";
import type { TransactionCheck, TransactRequest } from "../../../../src/core/agreement/transactions/transaction-api.js";
import { changeIdOf } from "../../../../src/core/coordinator/update.js";
import { keyIn } from "../../../../src/core/replica/storage-keys.js";
import type { TransactionPhase } from "../../../../src/core/rpc/agreement-messages.js";
import type { Message } from "../../../../src/core/rpc/messages.js";
import { textOf } from "../../../../src/util/bytes.js";
import { keyOf, kindOf, putOf, TransactionCluster } from "./transaction-cluster.js";

const DELETE = { op: { kind: "delete" }, takesLatest: true } as const;
const checkOf = (key: string, kind: "absent" | "present") => ({ ...keyOf(key), condition: { kind } });

function isStep(kind: TransactionPhase["kind"], key?: string): (message: Message) => boolean {
  return (message) =>
    message.kind === "propose" &&
    message.step?.kind === kind &&
    (key === undefined || textOf(keyIn(message.storageKey)) === key);
}

class Shop extends TransactionCluster {
  constructor() {
    super({ nodes: 5, spares: 2, partitions: 4 });
    this.startAll();
    for (const key of ["a", "b"]) this.put("n1", key, "old");
  }

  unchanged(key: string): TransactionCheck {
    const found = this.get("n1", key);
    assert.ok(found.ok);
    return { ...keyOf(key), condition: { kind: "versions", versions: [versionOf(found.view)] } };
  }

  wasNeverLocked(name: string): boolean {
    return this.states().every(({ key, slot, barredUs }) => key !== name || (slot ?? barredUs) === undefined);
  }

  /** Begins a transaction that writes one key. The result waits for its outcome. */
  order(at: string, key: string, checks: TransactionCheck[], more: Partial<TransactRequest> = {}): () => string {
    let kind = "";
    this.begin(at, { writes: [putOf(key, "new")], checks, ...more }, (outcome) => {
      kind = kindOf(outcome);
    });
    return () => {
      this.runUntil(() => kind !== "");
      return kind;
    };
  }
}

test("forty transactions that check one key take little longer than one, and leave that key alone", () => {
  const shop = new Shop();
  const checks = [shop.unchanged("a")];
  shop.network.distanceMs = () => 20;
  const msOf = (count: number) => {
    const beganMs = shop.clock.nowMs();
    const orders = Array.from({ length: count }, (_, n) => shop.order(`n${1 + (n % 3)}`, `${n} of ${count}`, checks));
    assert.deepEqual(new Set(orders.map((outcome) => outcome())), new Set(["ok"]));
    return shop.clock.nowMs() - beganMs;
  };
  const aloneMs = msOf(1);
  assert.ok(msOf(40) < 2 * aloneMs);
  assert.ok(shop.wasNeverLocked("a"));
});

test("streams of readers and of writers of one key all commit", () => {
  const shop = new Shop();
  shop.network.distanceMs = () => 10;
  const outcomes = Array.from({ length: 9 }, (): string[] => []);
  const run = (client: number) => {
    const reading = {
      writes: [putOf(`order ${client}`, "1")],
      checks: ["a", "b"].slice(0, 1 + (client % 2)).map((key) => checkOf(key, "present")),
    };
    const writing = { writes: [putOf("a", "1"), putOf("b", "1")] };
    shop.begin(`n${1 + (client % 3)}`, client < 2 ? writing : reading, (outcome) => {
      outcomes[client]?.push(kindOf(outcome));
      shop.clock.after(1, () => run(client));
    });
  };
  for (const client of outcomes.keys()) run(client);
  shop.run(3000);
  for (const kinds of outcomes)
    assert.ok(kinds.length >= 3 && kinds.every((kind) => kind === "ok"), `${outcomes.join("\n")}`);
});

test("of two transactions that each check what the other writes, the younger gives way and is refused", () => {
  const shop = new Shop();
  const [a, b] = [shop.unchanged("a"), shop.unchanged("b")];
  shop.detain(isStep("verdict"), 25);
  shop.detain(isStep("decide"), 60);
  const older = shop.order("n4", "a", [b]);
  shop.run(5);
  const younger = shop.order("n5", "b", [a]);
  assert.deepEqual([older(), younger()], ["ok", "unmet"]);
  assert.equal(shop.total("murmur_transactions_finished_by_others_total"), 0);
});

test("a check is tested only when all written keys are locked", () => {
  const shop = new Shop();
  shop.detain(isStep("lock"), 100);
  const order = shop.order("n4", "b", [shop.unchanged("a")]);
  shop.run(30);
  shop.put("n1", "a", "new");
  assert.deepEqual([...shop.values("n1", ["b"]), order()], ["old", "unmet"]);
});

test("who has changed a checked key after its validation finds the writes of that transaction", () => {
  const shop = new Shop();
  shop.detain(isStep("decide"), 200);
  const order = shop.order("n4", "b", [shop.unchanged("a")]);
  shop.run(50);
  assert.equal(kindOf(shop.put("n1", "a", "new", { timeoutMs: 50 })), "ok");
  assert.deepEqual([...shop.values("n1", ["b"]), order()], ["new", "ok"]);
});

test("checks that hold one after the other, but never together, are refused", () => {
  const shop = new Shop();
  shop.detain(isStep("verdict", "a"), 200);
  const order = shop.order("n4", "b", [checkOf("a", "absent"), checkOf("c", "absent")]);
  shop.run(50);
  shop.put("n1", "c", "new");
  shop.put("n1", "a", "", DELETE);
  assert.equal(order(), "unmet");
});

test("checks of keys that change all the time get locks in the end", () => {
  const shop = new Shop();
  shop.network.distanceMs = (from) => (from === "n4" ? 20 : 0);
  shop.keepChanging("n1", "a");
  assert.equal(shop.order("n4", "c", [checkOf("a", "present"), checkOf("b", "present")])(), "ok");
  shop.run(200);
  assert.ok(!shop.hasSlots);
});

test("a call that keeps losing to single writes locks their key, and no other that it checks", () => {
  const shop = new Shop();
  shop.run(1000);
  const outcomeAfter = (ageMs: number) => {
    shop.put("n1", "a", "before the read");
    shop.detain(isStep("verdict"), 60);
    const caller = { name: "call", ageMs, runMs: 1 };
    const order = shop.order("n4", "c", [shop.unchanged("b"), shop.unchanged("a")], { caller });
    shop.run(30);
    assert.equal(kindOf(shop.put("n1", "a", "before the validation")), "ok");
    return order();
  };
  assert.deepEqual([50, 1000].map(outcomeAfter), ["unmet", "ok"]);
  assert.ok(shop.wasNeverLocked("b"));
});

test("a check waits for one lock, and not for the next", () => {
  const shop = new Shop();
  const write = (value: string) => ({ writes: [putOf("a", value)], checks: [checkOf("b", "present")] });
  shop.network.distanceMs = (from) => (from === "n5" ? 200 : 0);
  shop.detain(isStep("decide", "a"), 450);
  shop.begin("n4", write("first"));
  const order = shop.order("n5", "c", [checkOf("a", "present")]);
  // The looks arrive after about 400 and 600 ms.
  shop.run(500);
  shop.detain(isStep("decide", "a"), 2000);
  shop.begin("n4", write("second"));
  assert.equal(order(), "ok");
  assert.equal(shop.total("murmur_transactions_finished_by_others_total"), 0);
});

test("a check finishes the transaction of a dead coordinator, whose first key keeps its value", () => {
  const shop = new Shop();
  const checks = [shop.unchanged("a"), shop.unchanged("b")];
  shop.abandon("n4", "decide", { writes: [putOf("a", "new")], checks: checks.slice(1) });
  assert.deepEqual([shop.order("n1", "c", checks)(), ...shop.values("n1", ["a"])], ["ok", "old"]);
  shop.abandon("n4", "resolve", { writes: [putOf("a", "new"), putOf("b", "new")] });
  for (const check of checks) assert.equal(shop.order("n1", "c", [check])(), "unmet");
});

test("a repeated call learns of its commit although its check fails by now", () => {
  const shop = new Shop();
  const send = (at: string) => shop.order(at, "b", [checkOf("c", "absent")], { id: changeIdOf("call", DELETE.op) })();
  assert.equal(send("n4"), "ok");
  shop.put("n1", "c", "new");
  assert.deepEqual([send("n5"), ...shop.values("n1", ["b"])], ["ok", "new"]);
});

test("a refusal by a write names the checks that fail too", () => {
  const writes = [putOf("a", "new", checkOf("a", "absent"))];
  const outcome = new Shop().transact("n4", { writes, checks: [checkOf("b", "absent")] });
  assert.deepEqual(outcome.ok || outcome.failed?.map(({ list }) => list), ["writes", "checks"]);
});
