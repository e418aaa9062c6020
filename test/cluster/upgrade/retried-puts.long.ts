/** The order of puts of a register while a cluster has nodes of the last release and of this one. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer, request } from "node:http";
import type { AddressInfo } from "node:net";
import { type TestContext, test } from "node:test";
import * as client from "../../../src/client/client.js";
import type { TestNode } from "../../../src/testing/test-node.js";
import { PATIENCE_MS } from "../../patience.js";
import { paced } from "../../patient-cluster.js";
import { createCluster } from "../../unstarted-cluster.js";
import { launchOf, moduleOf, RELEASES, type Release, reasonToSkip } from "./releases.js";

const release = RELEASES.at(-1) as Release;
const skip = reasonToSkip(release) ?? false;

/** A put at ALL over HTTP, by a caller whose clock is ahead, or else with the stamp that the node gives it. */
async function put({ url }: TestNode, key: string, value: string, aheadMs?: number): Promise<void> {
  const isStamped = aheadMs !== undefined;
  const began = isStamped && { "Murmur-Began": String((Date.now() + aheadMs) * 1000) };
  const path = `/v1/buckets/users/keys/${key}?consistency=ALL&timeout=20s${isStamped ? "&actor=0123456789ab" : ""}`;
  const response = await fetch(url + path, {
    method: "PUT",
    body: value,
    headers: { "Content-Type": "text/plain", ...began },
  });
  assert.equal(response.status, 204, await response.text());
}

/**
 * A proxy that loses the response to the first put, after `meanwhile` has run. Later requests go to the second node.
 * Returns its address, and the number of puts that it has seen.
 */
async function losingProxy(context: TestContext, first: TestNode, second: TestNode, meanwhile: () => Promise<void>) {
  let puts = 0;
  let later = Promise.resolve();
  const proxy = createServer((asked, response) => {
    const { url } = puts === 0 ? first : second;
    const isLost = asked.method === "PUT" && ++puts === 1;
    // Without these headers the client stays with HTTP, in which the proxy can tell a put.
    const { upgrade: _upgrade, connection: _connection, host: _host, ...headers } = asked.headers;
    const forwarded = request(url + asked.url, { method: asked.method, headers, agent: false }, (received) => {
      if (!isLost) return void received.pipe(response.writeHead(received.statusCode ?? 502, received.headers));
      received.resume();
      later = meanwhile().finally(() => response.destroy());
    });
    asked.pipe(forwarded.on("error", () => response.destroy()));
  });
  await once(proxy.listen(0, "127.0.0.1"), "listening");
  context.after(() => proxy.close().closeAllConnections());
  const url = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`;
  return { url, putsSeen: () => later.then(() => puts) };
}

for (const upgraded of [1, 2]) {
  test(`with ${upgraded} of three nodes upgraded`, { skip }, async (context) => {
    const { cluster, nodes } = await createCluster(paced({ partitions: 4 }));
    context.after(() => cluster.stop());
    for (const node of nodes.slice(upgraded)) node.launch = await launchOf(release, cluster.file);
    await cluster.start();
    const [ourNode, , oldNode] = nodes as [TestNode, TestNode, TestNode];
    const clients = Object.entries({ ours: client, old: await moduleOf<typeof client>(release, "client.js") });
    const connect = async ({ MurmurClient }: typeof client, url: string) => {
      const db = new MurmurClient({ nodes: [url], onlyGivenNodes: true, hedge: "never", timeoutMs: PATIENCE_MS });
      context.after(() => db.close());
      // A client retries a put only when it knows the bucket's type and the cluster's clock.
      await db.ready();
      return db.bucket("users");
    };
    const reader = await connect(client, ourNode.url);
    const valueAt = async (key: string) => (await reader.get(key, { consistency: "ALL" })).value;

    await context.test("a put gets above an earlier value whose stamp is ahead", async () => {
      for (const node of [ourNode, oldNode]) {
        const writers = [
          (key: string) => put(node, key, "later"),
          ...clients.map(
            ([, module]) =>
              async (key: string) =>
                (await connect(module, node.url)).put(key, "later"),
          ),
        ];
        for (const [index, write] of writers.entries()) {
          const key = `ahead-${node.id}-${index}`;
          await put(ourNode, key, "ahead", 2000);
          await write(key);
          assert.equal(await valueAt(key), "later", key);
        }
      }
    });

    await context.test("a retried put does not undo a write that has followed its first attempt", async () => {
      const pairs = [ourNode, oldNode].flatMap((first) => [ourNode, oldNode].map((second) => [first, second] as const));
      for (const [name, module] of clients) {
        for (const [first, second] of pairs) {
          const key = `retried-${name}-${first.id}-${second.id}`;
          const proxy = await losingProxy(context, first, second, async () => {
            assert.equal(await valueAt(key), "retried", key);
            // By the clocks alone, a stamp that is ahead could be from before the call.
            await put(second, key, "later", 2000);
          });
          await (await connect(module, proxy.url)).put(key, "retried");
          assert.deepEqual([await proxy.putsSeen(), await valueAt(key)], [2, "later"], key);
        }
      }
    });
  });
}
