/** Frameworks copy the client into several bundles, and log whatever holds it. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { inspect } from "node:util";
import { MurmurClient } from "../../src/client/client.js";
import * as errors from "../../src/client/errors.js";
import { murmur } from "../cli/harness.js";
import { eventually } from "../eventually.js";
import { FakeCluster, LONG_MS } from "./fake-cluster.js";

const SECRET = "s3cret";

test("instanceof holds across copies of the client, and still tells classes apart", async () => {
  const copy: typeof errors = await import(new URL("../../src/client/errors.js?copy", import.meta.url).href);
  assert.notEqual(copy.MurmurError, errors.MurmurError);
  const classesOf = (error: unknown) =>
    Object.entries(copy).flatMap(([name, each]) => (/^[A-Z]/.test(name) && error instanceof each ? name : []));
  const codes = ["unavailable", "timeout", "connection", "overloaded", "failed", "closed", "bad-request"];
  const all = codes.map((code) => errors.errorOf({ code, detail: "", status: 400 }));
  for (const error of [...all, new errors.SiblingsError([], "", undefined)]) {
    assert.deepEqual(classesOf(error), [error.name, "MurmurError"].sort());
  }
  assert.deepEqual([null, "text", new DOMException("", "TimeoutError"), { ...all[0] }].flatMap(classesOf), []);

  class Own extends errors.MurmurError {}
  assert.deepEqual([new Own({ code: "own", detail: "" }) instanceof Own, all[0] instanceof Own], [true, false]);
});

test("a token may end with a line break, and inspect shows it on no kind of connection", async (context) => {
  const cluster = await FakeCluster.start(1);
  context.after(() => cluster.stop());
  const node = cluster.node("n1");
  for (const token of [`${SECRET}\n`, () => `${SECRET}\r\n`]) {
    const db = new MurmurClient({ nodes: cluster.urls, token, timeoutMs: LONG_MS, limits: { framesAfter: 0 } });
    const users = db.bucket("users");
    node.instead = () => false;
    for (let count = 0; count < 20; count++) await users.get("ada");
    assert.equal(node.last.headers.authorization, `Bearer ${SECRET}`);

    node.instead = () => true;
    node.asked.length = 0;
    const ended = Promise.allSettled([users.get("ada"), db.listBuckets(), db.subscribe("news", () => {})]);
    await eventually(() => node.asked.length >= 3);
    const text = inspect([db, users, db.session()], { depth: null, showHidden: true, customInspect: false });
    await db.close();
    assert.ok(!(text + inspect(await ended, { depth: null })).includes(SECRET));
  }
});

test("a token in a URL is named, and no message shows it", async (context) => {
  const { mock } = context.mock.method(process, "emitWarning", () => {});
  const cluster = await FakeCluster.start(2);
  context.after(() => cluster.stop());
  const nodes = [cluster.node("n1").url.replace("//", `//app:${SECRET}@`), `${cluster.node("n2").url}?token=${SECRET}`];
  await new MurmurClient({ nodes }).close();
  const messages = mock.calls.map((call) => String(call.arguments[0]));
  for (const url of nodes) messages.push((await murmur(["get", "users", "ada", "--node", url])).stderr);
  assert.equal(messages.filter((text) => /token, password or query in the URL/.test(text)).length, 4);

  for (const url of [`redis://:${SECRET}@db`, `http://a:${SECRET}/@db`, `db://x?token=${SECRET}`]) {
    for (const options of [url, [url], { nodes: [url] }, { nodes: [{ url }] }]) {
      assert.throws(
        () => new MurmurClient(options as never),
        (error) => messages.push(inspect(error)) > 0,
      );
    }
    messages.push((await murmur(["status", "--node", url])).stderr);
  }
  assert.deepEqual(
    messages.filter((text) => text.includes(SECRET)),
    [],
  );
});
