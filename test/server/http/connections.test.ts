/** Connections of clients: too many of them, half-closed ones, and those of HTTP/1.0. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { mock, test } from "node:test";
import type { Requester } from "../../../src/core/queue/request-queue.js";
import { afterNextPoll } from "../../../src/server/edge/admission.js";
import { FailureLog } from "../../../src/server/edge/failure-log.js";
import { eventually } from "../../eventually.js";
import { bodyOf, startEdge, type TestEdge } from "./harness.js";

const ADA = "/v1/buckets/users/keys/ada";

async function withIdle(edge: TestEdge, count: number): Promise<Socket[]> {
  const idle = Array.from({ length: count }, () => connect(edge.server.port, "127.0.0.1").on("error", () => {}));
  await Promise.all(idle.map((socket) => once(socket, "connect")));
  return idle;
}

test("when all connections are in use, monitors are answered, and others are told why they are refused", async () => {
  const edge = await startEdge({ limits: { connectionsMax: 3 } });
  const idle = await withIdle(edge, 3);
  for (const path of ["/health/live", "/health/ready", "/metrics"]) {
    assert.equal((await edge.ask("GET", path)).status, 200, path);
  }
  const refused = await edge.ask("GET", ADA);
  assert.deepEqual([refused.status, refused.json.code, refused.headers.connection], [503, "overloaded", "close"]);
  assert.match(refused.json.detail as string, /^3 connections are open \(connectionsMax\)/);
  await edge.ask("PUT", ADA, { body: "x" });
  assert.deepEqual(
    edge.warnings.filter((line) => line.includes("connections")),
    ["connections are refused: 3 are open; clients should keep and share connections, or raise connectionsMax"],
  );
  assert.match((await edge.ask("GET", "/metrics")).body.toString(), /^murmur_connections_refused_total 2$/m);
  for (const socket of idle) socket.destroy();
  await eventually(async () => (await edge.ask("GET", ADA)).status === 404);
  await edge.stop();
});

test("connections beyond all room are cut, and counted too", async () => {
  const edge = await startEdge({ limits: { connectionsMax: 1 } });
  const idle = await withIdle(edge, 60);
  await eventually(() => edge.meter.readings("murmur_connections_refused_total")[0]?.value === 27);
  for (const socket of idle) socket.destroy();
  await edge.stop();
});

test("a client that has ended its side of the connection gets its answer", async () => {
  const edge = await startEdge();
  const put = `PUT ${ADA} HTTP/1.1\r\nHost: localhost\r\nContent-Length: 2\r\n\r\nhi`;
  assert.match(await edge.raw(put, true), /^HTTP\/1.1 204 /);
  const get = `GET ${ADA} HTTP/1.1\r\nHost: localhost\r\n\r\n`;
  assert.match(await edge.raw(get, true), /^HTTP\/1.1 200 .*hi$/s);
  await edge.stop();
});

test("a waiting request has lost its client if that ends its side later, but not if it does so at once", async (context) => {
  const edge = await startEdge();
  const waiting: { requester: Requester; begin: () => void }[] = [];
  const write = edge.store.write.bind(edge.store);
  context.mock.method(edge.store, "write", (...[request, done, requester]: Parameters<typeof write>) => {
    assert.ok(requester);
    const { timers } = context.mock;
    timers.enable({ apis: ["setTimeout"] });
    requester.joinQueue?.();
    timers.tick(1000);
    timers.reset();
    waiting.push({ requester, begin: () => write(request, done) });
  });
  const put = `PUT ${ADA} HTTP/1.1\r\nHost: localhost\r\nContent-Length: 2\r\n\r\nhi`;
  const response = edge.raw(put, true);
  await eventually(() => waiting.length === 1);
  const leaving = connect(edge.server.port, "127.0.0.1");
  leaving.write(put);
  await eventually(() => waiting.length === 2);
  await new Promise<void>(afterNextPoll);
  leaving.resume().end();
  await eventually(() => waiting[1]?.requester.hasLeft === true);

  assert.equal(waiting[0]?.requester.hasLeft, false);
  for (const { begin } of waiting) begin();
  assert.match(await response, /^HTTP\/1.1 204 /);
  await edge.stop();
});

test("HTTP/1.0 needs no Host, but one that is not ours is refused all the same", async () => {
  const edge = await startEdge();
  assert.match(await edge.raw("GET /health/ready HTTP/1.0\r\n\r\n"), /^HTTP\/1.1 200 /);
  const foreign = await edge.raw(`GET ${ADA} HTTP/1.0\r\nHost: evil.example\r\n\r\n`);
  assert.equal(bodyOf(foreign).code, "unknown-host");
  assert.match(await edge.raw("GET /health/ready HTTP/1.1\r\nConnection: close\r\n\r\n"), /^HTTP\/1.1 400 /);
  await edge.stop();
});

test("failed requests are logged at once, and then summed up once a minute", () => {
  mock.timers.enable({ apis: ["setInterval"] });
  const lines: string[] = [];
  const failures = new FailureLog({ info: () => {}, warn: (line) => void lines.push(line) });
  for (const result of ["ok", "not-found", "bad-request", "type-mismatch"]) failures.add(result);
  assert.deepEqual(lines, []);
  failures.add("unavailable", 3);
  failures.add("timeout");
  assert.equal(lines.length, 1);
  mock.timers.tick(60_000);
  assert.equal(lines[1], "in the last minute 3 requests failed: 2 unavailable, 1 timeout");
  mock.timers.tick(120_000);
  assert.equal(lines.length, 2);
  failures.add("failed");
  assert.equal(lines.length, 3, "after a quiet minute the first one is logged at once again");
  failures.close();
  mock.timers.reset();
});
