/** Back-pressure: the memory for answers that clients do not read has a limit. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { after, before, test } from "node:test";
import { EMPTY_CONTEXT } from "../../../src/core/crdt/causal-context.js";
import { eventually } from "../../eventually.js";
import { startEdge, type TestEdge } from "../http/harness.js";

const MIB = 1024 * 1024;
/** More than fits into the buffers of two sockets. */
const ANSWER_BYTES = 24 * MIB;

let edge: TestEdge;
before(async () => {
  edge = await startEdge({ limits: { answerBytesPendingMax: ANSWER_BYTES + MIB } });
  const content = { contentType: "text/plain", value: new Uint8Array(ANSWER_BYTES), expiresAtMs: undefined };
  const view = { contents: [content], context: EMPTY_CONTEXT };
  edge.store.readOutcome = { ok: true, view, replicas: [], repaired: [] };
});
after(() => edge.stop());

async function askAndWait(): Promise<Socket> {
  const socket = connect(edge.server.port, "127.0.0.1");
  socket.pause().on("error", () => {});
  const asked = edge.store.reads.length;
  socket.write("GET /v1/buckets/b/keys/k HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n");
  await eventually(() => edge.store.reads.length > asked);
  return socket;
}

async function bytesFrom(socket: Socket): Promise<number> {
  let bytes = 0;
  socket.on("data", (chunk) => {
    bytes += chunk.length;
  });
  await once(socket.resume(), "close");
  return bytes;
}

test("beyond the limit, only the connection with the oldest unread answer is closed", async () => {
  const first = await askAndWait();
  const second = await askAndWait();
  const cut = () => edge.meter.readings("murmur_answers_cut_total")[0]?.value;
  await eventually(() => cut() !== 0);
  assert.ok((await bytesFrom(first)) < ANSWER_BYTES);
  assert.ok((await bytesFrom(second)) > ANSWER_BYTES);
  assert.equal((await edge.ask("GET", "/v1/buckets/b/keys/k")).body.length, ANSWER_BYTES);
  assert.equal(cut(), 1);
});
