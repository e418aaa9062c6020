/** What the adapters must not lose or repeat: edits of any origin, history, text beside a faulty update, and broadcasts. */
import assert from "node:assert/strict";
import type { EventEmitter } from "node:events";
import { createRequire } from "node:module";
import { after, describe, type TestContext, test } from "node:test";
import { promisify } from "node:util";
import { type Connection, type Document, Hocuspocus, IncomingMessage, MessageType } from "@hocuspocus/server";
import { Awareness, applyAwarenessUpdate, encodeAwarenessUpdate } from "y-protocols/awareness";
import * as Y from "yjs";
import { MurmurClient, type MurmurError, TimeoutError } from "../../../src/client/client.js";
import { Murmur } from "../../../src/client/documents/hocuspocus.js";
import { MurmurPubSub, MurmurShareDB } from "../../../src/client/documents/sharedb.js";
import { YjsStore } from "../../../src/client/documents/yjs.js";
import { eventually } from "../../eventually.js";
import { startCluster } from "../../patient-cluster.js";
import { BUCKETS, faultyTyping, textOf, updatesOf } from "./harness.js";

const limits = { requestDeadlineMs: 10_000 };
const cluster = await startCluster({ nodes: 1, replication: 1, buckets: BUCKETS, durability: "os", limits });
const clients: MurmurClient[] = [];
after(async () => {
  await Promise.all(clients.map((each) => each.close()));
  await cluster.stop();
});

function newClient(): MurmurClient {
  clients.push(new MurmurClient({ nodes: cluster.urls, timeoutMs: 10_000 }));
  return clients.at(-1) as MurmurClient;
}

const client = newClient();
const store = new YjsStore({ client });
const stored = async (name: string) => textOf(await store.load(name));
const updateOf = (text: string) => updatesOf([text])[0] as Uint8Array;
const REDIS_ORIGIN = { source: "redis" };

/** An update that is large enough to be folded at once. */
function largeUpdate(): Uint8Array {
  const doc = new Y.Doc();
  doc.getText("import").insert(0, "x".repeat(20_000));
  return Y.encodeStateAsUpdate(doc);
}

describe("Yjs", () => {
  for (const origin of ["remote", null]) {
    test(`a change is stored although it has the origin of open, ${origin}`, async () => {
      const doc = new Y.Doc();
      const binding = await store.open(`origin ${origin}`, doc, { origin });
      await binding.apply(updateOf("a"), origin);
      doc.transact(() => doc.getText("text").insert(1, "b"), origin);
      await binding.close();
      assert.equal(await stored(`origin ${origin}`), "ab");
    });
  }

  test("what listeners write while a stored update is applied is stored", async () => {
    await store.append("derived", updateOf("a"));
    const doc = new Y.Doc();
    const derived = doc.getMap("derived");
    doc.getText("text").observe((_event, { origin }) => doc.transact(() => derived.set("after", 1), origin));
    doc.once("beforeTransaction", () => derived.set("before", 1));
    await (await store.open("derived", doc)).close();
    assert.deepEqual((await store.load("derived")).getMap("derived").toJSON(), { before: 1, after: 1 });
  });

  test("faulty updates are refused; one that release 0.2.0 has stored is left out until it comes again", async () => {
    const { first, second, faulty } = faultyTyping();
    const codes = new Set<string>();
    const watched = new YjsStore({ client, onError: (error) => codes.add((error as MurmurError).code) });
    const binding = await watched.open("faulty", new Y.Doc());
    for (const update of [faulty, Y.convertUpdateFormatV1ToV2(first)]) {
      await assert.rejects(binding.apply(update), { code: "bad-request" });
      await assert.rejects(watched.append("faulty", update), { code: "bad-request" });
    }
    const sibling = [Uint8Array.of(1, 0, 0, 0, 0, 0, 0), Y.mergeUpdates([updateOf("good"), first, faulty])];
    await client.bucket("recent").put("faulty", Buffer.concat(sibling));
    assert.equal(textOf(await watched.load("faulty")), "good");
    assert.deepEqual([...codes], ["faulty-update"]);
    await watched.append("faulty", largeUpdate());
    await binding.apply(second);
    await binding.close();
    const doc = await store.load("faulty");
    assert.deepEqual([textOf(doc), doc.getText("other").toString()], ["good", "ab"]);
  });

  test("an idle document is not applied again", async (context) => {
    await store.append("idle", updateOf("a"));
    const own = newClient();
    const doc = new Y.Doc();
    const binding = await new YjsStore({ client: own, pollMs: 5 }).open("idle", doc);
    const onTransaction = context.mock.fn();
    doc.on("afterTransaction", onTransaction);
    const get = context.mock.method(own.bucket("recent"), "get");
    await eventually(() => get.mock.callCount() > 3);
    await binding.close();
    assert.equal(onTransaction.mock.callCount(), 0);
  });
});

describe("the history of a Yjs document", () => {
  /** Types a first version and replaces it. Returns the snapshot of the first. */
  function twoVersions(doc: Y.Doc): Y.Snapshot {
    doc.getText("text").insert(0, "first");
    const snapshot = Y.snapshot(doc);
    doc.getText("text").delete(0, 5);
    return snapshot;
  }

  async function written(name: string, doc: Y.Doc): Promise<Y.Snapshot> {
    const binding = await store.open(name, doc);
    const snapshot = twoVersions(doc);
    await binding.close();
    return snapshot;
  }

  /** The version of the snapshot, after a fold by a writer that knows nothing of the history. */
  async function afterFold(name: string, snapshot: Y.Snapshot): Promise<string> {
    await new YjsStore({ client, gc: true }).append(name, largeUpdate());
    return textOf(Y.createDocFromSnapshot(await store.load(name, new Y.Doc({ gc: false })), snapshot));
  }

  const KEEPING = {
    gc: { gc: false },
    never: { gcFilter: () => false },
    some: { gcFilter: (item: Y.Item) => item.length > 9 },
  };
  for (const [name, options] of Object.entries(KEEPING)) {
    test(`is kept by all writers: ${name}`, async () => {
      assert.equal(await afterFold(name, await written(name, new Y.Doc(options))), "first");
    });
  }

  test("of an offline client is kept by a server whose own document would collect it", async () => {
    await (await store.open("noted", new Y.Doc({ gc: false }))).close();
    const servers = { noted: store, "by the store": new YjsStore({ client, gc: false }) };
    for (const [name, server] of Object.entries(servers)) {
      const offline = new Y.Doc({ gc: false });
      const snapshot = twoVersions(offline);
      const binding = await server.open(name, new Y.Doc());
      await binding.apply(Y.encodeStateAsUpdate(offline));
      await binding.close();
      assert.equal(await afterFold(name, snapshot), "first", name);
    }
  });

  test("comes along with the initial content", async () => {
    const old = new Y.Doc({ gc: false });
    const snapshot = twoVersions(old);
    const initial = (doc: Y.Doc) => Y.applyUpdate(doc, Y.encodeStateAsUpdate(old));
    await (await store.open("moved", new Y.Doc({ gc: false }), { initial })).close();
    assert.equal(await afterFold("moved", snapshot), "first");
  });

  test("is kept without a note, as release 0.2.0 has stored it, by acceptLoss and by a fold", async () => {
    const snapshot = await written("unnoted", new Y.Doc({ gc: false }));
    const forget = () => client.bucket("folded").delete("unnoted", { sort: "history" });
    await forget();
    await store.acceptLoss("unnoted");
    await new YjsStore({ client, gc: false }).append("unnoted", largeUpdate());
    await forget();
    assert.equal(await afterFold("unnoted", snapshot), "first");
  });

  test("is dropped by default, also under the name of a deleted document that had kept it", async () => {
    await written("again", new Y.Doc({ gc: false }));
    await store.delete("again");
    assert.equal(await afterFold("again", await written("again", new Y.Doc())), "");
  });
});

describe("Hocuspocus", () => {
  /** A server of its own with the document open, and one connection that notes the stateless messages. */
  async function opened(context: TestContext, name: string, own = newClient()) {
    const errors: Error[] = [];
    const murmur = new Murmur({ client: own, onError: (error) => errors.push(error) });
    const direct = await new Hocuspocus({ extensions: [murmur] }).openDirectConnection(name);
    const document = direct.document as Document;
    context.after(() => document.destroy());
    const heard: string[] = [];
    const sendStateless = (payload: string) => heard.push(payload);
    const send = (bytes: Uint8Array) => {
      const message = new IncomingMessage(bytes);
      message.readVarString();
      if (message.readVarUint() === MessageType.Stateless) sendStateless(message.readVarString());
    };
    const connection = { messageAddress: name, send, sendStateless };
    context.mock.method(document, "getConnections", () => [connection as unknown as Connection]);
    return { murmur, direct, document, heard, errors };
  }

  test("text and cursors that come from the extension for Redis are stored and shared", async (context) => {
    const near = await opened(context, "redis");
    const far = await opened(context, "redis");
    Y.applyUpdate(near.document, updateOf("a"), REDIS_ORIGIN);
    await eventually(() => textOf(far.document) === "a");
    const awareness = new Awareness(new Y.Doc());
    context.after(() => awareness.destroy());
    awareness.setLocalState({ user: "ada" });
    applyAwarenessUpdate(near.document.awareness, encodeAwarenessUpdate(awareness, [awareness.clientID]), REDIS_ORIGIN);
    await eventually(() => far.document.awareness.getStates().has(awareness.clientID));
  });

  test("broadcasts keep their order, a filtered one stays at its server, and a failure is told", async (context) => {
    const warned = context.mock.method(process, "emitWarning", () => {});
    const own = newClient();
    const near = await opened(context, "stateless", own);
    const far = await opened(context, "stateless");
    const words = Array.from({ length: 50 }, (_, index) => String(index));
    near.document.broadcastStateless("for owners", () => false);
    for (const word of words) near.document.broadcastStateless(word);
    await eventually(() => far.heard.length >= words.length);
    assert.deepEqual([near.heard, far.heard], [words, words]);
    assert.match(String(warned.mock.calls[0]?.arguments[0]), /only the connections of this server/);
    context.mock.method(own, "publish", () => Promise.reject(new TimeoutError({ code: "timeout", detail: "" })));
    near.document.broadcastStateless("lost");
    await eventually(() => near.errors.length === 1);
  });

  test("broadcasts share messages", async (context) => {
    const words = Array.from({ length: 20 }, (_, index) => String(index));
    const own = newClient();
    const near = await opened(context, "batches", own);
    const far = await opened(context, "batches");
    const publish = context.mock.method(own, "publish");
    await eventually(async () => {
      publish.mock.resetCalls();
      far.heard.length = 0;
      for (const word of words) near.document.broadcastStateless(word);
      await eventually(() => far.heard.length === words.length);
      return publish.mock.callCount() === 1;
    });
    assert.deepEqual(far.heard, words);
  });

  test("a direct connection rejects a change that is not stored, also beside another connection", async (context) => {
    context.mock.method(console, "error", () => {});
    const own = newClient();
    // The first connection is opened before Hocuspocus has called any hook.
    const { direct: first } = await opened(context, "unstored", own);
    const second = await first.instance.openDirectConnection("unstored");
    const pay = (doc: Y.Doc) => doc.getText("text").insert(0, "paid");
    await second.transact(pay);
    assert.equal(textOf(await new YjsStore({ client: own }).load("unstored")), "paid");
    await own.close();
    for (const direct of [first, second]) await assert.rejects(direct.transact(pay), { code: "closed" });
    for (const direct of [first, second]) await assert.rejects(direct.disconnect(), { code: "closed" });
  });

  test("a closed client is an error for a direct connection, and no unhandled rejection for others", async (context) => {
    context.mock.method(console, "error", () => {});
    const own = newClient();
    const { murmur, direct, document, errors } = await opened(context, "closed", own);
    const onStore = context.mock.method(murmur, "onStoreDocument");
    await own.close();
    document.transact(() => document.getText("text").insert(0, "x"), { socketId: "a connection" });
    await eventually(() => onStore.mock.callCount() === 1 && !document.saveMutex.isLocked());
    await assert.rejects(direct.disconnect(), { code: "closed" });
    assert.equal(direct.instance.getDocumentsCount(), 0);
    assert.equal((errors[0] as MurmurError).code, "closed");
  });
});

describe("ShareDB", () => {
  const { PubSub } = createRequire(import.meta.url)("sharedb");
  type Callback = (error?: Error | null) => void;
  interface Inner extends EventEmitter {
    _subscribe(channel: string, callback: Callback): void;
    _publish(channels: string[], data: unknown, callback: Callback): void;
  }

  function serve(own = newClient()) {
    const errors: Error[] = [];
    const db = new MurmurShareDB({ client: own, onError: (error) => errors.push(error) });
    const pubsub = new MurmurPubSub({ db }) as unknown as Inner;
    const publish = (data: unknown) => promisify(pubsub._publish).call(pubsub, ["notes.a"], data);
    return { db, pubsub, publish, errors };
  }

  test("calls of _subscribe at once, as versions 5 and 6 make them, share one subscription", async (context) => {
    const one = serve();
    const other = serve();
    const emit = context.mock.method(PubSub.prototype, "_emit", function (this: unknown, _: string, data: unknown) {
      return this === other.pubsub ? data : [];
    });
    await Promise.all([1, 2, 3].map(() => promisify(other.pubsub._subscribe).call(other.pubsub, "notes.a")));
    for (const word of ["first", "last"]) await one.publish(word);
    const heard = () => emit.mock.calls.flatMap(({ result }: { result: unknown }) => result);
    await eventually(() => heard().includes("last"));
    assert.deepEqual(heard(), ["first", "last"]);
  });

  test("a closed client goes to onError, and not to the event that would end the process", async () => {
    const { db, publish, errors } = serve();
    await db.client.close();
    await publish("late");
    assert.equal((errors[0] as MurmurError).code, "closed");
  });

  test("of one server's commits of the same version, only one goes to the store", async (context) => {
    const { db } = serve();
    const compareAndSet = context.mock.method(db.heads, "compareAndSet");
    const commit = (data: number) =>
      promisify(db.commit).call(
        db,
        "notes",
        "raced",
        { v: 0 },
        { id: "raced", v: 1, type: "json0", data, m: null },
        null,
      );
    assert.deepEqual(await Promise.all([1, 2, 3].map(commit)), [true, false, false]);
    assert.equal(compareAndSet.mock.callCount(), 1);
  });
});
