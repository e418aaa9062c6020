/** Reads that ask real nodes for more than their heaps or their budgets hold. */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { Redis } from "ioredis";
import { eventually } from "../eventually.js";
import { startCluster } from "../patient-cluster.js";
import { folderFor } from "./redis/harness.js";

test("a node with a small heap outlives MGETs and scripts whose replies would not fit into it together", async (context) => {
  // Test nodes do not inherit NODE_OPTIONS.
  const { execPath } = process;
  process.execPath = join(folderFor(context), "node");
  writeFileSync(process.execPath, `#!/bin/sh\nulimit -c 0\nexec "${execPath}" --max-old-space-size=160 "$@"\n`, {
    mode: 0o755,
  });
  const limits = { readBytesPendingMax: 16 * 1024 * 1024, scriptMsMax: 30_000 };
  const cluster = await startCluster({ nodes: 1, replication: 1, redis: "exact", limits }).finally(() => {
    process.execPath = execPath;
  });
  const clients = Array.from({ length: 60 }, () => new Redis(cluster.redisUrl, { retryStrategy: null }));
  context.after(async () => {
    for (const client of clients) client.disconnect();
    await cluster.stop();
  });
  const redis = clients[0] as Redis;
  const keys = Array.from({ length: 50 }, (_, index) => `page:${index}`);
  await Promise.all(keys.map((key) => redis.set(key, "x".repeat(100_000))));
  const script = "local text = 'xxxxx' for _ = 1, 20 do text = text .. text end return text";

  const patterns: ((own: Redis) => Promise<unknown>)[] = [
    () => redis.mgetBuffer(keys),
    (own) => own.mgetBuffer(keys),
    () => redis.callBuffer("EVAL", script, 1, "any"),
  ];
  for (const ask of patterns) {
    const replies = await Promise.all(
      clients.map((own) =>
        ask(own).then(
          () => "ok",
          (error: Error) => error.message,
        ),
      ),
    );
    assert.ok(replies.includes("ok"));
    for (const reply of replies) assert.match(reply, /^(ok|TRYAGAIN)/);
  }
});

interface Page {
  readonly changes?: readonly Item[];
  readonly items?: readonly Item[];
  readonly cells?: readonly Item[];
  readonly next: string | null;
  readonly hasMore?: boolean;
}

interface Item {
  readonly sort?: string;
}

test("pages that compete for a small budget lose no cell, also through a node that is no replica", async (context) => {
  const cluster = await startCluster({
    nodes: 3,
    replication: 2,
    buckets: { rows: { type: "row", feed: true, indexes: { byKind: ["kind"] } } },
    limits: { readBytesPendingMax: 1024 * 1024 },
  });
  context.after(() => cluster.stop());
  const bases = cluster.nodes.map(({ url }) => `${url}/v1/buckets/rows`);
  const pageAt = async (url: string): Promise<Page> => {
    const response = await fetch(url);
    const text = await response.text();
    assert.equal(response.status, 200, text);
    return JSON.parse(text);
  };
  const { next: cursor } = await pageAt(`${bases[0]}/changes`);
  const sorts = [..."abcdefgh"];
  const body = JSON.stringify({ kind: 1, text: "x".repeat(200_000) });
  const put = { method: "PUT", headers: { "content-type": "application/json" }, body };
  for (const sort of sorts) assert.ok((await fetch(`${bases[0]}/keys/k?sort=${sort}`, put)).ok);

  const readAll = async (url: string, parameter: string, first: string | null): Promise<void> => {
    const found = new Set<string>();
    let position = first;
    await eventually(async () => {
      const page = await pageAt(position === null ? url : `${url}&${parameter}=${encodeURIComponent(position)}`);
      for (const { sort } of page.changes ?? page.items ?? page.cells ?? []) if (sort !== undefined) found.add(sort);
      position = page.next;
      return position === null || page.hasMore === false;
    });
    assert.deepEqual([...found].sort(), sorts, url);
  };
  const readers = [...bases, ...bases, ...bases].flatMap((base) => [
    readAll(`${base}/partitions/k?limit=100`, "from", null),
    readAll(`${base}/indexes/byKind?equal=1`, "after", null),
    readAll(`${base}/changes?limit=100`, "after", cursor),
    readAll(`${base}/changes?limit=100`, "after", "start"),
  ]);
  await Promise.all(readers);
  const metrics = () => Promise.all(cluster.nodes.map(async ({ url }) => (await fetch(`${url}/metrics`)).text()));
  assert.match((await metrics()).join(), /^murmur_read_waits_total\{outcome="resumed".* [1-9]/m);
  await eventually(async () => (await metrics()).every((text) => /^murmur_read_bytes_pending\S* 0$/m.test(text)));
});
