/** The adapters for Yjs, Hocuspocus and ShareDB, on one cluster of real nodes. */
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import type { EventEmitter } from "node:events";
import { createRequire } from "node:module";
import { after, describe, mock, test } from "node:test";
import { promisify } from "node:util";
import { HocuspocusProvider, HocuspocusProviderWebsocket } from "@hocuspocus/provider";
import type { ServerConfiguration } from "@hocuspocus/server";
import * as Y from "yjs";
import { MurmurClient, TimeoutError } from "../../../src/client/client.js";
import { Murmur, type MurmurOptions } from "../../../src/client/documents/hocuspocus.js";
import { MurmurPubSub, MurmurShareDB } from "../../../src/client/documents/sharedb.js";
import { YjsStore } from "../../../src/client/documents/yjs.js";
import { eventually } from "../../eventually.js";
import { PATIENCE_MS } from "../../patience.js";
import { startCluster } from "../../patient-cluster.js";
import { BUCKETS, listening, Typist, textOf, updatesOf } from "./harness.js";

const cluster = await startCluster({
  buckets: { ...BUCKETS, brief: { type: "siblings", ttl: "1h" } },
  durability: "os",
});
const endings: (() => unknown)[] = [];
const clients: MurmurClient[] = [];
after(async () => {
  for (const end of endings.reverse()) await end();
  await Promise.all(clients.map((each) => each.close()));
  await cluster.stop();
});

function newClient(): MurmurClient {
  clients.push(new MurmurClient({ nodes: cluster.urls, timeoutMs: PATIENCE_MS }));
  return clients.at(-1) as MurmurClient;
}

const client = newClient();
const onError = () => {};
/** So long that only a message can have brought a change. */
const NEVER_MS = 3_600_000;
const store = new YjsStore({ client, onError, pollMs: NEVER_MS });
const stored = async (name: string) => textOf(await store.load(name));
/** Text that does not deflate below three quarters. */
const noise = (seed: string, bytes: number) =>
  createHash("shake256", { outputLength: bytes }).update(seed).digest("base64");
const cellsOf = async (name: string) =>
  (await client.bucket("folded").range(name, { consistency: "ALL" })).cells.map(({ sort }) => sort);

describe("Yjs", () => {
  test("another document that is loaded into an open one is stored with it", async () => {
    for (const update of updatesOf("form")) await store.append("template", update);
    const doc = new Y.Doc();
    const binding = await store.open("from template", doc);
    await store.load("template", doc);
    await binding.close();
    assert.equal(await stored("from template"), "form");
  });

  test("an update from elsewhere that has waited for a stored one is stored too", async () => {
    const [first, second] = updatesOf("ab") as [Uint8Array, Uint8Array];
    await store.append("released", first);
    const doc = new Y.Doc();
    Y.applyUpdate(doc, second);
    await (await store.open("released", doc)).close();
    assert.equal(await stored("released"), "ab");
  });

  test("wrong buckets and arguments are refused, with the remedy", async () => {
    const [update] = updatesOf("a") as [Uint8Array];
    const lacking = new YjsStore({ client, buckets: { recent: "brief", folded: "mine" } });
    const lines = /\n {2}brief: \{ type: siblings \}\n {2}mine: \{ type: row, writes: agreed \}\n/;
    await assert.rejects(lacking.append("a", update), { code: "wrong-buckets", message: lines });
    await assert.rejects(store.append("a", Buffer.from("not an update")), /takes an update of Yjs/);
    await assert.rejects(store.append("", update), /document's name/);
    await assert.rejects(store.load("a", {} as Y.Doc), /npm ls yjs/);
    assert.throws(() => new YjsStore(client as never), /needs a client/);
    await client.bucket("recent").put("foreign", "text");
    await assert.rejects(store.load("foreign"), { code: "not-a-document" });
  });

  test("the updates of several servers are all kept, in few siblings and one cell", async () => {
    const lines = (server: number) => Array.from({ length: 40 }, (_, line) => `<${server}.${line}>`.padEnd(400, "."));
    await Promise.all(
      [0, 1, 2].map(async (server) => {
        const own = new YjsStore({ client, onError });
        for (const update of updatesOf(lines(server))) await own.append("many", update);
      }),
    );
    assert.equal(new Set((await stored("many")).match(/<.*?>/g)).size, 120);
    // Joins and folds go on after the last update is acknowledged.
    await eventually(async () => (await client.bucket("recent").get("many")).values.length <= 36);
    await eventually(async () => (await cellsOf("many")).join() === "head");
  });

  test("a document beyond 1 MiB has pieces, loses those of earlier folds, and can be deleted", async () => {
    const texts = [noise("a", 1_100_000), noise("b", 20_000), noise("c", 20_000)];
    const [first, ...others] = texts.map((text) => updatesOf([text])[0] as Uint8Array);
    await store.append("large", first as Uint8Array);
    await Promise.all(others.map((update) => new YjsStore({ client }).append("large", update)));
    const text = await stored("large");
    assert.ok(texts.every((each) => text.includes(each)));
    await store.append("large", others[0] as Uint8Array);
    await eventually(async () => (await cellsOf("large")).length === 2);
    assert.equal(await stored("large"), text);

    await client.bucket("folded").delete("large", { sort: (await cellsOf("large"))[0] });
    await assert.rejects(store.load("large"), { code: "incomplete-document", message: /a piece of it is missing/ });
    await store.delete("large");
    assert.equal(await stored("large"), "");
  });

  test("a marker that is ahead of its head is reported, until the loss is accepted", async () => {
    const folded = client.bucket("folded");
    const [first, second] = updatesOf(["a".repeat(20_000), "b".repeat(20_000)]) as [Uint8Array, Uint8Array];
    await store.append("ahead", first);
    const { value: earlier } = await folded.get("ahead", { sort: "head" });
    await store.append("ahead", second);
    await folded.put("ahead", earlier, { sort: "head" });
    await assert.rejects(store.load("ahead"), { code: "incomplete-document", message: /acceptLoss/ });
    await assert.rejects(store.append("ahead", first), { code: "incomplete-document" });
    await store.acceptLoss("ahead");
    assert.equal(await stored("ahead"), "a".repeat(20_000));
  });

  test("open documents follow each other, get the initial text once, and bring what they had", async () => {
    const docs = [new Y.Doc(), new Y.Doc(), new Y.Doc()] as const;
    docs[2].getMap("own").set("kept", true);
    const initial = (doc: Y.Doc) => doc.getText("text").insert(0, "once");
    const bindings = await Promise.all(docs.map((doc) => store.open("open", doc, { initial })));
    docs[0].getText("text").insert(4, "!");
    await eventually(() => docs.every((doc) => textOf(doc) === "once!" && doc.getMap("own").get("kept") === true));
    await Promise.all(bindings.map((binding) => binding.close()));
    const { context } = await client.bucket("recent").get("open");
    await (await store.open("open", docs[0], { initial })).close();
    assert.equal((await client.bucket("recent").get("open")).context, context, "opening it again stores nothing");
  });

  test("without messages, an open document is read at intervals", async () => {
    const silent = newClient();
    mock.method(silent, "publish", async () => {});
    const doc = new Y.Doc();
    await new YjsStore({ client, pollMs: 50 }).open("polled", doc);
    await new YjsStore({ client: silent }).append("polled", updatesOf("x")[0] as Uint8Array);
    await eventually(() => textOf(doc) === "x");
    doc.destroy();
  });
});

describe("Hocuspocus", () => {
  async function serve(configuration: Partial<ServerConfiguration> = {}, options: Partial<MurmurOptions> = {}) {
    const extensions = [new Murmur({ client, onError, pollMs: NEVER_MS, ...options })];
    const served = await listening({ ...configuration, extensions });
    endings.push(() => served.server.destroy());
    return served;
  }

  async function typistAt(url: string, name: string): Promise<Typist> {
    const typist = new Typist(name).connect(url);
    endings.push(() => typist.leave());
    await eventually(() => typist.isIdle || typist.state === "refused");
    return typist;
  }

  test("what is read-only, refused by the application or malformed is not stored", async (context) => {
    const logged = context.mock.method(console, "error", () => {});
    const { url } = await serve({
      async onAuthenticate({ documentName, connectionConfig }) {
        connectionConfig.readOnly = documentName === "read-only";
      },
      async beforeHandleMessage({ update }) {
        if (Buffer.from(update).includes("forbidden")) throw new Error("no");
      },
    });
    const cases = {
      "read-only": updatesOf("a"),
      refused: updatesOf(["forbidden"]),
      malformed: [Buffer.from("nonsense")],
    };
    for (const [name, [update]] of Object.entries(cases)) {
      const typist = await typistAt(url, name);
      const { acks } = typist;
      typist.sendUpdate(update as Uint8Array);
      await eventually(() => typist.isIdle || typist.state === "refused");
      assert.deepEqual([typist.acks, await stored(name)], [acks, ""], name);
    }
    const lacking = await serve({}, { buckets: { recent: "mine" } });
    assert.equal((await typistAt(lacking.url, "any")).state, "refused");
    assert.match(logged.mock.calls.map((call) => call.arguments.join(" ")).join(), /mine: \{ type: siblings \}/);
  });

  test("an update that lacks an earlier one is stored, and so is the change of a direct connection", async () => {
    const { server, url } = await serve();
    const [first, second] = updatesOf("ab") as [Uint8Array, Uint8Array];
    const typist = await typistAt(url, "pending");
    typist.sendUpdate(second);
    await eventually(() => typist.isIdle);
    await store.append("pending", first);
    assert.equal(await stored("pending"), "ab");

    const direct = await server.hocuspocus.openDirectConnection("direct");
    await direct.transact((doc) => doc.getText("text").insert(0, "x"));
    await direct.disconnect();
    assert.equal(await stored("direct"), "x");
  });

  test("providers at two servers share text, cursors and stateless messages", async () => {
    const heard: string[] = [];
    const provide = async (user: string) => {
      const { server, url } = await serve({}, { initial: (doc, name) => doc.getText("text").insert(0, name) });
      const websocketProvider = new HocuspocusProviderWebsocket({ url });
      const onStateless = ({ payload }: { payload: string }) => heard.push(`${user} ${payload}`);
      const provider = new HocuspocusProvider({ name: "shared", websocketProvider, onStateless });
      provider.attach();
      provider.setAwarenessField("user", user);
      const leave = () => [provider.destroy(), websocketProvider.destroy()];
      endings.push(leave);
      await eventually(() => provider.isSynced);
      const users = () =>
        [...(provider.awareness?.getStates().values() ?? [])]
          .map((state) => state.user)
          .sort()
          .join();
      return { server, provider, users, leave };
    };
    const ada = await provide("ada");
    const eve = await provide("eve");
    ada.provider.document.getText("text").insert(0, "a ");
    await eventually(() => textOf(eve.provider.document) === "a shared");
    await eventually(() => ada.users() === "ada,eve" && eve.users() === "ada,eve");
    ada.server.hocuspocus.documents.get("shared")?.broadcastStateless("hi");
    await eventually(() => heard.sort().join() === "ada hi,eve hi");
    eve.leave();
    await eventually(() => ada.users() === "ada" && eve.server.hocuspocus.getDocumentsCount() === 0);
  });

  test("an editor sees the updates that wait for the store, which share a put and are acknowledged later", async (context) => {
    const slow = newClient();
    const { url } = await serve({}, { client: slow });
    const [writer, reader] = [await typistAt(url, "live"), await typistAt(url, "live")];
    const { acks } = writer;
    const recent = slow.bucket("recent");
    const put = recent.put.bind(recent);
    const { promise: isReleased, resolve: release } = Promise.withResolvers<void>();
    const held = context.mock.method(recent, "put", async (...args: Parameters<typeof put>) => {
      await isReleased;
      return put(...args);
    });
    for (const letter of "hello world") writer.text.insert(writer.text.length, letter);
    await eventually(() => textOf(reader.doc) === "hello world");
    assert.equal(writer.acks, acks);
    release();
    await eventually(() => writer.isIdle);
    assert.deepEqual([writer.acks - acks, await stored("live")], [11, "hello world"]);
    assert.ok(held.mock.callCount() <= 3, `${held.mock.callCount()} puts`);
  });

  test("an update that a closed client cannot store is not acknowledged, and its editor is sent away", async (context) => {
    context.mock.method(console, "error", () => {});
    const own = newClient();
    const { url } = await serve({}, { client: own, onError: () => {} });
    const typist = await typistAt(url, "too-late");
    const { acks } = typist;
    await own.close();
    typist.text.insert(0, "x");
    await eventually(() => typist.state === "away");
    assert.equal(typist.acks, acks);
  });

  test("a writer stays connected while one update above the limit for outages is being stored", async (context) => {
    const slow = newClient();
    const { server, url } = await serve({}, { client: slow });
    const typist = await typistAt(url, "large");
    const recent = slow.bucket("recent");
    const put = recent.put.bind(recent);
    const { promise: isReleased, resolve: release } = Promise.withResolvers<void>();
    const held = context.mock.method(recent, "put", async (...args: Parameters<typeof put>) => {
      await isReleased;
      return put(...args);
    });
    typist.text.insert(0, "y".repeat(17 * 2 ** 20));
    await eventually(() => held.mock.callCount() > 0);
    const [connection] = server.hocuspocus.documents.get("large")?.getConnections() ?? [];
    assert.ok(connection);
    const close = context.mock.method(connection.webSocket, "close");
    typist.text.insert(0, "z");
    await eventually(() => connection.document.getText("text").length > 17 * 2 ** 20);
    release();
    assert.equal(close.mock.callCount(), 0);
    await eventually(() => typist.isIdle);
    assert.equal((await stored("large")).slice(0, 2), "zy");
  });

  test("in an outage nothing is acknowledged and nothing opens empty; afterwards all goes on", async (context) => {
    context.mock.method(console, "error", () => {});
    const cutOff = newClient();
    const failed = new Set<string>();
    const { url } = await serve({}, { client: cutOff, onError: (_error, name) => failed.add(name) });
    await store.append("later", updatesOf("l")[0] as Uint8Array);
    const typist = await typistAt(url, "outage");
    const { acks } = typist;
    const put = mock.method(cutOff.bucket("recent"), "put");
    const get = mock.method(cutOff.bucket("recent"), "get");
    for (const each of [put, get])
      each.mock.mockImplementation(() => Promise.reject(new TimeoutError({ code: "timeout", detail: "" })));
    typist.text.insert(0, "x");
    const late = new Typist("later").connect(url);
    endings.push(() => late.leave());
    await eventually(() => put.mock.callCount() > 2 && failed.has("later"));
    assert.deepEqual([typist.acks, late.state], [acks, "connecting"]);
    for (const text of ["y".repeat(17 * 2 ** 20), "z"]) typist.text.insert(1, text);
    await eventually(() => typist.state === "away");
    for (const each of [put, get]) each.mock.restore();
    await eventually(() => (typist.state === "away" ? typist.connect(url) : typist).isIdle);
    await eventually(() => textOf(late.doc) === "l");
    assert.equal((await stored("outage")).slice(0, 3), "xzy");
  });
});

type Callback = (error?: Error) => void;

interface Doc extends EventEmitter {
  readonly data: { readonly text: string };
  create(data: unknown, done: Callback): void;
  subscribe(done: Callback): void;
  submitOp(op: unknown, done: Callback): void;
}

interface Backend {
  connect(): {
    get(collection: string, id: string): Doc;
    createFetchQuery(collection: string, query: object, options: null, done: Callback): void;
  };
  close(done: Callback): void;
}

/** ShareDB's own suite for adapters runs on the packed package: see .ci/peers. */
describe("ShareDB", () => {
  const ShareDB: new (options: object) => Backend = createRequire(import.meta.url)("sharedb");
  const type = (doc: Doc, si: string) => promisify(doc.submitOp).call(doc, [{ p: ["text", 0], si }]);

  function serve(pollMs = NEVER_MS) {
    const db = new MurmurShareDB({ client: newClient(), onError });
    const backend = new ShareDB({ db, pubsub: new MurmurPubSub({ db, pollMs }) });
    endings.push(() => promisify(backend.close).call(backend));
    const open = async (id: string, isCreated = false) => {
      const doc = backend.connect().get("notes.of", id);
      if (isCreated) await promisify(doc.create).call(doc, { text: "" });
      await promisify(doc.subscribe).call(doc);
      return doc;
    };
    return { db, backend, open };
  }

  test("writers at two servers end with the same text", async () => {
    const docs = [await serve().open("both", true), await serve().open("both")];
    const halves = ["\ud83d", "b"];
    await Promise.all(
      docs.map(async (doc, index) => {
        for (let count = 0; count < 10; count++) await type(doc, halves[index] as string);
      }),
    );
    await eventually(() => docs.every(({ data }) => data.text.length === 20));
    assert.deepEqual(docs[0]?.data, docs[1]?.data);
  });

  for (const fate of ["applied", "lost", "beaten"]) {
    test(`a commit with an unknown outcome counts once, if it was ${fate}`, async () => {
      const { db, open } = serve();
      const writer = await open(fate, true);
      const watcher = await serve().open(fate);
      const compareAndSet = db.heads.compareAndSet.bind(db.heads);
      mock.method(db.heads, "compareAndSet").mock.mockImplementationOnce(async (...words) => {
        if (fate === "applied") await compareAndSet(...words);
        if (fate !== "lost") await type(watcher, "w");
        throw new TimeoutError({ code: "timeout", detail: "no answer", mayHaveApplied: true });
      });
      await type(writer, "a");
      const letters = fate === "lost" ? "a" : "aw";
      await eventually(() => [writer, watcher].every(({ data }) => [...data.text].sort().join("") === letters));
    });
  }

  test("operations whose messages are lost reach subscribers all the same", async () => {
    const silent = serve();
    mock.method(silent.db.client, "publish", async () => {});
    const writer = await silent.open("silent", true);
    const watcher = await serve(50).open("silent");
    for (const letter of "abc") await type(writer, letter);
    await eventually(() => watcher.data.text === "cba");
  });

  test("a head that is ahead of its operations, queries and a document above 1 MiB are errors that say so", async () => {
    const { db, backend, open } = serve();
    const doc = await open("holes", true);
    for (const letter of "abc") await type(doc, letter);
    await client.bucket("ops").delete('["notes.of","holes"]', { sort: "1".padStart(12, "0") });
    const opsFrom = (from: number) => promisify(db.getOps).call(db, "notes.of", "holes", from, null, null);
    await assert.rejects(opsFrom(0), { code: "incomplete-document", message: /version 4, .* lacks its operation 1/ });
    assert.equal((await opsFrom(2))?.length, 2);
    const query = promisify((done: Callback) => backend.connect().createFetchQuery("notes.of", {}, null, done));
    await assert.rejects(query(), /does not support queries/);
    await assert.rejects(type(doc, "x".repeat(2 ** 20)), { code: "too-large" });
  });
});
