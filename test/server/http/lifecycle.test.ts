/** How the HTTP server starts, drains and stops. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { Agent, request as httpRequest } from "node:http";
import { connect } from "node:net";
import { test } from "node:test";
import { PromMeter } from "../../../src/machine/system/meter.js";
import { createHttpServer } from "../../../src/server/http/server/server.js";
import { eventually } from "../../eventually.js";
import { bodyOf, configOf, FakeStore, startEdge } from "./harness.js";

const ADA = "/v1/buckets/users/keys/ada";

test("draining finishes the requests under way, then closes", async () => {
  const draining = await startEdge({ limits: { drainNoticeMs: 250 } });
  draining.store.held = [];
  const agent = new Agent({ keepAlive: true });
  const idle = connect(draining.server.port, "127.0.0.1");
  const kept = httpRequest({ port: draining.server.port, agent, path: "/health/live" }).end();
  const [live] = await once(kept, "response");
  live.resume();
  await once(live, "end");
  const answered = draining.ask("GET", ADA, { headers: { connection: "keep-alive" } });
  await eventually(() => draining.store.held?.length === 1);
  const stopped = draining.stop();
  // The port is still open, and new clients are told that the node stops.
  const listener = await draining.ask("GET", "/v1/events");
  assert.deepEqual([listener.status, listener.json.code], [503, "draining"]);
  await once(idle.resume(), "close");
  for (const answer of draining.store.held) answer();
  assert.equal((await answered).headers.connection, "close");
  await stopped;
  await assert.rejects(draining.ask("GET", ADA), { code: "ECONNREFUSED" });
  await draining.stop();
  agent.destroy();
});

test("draining ends requests that take too long", async () => {
  const draining = await startEdge({ limits: { drainMsMax: 20 } });
  draining.store.held = [];
  const cut = assert.rejects(draining.ask("GET", ADA), { code: "ECONNRESET" });
  await eventually(() => draining.store.held?.length === 1);
  await draining.stop();
  await cut;
  for (const answer of draining.store.held) answer();
});

test("a server that cannot listen says why, and what to do", async () => {
  const listen = (node: { bind?: string; http?: number }) =>
    new Promise<Error | undefined>((resolve) => {
      const config = configOf({ node });
      const log = { info: () => {}, warn: () => {} };
      const { limits, nodes } = config;
      const store = new FakeStore();
      const [own] = nodes as [(typeof nodes)[number]];
      createHttpServer({
        node: store,
        reports: store,
        config,
        nodeConfig: own,
        meter: new PromMeter(),
        log,
        limits,
      }).listen(resolve);
    });
  const taken = await startEdge();
  assert.match((await listen({ bind: "192.0.2.1" }))?.message ?? "", /this machine has no such address. Set "bind"/);
  assert.match(
    (await listen({ http: taken.server.port }))?.message ?? "",
    /^node n1 cannot listen for clients on 127.0.0.1:\d+: the port is in use. Stop .* another "http" port.$/,
  );
  await taken.stop();
});

test("all bodies under way together have a limit, and each leaves room when it is stored", async () => {
  const bytes = 100_000;
  const limits = { valueBytesMax: bytes, bodyBytesPendingMax: 2.5 * bytes };
  const edge = await startEdge({ limits });
  try {
    edge.store.held = [];
    const put = (body: string) => edge.ask("PUT", "/v1/buckets/b/keys/k", { body });
    const pending = [put("x".repeat(bytes)), put("x".repeat(bytes))];
    await eventually(() => edge.store.held?.length === 2);
    const refused = await put("x".repeat(bytes));
    assert.equal(refused.status, 503);
    assert.equal(refused.json.code, "overloaded");
    assert.match(String(refused.json.detail), /bodyBytesPendingMax/);
    for (const answer of edge.store.held) answer();
    edge.store.held = undefined;
    await Promise.all(pending);
    for (let round = 0; round < 5; round++) assert.equal((await put("x".repeat(bytes))).status, 204);
  } finally {
    await edge.stop();
  }
});

test("draining sends a 503 on idle connections, and a request that crosses it has it as its answer", async () => {
  const edge = await startEdge({ limits: { drainNoticeMs: 250 } });
  const put = ["PUT /v1/buckets/b/keys/k HTTP/1.1", "Host: localhost", "Content-Length: 1", "", "x"].join("\r\n");
  const socket = connect(edge.server.port, "127.0.0.1").setEncoding("latin1");
  let text = "";
  socket.on("data", (chunk: string) => {
    text += chunk;
  });
  socket.write(put);
  await eventually(() => text.includes("204 No Content"));
  const stopped = edge.stop();
  // Sent before the 503 is read, as by a client that does not know yet that the node stops.
  socket.write(put);
  await once(socket, "close");
  await stopped;
  const [, refusal = ""] = text.split("HTTP/1.1 503 ");
  assert.equal(bodyOf(refusal).code, "draining");
  assert.equal(bodyOf(refusal).mayHaveApplied, false);
  assert.match(refusal, /Connection: close/);
  assert.equal(edge.store.writes.length, 1);
});

test("while the server drains, its port stays open, and each new connection has one answer", async () => {
  const edge = await startEdge({ limits: { drainNoticeMs: 500 } });
  edge.store.held = [];
  const first = edge.ask("GET", ADA, { headers: { connection: "keep-alive" } });
  await eventually(() => edge.store.held?.length === 1);
  const stopped = edge.stop();
  const late = edge.ask("PUT", ADA, { body: "x", headers: { connection: "keep-alive" } });
  await eventually(() => edge.store.held?.length === 2);
  for (const answer of edge.store.held) answer();
  assert.equal((await late).status, 204);
  assert.equal((await late).headers.connection, "close");
  assert.equal((await first).headers.connection, "close");
  await stopped;
});

test("a change whose body ends after its 408 was sent is not made", async () => {
  const edge = await startEdge({ limits: { bodyDeadlineMs: 200 } });
  const socket = connect({ port: edge.server.port, host: "127.0.0.1", allowHalfOpen: true }).setEncoding("latin1");
  const head = ["POST /v1/buckets/visits/keys/home HTTP/1.1", "Host: localhost", "Content-Type: application/json"];
  socket.write([...head, "Content-Length: 9", "", '{"add":1'].join("\r\n"));
  const [answer] = await once(socket, "data");
  assert.match(answer, /^HTTP\/1\.1 408 .*"mayHaveApplied":false/s);
  socket.end("}");
  await once(socket, "close");
  assert.equal(edge.store.writes.length, 0);
  await edge.stop();
});

test("a node survives pipelined requests on connections that break", async () => {
  const torn = await startEdge({ limits: { drainMsMax: 10 } });
  const refusedAtOnce = "POST /v1/buckets/%/keys HTTP/1.1\r\nHost: localhost\r\nContent-Length: 4\r\n\r\nabcd";
  const refusedAndClosed = "GET /v1/batch HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n";
  const requests = `${refusedAtOnce}${refusedAndClosed}${refusedAndClosed}`.repeat(6);
  const tear = async (): Promise<void> => {
    const socket = connect(torn.server.port, "127.0.0.1").on("error", () => {});
    socket.write(requests, () => socket.resetAndDestroy());
    await once(socket, "close");
  };
  for (let round = 0; round < 10; round++) await Promise.all(Array.from({ length: 20 }, tear));
  assert.equal((await torn.ask("GET", "/health/live")).status, 200);
  await torn.stop();
});

test("pipelined reads run side by side, and requests behind a change wait for it", async () => {
  const edge = await startEdge();
  edge.store.held = [];
  const request = (method: string, more = "") => `${method} ${ADA} HTTP/1.1\r\nHost: localhost\r\n${more}\r\n`;
  const put = `${request("PUT", "Content-Length: 3\r\n")}abc`;
  const socket = connect(edge.server.port, "127.0.0.1");
  socket.write(`${request("GET").repeat(2)}${put}${request("DELETE")}${request("GET").repeat(3)}`);
  for (const sideBySide of [2, 1, 1, 3]) {
    await eventually(() => edge.store.held?.length === sideBySide);
    for (const answer of edge.store.held.splice(0)) answer();
  }
  socket.destroy();
  await edge.stop();
});

test("writes pipelined behind a stream of events do not keep other requests out", async () => {
  const edge = await startEdge({ limits: { requestsPendingMax: 2 } });
  const head = `${ADA} HTTP/1.1\r\nHost: localhost\r\nContent-Length: 3\r\n`;
  const listener = connect(edge.server.port, "127.0.0.1");
  listener.write(`GET /v1/events HTTP/1.1\r\nHost: localhost\r\n\r\n${`PUT ${head}\r\nabc`.repeat(5)}`);
  await once(listener, "data");
  const other = connect(edge.server.port, "127.0.0.1");
  other.write(`PUT ${head}\r\nabcPUT ${head}Connection: close\r\n\r\nabc`);
  const answers = Buffer.concat(await other.toArray()).toString();
  assert.deepEqual(answers.match(/(?<=^HTTP\/1.1 )\d+/gm), ["204", "204"]);
  listener.destroy();
  await edge.stop();
});

test("requests pipelined behind an answer that the client does not wait for stop counting too", async () => {
  const left = await startEdge();
  const gauge = (name: string) => left.meter.readings(name)[0]?.value;
  const scrapeUntil = async (isThere: () => boolean): Promise<void> => {
    await eventually(async () => {
      await left.ask("GET", "/metrics");
      return isThere();
    });
  };
  left.store.held = [];
  const key = "/v1/buckets/users/keys/ada HTTP/1.1\r\nHost: localhost\r\n";
  const reads = `GET ${key}\r\n`.repeat(4);
  const events = "GET /v1/events HTTP/1.1\r\nHost: localhost\r\n\r\n".repeat(3);
  const socket = connect(left.server.port, "127.0.0.1").on("error", () => {});
  socket.write(`PUT ${key}Content-Length: 3\r\n\r\nabc`);
  await eventually(() => left.store.held?.length === 1);
  for (const answer of left.store.held.splice(0)) answer();
  socket.write(`${reads}${events}PUT ${key}Content-Length: 3\r\n\r\nabc${reads}`);
  await scrapeUntil(() => gauge("murmur_event_listeners") === 3);
  assert.equal(gauge("murmur_requests_admitted"), 4);
  socket.destroy();
  await scrapeUntil(() => gauge("murmur_connections") === 1);
  assert.equal(gauge("murmur_event_listeners"), 0);
  assert.equal(gauge("murmur_requests_admitted"), 0);
  for (const goOn of left.store.held) goOn();
  await left.ask("GET", "/metrics");
  assert.deepEqual([gauge("murmur_requests_pending"), gauge("murmur_body_bytes_pending")], [0, 0]);
  await left.stop();
});
