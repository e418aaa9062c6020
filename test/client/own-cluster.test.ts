/** A client talks only to its own cluster. `ours` and `twin` are two real clusters of the same name. */

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer as createHttpServer } from "node:http";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { pipeline } from "node:stream";
import { after, before, type Mock, type TestContext, test } from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";
import { MurmurClient, type MurmurClientOptions } from "../../src/client/client.js";
import { ClusterVote } from "../../src/client/cluster/cluster-vote.js";
import { KnownNodes } from "../../src/client/cluster/nodes.js";
import type { ClusterFacts } from "../../src/client/cluster/ring-view.js";
import { Endpoint } from "../../src/client/connection/endpoint.js";
import { CLIENT_LIMITS } from "../../src/client/limits.js";
import { type ClientWorld, REAL_WORLD } from "../../src/client/time/world.js";
import { clusterFile, murmur, temporaryFolder } from "../cli/harness.js";
import { eventually } from "../eventually.js";
import { type OneNode, startOneNode } from "../one-node.js";
import { LONG_MS } from "./fake-cluster.js";
import { Gateway } from "./gateway.js";
import { SimWorld } from "./sim-world.js";

let ours: OneNode;
let twin: OneNode;
let other: OneNode;
const idOf = async ({ url }: OneNode) => ((await (await fetch(`${url}/v1/cluster`)).json()) as ClusterFacts).clusterId;
before(async () => {
  [ours, other] = await Promise.all([startOneNode(""), startOneNode("", "other")]);
  // Two clusters that are founded in the same millisecond have the same id.
  await eventually(() => idOf(ours), Boolean);
  twin = await startOneNode("");
  for (const node of [twin, other]) await eventually(() => idOf(node), Boolean);
});
after(() => Promise.all([ours, twin, other].map((node) => node.stop())));

let writes = 0;

function clientOf(context: TestContext, options: MurmurClientOptions, world = REAL_WORLD) {
  const db = new MurmurClient({ timeoutMs: LONG_MS, ...options }, world);
  context.after(() => db.close());
  // Several clients of one test share the mock, because a second one would restore the first.
  if (!("mock" in process.emitWarning)) context.mock.method(process, "emitWarning", () => {});
  const { mock } = process.emitWarning as Mock<typeof process.emitWarning>;
  /** Writes a new key, and tells which clusters have it. */
  const write = async (): Promise<string> => {
    const key = `k${writes++}`;
    await db.bucket("orders").put(key, 1);
    const found = await Promise.all([ours, twin, other].map((node) => node.db.bucket("orders").exists(key)));
    return ["ours", "twin", "other"].filter((_, at) => found[at]).join();
  };
  return { db, write, warnings: () => mock.calls.map((call) => call.arguments[0]).join("\n") };
}

/** Lets the cluster name this address for its node. */
function naming(gateway: Gateway, url: string): void {
  gateway.edit = (facts) => ({
    ...facts,
    nodes: facts.nodes.map((node) => ({ ...node, http: Number(new URL(url).port) })),
  });
}

const keyRequestsAt = ({ paths }: Gateway) => paths.filter((path) => path.includes("/keys/")).length;
const OVER_HTTP = { framesAfter: 1e9 };

test("a node serves requests that name its cluster or none, and refuses all others", async () => {
  const names = ["", "test", `test/${await idOf(ours)}`, `test/${await idOf(twin)}`, "other", "test/"];
  const put = (name: string) =>
    fetch(`${ours.url}/v1/buckets/b/keys/k`, { method: "PUT", headers: { "Murmur-Cluster": name } });
  assert.deepEqual(
    (await Promise.all(names.map(put))).map(({ status }) => status),
    [204, 204, 204, 417, 417, 417],
  );
});

test("a learned address gets writes only while it leads to a member", async (context) => {
  const [given, learned] = [await Gateway.start(context, ours.url), await Gateway.start(context, twin.url)];
  for (const gateway of [given, learned]) naming(gateway, learned.url);
  const { write, warnings } = clientOf(context, { nodes: [given.url], limits: OVER_HTTP });
  const writeUntil = (isDone: () => boolean) =>
    eventually(async () => {
      assert.equal(await write(), "ours");
      return isDone();
    });

  await writeUntil(() => learned.paths.length > 1);
  assert.equal(keyRequestsAt(learned), 0);
  learned.target = ours.url;
  await writeUntil(() => keyRequestsAt(learned) > 0);
  learned.target = twin.url;
  learned.paths.length = 0;
  await writeUntil(() => learned.paths.length > 1);
  assert.equal(warnings(), "");
});

test("a node from before the previous release gets no calls, until it is upgraded", async (context) => {
  const gateway = await Gateway.start(context, ours.url);
  let version = "0.9.0";
  gateway.edit = (facts) => ({ ...facts, version });
  const limits = { ...OVER_HTTP, attemptsMax: 1 };
  const { db, write } = clientOf(context, { nodes: [gateway.url], onlyGivenNodes: true, limits });
  const message = /runs MurmurDB 0\.9\.0, but this client needs 0\.12\.0 or later: upgrade the nodes before/;
  await assert.rejects(db.describeBucket("orders"), { code: "unavailable", message });
  await assert.rejects(db.bucket("orders").put("old", 1), { message, mayHaveApplied: false });
  assert.equal(keyRequestsAt(gateway), 0);
  version = "0.12.0";
  assert.equal(await write(), "ours");
});

test("a learned address that never responds gets no call", async (context) => {
  let heard = "";
  const silent = createServer((socket) =>
    socket
      .on("error", () => {})
      .on("data", (chunk) => {
        heard += chunk;
      }),
  );
  await once(silent.listen(0, "127.0.0.1"), "listening");
  context.after(() => silent.close());
  const given = await Gateway.start(context, ours.url);
  naming(given, `http://127.0.0.1:${(silent.address() as AddressInfo).port}`);
  const { db, write } = clientOf(context, { nodes: [given.url] });
  await db.ready();
  await eventually(() => heard !== "");
  assert.equal(await write(), "ours");
  assert.doesNotMatch(heard, /PUT/);
});

const MOVED = {
  code: "other-cluster",
  mayHaveApplied: false,
  message: /belongs to the cluster test\/\w+, not to test\/\w+; .* restart the application/,
};

test("calls fail while the given address leads to another cluster, although the former one lives on", async (context) => {
  const given = await Gateway.start(context, ours.url);
  const { db, write } = clientOf(context, { nodes: [given.url], limits: { refreshMs: 50, framesAfter: 0 } });
  const outcome = () => write().catch(({ code }) => code);
  await db.ready();
  assert.equal(await write(), "ours");

  given.target = twin.url;
  await eventually(async () => {
    const where = await outcome();
    assert.match(where, /^(ours|other-cluster)$/);
    return where !== "ours";
  });
  for (const call of [
    write,
    () => db.bucket("orders").get("k"),
    () => db.subscribe("news", () => {}),
    () => db.ready(),
  ])
    await assert.rejects(call(), MOVED);

  given.target = ours.url;
  assert.equal(await write(), "ours");
});

for (const cluster of [undefined, "test"]) {
  test(`the call that meets another cluster fails, with the option cluster: ${cluster}`, async (context) => {
    const given = await Gateway.start(context, ours.url);
    const limits = { ...OVER_HTTP, attemptsMax: 1 };
    const { db, write } = clientOf(context, { nodes: [given.url], onlyGivenNodes: true, limits, cluster });
    await db.ready();

    given.target = twin.url;
    for (const call of [write, () => db.subscribe("news", () => {})]) await assert.rejects(call(), MOVED);
    given.target = ours.url;
    assert.equal(await write(), "ours");
  });
}

test("a pinned client sends not even its first call to another cluster", async (context) => {
  const given = await Gateway.start(context, twin.url);
  const { db, write } = clientOf(context, { nodes: [given.url], cluster: `test/${await idOf(ours)}` });
  await assert.rejects(write(), { code: "other-cluster" });
  await assert.rejects(db.ready(), { code: "other-cluster" });
  assert.equal(keyRequestsAt(given), 0);
  assert.throws(() => new MurmurClient({ nodes: [given.url], cluster: "a b" }), /cluster takes the name/);
});

test("one of two given addresses does not take the client away", async (context) => {
  const given = await Gateway.start(context, ours.url);
  const { db, write } = clientOf(context, { nodes: [given.url, ours.url], limits: { refreshMs: 20 } });
  await db.ready();
  given.target = twin.url;
  given.paths.length = 0;
  await eventually(async () => {
    assert.equal(await write(), "ours");
    return given.paths.length > 3;
  });
});

/** An address that passes connections on to `target` only after `open`. */
async function silentAddress(context: TestContext, target: OneNode) {
  const { promise: isOpen, resolve: open } = Promise.withResolvers<void>();
  const server = createServer((socket) => {
    socket.on("error", () => {});
    context.after(() => socket.destroy());
    void isOpen.then(() => pipeline(socket, connect(target.port, "127.0.0.1"), socket, () => {}));
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  context.after(() => server.close());
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, open };
}

/** A clock that only jumps, as that of a stalled process does: all timers that are due then fire at once. */
class StallingWorld implements ClientWorld {
  private timeMs = 0;
  private readonly timers = new Set<{ dueMs: number; fn: () => void }>();
  readonly random = REAL_WORLD.random;
  readonly soon = REAL_WORLD.soon;
  readonly wallMs = REAL_WORLD.wallMs;
  readonly nowMs = () => this.timeMs;
  readonly after = (delayMs: number, fn: () => void) => {
    const timer = { dueMs: this.timeMs + delayMs, fn };
    this.timers.add(timer);
    return () => void this.timers.delete(timer);
  };
  readonly afterIdle = this.after;

  stall(forMs: number): void {
    this.timeMs += forMs;
    for (const timer of this.timers) if (timer.dueMs <= this.timeMs && this.timers.delete(timer)) timer.fn();
  }
}

/** For tests in which no address is silent, however slow it is. */
function votingClientOf(context: TestContext, options: MurmurClientOptions) {
  return clientOf(context, { onlyGivenNodes: true, ...options }, new SimWorld());
}

test("a new client writes to the cluster of most of its addresses, in whatever order they are", async (context) => {
  const second = await Gateway.start(context, ours.url);
  for (const at of [0, 1, 2]) {
    for (const stranger of [twin, other]) {
      const { write } = votingClientOf(context, { nodes: [ours.url, second.url].toSpliced(at, 0, stranger.url) });
      assert.deepEqual(await Promise.all([write(), write(), write()]), ["ours", "ours", "ours"]);
    }
  }
});

test("a tie is refused with both names, until the option cluster or an address ends it", async (context) => {
  const moving = await Gateway.start(context, other.url);
  const nodes = [ours.url, moving.url];
  const { db, write } = votingClientOf(context, { nodes });
  const tie = { code: "other-cluster", mayHaveApplied: false, detail: /^(?=.* to test\/\w+)(?=.* to other\/\w+)/ };
  for (const call of [write, () => db.ready(), () => db.bucket("b").get("k")]) await assert.rejects(call(), tie);

  assert.equal(await votingClientOf(context, { nodes, cluster: "other" }).write(), "other");
  const second = await Gateway.start(context, ours.url);
  const pinned = { nodes: [ours.url, second.url, twin.url], cluster: `test/${await idOf(twin)}` };
  assert.equal(await votingClientOf(context, pinned).write(), "twin");
  assert.equal(await votingClientOf(context, { ...pinned, cluster: "test" }).write(), "ours");
  moving.target = ours.url;
  assert.equal(await write(), "ours");
});

test("members without an id abstain", async (context) => {
  for (const clusterId of ["", undefined]) {
    const gateways = await Promise.all([1, 2].map(() => Gateway.start(context, ours.url)));
    for (const gateway of gateways) gateway.edit = (facts) => ({ ...facts, clusterId });
    const nodes = [...gateways.map(({ url }) => url), ours.url];
    assert.equal(await votingClientOf(context, { nodes }).write(), "ours");
    assert.equal(await votingClientOf(context, { nodes: [...nodes, other.url] }).write(), "ours");
  }
});

test("when its only member dies, a call waits for a node that is about to learn the id", async (context) => {
  const sockets: Socket[] = [];
  const member = createServer((socket) => {
    sockets.push(socket);
    pipeline(socket, connect(Number(new URL(ours.url).port), "127.0.0.1"), socket, () => {});
  });
  await once(member.listen(0, "127.0.0.1"), "listening");
  context.after(() => member.close());
  const newcomer = await Gateway.start(context, ours.url);
  let checksWithoutId = Number.POSITIVE_INFINITY;
  newcomer.edit = (facts) => (checksWithoutId-- > 0 ? { ...facts, clusterId: "" } : facts);
  const limits = { ...OVER_HTTP, attemptsMax: 4 };
  const nodes = [`http://127.0.0.1:${(member.address() as AddressInfo).port}`, newcomer.url];
  const { db, write } = clientOf(context, { nodes, onlyGivenNodes: true, limits });
  assert.equal(await write(), "ours");

  member.close();
  for (const socket of sockets) socket.destroy();
  checksWithoutId = 8;
  assert.equal((await db.bucket("orders").get("absent")).found, false);
});

test("silent addresses do not stop the first write, and their late votes stop the client", async (context) => {
  const silent = [await silentAddress(context, ours), await silentAddress(context, ours)];
  const nodes = [...silent.map(({ url }) => url), twin.url];
  const { write } = clientOf(context, { nodes, onlyGivenNodes: true, limits: { refreshTimeoutMs: LONG_MS } });
  assert.equal(await write(), "twin");

  for (const { open } of silent) open();
  await eventually(() => write().then((where) => where !== "twin", Boolean));
  await assert.rejects(write(), MOVED);
});

test("a short read of a new client waits for silent addresses for only a quarter of its timeout", async (context) => {
  const silent = [await silentAddress(context, ours), await silentAddress(context, ours)];
  const world = new SimWorld();
  const nodes = [...silent.map(({ url }) => url), ours.url];
  const { db } = clientOf(context, { nodes, onlyGivenNodes: true, limits: { refreshTimeoutMs: LONG_MS } }, world);
  const { mock } = context.mock.method(ClusterVote.prototype, "cast");
  const read = db.bucket("b").get("absent", { timeoutMs: 1900 });
  await eventually(() => mock.callCount() > 0);
  await world.passing(1900 / 4, read);
  assert.equal((await read).found, false);
  for (const { open } of silent) open();
});

test("the first read is sent during the vote, and a quick stranger's response does not count", async (context) => {
  await ours.db.bucket("b").put("ahead", 1);
  const silent = [await silentAddress(context, ours), await silentAddress(context, ours)];
  const stranger = await Gateway.start(context, twin.url);
  const world = new SimWorld();
  const nodes = [stranger.url, ...silent.map(({ url }) => url)];
  const { db } = clientOf(context, { nodes, onlyGivenNodes: true, limits: { refreshTimeoutMs: LONG_MS } }, world);
  const { mock } = context.mock.method(Endpoint.prototype, "recordOutcome");
  const read = db.bucket("b").get("ahead");
  // Its hedges reach all addresses in this time, which is too short to end the vote.
  world.pass(400);
  await eventually(() => mock.callCount() > 0);
  assert.equal(keyRequestsAt(stranger), 1);

  for (const { open } of silent) open();
  assert.equal((await read).found, true);
});

test("with a pinned name, the majority decides, although another cluster of that name responds first", async (context) => {
  await ours.db.bucket("b").put("pinned", 1);
  const silent = [await silentAddress(context, ours), await silentAddress(context, ours)];
  const nodes = [twin.url, ...silent.map(({ url }) => url)];
  const options = { nodes, cluster: "test", onlyGivenNodes: true, limits: { refreshTimeoutMs: LONG_MS } };
  const world = new SimWorld();
  const { db, write } = clientOf(context, options, world);
  const { mock } = context.mock.method(ClusterVote.prototype, "cast");
  const calls = Promise.all([db.bucket("b").get("pinned"), write()]);
  world.pass(400);
  await eventually(() => mock.callCount() > 0);

  for (const { open } of silent) open();
  const [{ found }, where] = await calls;
  assert.deepEqual([found, where], [true, "ours"]);
});

test("with a pinned name, a short call goes by the majority after a quarter of its timeout", async (context) => {
  const silent = [await silentAddress(context, twin), await silentAddress(context, twin)];
  const responding = await Promise.all([twin, ours, ours].map(({ url }) => Gateway.start(context, url)));
  const world = new SimWorld();
  const nodes = [...responding, ...silent].map(({ url }) => url);
  const options = { nodes, cluster: "test", onlyGivenNodes: true, limits: { refreshTimeoutMs: LONG_MS } };
  const { db } = clientOf(context, options, world);
  const { mock } = context.mock.method(ClusterVote.prototype, "cast");
  const put = (key: string) => db.bucket("b").put(key, 1, { timeoutMs: 1900 });

  const first = put("first of a short call");
  await eventually(() => responding.every(({ url }) => mock.calls.some((call) => call.arguments[0] === url)));
  await world.passing(1900 / 4, first);
  await put("second of a short call");
  assert.equal(world.nowMs(), 1900 / 4);
  for (const key of ["first", "second"]) assert.ok(await ours.db.bucket("b").exists(`${key} of a short call`));
  for (const { open } of silent) open();
});

for (const stallMs of [1000, 10_000]) {
  test(`neither a short call nor a stall of ${stallMs} ms ends the vote before its responses`, async (context) => {
    const slow = [await silentAddress(context, ours), await silentAddress(context, ours)];
    const stranger = await Gateway.start(context, twin.url);
    const world = new StallingWorld();
    const nodes = [stranger.url, ...slow.map(({ url }) => url)];
    const { db, write } = clientOf(context, { nodes, onlyGivenNodes: true }, world);
    const short = assert.rejects(db.bucket("b").put("k", 1, { timeoutMs: 40 }), { mayHaveApplied: false });
    const written = Promise.all([write(), write(), write()]);
    await eventually(() => stranger.paths.length > 0);
    // The stranger's vote arrives during these requests.
    for (const _ of [1, 2, 3]) await (await fetch(`${stranger.url}/v1/cluster`)).json();

    world.stall(stallMs);
    await short;
    for (const { open } of slow) open();
    assert.deepEqual(await written, ["ours", "ours", "ours"]);
  });
}

test("the first write avoids an address at which the vote has found no node", async (context) => {
  const proxy = createHttpServer((_, response) => response.writeHead(404).end("no route"));
  await once(proxy.listen(0, "127.0.0.1"), "listening");
  context.after(() => proxy.close().closeAllConnections());
  for (const at of [0, 1]) {
    const nodes = [ours.url].toSpliced(at, 0, `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`);
    const { write } = votingClientOf(context, { nodes });
    assert.deepEqual(await Promise.all([write(), write()]), ["ours", "ours"]);
  }
});

test("the first read and the first subscription of a new client avoid the stranger", async (context) => {
  const second = await Gateway.start(context, ours.url);
  for (const at of [0, 1, 2]) {
    const { db } = clientOf(context, { nodes: [ours.url, second.url].toSpliced(at, 0, twin.url) });
    await ours.db.bucket("b").put("early", 1);
    const [{ found }] = await Promise.all([db.bucket("b").get("early"), db.subscribe(`early-${at}`, () => {})]);
    assert.deepEqual([found, (await ours.db.publish(`early-${at}`, "hello")).receivers], [true, 1]);
  }
});

test("a refresh checks one given address, and not all at once", async (context) => {
  const given = await Promise.all([1, 2, 3].map(() => Gateway.start(context, ours.url)));
  const nodes = new KnownNodes(
    given.map(({ url }) => url),
    REAL_WORLD,
    CLIENT_LIMITS,
  );
  context.after(() => nodes.destroy());
  nodes.ownCluster.accept((await (await fetch(`${ours.url}/v1/cluster`)).json()) as ClusterFacts);

  for (const checks of [
    [1, 0, 0],
    [1, 1, 0],
  ]) {
    await nodes.ownCluster.reviewNextAddress();
    assert.deepEqual(
      given.map(({ paths }) => paths.length),
      checks,
    );
  }
});

test("a command is refused by another cluster behind a proxy that removes Expect", async (context) => {
  const { url } = await Gateway.start(context, other.url);
  const file = clusterFile(temporaryFolder(), [Number(new URL(url).port)]);
  const { stderr } = await murmur(["put", "users", "ada", "x", "--config", file]);
  assert.match(stderr, /belongs to the cluster other, not to demo/);
  assert.equal(await other.db.bucket("users").exists("ada"), false);
});

test("a client stays in its cluster if an address recovers while the check of another is slow", async (context) => {
  const gateways = await Promise.all([Gateway.start(context, ours.url), Gateway.start(context, ours.url)]);
  const { db, warnings } = clientOf(context, { nodes: gateways.map(({ url }) => url), onlyGivenNodes: true });
  await db.ready();
  const { given, ownCluster } = (db as unknown as { shared: { knownNodes: KnownNodes } }).shared.knownNodes;
  await ownCluster.review();
  await ownCluster.reviewNextAddress();
  await ownCluster.reviewNextAddress();

  const [recovering, slow] = given as [Endpoint, Endpoint];
  const silence = { kind: "broken", wasSent: false, reason: "silence" } as const;
  let giveUp = () => {};
  const pending = new Promise((resolve) => {
    giveUp = () => resolve(silence);
  });
  context.mock.method(slow, "askOnNewConnection", () => pending, { times: 1 });
  context.mock.method(recovering, "askOnNewConnection", async () => silence, { times: 1 });
  const review = ownCluster.review();
  await nextTurn();
  await ownCluster.reviewNextAddress();
  giveUp();
  await review;
  assert.equal(warnings(), "");
});
