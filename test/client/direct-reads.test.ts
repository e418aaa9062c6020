/** Sockets that are read with `onread`: first through their stream, and then without it. */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { type TestContext, test } from "node:test";
import { openForDirectReads, receiveFrom } from "../../src/client/connection/direct-reads.js";
import { eventually } from "../eventually.js";

async function pairOf(context: TestContext, open: (port: number) => Socket): Promise<[near: Socket, far: Socket]> {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const near = open((server.address() as AddressInfo).port);
  const [far] = (await once(server, "connection")) as [Socket];
  context.after(() => {
    for (const socket of [near, far]) socket.destroy();
    server.close();
  });
  return [near, far];
}

const openDirect = (port: number) => openForDirectReads((onread) => connect({ port, host: "127.0.0.1", onread }));
const openPlain = (port: number) => connect(port, "127.0.0.1");

for (const [name, open] of Object.entries({ with: openDirect, without: openPlain })) {
  test(`${name} the option, all bytes come in order and stay unchanged, and then comes the end`, async (context) => {
    const [near, far] = await pairOf(context, open);
    far.write("early");
    await eventually(() => near.readableLength > 0);

    const chunks: Buffer[] = [];
    receiveFrom(near, (chunk) => chunks.push(chunk));
    const later = randomBytes(300_000);
    far.end(later);
    await once(near, "end");
    assert.ok(Buffer.concat(chunks).equals(Buffer.concat([Buffer.from("early"), later])));
  });
}

test("with the option, chunks bypass the stream", async (context) => {
  const [near, far] = await pairOf(context, openDirect);
  const events: string[] = [];
  near.on("data", () => events.push("stream"));
  receiveFrom(near, (chunk) => events.push(chunk.toString()));
  far.end("direct");
  await once(near, "end");
  assert.deepEqual(events, ["direct"]);
});
