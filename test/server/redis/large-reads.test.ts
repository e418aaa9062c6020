/** Reads of many exact keys at one node. large-reads.long.ts has them beside writers at other nodes. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { NodeRequests } from "../../../src/server/redis/node-requests.js";
import { textOf } from "../../../src/util/bytes.js";
import { nodeFor, type Shown } from "./harness.js";

test("a large read in a pipeline shows no older value of a key than the one before it", async (context) => {
  const node = await nodeFor(context);
  const [reader, writer] = [await node.open(), await node.open()];
  await writer.expect(["SET x:shared old", "+OK"]);

  // The first MGET comes to the key only after the second one has read it, and another client has set it.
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
      if (place === 2) overtaken.resolve(writer.expect(["SET x:shared new", "+OK"]));
      return view;
    },
  );

  const mget = ["MGET", "x:shared", ...Array.from({ length: 100 }, (_, index) => `x:${index}`)];
  const replies = (await reader.pipeline([mget, mget])) as Shown[][];
  assert.deepEqual(
    replies.map(([shared]) => shared),
    ["new", "new"],
  );
});
