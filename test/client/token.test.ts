/** The token of a client: which requests have it, and to which addresses it is never sent. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { inspect } from "node:util";
import { authorizeWith } from "../../src/client/checks/arguments.js";
import { MurmurClient } from "../../src/client/client.js";
import { FakeCluster } from "./fake-cluster.js";
import { SimWorld } from "./sim-world.js";

test("every request has the present token, and no log of the client shows it", async () => {
  const cluster = await FakeCluster.start(1);
  let token = "murmur_one";
  const db = new SimWorld().client({ nodes: cluster.urls, token: () => token });
  try {
    await db.bucket("b").put("k", 1);
    token = "murmur_two";
    await db.bucket("b").get("k");
    await db.batch({ reads: [{ bucket: "b", key: "k" }] }).catch(() => {});
    const sent = cluster.asked.map(({ headers }) => headers.authorization);
    assert.deepEqual(sent.slice(0, 3), ["Bearer murmur_one", "Bearer murmur_two", "Bearer murmur_two"]);
    assert.doesNotMatch(inspect(db, { depth: 6, showHidden: true }), /murmur_(one|two)/);
  } finally {
    await db.close();
    await cluster.stop();
  }
});

test("a token is not sent unencrypted to another machine, unless the program allows it", () => {
  const make = (url: string, more = {}) => new MurmurClient({ nodes: [url], token: "murmur_one", ...more });
  assert.throws(() => make("http://a.example:8101"), /unencrypted to http:\/\/a\.example:8101; use https/);
  assert.throws(() => make("http://127.0.0.1:8101", { token: "two words" }), /token takes the text/);
  const learned = authorizeWith({ token: "murmur_one" }, ["http://[::1]:8101"]);
  assert.deepEqual(learned("http://a.example:8101")(), []);
  assert.deepEqual(learned("https://a.example:8101")(), ["Authorization", "Bearer murmur_one"]);
  const allowed = authorizeWith({ token: "murmur_one", allowPlainToken: true }, ["http://a.example:8101"]);
  assert.deepEqual(allowed("http://a.example:8101")(), ["Authorization", "Bearer murmur_one"]);
});
