/** The claims of several nodes on one key. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate } from "node:timers/promises";
import type { Subscriber } from "../../../src/core/pubsub/pubsub.js";
import { KeyClaims } from "../../../src/server/edge/queues/key-claims.js";

test("a change that has lost goes before later ones of other nodes, until it ends or its claim lapses", async (context) => {
  context.mock.timers.enable({ apis: ["setTimeout"] });
  const inboxes: Subscriber["onMessage"][] = [];
  let sent = 0;
  const pubsub = {
    keepInbox: (_name: string, onMessage: Subscriber["onMessage"]) => inboxes.push(onMessage),
    sendToInbox(channel: string, bytes: Uint8Array) {
      sent++;
      for (const onMessage of inboxes) onMessage({ channel, bytes });
    },
  };
  const nodes = [1, 2, 3].map(() => new KeyClaims(pubsub, { requestDeadlineMs: 2000 }, "turns"));
  const running: string[] = [];
  const begin = async (name: string, node: number, keys: string[], hasLost = false) => {
    const place = (nodes[node] as KeyClaims).begin(keys);
    void place.wait(hasLost).then(() => running.push(name));
    await setImmediate();
    return place;
  };
  (await begin("alone", 0, ["k"])).end();
  assert.equal(sent, 0);
  const loser = await begin("loser", 1, ["k"], true);
  await begin("second", 0, ["j", "k"]);
  await begin("third", 2, ["k"]);
  await begin("elsewhere", 2, ["other"]);
  assert.deepEqual(running.splice(0), ["alone", "loser", "elsewhere"]);
  loser.end();
  await setImmediate();
  assert.deepEqual(running.splice(0), ["second"]);
  context.mock.timers.tick(1000);
  await setImmediate();
  assert.deepEqual(running, ["third"]);
});
