/** Requests in frames: they get the answers of HTTP. */

import assert from "node:assert/strict";
import { once } from "node:events";
import { Agent, request } from "node:http";
import { connect as dial } from "node:net";
import { after, before, test } from "node:test";
import { CANCEL, encodeRequest } from "../../../src/api/wire/request-frames.js";
import { EMPTY_CONTEXT } from "../../../src/core/crdt/causal-context.js";
import { packFrames } from "../../../src/util/frames.js";
import { eventually } from "../../eventually.js";
import { connectWith, type Framed, NO_BODY } from "./framed.js";
import { NOW_MS, startEdge, type TestEdge } from "./harness.js";

const ADA = "/v1/buckets/users/keys/ada";

let edge: TestEdge;
before(async () => {
  edge = await startEdge();
});
after(() => edge.stop());

/** Lets the store answer what it holds back. */
function release({ store }: TestEdge): void {
  const { held = [] } = store;
  store.held = undefined;
  for (const step of held) step();
}

function connect(port: number, headers: Record<string, string> = {}): Promise<Framed> {
  return connectWith("keyed", port, headers);
}

const OMITTED =
  /^(date|connection|keep-alive|vary|cache-control|content-(length|disposition|security-policy)|cross-origin-.*|x-content-.*)$/;

function meaning(headers: Record<string, unknown>): object {
  return Object.fromEntries(Object.entries(headers).filter(([name]) => !OMITTED.test(name)));
}

test("each request about data has the answer of HTTP, errors included", async () => {
  const framed = await connectWith("with a path", edge.server.port);
  const json = ["Content-Type", "application/json"];
  const batch = Buffer.from('{"reads":[{"bucket":"users","key":"ada"}]}');
  const requests: readonly (readonly [string, string, (readonly string[])?, Uint8Array?])[] = [
    ["GET", ADA],
    ["PUT", ADA, ["Content-Type", "text/plain"], Buffer.from("Ada")],
    ["GET", ADA],
    ["HEAD", ADA],
    ["GET", ADA, ["Accept", "application/vnd.murmur+json"]],
    ["GET", `${ADA}?r=LOTS`],
    ["GET", `${ADA}?merge=1`],
    ["PUT", ADA, ["If-Match", '"x"'], Buffer.from("b")],
    ["PUT", ADA, ["Murmur-Context", "!"], Buffer.from("b")],
    ["POST", "/v1/buckets/counts/keys/visits", json, Buffer.from('{"add":1}')],
    ["POST", "/v1/buckets/counts/keys/visits", json, Buffer.from("{")],
    ["POST", "/v1/batch", json, batch],
    ["GET", "/v1/buckets/users/keys?limit=5"],
    ["DELETE", ADA],
    ["DELETE", ADA, ["Expect", "cluster=other"]],
  ];
  for (const [method, path, headers = [], body = NO_BODY] of requests) {
    const named = Object.fromEntries(
      headers.flatMap((name, at) => (at % 2 === 0 ? [[name, headers[at + 1] as string]] : [])),
    );
    const answer = await framed.answerTo(framed.send(method, path, headers, body));
    const expected = await edge.ask(method, path, { headers: named, body });
    const told = `${method} ${path}`;
    assert.equal(answer.status, expected.status, told);
    if (method === "HEAD") assert.equal(answer.headers["content-length"], expected.headers["content-length"]);
    // Two writes have two contexts.
    if (method !== "GET") continue;
    assert.deepEqual(meaning(answer.headers), meaning(expected.headers), told);
    assert.deepEqual(Buffer.from(answer.body), expected.body, told);
  }
  framed.socket.destroy();
});

test("what is not about data is for HTTP, and an id in use or bytes that are no frame end the connection", async () => {
  const framed = await connect(edge.server.port);
  const answer = await framed.answerTo(framed.send("GET", "/v1/cluster"));
  assert.equal(answer.status, 404);
  assert.match(String(answer.body), /send this one over HTTP/);
  framed.socket.write("GET / HTTP/1.1\r\n\r\n");
  await once(framed.socket, "close");
});

for (const form of ["with a path", "keyed"] as const) {
  test(`${form}: a cancelled request gets no answer, and the others do`, async () => {
    const framed = await connectWith(form, edge.server.port);
    edge.store.held = [];
    const first = framed.send("GET", ADA);
    const second = framed.send("GET", ADA);
    await eventually(() => edge.store.held?.length === 2);
    framed.send(CANCEL, "", [], NO_BODY, first);
    const third = framed.send("GET", "/v1/nothing");
    await framed.answerTo(third);
    release(edge);
    await framed.answerTo(second);
    assert.ok(!framed.answers.some(({ id }) => id === first));
    framed.socket.destroy();
  });
}

test("a read that arrives together with its cancellation is not done, and its id can be used again", async () => {
  const framed = await connect(edge.server.port);
  const { length } = edge.store.reads;
  framed.socket.cork();
  const id = framed.send("GET", ADA);
  framed.send(CANCEL, "", [], NO_BODY, id);
  framed.send("GET", ADA, [], NO_BODY, id);
  framed.socket.uncork();
  await framed.answerTo(id);
  assert.equal(edge.store.reads.length, length + 1);
  framed.socket.destroy();
});

for (const form of ["with a path", "keyed"] as const) {
  test(`${form}: a request that was cancelled before its turn is not served`, async () => {
    const framed = await connectWith(form, edge.server.port);
    edge.store.held = [];
    const { length } = edge.store.writes;
    for (let others = 0; others < 40; others++) framed.send("GET", ADA);
    const cancelled = framed.send("PUT", ADA, [], Buffer.from("late"));
    framed.send(CANCEL, "", [], NO_BODY, cancelled);
    const last = framed.send("GET", ADA);
    await eventually(() => edge.store.held?.length === 41);
    release(edge);
    await framed.answerTo(last);
    assert.equal(edge.store.writes.length, length);
    framed.socket.destroy();
  });
}

test("while a client does not read its answers, no more of its requests begin", async () => {
  const large = await startEdge();
  const { store } = large;
  const content = { contentType: "text/plain", value: new Uint8Array(128 * 1024), expiresAtMs: undefined };
  store.readOutcome = { ok: true, view: { contents: [content], context: EMPTY_CONTEXT }, replicas: [], repaired: [] };
  const framed = await connect(large.server.port);
  framed.socket.pause();
  for (let count = 0; count < 300; count++) framed.send("GET", ADA);
  await eventually(() => store.reads.length > 0);
  for (let round = 0; round < 50; round++) await new Promise(setImmediate);
  assert.ok(store.reads.length < 300, `${store.reads.length} requests have begun`);
  framed.socket.resume();
  await eventually(() => framed.answers.length === 300);
  framed.socket.destroy();
  await large.stop();
});

test("an answer with a header that is too long for a frame comes without it", async () => {
  const vector = Array.from({ length: 4000 }, (_, index) => ({ timeUs: NOW_MS * 1000, actor: BigInt(index + 1) }));
  const content = { contentType: "text/plain", value: Buffer.from("Ada"), expiresAtMs: undefined };
  const view = { contents: [content], context: { vector, dots: [] } };
  const framed = await connect(edge.server.port);
  edge.store.readOutcome = { ok: true, view, replicas: [], repaired: [] };
  const answer = await framed.answerTo(framed.send("GET", ADA));
  edge.store.readOutcome = undefined;
  assert.deepEqual([answer.status, String(answer.body), answer.headers["murmur-context"]], [200, "Ada", undefined]);
  framed.socket.destroy();
});

test("a connection above the limit does not change to frames: its client learns the reason", async () => {
  const full = await startEdge({ limits: { connectionsMax: 1 } });
  const first = dial(full.server.port, "127.0.0.1");
  await eventually(() => full.server.connections === 1);
  const headers = { Connection: "Upgrade", Upgrade: "murmur/1" };
  const refused = await full.ask("GET", "/v1/frames", { headers });
  assert.deepEqual([refused.status, refused.json.code], [503, "overloaded"]);
  first.destroy();
  await full.stop();
});

test("an idle connection is closed, even if its client does not end it", async () => {
  const idle = await startEdge({ limits: { keepAliveMs: 20, drainNoticeMs: 1 } });
  const socket = dial({ port: idle.server.port, host: "127.0.0.1", allowHalfOpen: true });
  socket.write("GET /v1/frames HTTP/1.1\r\nHost: localhost\r\nConnection: Upgrade\r\nUpgrade: murmur/1\r\n\r\n");
  // Half a frame, whose rest never comes.
  const [frame] = packFrames([encodeRequest(1, "GET", ADA, [], NO_BODY)]) as [Buffer];
  socket.write(frame.subarray(0, 20));
  await once(socket.resume(), "end");
  await eventually(() => idle.server.connections === 0);
  socket.destroy();
  await idle.stop();
});

test("a request that asks for a protocol that is not known here is served over HTTP", async () => {
  const headers = {
    Connection: "Upgrade, HTTP2-Settings",
    Upgrade: "h2c",
    "HTTP2-Settings": "AAMAAABkAAQAoAAAAAIAAAAA",
  };
  assert.equal((await edge.ask("PUT", ADA, { headers, body: "one" })).status, 204);
  assert.equal(String((await edge.ask("GET", ADA, { headers })).body), "one");
});

test("requests that ask for such a protocol are answered in their order, and their connection is kept", async () => {
  const asking = "Host: localhost\r\nConnection: Upgrade\r\nUpgrade: h2c";
  const value = `PUT ${ADA} HTTP/1.1\r\n${asking}\r\nContent-Length: 3\r\n\r\ntwo`;
  const last = `GET ${ADA} HTTP/1.1\r\n${asking}\r\nConnection: close\r\n\r\n`;
  const statusesOf = (text: string) => text.match(/(?<=HTTP\/1\.1 )\d+/g);
  const nothing = `GET /v1/nothing HTTP/1.1\r\n${asking}\r\n\r\n`;
  const many = `PUT ${ADA} HTTP/1.1\r\n${asking}\r\n${"a:\r\n".repeat(1100)}Content-Length: 5\r\n\r\nthree`;
  for (const [put, end] of [
    [value, /two$/],
    [many, /three$/],
  ] as const) {
    const text = await edge.raw(`GET /v1/nothing HTTP/1.1\r\nHost: localhost\r\n\r\n${put}${last}`);
    // Node.js drops what follows the body in its packet, so the client must be told to send it again.
    assert.deepEqual(statusesOf(text), ["404", "204"]);
    assert.match(text, / 204 .*Connection: close/s);
    const withoutBodies = await edge.raw(`${nothing}${last}`);
    assert.deepEqual(statusesOf(withoutBodies), ["404", "200"]);
    assert.match(withoutBodies, end);
  }
  const warnings: Error[] = [];
  const warn = (warning: Error) => warnings.push(warning);
  process.on("warning", warn);
  const agent = new Agent({ keepAlive: true, maxSockets: 1 });
  for (let round = 0; round < 36; round++) {
    const headers = { Connection: "Upgrade", Upgrade: "websocket" };
    const [method, body, status] = round % 3 === 0 ? ["GET", undefined, 200] : ["PUT", "four", 204];
    const asked = request({ port: edge.server.port, host: "127.0.0.1", method, path: ADA, headers, agent }).end(body);
    const [response] = await once(asked, "response");
    assert.deepEqual([response.statusCode, asked.reusedSocket], [status, round > 0]);
    await once(response.resume(), "end");
  }
  agent.destroy();
  process.off("warning", warn);
  assert.deepEqual(warnings, []);
});

test("a node that stops says so, answers what is under way, and refuses what comes later", async () => {
  const stopping = await startEdge({ limits: { drainNoticeMs: 250 } });
  const framed = await connect(stopping.server.port);
  stopping.store.held = [];
  const first = framed.send("GET", ADA);
  await framed.answerTo(framed.send("GET", "/v1/nothing"));
  const stopped = stopping.stop();
  await framed.answerTo(0);
  const late = await framed.answerTo(framed.send("GET", ADA));
  assert.deepEqual([late.status, late.headers.connection], [503, "close"]);
  release(stopping);
  assert.equal((await framed.answerTo(first)).status, 404);
  framed.socket.end();
  await stopped;
});

test("a header of a request counts in place of that of its connection", async () => {
  const framed = await connect(edge.server.port);
  const answer = await framed.answerTo(framed.send("GET", ADA, ["Host", "elsewhere.example"]));
  const expected = await edge.ask("GET", ADA, { headers: { Host: "elsewhere.example" } });
  assert.equal(expected.json.code, "unknown-host");
  assert.deepEqual([answer.status, Buffer.from(answer.body)], [expected.status, expected.body]);
  framed.socket.destroy();
});
