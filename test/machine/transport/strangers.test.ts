/** Connections from outside the cluster, and from nodes with a wrong configuration, to real nodes. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { afterEach, describe, test } from "node:test";
import { newInstance } from "../../../src/machine/transport/handshake.js";
import { SimRandom } from "../../../src/sim/random.js";
import { NO_BYTES, utf8 } from "../../../src/util/bytes.js";
import { packFrames } from "../../../src/util/frames.js";
import { introduce, knock, partyOf } from "../../cluster/torture/hostile-peer.js";
import { eventually } from "../../eventually.js";
import {
  close,
  closeAll,
  cluster,
  exchange,
  FACTS,
  HOST,
  isConnected,
  listen,
  type Member,
  TEST_LIMITS,
  wire,
} from "./tcp.js";

const random = new SimRandom("strangers");
afterEach(closeAll);

/** Sends `bytes`, and waits until the node closes the connection. */
async function shownTheDoor(port: number, bytes: Uint8Array): Promise<void> {
  const socket = await knock(port);
  socket.resume();
  socket.write(bytes);
  await once(socket, "close");
}

/** A connection that has passed the handshake as `id`, and then sends only what a test writes. */
function silentMember(id: string, to: Member, instance = newInstance(random)): Promise<Socket> {
  return introduce(partyOf(id, instance, FACTS, undefined), to.id, to.port, random);
}

describe("strangers on the peer port", () => {
  const frame = Buffer.concat(packFrames([utf8("hello?")]));
  const claimsMuch = Buffer.from(frame);
  claimsMuch.writeUInt32BE(0xffffffff, 4);
  const damaged = Buffer.from(frame);
  damaged[frame.length - 1] = 0;
  const garbage: ReadonlyArray<readonly [string, Buffer]> = [
    ["random bytes", Buffer.from(Array.from({ length: 500 }, () => random.u32() & 255))],
    ["an HTTP request", Buffer.from("GET / HTTP/1.1\r\nHost: localhost\r\n\r\n")],
    ["a huge claimed length", claimsMuch],
    ["a wrong checksum", damaged],
    ["a frame that is no hello", frame],
    ["a heartbeat", Buffer.concat(packFrames([new Uint8Array(0)]))],
  ];

  test("malformed bytes close only their own connection", async () => {
    const [one, two] = (await cluster(["n1", "n2"])) as [Member, Member];
    for (const [index, [, bytes]] of garbage.entries()) {
      await shownTheDoor(one.port, bytes);
      await eventually(() => one.transport.statistics().connectionsMalformed === index + 1);
      await exchange(two, one);
      await exchange(one, two);
    }
    assert.ok(one.warnings.length > 0 && one.warnings.length < garbage.length, "logged, but not every time");
    assert.match(one.warnings[0]?.sentence ?? "", /did not come from a MurmurDB node/);
  });

  test("malformed bytes from a member close only that connection", async () => {
    const [one, two, three] = (await cluster(["n1", "n2", "n3"])) as [Member, Member, Member];
    await close(three);
    await eventually(() => !isConnected(one, "n3"));
    const socket = await silentMember("n3", one);
    socket.write(damaged);
    await once(socket, "close");
    assert.equal(one.transport.statistics().connectionsMalformed, 1);
    await exchange(two, one);
  });

  test("a connection with an incomplete frame is closed at the deadline", async () => {
    const one = await listen("n1", { limits: { ...TEST_LIMITS, handshakeDeadlineMs: 30 } });
    for (const bytes of [Buffer.alloc(0), frame.subarray(0, 5), frame.subarray(0, frame.length - 1)]) {
      await shownTheDoor(one.port, bytes);
    }
  });

  test("many idle connections do not lock a member out", async () => {
    const limits = { ...TEST_LIMITS, handshakesPendingMax: 4, handshakeDeadlineMs: 60_000 };
    const one = await listen("n1", { limits });
    const two = await listen("n2", { limits });
    const strangers = await Promise.all(Array.from({ length: 12 }, () => knock(one.port)));
    let left = strangers.length;
    for (const socket of strangers) socket.resume().on("close", () => left--);
    await eventually(() => left === 4);
    wire([one, two]);
    await eventually(() => isConnected(two, "n1"));
    await exchange(two, one);
    for (const socket of strangers) socket.destroy();
  });
});

describe("a node that dials another", () => {
  const mistakes = [
    {
      field: "cluster",
      changes: { facts: FACTS.map((fact) => (fact[0] === "cluster" ? (["cluster", "x"] as const) : fact)) },
    },
    {
      field: "layout",
      changes: { facts: FACTS.map((fact) => (fact[0] === "layout" ? (["layout", "x"] as const) : fact)) },
    },
    { field: "partitions", changes: { facts: FACTS.filter(([field]) => field !== "partitions") } },
    { field: "secret", changes: { secret: utf8("a guess") } },
    { field: "secret", changes: {} },
  ];

  for (const [index, { field, changes }] of mistakes.entries()) {
    test(`with a wrong ${field} (${index}) gives up, both sides name the field, and the members continue`, async () => {
      const secret = field === "secret" ? utf8("the secret of the cluster") : undefined;
      const [one, two] = (await cluster(["n1", "n2"], { secret })) as [Member, Member];
      const newcomer = await listen("n3", changes);
      wire([one, two, newcomer]);
      await eventually(() => newcomer.verdicts.length > 0 && one.warnedOf(field) !== undefined);
      assert.equal(newcomer.verdicts[0]?.field, field);
      const here = newcomer.warnedOf(field)?.facts;
      const there = one.warnedOf(field)?.facts;
      assert.ok(here !== undefined && there !== undefined);
      assert.equal(there.peer, "n3");
      await exchange(one, two);
      assert.deepEqual([one.verdicts, two.verdicts], [[], []]);
      assert.ok(!isConnected(newcomer, "n1") && !isConnected(one, "n3"));
    });
  }

  test("with an id that is in use gives up, and the other node with that id continues", async () => {
    const limits = { ...TEST_LIMITS, peerSilenceMsMax: 100, pingIntervalMs: 50 };
    const [one, two] = (await cluster(["n1", "n2"], { limits })) as [Member, Member];
    const double = await listen("n2", { limits });
    double.transport.setPeers([{ id: "n1", host: HOST, port: one.port }]);
    await eventually(() => double.verdicts.length > 0);
    assert.equal(double.verdicts[0]?.field, "node id");
    assert.equal(one.warnedOf("node id")?.facts.peer, "n2");
    await exchange(two, one);
    assert.deepEqual([one.verdicts, two.verdicts], [[], []]);
  });

  test("names the address that does not answer, as behind a firewall", async () => {
    const silent = createServer().listen(0, HOST);
    await once(silent, "listening");
    const { port } = silent.address() as AddressInfo;
    const one = await listen("n1", { limits: { ...TEST_LIMITS, handshakeDeadlineMs: 10, peerSilenceMsMax: 20 } });
    one.transport.setPeers([{ id: "n2", host: HOST, port }]);
    await eventually(() => one.warnings.length > 0);
    silent.close();
    assert.equal(
      one.warnings[0]?.sentence,
      `cannot connect to n2 at ${HOST}:${port}: no answer; is this port open between the hosts?`,
    );
  });

  test("without being a member is refused because of its id", async () => {
    const [one] = (await cluster(["n1", "n2"])) as [Member, Member];
    const foreigner = await listen("n9", { limits: { ...TEST_LIMITS, peerSilenceMsMax: 100, pingIntervalMs: 50 } });
    foreigner.transport.setPeers([{ id: "n1", host: HOST, port: one.port }]);
    await eventually(() => foreigner.verdicts.length > 0);
    assert.deepEqual(foreigner.verdicts[0], { peer: "n1", field: "node id", ours: "n9", theirs: "one of n2" });
  });

  test("does not give up because a stranger claims to be accepted by others", async () => {
    const [alone] = (await cluster(["n1"], { limits: { ...TEST_LIMITS, handshakeDeadlineMs: 2000 } })) as [Member];
    const facts = FACTS.map((fact) => (fact[0] === "cluster" ? (["cluster", "x"] as const) : fact));
    const stranger = { ...partyOf("n2", newInstance(random), facts, undefined), isSettled: () => true };
    await assert.rejects(introduce(stranger, alone.id, alone.port, random));
    await eventually(() => alone.warnedOf("cluster") !== undefined);
    // A silent connection is closed later than a verdict would come.
    await shownTheDoor(alone.port, NO_BYTES);
    assert.deepEqual(alone.verdicts, []);
  });

  test("at a wrong address notices the other id", async () => {
    const [one, two] = (await cluster(["n1", "n2"])) as [Member, Member];
    one.transport.setPeers([
      { id: "n2", host: HOST, port: two.port },
      { id: "n3", host: HOST, port: two.port },
    ]);
    await eventually(() => one.warnedOf("node id") !== undefined && two.warnedOf("node id") !== undefined);
    assert.equal(
      one.warnedOf("node id")?.sentence,
      "no connection with n3: the node id at the address of n3 is n2; that ends by itself if DNS still has an old address; otherwise correct the addresses in the cluster file",
    );
    assert.match(two.warnedOf("node id")?.sentence ?? "", /ends by itself/);
    assert.deepEqual(one.verdicts, []);
    await exchange(one, two);
  });

  test("advises to replace a member only if the node at its address is no member", async () => {
    const [one, two] = (await cluster(["n1", "n2"])) as [Member, Member];
    one.transport.setPeers([{ id: "n3", host: HOST, port: two.port }]);
    await eventually(() => one.warnings.some(({ sentence }) => sentence.includes("`murmur layout replace n3 n2`")));
  });

  test("after it was killed and restarted is accepted, although its old connection was never closed", async () => {
    const limits = { ...TEST_LIMITS, peerSilenceMsMax: 60, pingIntervalMs: 20, handshakeVerdictMs: 5000 };
    const one = await listen("n1", { limits });
    const two = await listen("n2", { limits });
    one.transport.setPeers([{ id: "n2", host: HOST, port: two.port }]);
    const stale = await silentMember("n2", one);
    two.transport.setPeers([{ id: "n1", host: HOST, port: one.port }]);
    await eventually(() => isConnected(two, "n1"));
    assert.ok(one.warnedOf("node id") !== undefined, "it was refused while the old one might have lived");
    await exchange(two, one);
    assert.deepEqual(two.verdicts, []);
    stale.destroy();
  });

  test("and vanishes is noticed, and found again", async () => {
    const limits = { ...TEST_LIMITS, peerSilenceMsMax: 60, pingIntervalMs: 20 };
    const one = await listen("n1", { limits });
    const two = await listen("n2", { limits });
    // A connection that can drop everything without closing.
    let isDead = false;
    const proxy = createServer((near) => {
      const far = connect(two.port, HOST);
      for (const [from, to] of [
        [near, far],
        [far, near],
      ] as const) {
        from.on("data", (chunk) => isDead || to.write(chunk));
        from.on("error", () => {}).on("close", () => to.destroy());
      }
    });
    proxy.listen(0, HOST).unref();
    await once(proxy, "listening");
    const address = proxy.address();
    assert.ok(address !== null && typeof address === "object");
    two.transport.setPeers([{ id: "n1", host: HOST, port: one.port }]);
    one.transport.setPeers([{ id: "n2", host: HOST, port: address.port }]);
    await eventually(() => isConnected(one, "n2"));
    isDead = true;
    await eventually(() => !isConnected(one, "n2"));
    isDead = false;
    await eventually(() => isConnected(one, "n2"));
    await exchange(one, two);
  });
});
