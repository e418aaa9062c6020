/** A node never stamps a write anew whose caller may send it again: `Murmur-Began` needs an actor for a register. */
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { type OneNode, startOneNode } from "../../one-node.js";

const BUCKETS = `
buckets:
  agreed: { writes: agreed }
  wide: { type: row }
  counts: { type: counter }
  carts: { type: siblings }
`;

let node: OneNode;
before(async () => {
  node = await startOneNode(BUCKETS);
});
after(() => node.stop());

function send(method: string, path: string, body?: unknown, more: Record<string, string> = {}): Promise<Response> {
  const headers = { "Murmur-Began": `${Date.now() * 1000}`, "Content-Type": "application/json", ...more };
  return fetch(`${node.url}/v1/${path}`, { method, headers, body: JSON.stringify(body) ?? null });
}

async function assertRefused(sent: Promise<Response>): Promise<void> {
  const response = await sent;
  assert.equal(response.status, 400);
  const { detail } = (await response.json()) as { detail: string };
  assert.match(detail, /^actor is missing.*upgrade a client from before 0\.12\.0, and let a proxy pass/);
}

test("a put or delete of a register without an actor is refused, and changes nothing", async () => {
  for (const [bucket, sort] of [["plain"], ["agreed"], ["wide", "cell"]] as const) {
    const cell = sort === undefined ? {} : { sort };
    await node.db.bucket(bucket).put("k", "kept", cell);
    for (const repeated of [{}, { repeated: "500ms" }]) {
      const path = `buckets/${bucket}/keys/k?${new URLSearchParams({ ...cell, ...repeated })}`;
      await assertRefused(send("PUT", path, "lost"));
      await assertRefused(send("PUT", path, "lost", { "Idempotency-Key": "once" }));
      await assertRefused(send("DELETE", path));
      for (const write of [{ json: "lost" }, { delete: true }])
        await assertRefused(send("POST", "batch", { ...repeated, writes: [{ bucket, key: "k", ...cell, ...write }] }));
    }
    assert.equal((await node.db.bucket(bucket).get("k", cell)).value, "kept");
  }
});

test("one such write refuses its whole batch", async () => {
  const writes = [
    { bucket: "counts", key: "beside", op: { add: 1 } },
    { bucket: "plain", key: "beside", json: 1 },
  ];
  await assertRefused(send("POST", "batch", { writes }));
  assert.equal(await node.db.bucket("counts").exists("beside"), false);
});

test("other types and transactions need no actor, and with one a register is written", async () => {
  const statuses = [
    await send("POST", "buckets/counts/keys/k", { add: 1 }),
    await send("PUT", "buckets/carts/keys/k", "one"),
    await send("POST", "batch", { partial: false, writes: [{ bucket: "counts", key: "k", op: { add: 1 } }] }),
    await send("POST", "transaction", { writes: [{ bucket: "agreed", key: "t", json: 1 }] }),
    await send("PUT", "buckets/plain/keys/stamped?actor=0123456789ab", "one"),
  ].map(({ status }) => status);
  assert.deepEqual(statuses, [200, 204, 200, 200, 204]);
});

test("the header by which 0.11.0 has marked its retries is refused", async () => {
  const response = await send("PUT", "buckets/plain/keys/k?actor=0123456789ab", 1, { "Murmur-Attempt": "final" });
  assert.match(await response.text(), /unknown header/);
});
