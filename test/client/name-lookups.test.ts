/** Slow lookups stall neither the client nor the application. No test here asks a name server. */
import assert from "node:assert/strict";
import dns from "node:dns";
import type { LookupFunction } from "node:net";
import { test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { MurmurClient } from "../../src/client/client.js";
import { type ConnectionState, lookupPlanOf, NameLookups } from "../../src/client/connection/name-lookups.js";
import { eventually } from "../eventually.js";
import { FakeCluster } from "./fake-cluster.js";
import { SimWorld } from "./sim-world.js";

type OnResult = Parameters<LookupFunction>[2];

const REFUSED = Object.assign(new Error("refused"), { code: "EAI_AGAIN", syscall: "getaddrinfo" });

/** Lookups that end when the test says so. Hosts whose names begin with "given" are not learned. */
class Resolver {
  readonly world = new SimWorld();
  readonly started: string[] = [];
  readonly results: string[] = [];
  private readonly running = new Map<string, OnResult[]>();
  private readonly lookups = new NameLookups((host, _options, onResult) => {
    this.started.push(host);
    this.running.getOrInsert(host, []).push(onResult);
  }, this.world);

  connect(hosts: string, isWaiting = () => true): void {
    for (const host of hosts.split(" ")) {
      const lookup = this.lookups.lookupFor(!host.startsWith("given"), () => (isWaiting() ? "open" : "failed"));
      lookup(host, {}, (error) => this.results.push(`${host} ${error ? "failed" : "resolved"}`));
    }
  }

  end(host: string, error: Error | null, afterMs = 5000): void {
    this.world.pass(afterMs);
    (this.running.get(host)?.shift() ?? assert.fail(`${host} is not being looked up`))(error, "127.0.0.1", 4);
  }
}

/** The two threads of Node.js in virtual time. Names that begin with "dead" fail, and those with "given" are given. */
class Threads {
  readonly world = new SimWorld();
  /** A lookup returns the address that the names had when it began. */
  address = "10.0.0.1";
  /** Connections to this address fail. */
  refusing: string | undefined;
  /** This many of the next lookups of given names take five seconds. */
  lost = 0;
  started = 0;
  /** For how long the application would have found no thread. */
  blockedMs = 0;
  private free = 2;
  private readonly queue: (() => void)[] = [];
  private readonly lookups = new NameLookups((host, _options, onResult) => {
    this.queue.push(() => this.run(host, onResult));
    this.runNext();
  }, this.world);

  constructor(public delayMsOf: (host: string) => number = () => 1) {}

  /** Opens a connection, which is given up after its timeout. The result is filled in when it comes. */
  connect(host: string, timeoutMs = 2000): { address?: unknown } {
    const result: { address?: unknown } = {};
    const deadlineMs = this.world.nowMs() + timeoutMs;
    const state = (): ConnectionState => {
      if (result.address === undefined) return this.world.nowMs() <= deadlineMs ? "open" : "failed";
      return result.address === this.refusing ? "failed" : "closed";
    };
    this.lookups.lookupFor(!host.startsWith("given"), state)(host, {}, (error, address) => {
      if (!error && state() === "open") result.address = address;
    });
    return result;
  }

  /** Lets time pass, and meanwhile opens a connection to each of the hosts in every step. */
  async pass(forMs: number, hosts: readonly string[] = []): Promise<void> {
    for (let passedMs = 0; passedMs < forMs; passedMs += STEP_MS) {
      for (const host of hosts) this.connect(host);
      this.world.pass(STEP_MS);
      if (this.free === 0) this.blockedMs += STEP_MS;
      await setImmediate();
    }
  }

  /** The address that a new connection gets within 600 ms. */
  async addressOf(host: string, others: readonly string[] = []): Promise<unknown> {
    const result = this.connect(host);
    await this.pass(600, others);
    return result.address;
  }

  private runNext(): void {
    if (this.free > 0) this.queue.shift()?.();
  }

  private run(host: string, onResult: OnResult): void {
    const { address } = this;
    const isDead = host.startsWith("dead");
    const isLost = host.startsWith("given") && this.lost > 0;
    if (isLost) this.lost--;
    this.started++;
    this.free--;
    this.world.afterIdle(isDead || isLost ? 5000 : this.delayMsOf(host), () => {
      this.free++;
      this.runNext();
      onResult(isDead ? REFUSED : null, address, 4);
    });
  }
}

const STEP_MS = 100;
/** So many names hold the turn all the time, in spite of their pauses. */
const DEAD = Array.from({ length: 12 }, (_, index) => `dead${index}`);

test("the plan of a lookup follows from the history of its name", () => {
  const [recent, old] = [2, 1];
  for (const [hasResolved, last, ifGiven, ifLearned] of [
    [false, undefined, "at-once", "in-turn"],
    [false, { error: REFUSED, isSlow: false, recentUntilMs: recent }, "at-once", "in-turn"],
    [true, { error: null, isSlow: false, recentUntilMs: recent }, "at-once", "at-once"],
    [true, { error: null, isSlow: true, recentUntilMs: recent }, "in-turn", "in-turn"],
    [true, { error: null, isSlow: true, recentUntilMs: old }, "at-once", "in-turn"],
    [false, { error: REFUSED, isSlow: true, recentUntilMs: recent }, "in-turn", "fail-again"],
    [false, { error: REFUSED, isSlow: true, recentUntilMs: old }, "in-turn", "in-turn"],
    [true, { error: REFUSED, isSlow: true, recentUntilMs: recent }, "in-turn", "in-turn"],
  ] as const) {
    const plans = [false, true].map((isLearned) => lookupPlanOf({ hasResolved, last }, isLearned, 1));
    assert.deepEqual(plans, [ifGiven, ifLearned]);
  }
});

test("a lost lookup is made up for, whether it is the first or a later one, and finds a new address", async () => {
  const threads = new Threads();
  for (const address of ["10.0.0.1", "10.0.0.2"]) {
    Object.assign(threads, { address, lost: 1, started: 0 });
    assert.equal(await threads.addressOf("given"), address);
    await threads.pass(5000);
    assert.equal(threads.started, 2);
  }

  // The lost lookup's end has not made the name a slow one, which would wait for its turn.
  await threads.pass(STEP_MS, DEAD);
  threads.address = "10.0.0.3";
  assert.equal(await threads.addressOf("given"), "10.0.0.3");
});

test("a lost lookup is made up for when its own connection has been given up, and another one comes", async () => {
  const threads = new Threads();
  threads.lost = 1;
  threads.connect("given", STEP_MS);
  await threads.pass(1000);
  assert.equal(threads.started, 1);
  assert.equal(await threads.addressOf("given"), threads.address);
});

test("names that resolve slowly leave a thread to the application, and their connections get addresses", async () => {
  for (const hosts of ["a b c", "given", "given1 given2 given3 given4", "given a b dead"].map((all) =>
    all.split(" "),
  )) {
    for (const delayMs of [300, 5050]) {
      const threads = new Threads(() => delayMs);
      await threads.pass(20_000, hosts);
      threads.blockedMs = 0;
      await threads.pass(20_000, hosts);
      assert.equal(threads.blockedMs, 0, `${hosts} after ${delayMs} ms`);
      for (const host of hosts) if (host !== "dead") assert.ok(await threads.addressOf(host, hosts), host);
    }
  }
});

test("a given name does not wait behind dead ones after a slow lookup, nor if all its lookups are slow", async () => {
  for (const delayMs of [1, 400]) {
    const threads = new Threads(() => delayMs);
    await threads.addressOf("given");
    threads.lost = 1;
    for (let round = 0; round < 30; round++) assert.ok(await threads.addressOf("given", DEAD), `round ${round}`);
  }
});

test("a slow name is looked up again although the last address has served its connection", async () => {
  const threads = new Threads(() => 400);
  await threads.addressOf("given");
  await threads.pass(1000, DEAD);
  threads.address = "10.0.0.2";
  assert.equal(await threads.addressOf("given", DEAD), "10.0.0.1");
  await threads.pass(6000, DEAD);
  assert.equal(await threads.addressOf("given", DEAD), "10.0.0.2");
});

test("once the last address has failed a connection, the next one waits for the lookup", async () => {
  const threads = new Threads(() => 1500);
  await threads.pass(STEP_MS, ["given"]);
  await threads.pass(2000);
  Object.assign(threads, { address: "10.0.0.2", refusing: "10.0.0.1" });
  assert.equal(await threads.addressOf("given"), "10.0.0.1");
  const retry = threads.connect("given");
  await threads.pass(1000);
  assert.equal(retry.address, "10.0.0.2");
});

test("an address that is minutes old is not used", async () => {
  const threads = new Threads(() => 1000);
  await threads.pass(2000, ["given"]);
  threads.world.pass(600_000);
  threads.address = "10.0.0.2";
  const result = threads.connect("given");
  await threads.pass(2000);
  assert.equal(result.address, "10.0.0.2");
});

test("connections share a lookup, and only new learned names wait for each other", () => {
  const resolver = new Resolver();
  resolver.connect("a a b c given given");
  assert.deepEqual(resolver.started, ["a", "given"]);
  resolver.end("a", null, 1);
  assert.deepEqual(resolver.results, ["a resolved", "a resolved"]);
  resolver.connect("a");
  assert.deepEqual(resolver.started, ["a", "given", "b", "a"]);
});

test("a learned name pauses after a slow failure, but not after a quick one", async () => {
  const resolver = new Resolver();
  for (const afterMs of [1, 5000]) {
    resolver.connect("a");
    resolver.end("a", REFUSED, afterMs);
  }
  resolver.connect("a");
  await eventually(() => resolver.results.length === 3);
  assert.deepEqual([resolver.started.length, resolver.results.at(-1)], [2, "a failed"]);
  resolver.world.pass(60_000);
  resolver.connect("a");
  assert.equal(resolver.started.length, 3);
});

test("given names that fail slowly take turns too, ahead of learned ones but without starving them", () => {
  const resolver = new Resolver();
  resolver.connect("given1 given2");
  // The third is the second lookup of the first name. The other name's turn does not come in time.
  for (const host of ["given1", "given2", "given1"]) resolver.end(host, REFUSED);
  assert.deepEqual(resolver.started.splice(0), ["given1", "given2", "given1"]);
  resolver.connect("a b c given1 given2");
  for (const host of ["a", "given1", "b", "given2", "c"]) {
    assert.deepEqual(resolver.started.splice(0), [host]);
    resolver.end(host, REFUSED);
  }
});

test("no lookup begins for a connection that has been given up", () => {
  const resolver = new Resolver();
  let isOpen = true;
  resolver.connect("a b", () => isOpen);
  isOpen = false;
  resolver.end("a", REFUSED);
  assert.deepEqual([resolver.started, resolver.results], [["a"], []]);
});

test("a lookup for which no connection waits begins only if the process stays alive for other reasons", () => {
  const resolver = new Resolver();
  resolver.connect("a");
  resolver.end("a", null);
  resolver.connect("b a");
  resolver.end("b", REFUSED);
  assert.deepEqual([resolver.started, resolver.world.timers], [["a", "b"], []]);
  resolver.world.pass(1000);
  assert.deepEqual(resolver.started, ["a", "b", "a"]);
});

test("the calls of two clients succeed while the first lookup of their name is lost", async (context) => {
  const cluster = await FakeCluster.start(1);
  const { lookup } = dns;
  let lost: OnResult | undefined;
  const fake: LookupFunction = (host, options, onResult) => {
    if (host === "lossy.test" && lost === undefined) lost = onResult;
    else lookup("127.0.0.1", options, onResult);
  };
  context.mock.method(dns, "lookup", fake);
  const nodes = [`http://lossy.test:${cluster.nodes[0]?.port}`];
  const clients = [1, 2].map(() => new MurmurClient({ nodes, onlyGivenNodes: true, timeoutMs: 30_000 }));
  try {
    await Promise.all(clients.map((db) => db.bucket("b").put("k", 1)));
  } finally {
    for (const db of clients) await db.close();
    await cluster.stop();
    lost?.(REFUSED, []);
  }
});

test("two clients work through a tunnel, and hold one thread for all names that the nodes tell", async (context) => {
  const cluster = await FakeCluster.start(3);
  const nodes = cluster.nodes.map(({ id, port }) => ({ node: id, host: `${id}.hanging.test`, http: port }));
  cluster.facts = { cluster: "shop", clusterId: "1", nodes };
  const { lookup } = dns;
  const hanging: OnResult[] = [];
  const fake: LookupFunction = (host, options, onResult) => {
    if (host.endsWith(".hanging.test")) hanging.push(onResult);
    else lookup("127.0.0.1", options, onResult);
  };
  context.mock.method(dns, "lookup", fake);
  const clients = [1, 2].map(() => new MurmurClient(`http://localhost:${nodes[0]?.http}`, { timeoutMs: 30_000 }));
  try {
    for (const db of clients) await db.describeBucket("b");
    await eventually(() => hanging.length > 0);
    for (const db of clients) await db.bucket("b").put("k", 1);
  } finally {
    for (const db of clients) await db.close();
    await cluster.stop();
    for (const onResult of hanging) onResult(REFUSED, []);
  }
  assert.equal(hanging.length, 1);
});
