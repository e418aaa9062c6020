/** Reads of many exact keys at one node. large-reads.long.ts has them beside writers at other nodes. */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { NodeRequests } from "../../../src/server/redis/node-requests.js";
import { textOf } from "../../../src/util/bytes.js";
import { nodeFor, type RawClient, type Shown } from "./harness.js";

/** What two pipelined MGETs show of a key, to which the first comes only after the second has read it, and after `change`. */
async function shownAround(context: TestContext, set: string, change: (writer: RawClient) => Promise<void>) {
  const node = await nodeFor(context);
  const [reader, writer] = [await node.open(), await node.open()];
  await writer.expect([set, "+OK"]);

  const overtaken = Promise.withResolvers<void>();
  const { read } = NodeRequests.prototype;
  let count = 0;
  context.mock.method(
    NodeRequests.prototype,
    "read",
    async function (this: NodeRequests, ...args: Parameters<typeof read>) {
      const place = textOf(args[0].key)?.endsWith("x:shared") ? ++count : 0;
      if (place === 1) await overtaken.promise;
      const view = await read.apply(this, args);
      if (place === 2) overtaken.resolve(change(writer));
      return view;
    },
  );

  const mget = ["MGET", "x:shared", ...Array.from({ length: 100 }, (_, index) => `x:${index}`)];
  const replies = (await reader.pipeline([mget, mget])) as Shown[][];
  return replies.map(([shared]) => shared);
}

test("a large read in a pipeline shows no older value of a key than the one before it", async (context) => {
  const shown = await shownAround(context, "SET x:shared old", (writer) => writer.expect(["SET x:shared new", "+OK"]));
  assert.deepEqual(shown, ["new", "new"]);
});

test("nor does it show a key that the one before it has found expired", async (context) => {
  const shown = await shownAround(context, "SET x:shared old EX 60", async () => {
    const { now } = Date;
    context.mock.method(Date, "now", () => now() + 60_000);
  });
  assert.deepEqual(shown, [null, null]);
});
