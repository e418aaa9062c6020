/** examples/outbox.js in random interleavings of publishers that are killed, and of a sweep. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { SimRandom } from "../../src/sim/random.js";
import { below, happens } from "../../src/util/seeded-random.js";
import { Deadline } from "../eventually.js";

const { Outbox, applyOnce } = await import(new URL("../../../examples/outbox.js", import.meta.url).href);

interface Told {
  readonly id: string;
  readonly order: string;
  readonly quantity: number;
}

type Change = (value: unknown) => unknown;

/** The buckets of the example in memory. Each step of a call waits for its turn, and turns come in random order. */
class Buckets {
  private readonly values = new Map<string, { value: string; version: number }>();
  /** The additions to the set, each with a number of its own: a removal takes away only those that its context has seen. */
  private additions: { element: string; at: number }[] = [];
  private count = 0;
  private waiting: (() => void)[] = [];

  constructor(private readonly random: SimRandom) {}

  /** What a process sees that is killed with this chance in each step: from then on, it never gets a response. */
  process(killed: number) {
    let isDead = false;
    const turn = () =>
      new Promise<void>((resolve) => {
        isDead ||= happens(this.random, killed);
        if (!isDead) this.waiting.push(resolve);
      });
    const bucket = () => ({
      update: (key: string, change: Change) => this.update(key, change, turn),
      addTo: async (_key: string, element: string) => {
        await turn();
        this.additions.push({ element, at: ++this.count });
        const context = this.count;
        await turn();
        return { context };
      },
      removeFrom: async (_key: string, element: string, { context }: { context: number }) => {
        await turn();
        this.additions = this.additions.filter((each) => each.element !== element || each.at > context);
        await turn();
      },
      elements: async () => {
        await turn();
        const value = [...new Set(this.additions.map(({ element }) => element))];
        return { value, context: this.count };
      },
    });
    return { db: { bucket }, turn, bucket: bucket() };
  }

  private async update(key: string, change: Change, turn: () => Promise<void>): Promise<unknown> {
    for (const deadline = new Deadline(); ; deadline.check()) {
      await turn();
      const read = this.values.get(key);
      const next = await change(read && JSON.parse(read.value));
      if (next === undefined) return undefined;
      await turn();
      if (this.values.get(key)?.version !== read?.version) continue;
      this.values.set(key, { value: JSON.stringify(next), version: (read?.version ?? 0) + 1 });
      await turn();
      return next;
    }
  }

  /** Lets all processes go on until each has ended or is dead. */
  async run(): Promise<void> {
    for (let idle = 0; idle < 20; idle++) {
      await null;
      if (this.waiting.length === 0) continue;
      idle = 0;
      const [next] = this.waiting.splice(below(this.random, this.waiting.length), 1);
      next?.();
    }
  }

  read(key: string): { state?: number; events?: unknown[] } {
    return JSON.parse(this.values.get(key)?.value ?? "{}");
  }

  get pending(): number {
    return this.additions.length;
  }
}

test("whatever process is killed at whatever step, each event is published, and applied once", async () => {
  let repeats = 0;
  for (let seed = 0; seed < 250; seed++) {
    const buckets = new Buckets(new SimRandom(`outbox ${seed}`));
    const published: Told[] = [];
    const outboxOf = (killed: number) => {
      const { db, turn } = buckets.process(killed);
      const publish = async (event: Told) => {
        await turn();
        published.push(event);
        await turn();
      };
      return new Outbox(db, publish);
    };
    const order = (quantity = 0) => ({ state: quantity + 1, event: { quantity: 1 } });
    for (let shop = 0; shop < 3; shop++) outboxOf(0.06).change("17", order);
    outboxOf(0.02).sweep();
    await buckets.run();
    outboxOf(0).sweep();
    await buckets.run();
    const told = new Set(published.map(({ id }) => id)).size;
    assert.equal(told, buckets.read("17").state ?? 0, `seed ${seed}: an event for each change`);
    assert.deepEqual([buckets.read("17").events ?? [], buckets.pending], [[], 0], `seed ${seed}: nothing is left`);
    const { bucket } = buckets.process(0);
    for (const event of published) applyOnce(bucket, "tea", event, (sold = 0) => sold + event.quantity);
    await buckets.run();
    assert.equal(buckets.read("tea").state ?? 0, told, `seed ${seed}: applied once`);
    repeats += published.length - told;
  }
  assert.ok(repeats > 30, "events were repeated");
});

/** Runs a call of the outbox to its end. */
async function ran<Result>(buckets: Buckets, call: Promise<Result>): Promise<Result> {
  call.catch(() => {});
  await buckets.run();
  return call;
}

test("an event that the queue refuses holds up only the later events of its order, and the sweep says so", async () => {
  const buckets = new Buckets(new SimRandom("refused"));
  const published: string[] = [];
  let isDown = true;
  const outbox = new Outbox(buckets.process(0).db, async ({ order, quantity }: Told) => {
    if (isDown || quantity === 2) throw new Error("too large");
    published.push(order + quantity);
  });
  for (const [key, quantity] of [
    ["a", 1],
    ["a", 2],
    ["a", 3],
    ["b", 1],
  ]) {
    await ran(
      buckets,
      outbox.change(key, () => ({ state: 1, event: { quantity } })),
    );
  }
  isDown = false;
  const says = { name: "AggregateError", message: /^1 of \d orders still wait, such as order a: too large$/ };
  for (let sweep = 0; sweep < 2; sweep++) await assert.rejects(ran(buckets, outbox.sweep()), says);
  assert.deepEqual([published, buckets.read("a").events?.length], [["a1", "b1"], 2]);
});

test("a decision without an event publishes nothing, and undefined changes nothing", async () => {
  const buckets = new Buckets(new SimRandom("quiet"));
  const outbox = new Outbox(buckets.process(0).db, () => assert.fail("published"));
  assert.equal(
    await ran(
      buckets,
      outbox.change("a", () => undefined),
    ),
    undefined,
  );
  assert.equal(
    await ran(
      buckets,
      outbox.change("a", () => ({ state: 7 })),
    ),
    7,
  );
  assert.equal(
    await ran(
      buckets,
      outbox.change("a", () => undefined),
    ),
    7,
  );
  assert.deepEqual([buckets.read("a"), buckets.pending], [{ state: 7, events: [] }, 0]);
});
