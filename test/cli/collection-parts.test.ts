/** Parts of sets and maps, and changes that do not return the whole: over HTTP, in the client and in the command. */
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { type OneNode, startOneNode } from "../one-node.js";
import { murmur } from "./harness.js";

const MANY = Array.from({ length: 1000 }, (_, index) => `element ${index}`);
let node: OneNode;

before(async () => {
  node = await startOneNode(
    "buckets: { tags: { type: set }, profiles: { type: map }, days: { type: row, cells: set } }",
  );
  await node.db.bucket("tags").addTo("large", [...MANY, "a&b=ä +", ""]);
  await node.db.bucket("tags").addTo("small", "red");
  const fields = { set: { name: "Ada", nothing: null }, counters: { logins: 2 }, sets: { tags: { add: MANY } } };
  await node.db.bucket("profiles").editMap("ada", fields);
});
after(() => node.stop());

async function ask(path: string, init?: RequestInit): Promise<[number, string]> {
  const response = await fetch(`${node.url}/v1/buckets/${path}`, init);
  return [response.status, await response.text()];
}

test("the client asks for elements, sizes and fields", async () => {
  const tags = node.db.bucket("tags");
  const profiles = node.db.bucket("profiles");
  assert.equal(await tags.has("small", "red"), true);
  assert.equal(await tags.has("missing", "red"), false);
  assert.deepEqual(await tags.has("large", ["a&b=ä +", "element", "", "element 999"]), [true, false, true, true]);
  assert.deepEqual(await tags.has("large", [...MANY, "red"]), [...MANY.map(() => true), false]);
  assert.deepEqual(await Promise.all(["large", "small", "missing"].map((key) => tags.size(key))), [1002, 1, 0]);
  assert.equal(await profiles.size("ada"), 4);
  const fields = await Promise.all(["name", "nothing", "logins", "age"].map((name) => profiles.field("ada", name)));
  assert.deepEqual(fields, ["Ada", null, 2, undefined]);
  await node.db.bucket("days").addTo("ada", "run", { sort: "monday" });
  assert.equal(await node.db.bucket("days").has("ada", "run", { sort: "monday" }), true);
  await assert.rejects(profiles.has("ada", "name"), /has is for a set, and this bucket has type map\. .*createBucket/);
  await assert.rejects(tags.has("small", [1 as never]), /an element is a string, not 1/);
});

test("reads of a part and of the whole, at the same time, each get their own response", async () => {
  const tags = node.db.bucket("tags");
  const both = () => [tags.size("large"), tags.elements("large").then(({ value }) => value.length)];
  assert.deepEqual(await Promise.all([...both(), ...both(), ...both()]), new Array(6).fill(1002));
});

test("a minimal change has a context and no value", async () => {
  const tags = node.db.bucket("tags");
  const added = await tags.addTo("minimal", ["a", "b"], { return: "minimal" });
  assert.deepEqual(Object.keys(added), ["context"]);
  await tags.addTo("minimal", "b");
  assert.deepEqual((await tags.removeFrom("minimal", ["a", "b"], { context: added.context })).value, ["b"]);
  await assert.rejects(tags.addTo("minimal", "c", { return: "none" as never }), /return takes minimal or/);
  const post = { method: "POST", body: '{"add":["c"]}', headers: { "Content-Type": "application/json" } };
  assert.deepEqual(await ask("tags/keys/minimal?return=minimal", post), [204, ""]);
  const headers = { ...post.headers, Prefer: "wait=5, return=minimal" };
  assert.deepEqual(await ask("tags/keys/minimal", { ...post, headers }), [204, ""]);
  assert.equal(await tags.size("minimal"), 2);
});

test("HTTP returns a part as JSON, and refuses two different parts", async () => {
  assert.deepEqual(await ask("tags/keys/small?has=red&has=blue"), [200, '{"found":true,"value":[true,false]}']);
  assert.deepEqual(await ask("tags/keys/missing?size=true"), [200, '{"found":false,"value":0}']);
  assert.deepEqual(await ask("profiles/keys/ada?field=name"), [200, '{"found":true,"value":"Ada"}']);
  assert.deepEqual(await ask("profiles/keys/ada?field=age"), [200, '{"found":false}']);
  assert.match(String(await ask("tags/keys/small?has=red&size=true")), /^400,.*has and size are different reads/);
  assert.match(String(await ask("other/keys/small?size=true")), /^409,.*size is for a set or a map/);
});

test("the command prints parts, and its exit code says whether they are there", async () => {
  const run = async (...words: string[]) => {
    const { code, stdout } = await murmur([...words, "--node", node.url]);
    return [code === 0, stdout];
  };
  assert.deepEqual(await run("set", "has", "tags", "large", "a&b=ä +"), [true, "true\n"]);
  assert.deepEqual(await run("set", "has", "tags", "small", "red", "blue"), [false, "true\nfalse\n"]);
  assert.deepEqual(await run("set", "size", "tags", "large"), [true, "1002\n"]);
  assert.deepEqual(await run("map", "size", "profiles", "ada"), [true, "4\n"]);
  assert.deepEqual(await run("map", "field", "profiles", "ada", "name"), [true, '"Ada"\n']);
  assert.deepEqual(await run("map", "field", "profiles", "ada", "age"), [false, ""]);
  const [, field] = await run("map", "field", "profiles", "ada", "logins", "--json");
  assert.deepEqual(Object.entries(JSON.parse(field as string)).slice(0, 2), [
    ["found", true],
    ["value", 2],
  ]);
  const [, changed] = await run("set", "add", "tags", "typed", "red", "--return", "minimal", "--json");
  assert.deepEqual(Object.keys(JSON.parse(changed as string)), ["ok", "context", "node"]);
});
