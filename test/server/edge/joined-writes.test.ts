/** What waits for a subscriber that does not read: few large pieces, which count toward the limit of all responses. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { connect } from "node:net";
import { Writable } from "node:stream";
import { test } from "node:test";
import { JoinedWrites } from "../../../src/server/edge/joined-writes.js";
import { SharedMessage } from "../../../src/server/edge/shared-message.js";
import { ReplyQueue } from "../../../src/server/redis/reply-queue.js";
import { eventually } from "../../eventually.js";
import { nodeFor } from "../redis/harness.js";

const MIB = 1024 * 1024;

/** An output that takes nothing until `resume` is called. */
function stalledOutput() {
  const pieces: string[] = [];
  let goOn: (() => void) | undefined;
  let isStalled = true;
  const output = new Writable({
    highWaterMark: 10,
    write(chunk: Buffer, _encoding, done) {
      pieces.push(chunk.toString("latin1"));
      if (isStalled) goOn = done;
      else done();
    },
  });
  const resume = () => {
    isStalled = false;
    goOn?.();
  };
  return { output, pieces, resume };
}

const TEXTS = Array.from({ length: 5000 }, (_, index) => `\xe9${index};`);

test("short writes to a client that is behind are joined, and keep their order with long ones", async () => {
  const { output, pieces, resume } = stalledOutput();
  const writes = new JoinedWrites(output);
  output.on("drain", () => writes.flush());
  const all = [...TEXTS, "l".repeat(10_000), "last"];
  for (const text of all) writes.write(text);
  assert.equal(output.writableLength + writes.heldBytes, all.join("").length);
  resume();
  await eventually(() => pieces.join("") === all.join(""));
  assert.ok(pieces.length < 20, `${pieces.length} pieces`);
});

test("short messages that wait for a Redis client, also behind a long one, are joined", async () => {
  const { output, pieces, resume } = stalledOutput();
  const edge = { backPressure: { add() {} }, limits: {} };
  const replies = new ReplyQueue(output as never, edge as never, { outputBytes: 0 });
  output.on("drain", () => replies.send(false));
  const sendAll = () => {
    for (const text of TEXTS) {
      replies.addShortMessage(text);
      replies.send(false);
    }
  };
  const long = "l".repeat(10_000);
  sendAll();
  replies.addMessage(new SharedMessage(Buffer.from(long)));
  sendAll();
  const all = [...TEXTS, long, ...TEXTS].join("");
  assert.equal(replies.unreadBytes, all.length);
  assert.ok(replies.hasRoom, "few replies are pending");
  resume();
  await eventually(() => pieces.join("") === all);
  assert.ok(pieces.length < 30, `${pieces.length} pieces`);
});

test("subscribers over HTTP share the limit of unread responses, in which a long message counts once", async (context) => {
  const limits = `limits: { answerBytesPendingMax: ${20 * MIB}, readBytesPendingMax: ${2 * MIB}, subscriberBytesPendingMax: ${64 * MIB} }`;
  const { open, port } = await nodeFor(context, limits);
  const publisher = await open();
  const sockets = Array.from({ length: 6 }, () => connect(port, "127.0.0.1").on("error", () => {}));
  for (const socket of sockets) {
    socket.write("GET /v1/subscribe?channel=news HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n");
    await once(socket, "data");
    socket.pause();
  }
  const publish = (count: number, bytes: number) =>
    publisher.pipeline(Array(count).fill(["PUBLISH", "news", "m".repeat(bytes)]));
  try {
    await publish(12, 1_000_000);
    await publisher.expect(["PUBSUB NUMSUB news", ["news", sockets.length]]);
    await publish(5000, 900);
    await eventually(
      async () => Number(((await publisher.ask("PUBSUB NUMSUB news")) as unknown[])[1]) < sockets.length,
    );
  } finally {
    for (const socket of sockets) socket.destroy();
  }
});
