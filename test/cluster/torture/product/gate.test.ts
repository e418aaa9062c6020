/** The model takes a caller that has given up for gone, so the gate must pass nothing of it but the held request. */
import assert from "node:assert/strict";
import { Agent, request, type ServerResponse } from "node:http";
import { text } from "node:stream/consumers";
import { test } from "node:test";
import { eventually } from "../../../eventually.js";
import { type Asked, FakeServer, reply } from "../../../fake-server.js";
import { Gate } from "./gate.js";

class WillingNode extends FakeServer {
  protected onAsked(asked: Asked, response: ServerResponse) {
    return this.isAnsweredInstead(asked, response) || reply(response, 200, {});
  }
}

test("a caller that gives up loses all its connections, and only its held request arrives", async (context) => {
  const node = new WillingNode();
  await node.listen();
  const gate = await Gate.before(node.url, "body");
  const agent = new Agent({ keepAlive: true });
  context.after(() => {
    agent.destroy();
    gate.close();
    return node.stop();
  });
  const remove = (path: string) =>
    new Promise((resolve, reject) => {
      request(gate.url + path, { method: "DELETE", agent }, (response) => resolve(text(response)))
        .on("error", reject)
        .end();
    });

  const held = remove("/held");
  await gate.caught;
  // This leaves a second connection open, as the concurrent deletes of `murmur bucket clear` do.
  await remove("/concurrent");

  gate.giveUp();
  await assert.rejects(held);
  await assert.rejects(remove("/retried"));

  await gate.release();
  await eventually(() => node.asked.length > 1);
  assert.deepEqual(
    node.asked.map(({ path }) => path),
    ["/concurrent", "/held"],
  );
});
