/** Exports and `entries()` give the same through an upgraded coordinator, an earlier one, and one after the other. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer, get } from "node:http";
import type { AddressInfo } from "node:net";
import type { KeyPageResponse } from "../../../src/api/responses.js";
import { type Entry, MurmurClient } from "../../../src/client/client.js";
import type { TestNode } from "../../../src/testing/test-node.js";
import { murmur } from "../../cli/harness.js";

/** `rounds` are those of the program "ours", which has written a user and a cell of one row in each. */
export async function assertEqualWalks(
  upgraded: TestNode,
  old: TestNode,
  rounds: number,
  token: string,
): Promise<void> {
  const exported = (node: TestNode, ...words: string[]) => exportedAt(node, token, words);
  for (const [name, count] of Object.entries({ users: rounds, timelines: rounds, visits: 1, profiles: 1 })) {
    const lines = await exported(upgraded, `ours-${name}`);
    assert.equal(lines.length, count, name);
    assert.deepEqual(await exported(old, `ours-${name}`), lines);
  }

  // The first page ends within the row, and the earlier node has to go on from there.
  const bucket = "ours-timelines";
  const response = await fetch(`${upgraded.url}/v1/buckets/${bucket}/keys?entries=true&limit=2`, {
    headers: { authorization: `Bearer ${token}` },
  });
  const { next } = (await response.json()) as KeyPageResponse;
  assert.deepEqual(await exported(old, bucket, `--after=${next}`), (await exported(upgraded, bucket)).slice(2));
  const entries = await entriesThrough(upgraded, upgraded, bucket, token);
  assert.equal(entries.length, rounds);
  assert.deepEqual(await entriesThrough(upgraded, old, bucket, token), entries);
}

async function exportedAt({ url }: TestNode, token: string, words: readonly string[]): Promise<string[]> {
  const { code, stdout, stderr } = await murmur(["export", ...words, "--node", url], "", { MURMUR_TOKEN: token });
  assert.equal(code, 0, stderr);
  return stdout.split("\n").slice(0, -1);
}

/** Reads through a load balancer that changes its node after the first page. */
async function entriesThrough(first: TestNode, second: TestNode, bucket: string, token: string): Promise<Entry[]> {
  const entries: Entry[] = [];
  const balancer = createServer((asked, response) => {
    const { url } = entries.length === 0 ? first : second;
    const forwarded = get(
      url + asked.url,
      { agent: false, headers: { authorization: asked.headers.authorization } },
      (received) => {
        received.pipe(response.writeHead(received.statusCode ?? 502, received.headers));
      },
    );
    forwarded.on("error", () => response.destroy());
  });
  await once(balancer.listen(0, "127.0.0.1"), "listening");
  const nodes = [`http://127.0.0.1:${(balancer.address() as AddressInfo).port}`];
  const db = new MurmurClient({ nodes, token, onlyGivenNodes: true, timeoutMs: 20_000 });
  try {
    const limit = first === second ? undefined : 2;
    for await (const entry of db.bucket(bucket).entries({ limit })) entries.push(entry);
    return entries;
  } finally {
    await db.close();
    balancer.close().closeAllConnections();
  }
}
