/** JSON values as JSON, with a real node in this process. Each answer is held against the API's description. */
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { eventually } from "../../eventually.js";
import { type OneNode, startOneNode } from "../../one-node.js";
import { Described, type Description } from "./described.js";

const BUCKETS = `buckets:
  posts: { type: row, feed: true, indexes: { byTag: ["tags[]"] } }
  bank: { writes: agreed }
  carts: { type: siblings }
  maps: { type: map }`;
/** `JSON.parse` and `JSON.stringify` would change this text. */
const EXACT = '{"id":1726275868403174266,"7":1.10,"tags":["é"],"contentType":"application/json","value":"MQ=="}';

let node: OneNode;
let description: Description;
let described: Described;

before(async () => {
  node = await startOneNode(BUCKETS);
  description = (await (await fetch(`${node.url}/openapi.json`)).json()) as Description;
  described = new Described(description);
  await eventually(async () => (await fetch(`${node.url}/v1/buckets/posts/indexes/byTag`)).ok);
});
after(() => node.stop());

async function ask(operation: string, path: string, request?: RequestInit): Promise<string> {
  const answer = await fetch(node.url + path, request);
  const body = Buffer.from(await answer.arrayBuffer());
  described.checkAnswer(operation, { status: answer.status, headers: Object.fromEntries(answer.headers), body });
  return body.toString();
}

function post(route: string, sent: string | object, more: object = {}): Promise<string> {
  const body = typeof sent === "string" ? sent : JSON.stringify(sent);
  return ask(`post /v1/${route}`, `/v1/${route}`, {
    method: "POST",
    headers: { "Content-Type": "application/json", ...more },
    body,
  });
}

test("batches, ranges, queries and feeds give JSON with its digits, but only if asked", async () => {
  const { next } = JSON.parse(await ask("get /v1/buckets/{bucket}/changes", "/v1/buckets/posts/changes"));
  await post("batch", `{"writes":[{"bucket":"posts","key":"k","sort":"s","json":${EXACT}}]}`);
  const pages = {
    "partitions/{key}": "partitions/k?",
    "indexes/{index}": 'indexes/byTag?equal="é"',
    changes: `changes?wait=30s&after=${next}`,
  };
  for (const values of ["json", undefined]) {
    const answers = [await post("batch", { reads: [{ bucket: "posts", key: "k", sort: "s" }], values })];
    for (const [route, path] of Object.entries(pages)) {
      answers.push(
        await ask(`get /v1/buckets/{bucket}/${route}`, `/v1/buckets/posts/${path}${values ? "&values=json" : ""}`),
      );
    }
    const expected = values ? `"json":${EXACT}` : `"value":"${Buffer.from(EXACT).toString("base64")}"`;
    for (const answer of answers) assert.ok(answer.includes(expected), answer);
  }
});

test("a transaction keeps the digits, and its idempotency key covers all of the JSON", async () => {
  const write = (json: string) =>
    post("transaction", `{"writes":[{"bucket":"bank","key":"k","json":${json}}]}`, { "Idempotency-Key": "once" });
  assert.equal(await write(EXACT), await write(EXACT));
  assert.match(await write(EXACT.replace("266", "267")), /id-reused/);
  assert.ok((await post("transaction", { reads: [{ bucket: "bank", key: "k" }], values: "json" })).includes(EXACT));
});

test("a value that is not JSON, or too deep, stays in base64 beside its siblings", async () => {
  const address = { bucket: "carts", key: "k" };
  const odd = ["", '1,"status":404', '"\xff"', "[".repeat(9999) + "]".repeat(9999)].map((text) => ({
    value: btoa(text),
  }));
  const values = [...odd, { json: null }, { json: "paid" }, { value: btoa("1"), contentType: "text/plain" }];
  const siblings = values.map((value) => ({ contentType: "application/json", ...value }));
  for (const sibling of siblings) await post("batch", { writes: [{ ...address, ...sibling }] });
  const { results } = JSON.parse(await post("batch", { reads: [address], values: "json" }));
  assert.deepEqual(new Set(results[0].siblings), new Set(siblings));
});

test("generated clients put JSON by default, and may send null for what is not set", async () => {
  const types = description.paths["/v1/buckets/{bucket}/keys/{key}"]?.put?.requestBody?.content ?? {};
  assert.equal(Object.keys(types)[0], "application/json");
  const writes = [
    { bucket: "maps", key: "a", json: null, op: { add: null, set: { n: 1 } } },
    { bucket: "plain", key: "b", json: null, value: "" },
    { bucket: "plain", key: "c", json: null, delete: true },
  ];
  const batch = { writes, r: null, w: null, consistency: null, values: "json", partial: false };
  described.checkBody("post /v1/batch", batch);
  assert.deepEqual(JSON.parse(await post("batch", batch)).results[0].json, { value: { n: 1 } });
});

test("mistakes are refused with their place", async () => {
  const mistakes = {
    '"json":1,"value":""': "value: give it or json",
    '"json":0,"delete":true': "json: a delete has none",
    '"json":1,"contentType":"text/plain"': "contentType: .* no type of JSON",
    '"value":{}': "value: .* use the field json",
    [`"json":${"[".repeat(9999)}${"]".repeat(9999)}`]: "json: nested deeper",
    [`"json":"${"x".repeat(2 ** 20)}"`]: "json: 1048578 bytes",
  };
  for (const route of ["batch", "transaction"]) {
    for (const [fields, detail] of Object.entries(mistakes)) {
      assert.match(
        await post(route, `{"writes":[{"bucket":"bank","key":"x",${fields}}]}`),
        new RegExp(`writes.0..${detail}`),
      );
    }
    assert.match(await post(route, { reads: [], values: true }), /values: takes json or base64/);
  }
});
