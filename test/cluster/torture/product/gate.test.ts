/** The model assumes that a caller sends nothing after it has given up, so the gate must pass only its held request. */
import assert from "node:assert/strict";
import { Agent, request } from "node:http";
import { text } from "node:stream/consumers";
import { test } from "node:test";
import { FakeNode } from "../../../cli/harness.js";
import { eventually } from "../../../eventually.js";
import { Gate } from "./gate.js";

test("a caller that gives up loses all its connections, and only its held request arrives", async (context) => {
  const node = await FakeNode.start();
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
  await assert.rejects(remove("/over-the-second-connection"));
  await assert.rejects(remove("/over-a-new-connection"));

  await gate.release();
  await eventually(() => node.asked.length > 1);
  assert.deepEqual(
    node.asked.map(({ path }) => path),
    ["/concurrent", "/held"],
  );
});
