/** A call that its caller aborts stops at once: nothing more is sent, and nothing more is listed. */
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import type { Bucket, MurmurClient } from "../../src/client/client.js";
import { CONTEXT, FakeCluster, reply } from "./fake-cluster.js";
import { SimWorld } from "./sim-world.js";

let cluster: FakeCluster;
let db: MurmurClient;
let bucket: Bucket;

const cells = ["a", "b", "c"].map((sort) => ({ sort, value: "YQ==", contentType: "text/plain", context: CONTEXT }));

before(async () => {
  cluster = await FakeCluster.start(1);
  for (const node of cluster.nodes) {
    node.instead = ({ path }, response) =>
      /keys$|partitions/.test(path) && reply(response, 200, { keys: ["a", "b", "c"], cells, next: null });
  }
  db = new SimWorld().client({ nodes: cluster.urls });
  bucket = db.bucket("b");
});
after(async () => {
  await db.close();
  await cluster.stop();
});

test("a loop over keys or cells ends at the next step after an abort, also at the last item", async () => {
  for (const listed of [
    (signal: AbortSignal) => bucket.eachKey({ signal }),
    (signal: AbortSignal) => bucket.eachCell("k", { signal }),
  ]) {
    for (const steps of [1, 3]) {
      const stop = new AbortController();
      let given = 0;
      const loop = async () => {
        for await (const _item of listed(stop.signal)) if (++given === steps) stop.abort(new Error("enough"));
      };
      await assert.rejects(loop, /enough/);
      assert.equal(given, steps);
    }
  }
});

test("a call that is aborted in its own turn is not sent", async () => {
  await bucket.get("warm");
  cluster.node("n1").asked.length = 0;
  for (const call of [
    (signal: AbortSignal) => bucket.get("k", { signal }),
    (signal: AbortSignal) => bucket.put("k", 1, { signal }),
    (signal: AbortSignal) => bucket.add("k", 1, { signal }),
    (signal: AbortSignal) => bucket.addMany([["k", 1]], { signal }),
    (signal: AbortSignal) => bucket.range("k", { signal }),
    (signal: AbortSignal) => db.batch({ writes: [{ bucket: "b", key: "k", value: 1 }], signal }),
  ]) {
    const stop = new AbortController();
    const called = call(stop.signal);
    stop.abort(new Error("enough"));
    await assert.rejects(called, /enough/);
  }
  await bucket.get("later");
  assert.deepEqual(
    cluster.asked.map(({ path }) => path),
    ["/v1/buckets/b/keys/later"],
  );
});
