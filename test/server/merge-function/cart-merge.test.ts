/** The shopping cart of the Dynamo paper (4.4), examples/cart-merge.js: no added item is lost, whatever faults and stale reads there are. */

import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { DEFAULT_HEDGE } from "../../../src/core/config/cluster.js";
import { type Context, EMPTY_CONTEXT } from "../../../src/core/crdt/causal-context.js";
import type { View } from "../../../src/core/crdt/lattice.js";
import { type MergeFunction, siblingsOf } from "../../../src/server/merge-function/contract.js";
import { SimCluster } from "../../../src/sim/sim-cluster.js";
import { utf8 } from "../../../src/util/bytes.js";
import { CART_TYPE, type Cart, EMPTY, EXAMPLE, withLine, withoutLine } from "./carts.js";

const { default: mergeFunction } = (await import(EXAMPLE.href)) as { default: MergeFunction };

function merge(carts: readonly Cart[]): Cart {
  const siblings = carts.map((value) => ({ contentType: CART_TYPE, value }));
  return mergeFunction(siblings, { bucket: "carts", key: "ada" }) as Cart;
}

const ids = fc.constantFrom("a", "b", "c", "d", "e", "__proto__");
/** Lines with the same id are equal, because each is added only once. */
const cart: fc.Arbitrary<Cart> = fc.record({ ids: fc.uniqueArray(ids), removed: fc.uniqueArray(ids) }).map((drawn) => ({
  lines: Object.fromEntries(drawn.ids.map((id) => [id, { item: `item ${id}`, quantity: 1 }])),
  removed: drawn.removed,
}));

test("merged carts have all lines that no cart has removed, whatever the order, grouping and repetition", async () => {
  await fc.assert(
    fc.property(fc.array(cart, { minLength: 1, maxLength: 5 }), (carts) => {
      const whole = merge(carts);
      const removed = new Set(carts.flatMap((each) => each.removed));
      const added = new Set(carts.flatMap((each) => Object.keys(each.lines)));
      assert.deepEqual(Object.keys(whole.lines).sort(), [...added].filter((id) => !removed.has(id)).sort());
      const text = JSON.stringify(whole);
      assert.equal(JSON.stringify(merge(carts.toReversed())), text);
      assert.equal(JSON.stringify(merge([...carts, ...carts, whole])), text);
      const [first, ...others] = carts as [Cart, ...Cart[]];
      assert.equal(JSON.stringify(merge(others.length === 0 ? [first] : [first, merge(others)])), text);
    }),
  );
});

test("a value that is not a cart is refused, so that the siblings stay", () => {
  for (const wrong of [undefined, null, 5, {}, { lines: null, removed: [] }, { lines: {} }]) {
    assert.throws(() => merge([{ lines: {}, removed: [] }, wrong as unknown as Cart]), TypeError);
  }
});

/** A random step of a client or of the network. A client changes the cart that it read last. */
interface Step {
  readonly client: number;
  readonly node: number;
  readonly action: "read" | "add" | "remove" | "cut" | "heal" | "wait";
}

interface Session {
  cart: Cart;
  context: Context;
}

const KEY = utf8("ada");
const NODES = 3;

class Shop {
  readonly added = new Set<string>();
  /** All lines that a client tried to remove. */
  readonly taken = new Set<string>();
  /** Those whose removal was acknowledged. */
  readonly removed = new Set<string>();
  private readonly sessions = new Map<number, Session>();
  private count = 0;

  constructor(private readonly cluster: SimCluster) {}

  run({ client, node, action }: Step): void {
    const at = this.cluster.ids[node] as string;
    if (action === "wait") this.cluster.run(500);
    else if (action === "heal") this.cluster.network.heal();
    else if (action === "cut") this.cut(at);
    else if (action === "read") this.read(client, at);
    else this.write(client, at, action);
  }

  /** A read at ONE may be stale, and becomes older until the client writes. */
  private read(client: number, at: string): void {
    const view = readCart(this.cluster, at, "ONE");
    if (view !== undefined) this.sessions.set(client, { cart: cartOf(view), context: view.context });
  }

  private write(client: number, at: string, action: "add" | "remove"): void {
    const { cart, context } = this.sessions.get(client) ?? { cart: EMPTY, context: EMPTY_CONTEXT };
    const [first] = Object.keys(cart.lines);
    const id = action === "remove" ? first : `line ${++this.count}`;
    if (id === undefined) return;
    const next = action === "add" ? withLine(cart, id) : withoutLine(cart, id);
    const value = utf8(JSON.stringify(next));
    const op = { kind: "put", contentType: CART_TYPE, value, expiresAtMs: undefined } as const;
    const outcome = this.cluster.write(at, { bucket: "carts", key: KEY, op, context, level: "ONE", timeoutMs: 300 });
    if (action === "remove") this.taken.add(id);
    if (!outcome.ok) return;
    this[action === "add" ? "added" : "removed"].add(id);
    this.sessions.set(client, { cart: next, context: outcome.context });
  }

  private cut(at: string): void {
    this.cluster.network.partition([[at], this.cluster.ids.filter((id) => id !== at)]);
  }
}

function cartOf({ contents }: View): Cart {
  const siblings = siblingsOf(contents);
  return siblings.length === 0 ? EMPTY : merge(siblings.map(({ value }) => value as Cart));
}

function readCart(cluster: SimCluster, at: string, level: "ONE" | "ALL"): View | undefined {
  const rest = { level, timeoutMs: 300, hedge: DEFAULT_HEDGE, readRepair: true };
  const outcome = cluster.read(at, { bucket: "carts", key: KEY, ...rest });
  return outcome.ok ? outcome.view : undefined;
}

test("with stale contexts and partitions, added lines are in the cart, and removed ones are not", async () => {
  const step: fc.Arbitrary<Step> = fc.record({
    client: fc.nat({ max: 3 }),
    node: fc.nat({ max: NODES - 1 }),
    action: fc.constantFrom("read", "add", "add", "add", "remove", "cut", "heal", "wait"),
  });
  let siblingsSeen = 0;
  await fc.assert(
    fc.property(fc.array(step, { minLength: 5, maxLength: 25 }), (steps) => {
      const cluster = new SimCluster({ seed: "carts", nodes: NODES, bucket: { type: "siblings" } });
      cluster.startAll();
      const shop = new Shop(cluster);
      for (const each of steps) shop.run(each);
      cluster.network.heal();
      cluster.run(1500);
      const view = readCart(cluster, "n1", "ALL");
      assert.ok(view !== undefined);
      siblingsSeen = Math.max(siblingsSeen, view.contents.length);
      const { lines } = cartOf(view);
      // A removal that failed may have been applied or not.
      for (const id of shop.added) if (!shop.taken.has(id)) assert.ok(Object.hasOwn(lines, id), `${id} is lost`);
      for (const id of shop.removed) assert.ok(!Object.hasOwn(lines, id), `${id} came back`);
    }),
    { numRuns: 15 },
  );
  assert.ok(siblingsSeen > 1, "no run had anything to merge");
});
