/** Names that do not resolve leave a thread to the application's own lookups. No test here asks a name server. */
import assert from "node:assert/strict";
import dns from "node:dns";
import type { LookupFunction } from "node:net";
import { test } from "node:test";
import { MurmurClient } from "../../src/client/client.js";
import { lookupPlanOf, NameLookups } from "../../src/client/connection/name-lookups.js";
import { eventually } from "../eventually.js";
import { FakeCluster } from "./fake-cluster.js";

type OnResult = Parameters<LookupFunction>[2];

const REFUSED = Object.assign(new Error("refused"), { code: "EAI_AGAIN", syscall: "getaddrinfo" });

/** Lookups that end when the test says so. Hosts whose names begin with "given" are not learned. */
class Resolver {
  nowMs = 0;
  readonly started: string[] = [];
  readonly results: string[] = [];
  private readonly running = new Map<string, OnResult>();
  private readonly lookups = new NameLookups(
    (host, _options, onResult) => {
      this.started.push(host);
      this.running.set(host, onResult);
    },
    () => this.nowMs,
  );

  connect(hosts: string, isWaiting = () => true): void {
    for (const host of hosts.split(" ")) {
      const lookup = this.lookups.lookupFor(!host.startsWith("given"), isWaiting);
      lookup(host, {}, (error) => this.results.push(`${host} ${error ? "failed" : "resolved"}`));
    }
  }

  end(host: string, error: Error | null, afterMs = 5000): void {
    this.nowMs += afterMs;
    (this.running.get(host) ?? assert.fail(`${host} is not being looked up`))(error, "127.0.0.1", 4);
  }
}

test("the plan of a lookup follows from the history of its name", () => {
  const paused = { error: REFUSED, pausedUntilMs: 2 };
  const rested = { error: REFUSED, pausedUntilMs: 1 };
  for (const [hasResolved, slowFailure, ifGiven, ifLearned] of [
    [false, undefined, "at-once", "in-turn"],
    [true, undefined, "at-once", "at-once"],
    [false, paused, "in-turn", "fail-again"],
    [false, rested, "in-turn", "in-turn"],
    [true, paused, "in-turn", "in-turn"],
  ] as const) {
    const plans = [false, true].map((isLearned) => lookupPlanOf({ hasResolved, slowFailure }, isLearned, 1));
    assert.deepEqual(plans, [ifGiven, ifLearned]);
  }
});

test("connections share a lookup, and only new learned names wait for each other", () => {
  const resolver = new Resolver();
  resolver.connect("a a b c given given");
  assert.deepEqual(resolver.started, ["a", "given"]);
  resolver.end("a", null);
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
  resolver.nowMs += 60_000;
  resolver.connect("a");
  assert.equal(resolver.started.length, 3);
});

test("given names that fail slowly take turns too, ahead of learned ones but without starving them", () => {
  const resolver = new Resolver();
  resolver.connect("given1 given2");
  for (const host of resolver.started.splice(0)) resolver.end(host, REFUSED);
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
  const clients = [1, 2].map(() => new MurmurClient(`http://tunnel.test:${nodes[0]?.http}`, { timeoutMs: 30_000 }));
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
