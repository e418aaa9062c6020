/** A node refuses a header of its own prefix that it does not know, and takes all that its clients send. */

import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { after, before, test } from "node:test";
import { type OneNode, startOneNode } from "../../one-node.js";
import { pageText } from "../../pages.js";

let node: OneNode;
before(async () => {
  node = await startOneNode("");
});
after(() => node.stop());

function put(headers: Record<string, string>): Promise<Response> {
  return fetch(`${node.url}/v1/buckets/b/keys/k`, { method: "PUT", body: "1", headers });
}

test("an unknown header is refused with what may be meant, and nothing is written", async () => {
  const cases = [
    ["Murmur-Consistency", /^unknown header "murmur-consistency": .*\?consistency=QUORUM$/],
    ["Murmur-W", /\?consistency=QUORUM$/],
    ["Murmur-Expires", /\?ttl=10m$/],
    ["Murmur-Fence", /\?fence=7$/],
    ["Murmur-Contxt", /did you mean Murmur-Context\?$/],
    ["Murmur-constructor", /openapi\.json/],
  ] as const;
  for (const [name, remedy] of cases) {
    const response = await put({ [name]: "ALL" });
    assert.equal(response.status, 400, name);
    assert.match(((await response.json()) as { detail: string }).detail, remedy);
  }
  assert.equal(await node.db.bucket("b").exists("k"), false);
  assert.equal((await put({ "X-Murmur-Consistency": "ALL" })).status, 204);
});

test("a write whose headers a wrapper of node:http has renamed to 0, 1, 2 is refused, since it has lost its condition", async () => {
  const headers = { 0: "If-None-Match", 1: "*" };
  const response = await fetch(`${node.url}/v1/buckets/b/keys/garbled`, { method: "PUT", body: "1", headers });
  assert.equal(response.status, 400);
  assert.match(await response.text(), /named 0, 1, 2: upgrade a client/);
  assert.equal(await node.db.bucket("b").exists("garbled"), false);
});

test("each header of a request that the client sends, or that the manual or the OpenAPI document names, is known", async () => {
  const [, table = ""] = /\| header of a request \|(.*?)\n\n/s.exec(pageText("docs/reference/http.md")) ?? [];
  const ofManual = table.match(/(?<=^\| `)Murmur-[\w-]+/gm) ?? [];
  const openApi = await (await fetch(`${node.url}/openapi.json`)).text();
  const ofOpenApi = openApi.match(/(?<="name": ?")Murmur-[\w-]+/g) ?? [];
  // The client reads the headers of responses in lower case, so these are the ones that it sends.
  const client = new URL("../../../src/client/", import.meta.url);
  const ofClient = readdirSync(client, { recursive: true, encoding: "utf8" })
    .filter((file) => file.endsWith(".js"))
    .flatMap((file) => readFileSync(new URL(file, client), "utf8").match(/(?<=")Murmur-[\w-]+(?=")/g) ?? []);
  assert.ok([ofManual, ofOpenApi, ofClient].every((names) => names.length > 0));
  for (const name of new Set([...ofManual, ...ofOpenApi, ...ofClient]))
    assert.doesNotMatch(await (await put({ [name]: "1" })).text(), /unknown header/, name);
});
